# SPDX-License-Identifier: Apache-2.0
"""Devices recover from a refused ticket, a dead replacement relay and a link that keeps failing."""

import contextlib
import json
import os
import select
import socket
import socketserver
import threading
import time

from diagnosis import SECONDS, do, id_of, run_scenes
from support import converged, main, until
from test_relayed_spaces import admit, begin, relay_for, status, sync, value


def refused(scene, checks):
    _, a = begin(scene)
    once = do(a, "space", "invite", "s", "--uses", "1")["ticket"]
    first, late, running = map(scene.place.node, ("first", "late", "running"))
    for node in first, late, running:
        do(node, "space", "join", once)
    sync(first, a, late)
    assert running.start(listen=()) and until(lambda: status(running)["problem"], SECONDS)
    checks.equal(a.run("sync").err.count("used up"), 2, "the member reports each refusal")
    checks.that(until(lambda: "used up" in str(status(running)), SECONDS),
                "a running newcomer is told")
    for _ in range(2):
        told = late.run("sync")
        checks.that(told.code != 0 and "used up" in told.err, "a sync says why it fails", told.err)
    checks.that("used up" in late.run("status").out, "the newcomer remembers")
    checks.that("used up" not in a.run("sync").err, "the member does not report it again")
    do(late, "space", "join", do(a, "space", "invite", "s")["ticket"])
    sync(late, a, late)
    checks.that(converged([a, late], "s", 0), "the refusal does not apply to a new ticket")


def newest_ticket(node):
    lines = node.run("space", "invite", "s", "--list", "--json").out.splitlines()
    return max(map(json.loads, lines), key=lambda ticket: ticket["made_ms"])


def closed_later(scene, checks):
    _, a = begin(scene)
    b, inviter = admit(scene, a, "b"), admit(scene, a, "inviter")
    do(a, "put", "s", "c", "k", "v")
    x = scene.join(a, "x")
    ticket = newest_ticket(a)["id"]
    y = scene.join(inviter, "y", "--uses", "1")
    sync(inviter, a, x, y)
    do(a, "space", "invite", "s", "--withdraw", ticket, "--offline")  # A sync would admit y.
    do(a, "access", "revoke", "s", id_of(inviter), "--offline")
    sync(a, b)
    for node, reason in (x, "withdrawn"), (y, "may not invite"):
        told = node.run("sync").err
        checks.that(reason in told and not value(node, "k"), f"refused as {reason}", told)


def second_ticket(scene, checks):
    _, a = begin(scene)
    b = admit(scene, a, "b")

    def rejoin(node, *options):
        ticket = do(a, "space", "invite", "s", "--role", "reader", *options)["ticket"]
        do(node, "space", "join", ticket)

    def withdrawn(name):
        node = scene.join(a, name)
        do(a, "space", "invite", "s", "--withdraw", newest_ticket(a)["id"])
        return node

    def role(node):
        roles = dict(line.split()[:2] for line in a.run("access", "s").out.splitlines())
        return roles[id_of(node)[:16]]

    def check(node, how):
        checks.equal(newest_ticket(a)["used"], 1, f"{how}: the new ticket is used")
        checks.that(value(node, "k") == "v" and node.run("put", "s", "c", "k", "v").code != 0,
                    f"{how}: the new ticket's role applies")
        checks.equal(role(node), "reader", f"{how}: the device is not revoked")

    do(a, "put", "s", "c", "k", "v")
    expired = scene.place.node("expired")
    do(expired, "space", "join", do(a, "space", "invite", "s", "--expires", "5")["ticket"])
    expiry = time.time() + 5
    rejoin(x := withdrawn("x"), "--uses", "1")
    sync(a, x, b)
    checks.equal(newest_ticket(b)["used"], 1, "an ordinary member counts the use")
    sync(a, x)
    check(x, "through a member")
    rejoin(y := withdrawn("y"))
    sync(y, a, y)
    check(y, "unlimited")
    time.sleep(max(0, expiry - time.time()))
    rejoin(expired, "--uses", "1")
    sync(expired, a, expired)
    check(expired, "after expiry")
    rejoin(w := withdrawn("w"), "--uses", "1")
    scene.carry(w, a)
    scene.carry(a, w)
    check(w, "by bundle")
    late = withdrawn("late")
    own = do(late, "space", "invite", "s", "--uses", "1")["ticket"]
    do(late, "space", "leave", "s")
    do(late, "space", "join", own)
    scene.carry(late, a)
    checks.equal(role(late), "nothing", "a ticket of its own does not renew a device's access")
    do(a, "relay", "remove", "s")
    assert a.start()

    def directly(name, *options):
        z = withdrawn(name)
        assert z.start(listen=(), peers=a.addresses)
        checks.that(until(lambda: "withdrawn" in z.run("status").out, SECONDS), "a session refuses")
        ticket = do(a, "space", "invite", "s", "--role", "reader", *options)["ticket"]
        # The status shows a refusal a moment before the node has stored it.
        assert until(lambda: z.run("space", "join", ticket).code == 0, SECONDS)
        assert converged([a, z], "s", SECONDS)
        check(z, "directly, " + name)
        z.stop()

    directly("limited", "--uses", "1")
    directly("unlimited")


