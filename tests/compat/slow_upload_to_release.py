#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a wait follows a slow upload to a release that reports no progress itself.
usage: slow_upload_to_release.py RELEASE"""

import os
import socket
import subprocess
import sys
import threading
import time
from contextlib import suppress

import releases

sys.path.insert(0, f"{releases.ROOT}/tests/e2e")
from support import Place, converged, main  # noqa: E402

BYTES_PER_S = 2000  # So slow that the sender's kernel holds more than 30 seconds of data.


def forward(source, sink):
    with suppress(OSError):
        while data := source.recv(500):
            time.sleep(len(data) / BYTES_PER_S)
            sink.sendall(data)


def proxy(server, address):
    with server.accept()[0] as near, socket.create_connection(address.split(":")) as far:
        threading.Thread(target=forward, args=(far, near), daemon=True).start()
        forward(near, far)


def test(checks):
    with Place("upload") as place, socket.create_server(("127.0.0.1", 0)) as server:
        server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        old, new = place.node("old"), place.node("new")
        old.program = releases.meshnode(sys.argv[1])
        old.run("space", "create", "s")
        old.run("collection", "s", "c", "--type", "register")
        new.run("space", "join", old.run("space", "invite", "s").out.strip())
        old.start(extra=("--exchange", "none"))
        threading.Thread(target=proxy, args=(server, old.address()), daemon=True).start()
        new.start(listen=(), peers=(f"127.0.0.1:{server.getsockname()[1]}",))
        checks.that(converged([old, new], "s"), "the nodes are connected")
        place.write("value", os.urandom(35 * BYTES_PER_S))
        done = subprocess.run([new.program, "-d", new.folder, "put", "s", "c", "k", "--ack", "1",
                               "--file", place.path("value")], capture_output=True, timeout=100)
        checks.equal((done.returncode, done.stderr), (0, b""), "the write is confirmed")


if __name__ == "__main__":
    main(test)
