"""Repeat a test and print its failure rate with a confidence interval: python tests/support/flakes.py TEST RUNS

Each run is a new pytest process, so runs share no state. ``tests/flakes.toml`` records the counts.
"""

from __future__ import annotations

import subprocess
import sys
from time import monotonic

from outlast._internal.results.report.statistics import wilson

LAST_LINES = 30


def repeat(test: str, runs: int) -> int:
    """Run a test repeatedly, print the end of each failure's output, and return the number of failures.

    Exits if pytest cannot run the test at all, because a missing test would otherwise appear never to fail.
    """
    failures = 0
    for number in range(1, runs + 1):
        start = monotonic()
        done = subprocess.run(
            [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", test],
            capture_output=True, text=True, check=False,
        )  # fmt: skip
        if done.returncode not in (0, 1) and done.returncode >= 0:
            sys.exit(f"pytest cannot run {test}:\n{done.stdout}{done.stderr}")
        failed = done.returncode != 0
        failures += failed
        print(
            f"{number:4} of {runs}: {'FAILED' if failed else 'passed'} in {monotonic() - start:.1f} s",
            flush=True,
        )
        if failed:
            print("\n".join(done.stdout.splitlines()[-LAST_LINES:]), flush=True)
    return failures


def main() -> int:
    """Repeat the test named on the command line. Return 1 if it failed at least once."""
    if len(sys.argv) != 3 or not sys.argv[1] or not sys.argv[2].isdigit() or int(sys.argv[2]) < 1:
        print("usage: make flakes TEST=tests/…::test_name N=50", file=sys.stderr)
        return 64
    test, runs = sys.argv[1], int(sys.argv[2])
    failures = repeat(test, runs)
    low, high = wilson(failures, runs)
    print(f"{test}: {failures} of {runs} failed, {failures / runs:.1%}; 95 %: {low:.1%} to {high:.1%}")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
