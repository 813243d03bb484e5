#!/usr/bin/env python3
"""Runs two Serin binaries on the same inputs, and prints their differences. See README.md."""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import cluster
import intended
import responses
import scenarios
import upgrade
from common import REPOSITORY, Change, Difference, Outcome, Setup

import examples

PARTS = {
    "cluster": cluster.compare,
    "upgrade": upgrade.compare,
    "corpus": responses.compare_corpus,
    "responses": responses.compare_generated,
    "scenarios": scenarios.compare_released,
    "generated-scenarios": scenarios.compare_generated,
    "examples": examples.compare,
}

# Later changes usually follow from the first ones.
MAX_PRINTED_CHANGES = 6


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old", type=Path, help="the binary of the earlier revision")
    parser.add_argument("old_source", type=Path, help="the files of that revision")
    parser.add_argument("new", type=Path, help="the current binary")
    parser.add_argument("--only", action="append", choices=PARTS, help="run only this part; can be repeated")
    parser.add_argument("--scenarios", type=int, default=200, help="how many scenarios to generate")
    parser.add_argument("--responses", type=int, default=500, help="how many responses to generate")
    parser.add_argument("--work-in", type=Path, help="where to create the directory for inputs and outputs")
    parser.add_argument("--verbose", action="store_true", help="print all changes, also the intended ones")
    return parser.parse_args()


def output_of(*command: str | Path) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def version_of(binary: Path) -> str:
    return output_of(binary.resolve(), "--version").split()[1]


def make_setup(arguments: argparse.Namespace) -> Setup:
    tools = Path(output_of(REPOSITORY / "tests/control-plane"))
    work = Path(tempfile.mkdtemp(prefix="compare-", dir=arguments.work_in)).resolve()
    (work / "home").mkdir()
    return Setup(
        old=arguments.old.resolve(),
        new=arguments.new.resolve(),
        old_source=arguments.old_source.resolve(),
        tools=tools,
        work=work,
        seed=int(os.environ.get("SEED", "1")),
        scenario_count=arguments.scenarios,
        response_count=arguments.responses,
    )


def run_parts(setup: Setup, names: list[str]) -> Iterator[tuple[str, Outcome]]:
    def run_part(name: str) -> Outcome:
        start = time.monotonic()
        outcome = PARTS[name](setup)
        outcome.seconds = time.monotonic() - start
        return outcome

    # Two parts run at once, because the cluster waits most of the time.
    with ThreadPoolExecutor(2) as pool:
        yield from zip(names, pool.map(run_part, names), strict=True)


def print_difference(label: str, difference: Difference, changes: list[Change], limit: int | None) -> None:
    print(f"{label}: {difference.kind} {difference.input}")
    for change in changes[:limit]:
        print(f"  {change.place}\n    - {change.old}\n    + {change.new}")
    if limit is not None and len(changes) > limit:
        print(f"  and {len(changes) - limit} more; --verbose prints them")
    print(f"  to reproduce: {difference.reproduce}\n")


def report(outcome: Outcome, entries: list[intended.Entry], uses: Counter[str], is_verbose: bool) -> int:
    """Prints the differences, and counts the uses of each reason. Returns how many inputs are unexplained."""
    unexplained = 0
    for difference in outcome.differences:
        judgement = intended.judge(difference, entries)
        uses.update({entry.why for entry in judgement.used})
        if judgement.unexplained:
            unexplained += 1
            limit = None if is_verbose else MAX_PRINTED_CHANGES
            print_difference("unexplained", difference, judgement.unexplained, limit)
        elif is_verbose:
            print_difference("intended", difference, difference.changes, limit=None)
    return unexplained


def main() -> int:
    arguments = parse_arguments()
    try:
        entries = intended.load_entries()
    except intended.InvalidEntry as error:
        print(error, file=sys.stderr)
        return 2
    setup = make_setup(arguments)
    print(f"comparing {version_of(setup.old)} (-) with {version_of(setup.new)} (+), SEED={setup.seed}\n", flush=True)

    uses: Counter[str] = Counter()
    table = [f"{'':20} {'inputs':>7} {'skipped':>8} {'intended':>9} {'unexplained':>12} {'seconds':>8}"]
    failures = 0
    for name, outcome in run_parts(setup, list(dict.fromkeys(arguments.only or PARTS))):
        unexplained = report(outcome, entries, uses, arguments.verbose)
        explained = len(outcome.differences) - unexplained
        table.append(
            f"{name:20} {outcome.compared:7} {outcome.skipped:8} {explained:9} {unexplained:12} {outcome.seconds:8.0f}"
        )
        failures += unexplained
        # A part that compares next to nothing must not look like a success.
        if outcome.skipped >= outcome.compared:
            print(f"{name}: the old binary refuses at least half of the inputs\n")
            failures += 1
        sys.stdout.flush()

    if uses:
        print("intended differences, with the number of inputs:")
        print("".join(f"{count:6}  {why}\n" for why, count in uses.items()))
    print("\n".join(table))
    if failures:
        print(f"\nThe inputs are in {setup.work}. Fix each difference, or give its reason in {intended.FILE}.")
        return 1
    if not arguments.verbose:
        shutil.rmtree(setup.work)
    return 0


if __name__ == "__main__":
    sys.exit(main())
