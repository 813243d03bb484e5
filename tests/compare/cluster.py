"""Lets each binary run the same releases on a real API server, and compares the objects and commits."""

import json
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import yaml
from apps import APPS, App, app_file, files_of
from common import (
    Difference,
    Facts,
    Outcome,
    Setup,
    changes_between,
    flatten,
    git,
    load_documents,
    must_run,
    replace_all,
)
from control_plane import BROKEN_TAG, ControlPlane, Object, wait_until

AGENTS = "/apis/omnia.altairalabs.ai/v1alpha1/agentruntimes"
COLLECTIONS = {
    "AgentRuntime": AGENTS,
    "Deployment": "/apis/apps/v1/deployments",
    "Service": "/api/v1/services",
    "ConfigMap": "/api/v1/configmaps",
    "ServiceAccount": "/api/v1/serviceaccounts",
    "PodDisruptionBudget": "/apis/policy/v1/poddisruptionbudgets",
    "NetworkPolicy": "/apis/networking.k8s.io/v1/networkpolicies",
    "Role": "/apis/rbac.authorization.k8s.io/v1/roles",
    "RoleBinding": "/apis/rbac.authorization.k8s.io/v1/rolebindings",
}

# Longer than the 3 seconds for which Serin waits for the rest of a release.
QUIET_SECONDS = 5

# What differs between two runs of one binary.
INCIDENTAL = {
    r"\d{4}-\d\d-\d\dT[\d:.]+Z": "TIME",
    r"\b\d{8}t\d{6}\b": "TIME",
    r"\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b": "UID",
    r"\b10\.96\.\d+\.\d+\b": "CLUSTER-IP",
}

# The facts by the app's namespace and the stage.
Snapshots = dict[str, Facts]


def compare(setup: Setup) -> Outcome:
    directory = setup.work / "cluster"
    with ThreadPoolExecutor() as pool:
        old_run = pool.submit(run_releases, setup, setup.old, directory / "old")
        new_run = pool.submit(run_releases, setup, setup.new, directory / "new")
    old = old_run.result()
    new = new_run.result()
    outcome = Outcome(compared=len(old))
    for name, facts in old.items():
        if changes := changes_between(facts, new[name]):
            reproduce = f"run with --only cluster; the repositories, logs and objects are in {directory}"
            outcome.differences.append(Difference("cluster", name, changes, reproduce))
    return outcome


def run_releases(setup: Setup, binary: Path, directory: Path) -> Snapshots:
    directory.mkdir(parents=True)
    with ExitStack() as processes:
        plane = ControlPlane(setup, directory, processes)
        plane.start()
        story = Story(setup, binary, plane)
        story.install()
        story.record("installed", has_available_pods)
        story.release("1.4")
        story.record("paused", is_paused)
        story.steer("promote")
        story.record("promoted", has_no_rollout)
        story.release(BROKEN_TAG)
        story.record("reverted", story.is_reverted)
    (directory / "objects.json").write_text(json.dumps(story.snapshots, indent=2))
    return story.snapshots


