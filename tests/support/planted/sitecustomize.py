"""With this folder on PYTHONPATH, Outlast also finds the faults in it."""

from pathlib import Path

import outlast._internal.drill.faults

outlast._internal.drill.faults.__path__.append(str(Path(__file__).with_name("faults")))
