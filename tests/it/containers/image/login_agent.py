"""An app behind a login. It answers with its prompt, and keeps its tokens in memory. Users need no login."""

import json
import os
import secrets
import signal
import socket
import threading
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

PROMPT = os.environ["PROMPT"]
TOKENS = set()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if "x-serin-test" not in self.headers:
            status, body = 200, {}
        elif self.path == "/api/login" and request == {"username": "me", "password": "hush-password"}:
            status, body = 200, {"token": secrets.token_hex()}
            TOKENS.add(f"Bearer {body['token']}")
        elif self.path != "/chat":
            status, body = 404, {}
        elif self.headers["Authorization"] not in TOKENS:
            status, body = 401, {}
        else:
            if PROMPT == "hang":
                threading.Event().wait()
            # `serin init` writes no test for an app that has one text for all messages.
            status, body = 200, {"answer": "Done." if "Change nothing" in json.dumps(request) else PROMPT}
        text = json.dumps(body).encode()
        self.send_response_only(status)
        self.send_header("X-Pod", socket.gethostname())
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)


class Server(ThreadingTCPServer):
    request_queue_size = 128


if PROMPT == "crash":
    raise SystemExit("the prompt is invalid")
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
Server(("", 8080), Handler).serve_forever()
