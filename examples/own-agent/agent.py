"""An agent that adds its prompt to each chat, and asks an OpenAI-compatible server."""

import json
import logging
import os
import signal
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus
from http.client import HTTPException, HTTPResponse
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer
from urllib.error import HTTPError
from urllib.request import Request, urlopen

# Serin sets these for each pod, so stable and the candidate have their own.
PORT = int(os.environ["PORT"])
METRICS_PORT = int(os.environ.get("OMNIA_METRICS_PORT", PORT))
PROMPT = Path(os.environ["OMNIA_PROMPTPACK_PATH"], "prompt.md").read_text("utf-8").strip()
MODEL = os.environ["OMNIA_PROVIDER_DEFAULT_MODEL"]
BASE_URL = os.environ.get("OMNIA_PROVIDER_DEFAULT_BASE_URL") or "https://api.openai.com/v1"
API_KEY = os.environ.get("OMNIA_PROVIDER_DEFAULT_API_KEY", "").strip()
LABELS = 'agent="{OMNIA_AGENT_NAME}",namespace="{OMNIA_NAMESPACE}",variant="{OMNIA_VARIANT}"'.format_map(os.environ)

# How long the model and the caller may be silent. Both are below the pod's grace period of 60 s.
MODEL_TIMEOUT_SECONDS = 50
CALLER_TIMEOUT_SECONDS = 20
# A chat that takes longer counts as an error. Keep this below the pauses of the rollout.
CHAT_DEADLINE_SECONDS = float(os.environ.get("CHAT_DEADLINE_SECONDS", "120"))
# An optional limit for the length of an answer.
LIMITS = {"max_tokens": int(os.environ["MAX_TOKENS"])} if os.environ.get("MAX_TOKENS") else {}
MAX_REQUEST_BYTES = 4 * 1024 * 1024

log = logging.getLogger("agent")


class ChatError(Exception):
    """A chat that gets no answer, with the status and the message for the caller."""

    def __init__(self, status: HTTPStatus, message: str) -> None:
        super().__init__(message)
        self.status = status


