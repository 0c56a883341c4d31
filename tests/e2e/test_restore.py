#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a restored, shrunk or repaired node finds its peers again or reports that it cannot,
that a restore revives no token, and that a bundle fails unless all its changes are applied."""

import hashlib
import os
import random
import urllib.error
import urllib.request

from support import Place, Shapes, main, until

ADDRESSES_AT, HEADER_BYTES = 112, 4096


def read(path):
    with open(path, "rb") as file:
        return file.read()


def without_addresses(backup):
    """The backup as releases 0.1 and 0.2 write it. It is smaller than a block."""
    body = backup[:ADDRESSES_AT].ljust(HEADER_BYTES, b"\0") + backup[HEADER_BYTES:-32]
    return body + hashlib.blake2b(bytes(32) + body, digest_size=32).digest()


def syncs(hub, node, key):
    """Whether a write gets to the hub from a node that is given no address."""
    started = node.process is not None or node.start(listen=())
    node.run("put", "s", "r", key, "1")
    arrived = started and until(lambda: hub.run("get", "s", "r", key).code == 0, 20)
    node.stop()
    return arrived


def isolated(node):
    return b"knows no peer" in read(node.log)


def peers(checks, place, hub):
    laptop = place.node("laptop")
    laptop.run("space", "join", hub.run("space", "invite", "s").out.strip())
    laptop.start(listen=())
    laptop.run("wait", "s", "--peers", "1")
    until(lambda: laptop.run("put", "s", "r", "first", "1", "--ack", "1").code == 0, 20)
    backups = {"running": laptop.run("backup", "-").raw}
    laptop.stop()
    backups["stopped"] = laptop.run("backup", "-").raw
    for name, backup in backups.items():
        node = place.node(name)
        answer = node.run("restore", "-", data=backup)
        checks.equal((answer.code, answer.err), (0, ""), f"restoring the backup of a {name} node")
        checks.that(syncs(hub, node, name) and not isolated(node), "it syncs again")
    checks.that(node.run("shrink").code == 0 and syncs(hub, node, "shrunk"), "and after shrink")
    addresses = read(os.path.join(node.folder, "addresses.txt"))
    place.write("stopped/data.mdb", b"damaged" * 9000)
    checks.that("aside" in node.json("repair").one() and hub.address().encode() in addresses and
                read(os.path.join(node.folder, "addresses.txt")) == addresses, "repair keeps peers")

    old = place.node("old")
    plain = laptop.run("backup", "-", "--no-content").raw
    answer = old.run("restore", "-", data=without_addresses(plain))
    checks.that(answer.code == 0 and "knows no peer" in answer.err, "an older backup", answer)
    checks.that(old.start(listen=()) and isolated(old), "run says so too")
    old.run("peer", "add", hub.address())
    checks.that(syncs(hub, old, "old"), "and its advice works")


def many_peers(checks, place):
    node, restored = place.node("many"), place.node("many-restored")
    node.run("init")
    lines = [f"peer {'h' * 60}.{'h' * 20}{i}.invalid:7001" for i in range(64)]
    place.write("many/addresses.txt", "\n".join(lines) + "\n")
    restored.run("restore", "-", data=node.run("backup", "-").raw)
    kept = read(place.path("many-restored/addresses.txt")).decode().splitlines()
    checks.that(len(kept) > 30 and kept == lines[:len(kept)], "the newest peers that fit", kept)


def refused_bundle(checks, place, hub):
    """The erased value comes after more changes than are applied in one batch."""
    far = place.node("far")
    far.run("space", "join", hub.run("space", "invite", "s").out.strip())
    hub.stop()
    for i in range(3):
        hub.run("put", "s", "r", f"large{i}", "--file", "-", data=random.Random(i).randbytes(2**21))
    hub.run("put", "s", "r", "secret", "x")
    hub.run("erase", "s", "r", "secret")
    bundle = hub.run("bundle", "create", "s", "-").raw
    before = far.json("space", "info", "s").one()["changes"]
    answer = far.run("bundle", "apply", "-", data=bundle)
    checks.equal((answer.code, far.json("space", "info", "s").one()["changes"]), (5, before),
                 "a bundle that needs --trust is refused as a whole")
    hub.run("put", "s", "r", "last", "1")
    late = hub.run("bundle", "create", "s", "-", "--since", "-", data=bundle).raw
    for state in ("stopped", "running", "running, again"):
        assert state != "running" or far.start(listen=())
        answer = far.run("bundle", "apply", "-", data=late)
        checks.that(answer.code == 1 and "1 of 1 changes were not applied" in answer.err,
                    f"a bundle that comes too early fails: {state}", answer)
    far.stop()
    said = far.json("bundle", "apply", "-", "--trust", data=bundle).one()
    checks.that(said.get("accepted", 0) == said.get("changes") > 4, "with --trust", said)
    checks.equal(far.run("bundle", "apply", "-", data=late).code, 0, "and then it succeeds")


def accepted(node, secrets):
    """The names of the tokens with which the running node answers."""
    assert node.start(listen=(), extra=("--http", "0"))
    url = next(said["http"] for said in node.said if "http" in said)
    names = set()
    for name, secret in secrets.items():
        request = urllib.request.Request(f"{url}/v1/status",
                                         headers={"Authorization": f"Bearer {secret}"})
        try:
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).close()
            names.add(name)
        except urllib.error.HTTPError as error:
            assert error.code == 401, error
    node.stop()
    return names


def tokens_and_mailboxes(checks, place):
    def create(node, name, *options):
        secrets[name] = node.json("token", "create", name, "--role", "admin",
                                  *options).one()["token"]

    secrets = {}
    first, second, third = (place.node(name) for name in ("first", "second", "third"))
    first.run("init")
    create(first, "revoked")
    create(first, "wanted", "--s3")
    first.run("relay", "create", "box", "--address", "127.0.0.1:1")
    answer = second.run("restore", "-", data=first.run("backup", "-").raw)
    checks.that("token enable" in answer.err and "relay create" in answer.err,
                "a restore names what does not work yet", answer)
    checks.equal(accepted(second, secrets), set(), "restored tokens are suspended")
    checks.equal([line.get("suspended") for line in second.json("token", "list").lines()],
                 [True, True], "and are listed as such")
    checks.equal(Shapes().wrong("token-enable", second.json("token", "enable", "wanted").one()), "",
                 "the form of the answer")
    checks.equal(second.run("token", "enable", "unknown").code, 1, "an unknown name")
    create(second, "new")
    checks.equal(accepted(second, secrets), {"wanted", "new"}, "enabled and new tokens work")
    third.run("restore", "-", data=second.run("backup", "-").raw)
    checks.equal(accepted(third, secrets), set(), "until the next restore")


def test(checks):
    with Place("restore") as place:
        hub = place.node("hub")
        hub.run("space", "create", "s")
        hub.run("collection", "s", "r", "--type", "register")
        checks.that(hub.start(listen=()) and not isolated(hub), "a lone founder needs no peer")
        hub.stop()
        hub.start()
        peers(checks, place, hub)
        many_peers(checks, place)
        refused_bundle(checks, place, hub)
        tokens_and_mailboxes(checks, place)


if __name__ == "__main__":
    main(test)
