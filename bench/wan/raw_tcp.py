# SPDX-License-Identifier: Apache-2.0
"""The baseline: `raw_tcp.py HOST PORT` serves, and `raw_tcp.py HOST PORT BYTES TIMEOUT` fetches.
After a silence of TIMEOUT seconds, the client reconnects and asks for the rest."""

import contextlib
import socket
import socketserver
import sys
import time


class Sender(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        self.wfile.write(bytes(int(self.rfile.readline())))


def fetch(server: tuple[str, int], left: int, timeout_s: float) -> None:
    while left:
        with contextlib.suppress(OSError), socket.create_connection(server, timeout_s) as link:
            link.sendall(b"%d\n" % left)
            while left and (data := link.recv(1 << 18)):
                left -= len(data)


if __name__ == "__main__":
    place = sys.argv[1], int(sys.argv[2])
    if sys.argv[3:]:
        begin = time.monotonic()
        fetch(place, int(sys.argv[3]), float(sys.argv[4]))
        print(time.monotonic() - begin)
    else:
        with socketserver.ThreadingTCPServer(place, Sender) as listener:
            print("ready", flush=True)
            listener.serve_forever()
