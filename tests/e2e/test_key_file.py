#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests key files and streamed backups against an independent reader, that kept protected nodes
open, that stores of earlier releases convert, and that rekeying leaves no old ciphertext."""

import os
import shutil
import struct
import tarfile
from pathlib import Path

import key_file
import test_old_stores as old
from marker_search import search
from support import ROOT, Place, main

KEPT = os.path.join(ROOT, "tests", "vectors", "keys-2.tar.gz")
SECRET = b"the secret of the kept protected nodes"
MARKER = "a marker in the kept nodes"
CONTENT = MARKER * 200


def unpack(place):
    """Extracts a rotated, a protected and an encrypted node, each with a backup. All three have a
    value, a file, an address and one previous key."""
    with tarfile.open(KEPT) as archive:
        archive.extractall(place.folder)
    return [place.node(name) for name in ("rotated", "protected", "encrypted")]


def file_of(node, name="identity.key"):
    return Path(node.folder, name)


def whole(checks, node, what):
    checks.equal([node.run("get", "s", "r", key).out for key in ("value", "file")],
                 [MARKER + "\n", CONTENT], f"{what}: the data")
    checks.equal([node.run("put", "s", "r", "new", "v").code, node.run("verify", "s").code], [0, 0],
                 f"{what}: a new write")


def kept(checks, place, node, flags):
    keys = key_file.read(file_of(node).read_bytes(), SECRET)
    checks.equal((keys.flags, key_file.node_id(keys.seed), keys.pending),
                 (flags, node.json("id").one()["id"], None), "the reader finds the device key")
    checks.that(key_file.node_id(*keys.previous) in node.json("access", "s").out, "and the old one")
    whole(checks, node, "a kept node")
    text = file_of(node, "addresses.txt").read_bytes()
    text = key_file.addresses(text, keys.store_key) if flags & 2 else text.decode()
    checks.that(text.startswith("listen "), "the addresses", text)
    for name, data in (("kept", Path(node.folder + ".backup").read_bytes()),
                       ("new", node.run("backup", "-", "--content").raw)):
        copy = place.node(f"{name}-{flags}")
        checks.equal(key_file.backup(data, SECRET), (keys, text), f"the header of a {name} backup")
        checks.equal(copy.run("restore", "-", data=data).code, 0, "restore from a stream")
        checks.equal(key_file.read(file_of(copy).read_bytes(), SECRET), keys, "the restored keys")
        whole(checks, copy, f"a {name} backup")
    seeds, rest = {keys.seed, *keys.previous}, {MARKER, "127.0.0.1"}
    checks.equal(set(search(seeds | rest, [copy.folder, place.write("backup", data)])),
                 {0: seeds | rest, 1: rest, 3: set()}[flags], "what a thief finds")


def costs(checks, place, node, secret):
    for cost, wanted in (("low", (2, 64 << 10)), ("default", (3, 256 << 10))):
        fresh = place.node(cost)
        fresh.run("init")
        fresh.run("key", "protect", "--new-secret-file", secret, "--cost", cost)
        checks.equal(struct.unpack_from(">II", file_of(fresh).read_bytes(), 8), wanted, cost)
    checks.equal(key_file.read(file_of(place.node("low")).read_bytes(), SECRET).flags, 1,
                 "the stated cost is the real one")
    good = file_of(node).read_bytes()
    for passes, kib, message in ((2**32 - 1, 8, "cost"), (1, 2**32 - 1, "cost"), (0, 8, "damaged"),
                                 (1, 7, "damaged"), (2, 8, "locked")):
        data = good[:8] + struct.pack(">II", passes, kib) + good[16:714]
        file_of(node).write_bytes(data + key_file.checksum(data))
        answer = node.run("put", "s", "r", "k", "v")
        checks.that(answer.code and message in answer.err, f"{passes} passes, {kib} KiB", answer)


def ciphertext(node):
    """Returns samples of the random-looking bytes in each of a node's files."""
    files = {path: path.read_bytes() for path in Path(node.folder).rglob("*") if path.is_file()}
    return {data[at:at + 32]: path.name for path, data in files.items()
            for at in range(0, len(data), 32) if len(set(data[at:at + 32])) > 25}


def rekeying(checks, place, node):
    os.mkdir(place.path("synced"))
    place.write("synced/" + MARKER, CONTENT + "!")
    node.run("folder", "add", "s", place.path("synced"))
    checks.that(node.start() and node.run("folder", "sync", "s").code == 0, "a synced folder")
    for i in range(6):
        node.run("put", "s", "r", "last", f"write {i}")
    node.kill()
    before, old_file = ciphertext(node), file_of(node).read_bytes()
    checks.that({"journal.encrypted", "data.mdb", "addresses.txt"} < set(before.values()),
                "the samples")
    checks.equal(node.run("encrypt").code, 0, "rekey after a kill")
    checks.equal({before[part] for part in ciphertext(node) if part in before}, {"succession"},
                 "only what the device key encrypts stays")
    was, now = (key_file.read(data, SECRET) for data in (old_file, file_of(node).read_bytes()))
    checks.that(now.store_key != was.store_key and now.next_key == bytes(32) and
                now.previous == was.previous, "only the store key is replaced")
    checks.equal(node.run("get", "s", "r", "last").out, "write 5\n", "the journal's commits")
    whole(checks, node, "a rekeyed node")
    file_of(node).write_bytes(old_file)
    checks.that("identity.key" in node.run("get", "s", "r", "value").err, "the old key is refused")


def conversions(checks, place):
    for path in (old.KEPT, old.SECOND + ".tar.gz", old.TRIMMED + ".tar.gz",
                 old.INSTALLED + ".tar.gz"):
        node = old.opened(place, path)
        seed = file_of(node).read_bytes()[8:40]
        markers = [seed, bytes.fromhex(key_file.node_id(seed))]
        checks.equal(len(search(markers, [node.folder])), 2, "a plain node shows its key and id")
        checks.equal(node.run("encrypt", "--cost", "minimal").code, 0, f"convert {path}")
        checks.equal(search(markers, [node.folder]), {}, "a converted one does not")
        if path == old.KEPT:
            old.values(checks, node)
            checks.equal(node.json("digest", "notes").one()["digest"], old.DIGEST, "the digest")
            checks.equal(node.run("verify", "notes").code, 0, "verify")
        else:
            old.answers(checks, node, path.replace(".tar.gz", ".json"))
        shutil.rmtree(node.folder)


def test(checks):
    with Place("key-file") as place:
        os.environ["CREDENTIALS_DIRECTORY"] = place.folder
        secret = place.write("meshsync.secret", SECRET)
        os.chmod(secret, 0o600)
        nodes = unpack(place)
        for node, flags in zip(nodes, (0, 1, 3), strict=True):
            kept(checks, place, node, flags)
        costs(checks, place, nodes[1], secret)
        rekeying(checks, place, nodes[2])
        conversions(checks, place)


if __name__ == "__main__":
    main(test)
