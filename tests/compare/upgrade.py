"""Replaces the old binary with the new one in each phase of a release. No pod, object or branch may change."""

from collections.abc import Callable
from contextlib import ExitStack

from cluster import Story, has_available_pods, has_no_rollout, is_paused
from common import Difference, Facts, Outcome, Setup, changes_between, git
from control_plane import BROKEN_TAG, ControlPlane, Object, wait_until

# The log has this text when the controller begins to reconcile.
READY = "loaded manifests"


def compare(setup: Setup) -> Outcome:
    outcome = Outcome()
    for run in (idle, paused, promoting, rejected):
        directory = setup.work / "upgrade" / run.__name__
        directory.mkdir(parents=True)
        with ExitStack() as processes:
            story = UpgradeStory(setup, setup.old, ControlPlane(setup, directory, processes))
            story.plane.start()
            story.install()
            story.record("installed", has_available_pods)
            run(story)
        outcome.compared += 1
        if changes := changes_between(story.before, story.after):
            reproduce = f"run with --only upgrade; the repositories and logs are in {directory}"
            outcome.differences.append(Difference("upgrade", run.__name__, changes, reproduce))
    return outcome


class UpgradeStory(Story):
    def upgrade_when(self, is_reached: Callable[[Object], bool]) -> None:
        self.record("before", is_reached)
        self.controller.terminate()
        self.controller.wait()
        self.before = self.read_facts()
        self.binary = self.setup.new
        self.apply_crds()
        log = self.plane.directory / f"{self.binary.name}.log"
        log.unlink(missing_ok=True)
        self.start_controller()
        if not wait_until(lambda: READY in log.read_text()):
            raise RuntimeError(f"the new controller is not ready; see {log}")
        self.record("after", is_reached)
        self.after = self.read_facts()

    def read_facts(self) -> Facts:
        facts = {f"{app} {place}": value for app, each in self.read_objects().items() for place, value in each.items()}
        for pod in self.plane.items("/api/v1/pods"):
            facts["pod {namespace}/{name}".format_map(pod["metadata"])] = pod["metadata"]["uid"]
        for line in git(self.setup, self.origin, "for-each-ref", "--format=%(refname) %(objectname)").splitlines():
            name, commit = line.split()
            facts[name] = commit
        return facts


def idle(story: UpgradeStory) -> None:
    story.upgrade_when(has_available_pods)
    story.release("1.4")
    story.record("paused", is_paused)


def paused(story: UpgradeStory) -> None:
    story.release("1.4")
    story.upgrade_when(is_paused)
    story.steer("promote")
    story.record("promoted", has_no_rollout)


def promoting(story: UpgradeStory) -> None:
    story.release("1.4")
    story.record("paused", is_paused)
    story.plane.starting_pods = "-canary-"
    story.steer("promote")
    story.upgrade_when(is_promoting)
    story.plane.starting_pods = ""
    story.record("promoted", has_no_rollout)


def rejected(story: UpgradeStory) -> None:
    story.release(BROKEN_TAG)
    story.upgrade_when(story.is_reverted)
    story.release("1.4")
    story.record("paused", is_paused)


def is_promoting(agent: Object) -> bool:
    return any(condition["reason"] == "Promoting" for condition in agent["status"]["conditions"])
