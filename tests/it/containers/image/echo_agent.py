"""An agent that answers with its track, its version and the headers of the request, and echoes WebSockets."""

import os
import signal
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

TRACK = "canary" if os.environ["OMNIA_VARIANT"] == "candidate" else "stable"
sockets = set()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        if self.headers["Upgrade"]:
            self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
            sockets.add(self)
            try:
                while data := self.rfile.read1():
                    self.wfile.write(data)
            finally:
                sockets.remove(self)
            return
        body = f"{TRACK} {os.environ['OMNIA_PROMPTPACK_VERSION']}\n{self.headers}"
        if self.path == "/metrics":
            body = f"omnia_agent_connections_active {len(sockets)}\n"
        self.wfile.write(f"HTTP/1.1 200 OK\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


class Server(ThreadingTCPServer):
    request_queue_size = 128


signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
Server(("", 8080), Handler).serve_forever()
