#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests on running nodes that both sides report a refused session with its reason, that the refusal
ends without a restart once its cause is gone, and that a joining node does not serve a revoked
device."""

import sys
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor

from support import Checks, Place, converged, until

SECONDS = 25
QUICK = ("--timeout", "0.05")


class Scene:
    """A founder with the space "s", and helpers that count their checks."""

    lock = threading.Lock()

    def __init__(self, checks, place, name):
        self.checks, self.place, self.name = checks, place, name
        self.founder = place.node("founder")
        self.do(self.founder, "space", "create", "s")
        self.do(self.founder, "collection", "s", "c", "--type", "register")

    def that(self, holds, what, detail=""):
        with self.lock:
            return self.checks.that(holds, f"{self.name}: {what}", detail)

    def do(self, node, *words):
        answer = node.json(*words)
        self.that(answer.code == 0, " ".join(words[:2]), answer)
        return answer.one()

    def ticket(self, *options, by=None):
        return self.do(by or self.founder, "space", "invite", "s", *options)["ticket"]

    def join(self, name, ticket):
        node = self.place.node(name)
        self.do(node, "space", "join", ticket)
        return node

    def carry(self, source, target):
        path = self.place.path(f"bundle-{self.checks.passed}-{id(source)}-{id(target)}")
        self.do(source, "bundle", "create", "s", path)
        self.do(target, "bundle", "apply", path)

    def member(self, name, *options, by=None):
        node = self.join(name, self.ticket(*options, by=by))
        self.carry(node, by or self.founder)
        self.carry(by or self.founder, node)
        return node

    def start(self, node, *peers):
        self.that(node.start(peers=[peer.address() for peer in peers]), "a node starts")

    def id(self, node):
        return self.do(node, "id")["id"]

    def refuses(self, node, direction, reason):
        """Waits until `peers` shows the refusal, for a peer that is not shown as live."""
        def shown():
            return any((one["space"], one["direction"], one["reason"]) == ("s", direction, reason)
                       for peer in node.json("peers").lines() if peer["state"] == "refused"
                       for one in peer.get("refusals", []))
        self.that(until(shown, SECONDS), f"peers shows {direction} {reason}", node.run("peers").out)

    def knows(self, node, reason):
        def known():
            return node.json("status").one()["spaces"][0].get("refusal", {}).get("reason")
        self.that(until(lambda: known() == reason, SECONDS), f"status says {reason}", known())

    def says(self, node, code, text, *words):
        answer = node.run(*words)
        self.that(answer.code == code and text in answer.out + answer.err,
                  f"{words[0]} says {text!r}", answer)

    def explains(self, node, reason, text):
        """The device gives the reason in status, waits and writes, also after a restart."""
        self.knows(node, reason)
        self.says(node, 0, text, "status")
        self.says(node, 1, text, "wait", "s", "--peers", "1", *QUICK)
        self.says(node, 1, text, "put", "s", "c", "k", "v")
        self.do(node, "collection", "s", "own", "--type", "register")
        self.says(node, 1, text, "put", "s", "own", "k", "v", "--ack", "1", *QUICK)
        node.kill()
        self.says(node, 0, text, "status")
        self.says(node, 0, text, "put", "s", "own", "k", "w")
        passing = reason == "ticket-unknown"  # A later sync may succeed.
        self.says(node, 1 if passing else 5, text, "sync", *QUICK)

    def syncs(self, *nodes):
        self.that(converged(nodes, "s", SECONDS), "the nodes converge",
                  [node.run("peers").out for node in nodes])
        for node in nodes:
            self.knows(node, None)


def hub_admitted_later(scene, *options):
    """An edge reaches a new hub whose ticket it does not know."""
    edge = scene.member("edge")
    hub = scene.join("hub", scene.ticket(*options))
    scene.start(hub)
    scene.start(edge, hub)
    scene.refuses(edge, "here", "ticket-unknown")
    scene.refuses(hub, "by-peer", "ticket-unknown")
    scene.refuses(edge, "by-peer", "still-joining")
    scene.says(edge, 0, 'refuses the peer in "s": its ticket is unknown', "peers")
    scene.do(edge, "put", "s", "c", "k", "v")
    scene.start(scene.founder, hub)
    scene.syncs(scene.founder, hub, edge)


def hub_with_a_limited_ticket(scene):
    hub_admitted_later(scene, "--uses", "1")


def guest_brings_the_record_of_its_ticket(scene):
    """Only the guest can tell the member of the ticket."""
    member = scene.member("member")
    guest = scene.join("guest", scene.ticket("--uses", "1"))
    scene.carry(scene.founder, guest)
    scene.knows(guest, "pending")
    scene.do(member, "put", "s", "c", "k", "v")
    scene.start(member)
    scene.start(guest, member)
    scene.that(until(lambda: guest.run("get", "s", "c", "k").code == 0, SECONDS), "it is served")


def ticket_becomes_known(scene):
    member = scene.member("member")
    guest = scene.join("guest", scene.ticket())
    scene.knows(guest, "not-synced")
    scene.start(member)
    scene.start(guest, member)
    scene.explains(guest, "ticket-unknown", "its ticket is unknown")
    scene.start(guest, member)
    scene.refuses(member, "here", "ticket-unknown")
    scene.carry(scene.founder, member)
    scene.syncs(member, guest)


def used_up_ticket(scene):
    ticket = scene.ticket("--uses", "1")
    scene.carry(scene.join("first", ticket), scene.founder)
    second = scene.join("second", ticket)
    scene.start(scene.founder)
    scene.start(second, scene.founder)
    scene.refuses(scene.founder, "here", "ticket-used-up")
    scene.explains(second, "ticket-used-up", "its ticket is used up")
    follow_the_advice(scene, second)


def follow_the_advice(scene, guest):
    scene.start(guest, scene.founder)
    scene.do(guest, "space", "leave", "s")
    scene.do(guest, "space", "join", scene.ticket())
    scene.syncs(scene.founder, guest)


def withdrawn_ticket(scene):
    ticket = scene.ticket()
    listed = scene.do(scene.founder, "space", "invite", "s", "--list")
    scene.do(scene.founder, "space", "invite", "s", "--withdraw", listed["id"])
    guest = scene.join("guest", ticket)
    scene.start(scene.founder)
    scene.start(guest, scene.founder)
    scene.explains(guest, "ticket-withdrawn", "its ticket was withdrawn")
    follow_the_advice(scene, guest)


def expired_ticket(scene):
    guest = scene.join("guest", scene.ticket("--expires", "2s"))
    scene.start(scene.founder)
    until(lambda: not scene.founder.json("space", "invite", "s", "--list").one()["open"], SECONDS)
    scene.start(guest, scene.founder)
    scene.explains(guest, "ticket-expired", "its ticket has expired")
    follow_the_advice(scene, guest)


def inviter_was_removed(scene):
    inviter = scene.member("inviter")
    guest = scene.join("guest", scene.ticket(by=inviter))
    scene.carry(inviter, scene.founder)
    scene.do(scene.founder, "access", "revoke", "s", scene.id(inviter))
    scene.start(scene.founder)
    scene.start(guest, scene.founder)
    scene.explains(guest, "inviter", "may not invite")


def joining_node_and_removed_device(scene):
    removed = scene.member("removed", "--uses", "1")
    scene.do(scene.founder, "access", "revoke", "s", scene.id(removed))
    scene.do(scene.founder, "put", "s", "c", "secret", "v")
    newcomer = scene.join("newcomer", scene.ticket("--uses", "1"))
    scene.carry(scene.founder, newcomer)
    scene.start(newcomer)
    scene.start(removed, newcomer)
    scene.refuses(newcomer, "here", "removed")
    scene.knows(removed, "removed")
    scene.says(removed, 5, "was removed from", "put", "s", "c", "k", "v")
    scene.that(removed.run("get", "s", "c", "secret").code == 1, "the removed device gets nothing")
    scene.start(scene.founder, newcomer)
    scene.do(scene.founder, "access", "grant", "s", scene.id(removed), "member")
    scene.syncs(scene.founder, newcomer, removed)


def alarm_names_its_reason(scene):
    removed = scene.member("removed")
    scene.start(scene.founder)
    scene.that(removed.start(peers=[scene.founder.address()], extra=["-v"]), "a node starts")
    scene.syncs(scene.founder, removed)
    scene.do(scene.founder, "access", "revoke", "s", scene.id(removed))

    def logged():
        with open(removed.log, encoding="utf-8") as log:
            return "alarm: this device is not in" in log.read()
    scene.that(until(logged, SECONDS), "the log gives the reason for the alarm")


def metered_newcomer(scene):
    """The newcomer can verify the member only by what that member sends it."""
    member = scene.member("member")
    guest = scene.join("guest", scene.ticket(by=member))
    scene.start(member)
    scene.do(guest, "sync", "--peer", member.address())
    scene.that(converged((member, guest), "s", 1), "one round syncs both")


def lacks_everything(scene, *guests):
    for guest in guests:
        scene.that(guest.run("get", "s", "c", "k").code == 1, "a pending device gets nothing")


def limited_ticket_through_a_hub(scene, role="writer"):
    """The hub cannot admit. It learns of the ticket while the holders are connected."""
    hub = scene.member("hub", "--role", role)
    scene.do(scene.founder, "put", "s", "c", "k", "v")
    ticket = scene.ticket("--uses", "1")
    guests = [scene.join(name, ticket) for name in ("one", "two")]
    scene.start(hub)
    scene.start(guests[0], hub)
    scene.refuses(hub, "here", "ticket-unknown")
    scene.carry(scene.founder, hub)
    scene.start(guests[1], hub)
    for guest in guests:
        scene.refuses(guest, "by-peer", "pending")
        scene.knows(guest, "pending")
        with open(guest.log, encoding="utf-8") as log:
            scene.that("waiting for a member" not in log.read(), "the wait causes no warning")
    scene.do(guests[1], "collection", "s", "own", "--type", "register")
    scene.says(guests[1], 1, "waiting for a member", "put", "s", "own", "k", "v",
               "--ack", "1", *QUICK)
    lacks_everything(scene, *guests)
    guests[1].kill()
    records = [scene.id(guest)[:16] for guest in guests]
    scene.that(until(lambda: all(one in hub.run("access", "s").out for one in records), SECONDS),
               "the hub has both member records", hub.run("access", "s"))
    scene.carry(hub, scene.founder)
    scene.carry(scene.founder, hub)
    scene.start(guests[1], hub)

    def served():
        return [guest.run("get", "s", "c", "k").code == 0 for guest in guests]
    scene.that(until(lambda: any(served()), SECONDS), "the admitted device is served")
    loser = guests[served().index(False)]
    scene.knows(loser, "ticket-used-up")
    lacks_everything(scene, loser)


def limited_ticket_through_a_reader(scene):
    limited_ticket_through_a_hub(scene, "reader")


def second_ticket_through_a_hub(scene):
    """The member record for the second ticket is not in the device's first change."""
    hub = scene.member("hub", "--role", "reader")
    first = scene.ticket("--uses", "1")
    scene.carry(scene.join("other", first), scene.founder)
    guest = scene.join("guest", first)
    scene.do(guest, "space", "leave", "s")
    scene.knows(guest, "left")
    scene.do(guest, "space", "join", scene.ticket("--uses", "1"))
    scene.start(hub)
    scene.start(scene.founder, hub)
    scene.that(converged((hub, scene.founder), "s", SECONDS), "the hub knows the ticket")
    scene.that(until(lambda: guest.run("sync", "--peer", hub.address()).code == 0 and
                     converged((hub, guest), "s", 0.1), SECONDS), "rounds admit the device")


