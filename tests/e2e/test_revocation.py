# SPDX-License-Identifier: Apache-2.0
"""Taking rights away keeps acknowledged writes or is refused, and closes the device's ticket."""

import os

from diagnosis import SECONDS, do, id_of, run_scenes
from support import converged, main, until
from test_relayed_spaces import admit, begin, status

DAY_MS = 24 * 3600 * 1000


def value(node, key):
    return node.run("get", "s", "c", key).out.strip()


def tickets(node):
    found = node.json("space", "invite", "s", "--list").lines()
    return sorted(found, key=lambda one: one["made_ms"])


def decisions(node):
    return len(node.json("access", "log", "s").lines())


def behind_hub(scene):
    """A stopped administrator that knows a hub, which alone has heard from the stopped member b."""
    a = scene.founder()
    hub, b = scene.member(a, "hub"), scene.member(a, "b")
    scene.carry(a, hub)
    assert hub.start()
    do(a, "sync", "--peer", hub.address(), seconds=SECONDS)
    write_through(hub, b, "k")
    return a, hub, b


def write_through(hub, node, key):
    do(node, "put", "s", "c", key, "kept")
    do(node, "sync", "--peer", hub.address(), seconds=SECONDS)
    assert value(hub, key) == "kept"


def every_decision_syncs(scene, checks):
    a, hub, b = behind_hub(scene)
    for key, words in (("k", ("grant", "s", id_of(b), "reader")),
                       ("l", ("revoke", "s", id_of(b), "--with-invited")),
                       ("m", ("replace", "s", id_of(b), "ab" * 32))):
        if key != "k":
            do(a, "access", "grant", "s", id_of(b), "member")
            do(a, "sync", seconds=SECONDS)
            do(b, "sync", seconds=SECONDS)
            write_through(hub, b, key)
        do(a, "access", *words)
        checks.equal(decisions(hub), decisions(a), f"{words[0]} reaches the hub at once")
        checks.equal((value(a, key), value(hub, key)), ("kept", "kept"), words[0])


def withdrawal_syncs(scene, checks):
    a, hub, _ = behind_hub(scene)
    c = scene.join(a, "c")
    do(a, "sync", seconds=SECONDS)
    do(c, "sync", "--peer", hub.address(), seconds=SECONDS)
    write_through(hub, c, "guest")
    do(a, "space", "invite", "s", "--withdraw", tickets(a)[-1]["id"])
    checks.equal(value(a, "guest"), "kept", "a guest that only the hub knew stays")


def metered(scene, checks):
    a, hub, b = behind_hub(scene)
    assert a.start(extra=("--metered", "notes"))
    do(a, "access", "revoke", "s", id_of(b))
    checks.equal((value(a, "k"), decisions(hub)), ("kept", 1), "a metered node runs rounds")


def nobody_answers(scene, checks):
    a, hub, b = behind_hub(scene)
    reader = scene.member(a, "r", "--role", "reader")
    hub.stop()
    for runs in False, True:
        assert not runs or a.start()
        refused = a.run("access", "revoke", "s", id_of(b))
        checks.that(refused.code == 3 and "--offline" in refused.err, "a refusal", refused)
    checks.equal(decisions(a), 0, "which changes nothing")
    checks.equal(a.run("access", "revoke", "s", id_of(reader)).code, 3, "it is not delivered")
    checks.equal(decisions(a), 1, "but a reader is revoked at once")
    do(a, "access", "grant", "s", id_of(hub), "admin")
    do(a, "access", "revoke", "s", id_of(b), "--offline")
    scene.carry(a, hub)
    checks.equal(value(hub, "k"), "", "--offline excludes the write")
    notes = [note for note in scene.doctor(hub)["notes"] if "excluded" in note]
    checks.that(len(notes) == 1 and f"1 change of {id_of(b)[:16]} is" in notes[0], "doctor", notes)
    do(a, "access", "revoke", "s", id_of(hub))  # No other member is left to ask.


