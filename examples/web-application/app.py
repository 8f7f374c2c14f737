"""The application of docs/guides/web-application.md. The path /work uses CPU time."""

import hashlib
import os
import signal
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Greeting(BaseHTTPRequestHandler):
    timeout = 10

    def do_GET(self) -> None:
        if self.path == "/work":
            hashlib.pbkdf2_hmac("sha256", b"password", b"salt", 200_000)
        body = f"Hello from version {os.environ['VERSION']}\n".encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


with ThreadingHTTPServer(("", 8000), Greeting) as server:
    # After SIGTERM, finish the requests in progress, so that a rollout loses none.
    server.daemon_threads = False
    signal.signal(
        signal.SIGTERM, lambda *_: threading.Thread(target=server.shutdown).start()
    )
    server.serve_forever()
