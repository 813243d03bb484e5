"""A mock of MLflow. It replays the recorded reply that fits the scores of a track and a time range."""

import json
import os
import signal
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

RECORDED = {exchange["name"]: exchange for exchange in json.loads(os.environ["RECORDED"])}


@dataclass
class Trace:
    tag_filter: str
    time_ms: int
    score: float | None = None


traces: dict[str, Trace] = {}


def add_trace(exported: dict[str, Any]) -> None:
    tag = exported["resource"]["attributes"][0]
    span = exported["scopeSpans"][0]["spans"][0]
    tag_filter = f"trace.tag.{tag['key']} = '{tag['value']['stringValue']}'"
    traces[f"tr-{span['traceId']}"] = Trace(tag_filter, int(span["startTimeUnixNano"]) // 1_000_000)


def replay(query: dict[str, Any]) -> object:
    start = query["start_time_ms"]
    end = query["end_time_ms"]
    score_filter, tag_filter = query["filters"]
    scores = [
        trace.score
        for trace in list(traces.values())
        if trace.score is not None and trace.tag_filter == tag_filter and start <= trace.time_ms <= end
    ]
    quality = "no"
    if scores:
        quality = "good" if min(scores) > 0.5 else "bad"
    quantity = "mean" if query["metric_name"] == "assessment_value" else "count"
    exchange = RECORDED[f"{quality} scores: {quantity}"]
    recorded = exchange["request"]
    varying = {"experiment_ids": ["0"], "filters": query["filters"], "start_time_ms": start, "end_time_ms": end}
    if query != recorded | varying or score_filter != recorded["filters"][0]:
        raise ValueError(f"the request differs from the recording: {query}")
    return exchange["response"]


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        reply: object = {}
        if self.headers.get_content_type() != "application/json":
            self.send_error(400)
            return
        if self.path == "/v1/traces":
            add_trace(request["resourceSpans"][0])
        elif self.path == "/api/3.0/mlflow/traces/metrics":
            reply = replay(request)
        else:
            assessment = request["assessment"]
            traces[assessment["trace_id"]].score = assessment["feedback"]["value"]
        body = json.dumps(reply).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
ThreadingHTTPServer(("", 5000), Handler).serve_forever()
