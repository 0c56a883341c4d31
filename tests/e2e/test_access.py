#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests access control in a version 2 space on running nodes. A revoked device gets no new data,
and all other nodes exclude its later writes. A single-use ticket admits one device, a reader cannot
write, and the recovery key replaces a lost founder."""

from support import VERSION_1, Place, Shapes, converged, main, until


class Mesh:
    """A space of version 2, and nodes in it that find each other by the addresses of the first."""

    def __init__(self, checks, shapes, place):
        self.checks = checks
        self.shapes = shapes
        self.place = place
        self.ids = {}

    def ask(self, shape, node, *words, **more):
        """A command with --json that must succeed; its only line."""
        answer = node.json(*words, **more)
        what = " ".join(map(str, words))
        if self.checks.that(answer.code == 0, what, answer):
            for line in answer.lines():
                self.checks.equal(self.shapes.wrong(shape, line), "", f"the form of {what}")
        return answer.one()

    def refused(self, node, says, *words, **more):
        answer = node.json(*words, **more)
        return self.checks.that(answer.code == 5 and says in answer.error().get("message", ""),
                                f"{' '.join(map(str, words))} is refused: {says}", answer)

    def node(self, name, ticket=None, peers=()):
        """A running node, which joins when it has a ticket."""
        node = self.place.node(name)
        if ticket is not None:
            self.ask("space-create", node, "space", "join", "-", data=ticket)
        else:
            node.run("init")
        self.ids[node] = node.json("id").one()["id"]
        self.checks.that(node.start(peers=peers), f"{name} runs")
        return node

    def ticket(self, node, *options):
        return self.ask("space-invite", node, "space", "invite", "shop", *options).get("ticket", "")


def value(node, key):
    return node.run("get", "shop", "r", key).out.strip()


def has(node, key, wanted, seconds=20):
    return until(lambda: value(node, key) == wanted, seconds)


def found(mesh):
    """A founder, its recovery key, and a collection."""
    founder = mesh.node("founder")
    made = mesh.ask("space-create", founder, "space", "create", "shop", "--version", "2")
    founder.run("collection", "shop", "r", "--type", "register")
    founder.run("put", "shop", "r", "first", "1")
    return founder, made.get("recovery_key", "")


def removal(mesh, founder):
    """Ben is removed while he and Carl are away. Carl gets what Ben writes afterwards."""
    checks = mesh.checks
    anna = mesh.node("anna", mesh.ticket(founder))
    ben = mesh.node("ben", mesh.ticket(founder))
    carl = mesh.node("carl", mesh.ticket(founder))
    for node in (anna, ben, carl):
        checks.that(has(node, "first", "1"), "all have what was there")
    ben.run("put", "shop", "r", "before", "counts")
    for node in (founder, anna, carl):
        checks.that(has(node, "before", "counts"), "what Ben writes in time is everywhere")
    ben.stop()
    carl.stop()
    dry = mesh.ask("access-revoke", founder, "access", "revoke", "shop", mesh.ids[ben], "--dry-run")
    checks.equal(dry, {"id": mesh.ids[ben], "removed": False}, "a dry run says who would go")
    mesh.ask("access-revoke", founder, "access", "revoke", "shop", mesh.ids[ben])
    founder.run("put", "shop", "r", "secret", "not for Ben")
    checks.that(has(anna, "secret", "not for Ben"), "the others go on")
    ben.run("put", "shop", "r", "after", "counts nowhere")
    ben.run("put", "shop", "r", "before", "changed")
    # Carl meets Ben first, who brings his changes in, and then the others.
    alone = ("--no-remember", "--exchange", "none")
    checks.that(ben.start(extra=alone), "Ben runs again")
    checks.that(carl.start(peers=(ben.address(),), extra=alone), "Carl runs again")
    checks.that(has(carl, "after", "counts nowhere"), "who does not know of the removal takes them")
    carl.run("peer", "add", founder.address())
    checks.that(converged((founder, anna, carl), "shop"), "all that are in agree")
    for node in (founder, anna, carl):
        checks.equal((value(node, "after"), value(node, "before")), ("", "counts"),
                     "what Ben wrote after his removal counts nowhere")
    checks.equal(value(ben, "secret"), "", "Ben gets no new data")
    checks.that(until(lambda: ben.run("put", "shop", "r", "k", "v").code == 5, 20),
                "Ben hears why")
    mesh.refused(ben, "was removed from", "put", "shop", "r", "k", "v")
    mesh.ask("access-log", founder, "access", "log", "shop")
    log = founder.run("access", "log", "shop").out
    checks.that(f"{mesh.ids[founder][:16]} removed {mesh.ids[ben][:16]}" in log, "the log", log)
    mesh.ask("access-grant", founder, "access", "grant", "shop", mesh.ids[ben], "member")
    for node in (founder, anna, carl):
        checks.that(has(node, "after", "counts nowhere"), "taken back, he counts again")
    return anna, carl


def tickets(mesh, founder):
    """A ticket for one device lets in one, and a reader cannot write."""
    checks = mesh.checks
    ticket = mesh.ticket(founder, "--uses", "1", "--role", "reader")
    dora = mesh.node("dora", ticket)
    checks.that(has(dora, "first", "1"), "the first comes in")
    checks.that(until(lambda: dora.json("space", "info", "shop").one().get("joined"), 20),
                "and is let in")
    mesh.refused(dora, "may not write", "put", "shop", "r", "k", "v")
    late = mesh.node("late", ticket)
    checks.that(not has(late, "first", "1", 6), "the second does not")
    listed = [line for line in founder.json("space", "invite", "shop", "--list").lines()
              if line["uses"] == 1]
    wrong = [mesh.shapes.wrong("space-invites", line) for line in listed]
    checks.equal(wrong, [""], "the form of the list")
    checks.equal([(line["used"], line["open"]) for line in listed], [(1, False)], "it is used up")
    plain = [line["id"] for line in founder.json("space", "invite", "shop", "--list").lines()
             if line["uses"] is None and line["open"]]
    mesh.ask("space-withdraw", founder, "space", "invite", "shop", "--withdraw", plain[0])
    still = [line["id"] for line in founder.json("space", "invite", "shop", "--list").lines()
             if line["uses"] is None and line["open"]]
    checks.equal(still, plain[1:], "a withdrawn ticket is closed")


def recovery(mesh, founder, key, anna, carl):
    """The founder is lost, and Anna takes its place with the key on paper."""
    checks = mesh.checks
    mesh.refused(anna, "no administrator", "access", "revoke", "shop", mesh.ids[carl])
    founder.kill()
    done = mesh.ask("access-replace", anna, "access", "recover", "shop", mesh.ids[founder],
                    data=key.upper().replace("-", " ") + "\n")
    checks.equal((done.get("id"), done.get("removed")), (mesh.ids[anna], mesh.ids[founder]),
                 "Anna in the place of the founder")
    mesh.ask("access-grant", anna, "access", "grant", "shop", mesh.ids[carl], "admin", "--level", 2)
    carl.run("peer", "add", anna.address())

    def mentions(node):  # Earlier decisions name Carl too.
        return node.json("access", "log", "shop").out.count(mesh.ids[carl])

    checks.that(until(lambda: mentions(carl) >= mentions(anna), 20), "Carl hears of it")
    mesh.refused(carl, "administrator of level 1", "access", "revoke", "shop", mesh.ids[anna])


def first_version(mesh, founder):
    """In a space of version 1 nobody can be removed, and the commands say so."""
    founder.run("space", "create", "old", "--version", VERSION_1)
    other = "ab" * 32
    for words in (("access", "revoke", "old", other), ("access", "grant", "old", other, "reader"),
                  ("space", "invite", "old", "--uses", "1")):
        mesh.refused(founder, "version 1", *words)
    answer = founder.run("space", "invite", "old")
    mesh.checks.that(answer.out.startswith("mst1"), "tickets are what they were", answer)


def usual(mesh, founder):
    """Without options a space has an administrator, and members keep all that they could do."""
    checks = mesh.checks
    made = mesh.ask("space-create", founder, "space", "create", "usual")
    checks.that(made.get("recovery_key", "").startswith("msr1"), "it has a recovery key", made)
    founder.run("collection", "usual", "notes", "--type", "register")
    eve = mesh.place.node("eve")
    eve.run("init")
    checks.that(eve.start(), "it runs")
    eve.run("space", "join", "-", data=founder.run("space", "invite", "usual").out)
    checks.that(converged((founder, eve), "usual", 30), "a member is in")
    info = eve.json("space", "info", "usual").one()
    checks.equal((info["space_version"], info["members"]), (4, 2), "version 4, and two devices")
    for value in ("one", "two", "three"):
        eve.run("put", "usual", "notes", "k", value)
    checks.equal(eve.run("collection", "usual", "notes", "--ttl", "1y").code, 0, "a policy")
    checks.that(converged((founder, eve), "usual", 30), "which counts at the founder, too")
    checks.that(until(lambda: eve.json("space", "compact", "usual").one()["changes"] > 0, 30),
                "it can be compacted")
    device = eve.json("id").one()["id"]
    checks.equal(founder.run("access", "grant", "usual", device, "writer").code, 0, "fewer rights")
    checks.that(converged((founder, eve), "usual", 30), "which arrive")
    mesh.refused(eve, "administrator", "collection", "usual", "notes", "--ttl", "2y")


def test(checks):
    with Place("access") as place:
        mesh = Mesh(checks, Shapes(), place)
        founder, key = found(mesh)
        first_version(mesh, founder)
        usual(mesh, founder)
        anna, carl = removal(mesh, founder)
        tickets(mesh, founder)
        recovery(mesh, founder, key, anna, carl)
        forms = {name for name in mesh.shapes.shapes if name.startswith("access-")}
        forms |= {"space-invites", "space-withdraw"}
        checks.equal(forms - mesh.shapes.used, {"access-explain", "access-name"},
                     "forms of output_samples.txt not seen")


if __name__ == "__main__":
    main(test)
