# SPDX-License-Identifier: Apache-2.0
"""Large envelopes cross in parts, over budgets and restarts, as counted on the wire. The parts obey
erasure and revocation, and a newcomer downloads its envelope during the upload."""

import contextlib
import glob
import os
import select
import socket
import socketserver
import threading
from pathlib import Path

from diagnosis import SECONDS, do, id_of, run_scenes
from support import converged, main, until
from test_envelopes import opens
from test_relayed_spaces import admit, begin, status, sync

MB = 1_000_000
UP, DOWN = 0, 1


class Forward(socketserver.BaseRequestHandler):
    """Counts the bytes of each direction, and stops forwarding at a limit for each connection."""

    def handle(self):
        link, moved = self.server, [0, 0]
        with contextlib.suppress(OSError), socket.create_connection(link.target) as far:
            ends, limits = [self.request, far], link.limits
            while limits is link.limits:
                open_ends = [ends[way] for way in (UP, DOWN) if moved[way] < limits[way]]
                for end in select.select(open_ends, [], [], 0.1)[0]:
                    way = ends.index(end)
                    if not (data := end.recv(65536)):
                        return
                    moved[way] += len(data)
                    link.bytes[way] += len(data)
                    ends[1 - way].sendall(data)


class Link(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, scene):
        super().__init__(("127.0.0.1", 0), Forward)
        hub, self.founder = scene.place.node("hub"), scene.founder()
        assert hub.start()
        self.target = "127.0.0.1", int(hub.address().rpartition(":")[2])
        self.reset()
        threading.Thread(target=self.serve_forever, args=(0.1,), daemon=True).start()
        box = do(hub, "relay", "create", "box", "--address", f"127.0.0.1:{self.server_address[1]}")
        do(self.founder, "relay", "add", "s", box["ticket"])
        sync(self.founder)

    def reset(self, limit=99 * MB):
        """Drops all connections."""
        self.limits, self.bytes = [limit, limit], [0, 0]

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


def write(scene, node, size=MB):
    do(node, "put", "s", "c", "k", "--file", scene.place.write("value", os.urandom(size)))


def partial(node):
    return list(Path(node.folder).glob("envelope-*"))


def kept_bytes(node):
    return sum(path.stat().st_size for path in partial(node))


def advance(node):
    return do(node, "sync", "--budget", "300kB")["more"]


def budgets(scene, checks):
    with Link(scene) as link:
        a = link.founder
        b = admit(scene, a, "b")
        write(scene, b)
        late = scene.join(a, "late")
        for node, way in ((b, UP), (a, DOWN), (a, UP), (late, DOWN)):
            if (node, way) == (a, UP):
                sync(late)
            rounds, more = [], True
            while more and len(rounds) < 9:
                link.reset()
                more = advance(node)
                rounds.append(link.bytes[way])
            checks.that(len(rounds) <= 5 and max(rounds) < 0.36 * MB and sum(rounds) < 1.1 * MB,
                        "an envelope advances by about the budget", rounds)
        checks.that(converged([a, late], "s", 0) and not partial(a) + partial(b), "and arrives")
        sync(b)
        for key in range(9):
            do(b, "put", "s", "c", key, "--file", scene.place.write("value", bytes(400_000)))
        checks.that(not advance(b), "a budget counts compressed bytes")


def killed(scene, checks):
    with Link(scene) as link:
        b, c = (admit(scene, link.founder, name) for name in "bc")
        write(scene, b, 4 * MB)
        for node, way in ((b, UP), (c, DOWN)):
            link.reset(3.3 * MB)
            assert node.start(listen=())
            assert until(lambda node=node, way=way: link.bytes[way] >= 3.3 * MB
                         and kept_bytes(node) > 2 * MB, SECONDS)
            node.kill()
            link.reset()
            sync(node)
            checks.that(link.bytes[way] < 2.2 * MB, "a new process sends the rest", link.bytes)
        checks.that(converged([b, c], "s", 0), "the change arrives")