def undelivered(checks, node, *words):
    failed = node.run(*words)
    checks.that(failed.code == 3 and "is made here" in failed.err, f"undelivered: {words}", failed)


def delivery_is_repeated(scene, checks):
    a, hub, b = behind_hub(scene)
    readers = [id_of(scene.member(a, name, "--role", "reader")) for name in "rstu"]
    do(a, "space", "invite", "s", "--uses", "1")
    commands = [("access", "revoke", "s", *readers[:2]),
                ("access", "replace", "s", readers[2], "ab" * 32),
                ("access", "revoke", "s", readers[3]),
                ("access", "revoke", "s", id_of(b), "--stolen"),
                ("space", "invite", "s", "--withdraw", tickets(a)[-1]["id"])]
    address = hub.address()
    hub.stop()
    for words in commands:
        undelivered(checks, a, *words)
    checks.equal(decisions(a), 6, "each decision stands here")
    undelivered(checks, a, *commands[0])
    assert hub.start(listen=[address])
    for words in commands[:3]:
        checks.equal((a.run(*words).code, decisions(a), decisions(hub)), (0, 6, 6), f"{words}")
    for words in commands[3:]:
        do(a, *words)


def restriction_is_repeated(scene, checks):
    a, hub, b = behind_hub(scene)
    address, words = hub.address(), ("access", "grant", "s", id_of(b), "reader")
    hub.stop()
    do(a, *words, "--offline")
    undelivered(checks, a, *words)
    assert hub.start(listen=[address])
    do(a, *words)
    checks.equal(decisions(hub), decisions(a), "the repetition delivers it")


def relay_is_away(scene, checks):
    hub, a = begin(scene)
    address, words = hub.address(), ("access", "revoke", "s", id_of(admit(scene, a, "b")))
    hub.stop()
    undelivered(checks, a, *words, "--stolen")
    assert hub.start(listen=[address])
    do(a, *words)
    checks.equal(status(a)["unsent"], 0, "the repetition delivers it to the relay")


def revoked_device_syncs(scene, checks):
    """The timeout is longer than the test waits for the command."""
    a, hub, b = behind_hub(scene)
    do(a, "access", "revoke", "s", id_of(b))
    for what in "it learns the cause", "it knows the cause":
        refused = b.run("sync", "--timeout", 10 * SECONDS, seconds=SECONDS)
        checks.that(refused.code == 5 and "was removed" in refused.err, what, refused)
    do(a, "access", "grant", "s", id_of(b), "member")
    do(a, "sync", seconds=SECONDS)
    do(b, "sync", seconds=SECONDS)
    write_through(hub, b, "reinstated")


def unseen_rotation(scene, checks):
    """The administrator revokes the old key before it hears of the new one."""
    a = scene.founder()
    b = scene.member(a, "b")
    old = id_of(b)
    do(b, "key", "rotate")
    do(b, "put", "s", "c", "k", "late")
    do(a, "access", "revoke", "s", old)
    base, reply = scene.place.path("base"), scene.place.path("reply")
    do(b, "bundle", "create", "s", base)
    for what in "its bundle is refused", "also the second time":
        refused = a.run("bundle", "apply", base)
        checks.that(refused.code == 5 and old[:16] in refused.err, what, refused)
    refused = a.run("bundle", "create", "s", reply, "--since", base)
    checks.that(refused.code == 5 and not os.path.exists(reply), "it gets no reply", refused)
    assert a.start()
    refused = b.run("sync", "--peer", a.address(), seconds=SECONDS)
    checks.that(refused.code != 0 and "was removed" in refused.err, "it learns the cause", refused)
    do(a, "access", "grant", "s", old, "writer")
    do(b, "sync", "--peer", a.address(), seconds=SECONDS)
    checks.equal(value(a, "k"), "late", "reinstating the named key restores the write")


