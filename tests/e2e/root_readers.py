#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests containers that share a volume: the node and its readers all have process id 1, and the
readers mount the volume read-only. Readers must see complete commits immediately. A killed node
must restart under the same process id, and its file must not grow to preserve unused snapshots."""

import ctypes
import json
import os
import subprocess
import sys

from support import MESHNODE, Place, command, main

CLONE_NEWNS = 0x00020000
OWN_PROCESSES = ("unshare", "--pid", "--fork", "--kill-child")
KEYS = 300
ROUNDS = 12


def own_mounts():
    """Mounts from here on are for this process and its children alone."""
    libc = ctypes.CDLL(None, use_errno=True)
    return (libc.unshare(CLONE_NEWNS) == 0 and
            subprocess.run(["mount", "--make-rprivate", "/"], check=False).returncode == 0 and
            subprocess.run([*OWN_PROCESSES, "true"], check=False).returncode == 0)


def write(node, generation):
    lines = "".join(json.dumps({"op": "put", "collection": "c", "key": f"key{i:04}",
                                "value": f"{generation} " + "x" * 200}) + "\n"
                    for i in range(KEYS))
    return node.run("txn", "s", data=lines)


def read(view):
    """The generations that one snapshot shows, and how many keys."""
    done = subprocess.run([*OWN_PROCESSES, MESHNODE, "-d", view, "--json", "scan", "s", "c"],
                          capture_output=True, check=False, timeout=60)
    values = [json.loads(line)["value"] for line in done.stdout.splitlines()]
    return sorted({value.split()[0] for value in values}), len(values), done.stderr.decode()


def hide(paths):
    for path in paths:
        subprocess.run(["mount", "--bind", "/dev/null", path], check=True)


def test(checks):
    with Place("readers") as place:
        node = place.node("data")
        node.within = OWN_PROCESSES
        view = place.path("view")
        os.mkdir(view)
        for words in (["init"], ["space", "create", "s"],
                      ["collection", "s", "c", "--type", "register"]):
            checks.equal(node.run(*words).code, 0, " ".join(words))
        checks.that(node.start(), "the node starts")
        subprocess.run(["mount", "--bind", node.folder, view], check=True)
        subprocess.run(["mount", "-o", "remount,ro,bind", view], check=True)
        # A reader that could ask the node would: here it has to open the store.
        sockets = [os.path.join(view, "control.sock")]
        hide(sockets)
        try:
            for generation in range(ROUNDS):
                answer = write(node, generation)
                checks.equal(answer.code, 0, f"write {generation} {answer.err}")
                found = read(view)
                checks.equal(found, ([str(generation)], KEYS, ""), f"read {generation}")
                if generation == ROUNDS // 2:
                    subprocess.run(["umount", *sockets], check=True)
                    node.kill()
                    checks.that(node.start(), "the node starts again")
                    hide(sockets)
            checks.that(command(view, "put", "s", "c", "k", "v").code != 0, "no write there")
        finally:
            subprocess.run(["umount", "-R", view], check=False)
        length = os.stat(os.path.join(node.folder, "data.mdb")).st_size
        checks.that(length < 4 << 20, "the length of the file", length)


if __name__ == "__main__":
    if os.geteuid() != 0 or not own_mounts():
        print("SKIP: needs root, and namespaces of its own")
        sys.exit(77)
    main(test)