def damaged(scene, checks):
    _, a = begin(scene)
    b = admit(scene, a, "b")
    write(scene, b)
    for node, offset in ((b, 900_000), (a, 200_000)):
        advance(node)
        with partial(node)[0].open("r+b") as file:
            file.seek(offset)
            file.write(bytes(100))
        sync(node)
    checks.that(converged([a, b], "s", 0) and status(a)["faults"] == 0,
                "a damaged part is transferred again, and the relay is not blamed")


def withdrawn(scene, checks):
    hub, a = begin(scene)
    b, revoked = admit(scene, a, "b"), admit(scene, a, "r")
    write(scene, a)
    advance(a)
    do(a, "access", "revoke", "s", id_of(revoked))
    sync(a)
    stored = [path.read_bytes() for path in Path(hub.folder).glob("mailboxes/*.bin")]
    checks.that(stored and not any(opens(data, revoked) for data in stored),
                "an upload to a revoked device is not finished")
    write(scene, a)
    for node, words in ((b, ("space", "leave", "s", "--erase", "--force")),
                        (a, ("erase", "s", "c", "k"))):
        assert advance(node) and partial(node)
        do(node, *words)
        checks.equal(partial(node), [], "erasing removes the part")


def needless(scene, checks):
    with Link(scene) as link:
        a = link.founder
        b = admit(scene, a, "b")
        write(scene, a)
        sync(a)
        assert advance(b)
        do(a, "bundle", "create", "s", scene.place.path("bundle"))
        do(b, "bundle", "apply", scene.place.path("bundle"))
        link.reset()
        sync(b)
        checks.that(sum(link.bytes) < 0.2 * MB and not partial(b),
                    "changes that a bundle has brought are not downloaded", link.bytes)
        write(scene, a, 4 * MB)
        link.reset(0.05 * MB)
        assert a.start(listen=()) and until(lambda: link.bytes[UP] >= 0.05 * MB, SECONDS)
        do(a, "erase", "s", "c", "k")
        link.limits[:] = 99 * MB, 99 * MB
        do(a, "wait", "s", "--relay")
        checks.that(link.bytes[UP] < 2 * MB, "an erasure ends a running upload", link.bytes)


def abandoned(scene, checks):
    hub, a = begin(scene)
    gone, other = admit(scene, a, "gone"), admit(scene, a, "other")
    write(scene, a, 10)
    sync(a)
    write(scene, gone)
    assert advance(gone)
    (upload,) = Path(hub.folder).glob("mailboxes/*.bin")
    do(a, "erase", "s", "c", "k")
    sync(a)
    address = hub.address()
    hub.stop()
    (library,) = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    hub.within = ["env", f"LD_PRELOAD={library}", "FAKETIME=+11m", "FAKETIME_DONT_FAKE_MONOTONIC=1",
                  "ASAN_OPTIONS=verify_asan_link_order=0"]
    assert hub.start(listen=(address,))
    write(scene, other, 10)
    sync(other)
    checks.that(not upload.exists(), "the relay deletes an idle upload from before an erasure")


def newcomer(scene, checks):
    with Link(scene) as link:
        a = link.founder
        write(scene, a, 3 * MB)
        checks.that(sync(a)["out_bytes"] < 3.1 * MB, "an administrator uploads a load once")
        b = scene.join(a, "b")
        link.reset(2.2 * MB)
        assert a.start(listen=()) and b.start(listen=())
        checks.that(until(lambda: kept_bytes(b) > MB, SECONDS), "it downloads during the upload")
        checks.that("is uploading" in status(b)["problem"], "it says why it waits", status(b))
        link.limits[:] = 99 * MB, 99 * MB
        checks.that(converged([a, b], "s", SECONDS) and link.bytes[DOWN] < 3.2 * MB,
                    "it gets each byte once", link.bytes)


if __name__ == "__main__":
    main(lambda checks: run_scenes(checks, budgets, killed, damaged, withdrawn, needless,
                                   abandoned, newcomer))
