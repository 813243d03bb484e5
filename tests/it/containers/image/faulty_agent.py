"""An agent whose faults a variable turns on. `Fault` in ../support/faulty.rs describes them."""

import os
import signal
import socket
import threading
import time
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer


def fault(name: str) -> float | None:
    value = os.environ.get(f"FAULT_{name}")
    return None if value is None else float(value)


READY_AT = time.monotonic() + (fault("SLOW_START") or 0)


def health() -> int:
    age = time.monotonic() - READY_AT
    period = fault("FLAP")
    return 503 if age < 0 or (period and age // period % 2) else 200


def hang_if_due() -> None:
    seconds = fault("HANG_AFTER")
    if seconds is not None and time.monotonic() > READY_AT + seconds:
        threading.Event().wait()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        hang_if_due()
        self.answer(health())

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        hang_if_due()
        if self.path == "/crash":
            os._exit(1)
        hoard = []
        while fault("OOM_PER_REQUEST"):
            hoard.append(b"x" * 2**24)
        self.answer(int(fault("STATUS") or 200))

    def answer(self, status: int) -> None:
        self.send_response(status)
        self.send_header("X-Pod", socket.gethostname())
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        pass


class Server(ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 128


def main() -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    threading.Thread(target=Server(("", 8080), Handler).serve_forever).start()
    if (seconds := fault("EXIT_AFTER")) is not None:
        threading.Timer(READY_AT + seconds - time.monotonic(), os._exit, [1]).start()
    signal.sigwait({signal.SIGTERM})
    hang_if_due()
    time.sleep(fault("SLOW_END") or 0)
    os._exit(0)


main()
