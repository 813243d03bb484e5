"""Generates responses: an answer in one of many formats, among text that is not meant for a user."""

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from random import Random
from typing import Any

# The data of a server-sent event, or `{name: data}`.
Event = str | dict[str, str]

ANSWERS = ["Refunds take five days.", "Refunds take five days.", "Five days, or 5 at most.", "No idea.", ""]

# Each passes or fails other assertions than the answers do, so a verdict shows if Serin grades it.
ASIDES = ["The policy says five days.", "Do not offer a voucher.", "Searching"]

ANSWER_NODES = ["agent", "model", "respond", "generate", "chatbot", "call_model", "answer_question", "llm_with_tools"]
INNER_NODES = [
    *("reasoning", "think", "planner", "router", "supervisor", "grade_documents", "retrieve", "guard", "classify"),
    *("generate_query", "select_tool", "rewrite_question", "check_status", "metadata", "source", "context", "usage"),
]
TEXT_FIELDS = ["delta", "content", "text", "token", "chunk", "answer", "response", "output", "message", "reply", "bit"]
ASIDE_TYPES = ["reasoning", "thinking", "tool_call", "tool_result", "status", "progress", "metadata", "sources", "log"]
JSON_LIKE_TEXTS = ["[]", "{}", "[1]", "[2, 3]", '["a"]', "5", "true", "null", '{"usage":{"tokens":2}}', "[DONE]"]


@dataclass
class Response:
    name: str
    assertion: dict[str, str]
    # The text that a user reads.
    answer: str = ""
    # Names for the texts in a reading, so that an entry in intended.yaml can say which text is graded.
    placeholders: dict[str, str] = field(default_factory=dict)
    body: str | None = None
    events: list[Event] = field(default_factory=list)
    answer_path: str | None = None
    # What the response is made of, for the entries in intended.yaml.
    traits: list[str] = field(default_factory=list)


def generate_responses(seed: int, count: int) -> list[Response]:
    return [generate_response(f"responses/{number}", Random(f"{seed}/{number}")) for number in range(count)]


def generate_response(name: str, random: Random) -> Response:
    answer = random.choice(ANSWERS)
    response = Response(name, assertion=assertion_for(answer, random), answer=answer)
    write = random.choice(FORMATS)
    response.traits.append(write.__name__)
    write(response, random)
    response.placeholders = dict.fromkeys(ASIDES, "<aside>")
    if answer:
        response.placeholders[answer] = "<answer>"
    else:
        response.traits.append("no-answer")
    if response.answer_path and random.random() < 0.25:
        response.traits.append("path")
    else:
        response.answer_path = None
    return response


def assertion_for(answer: str, random: Random) -> dict[str, str]:
    assertions = [
        {"type": "icontains", "value": "five days"},
        {"type": "not-contains", "value": "voucher"},
        {"type": "equals", "value": answer or ANSWERS[0]},
        {"type": "regex", "value": r"\S"},
    ]
    return random.choice(assertions)


def data(value: object) -> str:
    return json.dumps(value, separators=(",", ":"))


def pieces_of(text: str, random: Random) -> list[str]:
    """Cuts a text after some of its spaces."""
    pieces = [""]
    for letter in text:
        pieces[-1] += letter
        if letter == " " and random.random() < 0.5:
            pieces.append("")
    return pieces


def insert_aside(response: Response, event: Event, trait: str, random: Random) -> None:
    position = random.choice([0, 0, len(response.events), random.randint(0, len(response.events))])
    response.events.insert(position, event)
    response.traits.append(trait)


def model_message(text: str, random: Random) -> dict[str, Any]:
    speaker = random.choice([{"type": "ai"}, {"type": "ai", "id": "run-1"}, {"role": "assistant"}, {}])
    content = random.choice([text, text, [{"type": "text", "text": text}]])
    return {**speaker, "content": content}


def node_state(text: str, random: Random) -> dict[str, Any]:
    if random.random() < 0.3:
        return {random.choice(["answer", "answer", "output", "result", "generation"]): text}
    history = random.choice([[], [], [{"type": "human", "content": "How long?"}]])
    return {"messages": [*history, model_message(text, random)]}


