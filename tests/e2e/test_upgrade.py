#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests upgrading a space written by release 0.1, on running nodes. Tickets issued before and after
the upgrade must admit devices, which can then set their names and be revoked."""

from support import Place, Shapes, converged, main, until
from test_access import Mesh
from test_old_stores import DEVICE, KEPT, opened, values


def names(node):
    return {line["id"]: line.get("name") for line in node.json("access", "notes").lines()}


def name_devices(mesh, founder, ben):
    checks = mesh.checks
    mesh.ask("access-name", founder, "access", "name", "notes", "office")
    mesh.ask("access-name", ben, "access", "name", "notes", "Ben's téléphone")
    wanted = {DEVICE: "office", mesh.ids[ben]: "Ben's téléphone"}
    checks.that(until(lambda: names(founder) == names(ben) == wanted, 20), "all know the names")
    for name in ("x" * 65, "two\nlines", "\x1b[2J", "\u202egpj.exe"):
        checks.equal(ben.run("access", "name", "notes", name).code, 2, f"the name {name!r}")
    ben.run("put", "notes", "words", "by", "ben")
    checks.equal(ben.json("history", "notes", "words", "by").one().get("device_name"),
                 "Ben's téléphone", "history names the device")


def upgrade(mesh, founder, ben):
    checks = mesh.checks
    mesh.refused(founder, "space upgrade", "access", "revoke", "notes", mesh.ids[ben])
    mesh.refused(ben, f"only {DEVICE[:16]} (office) can upgrade", "space", "upgrade", "notes")
    checks.equal(mesh.ask("space-upgrade", founder, "space", "upgrade", "notes", "--dry-run"),
                 {"too_old": [], "away": [], "space_version": 1}, "a dry run")
    checks.that(converged([founder, ben], "notes"), "both have the same")
    ben.stop()
    ben.run("put", "notes", "words", "meanwhile", "counts")
    checks.that(until(lambda: mesh.ids[ben][:16] + " (Ben's téléphone) is not connected" in
                      founder.run("space", "upgrade", "notes", "--dry-run").out, 20),
                "who is away is named")
    for _ in range(2):
        checks.equal(mesh.ask("space-upgrade", founder, "space", "upgrade", "notes"),
                     {"too_old": [], "away": [mesh.ids[ben]], "space_version": 2}, "the upgrade")
    ben.start(peers=(founder.address(),))
    checks.that(converged([founder, ben], "notes"), "both have the same again")
    checks.equal(ben.json("space", "info", "notes").one()["space_version"], 2, "Ben has followed")
    checks.equal(founder.run("get", "notes", "words", "meanwhile").out, "counts\n", "nothing lost")


def withdraw(mesh, founder, ticket):
    """Who was removed may have kept a ticket from before."""
    for line in founder.json("space", "invite", "notes", "--list").lines():
        if line["open"]:
            mesh.ask("space-withdraw", founder, "space", "invite", "notes", "--withdraw",
                     line["id"])

    def refusals():
        with open(founder.log, encoding="utf-8") as log:
            return log.read().count("a newcomer is not let into")
    earlier = refusals()
    again = mesh.node("ben-again", ticket, (founder.address(),))
    mesh.checks.that(until(lambda: refusals() > earlier, 20), "an ended ticket lets nobody in")
    mesh.checks.equal(again.run("get", "notes", "words", "hello").code, 1, "and gives no data")


def test(checks):
    with Place("upgrade") as place:
        mesh = Mesh(checks, Shapes(), place)
        founder = opened(place, KEPT)
        checks.that(founder.start(), "the founder runs")
        peers = (founder.address(),)
        before = founder.run("space", "invite", "notes").out
        ben = mesh.node("ben", before, peers)
        name_devices(mesh, founder, ben)
        upgrade(mesh, founder, ben)

        after = founder.run("space", "invite", "notes", "--uses", "1", "--role", "reader").out
        carl, dora = mesh.node("carl", before, peers), mesh.node("dora", after, peers)
        checks.that(until(lambda: dora.json("space", "info", "notes").one()["joined"], 20),
                    "Dora is let in")
        mesh.refused(dora, "you may not write", "put", "notes", "words", "by", "dora")
        mesh.ask("access-name", dora, "access", "name", "notes", "a reader")
        mesh.ask("access-revoke", founder, "access", "revoke", "notes", mesh.ids[ben])
        checks.that(until(lambda: ben.run("access", "explain", "notes", mesh.ids[ben], "read").code
                          == 1, 20), "Ben hears of it")
        mesh.refused(ben, f"by {DEVICE[:16]} (office) on", "put", "notes", "words", "by", "him")
        mesh.refused(ben, "was removed", "access", "name", "notes", "office")
        checks.that(converged([founder, carl, dora], "notes"), "the others agree")
        checks.equal(names(carl)[mesh.ids[dora]], "a reader", "a reader has a name, too")
        for node in (founder, carl, dora):
            values(checks, node)
            checks.equal(node.run("verify", "notes").code, 0, "verify")
        withdraw(mesh, founder, before)
        checks.equal(founder.run("space", "compact", "notes").code, 0, "it can be compacted")


if __name__ == "__main__":
    main(test)