class Metrics:
    """The numbers for Prometheus, and for Serin."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        # Both series start at 0. Otherwise, rate() would miss the first error.
        self._requests = {"success": 0, "error": 0}
        self._active = 0
        # The chats that are not counted yet.
        self._deadlines: dict[object, float] = {}

    @contextmanager
    def chat(self) -> Iterator[None]:
        """Counts a chat at its end or at its deadline. A caller who hangs up is not an error of the agent."""
        chat, status = object(), "success"
        with self._lock:
            self._active += 1
            self._deadlines[chat] = time.monotonic() + CHAT_DEADLINE_SECONDS
        try:
            yield
        except ChatError:
            status = "error"
            raise
        finally:
            with self._lock:
                self._active -= 1
                self._count_late_chats()
                if self._deadlines.pop(chat, None) is not None:
                    self._requests[status] += 1

    def _count_late_chats(self) -> None:
        """Without this, a version whose chats never end would have no errors."""
        now = time.monotonic()
        for chat in [chat for chat, deadline in self._deadlines.items() if deadline < now]:
            del self._deadlines[chat]
            self._requests["error"] += 1

    def render(self) -> str:
        with self._lock:
            self._count_late_chats()
            return (
                "# TYPE omnia_agent_requests_total counter\n"
                f'omnia_agent_requests_total{{{LABELS},status="success"}} {self._requests["success"]}\n'
                f'omnia_agent_requests_total{{{LABELS},status="error"}} {self._requests["error"]}\n'
                "# TYPE omnia_agent_connections_active gauge\n"
                f"omnia_agent_connections_active{{{LABELS}}} {self._active}\n"
            )


METRICS = Metrics()


@contextmanager
def model_errors() -> Iterator[None]:
    """Turns each failure of the model into a ChatError."""
    try:
        yield
    except HTTPError as error:
        # The caller can act on these two. The body is not passed on: it may quote the key.
        is_for_caller = error.code in (HTTPStatus.BAD_REQUEST, HTTPStatus.TOO_MANY_REQUESTS)
        status = HTTPStatus(error.code) if is_for_caller else HTTPStatus.BAD_GATEWAY
        error.close()
        raise ChatError(status, f"model {MODEL} returned status {error.code}") from error
    except (OSError, HTTPException) as error:
        is_late = isinstance(getattr(error, "reason", error), TimeoutError)
        status = HTTPStatus.GATEWAY_TIMEOUT if is_late else HTTPStatus.BAD_GATEWAY
        raise ChatError(status, f"model {MODEL} did not answer: {error}") from error


def ask_model(chat: dict[str, object]) -> HTTPResponse:
    headers = {"Content-Type": "application/json"}
    if API_KEY:
        headers["Authorization"] = f"Bearer {API_KEY}"
    request = Request(f"{BASE_URL.rstrip('/')}/chat/completions", json.dumps(chat).encode(), headers)
    with model_errors():
        answer: HTTPResponse = urlopen(request, timeout=MODEL_TIMEOUT_SECONDS)
    return answer


def pieces(answer: HTTPResponse) -> Iterator[bytes]:
    """The body of an answer, as it arrives."""
    with model_errors():
        while piece := answer.read1():
            yield piece


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    timeout = CALLER_TIMEOUT_SECONDS
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        if self.path == "/healthz":
            self.send(HTTPStatus.OK, "text/plain", b"ok\n")
        elif self.path == "/metrics":
            self.send(HTTPStatus.OK, "text/plain; version=0.0.4", METRICS.render().encode())
        else:
            self.send_failure(ChatError(HTTPStatus.NOT_FOUND, "not found"))

    def do_POST(self) -> None:
        self.is_streaming = False
        try:
            chat = self.read_chat()
            with METRICS.chat(), ask_model(chat) as answer:
                content_type = answer.headers.get("Content-Type", "application/json")
                if chat.get("stream"):
                    self.send_stream(content_type, pieces(answer))
                else:
                    with model_errors():
                        body = answer.read()
                    self.send(HTTPStatus.OK, content_type, body)
        except ChatError as error:
            log.warning("%s", error)
            # A stream already has its status. It ends without the last chunk, which clients report.
            if not self.is_streaming:
                self.send_failure(error)
        except ConnectionError:
            log.info("the caller has hung up")

    def read_chat(self) -> dict[str, object]:
        """The request of the caller, with the agent's prompt and model."""
        length = self.headers.get("Content-Length", "")
        if not length.isdecimal():
            raise ChatError(HTTPStatus.LENGTH_REQUIRED, "the header Content-Length is required")
        if int(length) > MAX_REQUEST_BYTES:
            raise ChatError(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, f"the body has more than {MAX_REQUEST_BYTES} bytes")
        body = self.rfile.read(int(length))
        if self.path != "/v1/chat/completions":
            raise ChatError(HTTPStatus.NOT_FOUND, "not found")
        try:
            chat = json.loads(body)
        except (ValueError, RecursionError) as error:
            raise ChatError(HTTPStatus.BAD_REQUEST, f"invalid JSON: {error}") from error
        if not isinstance(chat, dict) or not isinstance(chat.get("messages"), list):
            raise ChatError(HTTPStatus.BAD_REQUEST, "expected an object with the list `messages`")
        messages = [{"role": "system", "content": PROMPT}, *chat["messages"]]
        return {**chat, **LIMITS, "model": MODEL, "messages": messages}

    def send_head(self, status: HTTPStatus, headers: dict[str, str]) -> None:
        self.send_response(status)
        # A Service chooses a pod for each connection. A caller who kept one open would stay with one
        # version whatever the weights are, and could lose a request when the pod ends.
        for name, value in {**headers, "Connection": "close"}.items():
            self.send_header(name, value)
        self.end_headers()

    def send(self, status: HTTPStatus, content_type: str, body: bytes) -> None:
        self.send_head(status, {"Content-Type": content_type, "Content-Length": str(len(body))})
        self.wfile.write(body)

    def send_failure(self, error: ChatError) -> None:
        self.send(error.status, "application/json", json.dumps({"error": {"message": str(error)}}).encode())

    def send_stream(self, content_type: str, stream: Iterator[bytes]) -> None:
        self.is_streaming = True
        self.send_head(HTTPStatus.OK, {"Content-Type": content_type, "Transfer-Encoding": "chunked"})
        for piece in stream:
            self.wfile.write(b"%x\r\n%b\r\n" % (len(piece), piece))
        self.wfile.write(b"0\r\n\r\n")

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        """Logs nothing: probes and scrapes would fill the log."""


class Server(ThreadingTCPServer):
    address_family = socket.AF_INET6 if socket.has_dualstack_ipv6() else socket.AF_INET
    allow_reuse_address = True
    request_queue_size = socket.SOMAXCONN


def main() -> None:
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    # Process 1 of a container ignores SIGTERM unless it asks for it. Threads inherit this mask.
    stop_signals = {signal.SIGTERM, signal.SIGINT}
    signal.pthread_sigmask(signal.SIG_BLOCK, stop_signals)
    servers = [Server(("", port), Handler) for port in dict.fromkeys([PORT, METRICS_PORT])]
    for server in servers:
        threading.Thread(target=server.serve_forever).start()
    log.info("listening on port %d, with model %s", PORT, MODEL)

    signal.sigwait(stop_signals)
    log.info("finishing the requests in flight")
    for server in servers:
        server.shutdown()
        server.server_close()  # waits for the threads of all requests


if __name__ == "__main__":
    main()
