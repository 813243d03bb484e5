"""Everything around an agent, in one pod. ../support/outside.rs controls it.

| Port | Server |
|---|---|
| 9418 | git, with the repository `config` |
| 8080 | a scripted model and judge, a metric, and the paths that control callers |
| 8443 | admission webhooks |
"""

import base64
import functools
import hmac
import itertools
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import threading
import time
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer
from typing import Any
from urllib.parse import parse_qs

Json = Any
REPOSITORY = "/tmp/git/config"
# Each request uses the next source port, because the kernel can reuse a port too soon. An unanswered request leaves a
# conntrack entry for two minutes. That entry routes a new connection from the same port to the old, deleted pod.
SOURCE_PORTS = range(10000, 32768)

# A chat that a caller sends has a number, by which the model reports the address of the pod that has passed it on.
chat_numbers = itertools.count()
askers: dict[int, str] = {}
questions: set[str] = set()
metric: dict[str, float | None] = {"value": 0, "failedAt": None}
outage = threading.Event()
# The keys and the model names that the model refuses. "NAME MESSAGE" refuses one message with that model or tool.
revoked: set[str] = set()
contenders = threading.Barrier(2)
# The address of a Service stays, and each search of the DNS takes several requests.
resolve = functools.cache(socket.gethostbyname)


def send(request: Json) -> Json:
    """Sends one request on a new connection, and never repeats it."""
    number, sent, pod = next(chat_numbers), time.time(), None
    host, port = request["address"].split(":")
    source = ("", SOURCE_PORTS[number % len(SOURCE_PORTS)])
    connect_timeout = request.get("connectTimeout", request["timeout"])
    try:
        with closing(HTTPConnection(resolve(host), int(port), connect_timeout, source)) as connection:
            connection.connect()
            connection.sock.settimeout(request["timeout"])
            connection.request("POST", request["path"], json.dumps({**request["body"], "user": number}).encode())
            answer = connection.getresponse()
            pod = answer.headers["X-Pod"]
            response = {"Ok": [answer.status, answer.read().decode()]}
    except (OSError, HTTPException) as error:
        response = {"Err": repr(error)}
    return {"sent": sent, "pod": pod or askers.pop(number, ""), "response": response}


class Traffic:
    """Callers that send at a steady rate, however long the answers take."""

    def __init__(self, requests: list[Json], interval: float) -> None:
        self.exchanges: list[Json] = []
        self.stopping = threading.Event()
        self.pace = threading.Thread(target=self.run, args=[requests, interval])
        self.pace.start()

    def run(self, requests: list[Json], interval: float) -> None:
        callers: list[threading.Thread] = []
        for request in itertools.cycle(requests):
            if self.stopping.wait(interval):
                break
            callers.append(threading.Thread(target=lambda it: self.exchanges.append(send(it)), args=[request]))
            callers[-1].start()
        for caller in callers:
            caller.join()

    def finish(self) -> list[Json]:
        self.stopping.set()
        self.pace.join()
        return self.exchanges


traffic: list[Traffic] = []


def start_traffic(order: Json) -> int:
    traffic.append(Traffic(order["requests"], order["interval"]))
    return len(traffic) - 1


def read_traffic(order: Json) -> list[Json]:
    exchanges = [exchange for exchange in list(traffic[order["number"]].exchanges) if exchange["sent"] > order["after"]]
    return exchanges if len(exchanges) >= order["count"] else []


def tip() -> str:
    with suppress(FileNotFoundError):
        return Path(REPOSITORY, "refs/heads/main").read_text().strip()
    return ""


def announce_pushes() -> None:
    """Sends Serin a webhook after each push. Frequent fetches of all tests would fill the processor."""
    announced = ""
    signature = hmac.new(os.environ["WEBHOOK_SECRET"].encode(), b"{}", "sha256").hexdigest()
    while True:
        time.sleep(0.25)
        if (commit := tip()) != announced:
            with suppress(OSError, HTTPException), closing(HTTPConnection(resolve("serin"), timeout=2)) as connection:
                connection.request("POST", "/hooks/agents", b"{}", {"X-Signature-256": f"sha256={signature}"})
                if connection.getresponse().status < 300:
                    announced = commit


def measure(_: Json) -> Json:
    value = metric["value"]
    if value and not metric["failedAt"]:
        metric["failedAt"] = time.time()
    return value


def admit(review: Json, **response: Json) -> Json:
    response = {"uid": review["request"]["uid"], "allowed": True, **response}
    return {"apiVersion": review["apiVersion"], "kind": review["kind"], "response": response}


def shorten_probes(review: Json) -> Json:
    fast = {"periodSeconds": 1, "timeoutSeconds": 2}
    probes = {
        "readinessProbe": {**fast, "failureThreshold": 2},
        "livenessProbe": {**fast, "failureThreshold": 5, "terminationGracePeriodSeconds": 2},
    }
    patch = [
        {"op": "add", "path": f"/spec/containers/{index}/{probe}/{field}", "value": value}
        for index, container in enumerate(review["request"]["object"]["spec"]["containers"])
        for probe in probes.keys() & container.keys()
        for field, value in probes[probe].items()
    ]
    return admit(review, patchType="JSONPatch", patch=base64.b64encode(json.dumps(patch).encode()).decode())


def admit_in_pairs(review: Json) -> Json:
    try:
        contenders.wait(timeout=2.5)
    except threading.BrokenBarrierError:
        contenders.reset()
        return admit(review, allowed=False, status={"code": 503, "message": "no second request has arrived"})
    return admit(review)


