"""The app of the twin tests. It passes each chat on to the model, and stays ready if the model refuses it."""

import json
import os
import signal
import socket
from contextlib import closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer
from urllib.parse import urlsplit

MODEL_URL = urlsplit(os.environ["MODEL_URL"])
MODEL_HOST = socket.gethostbyname(MODEL_URL.hostname or "")
TOOL = Path("/switches/tool")


def ask_model(messages: list[dict[str, str]]) -> tuple[int, bytes]:
    # The model repeats its name, so each answer identifies the image.
    chat = {
        "model": os.environ["BUILD"],
        "messages": [{"role": "system", "content": os.environ["PROMPT"]}, *messages],
        "tools": [{"function": {"name": TOOL.read_text()}}] if TOOL.exists() else [],
    }
    headers = {"Authorization": f"Bearer {os.environ['MODEL_KEY']}"}
    with closing(HTTPConnection(MODEL_HOST, MODEL_URL.port)) as connection:
        connection.request("POST", f"{MODEL_URL.path}/chat/completions", json.dumps(chat).encode(), headers)
        response = connection.getresponse()
        return (200 if response.status == 200 else 502), response.read()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        if self.path == "/crash":
            os._exit(1)
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status, body = ask_model(request.get("messages", [])) if self.path == "/v1/chat/completions" else (404, b"{}")
        self.send_response_only(status)
        self.send_header("X-Pod", socket.gethostname())
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Server(ThreadingTCPServer):
    request_queue_size = 128
    # A restarted container finds the connections of the previous one in TIME_WAIT.
    allow_reuse_address = True


signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
Server(("", int(os.environ["PORT"])), Handler).serve_forever()
