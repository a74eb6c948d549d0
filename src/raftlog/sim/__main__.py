"""Run the Raft simulator:  python -m raftlog.sim [--seed N] [--seeds N] [--seconds S]

Each seed simulates one cluster. The first violation is printed with the command that replays it.
"""

from __future__ import annotations

import argparse
import sys

from raftlog.sim.invariants import Violation
from raftlog.sim.simulation import Simulation, voters_of


def main(arguments: list[str]) -> int:
    """Run one simulation per seed, and return 1 at the first violation."""
    parser = argparse.ArgumentParser(prog="python -m raftlog.sim", description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="the first seed")
    parser.add_argument("--seeds", type=int, default=1, help="number of consecutive seeds to run")
    parser.add_argument(
        "--seconds", type=float, default=30.0, help="simulated seconds of faults for each seed"
    )
    options = parser.parse_args(arguments)
    for seed in range(options.seed, options.seed + options.seeds):
        simulation = Simulation(seed, voters=voters_of(seed))
        try:
            simulation.run(options.seconds)
            simulation.settle()
        except Violation as violation:
            print(violation)
            print(f"replay: python -m raftlog.sim --seed {seed} --seconds {options.seconds}")
            return 1
        print(
            f"seed {seed}: "
            + ", ".join(f"{count} {name}" for name, count in sorted(simulation.counts.items()))
        )
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