class Story:
    """Acts as the team and its deployment tools."""

    def __init__(self, setup: Setup, binary: Path, plane: ControlPlane) -> None:
        self.setup = setup
        self.binary = binary
        self.plane = plane
        self.clone = plane.directory / "clone"
        self.origin = plane.directory / "origin.git"
        self.snapshots: Snapshots = {}

    def git(self, *arguments: str | Path) -> str:
        return git(self.setup, self.clone, *arguments)

    def install(self) -> None:
        self.clone.mkdir()
        self.git("init", "--quiet", "--bare", "--initial-branch=main", self.origin)
        self.git("init", "--quiet", "--initial-branch=main")
        self.git("remote", "add", "origin", self.origin)
        self.apply_crds()
        for app in APPS:
            self.plane.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": app.namespace}}, "kubectl")
        self.release("1.3")
        self.start_controller()

    def apply_crds(self) -> None:
        for crd in load_documents(must_run(self.setup, [self.binary, "crds", "--all"], self.clone)):
            self.plane.apply(crd, "kubectl")

    def start_controller(self) -> None:
        flags = [
            *(
                f"--repo={self.origin}",
                "--path=serin",
                "--revert-path=apps",
                "--poll-interval=1s",
                "--status-interval=1s",
                "--mirror-dir=mirror",
            ),
            *(f"--kubeconfig={self.plane.kubeconfig}", "--cluster-name=compare", "--listen=none", "--no-lease"),
            *(f"--allow-namespace={app.namespace}" for app in APPS),
            *(f"--allow-kind={kind}" for kind in ("*.omnia.altairalabs.ai", "ConfigMap", "Service", "Deployment.apps")),
        ]
        self.controller = self.plane.spawn(self.binary, ["run", *flags])

    def release(self, tag: str) -> None:
        """Pushes one commit for each app, and deploys it."""
        if self.snapshots:
            self.git("pull", "--quiet", "--ff-only", "origin", "main")
        for app in APPS:
            for path, manifests in files_of(app, tag).items():
                (self.clone / path).parent.mkdir(parents=True, exist_ok=True)
                (self.clone / path).write_text(yaml.safe_dump_all(manifests, sort_keys=False))
            self.git("add", ".")
            self.git("commit", "--quiet", f"--message=Release {tag} of {app.namespace}")
        self.git("push", "--quiet", "--set-upstream", "origin", "main")
        for app in APPS:
            self.deploy(app)

    def deploy(self, app: App) -> None:
        if app.tool is None:
            return
        for manifest in load_documents((self.clone / app_file(app)).read_text()):
            if manifest["kind"] == "Deployment":
                manifest["metadata"]["annotations"]["serin.dev/revision"] = self.git("rev-parse", "HEAD").strip()
            self.plane.apply(manifest, app.tool)

    def steer(self, command: str) -> None:
        for app in APPS:
            arguments = [command, f"{app.namespace}/bot", "--yes", f"--kubeconfig={self.plane.kubeconfig}"]
            must_run(self.setup, [self.binary, *arguments], self.clone)

    def is_reverted(self, agent: Object) -> bool:
        subjects = git(self.setup, self.origin, "log", "--format=%s", "main")
        is_pushed = f"roll back {agent['metadata']['namespace']}/" in subjects
        # The status follows the push.
        conditions = agent.get("status", {}).get("conditions", [])
        is_reverting = any(condition["reason"] == "Reverting" for condition in conditions)
        return is_pushed and not is_reverting and has_no_rollout(agent)

    def record(self, stage: str, is_reached: Callable[[Object], bool]) -> None:
        """Waits until all agents have reached a stage and nothing changes anymore, and stores the facts."""
        last_change = time.monotonic()
        objects: dict[str, Facts] = {}

        def has_settled() -> bool:
            nonlocal last_change, objects
            self.plane.update_pods()
            agents = self.plane.items(AGENTS)
            current = self.read_objects()
            if current != objects or len(agents) < len(APPS) or not all(map(is_reached, agents)):
                objects = current
                last_change = time.monotonic()
            return time.monotonic() - last_change > QUIET_SECONDS

        if not wait_until(has_settled):
            raise RuntimeError(f'the agents are not "{stage}"; see the logs in {self.plane.directory}')
        # The hash of a commit depends on the time and order of Serin's commits before it.
        hashes = {
            rf"\b{line[:7]}[0-9a-f]*\b": "COMMIT" for line in git(self.setup, self.origin, "rev-list", "main").split()
        }
        for app in APPS:
            facts = objects[app.namespace] | self.read_commits(app)
            normal = {place: replace_all(value, INCIDENTAL | hashes) for place, value in facts.items()}
            self.snapshots[f"{app.namespace} {stage}"] = normal

    def read_objects(self) -> dict[str, Facts]:
        facts: dict[str, Facts] = {app.namespace: {} for app in APPS}
        for kind, path in COLLECTIONS.items():
            for item in self.plane.items(path):
                metadata = item["metadata"]
                if metadata["namespace"] in facts:
                    facts[metadata["namespace"]].update(
                        flatten(f"{kind}/{metadata['name']}", written_fields(kind, item))
                    )
        return facts

    def read_commits(self, app: App) -> Facts:
        """The commits that change an app's files, with their messages and diffs."""
        log = ["log", "--reverse", "--patch", "--unified=0", "--format=%x00%an%n%B", "main", "--", *files_of(app, "")]
        facts = {}
        for number, commit in enumerate(git(self.setup, self.origin, *log).split("\0")[1:], start=1):
            author, subject, *lines = [line for line in commit.splitlines() if line and not line.startswith("index ")]
            facts[f"commit {number}"] = f"{author}: {subject}"
            facts |= {f"commit {number} line {index}": line for index, line in enumerate(lines, start=1)}
        return facts


def written_fields(kind: str, item: Object) -> Object:
    """An object without the fields that Kubernetes maintains. Of an agent's status, only what a pipeline tests."""
    for name in ("managedFields", "resourceVersion", "generation", "uid", "creationTimestamp"):
        item["metadata"].pop(name, None)
    item["metadata"].get("annotations", {}).pop("deployment.kubernetes.io/revision", None)
    # A digest of the other fields, which include the UIDs of owners.
    if "serin.dev/applied" in item["metadata"].get("annotations", {}):
        item["metadata"]["annotations"]["serin.dev/applied"] = "DIGEST"
    status = item.pop("status", {})
    if kind == "AgentRuntime":
        conditions = {each["type"]: f"{each['status']} ({each['reason']})" for each in status.get("conditions", [])}
        item["status"] = {"phase": status.get("phase"), "conditions": conditions}
    return item


def has_available_pods(agent: Object) -> bool:
    return bool(agent.get("status", {}).get("replicas", {}).get("available") == 2)


def is_paused(agent: Object) -> bool:
    return bool(agent["status"].get("rollout", {}).get("currentStep") == 1)


def has_no_rollout(agent: Object) -> bool:
    return not agent["status"].get("rollout", {}).get("active")
