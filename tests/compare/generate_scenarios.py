"""Generates scenarios on the manifests of a release's own scenarios, with the events that they use."""

from collections import defaultdict
from pathlib import Path
from random import Random
from typing import Any

from common import load_yaml

Event = dict[str, Any]
Scenario = dict[str, Any]

# From the middle of a step to the end of a rollout.
WAITS = ["4s", "20s", "1m", "1m", "3m", "12m"]

# Longer than a progress deadline, so that the last rollout ends.
LAST_WAIT = "12m"


def generate_scenarios(released: Path, seed: int, count: int) -> list[Scenario]:
    by_manifests: dict[str, list[Scenario]] = defaultdict(list)
    for file in sorted(released.glob("*.yaml")):
        scenario = load_yaml(file)
        by_manifests[scenario["manifests"]].append(scenario)
    scenarios = []
    for number in range(count):
        random = Random(f"{seed}/{number}")
        if number % 3 != 0 and "followed" in by_manifests:
            story = FollowedStory(released / "followed", by_manifests["followed"], random)
            scenarios.append(story.scenario())
        else:
            scenarios.append(recombine(random.choice(list(by_manifests.values())), random))
    return scenarios


def recombine(examples: list[Scenario], random: Random) -> Scenario:
    """One of the scenarios with other timing, a disturbance, and some events of the others."""
    base = random.choice(examples)
    events = [{"wait": random.choice(WAITS)} if "wait" in event else event for event in base["events"]]
    # Other events depend on what has happened before, and would often make the scenario invalid.
    independent = {"push", "metric", "failPods", "scale", "restart", "answer", "lose"}
    others = [event for other in examples for event in other["events"] if event.keys() & independent]
    others = [event for event in others if event not in events]
    borrowed = random.sample(others, min(len(others), random.randint(0, 2)))
    for inserted in [outage(random), *([event, {"wait": random.choice(WAITS)}] for event in borrowed)]:
        position = random.randint(min(2, len(events)), len(events))
        events[position:position] = inserted
    description = f"recombined {base['manifests']}"
    return base | {"description": description, "events": [*events, {"wait": LAST_WAIT}]}


def outage(random: Random) -> list[Event]:
    component = random.choice(["git", "git", "serin", "apiServer"])
    return [{"stop": component}, {"wait": random.choice(WAITS[:-1])}, {"start": component}]


class FollowedStory:
    """What a team does to a followed Deployment. Each action appends events."""

    def __init__(self, manifests: Path, examples: list[Scenario], random: Random) -> None:
        self.manifests = manifests
        self.example = examples[0]
        self.random = random
        self.knows_answers = any("answer" in event for example in examples for event in example["events"])
        self.events: list[Event] = [{"deploy": "app"}, {"wait": "1m"}]
        self.image = "bot:1.3"
        self.edits = 0

    def scenario(self) -> Scenario:
        releases = [self.release, self.release, self.bad_release, self.broken_release]
        others = [self.two_commits, self.revert, self.restart, self.outage, self.release_in_outage, self.scale]
        others += [self.deploy, self.deploy, self.stable_fails, self.unmeasurable_release, self.lose_cluster]
        if self.knows_answers:
            releases.append(self.wrong_answer)
        actions = [
            self.random.choice(releases),
            *self.random.choices(releases * 2 + others, k=self.random.randint(0, 3)),
        ]
        for action in actions:
            action()
            self.wait()
        self.events += [{"deploy": "app"}, {"wait": LAST_WAIT}]
        description = " ".join(["followed", *(action.__name__ for action in actions)])
        return self.example | {"description": description, "events": self.events}

    def wait(self) -> None:
        self.events.append({"wait": self.random.choice(WAITS)})

    def deploy(self) -> None:
        self.events.append({"deploy": "app"})

    def write(self, path: str, old: str, new: str) -> None:
        """Writes a whole file, because an `edit` event is invalid if Serin has reverted the text."""
        text = (self.manifests / path).read_text()
        if old not in text:
            raise RuntimeError(f'"{old}" not found in {self.manifests / path}; update {__file__}')
        self.events.append({"write": {"path": path, "text": text.replace(old, new)}})

    def commit_image(self) -> None:
        self.edits += 1
        self.image = f"bot:2.{self.edits}"
        self.write("app/deployment.yaml", "bot:1.3", self.image)

    def commit_prompt(self) -> None:
        self.edits += 1
        self.write("app/prompt.yaml", "Answer briefly.", f"Answer in {self.edits + 1} sentences.")

    def commit(self) -> None:
        self.random.choice([self.commit_image, self.commit_prompt])()

    def release_with(self, metric: dict[str, float]) -> None:
        self.events.append({"metric": {"name": "smoke", **metric}})
        self.commit()
        self.deploy()

    def release(self) -> None:
        self.release_with({"value": 1})

    def bad_release(self) -> None:
        self.release_with({"value": 0})

    def unmeasurable_release(self) -> None:
        self.release_with({})

    def broken_release(self) -> None:
        self.commit_image()
        self.events.append({"failPods": self.image})
        self.deploy()

    def wrong_answer(self) -> None:
        self.commit_image()
        self.events.append({"answer": {"text": "In 5 days."}})
        self.events.append({"answer": {"version": self.image, **self.random.choice([{"text": "Soon."}, {}])}})
        self.deploy()

    def two_commits(self) -> None:
        self.commit()
        self.random.choice([self.release, self.bad_release])()

    def revert(self) -> None:
        self.events.append({"revert": "app/"})
        self.wait()
        self.deploy()

    def restart(self) -> None:
        self.events.append({"restart": "bot"})

    def scale(self) -> None:
        self.events.append({"push": {"message": "Scale", "patch": {"spec": {"runtime": {"replicas": 2}}}}})

    def stable_fails(self) -> None:
        self.events.append({"failPods": "bot:1.3"})

    def outage(self) -> None:
        self.events += outage(self.random)

    def release_in_outage(self) -> None:
        self.random.choice([self.release, self.bad_release])()
        self.outage()

    def lose_cluster(self) -> None:
        self.events.append({"lose": "cluster"})
        self.wait()
        self.deploy()