def interrupted(scene, checks):
    _, a = begin(scene)
    b = admit(scene, a, "b")
    x = scene.join(a, "x", "--mine")
    sync(x)
    for key in "ab":
        do(b, "put", "s", "c", key, "--file", scene.place.write("v", os.urandom(200000)))
        sync(b)
    checks.that(do(a, "sync", "--budget", "100000")["more"], "the budget ends the read")
    sync(a, x)
    checks.that(converged([a, x], "s", 0), "a request that was read outlasts a restart")


def dead_replacement(scene, checks):
    hub, first = relay_for(scene)
    a = scene.founder()
    do(a, "relay", "add", "s", first)
    sync(a)
    b, c = admit(scene, a, "b"), admit(scene, a, "c")
    second, ticket = relay_for(scene, "second")
    second.stop()

    def replace(name):
        do(a, "relay", "add", "s", ticket)
        do(a, "bundle", "create", "s", scene.place.path(name))
        do(b, "bundle", "apply", scene.place.path(name))
        do(b, "put", "s", "c", name, "v")
        for node in b, c:
            problem = node.run("sync").err
            checks.that("previous relay" in problem and second.address() in problem,
                        "a member reports the dead relay", problem)
        checks.equal(value(c, name), "v", "the members keep using the working relay")

    replace("undone")
    do(a, "relay", "add", "s", first)
    sync(a, b, c)
    checks.equal(status(b)["address"], hub.address(), "the administrator can call them back")
    replace("kept")
    assert b.start(listen=())
    checks.that(until(lambda: "previous relay" in str(status(b)), SECONDS), "status tells")
    assert second.start(listen=second.addresses)
    sync(a)
    checks.that(until(lambda: status(b)["state"] == "live", SECONDS), "a running member follows")
    hub.stop()
    do(c, "put", "s", "c", "moved", "v")
    sync(c)
    checks.that(until(lambda: value(b, "moved") == "v", SECONDS), "the new relay carries data")


class FlakyLink(socketserver.BaseRequestHandler):
    """Forwards a connection, and drops it after 2.5 MB."""

    def handle(self):
        left = 2_500_000
        with contextlib.suppress(OSError), socket.create_connection(self.server.target) as far:
            other = {far: self.request, self.request: far}
            while left > 0:
                for end in select.select(list(other), [], [])[0]:
                    if not (data := end.recv(65536)):
                        return
                    other[end].sendall(data)
                    left -= len(data)
            self.server.drops += 1


def flaky_link(scene, checks):
    hub = scene.place.node("hub")
    assert hub.start()
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), FlakyLink) as link:
        link.target, link.drops = ("127.0.0.1", int(hub.address().rpartition(":")[2])), 0
        link.daemon_threads = True
        threading.Thread(target=link.serve_forever, daemon=True).start()
        try:
            ticket = do(hub, "relay", "create", "box", "--address",
                        f"127.0.0.1:{link.server_address[1]}")["ticket"]
            a = scene.founder()
            for key in "abc":
                do(a, "put", "s", "c", key, "--file", scene.place.write("v", os.urandom(3 << 20)))
            do(a, "relay", "add", "s", ticket)
            sync(a)
            checks.that(converged([a, admit(scene, a, "b")], "s", 0) and link.drops >= 9,
                        "full envelopes resume in both directions", link.drops)
        finally:
            link.shutdown()


def test(checks):
    run_scenes(checks, refused, closed_later, second_ticket, interrupted, dead_replacement,
               flaky_link)


if __name__ == "__main__":
    main(test)
