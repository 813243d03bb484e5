"""Compares how `serin eval` reads responses. One mock serves as both stable and the candidate."""

import json
import shlex
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import mock_agent
from common import REPOSITORY, Change, Difference, Outcome, Setup, load_yaml, run
from generate_responses import Response, generate_responses

CORPUS = REPOSITORY / "tests/answers"
INVALID_INPUT = "exit code 2"


def compare_corpus(setup: Setup) -> Outcome:
    shapes = load_yaml(CORPUS / "shapes.yaml")
    return compare_all(setup, [response_of_shape(name, shape) for name, shape in shapes.items()])


def compare_generated(setup: Setup) -> Outcome:
    return compare_all(setup, generate_responses(setup.seed, setup.response_count))


def response_of_shape(name: str, shape: dict[str, Any]) -> Response:
    assertion = {"type": shape["assert"]} if "assert" in shape else {"type": "contains", "value": "Five days"}
    return Response(
        name=f"corpus/{name}",
        assertion=assertion,
        body=shape.get("body"),
        events=shape.get("events", []),
        answer_path=shape.get("answerPath"),
    )


def compare_all(setup: Setup, responses: list[Response]) -> Outcome:
    outcome = Outcome()
    with ThreadPoolExecutor() as pool:
        for response, change in zip(responses, pool.map(partial(read_with_both, setup), responses), strict=True):
            if change.old == INVALID_INPUT:
                outcome.skipped += 1
                continue
            outcome.compared += 1
            if change.old != change.new:
                command = [mock_agent.__file__, setup.work / response.name, setup.old, setup.new]
                name = " ".join([response.name, *response.traits])
                outcome.differences.append(Difference("response", name, [change], shlex.join(map(str, command))))
    return outcome


def read_with_both(setup: Setup, response: Response) -> Change:
    directory = setup.work / response.name
    directory.mkdir(parents=True)
    (directory / mock_agent.TEMPLATE_FILE).write_text(json.dumps(template(response), indent=2))
    if response.body is None:
        (directory / mock_agent.STREAM_FILE).write_text("".join(map(event_text, response.events)))
    else:
        (directory / mock_agent.BODY_FILE).write_text(response.body)
    with mock_agent.serve(directory) as url:
        old = reading(setup, setup.old, response, url)
        new = reading(setup, setup.new, response, url)
    return Change("reading", old, new)


def reading(setup: Setup, binary: Path, response: Response, url: str) -> str:
    """The result and the graded text, in the notation of shapes.yaml."""
    result = run(setup, mock_agent.eval_command(binary, url), setup.work / response.name)
    if result.returncode not in (0, 1, 4) or not result.stdout:
        return f"exit code {result.returncode}"
    case = json.loads(result.stdout)["metrics"][0]["cases"][0]
    failure = case.get("failure") or ""
    if result.returncode == 0:
        verdict = "passed"
    elif result.returncode == 1:
        verdict = f"failed ({failure})"
    else:
        # The wording of an error may change without a reason.
        verdict = "error (names answerPath)" if "answerPath" in failure else "error"
    answers = case.get("answers") or [""]
    text = answers[0]
    for known, placeholder in response.placeholders.items():
        text = text.replace(known, placeholder)
    return f"{verdict}: {text}" if text else verdict


def event_text(event: str | dict[str, str]) -> str:
    if isinstance(event, str):
        return f"data: {event}\n\n"
    return "".join(f"event: {name}\ndata: {data}\n\n" for name, data in event.items())


def template(response: Response) -> dict[str, Any]:
    http: dict[str, Any] = {"body": {"message": "{{message}}"}}
    if response.answer_path:
        http["answerPath"] = response.answer_path
    tests = [{"turns": [{"message": "How long?", "assert": [response.assertion]}]}]
    metric = {
        "name": "smoke",
        "interval": "1m",
        "count": 1,
        "successCondition": "result[0] >= 1",
        # With repeats, an answer that both versions get wrong is an error, whatever its text.
        "provider": {
            "conversation": {"protocol": "http", "path": "/chat", "http": http, "confirm": False, "tests": tests}
        },
    }
    return {
        "apiVersion": "omnia.altairalabs.ai/v1alpha1",
        "kind": "RolloutAnalysis",
        "metadata": {"name": "smoke", "namespace": "shop"},
        "spec": {"metrics": [metric]},
    }