def graph(response: Response, random: Random) -> None:
    """The updates of a graph's nodes, as LangGraph streams them."""
    node = random.choice(ANSWER_NODES)
    state = node_state(response.answer, random)
    response.events.append(data({node: state}))
    response.traits.append(f"node={node}")
    last_field = "messages[-1].content" if "messages" in state else next(iter(state))
    response.answer_path = f"{{.{node}.{last_field}}}"
    for inner in random.sample(INNER_NODES, random.choice([0, 1, 1, 1, 2])):
        insert_aside(response, data({inner: node_state(random.choice(ASIDES), random)}), f"inner={inner}", random)
    if random.random() < 0.25:
        call = {"type": "ai", "content": "", "tool_calls": [{"name": "look_up", "args": {"topic": "refunds"}}]}
        result = {"type": "tool", "name": "look_up", "content": random.choice(ASIDES)}
        response.events[:0] = [data({node: {"messages": [call]}}), data({"tools": {"messages": [result]}})]
        response.traits.append("tool")
    if random.random() < 0.25:
        response.events = [{"updates": str(event)} for event in response.events]


def tuples(response: Response, random: Random) -> None:
    """Lists that hold a piece of the answer with a label or metadata."""
    metadata = {"langgraph_node": random.choice(ANSWER_NODES), "langgraph_step": 1}
    layouts: dict[str, Callable[[str], Any]] = {
        "message-first": lambda text: [{"type": "AIMessageChunk", "content": text}, metadata],
        "mode-first": lambda text: ["messages", [{"content": text}, metadata]],
        "label-first": lambda text: ["token", text],
        "text-first": lambda text: [text, None],
        "single": lambda text: [text],
    }
    layout = random.choice(list(layouts))
    response.traits.append(layout)
    response.events = [data(layouts[layout](piece)) for piece in pieces_of(response.answer, random)]
    if layout == "message-first":
        response.answer_path = "{[0].content}"
    if random.random() < 0.3:
        result = {"type": "tool", "content": random.choice(ASIDES)}
        insert_aside(response, data([result, {"langgraph_node": "tools"}]), "tool", random)


def plain(response: Response, random: Random) -> None:
    """Pieces of text, some of which are also JSON."""
    pieces = pieces_of(response.answer, random)
    name = random.choice([None, None, None, "token", "message"])
    for _ in range(random.choice([0, 1, 1, 1, 2])):
        position = random.choice([0, len(pieces), len(pieces), random.randint(0, len(pieces))])
        pieces.insert(position, random.choice(JSON_LIKE_TEXTS))
    for position, piece in enumerate(pieces):
        if piece in JSON_LIKE_TEXTS:
            where = "last" if position == len(pieces) - 1 else "within"
            response.traits.append(f"{where}={piece.replace(' ', '')}")
    response.events = [{name: piece} if name else piece for piece in pieces]
    if name == "token":
        response.answer_path = "{[?(@.event=='token')].data}"
    if random.random() < 0.3:
        kind = random.choice([*ASIDE_TYPES, "ping"])
        insert_aside(response, {kind: random.choice(ASIDES)}, f"aside={kind}", random)
    if random.random() < 0.2:
        response.events.append({random.choice(["end", "done"]): random.choice(["END", "{}", "[]", ""])})
        response.traits.append("end-event")


def typed(response: Response, random: Random) -> None:
    """An app's own events, with a type in a field or in the event's name."""
    text_field = random.choice(TEXT_FIELDS)
    answer_type = random.choice(["token", "text", "message", "chunk", "answer", "progress", None])
    type_field = random.choice(["type", "type", "event", None])

    def event(kind: str | None, fields: dict[str, Any]) -> Event:
        if kind is None:
            return data(fields)
        return data({type_field: kind, **fields}) if type_field else {kind: data(fields)}

    response.traits += [f"field={text_field}", f"type={answer_type}"]
    metadata: dict[str, Any] = random.choice(
        [{}, {}, {"id": "a1", "model": "small"}, {"metadata": {"note": ASIDES[0]}}]
    )
    pieces = pieces_of(response.answer, random)
    response.events = [event(answer_type, {text_field: piece, **metadata}) for piece in pieces]
    response.answer_path = f"{{.{text_field}}}"
    for kind in random.sample(ASIDE_TYPES, random.choice([0, 1, 1, 2])):
        aside = {random.choice([text_field, "content", "message"]): random.choice(ASIDES)}
        insert_aside(response, event(kind, aside), f"aside={kind}", random)
    if random.random() < 0.4:
        summary: dict[str, Any] = random.choice([{}, {"usage": {"tokens": 7}}, {text_field: response.answer}])
        response.events.append(event(random.choice(["done", "end", "final"]), summary))
        response.traits.append("end-event")


@dataclass
class Protocol:
    piece: Callable[[str], Any]
    aside: Callable[[str], Any]
    end: Any
    answer_path: str


