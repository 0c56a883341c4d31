# SPDX-License-Identifier: Apache-2.0
"""Files and envelopes cross distant, slow, dropping and dead links to a relay. A proxy counts the
bytes and the connections."""

import contextlib
import math
import os
import queue
import socket
import socketserver
import subprocess
import threading
import time

from diagnosis import SECONDS, do, run_scenes
from http_support import Api, C
from support import main, until
from test_relayed_files import MB, get, put
from test_relayed_spaces import admit, sync, value

UP, DOWN = range(2)


class Connection(socketserver.BaseRequestHandler):
    def handle(self):
        link = self.server
        with link.lock:
            self.number = link.connections = link.connections + 1
        with contextlib.suppress(OSError), socket.create_connection(link.target) as far:
            up = threading.Thread(target=self.carry, args=(self.request, far, UP), daemon=True)
            up.start()
            self.carry(far, self.request, DOWN)
            if self.number <= link.silenced:  # Not even the other end's timeout gets through.
                up.join()

    def read(self, source, line, way):
        link = self.server
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 20 if link.delay else 4096):
                with link.lock:
                    link.bursts += way == DOWN and link.in_flight[way] < 500 < len(data)
                    link.in_flight[way] += len(data)
                    link.most[way] = max(link.most[way], link.in_flight[way])
                line.put((time.monotonic() + link.delay, data))
        line.put(None)

    def carry(self, source, sink, way):
        link, line, total = self.server, queue.Queue(), 0
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        threading.Thread(target=self.read, args=(source, line, way), daemon=True).start()
        with contextlib.suppress(OSError):
            for at, data in iter(line.get, None):
                time.sleep(max(at - time.monotonic(), len(data) / link.rate))
                with link.lock:
                    link.in_flight[way] -= len(data)
                    link.bytes[way] += len(data)
                    if link.bytes[UP] > link.silent_after:
                        link.silenced, link.silent_after = self.number, math.inf
                if self.number > link.silenced:
                    sink.sendall(data)
                if (total := total + len(data)) > link.cut_after:
                    break
            if self.number > link.silenced:
                sink.shutdown(socket.SHUT_WR)


