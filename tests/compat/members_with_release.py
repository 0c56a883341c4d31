#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests a kept store with an access index, a departure, a reader's report and tags of files, also
after a release has changed its access records. With --keep, this build first writes the store into
tests/vectors.
usage: members_with_release.py RELEASE [--keep]"""

import sys
import tarfile
from pathlib import Path

import releases

sys.path.insert(0, f"{releases.ROOT}/tests/e2e")
from diagnosis import do  # noqa: E402
from support import MESHNODE, Place, main, until  # noqa: E402

KEPT = f"{releases.ROOT}/tests/vectors/members-0.5.tar.xz"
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
        do(reader, "space", "join", do(hub, "space", "invite", "s", "--role", "reader")["ticket"])
        do(reader, "sync")
        for _ in range(30):
            do(hub, "space", "invite", "s")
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


def test(checks):
    if "--keep" in sys.argv:
        keep()
    with Place("members") as place, tarfile.open(KEPT) as archive:
        hub = place.node("hub")
        Path(hub.folder).mkdir(mode=0o700)
        archive.extractall(hub.folder)
        (reader,) = departed(hub)
        checks.equal(reader["rights"], ["read"], "the departed reader keeps its rights")
        checks.equal(current(hub), "v1", "its report counts")
        do(hub, "space", "invite", "s")  # Stores the list of recent access changes.
        do(hub, "migrate", sys.argv[1])
        hub.program = releases.meshnode(sys.argv[1])
        checks.equal(hub.run("verify", "s").code, 0, "the release accepts the store")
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
