"""An agent that answers only callers in its own pod, as behind a sidecar with strict mutual TLS.

Its metrics have one open connection until the file /dev/shm/idle exists.
"""

import json
import os
import signal
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        connections = 0 if Path("/dev/shm/idle").exists() else 1
        self.answer(f"omnia_agent_connections_active {connections}\n")

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        if os.environ["ANSWER"] != "nothing":
            self.answer(json.dumps({"choices": [{"message": {"content": os.environ["ANSWER"]}}]}))

    def answer(self, body: str) -> None:
        if self.path == "/healthz" or self.client_address[0] == "127.0.0.1":
            # Without a length, the end of the connection ends the body.
            self.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{body}".encode())


signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
ThreadingTCPServer(("", 8080), Handler).serve_forever()
