#!/usr/bin/env python3
"""Usage: mock_agent.py DIRECTORY BINARY...

Serves the response in DIRECTORY on the loopback interface, and prints the output of `serin eval` for each binary.
"""

import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

BODY_FILE = "response.txt"
STREAM_FILE = "response.sse"
TEMPLATE_FILE = "smoke.yaml"


@contextmanager
def serve(directory: Path) -> Iterator[str]:
    """Answers each POST with the response in a directory. Yields the URL."""
    is_stream = (directory / STREAM_FILE).exists()
    body = (directory / (STREAM_FILE if is_stream else BODY_FILE)).read_bytes()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            request = self.rfile.read(int(self.headers.get("content-length", "0")))
            # `serin init` writes no test for an app that has one text for all messages.
            reply = body.replace(b"It takes", b"Allow") if b"Change nothing" in request else body
            self.send_response(200)
            self.send_header("content-type", "text/event-stream" if is_stream else "application/json")
            self.send_header("content-length", str(len(reply)))
            self.end_headers()
            self.wfile.write(reply)

        def log_message(self, format: str, *args: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        # `shutdown` waits for the next poll.
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01}).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def eval_command(binary: Path, url: str) -> list[str | Path]:
    return [binary, "eval", TEMPLATE_FILE, "--output=json", "--url", url, "--baseline-url", url]


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    directory = Path(sys.argv[1])
    with serve(directory) as url:
        for binary in sys.argv[2:]:
            result = subprocess.run(eval_command(Path(binary).resolve(), url), cwd=directory, env={}, check=False)
            print(f"{binary}: exit code {result.returncode}", flush=True)


if __name__ == "__main__":
    main()
