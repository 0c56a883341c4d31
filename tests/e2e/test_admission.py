#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests admission with meshnode: the report on guests and open tickets when a device is revoked, a
guest whose ticket is closed or was never valid, invitations made before the first sync, and the
commands that are refused to a revoked device."""

import json
import os
import pathlib
import time

from support import Place, converged, main, until


class Mesh:
    """A founder with a space "s" and a register "r". Nodes exchange bundles."""

    def __init__(self, place, checks, name):
        self.place, self.checks, self.name = place, checks, name
        self.founder = place.node(f"{name}-founder")
        self.key = self.founder.json("space", "create", "s").one()["recovery_key"]
        self.founder.run("collection", "s", "r", "--type", "register")

    def join(self, name, ticket, through=None):
        node = self.place.node(f"{self.name}-{name}")
        self.checks.equal(node.run("space", "join", ticket).code, 0, f"{name} joins")
        if through is not None:
            self.carry(node, through)
            self.carry(through, node)
        return node

    def carry(self, source, target):
        file = self.place.path("bundle")
        source.run("bundle", "create", "s", file)
        answer = target.run("bundle", "apply", file)
        os.remove(file)
        return answer

    def answer(self, maker, node=None):
        base, file = self.place.path("base"), self.place.path("answer")
        maker.run("bundle", "request", "s", base)
        result = (node or self.founder).run("bundle", "create", "s", file, "--since", base)
        self.checks.equal(os.path.exists(file), result.code == 0, "only success leaves a file")
        for path in (base, file):
            pathlib.Path(path).unlink(missing_ok=True)
        return result


def id_of(node):
    return node.json("id").one()["id"]


def invite(node, *options):
    """A new ticket, and the id of its invitation."""
    before = invitations(node)
    text = node.json("space", "invite", "s", *options).one()["ticket"]
    (new,) = invitations(node).keys() - before.keys()
    return text, new


def invitations(node):
    return {line["id"]: line for line in node.json("space", "invite", "s", "--list").lines()}


def open_tickets(node):
    return {name for name, line in invitations(node).items() if line["open"]}


def access(node, device):
    return next(line for line in node.json("access", "s").lines() if line["id"] == device)


def warned(answer):
    """The first digits of the tickets that the JSON warnings name as withdrawn."""
    messages = [json.loads(line)["warning"]["message"] for line in answer.err.splitlines()]
    return {one.split()[1] for one in messages if one.startswith("ticket ")}


def revoking(mesh):
    checks, founder = mesh.checks, mesh.founder
    shared, shared_id = invite(founder)
    _, limited_id = invite(founder, "--uses", 2)
    anna = mesh.join("anna", invite(founder, "--uses", 1)[0], founder)
    ben = mesh.join("ben", shared, founder)
    ben_id = id_of(ben)
    _, annas_id = invite(anna)
    guest = id_of(mesh.join("guest", invite(ben)[0], ben))
    mesh.carry(anna, founder)
    founder.run("access", "grant", "s", ben_id, "admin")
    mesh.carry(founder, ben)
    puppet = "ab" * 32
    ben.run("access", "grant", "s", puppet, "member")
    mesh.carry(ben, founder)

    revoke = ("access", "revoke", "s", ben_id, "--with-invited")
    before = open_tickets(founder)
    text = founder.run(*revoke, "--dry-run", "--withdraw-tickets")
    for line in (f"{puppet[:16]} would be removed from 's': admitted by {ben_id[:16]}",
                 f"{guest[:16]} would be removed from 's': invited by {ben_id[:16]}",
                 f"ticket {shared_id[:16]} would be withdrawn"):
        checks.that(line in text.out.splitlines(), line, text)
    dry = founder.json(*revoke, "--dry-run")
    checks.equal({line["id"]: (line.get("invited_by"), line.get("admitted_by"))
                  for line in dry.lines()},
                 {ben_id: (None, None), guest: (ben_id, None), puppet: (None, ben_id)}, "who goes")
    checks.equal(warned(dry), {shared_id[:16]}, "by default, only the ticket that Ben used")
    checks.equal(open_tickets(founder), before, "a dry run withdraws nothing")
    refused = anna.run("access", "revoke", "s", id_of(founder), "--dry-run")
    checks.that(refused.code == 5 and "outranks" in refused.err, "a dry run needs rank", refused)

    done = founder.json(*revoke, "--withdraw-tickets")
    checks.equal({line["ticket"] for line in done.lines() if line.get("withdrawn")},
                 {shared_id, limited_id, annas_id}, "the tickets of all issuers are withdrawn")
    checks.equal(open_tickets(founder), set(), "none stays open")
    checks.equal([access(founder, one)["reason"] for one in (ben_id, guest, puppet)],
                 ["removed"] * 3, "Ben and his guests are removed")
    checks.equal(founder.run("access", "revoke", "s", ben_id, "--dry-run").code, 1,
                 "a dry run for a removed device fails like the real command")

    _, spare_id = invite(founder)
    replaced = founder.json("access", "replace", "s", id_of(anna), "cd" * 32)
    checks.equal((replaced.code, open_tickets(founder)), (0, {spare_id}), "an unused ticket stays")
    recovered = founder.json("access", "recover", "s", "cd" * 32, "--withdraw-tickets",
                             data=mesh.key)
    checks.equal(recovered.lines()[1:], [{"ticket": spare_id, "withdrawn": True}],
                 "recover withdraws them")


def ended_tickets(mesh):
    checks, founder = mesh.checks, mesh.founder
    brief = founder.json("space", "invite", "s", "--expires", 3).one()["ticket"]
    expired = mesh.join("expired", brief)
    (expires_ms,) = (line["expires_ms"] for line in invitations(founder).values())
    anna = mesh.join("anna", invite(founder, "--uses", 1)[0], founder)

    def late_guest(name, maker):
        ticket, ticket_id = invite(maker)
        late = mesh.join(name, ticket)
        maker.run("space", "invite", "s", "--withdraw", ticket_id)
        answer = mesh.carry(late, maker)
        checks.that("withdrawn ticket" in answer.err, f"an alarm about {name}", answer)
        return id_of(late)

    checks.equal(access(founder, late_guest("revoked", founder))["reason"], "removed",
                 "an administrator's node revokes the guest")
    marked = late_guest("marked", anna)
    mesh.carry(anna, founder)
    checks.equal(access(founder, marked).get("withdrawn_ticket"), True, "a member's is marked")
    checks.that("withdrawn ticket" in founder.run("access", "s").out, "also in the text")

    until(lambda: time.time() * 1000 > expires_ms + 1, 5)
    answer = mesh.carry(expired, founder)
    checks.that("expired" in answer.err, "an alarm about the expired ticket", answer)
    checks.equal(access(founder, id_of(expired))["reason"], "invited", "which revokes nobody")


def explains(mesh, node, guest, why):
    device = id_of(guest)
    line = access(node, device)
    mesh.checks.that(line["reason"] == "closed" and why in line["words"], f"JSON: {why}", line)
    text = node.run("access", "explain", "s", device, "read")
    mesh.checks.that(text.code == 1 and why in text.out, f"explain: {why}", text)
    (row,) = (row for row in node.run("access", "s").out.splitlines() if row[:16] == device[:16])
    mesh.checks.that(why in row, f"access: {why}", row)


def holders_that_are_not_admitted(mesh):
    checks, founder = mesh.checks, mesh.founder
    hub = mesh.join("hub", invite(founder, "--role", "writer")[0], founder)
    brief, brief_id = invite(founder, "--uses", 1, "--expires", 3)
    expired = mesh.join("expired", brief)
    single = invite(founder, "--uses", 1)[0]
    ended, ended_id = invite(founder, "--uses", 1)
    founder.run("space", "invite", "s", "--withdraw", ended_id)
    mesh.carry(founder, hub)
    mesh.carry(expired, hub)
    explains(mesh, hub, mesh.join("withdrawn", ended, hub), "was withdrawn")
    second = mesh.join("second", single, hub)
    explains(mesh, hub, second, "is waiting")
    mesh.join("first", single, founder)
    mesh.carry(founder, hub)
    mesh.carry(hub, second)
    explains(mesh, hub, second, "is used up")

    again = second.run("space", "join", single)
    checks.that("already exists" in again.err, "the same ticket changes nothing", again)
    checks.equal(second.run("space", "join", invite(founder, "--uses", 1)[0]).code, 0,
                 "a new ticket replaces the used one")
    mesh.carry(second, founder)
    checks.equal(access(founder, id_of(second))["reason"], "decided", "and admits")

    checks.that(until(lambda: brief_id not in open_tickets(hub), 5), "the brief ticket expires")
    explains(mesh, hub, expired, "has expired")


def tickets_made_without_the_right(mesh):
    checks, founder = mesh.checks, mesh.founder
    ben = mesh.join("ben", invite(founder, "--role", "reader")[0])
    tickets = [invite(ben), invite(ben, "--uses", 1)]
    mesh.carry(ben, founder)
    founder.run("access", "grant", "s", id_of(ben), "member")
    mesh.carry(founder, ben)
    for number, (ticket, ticket_id) in enumerate(tickets):
        guest = mesh.join(f"guest{number}", ticket, ben)
        checks.that(ticket_id not in open_tickets(ben), "a later grant does not open the ticket")
        explains(mesh, ben, guest, "may not invite")
        refusal = guest.json("status").one()["spaces"][0]["refusal"]
        checks.that(refusal["reason"] == "inviter" and "new ticket" in refusal["message"],
                    "the guest is told to get a new one", refusal)
        checks.equal(ben.run("space", "invite", "s", "--withdraw", ticket_id).code, 0, "withdraw")
        explains(mesh, ben, guest, "was withdrawn")
        checks.equal(guest.run("space", "join", invite(ben)[0]).code, 0, "it takes a new ticket")
        mesh.carry(guest, ben)
        checks.equal(access(ben, id_of(guest))["reason"], "invited", "which admits it")


def unknown_requesters(mesh):
    checks, founder = mesh.checks, mesh.founder

    def refuses(node, says):
        refused = mesh.answer(node)
        checks.that(refused.code == 5 and says in refused.err, says, refused)

    ticket, ticket_id = invite(founder)
    joining, joined = mesh.join("joining", ticket), mesh.join("joined", ticket)
    mesh.carry(founder, joined)
    for node in joining, joined:
        checks.equal(mesh.answer(node).code, 0, "an open ticket's holder is answered")
    founder.run("space", "invite", "s", "--withdraw", ticket_id)
    for node in joining, joined:
        refuses(node, "was withdrawn")
    ben = mesh.join("ben", invite(founder)[0], founder)
    mesh.carry(ben, founder)
    first = id_of(ben)
    guest = mesh.join("guest", invite(ben)[0])
    refuses(guest, "ticket is unknown")
    for _ in range(2):
        checks.equal(ben.run("key", "rotate", "--anyway").code, 0, "ben rotates its key")
    checks.equal(mesh.answer(ben).code, 0, "a member's later key is answered")
    founder.run("access", "revoke", "s", first)
    refuses(ben, f"{first[:16]}, which was removed")


def removed_device(mesh):
    checks, founder, answer = mesh.checks, mesh.founder, mesh.answer
    ben = mesh.join("ben", invite(founder, "--uses", 1)[0])
    checks.equal(answer(ben).code, 0, "a joining device's request is answered")
    mesh.carry(ben, founder)
    mesh.carry(founder, ben)
    founder.run("access", "revoke", "s", id_of(ben))
    refused = answer(ben)
    checks.that(refused.code == 5 and f"{id_of(ben)[:16]}, which was removed" in refused.err,
                "a removed device's is not", refused)
    mesh.carry(founder, ben)
    checks.equal(answer(ben, ben).code, 0, "its own bundle is still a base for it")
    refused = ben.run("space", "invite", "s")
    checks.that(refused.code == 5 and "was removed" in refused.err, "it cannot invite", refused)
    refused = ben.run("access", "grant", "s", id_of(founder), "reader")
    checks.that(refused.code == 5 and "removed it" in refused.err, "nor grant", refused)
    refused = ben.run("space", "join", invite(founder)[0])
    checks.that(refused.code == 5 and "administrator" in refused.err, "nor join again", refused)
    founder.run("access", "grant", "s", id_of(ben), "reader")
    checks.equal(answer(ben).code, 0, "a reinstated device's request is answered")


def before_the_first_sync(mesh):
    """Carl only ever dials Ben, who meets the founder later."""
    checks, founder = mesh.checks, mesh.founder
    founder.run("put", "s", "r", "founder", "1")
    ben = mesh.join("ben", invite(founder)[0])
    checks.that(ben.start(), "Ben runs")
    ticket = invite(ben)[0]
    other = mesh.place.node("other")
    other.run("space", "create", "s")
    checks.that(other.run("space", "join", ticket).code != 0, "a join under a taken name fails")
    addresses = pathlib.Path(other.folder, "addresses.txt")
    checks.that(not addresses.exists() or ben.address() not in addresses.read_text(),
                "and leaves no peer behind")
    carl = mesh.join("carl", ticket)
    carl.run("collection", "s", "r", "--type", "register")
    carl.run("put", "s", "r", "carl", "1")
    checks.that(carl.start(extra=("--exchange", "none")), "Carl runs")
    checks.that(until(lambda: ben.run("get", "s", "r", "carl").code == 0, 20),
                "Ben reads what his guest wrote")
    checks.that(founder.start(peers=(ben.address(),), extra=("--exchange", "none")), "founder runs")
    checks.that(converged((founder, ben, carl), "s"), "all three converge")
    checks.equal(carl.run("scan", "s", "r").out, "carl\t1\nfounder\t1\n", "on both values")


def test(checks):
    with Place("admission") as place:
        for part in (revoking, ended_tickets, holders_that_are_not_admitted,
                     tickets_made_without_the_right, removed_device, unknown_requesters,
                     before_the_first_sync):
            part(Mesh(place, checks, part.__name__))


if __name__ == "__main__":
    main(test)
