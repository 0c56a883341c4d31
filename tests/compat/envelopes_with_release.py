#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a member of an earlier release gets only envelopes that it can read, also after an
unannounced rollback, and that a relay of that release still carries large ones. After
'migrate', an administrator of that release loses nothing, and no partial envelope remains.

usage: envelopes_with_release.py RELEASE"""

import os
import sys
from pathlib import Path

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from diagnosis import do, run_scenes  # noqa: E402
from support import MESHNODE, converged, main  # noqa: E402
from test_compressed_envelopes import TEXT, sends_compressed  # noqa: E402
from test_relayed_spaces import admit, begin, status, sync, value  # noqa: E402
from test_resumed_envelopes import advance, partial, write  # noqa: E402


def mixed(scene, checks):
    hub, old = scene.place.node("hub"), scene.place.node("old")
    hub.program = old.program = releases.meshnode(sys.argv[1])
    assert hub.start()
    do(old, "space", "create", "s")
    do(old, "collection", "s", "c", "--type", "register")
    do(old, "relay", "add", "s", do(hub, "relay", "create", "--address", hub.address())["ticket"])
    sync(old)
    new = admit(scene, old, "new")
    checks.that(not sends_compressed(scene, new, "a"), "an old member prevents compression")
    sync(old)
    checks.that(value(old, "a") == TEXT and do(old, "relay", "status", "s")["faults"] == 0,
                "it reads the new notes")
    old.program = MESHNODE
    sync(old)
    checks.that(sends_compressed(scene, new, "b"), "its upgrade starts compression")
    old.program = hub.program
    sync(old, new, old)
    checks.that(value(old, "b") == TEXT and not sends_compressed(scene, new, "c"),
                "its rollback ends compression, and it gets what it could not read")
    do(new, "put", "s", "c", "d", "--file", scene.place.write("value", os.urandom(500_000)))
    do(new, "sync", "--budget", "100kB")
    sync(old, new)
    checks.that(converged([old, new], "s", 0), "an old relay gets an envelope whole")
    do(new, "bundle", "create", "s", scene.place.path("bundle"), "--compress")
    checks.that("format 5" in old.run("bundle", "apply", scene.place.path("bundle")).err,
                "it names the format of a compressed bundle")


def rolled_back(scene, checks):
    _, admin = begin(scene)
    gone, slow = admit(scene, admin, "gone"), admit(scene, admin, "slow")
    assert sends_compressed(scene, gone, "only")
    write(scene, slow)
    assert advance(slow)
    upgrade = admin.run("migrate", "0.4")
    checks.that(upgrade.code == 0 and "0.4-rollback" in upgrade.err, "an upgrade warns", upgrade)
    do(admin, "migrate", sys.argv[1].replace("0.4", "0.4-rollback"))
    admin.program = releases.meshnode(sys.argv[1])
    sync(slow, admin)
    checks.that(value(admin, "only") == TEXT and converged([admin, slow], "s", 0)
                and status(admin)["faults"] == 0, "unread and unfinished envelopes arrive")
    write(scene, slow)
    for node in (gone, slow):
        assert advance(node)
        do(node, "migrate", "0.5")
        checks.that(partial(node), "an upgrade keeps the part")
        own = Path(node.folder, "envelope-design.in")
        own.touch()
        do(node, "migrate", sys.argv[1])
        checks.equal(partial(node), [own], "a rollback deletes only the part")


if __name__ == "__main__":
    main(lambda checks: run_scenes(checks, mixed, rolled_back))
