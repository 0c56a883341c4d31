#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that exported history verifies offline, that altering, dropping or truncating any change
fails, and that compacted, erased and file data are reported as such."""

import hashlib
import os
import subprocess
import tarfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from support import VERSION_1, MESHNODE, ROOT, Place, Shapes, command, main, until

SHAPES = Shapes()
HEADER_BYTES, CHANGES = 128, 8


def split(export):
    """The bytes before a bundle's only CHANGES message, that message's head, and its changes."""
    data, at, changes = Path(export["file"]).read_bytes()[:-32], HEADER_BYTES, []
    while data[at] != CHANGES:
        at += 5 + int.from_bytes(data[at + 1:at + 5], "big")
    rest = data[at + 10:]
    while rest:
        end = 4 + int.from_bytes(rest[:4], "big")
        changes.append(rest[4:end])
        rest = rest[end:]
    return data[:at], data[at + 5:at + 10], changes


def join(front, head, changes):
    """A well-formed bundle with a correct checksum."""
    body = head + b"".join(len(change).to_bytes(4, "big") + change for change in changes)
    data = bytearray(front + bytes([CHANGES]) + len(body).to_bytes(4, "big") + body)
    data[72:88] = (len(data) - HEADER_BYTES).to_bytes(8, "big") + len(changes).to_bytes(8, "big")
    return bytes(data) + hashlib.blake2b(bytes(32) + data, digest_size=32).digest()


class Auditor:
    def __init__(self, checks, place):
        self.checks, self.place, self.count = checks, place, 0
        self.env = {**os.environ, "TMPDIR": place.path("tmp")}
        os.mkdir(place.path("tmp"))

    def node(self, name, *options):
        node = self.place.node(name)
        node.run("space", "create", "s", *options)
        node.run("collection", "s", "r", "--type", "register")
        for value in ("first", "second"):
            node.run("put", "s", "r", "k", value)
        return node

    def export(self, node, *options, space="s"):
        self.count += 1
        made = node.json("audit", "export", space, self.place.path(f"{self.count}"), *options).one()
        self.checks.equal(SHAPES.wrong("audit-export", made), "", "the form of an export")
        return made

    def verify(self, exports, *options):
        return command(None, "audit", "verify", *(export["file"] for export in exports), "--json",
                       "--space", exports[-1]["space"], "--digest", exports[-1]["digest"], *options,
                       env=self.env)

    def passes(self, what, exports, *options, **wanted):
        answer = self.verify(exports, *options)
        *ops, result = answer.lines() or [{}]
        self.checks.that(answer.code == 0 and not SHAPES.wrong("audit-verify", result) and
                         wanted.items() <= result.items(), f"{what} verifies", answer)
        return ops

    def fails(self, what, exports, *options, says=""):
        answer = self.verify(exports, *options)
        self.checks.that(answer.code == 1 and answer.one().get("verified") is False and
                         says in answer.one()["reason"], f"{what} fails", answer)

    def edited(self, export, data):
        return [{**export, "file": self.place.write("edited", data)}]


def tampering(auditor):
    node, guest = auditor.node("node"), auditor.place.node("guest")
    guest.run("space", "join", node.run("space", "invite", "s").out.strip())
    first = auditor.export(node)
    guest.run("bundle", "apply", first["file"])
    guest.run("put", "s", "r", "g", "third")
    node.run("bundle", "apply", auditor.export(guest)["file"])
    whole = auditor.export(node)
    front, head, changes = split(whole)
    ops = auditor.passes("a rewritten file", auditor.edited(whole, join(front, head, changes)),
                         "--changes", complete=True, changes=len(changes))
    ids = [one.run("id").out.strip() for one in (node, node, guest)]
    auditor.checks.equal([(op["device"], op["value"]) for op in ops],
                         list(zip(ids, ("first", "second", "third"), strict=True)), "the authors")
    for i, change in enumerate(changes):
        edits = {"dropping": [], "truncating": [change[:-1]]}
        for at in (30, change.index(b"\xc4\x40") + 9, len(change) - 3):  # Header, signature, body.
            edits[f"altering byte {at} of"] = [
                change[:at] + bytes([change[at] ^ 1]) + change[at + 1:]]
        for what, edit in edits.items():
            data = join(front, head, changes[:i] + edit + changes[i + 1:])
            auditor.fails(f"{what} change {i}", auditor.edited(whole, data), "--allow-gaps")
    auditor.fails("a cut file", auditor.edited(whole, join(front, head, changes)[:-40]))
    auditor.fails("added changes", [{**whole, "digest": first["digest"]}], says="digest")
    auditor.fails("another space", [{**whole, "space": "0" * 32}], says="another space")

    second = auditor.export(node, "--since", first["file"])
    node.run("erase", "s", "r", "k")
    third = auditor.export(node, "--since", second["file"])
    auditor.passes("an erasure after the export", [first, second, third], complete=True)
    auditor.fails("a series with a hole", [first, third], says="all exports")
    auditor.fails("a series without a start", [second, third], says="incremental")
    erased = auditor.export(node)
    auditor.checks.equal(erased["complete"], False, "the export reports an erasure")
    auditor.fails("an erasure", [erased], says="--allow-gaps")
    auditor.passes("an erasure", [erased], "--allow-gaps", complete=False, redacted=2)
    changes[2] = split(erased)[2][2]
    hidden = auditor.edited(whole, join(front, head, changes))
    auditor.fails("hiding an overwritten value", hidden)
    ops = auditor.passes("a hidden value", hidden, "--allow-gaps", "--changes", redacted=1)
    auditor.checks.equal([op.get("value") for op in ops if op["op"] != "erased"],
                         ["second", "third"], "it is not shown as another write")


def compaction(auditor):
    for i, options in enumerate(((), ("--version", VERSION_1), ("--version", 2, "--compactable"))):
        node = auditor.node(f"compacted{i}", *options)
        first = auditor.export(node)
        node.run("space", "compact", "s")
        node.run("put", "s", "r", "later", "v")
        auditor.passes(f"exporting before compaction {options}",
                       [first, auditor.export(node, "--since", first["file"])], complete=True)
        late = [auditor.export(node)]
        auditor.fails(f"compaction {options}", late, says="compacted")
        ops = auditor.passes(f"compaction {options}", late, "--allow-gaps", "--changes",
                             complete=False, snapshots=1)
        auditor.checks.equal([op["value"] for op in ops], ["second", "v"], "what remains is listed")


def kept_stores(auditor):
    """These have revoked devices, undos, expired values, counters, upgrades and signers."""
    for name in ("0.1", "5", "timed", "totals", "folded", "sealed", "installed"):
        with tarfile.open(Path(ROOT, f"tests/vectors/store-{name}.tar.gz")) as archive:
            archive.extractall(auditor.place.path(f"kept-{name}"))
        node = auditor.place.node(f"kept-{name}/store")
        for space in node.json("space", "list").lines() or [{"name": "missing"}]:
            export = auditor.export(node, space=space["name"])
            auditor.passes(f"{space['name']} of store-{name}", [export], "--allow-gaps",
                           "--changes", complete=export["complete"])


def files(auditor):
    node, data, copy = auditor.node("files"), os.urandom(100_000), auditor.place.node("copy")
    node.run("put", "s", "r", "file", "--content", "--file", "-", data=data)
    auditor.passes("a reference", [auditor.export(node)], files=0, files_missing=1)
    export = auditor.export(node, "--content")
    altered = Path(export["file"]).read_bytes().replace(data[500:520], bytes(20))
    auditor.fails("an altered file", auditor.edited(export, altered), "--into", copy.folder)
    auditor.passes("a file", [export], "--into", copy.folder, files=1, files_missing=0)
    auditor.checks.equal(auditor.verify([export], "--into", copy.folder).code, 5, "DIR must be new")
    auditor.checks.that(copy.run("get", "audit", "r", "file").raw == data, "the copy is readable")
    node.start()
    with ThreadPoolExecutor(1) as pool:
        for i in range(20):
            pool.submit(node.run, "put", "s", "r", i, "v")
        exports = [auditor.export(node) for _ in range(4)]
    for export in exports:
        auditor.passes("an export during writes", [export], complete=True)


def test(checks):
    with Place("audit-export") as place:
        auditor = Auditor(checks, place)
        for part in (tampering, compaction, kept_stores, files):
            part(auditor)
        temporary = Path(place.path("tmp"))
        checks.equal(os.listdir(temporary), [], "no temporary node remains")
        with subprocess.Popen([MESHNODE, "audit", "verify", "-", "--space", "0" * 32, "--digest",
                               "0" * 64], stdin=subprocess.PIPE, env=auditor.env) as process:
            checks.that(until(lambda: list(temporary.glob("*/data.mdb")), 60), "a node is created")
            process.kill()
        checks.that(until(lambda: not os.listdir(temporary), 60), "and removed even after a kill")


if __name__ == "__main__":
    main(test)
