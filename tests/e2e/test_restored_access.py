#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""On every route, a restored node suspends its older tickets until it has caught up, and then keeps
out the devices and tickets that were revoked after the backup."""

import shutil

import test_relayed_spaces as relayed
import test_stored_spaces as stored
from diagnosis import SECONDS, do, id_of, run_scenes
from support import main, until
from test_relay_lifecycle import replace_mailboxes


def invite(node, *options):
    return do(node, "space", "invite", "s", *options)["ticket"]


def joiner(scene, name, ticket):
    node = scene.place.node(name)
    do(node, "space", "join", ticket)
    return node


def reads(node):
    return node.run("get", "s", "c", "secret").code == 0


def is_member(node, device):
    rows = node.json("access", "s").lines()
    assert rows
    wanted = id_of(device)
    return any(row["id"] == wanted and row["rights"] for row in rows)


def restore(scene, name="restored"):
    node = scene.place.node(name)
    do(node, "restore", scene.place.path("backup"))
    return node


def lose_a_revocation(scene, a, exchange):
    """Returns the restored founder, a member that knows of the revocation, the revoked device, and
    two newcomers: one with the withdrawn ticket, and one with a ticket that is still open."""
    withdrawn = invite(a)
    member, revoked = scene.join(a, "member"), joiner(scene, "revoked", withdrawn)
    exchange(member)
    exchange(revoked)
    tickets = withdrawn, invite(a)
    do(a, "backup", scene.place.path("backup"))
    do(a, "access", "revoke", "s", id_of(revoked), "--offline")
    exchange(member)
    restored = restore(scene)
    do(restored, "put", "s", "c", "secret", "1")
    return (restored, member, revoked, joiner(scene, "unwanted", tickets[0]),
            joiner(scene, "welcome", tickets[1]))


def carry_both_ways(scene, a, node):
    scene.carry(a, node)
    scene.carry(node, a)


def by_session(scene, checks):
    a = scene.founder()
    restored, member, revoked, unwanted, welcome = lose_a_revocation(
        scene, a, lambda node: carry_both_ways(scene, a, node))
    assert restored.start()

    def admits(guest):
        guest.run("sync", "--peer", restored.address(), "--timeout", 3)
        return reads(guest)

    checks.that(not admits(unwanted), "a session: an older ticket is suspended")
    assert welcome.start(peers=[restored.address()])
    checks.that(admits(joiner(scene, "new", invite(restored))), "a session: a new ticket works")
    checks.that(not reads(welcome), "a session: an open ticket waits too")
    do(member, "sync", "--peer", restored.address(), seconds=SECONDS)
    checks.that(until(lambda: reads(welcome), SECONDS, 0.2), "a session: it is admitted by itself")
    checks.that(not admits(unwanted) and not admits(revoked), "a session: the others stay out")


def by_relay(scene, checks):
    hub, a = relayed.begin(scene)
    restored, member, revoked, unwanted, welcome = lose_a_revocation(
        scene, a, lambda node: relayed.sync(node, a, node))
    replace_mailboxes(hub)
    do(restored, "relay", "add", "s", do(hub, "relay", "create", "box")["ticket"])
    relayed.sync(restored, unwanted, welcome, restored)
    checks.that(not is_member(restored, unwanted) and not is_member(restored, welcome),
                "a relay: older tickets are suspended")
    assert restored.start()
    do(restored, "wait", "s", "--relay", seconds=SECONDS)
    scene.carry(member, restored)
    checks.that(until(lambda: is_member(restored, welcome), SECONDS, 0.2),
                "a relay: the waiting request is admitted by itself")
    do(restored, "wait", "s", "--relay", seconds=SECONDS)
    for node in welcome, unwanted, revoked:
        node.run("sync", seconds=SECONDS)
    checks.equal([reads(node) for node in (welcome, unwanted, revoked)], [True, False, False],
                 "a relay: only the open ticket admits")


def by_intact_relay(scene, checks):
    _, a = relayed.begin(scene)
    restored, _, revoked, unwanted, welcome = lose_a_revocation(
        scene, a, lambda node: relayed.sync(node, a, node))
    relayed.sync(restored)
    nodes = welcome, unwanted, revoked
    for node in (*nodes, restored, *nodes):
        node.run("sync", seconds=SECONDS)
    checks.equal([reads(node) for node in nodes], [True, False, False],
                 "a mailbox that has the revocation is read first")


def storage_of(scene):
    a, disk = scene.founder(), scene.place.path("disk")
    do(a, "storage", "add", "s", disk)
    return disk, lose_a_revocation(scene, a, lambda node: stored.sync(a, node, a))


def visits(node):
    node.run("storage", "sync", "s", seconds=SECONDS)
    return reads(node)


def by_storage(scene, checks):
    disk, (restored, _, _, unwanted, _) = storage_of(scene)
    for name in "log", "keys", "spare":
        shutil.rmtree(f"{disk}/{name}")
    do(restored, "storage", "repair", "s")
    checks.that(not visits(unwanted), "a storage: an older ticket gets no key")
    ticket = invite(restored)
    do(restored, "space", "caught-up", "s", "--assume")
    stored.sync(restored)
    checks.that(visits(unwanted), "a storage: it gets the key once the node has caught up")
    checks.that(visits(joiner(scene, "new", ticket)), "a storage: a new ticket works")


def by_intact_storage(scene, checks):
    _, (restored, member, revoked, unwanted, _) = storage_of(scene)
    stored.sync(restored)
    checks.equal([visits(node) for node in (member, unwanted, revoked)], [True, False, False],
                 "a storage that has the revocation is read first")


def by_bundle(scene, checks):
    a = scene.founder()
    restored, member, revoked, unwanted, welcome = lose_a_revocation(
        scene, a, lambda node: carry_both_ways(scene, a, node))

    def asks(node):
        request = scene.place.path(f"{id_of(node)}.request")
        node.run("bundle", "create", "s", request)
        return restored.run("bundle", "apply", request)

    answer = asks(unwanted)
    checks.that(answer.code == 5 and "may have been withdrawn" in answer.err, "a bundle", answer)
    checks.equal(asks(joiner(scene, "new", invite(restored))).code, 0, "a bundle: a new ticket")
    scene.carry(member, restored)
    checks.equal(asks(welcome).code, 0, "a bundle: an open ticket, after catching up")
    asks(unwanted)
    reply = scene.place.path("reply")
    do(restored, "bundle", "create", "s", reply, "--encrypt")
    for node in welcome, unwanted, revoked:
        node.run("bundle", "apply", reply)
    checks.equal([reads(node) for node in (welcome, unwanted, revoked)], [True, False, False],
                 "a bundle: only the open ticket admits")


def limited_ticket(scene, checks):
    """Another member passes on the request, so no route's check sees it."""
    a = scene.founder()
    scene.member(a, "member")
    guest = joiner(scene, "guest", invite(a, "--uses", "1"))
    do(a, "backup", scene.place.path("backup"))
    restored = restore(scene)
    carrier = scene.member(restored, "carrier", "--role", "reader")
    scene.carry(guest, carrier)
    assert restored.start()
    scene.carry(carrier, restored)
    checks.that(not is_member(restored, guest), "a limited ticket is suspended")
    do(restored, "space", "caught-up", "s", "--assume")
    checks.that(is_member(restored, guest), "it admits by itself after catching up")


def revokes_after_a_restore(scene, checks):
    a = scene.founder()
    device = scene.member(a, "device")
    assert device.start() and a.start(peers=[device.address()])
    scene.connected(a, device)
    do(a, "backup", scene.place.path("backup"))
    for value in "12":
        do(device, "put", "s", "c", "secret", value, "--ack", 1)
    do(a, "space", "compact", "s")
    a.stop()
    revoke = ("access", "revoke", "s", id_of(device))
    late, restored = restore(scene, "late"), restore(scene)
    do(restored, *revoke, seconds=SECONDS)
    checks.that(reads(restored), "a revocation waits until the node has caught up")
    device.stop()
    answer = late.run(*revoke, seconds=SECONDS)
    checks.that(answer.code == 3 and "not caught up" in answer.err,
                "only the absent device has the writes that this node acknowledged", answer)


if __name__ == "__main__":
    main(lambda checks: run_scenes(checks, by_session, by_relay, by_intact_relay, by_storage,
                                   by_intact_storage, by_bundle, limited_ticket,
                                   revokes_after_a_restore))