class Link(socketserver.ThreadingTCPServer):
    """A proxy with unlimited buffers, so that TCP tells neither end anything."""
    daemon_threads = True

    def __init__(self, address):
        super().__init__(("127.0.0.1", 0), Connection)
        self.target, self.lock = ("127.0.0.1", int(address.rpartition(":")[2])), threading.Lock()
        self.rate = self.cut_after = self.silent_after = math.inf
        self.delay = self.bursts = self.connections = self.silenced = 0
        self.bytes, self.in_flight, self.most = [0, 0], [0, 0], [0, 0]
        threading.Thread(target=self.serve_forever, args=(0.1,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


@contextlib.contextmanager
def linked(scene):
    hub = scene.place.node("hub")
    assert hub.start()
    with Link(hub.address()) as link:
        a = scene.founder()
        do(a, "relay", "add", "s", do(hub, "relay", "create", "box", "--address",
                                      f"127.0.0.1:{link.server_address[1]}")["ticket"])
        sync(a)
        b = admit(scene, a, "b")
        link.bytes = [0, 0]
        yield link, a, b


def put_value(scene, node, key, size):
    data = os.urandom(size)
    do(node, "put", "s", "c", key, "--file", scene.place.write("in", data))
    return data


def distant(scene, checks):
    with linked(scene) as (link, a, b):
        for i in range(8):
            put_value(scene, a, f"v{i}", 100_000)
            sync(a)
        link.delay = 0.15
        sync(b)
        checks.that(link.most[DOWN] > 150_000, "envelopes overlap", link.most)
        data = put(scene, a, "file", os.urandom(16 * MB))
        sync(a, b)
        checks.that(min(link.most) > 1.5 * MB, "requests for blobs overlap", link.most)
        checks.that(get(scene, b, "file") == data and max(link.bytes) < 17.5 * MB,
                    "each crosses once", link.bytes)
        read_lazily(scene, checks, link, a, data)


def read_lazily(scene, checks, link, a, data):
    delay, link.delay = link.delay, 0
    api = Api(checks, scene.place, "lazy", do(a, "space", "invite", "s")["ticket"])
    do(api.node, "content", "want", "s", "ask")
    assert a.start(listen=())
    do(api.node, "wait", "s", "--relay", "--timeout", SECONDS, seconds=SECONDS)
    link.delay, trips = delay, []
    for at in range(15 * MB, 0, -3 * MB):
        link.bursts = 0
        reply = api.ask("GET", C + "/c/files/file", None, {"Range": f"bytes={at}-{at}"})
        assert reply.body == data[at:at + 1], reply
        trips.append(link.bursts)
    checks.equal(trips[1:], [1] * 4, "each read after the first takes one round trip")


def dropping(scene, checks):
    with linked(scene) as (link, a, b):
        link.cut_after, link.rate = 600_000, 4 * MB
        wanted = {}
        for i in range(12):  # One page that no connection can carry.
            wanted[f"v{i}"] = put_value(scene, a, f"v{i}", 60_000)
            sync(a)
        wanted |= {"long": put_value(scene, a, "long", 2 * MB),
                   "file": put(scene, a, "file", os.urandom(4 * MB))}
        sync(a, b)
        checks.that({key: get(scene, b, key) for key in wanted} == wanted, "everything arrives")
        # The envelopes outweigh the root, so the administrator uploads them a second time.
        checks.that(link.bytes[DOWN] < 1.5 * 6.72 * MB and link.bytes[UP] < 1.5 * 9.44 * MB,
                    "little is repeated", link.bytes)


def overtaking(scene, checks):
    with linked(scene) as (link, a, b):
        put(scene, a, "stored", os.urandom(5 * MB))
        sync(a)
        put(scene, a, "new", os.urandom(5 * MB))
        link.bytes, link.rate = [0, 0], 100_000
        assert a.start(listen=()) and b.start(listen=())
        assert until(lambda: min(link.bytes) > 200_000, SECONDS)
        for writer, reader, text in (a, b, "there"), (b, a, "back"):
            do(writer, "put", "s", "c", "urgent", text)
            assert until(lambda r=reader, t=text: value(r, "urgent") == t, SECONDS, 0.3)
        checks.that(max(link.bytes) < 4 * MB, "changes overtake files both ways", link.bytes)


def slow(scene, checks):
    """One request takes longer than the silence after which a connection counts as dead."""
    with linked(scene) as (link, a, _):
        put(scene, a, "file", os.urandom(32_000))
        link.rate, before = 3000, link.connections
        sync(a)
        checks.equal(link.connections - before, 1, "a request that is arriving is not repeated")


def dead(scene, checks):
    with linked(scene) as (link, a, b):
        assert b.start(listen=())
        do(b, "wait", "s", "--relay")
        link.silenced = link.connections
        do(a, "put", "s", "c", "k", "news")
        sync(a)
        checks.that(until(lambda: value(b, "k") == "news", 45, 0.5),
                    "an idle device misses the heartbeats, and reconnects")


def unanswered(scene, checks):
    with linked(scene) as (link, a, b):
        do(a, "put", "s", "c", "k", "news")
        link.silenced = link.connections + 1
        sync(a, b)
        checks.equal(value(b, "k"), "news", "sync outlasts one unanswered attempt")


def outage(scene, checks):
    with linked(scene) as (link, a, _):
        put(scene, a, "file", os.urandom(2 * MB))
        link.rate = 100_000
        assert a.start(listen=()) and until(lambda: link.bytes[UP] > 400_000, SECONDS)
        link.cut_after = 0
        checks.that(until(lambda: "cannot reach" in a.run("relay", "status", "s").out, 30, 0.5),
                    "an outage is reported while a transfer waits for its end")
        link.rate = link.cut_after = math.inf
        do(a, "wait", "s", "--relay", seconds=SECONDS)
        checks.equal(do(a, "relay", "status", "s")["state"], "live", "and no longer afterwards")


def dead_before_its_turn(scene, checks):
    """A direct connection goes silent after the answer to its first handshake message."""
    a, b = scene.founder(), scene.place.node("b")
    do(a, "put", "s", "c", "k", "news")
    do(b, "space", "join", do(a, "space", "invite", "s")["ticket"])  # It names no address.
    assert a.start()
    with Link(a.address()) as link:
        link.silent_after = 64
        do(b, "sync", "--peer", f"127.0.0.1:{link.server_address[1]}", seconds=SECONDS)
        checks.that(value(b, "k") == "news" and link.connections > 1, "sync reconnects")


def upload_again(scene, checks, *options):
    """The receiver's requests still wait on the connection of a killed sync."""
    a, b = scene.founder(), scene.place.node("b")
    do(b, "space", "join", do(a, "space", "invite", "s")["ticket"])
    with Link(":0") as link:
        words = "sync", "--peer", f"127.0.0.1:{link.server_address[1]}"
        assert a.start(extra=("--advertise", words[2]))
        link.target = "127.0.0.1", int(a.address().rpartition(":")[2])
        do(b, *words)
        data = os.urandom(400_000).hex()
        do(b, "put", "s", "c", "k", "--file", scene.place.write("in", data.encode()), *options)
        with contextlib.suppress(FileNotFoundError):  # It may know a way around the proxy.
            os.remove(os.path.join(b.folder, "addresses.txt"))
        link.silent_after = link.bytes[UP] + 150_000
        with subprocess.Popen([b.program, "-d", b.folder, *words]) as first:
            until(lambda: link.silenced or first.poll() is not None, SECONDS)
            first.kill()
        assert link.silenced
        checks.that(not do(b, *words, seconds=SECONDS)["more"], "the next sync finishes", options)
        checks.that(until(lambda: a.run("get", "s", "c", "k").out.strip() == data, 10, 0.5),
                    "and has delivered the data", options)


def upload_file_again(scene, checks):
    upload_again(scene, checks, "--content")


if __name__ == "__main__":
    main(lambda checks: run_scenes(checks, distant, dropping, overtaking, slow, dead, unanswered,
                                   outage, dead_before_its_turn, upload_again, upload_file_again))
