"""The types that all comparisons share, and how they run a program."""

import json
import os
import re
import shlex
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

REPOSITORY = Path(__file__).resolve().parents[2]

# Only a program that hangs needs this long.
TIMEOUT_SECONDS = 900

# The value of a field or a line that only the other binary has.
ABSENT = "(absent)"

# Values by their place, such as "exit code" or "stdout.findings[0].message".
Facts = dict[str, str]


@dataclass(frozen=True)
class Setup:
    old: Path
    new: Path
    old_source: Path
    # The directory with etcd, kube-apiserver, kube-controller-manager, helm and kustomize.
    tools: Path
    # The directory for inputs and outputs.
    work: Path
    seed: int
    # How many inputs to generate.
    scenario_count: int
    response_count: int


@dataclass(frozen=True)
class Change:
    place: str
    old: str
    new: str


@dataclass
class Difference:
    """The changes between the two results of one input."""

    kind: str
    # The name of the input. That of a generated input lists its traits.
    input: str
    changes: list[Change]
    reproduce: str


@dataclass
class Outcome:
    compared: int = 0
    # Inputs that the old binary refuses as invalid.
    skipped: int = 0
    differences: list[Difference] = field(default_factory=list)
    seconds: float = 0


def environment(setup: Setup) -> dict[str, str]:
    """An environment without the user's kubeconfig, proxies and git settings, in which commits are reproducible."""
    variables = {
        "PATH": f"{setup.tools}:{os.environ['PATH']}",
        "HOME": str(setup.work / "home"),
        "GIT_CONFIG_NOSYSTEM": "1",
    }
    for role in ("AUTHOR", "COMMITTER"):
        variables[f"GIT_{role}_NAME"] = "Ann"
        variables[f"GIT_{role}_EMAIL"] = "ann@example.com"
        variables[f"GIT_{role}_DATE"] = "2026-01-01T00:00:00Z"
    return variables


def run(setup: Setup, command: Sequence[str | Path], directory: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        command,
        cwd=directory,
        env=environment(setup),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_SECONDS,
        check=False,
    )


def must_run(setup: Setup, command: Sequence[str | Path], directory: Path) -> str:
    result = run(setup, command, directory)
    if result.returncode != 0:
        raise RuntimeError(f"{shell_line(command, directory)} exited with {result.returncode}: {result.stderr}")
    return result.stdout


def git(setup: Setup, directory: Path, *arguments: str | Path) -> str:
    return must_run(setup, ["git", *arguments], directory)


def shell_line(command: Sequence[str | Path], directory: Path) -> str:
    return f"(cd {shlex.quote(str(directory))} && {shlex.join(map(str, command))})"


def load_yaml(file: Path) -> Any:
    return yaml.load(file.read_text(), yaml.CSafeLoader)


def load_documents(text: str) -> list[Any]:
    return [document for document in yaml.load_all(text, yaml.CSafeLoader) if document is not None]


def flatten(place: str, value: object) -> Iterator[tuple[str, str]]:
    """Each scalar, empty list and empty object of a document, with its path."""
    if isinstance(value, dict) and value:
        for key, inner in value.items():
            yield from flatten(f"{place}.{key}", inner)
    elif isinstance(value, list) and value:
        for index, inner in enumerate(value):
            yield from flatten(f"{place}[{index}]", inner)
    else:
        yield place, json.dumps(value, ensure_ascii=False, default=str)


def facts_of_command(result: subprocess.CompletedProcess[str]) -> Facts:
    """The exit code and the JSON output. Text for people is no stable interface."""
    facts = {"exit code": str(result.returncode)}
    try:
        document = json.loads(result.stdout)
    except json.JSONDecodeError:
        return facts
    return facts | dict(flatten("stdout", document))


def replace_all(text: str, replacements: Mapping[str, str]) -> str:
    for pattern, replacement in replacements.items():
        text = re.sub(pattern, replacement, text)
    return text


def changes_between(old: Facts, new: Facts) -> list[Change]:
    changes = [Change(place, old.get(place, ABSENT), new.get(place, ABSENT)) for place in old | new]
    return [change for change in changes if change.old != change.new]
