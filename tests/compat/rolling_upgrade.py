#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that no acknowledged write is lost when three nodes of a release are upgraded in turn under
load and one is rolled back, and that the current release leaves their store format alone.
usage: rolling_upgrade.py RELEASE"""

import ctypes
import os
import sys
import threading

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import MESHNODE, Place, converged, main, until  # noqa: E402

WRITES_PER_STEP = 8
SECONDS = 120


class Value(ctypes.Structure):
    _fields_ = [("size", ctypes.c_size_t), ("data", ctypes.POINTER(ctypes.c_char))]


def store_format(node):
    """The rows "format" and "needs" of a stopped node: see docs/internals/storage.md."""
    lmdb, ref = ctypes.CDLL("liblmdb.so.0"), ctypes.byref
    read_only, no_lock, main_database = 0x20000, 0x400000, ctypes.c_uint()
    env, txn, rows = ctypes.c_void_p(), ctypes.c_void_p(), []
    assert lmdb.mdb_env_create(ref(env)) == 0
    assert lmdb.mdb_env_open(env, node.folder.encode(), read_only | no_lock, 0) == 0
    assert lmdb.mdb_txn_begin(env, None, read_only, ref(txn)) == 0
    assert lmdb.mdb_dbi_open(txn, None, 0, ref(main_database)) == 0
    for key in (b"form\0format", b"need\0needs"):
        value = Value()
        missing = lmdb.mdb_get(txn, main_database,
                               ref(Value(len(key), ctypes.create_string_buffer(key))), ref(value))
        rows.append(0 if missing else int.from_bytes(value.data[:4], "big"))
    lmdb.mdb_txn_abort(txn)
    lmdb.mdb_env_close(env)
    assert rows[0] in (4, 5), rows
    return rows


class Writer(threading.Thread):
    """Writes new keys to a node, also while it stops. Holding `gate` pauses the writes."""

    def __init__(self, node):
        super().__init__(daemon=True)
        self.node, self.acknowledged = node, []
        self.gate, self.done = threading.Lock(), threading.Event()
        self.start()

    def run(self):
        sent = 0
        while not self.done.wait(0.02):
            sent += 1
            key = f"{os.path.basename(self.node.folder)}-{sent}"
            with self.gate:
                if self.node.run("put", "lab", "notes", key, key).code == 0:
                    self.acknowledged.append(key)


def keep_writing(checks, writers):
    goals = [(one, len(one.acknowledged) + WRITES_PER_STEP) for one in writers]
    checks.that(until(lambda: all(len(one.acknowledged) >= goal for one, goal in goals), SECONDS),
                "all nodes accept writes")


def replace(checks, writer, program, addresses):
    """Restarts a node with another binary. Returns the format that the previous binary left."""
    node = writer.node
    answer = node.run("wait", "lab", "--peers", 1, "--timeout", SECONDS, seconds=None)
    checks.equal(answer.code, 0, f"a peer has the node's writes: {answer}")
    checks.equal(node.stop(), 0, "the node stops")
    with writer.gate:
        found = store_format(node)
        node.program = program
        services = ("--http", "127.0.0.1:0", "--metrics", "127.0.0.1:0")
        assert node.start(peers=addresses, extra=services if program == MESHNODE else ()), \
            node.run("status")
    return found


def test(checks):
    old = releases.meshnode(sys.argv[1])
    with Place("rolling") as place:
        nodes = [place.node(name) for name in "abc"]
        for node in nodes:
            node.program = old
            if node is nodes[0]:
                node.run("space", "create", "lab")
                node.run("collection", "lab", "notes", "--type", "register")
            else:
                node.run("space", "join", "-", data=nodes[0].run("space", "invite", "lab").out)
            assert node.start(peers=[other.address() for other in nodes if other.process])
        writers = [Writer(node) for node in nodes]

        def step(writer, program):
            keep_writing(checks, writers)
            return replace(checks, writer, program,
                           [node.address() for node in nodes if node is not writer.node])

        try:
            formats = [step(writer, MESHNODE) for writer in writers]
            for words in (("token", "create", "app", "--role", "read"), ("survey", "lab")):
                answer = nodes[1].run(*words)
                checks.equal(answer.code, 0, f"the new release stores its own records: {answer}")
            checks.equal(step(writers[1], old), formats[1], "the format at the rollback")
            keep_writing(checks, writers)
        finally:
            for writer in writers:
                writer.done.set()
                writer.join()
        checks.that(converged(nodes, "lab", SECONDS), "the nodes converge")
        acknowledged = {key for writer in writers for key in writer.acknowledged}
        for node in nodes:
            rows = node.json("scan", "lab", "notes").lines()
            checks.equal(acknowledged - {row["key"] for row in rows if row["value"] == row["key"]},
                         set(), "no acknowledged write is lost")
            checks.equal(node.run("verify", "lab").code, 0, "the store is sound")
            node.stop()
        checks.equal([store_format(node) for node in nodes], formats, "the formats at the end")
        print(f"{len(acknowledged)} acknowledged writes; format and needs: {formats[0]}")


if __name__ == "__main__":
    main(test)
