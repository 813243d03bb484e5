"""Runs the commands that need no cluster on the examples of the old revision."""

import json
import os
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import mock_agent
import yaml
from common import (
    Difference,
    Facts,
    Outcome,
    Setup,
    changes_between,
    facts_of_command,
    flatten,
    git,
    load_documents,
    must_run,
    replace_all,
    run,
    shell_line,
)

CHART = "helm/assistant"
RENDER_CHART = ["helm", "template", "assistant", CHART, "--namespace=shop"]
CHAT_COMPLETION = {
    "choices": [{"message": {"role": "assistant", "content": "It takes 5 days."}, "finish_reason": "stop"}]
}


@dataclass(frozen=True)
class Edit:
    file: str
    old: str
    new: str


@dataclass
class Case:
    # The arguments of `serin`. URL stands for a mock agent.
    command: str
    # An uncommitted change.
    edit: Edit | None = None
    # Paths to delete before the first commit.
    without: list[str] = field(default_factory=list)
    # The copy of `examples` in which the command runs.
    directory: str = ""


def cases(examples: Path) -> list[Case]:
    names = sorted(path.name for path in examples.iterdir())
    only_chart = [name for name in names if name != "helm"]
    new_pack = "version: 1.1.0"
    new_prompt = Edit("kustomize/base/prompts/1.0.0/pack.json", '"system_template": "', '"system_template": "Be kind. ')
    new_image = Edit(f"{CHART}/values.yaml", '"1.0.0"', '"1.1.0"')
    rendered = "--rendered ../after.yaml --rendered-before ../before.yaml --default-namespace shop"
    return [
        *(Case(f"check {name} -o json") for name in names),
        Case("check own-agent/manifests -o sarif"),
        Case("check follow/serin --revert-path apps/assistant -o json"),
        Case("check kustomize/prod --build kustomize -o json"),
        Case("check kustomize/staging --build kustomize -o json"),
        Case(f"check {CHART} --build helm -o json"),
        Case("check quickstart -o json", Edit("quickstart/agent.yaml", "version: 1.0.0", "version: 9.0.0")),
        Case("preview quickstart -o json", Edit("quickstart/agent.yaml", "version: 1.0.0", new_pack)),
        Case("preview analysis -o json", Edit("analysis/agent.yaml", "version: 1.0.0", new_pack)),
        Case(
            "preview own-agent/manifests -o json",
            Edit("own-agent/manifests/assistant.yaml", "version: 1.0.0", new_pack),
        ),
        Case("preview kustomize/staging --build kustomize -o json", new_prompt),
        Case("preview kustomize/prod --build kustomize -o json", new_prompt),
        Case(f"preview follow/serin --revert-path apps/assistant {rendered} -o json", new_image),
        Case("eval own-agent/manifests/smoke.yaml --url URL/v1/chat/completions -o json"),
        Case("eval follow/serin/assistant.yaml --url URL --baseline-url URL -o json"),
        Case(f"init {CHART} --namespace shop", without=only_chart),
        Case(f"init {CHART} --namespace shop --follow --rendered ../before.yaml", without=only_chart),
        Case(f"init {CHART} --namespace shop --follow --rendered ../before.yaml --url URL --yes", without=only_chart),
    ]


def compare(setup: Setup) -> Outcome:
    all_cases = cases(setup.old_source / "examples")
    for number, case in enumerate(all_cases):
        case.directory = f"examples/{number}"
    agent = setup.work / "examples/agent"
    agent.mkdir(parents=True)
    (agent / mock_agent.BODY_FILE).write_text(json.dumps(CHAT_COMPLETION))
    outcome = Outcome()
    with mock_agent.serve(agent) as url, ThreadPoolExecutor(os.cpu_count()) as pool:
        for result in pool.map(partial(compare_case, setup, url), all_cases):
            outcome.compared += result.compared
            outcome.skipped += result.skipped
            outcome.differences += result.differences
    return outcome


def compare_case(setup: Setup, url: str, case: Case) -> Outcome:
    original = setup.work / case.directory / "input"
    if not prepare(setup, case, original):
        return Outcome(skipped=1)
    old = observe(setup, setup.old, case, url, original.with_name("old"))
    if old["exit code"] == "2":
        return Outcome(skipped=1)
    new = observe(setup, setup.new, case, url, original.with_name("new"))
    changes = changes_between(old, new)
    if not changes:
        return Outcome(compared=1)
    reproduce = shell_line([setup.new, *case.command.split()], original / "repository")
    reproduce += f"; the outputs are in {original.parent}"
    return Outcome(compared=1, differences=[Difference("example", f"serin {case.command}", changes, reproduce)])


def prepare(setup: Setup, case: Case, directory: Path) -> bool:
    """Creates a pushed clone of the examples, and edits it. Returns whether the revision has what the case edits."""
    clone = directory / "repository"
    shutil.copytree(setup.old_source / "examples", clone)
    for name in case.without:
        shutil.rmtree(clone / name)
    git(setup, clone, "init", "--quiet", "--initial-branch=main")
    git(setup, clone, "add", ".")
    git(setup, clone, "commit", "--quiet", "--message=Add the examples")
    git(setup, clone, "clone", "--quiet", "--bare", ".", "../origin.git")
    git(setup, clone, "remote", "add", "origin", "../origin.git")
    git(setup, clone, "fetch", "--quiet")
    if "before.yaml" in case.command:
        (directory / "before.yaml").write_text(must_run(setup, RENDER_CHART, clone))
    if case.edit:
        file = clone / case.edit.file
        if not file.exists() or case.edit.old not in file.read_text():
            return False
        file.write_text(file.read_text().replace(case.edit.old, case.edit.new, 1))
    if "after.yaml" in case.command:
        (directory / "after.yaml").write_text(must_run(setup, RENDER_CHART, clone))
    return True


def observe(setup: Setup, binary: Path, case: Case, url: str, directory: Path) -> Facts:
    """The exit code, the JSON output, and the files that the command has written."""
    shutil.copytree(directory.with_name("input"), directory)
    clone = directory / "repository"
    result = run(setup, [binary, *case.command.replace("URL", url).split()], clone)
    (directory / "output.txt").write_text(result.stdout + result.stderr)
    facts = facts_of_command(result)
    for name in git(setup, clone, "ls-files", "--modified", "--others").splitlines():
        facts |= facts_of_file(name, clone / name)
    version = must_run(setup, [binary, "--version"], clone).split()[1]
    incidental = {
        re.escape(str(directory)): "DIRECTORY",
        re.escape(url): "URL",
        rf"\b{re.escape(version)}\b": "VERSION",
    }
    facts = {place: replace_all(value, incidental) for place, value in facts.items()}
    return {place: "TIME" if is_measured_time(case, place) else value for place, value in facts.items()}


def is_measured_time(case: Case, place: str) -> bool:
    return case.command.startswith("eval") and re.search(r"(?i)seconds|latency|duration", place) is not None


def facts_of_file(name: str, file: Path) -> Facts:
    """The values of a YAML file without its comments, or the text of another file."""
    if not file.exists():
        return {name: "deleted"}
    text = file.read_text()
    if file.suffix == ".yaml":
        try:
            return dict(flatten(name, load_documents(text)))
        except yaml.YAMLError:
            pass  # A template of a chart is no YAML.
    return {name: json.dumps(text)}