def storage_is_missing(scene, checks):
    a, storage = scene.founder(), scene.place.path("storage")
    do(a, "storage", "add", "s", storage)
    b = scene.join(a, "b")
    reader = scene.join(a, "r", "--role", "reader")
    do(a, "space", "invite", "s")
    do(a, "space", "invite", "s", "--uses", "1")
    for node in b, reader, a:
        do(node, "storage", "sync", "s")
    do(b, "put", "s", "c", "k", "kept")
    do(b, "storage", "sync", "s")
    os.rename(storage, storage + ".away")
    for words in ("revoke", "s", id_of(b)), ("grant", "s", id_of(b), "reader"):
        checks.equal(a.run("access", *words).code, 3, f"{words[0]} without the storage")
    local = a.run("access", "revoke", "s", id_of(reader), "--keep-tickets")
    checks.that(local.code == 3 and "is made here" in local.err, "a reader would read on", local)
    os.rename(storage + ".away", storage)
    do(a, "access", "revoke", "s", id_of(b))
    checks.equal(value(a, "k"), "kept", "the stored write stays")
    checks.equal([one["open"] for one in tickets(a)], [False, False, False, True],
                 "no ticket that decrypts the storage stays open")


def ticket_of_another_issuer(scene, checks):
    a = scene.founder()
    hub = scene.member(a, "hub")
    assert hub.start()
    texts = [do(hub, "space", "invite", "s", *uses)["ticket"] for uses in ((), ("--uses", "9"))]
    nodes = [scene.place.node(name) for name in "bcd"]
    for node, text in zip(nodes, (*texts, texts[0])):
        do(node, "space", "join", text)
        assert node.start()
    assert a.start(peers=[hub.address()]) and converged([a, hub, *nodes], "s", SECONDS)
    b, c, d = nodes
    do(d, "put", "s", "c", "before", "kept", "--ack", "1")
    refused = d.run("space", "invite", "s", "--withdraw", tickets(d)[-1]["id"])
    checks.equal(refused.code, 5, "a member cannot withdraw another's ticket")
    preview = a.run("access", "revoke", "s", id_of(b), id_of(c), "--dry-run")
    checks.equal(preview.err.count("would be withdrawn"), 2, "a dry run names the tickets")
    done = a.run("access", "revoke", "s", id_of(b), id_of(c))
    checks.equal(done.err.count("is withdrawn"), 2, "and so does the revocation")
    checks.that(until(lambda: [one["open"] for one in tickets(hub)] == [True, False, False],
                      SECONDS), "only the tickets that they used close")
    for number, text in enumerate(texts):
        again = scene.place.node(f"again{number}")
        do(again, "space", "join", text)
        refused = again.run("sync", "--timeout", "3")
        checks.that("withdrawn" in refused.err and not value(again, "before"), "again", refused)
    do(d, "put", "s", "c", "after", "kept")
    checks.that(until(lambda: value(a, "before") == value(a, "after") == "kept", SECONDS),
                "another guest of that ticket stays a member")


def ticket_options(scene, checks):
    a = scene.founder()
    b, c = scene.member(a, "b"), scene.member(a, "c", "--expires", "never")
    first, second = tickets(a)
    checks.that(abs(first["expires_ms"] - first["made_ms"] - DAY_MS) < DAY_MS / 24, "a day", first)
    checks.equal(second["expires_ms"], None, "a ticket that never expires")
    token = do(a, "token", "create", "t", "--role", "read", "--expires", "never")
    checks.equal(token["expires_ms"], None, "a token that never expires")
    do(a, "access", "revoke", "s", id_of(b), "--keep-tickets")
    checks.equal([one["open"] for one in tickets(a)], [True, True], "--keep-tickets")
    do(c, "key", "rotate")
    scene.carry(c, a)
    do(a, "access", "revoke", "s", id_of(c))
    checks.equal([one["open"] for one in tickets(a)[:2]], [True, False], "an earlier key's ticket")


def test(checks):
    run_scenes(checks, every_decision_syncs, withdrawal_syncs, metered, nobody_answers,
               delivery_is_repeated, restriction_is_repeated, relay_is_away, revoked_device_syncs,
               unseen_rotation, storage_is_missing, ticket_of_another_issuer, ticket_options)


if __name__ == "__main__":
    main(test)
