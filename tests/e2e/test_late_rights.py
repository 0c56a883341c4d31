#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An offline member accepts redactions from a device whose right to redact depends on the redacted
change, on every route."""

import os
from collections.abc import Callable

from diagnosis import SECONDS, Scene, do, id_of, run_scenes
from support import Checks, Node, main
from test_relay_lifecycle import replace_mailboxes
from test_relayed_spaces import admit, begin, sync, value


def carry(scene: Scene, *nodes: Node) -> None:
    for source, target in zip(nodes, nodes[1:]):
        path = scene.place.path("carried")
        do(source, "bundle", "create", "s", path)
        do(target, "bundle", "apply", path, "--trust")
        os.unlink(path)


def visit(node: Node, peer: Node) -> None:
    assert peer.start()
    do(node, "sync", "--peer", peer.address(), "--timeout", SECONDS, seconds=SECONDS)
    peer.stop()


def rotated(_scene: Scene, a: Node, _reader: Node) -> Node:
    for _ in range(2):
        do(a, "key", "rotate", "--anyway")
    return a


def promoted(_scene: Scene, a: Node, reader: Node) -> Node:
    do(a, "access", "grant", "s", id_of(reader), "admin")
    return reader


def invited(scene: Scene, a: Node, _reader: Node) -> Node:
    node = scene.join(a, "new")
    carry(scene, a, node, a)
    return node


def by_a_former_admin(scene: Scene, a: Node, reader: Node) -> Node:
    admin = invited(scene, a, reader)
    do(a, "access", "grant", "s", id_of(admin), "admin")
    carry(scene, a, admin)
    do(admin, "access", "grant", "s", id_of(reader), "writer")
    carry(scene, admin, a)
    do(a, "access", "grant", "s", id_of(admin), "reader")
    return reader


def case(event: Callable[[Scene, Node, Node], Node], route: str) -> Callable[[Scene, Checks], None]:
    def run(scene: Scene, checks: Checks) -> None:
        if "mailbox" in route:
            hub, a = begin(scene)
            reader, offline = admit(scene, a, "r", "--role", "reader"), admit(scene, a, "o")
        else:
            a = scene.founder()
            reader, offline = scene.member(a, "r", "--role", "reader"), scene.member(a, "o")
            carry(scene, a, offline)
        do(offline, "space", "caught-up", "s")  # With a gap, it would accept any sender.
        do(a, "put", "s", "c", "k", "secret")
        do(a, "erase", "s", "c", "k")
        do(a, "put", "s", "c", "kept", "v")
        sender = event(scene, a, reader)
        carry(scene, a, sender)
        if route == "lost_mailbox":
            replace_mailboxes(hub)
            do(sender, "relay", "add", "s", do(hub, "relay", "create", "box")["ticket"])
        if "mailbox" in route:
            sync(sender, offline)
        elif route == "bundle":
            carry(scene, sender, offline)
        else:
            visit(offline, sender)
            checks.that("erased" in offline.run("history", "s", "c", "k").out,
                        f"{run.__name__}: the changes arrive, and no snapshot replaces them")
        checks.equal(value(offline, "kept"), "v", f"{run.__name__}: later changes arrive")
        do(offline, "space", "caught-up", "s")
    run.__name__ = f"{event.__name__}_{route}"
    return run


def test(checks: Checks) -> None:
    run_scenes(checks, case(invited, "peer"), case(by_a_former_admin, "mailbox"),
               case(rotated, "bundle"),
               *(case(event, route) for event in (rotated, promoted)
                 for route in ("peer", "mailbox", "lost_mailbox")))


if __name__ == "__main__":
    main(test)
