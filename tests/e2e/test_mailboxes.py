# SPDX-License-Identifier: Apache-2.0
"""An operator manages mailboxes on stopped and running nodes, and through the configuration."""

import base64
import os
import tarfile
from pathlib import Path

from diagnosis import SHAPES, do, run_scenes
from marker_search import search
from scrape import samples, start
from support import ROOT, main


def quotas(node):
    return {box["name"]: box["quota_bytes"] for box in node.json("relay", "list").lines()}


def raw(made):
    assert not SHAPES.wrong("mailbox-ticket", made), made
    return base64.urlsafe_b64decode(made["ticket"][4:] + "==")


def commands(scene, checks):
    hub = scene.place.node("hub")
    checks.that("--address" in hub.run("relay", "create").err, "a ticket needs an address")
    for wrong in (["--address", "0.0.0.0:7001"], ["--address", "[::]:1"], ["--address", "a:0"],
                  *([word, "--address", "unix:a"] for word in ("a b", "x" * 64, "--quota=50"))):
        checks.equal(hub.run("relay", "create", *wrong).code, 2, f"{wrong} is refused")
    checks.that(not os.path.exists(hub.folder + "/mailboxes"), "and leaves nothing")
    for running in (False, True):
        assert not running or hub.start()
        first = raw(do(hub, "relay", "create", "--address", "unix:a"))
        do(hub, "relay", "create", "--address", "unix:a", "--quota", "3TiB")
        checks.equal(quotas(hub), {"mailbox-1": 10 << 30, "mailbox-2": 3 << 40}, "the defaults")
        checks.that("exists" in hub.run("relay", "create", "mailbox-1", "--address", "unix:a").err,
                    "a name is used once")
        again = raw(do(hub, "relay", "ticket", "mailbox-1", "--address", "unix:b"))
        checks.equal((again[4:52], again[84:]), (first[4:52], b"unix:b"), "another ticket")
        checks.equal(search([first[52:84], again[52:84]], paths=[hub.folder]), {}, "no secrets")
        box = do(hub, "relay", "quota", "mailbox-1", "1MB")
        checks.equal((SHAPES.wrong("mailbox", box), box["quota_bytes"]), ("", 10**6), "a quota")
        checks.equal(do(hub, "status")["mailboxes"][0], box, "the status")
        for name in quotas(hub):
            gone = do(hub, "relay", "delete", name)
            checks.equal((gone, SHAPES.wrong("mailbox-delete", gone)), ({"deleted": name}, ""),
                         "deleting")
        checks.equal(hub.run("relay", "delete", "mailbox-1").code, 1, "it is gone")
    checks.equal(raw(do(hub, "relay", "create"))[84:].decode(), hub.address(), "the own address")
    log = hub.run("audit", "log", "--kind", "admin").out
    checks.that("mailbox-1 1MB" in log and "relay ticket" in log, "the audit log", log)
    scene.healthy(hub)


def configuration(scene, checks):
    hub = scene.place.node("hub")
    path = scene.place.write("conf", "[mailbox a]\nquota = 1MiB\n[mailbox b]\n")
    start(hub, "--config", path)
    checks.equal(quotas(hub), {"a": 1 << 20, "b": 10 << 30}, "sections create mailboxes")
    for wrong in ("[mailbox a/b]", "[mailbox c]\nquota = 5", "[mailbox c]\nsize = 1MB"):
        scene.place.write("conf", wrong)
        checks.equal(hub.run("config", "check", path).code, 2, f"{wrong} is refused")
    scene.place.write("conf", "[mailbox b]\nquota = 2MiB\n")
    do(hub, "reload")
    checks.equal(quotas(hub), {"a": 1 << 20, "b": 2 << 20}, "a reload resizes, and deletes nothing")
    checks.equal(samples(hub)['mailbox_quota_bytes{mailbox="b"}'], 2 << 20, "the metrics")


def kept(scene, checks):
    """The sample has a row of each kind. test_mailbox.c reads its bytes."""
    hub = scene.founder()
    with tarfile.open(Path(ROOT, "tests/vectors/mailboxes-1.tar.gz")) as sample:
        sample.extractall(hub.folder)
    do(hub, "relay", "quota", "m", "64KiB")
    scene.finds(hub, "mailbox-full")
    index = Path(hub.folder, "mailboxes/data.mdb")
    index.write_bytes(os.urandom(index.stat().st_size))
    checks.that(hub.start(), "damaged mailboxes do not stop the node")
    scene.finds(hub, "mailboxes-unreadable", says="remove that directory", exits=(4,))
    checks.equal(hub.run("status").code, 0, "nor its status")


if __name__ == "__main__":
    main(lambda checks: run_scenes(checks, commands, configuration, kept))