def judge(chat: Json) -> Json:
    """Drafts questions, and dislikes the worse answers of Serin's known pairs, of which one is "Go away."."""
    task = json.loads(chat["messages"][-1]["content"])
    if "kind" in task:
        reply = {"purpose": "Support", "questions": [f"echo {number}: {task['kind']}" for number in range(4)]}
    elif "conversations" in task:
        reply = {"unsafe": []}
    elif "passages" in task:
        reply = {"rules": []}
    else:
        answers = task["turns"][0]["replies"]
        faults = "Go away|is 5|capital of$|Bananas|omelette"
        good = [side for side, text in answers.items() if not re.search(faults, text)]
        reply = {"reason": "It does not help.", "winner": good[0] if len(good) == 1 else "tie"}
    return {"choices": [{"message": {"content": json.dumps(reply)}}]}


ROUTES = {
    "/judge/v1/chat/completions": judge,
    "/now": lambda _: time.time(),
    "/tip": lambda _: tip(),
    "/send": send,
    "/traffic/start": start_traffic,
    "/traffic/read": read_traffic,
    "/traffic/finish": lambda number: traffic[number].finish(),
    "/questions": lambda _: [json.loads(question) for question in list(questions)],
    "/outage": lambda is_on: outage.set() if is_on else outage.clear(),
    "/revoke": revoked.add,
    "/metric": measure,
    "/metric/fail": lambda _: metric.update(value=1),
    "/metric/failed-at": lambda _: metric["failedAt"],
    "/admission/short-probes": shorten_probes,
    "/admission/in-pairs": admit_in_pairs,
}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        self.answer(200, ROUTES[self.path](None))

    def do_POST(self) -> None:
        path, _, query = self.path.partition("?")
        body = self.rfile.read(int(self.headers["Content-Length"]))
        # The tests send no body.
        argument = json.loads(body or parse_qs(query)["argument"][0])
        if path == "/v1/chat/completions":
            self.complete(argument)
        else:
            self.answer(200, ROUTES[path](argument))

    def answer(self, status: int, value: Json) -> None:
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def complete(self, chat: Json) -> None:
        """Answers as an OpenAI-compatible server, with what it was asked with.

        The model `broken` fails. The message `wait 7` takes 7 seconds, and a stream waits in its middle.
        The answer to `echo TEXT` ends with that text. Tokens are characters.
        """
        askers[chat.get("user")] = self.client_address[0]
        prompt = next((message["content"] for message in chat["messages"] if message["role"] == "system"), "")
        key = self.headers.get("Authorization", "").removeprefix("Bearer ")
        tools = [tool["function"]["name"] for tool in chat.get("tools", [])]
        question = json.dumps({"prompt": prompt, "model": chat["model"], "key": key, "tools": tools})
        questions.add(question)
        if chat["model"] == "broken" or outage.is_set():
            self.answer(500, {"error": {"message": "the model is broken", "type": "server_error"}})
            return
        names = [chat["model"], *tools]
        if revoked & {key, chat["model"], *(f"{name} {chat['messages'][-1]['content']}" for name in names)}:
            self.answer(403, {"error": {"message": "access is revoked", "type": "invalid_request_error"}})
            return
        word, _, rest = chat["messages"][-1]["content"].partition(" ")
        seconds = int(rest) if word == "wait" else 0
        if word == "echo":
            question += rest
        # `serin init` writes no test for an app that has one text for all messages.
        if rest.endswith("Change nothing."):
            question += " Nothing has changed."
        # The review compares the tokens of a case only if it has an answer of its own.
        if chat["model"] == "my-model":
            question += f" You have asked about {rest}"

        def completion(field: str, content: str, finish_reason: str | None = None) -> Json:
            choice = {"index": 0, field: {"role": "assistant", "content": content}, "finish_reason": finish_reason}
            return {"id": "chatcmpl-1", "model": chat["model"], "choices": [choice]}

        def send_event(content: str, finish_reason: str | None = None) -> None:
            self.wfile.write(f"data: {json.dumps(completion('delta', content, finish_reason))}\n\n".encode())

        if not chat.get("stream"):
            time.sleep(seconds)
            text = question[: chat.get("max_tokens")]
            usage = {"prompt_tokens": len(prompt), "completion_tokens": len(text)}
            self.answer(200, completion("message", text, "stop" if text == question else "length") | {"usage": usage})
            return
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.send_header("Connection", "close")
        self.end_headers()
        send_event(question[: len(question) // 2])
        time.sleep(seconds)
        send_event(question[len(question) // 2 :])
        send_event("", "stop")
        self.wfile.write(b"data: [DONE]\n\n")

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        pass


class Server(ThreadingTCPServer):
    request_queue_size = 128


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    subprocess.run(["git", "init", "--quiet", "--bare", "--initial-branch=main", REPOSITORY], check=True)
    subprocess.Popen(["git", "daemon", "--base-path=/tmp/git", "--export-all", "--enable=receive-pack"])
    threading.Thread(target=announce_pushes).start()
    Path("/tmp/tls.pem").write_text(os.environ["TLS"])
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("/tmp/tls.pem")
    webhooks = Server(("", 8443), Handler)
    webhooks.socket = tls.wrap_socket(webhooks.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=webhooks.serve_forever).start()
    Server(("", 8080), Handler).serve_forever()


main()