def pending_ticket_expires(scene):
    hub = scene.member("hub", "--role", "writer")
    scene.do(scene.founder, "put", "s", "c", "k", "v")
    scene.start(hub)
    guest = scene.join("guest", scene.ticket("--uses", "1", "--expires", "3s"))
    scene.carry(scene.founder, hub)
    scene.start(guest, hub)
    scene.refuses(hub, "here", "ticket-expired")
    lacks_everything(scene, guest)


def grant_ends_with_the_ticket(scene):
    """An unsynced inviter can serve its guest only on the strength of the ticket."""
    inviter = scene.join("inviter", scene.ticket())
    scene.start(inviter)
    guest = scene.join("guest", scene.ticket("--expires", "3s", by=inviter))
    scene.start(guest, inviter)
    scene.refuses(inviter, "here", "ticket-expired")


def refused_holder_serves_no_other(scene):
    """The first holder has a copy from before the withdrawal, of which it has only been told."""
    scene.do(scene.founder, "put", "s", "c", "k", "v")
    ticket = scene.ticket("--uses", "2")
    first, second = scene.join("first", ticket), scene.join("second", ticket)
    scene.carry(scene.founder, first)
    listed = scene.do(scene.founder, "space", "invite", "s", "--list")
    scene.do(scene.founder, "space", "invite", "s", "--withdraw", listed["id"])
    scene.start(scene.founder)
    scene.start(first, scene.founder)
    scene.knows(first, "ticket-withdrawn")
    scene.founder.kill()
    scene.start(second, first)
    scene.refuses(first, "here", "ticket-withdrawn")
    lacks_everything(scene, second)


