#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests a kept store with an access index, a departure, a reader's report and tags of files, also
after a release has changed its access records. A second one has many dropped tables. With --keep or
--keep-history, this build first writes that store into tests/vectors.
usage: members_with_release.py RELEASE [--keep] [--keep-history]"""

import subprocess
import sys
import tarfile
from pathlib import Path

import releases

sys.path.insert(0, f"{releases.ROOT}/tests/e2e")
from diagnosis import do  # noqa: E402
from support import MESHNODE, Place, main, until  # noqa: E402

KEPT = f"{releases.ROOT}/tests/vectors/members-0.5.tar.xz"
HISTORY = f"{releases.ROOT}/tests/vectors/history-0.5.tar.xz"
READER = "ab" * 32
MODELS = {"v1": "good " * 1000, "v2": "bad " * 1000}


def departed(node):
    return [line for line in node.json("access", "s").lines() if line["departed"]]


def current(node):
    return node.json("rollout", "s", "prod").one()["current"]


def keep():
    with Place("members") as place:
        hub, reader = place.node("hub"), place.node("reader")
        do(hub, "space", "create", "s")
        do(hub, "collection", "s", "c", "--type", "register")
        assert hub.start()
        for tag, model in MODELS.items():
            do(hub, "put", "s", "c", "model", "--content", "--file", place.write("in", model))
            do(hub, "tag", "s", tag)
        do(hub, "tag", "s", "prod", "--as", "v1")
        do(hub, "rollout", "s", "prod", "v2", "--percent", "100")
        invite = "space", "invite", "s", "--expires", "never"
        do(reader, "space", "join", do(hub, *invite, "--role", "reader")["ticket"])
        do(reader, "sync")
        for _ in range(30):
            do(hub, *invite)
        assert reader.start()
        do(reader, "rollout", "s", "prod", "--begin")
        do(reader, "rollout", "s", "prod", "--failed")
        assert until(lambda: current(hub) == "v1", 30)
        do(reader, "space", "leave", "s")
        assert until(lambda: departed(hub), 30)
        hub.stop()
        with tarfile.open(KEPT, "w:xz") as archive:
            for name in ("data.mdb", "identity.key", "writer.lock", "content"):
                archive.add(Path(hub.folder, name), name)


def tables(node):
    return [line["name"] for line in node.json("collection", "list", "s").lines()]


def keep_history():
    """Writes a store with the rows for recent access changes and for runs of dropped tables."""
    code = ("import meshsync, sys\n"
            "with meshsync.open(sys.argv[1], network=False) as node:\n"
            "    space = node.space('s')\n"
            "    for number in range(280):\n"
            "        space.table(f't{number:03}', {'x': int})['k'] = {'x': 1}\n"
            "        space.drop(f't{number:03}')\n"
            "    space.tables()\n"
            "    space.table('z')['k'] = 1\n"
            "    space.grant('ab' * 32, 'reader')\n")
    with Place("history") as place:
        folder = place.path("hub")
        subprocess.run([sys.executable, "-c", code, folder], check=True,
                       env={"PYTHONPATH": str(Path(MESHNODE).with_name("python"))})
        with tarfile.open(HISTORY, "w:xz") as archive:
            for name in ("data.mdb", "identity.key", "writer.lock"):
                archive.add(Path(folder, name), name)


def unpacked(place, path):
    hub = place.node(f"hub-{len(place.nodes)}")
    Path(hub.folder).mkdir(mode=0o700)
    with tarfile.open(path) as archive:
        archive.extractall(hub.folder)
    return hub


def rolled_back(place, path):
    """A copy that release 0.5 has handed to the earlier release."""
    hub = unpacked(place, path)
    hub.program = releases.meshnode(releases.BRIDGE)
    if path == KEPT:
        do(hub, "space", "invite", "s")  # Stores the list of recent access changes.
    do(hub, "migrate", sys.argv[1])
    hub.program = releases.meshnode(sys.argv[1])
    return hub


def check_history(checks):
    with Place("history") as place:
        hub = unpacked(place, HISTORY)

        def rights():
            return {line["id"]: line["rights"] for line in hub.json("access", "s").lines()}[READER]

        checks.equal((tables(hub), rights()), (["z"], ["read"]), "the stored history")
        hub = rolled_back(place, HISTORY)
        do(hub, "collection", "s", "t140a", "--type", "register")
        do(hub, "access", "revoke", "s", READER)
        hub.program = MESHNODE
        checks.equal((tables(hub), rights()), (["t140a", "z"], []),
                     "the rows hide neither a table nor a revocation of the release")
        checks.equal(hub.run("verify", "s").code, 0, "the store is intact")


def test(checks):
    if "--keep" in sys.argv:
        keep()
    if "--keep-history" in sys.argv:
        keep_history()
    check_history(checks)
    with Place("members") as place:
        hub = unpacked(place, KEPT)
        (reader,) = departed(hub)
        checks.equal(reader["rights"], ["read"], "the departed reader keeps its rights")
        checks.equal(current(hub), "v1", "its report counts")
        hub = rolled_back(place, KEPT)
        do(hub, "access", "revoke", "s", reader["id"])
        hub.program = MESHNODE
        rights = {line["id"]: line["rights"] for line in hub.json("access", "s").lines()}
        checks.equal(rights[reader["id"]], [], "the index does not hide the release's revocation")
        do(hub, "tag", "s", "v3")
        for tag, model in {**MODELS, "v3": MODELS["v2"]}.items():
            found = hub.run("get", "s", "c", "model", "--at", tag).out
            checks.that(found.strip() == model.strip(), f"the file at {tag}")


if __name__ == "__main__":
    main(test)
