# SPDX-License-Identifier: Apache-2.0
"""Files, edits, folders and erasures travel through a relay between devices that never meet."""

import os
import shutil
from pathlib import Path

from diagnosis import SECONDS, do, run_scenes
from sharers import Machine
from support import digests, main, until
from test_relayed_spaces import admit, begin, relay_for, sync

MB = 1000000


def put(scene, node, key, data):
    do(node, "put", "s", "c", key, "--content", "--file", scene.place.write("in", data))
    return data


def get(scene, node, key, *options):
    path = Path(scene.place.path("out"))
    path.unlink(missing_ok=True)
    node.run("get", "s", "c", key, "--file", path, *options, seconds=SECONDS)
    return path.read_bytes() if path.exists() else None


def stored(hub):
    return do(hub, "relay", "list")["stored_bytes"]


def edits(scene, checks):
    hub, a = begin(scene)
    b = admit(scene, a, "b")
    first = put(scene, a, "big", os.urandom(9 * MB) + bytes(3 * MB))
    for node, way in ((a, "out_bytes"), (b, "in_bytes")):
        report = do(node, "sync", "--budget", "2MB")
        checks.that(MB < report[way] < 3 * MB, "a budget limits files", report)
    checks.that(not sync(a)["more"] and sync(b)["in_bytes"] < 8 * MB, "the transfers resume")
    checks.that(get(scene, b, "big") == first and stored(hub) < 10 * MB, "the file arrives")
    do(a, "tag", "s", "v1")
    second = put(scene, a, "big", first[:MB] + b"edit" + first[MB:])
    checks.that(sync(a)["out_bytes"] < MB > sync(b)["in_bytes"], "an edit moves only its chunks")
    checks.that(get(scene, b, "big") == second, "and arrives")
    late = admit(scene, a, "late")
    checks.that(get(scene, late, "big", "--at", "v1") == first, "a newcomer gets tagged files")
    weights = os.urandom(MB)
    for step in range(3):
        last = put(scene, a, f"step-{step}", weights + bytes([step]))
    sync(a)
    checks.that(sync(b)["in_bytes"] < 1.6 * MB and get(scene, b, "step-2") == last,
                "near-copies that arrive together use each other")


def garbage(scene, checks):
    """The administrator has none of the files."""
    hub, a = begin(scene, quota="4MB")
    b = admit(scene, a, "b")
    do(a, "content", "want", "s", "ask")
    kept = put(scene, b, "kept", os.urandom(MB))
    put(scene, b, "secret", os.urandom(MB))
    sync(b, a)
    checks.that(stored(hub) > 2 * MB and get(scene, a, "kept") is None, "rules are followed")
    do(a, "erase", "s", "c", "secret")
    sync(a)
    checks.that(MB < stored(hub) < 1.3 * MB, "an erasure drops that file alone", stored(hub))
    for _ in range(4):
        last = put(scene, b, "often", os.urandom(MB))
        sync(b, a)
    large = put(scene, b, "large", os.urandom(4 * MB))
    checks.that("too large" in b.run("sync").err, "a file that cannot fit is reported")
    put(scene, b, "tight", os.urandom(2 * MB))
    checks.that("full mailbox" in b.run("sync").err, "and so is a full mailbox")
    assert a.start(listen=()) and b.start(listen=())
    checks.that([get(scene, a, "kept"), get(scene, a, "often")] == [kept, last], "reads on demand")
    do(b, "put", "s", "c", "plain", "v")
    checks.that(until(lambda: a.run("get", "s", "c", "plain").code == 0, SECONDS), "changes pass")
    do(hub, "relay", "quota", "box", "20MB")
    checks.that(get(scene, a, "large") == large, "a higher quota lets the file through")


def restored(scene, checks):
    hub, a = begin(scene)
    b = admit(scene, a, "b")
    boxes, copy, address = Path(hub.folder, "mailboxes"), scene.place.path("copy"), hub.address()
    shutil.copytree(boxes, copy)
    data = put(scene, a, "file", os.urandom(300000))
    sync(a)
    hub.kill()
    shutil.rmtree(boxes)
    os.rename(copy, boxes)
    assert hub.start(listen=[address])
    sync(a)
    next(boxes.glob("*.pack")).write_bytes(b"")
    sync(b)
    checks.that(get(scene, b, "file") is None, "the relay has lost the file twice")
    sync(a, b)
    checks.that(get(scene, b, "file") == data, "a member uploads it again")


def pages(scene, checks):
    """Values that are not files, in more small envelopes than one reply holds."""
    _, a = begin(scene)
    b = admit(scene, a, "b")
    assert b.start(listen=())
    for i in range(40):
        do(b, "put", "s", "c", f"k{i}", "--file", scene.place.write("in", os.urandom(60000)))
        do(b, "wait", "s", "--relay")
    checks.that(do(a, "sync", "--budget", "500kB")["more"], "a budget ends the first round")
    checks.that(sync(a)["in_bytes"] < 1.6 * MB, "the second continues there")
    checks.equal(*digests([a, b], "s"), "and gets the rest")


def folders(scene, checks):
    _, a = begin(scene)
    b = admit(scene, a, "b")
    here, there = Path(scene.place.path("here")), Path(scene.place.path("there"))
    here.mkdir()
    for i in range(600):
        (here / f"f{i}").write_bytes(os.urandom(200 + i))

    def files(folder):
        return {path.name: path.read_bytes() for path in folder.glob("f*")}

    for node, folder in ((a, here), (b, there)):
        do(node, "folder", "add", "s", folder, "--collection", "docs")
        assert node.start(listen=())
    checks.that(until(lambda: files(there) == files(here), SECONDS, 0.3), "a folder arrives")
    (there / "f0").write_bytes(data := os.urandom(2 * MB))
    checks.that(until(lambda: (here / "f0").read_bytes() == data, SECONDS), "an edit returns")


def pulls(scene, checks):
    _, ticket = relay_for(scene, quota="50MB")
    ada, ben = Machine(scene.place, "ada"), Machine(scene.place, "ben")

    def received():
        return ben.must("relay", "status", "d", "--json").one()["in_bytes"]

    for index in range(60):
        ada.write(f"d/{index}", os.urandom(50000))
    ada.write("d/large", large := os.urandom(3 * MB))
    ada.must("push", "d")
    ada.must("relay", "add", "d", "-", data=ticket + "\n")
    ada.must("sync")
    ben.must("space", "join", ada.must("space", "invite", "d", "--json").one()["ticket"])
    ben.must("content", "want", "d", "ask")
    checks.equal(ben.run("sync").code, 1, "a sync that only asks for admission is incomplete")
    ada.must("sync")
    ben.start("run", "--listen", "127.0.0.1:0")
    assert until((ben.home / "meshnode-data/control.sock").exists, SECONDS)
    for limit in (7 * MB, MB):
        before = received()
        ben.write("d.mesh", ada.text("d.mesh"))
        ben.must("pull")
        checks.that(ben.tree("d") == ada.tree("d"), "a pull gets the pushed bytes")
        checks.that(0 < received() - before < limit, "and only new chunks", received() - before)
        left = sum(path.stat().st_size for path in ben.home.glob("meshnode-data/content/*/data/*"))
        checks.that(left < MB / 2, "the node keeps no second copy", left)
        ada.write("d/large", large + b"more")
        ada.must("push", "d")


if __name__ == "__main__":
    main(lambda checks: run_scenes(checks, edits, garbage, restored, pages, folders, pulls))
