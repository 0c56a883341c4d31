#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A driver that hands its pipes to a test, over the socket in its settings, and then exits with the
code that the test sends. Puppet is the test's side."""

import contextlib
import json
import os
import select
import socket
import sys


class Puppet:
    def __init__(self, path, seconds):
        self.settings = {"driver": os.path.abspath(__file__), "socket": path}
        self.seconds = seconds
        self.listener = socket.create_server(path, family=socket.AF_UNIX)
        self.listener.settimeout(seconds)

    def accept(self):
        """Waits for the next start of the driver; its position."""
        self.link = self.listener.accept()[0]
        hello, (self.input, self.output), _, _ = socket.recv_fds(self.link, 1 << 17, 2)
        self.unread = b""
        self.hello = json.loads(hello)
        return self.hello["position"]

    def send(self, *lines):
        """Writes objects, or bytes as they are, unless the node has ended the driver."""
        data = memoryview(b"".join(
            (line if isinstance(line, bytes) else json.dumps(line).encode()) + b"\n"
            for line in lines))
        with contextlib.suppress(BrokenPipeError):
            while data:
                data = data[os.write(self.output, data):]

    def receive(self, seconds=None):
        """The node's next line, or None after the time or at the end."""
        seconds = self.seconds if seconds is None else seconds
        while b"\n" not in self.unread:
            ready = select.select([self.input], [], [], seconds)
            if not ready[0] or not (data := os.read(self.input, 65536)):
                return None
            self.unread += data
        line, self.unread = self.unread.split(b"\n", 1)
        return json.loads(line)

    def exit(self, code):
        os.close(self.output)
        self.link.send(bytes([code]))


if __name__ == "__main__":
    first = sys.stdin.buffer.raw.readline()  # Unbuffered, so that the test gets all later lines.
    if not json.loads(first).get("check"):
        link = socket.socket(socket.AF_UNIX)
        link.connect(json.loads(first)["settings"]["socket"])
        socket.send_fds(link, [first], [0, 1])
        os.close(1)
        os._exit((link.recv(1) or b"\1")[0])
