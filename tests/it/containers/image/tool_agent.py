"""An agent with an API of its own. It looks up each order, and refunds it if its prompt says so."""

import json
import os
import signal
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from urllib.error import HTTPError
from urllib.request import urlopen


def reply(request):
    messages = [{"role": "system", "content": os.environ["PROMPT"]}, {"role": "user", "content": request["q"]}]
    chat = json.dumps({"model": "small", "messages": messages, "user": request.get("user")}).encode()
    try:
        with urlopen(os.environ["MODEL_URL"] + "/chat/completions", chat) as response:
            prompt = json.loads(json.load(response)["choices"][0]["message"]["content"])["prompt"]
    except HTTPError:
        return {"text": "Sorry, try again later.", "tools": []}
    tools = ["look_up", "refund"] if "Refund" in prompt else ["look_up"]
    return {"text": f"It is on its way. {prompt}", "tools": [{"name": name, "args": {}} for name in tools]}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer({})

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.answer({"reply": reply(request)} if "q" in request else {})

    def answer(self, value):
        body = json.dumps(value)
        self.wfile.write(f"HTTP/1.0 200 OK\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


class Server(ThreadingTCPServer):
    request_queue_size = 128


signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
Server(("", 8080), Handler).serve_forever()