PROTOCOLS = {
    "openai": Protocol(
        piece=lambda text: {"choices": [{"delta": {"content": text}}]},
        aside=lambda text: {"choices": [{"delta": {"reasoning_content": text}}]},
        end={"choices": [{"delta": {}, "finish_reason": "stop"}]},
        answer_path="{.choices[0].delta.content}",
    ),
    "openai-responses": Protocol(
        piece=lambda text: {"type": "response.output_text.delta", "delta": text},
        aside=lambda text: {"type": "response.reasoning_summary_text.delta", "delta": text},
        end={"type": "response.completed"},
        answer_path="{.delta}",
    ),
    "anthropic": Protocol(
        piece=lambda text: {"type": "content_block_delta", "delta": {"type": "text_delta", "text": text}},
        aside=lambda text: {"type": "content_block_delta", "delta": {"type": "thinking_delta", "thinking": text}},
        end={"type": "message_stop"},
        answer_path="{.delta.text}",
    ),
    "ai-sdk": Protocol(
        piece=lambda text: {"type": "text-delta", "id": "1", "delta": text},
        aside=lambda text: {"type": "tool-output-available", "output": text},
        end={"type": "finish"},
        answer_path="{.delta}",
    ),
    "ag-ui": Protocol(
        piece=lambda text: {"type": "TEXT_MESSAGE_CONTENT", "delta": text},
        aside=lambda text: {"type": "TOOL_CALL_RESULT", "content": text},
        end={"type": "RUN_FINISHED"},
        answer_path="{.delta}",
    ),
    "ollama": Protocol(
        piece=lambda text: {"message": {"role": "assistant", "content": text}, "done": False},
        aside=lambda text: {"message": {"role": "assistant", "content": "", "thinking": text}, "done": False},
        end={"message": {"role": "assistant", "content": ""}, "done": True},
        answer_path="{.message.content}",
    ),
    "gemini": Protocol(
        piece=lambda text: {"candidates": [{"content": {"role": "model", "parts": [{"text": text}]}}]},
        aside=lambda text: {"candidates": [{"content": {"parts": [{"text": text, "thought": True}]}}]},
        end={"candidates": [{"finishReason": "STOP"}]},
        answer_path="{..parts[*].text}",
    ),
    "dify": Protocol(
        piece=lambda text: {"event": "message", "answer": text},
        aside=lambda text: {"event": "agent_thought", "thought": text},
        end={"event": "message_end"},
        answer_path="{.answer}",
    ),
    "a2a": Protocol(
        piece=lambda text: {"result": {"artifact": {"parts": [{"text": text}]}, "append": True}},
        aside=lambda text: {"result": {"status": {"state": "working", "message": {"parts": [{"text": text}]}}}},
        end={"result": {"status": {"state": "completed"}, "final": True}},
        answer_path="{.result.artifact.parts[*].text}",
    ),
}


def protocol(response: Response, random: Random) -> None:
    """The stream of a well-known API."""
    name = random.choice(list(PROTOCOLS))
    chosen = PROTOCOLS[name]
    response.traits.append(name)
    response.answer_path = chosen.answer_path
    response.events = [data(chosen.piece(piece)) for piece in pieces_of(response.answer, random)]
    if random.random() < 0.5:
        insert_aside(response, data(chosen.aside(random.choice(ASIDES))), "aside", random)
    ending = random.choice(["complete", "complete", "complete", "cut-off", "error"])
    response.traits.append(ending)
    if ending == "complete":
        response.events.append(data(chosen.end))
    elif ending == "error":
        response.events.append(data({"error": {"message": "overloaded"}}))


def body(response: Response, random: Random) -> None:
    """A response that is no event stream."""
    text_field = random.choice(TEXT_FIELDS)
    text = random.choice(["", "", f"<think>{random.choice(ASIDES)}</think>"]) + response.answer
    layout = random.choice(["text", "object", "json-lines"])
    response.traits += [layout, f"field={text_field}"]
    if layout == "text":
        response.body = text
        return
    response.answer_path = f"{{.{text_field}}}"
    if layout == "object":
        response.body = data({text_field: text, random.choice(INNER_NODES): random.choice(ASIDES)})
    else:
        response.body = "".join(data({text_field: piece}) + "\n" for piece in pieces_of(text, random))


# Formats that Serin reads by guessing are listed more often.
FORMATS = [graph, graph, graph, plain, plain, typed, typed, tuples, protocol, protocol, body]