def limited_guest_of_an_unsynced_inviter(scene):
    inviter = scene.join("inviter", scene.ticket())
    guest = scene.join("guest", scene.ticket("--uses", "1", by=inviter))
    scene.start(inviter)
    scene.start(guest, inviter)
    scene.refuses(inviter, "here", "pending")
    scene.refuses(guest, "by-peer", "pending")
    scene.start(scene.founder, inviter)
    scene.syncs(scene.founder, inviter, guest)
    scene.do(guest, "space", "leave", "s")
    scene.says(guest, 0, 'has left "s"', "status")
    scene.says(guest, 5, 'has left "s"', "wait", "s", "--peers", "3", *QUICK)


def guest_cannot_verify_its_inviter(scene):
    inviter = scene.join("inviter", scene.ticket())
    guest = scene.join("guest", scene.ticket(by=inviter))
    scene.start(inviter)
    scene.start(guest, inviter)
    scene.that(until(lambda: "must first sync with a member" in guest.run("peers").out, SECONDS),
               "peers says why nothing arrives", guest.run("peers"))
    scene.start(scene.founder, inviter)
    scene.syncs(scene.founder, inviter, guest)
    scene.that("refuses" not in guest.run("peers").out, "and stops saying it")


def no_common_space(scene):
    stranger = scene.place.node("stranger")
    scene.do(stranger, "space", "create", "other")
    scene.start(scene.founder)
    scene.start(stranger, scene.founder)
    scene.that(until(lambda: "no space in common" in stranger.run("peers").out, SECONDS),
               "peers says why")
    scene.that(stranger.json("peers").one()["error"]["message"] == "no space in common", "in JSON")


STORIES = (expired_ticket, hub_admitted_later, hub_with_a_limited_ticket,
           guest_brings_the_record_of_its_ticket, ticket_becomes_known, used_up_ticket,
           withdrawn_ticket, inviter_was_removed, joining_node_and_removed_device, metered_newcomer,
           limited_ticket_through_a_hub, limited_ticket_through_a_reader,
           second_ticket_through_a_hub, pending_ticket_expires, grant_ends_with_the_ticket,
           refused_holder_serves_no_other, alarm_names_its_reason,
           limited_guest_of_an_unsynced_inviter, guest_cannot_verify_its_inviter, no_common_space)


def main():
    checks = Checks()

    def play(story):
        with Place("sessions") as place:
            scene = Scene(checks, place, story.__name__)
            try:
                story(scene)
            except (KeyError, IndexError):
                scene.that(False, "the scenario ends", traceback.format_exc())

    chosen = [story for story in STORIES if story.__name__ in sys.argv[1:] or not sys.argv[1:]]
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(play, chosen))
    return checks.end()


if __name__ == "__main__":
    sys.exit(main())
