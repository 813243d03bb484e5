"""An agent that answers with its prompt. It exports each chat to MLflow over OTLP, and scores it."""

import json
import os
import secrets
import signal
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from urllib.request import Request, urlopen

ANSWER = os.environ["PROMPT"]
SCORE = 0.5 if "Go away" in ANSWER else 0.9


def post(path: str, body: object) -> None:
    headers = {"Content-Type": "application/json", "x-mlflow-experiment-id": "0"}
    urlopen(Request(os.environ["STORE_URL"] + path, json.dumps(body).encode(), headers), timeout=20).close()


def export_trace(trace: str) -> None:
    key, value = os.environ["OTEL_RESOURCE_ATTRIBUTES"].split("=")
    resource = {"attributes": [{"key": key, "value": {"stringValue": value}}]}
    now = str(time.time_ns())
    span = {"traceId": trace, "spanId": trace[:16], "name": "chat", "startTimeUnixNano": now, "endTimeUnixNano": now}
    post("/v1/traces", {"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": [span]}]}]})


def add_score(trace: str) -> None:
    assessment = {
        "trace_id": f"tr-{trace}",
        "assessment_name": "helpful",
        "source": {"source_type": "CODE", "source_id": "test"},
        "feedback": {"value": SCORE},
    }
    post(f"/api/3.0/mlflow/traces/tr-{trace}/assessments", {"assessment": assessment})


def record_chat() -> None:
    trace = secrets.token_hex(16)
    try:
        export_trace(trace)
        add_score(trace)
    except OSError as error:
        print(f"cannot record the chat: {error}", flush=True)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        choice = {"message": {"role": "assistant", "content": ANSWER}, "finish_reason": "stop"}
        body = json.dumps({"choices": [choice]}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
        Thread(target=record_chat).start()


signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
ThreadingHTTPServer(("", 8080), Handler).serve_forever()
