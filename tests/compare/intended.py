"""Reads intended.yaml, and decides which changes it explains."""

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from common import REPOSITORY, Change, Difference, load_yaml

FILE = Path(__file__).with_name("intended.yaml")
CHANGELOG = REPOSITORY / "CHANGELOG.md"

KINDS = ("response", "scenario", "example", "cluster", "upgrade")
REQUIRED_FIELDS = {"why", "kind", "old", "new"}
OPTIONAL_FIELDS = {"note", "unnoticed", "input", "place", "diverges"}


class InvalidEntry(Exception):
    pass


@dataclass(frozen=True)
class Entry:
    why: str
    kind: str
    input: re.Pattern[str]
    place: re.Pattern[str]
    old: re.Pattern[str]
    new: re.Pattern[str]
    # Whether the rest of the timeline follows from this change.
    diverges: bool

    def explains(self, difference: Difference, change: Change) -> bool:
        return bool(
            self.kind == difference.kind
            and self.input.search(difference.input)
            and self.place.search(change.place)
            and self.old.fullmatch(change.old)
            and self.new.fullmatch(change.new)
        )


@dataclass
class Judgement:
    unexplained: list[Change]
    used: set[Entry]


def load_entries() -> list[Entry]:
    """Reads and validates all entries."""
    entries = []
    for number, fields in enumerate(load_yaml(FILE) or [], start=1):
        try:
            entries.append(parse_entry(fields))
        except (InvalidEntry, re.error) as error:
            raise InvalidEntry(f"{FILE}: entry {number}: {error}") from error
    return entries


def parse_entry(fields: dict[str, Any]) -> Entry:
    if missing := REQUIRED_FIELDS - fields.keys():
        raise InvalidEntry(f"required: {', '.join(sorted(missing))}")
    if unknown := fields.keys() - REQUIRED_FIELDS - OPTIONAL_FIELDS:
        raise InvalidEntry(f"unknown field: {', '.join(sorted(unknown))}")
    if fields["kind"] not in KINDS:
        raise InvalidEntry(f"invalid kind; expected one of {', '.join(KINDS)}")
    if bool(fields.get("note")) == bool(fields.get("unnoticed")):
        raise InvalidEntry("set either `note` to a quote of the upgrade steps, or `unnoticed` to why none is needed")
    if "note" in fields and plain_text(fields["note"]) not in upgrade_steps():
        raise InvalidEntry(f'"{fields["note"]}" not found in the newest section of {CHANGELOG.name}')
    entry = Entry(
        why=fields["why"],
        kind=fields["kind"],
        input=re.compile(fields.get("input", "")),
        place=re.compile(fields.get("place", "")),
        old=re.compile(fields["old"]),
        new=re.compile(fields["new"]),
        diverges=fields.get("diverges", False),
    )
    anything = "any other text"
    if entry.place.search(anything) and entry.old.fullmatch(anything) and entry.new.fullmatch(anything):
        raise InvalidEntry("matches every change; narrow `place`, `old` or `new`")
    return entry


def judge(difference: Difference, entries: list[Entry]) -> Judgement:
    judgement = Judgement(unexplained=[], used=set())
    for change in difference.changes:
        entry = next((entry for entry in entries if entry.explains(difference, change)), None)
        if entry is None:
            judgement.unexplained.append(change)
            continue
        judgement.used.add(entry)
        if entry.diverges:
            break
    return judgement


def upgrade_steps() -> str:
    """The newest section of the changelog."""
    return plain_text(CHANGELOG.read_text().split("\n## ")[1])


def plain_text(markdown: str) -> str:
    """The text without link targets and line breaks."""
    return " ".join(re.sub(r"\[([^]]*)]\([^)]*\)", r"\1", markdown).split())
