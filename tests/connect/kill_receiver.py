# SPDX-License-Identifier: Apache-2.0
"""A webhook receiver that the kill suite can kill. It appends verified events to a file."""

import http.server
import sys
from pathlib import Path

from standardwebhooks import Webhook


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        event = Webhook(Path("secret").read_text()).verify(body, dict(self.headers))
        good = event["data"].get("key") != "poison" and event["id"] == self.headers["webhook-id"]
        if good:
            with open("events", "ab", buffering=0) as file:
                file.write(b"\n" + body.strip() + b"\t\n")
        self.send_response_only(200 if good else 422)
        self.send_header("Content-Length", "0")
        self.end_headers()


http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
