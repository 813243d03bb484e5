"""Records timelines with the old binary, and runs `serin test` of the new binary on them."""

import hashlib
import json
import os
import re
import shutil
from itertools import zip_longest
from pathlib import Path
from xml.etree import ElementTree

import yaml
from common import ABSENT, Change, Difference, Outcome, Setup, git, run, shell_line
from generate_scenarios import generate_scenarios

# An entry of a timeline begins with its time. The indented lines after it are the diff of a commit.
TIMED_LINE = re.compile(r"(\d+:\d\d:\d\d)  (.*)")


def compare_released(setup: Setup) -> Outcome:
    root = setup.work / "scenarios"
    for directory in ("tests/scenarios", "examples"):
        shutil.copytree(setup.old_source / directory, root / directory)
    return compare_below(setup, root, traits={})


def compare_generated(setup: Setup) -> Outcome:
    root = setup.work / "generated-scenarios"
    released = setup.old_source / "tests/scenarios"
    for manifests in released.iterdir():
        if manifests.is_dir():
            shutil.copytree(manifests, root / manifests.name)
    traits = {}
    for number, scenario in enumerate(generate_scenarios(released, setup.seed, setup.scenario_count)):
        name = f"{number}.yaml"
        (root / name).write_text(yaml.safe_dump(scenario, sort_keys=False))
        traits[name] = scenario["description"]
    return compare_below(setup, root, traits)


def compare_below(setup: Setup, root: Path, traits: dict[str, str]) -> Outcome:
    cache_file = cache_file_for(setup, root)
    # Otherwise Serin would use the repository around the directory.
    git(setup, root, "init", "--quiet")
    recorded = record_timelines(setup, root, cache_file)
    valid = []
    for name, timeline in recorded.items():
        if timeline is not None:
            (root / name).with_suffix(".timeline").write_text(timeline)
            valid.append(name)
    outcome = Outcome(compared=len(valid), skipped=len(recorded) - len(valid))
    tested = run_scenarios(setup, [setup.new, "test", *valid], root)
    for name in valid:
        failure = tested.get(name, "not run")
        if failure is not None:
            label = f"{root.name}/{name} {traits.get(name, '')}".strip()
            reproduce = shell_line([setup.new, "test", name], root)
            outcome.differences.append(Difference("scenario", label, changes_in(failure), reproduce))
    return outcome


def cache_file_for(setup: Setup, root: Path) -> Path:
    """Timelines depend only on the binary and the files, and recording them takes half of the time."""
    digest = hashlib.sha256(setup.old.read_bytes())
    for file in sorted(root.rglob("*")):
        if file.is_file():
            digest.update(f"\0{file.relative_to(root)}\0".encode() + file.read_bytes())
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    return cache / "serin/timelines" / f"{digest.hexdigest()}.json"


def record_timelines(setup: Setup, root: Path, cache_file: Path) -> dict[str, str | None]:
    """The old binary's timeline of each scenario, or None if it refuses the scenario."""
    if cache_file.exists():
        return dict(json.loads(cache_file.read_text()))
    timelines = {}
    for name, failure in run_scenarios(setup, [setup.old, "test", "--update"], root).items():
        timelines[name] = (root / name).with_suffix(".timeline").read_text() if failure is None else None
    cache_file.parent.mkdir(parents=True, exist_ok=True)
    unfinished = cache_file.with_suffix(f".{os.getpid()}")
    unfinished.write_text(json.dumps(timelines))
    unfinished.replace(cache_file)
    return timelines


def run_scenarios(setup: Setup, command: list[str | Path], root: Path) -> dict[str, str | None]:
    """The failure of each scenario, or None if it has passed."""
    result = run(setup, [*command, "--output=junit"], root)
    if result.returncode not in (0, 1):
        raise RuntimeError(f"{command[0]} test exited with {result.returncode} in {root}: {result.stderr}")
    cases = ElementTree.fromstring(result.stdout).iter("testcase")
    return {case.attrib["name"]: case.findtext("failure") for case in cases}


def changes_in(failure: str) -> list[Change]:
    """Pairs the removed and the added entries in the diff of a timeline, in order."""
    changes = []
    removed: list[str] = []
    added: list[str] = []
    for line in [*failure.splitlines()[2:], " "]:
        if line.startswith("-"):
            append_line(removed, line[1:])
        elif line.startswith("+"):
            append_line(added, line[1:])
        else:
            changes += [pair(old, new) for old, new in zip_longest(removed, added, fillvalue=ABSENT)]
            removed = []
            added = []
    if not failure.startswith("---") or not changes:
        return [Change("result", "valid", failure)]
    return changes


def append_line(entries: list[str], line: str) -> None:
    if entries and not TIMED_LINE.fullmatch(line):
        entries[-1] += f" | {line.strip()}"
    else:
        entries.append(line.strip())


def pair(old: str, new: str) -> Change:
    """Moves the times to the place of the change, unless they are all that differs."""
    old_entry = TIMED_LINE.fullmatch(old)
    new_entry = TIMED_LINE.fullmatch(new)
    times = [entry[1] for entry in (old_entry, new_entry) if entry]
    place = "at " + " and ".join(dict.fromkeys(times)) if times else "in a commit"
    return Change(place, old_entry[2] if old_entry else old, new_entry[2] if new_entry else new)
