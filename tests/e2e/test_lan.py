#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests LAN discovery between node processes. Nodes without configured addresses must find each
other by beacons, a node without the space must find no peer, and a wrong group or interface must be
reported. In network namespaces, also tests IPv6-only discovery and listening on a single
interface."""

import os
import random
import time

from network_namespaces import Networks, again, inside, run
from support import Place, converged, digests, main, until

NAMES = ("a", "b", "c")


def group_of_its_own():
    """A port that is shared by all who look: whoever else takes it only hears noise."""
    return f"239.255.77.83:{random.Random(os.getpid()).randrange(20000, 30000)}"


def sessions(node):
    peers = node.json("peers").lines()
    return sum(1 for peer in peers if peer.get("state") in ("syncing", "live"))


def found(checks, nodes):
    first = nodes["a"]
    checks.equal(first.run("space", "create", "home").code, 0, "the space is founded")
    first.run("collection", "home", "notes", "--type", "register")
    ticket = first.json("space", "invite", "home").one().get("ticket", "")
    for name in NAMES[1:]:
        nodes[name].run("init")
        joined = nodes[name].run("space", "join", "-", data=ticket + "\n")
        checks.equal(joined.code, 0, f"{name} joins")


def nobody_remembered(checks, place):
    """A node finds the peers of its last run again, unless it is told not to."""
    there, node = place.node("there"), place.node("again")
    there.run("init")
    node.run("init")
    checks.that(there.start() and node.start(peers=(there.address(),)), "two nodes")
    checks.that(until(lambda: sessions(node) == 1, 20), "that meet")
    node.stop()
    checks.that(node.start() and until(lambda: sessions(node) == 1, 20), "they meet again")
    node.stop()
    for _ in range(2):  # It has forgotten them for good.
        checks.that(node.start(extra=("--no-remember", "--exchange", "none")), "it runs")
        checks.equal(node.json("peers").lines(), [], "and knows nobody")
        node.stop()
    with open(os.path.join(node.folder, "addresses.txt"), encoding="utf-8") as file:
        checks.that("peer " not in file.read(), "nor does its folder")
    checks.equal(node.run("run", "--exchange", "some").code, 2, "a wrong word")


def by_ipv6(checks):
    """Two networks joined by a bridge, on which nobody has any address but the links' own."""
    with Place("lan6") as place, Networks() as networks:
        nodes = {name: place.node(name) for name in NAMES}
        found(checks, nodes)
        run("ip link add name both type bridge")
        run("ip link set both up")
        for name, node in nodes.items():
            node.within = networks.add("lan" + name)
            run(f"ip link set lan{name} master both")
            by = ("lana0" if name == "a" else "all",)  # By name, or as found.
            checks.that(node.start(listen=("[::]:7001",), extra=("--lan", *by)), f"{name} runs")
        checks.that(until(lambda: all(sessions(node) == 2 for node in nodes.values()), 30),
                    "each is in session with both others", [node.json("peers") for node in
                                                            nodes.values()])
        peers = [peer["address"] for node in nodes.values() for peer in node.json("peers").lines()]
        checks.that(peers and all(peer.startswith("[fe80::") and "0]:" in peer for peer in peers),
                    "at addresses of the link", peers)
        checks.equal(nodes["a"].run("put", "home", "notes", "k", "v").code, 0, "a put")
        checks.that(converged(list(nodes.values()), "home"), "they agree")
        for node in nodes.values():
            checks.equal(node.stop(), 0, "it ends in order")


def by_one_interface(checks):
    """Two networks. What a neighbour on this machine joined in the other one is not heard."""
    with Place("lan1") as place, Networks() as networks:
        nodes = {name: place.node(name) for name in NAMES}
        found(checks, nodes)
        for number in (1, 2):
            there = networks.add(f"net{number}")
            run(f"ip addr add 10.7.{number}.1/24 dev net{number}")
            run(f"ip addr add 10.7.{number}.2/24 dev net{number}0", there)
            nodes["c"].within = there  # Of the second.
        for name, way in (("c", "all"), ("b", "all"), ("a", "net1")):
            checks.that(nodes[name].start(listen=("0.0.0.0:0",), extra=(
                "--lan", way, "--exchange", "none")), f"{name} runs")
        checks.that(until(lambda: sessions(nodes["b"]) == 2, 30), "b hears both networks")
        time.sleep(3)  # Three rounds of beacons at least, as long as somebody is missing.
        peers = [peer["address"] for peer in nodes["a"].json("peers").lines()]
        checks.that(peers and not any(peer.startswith("10.7.2.") for peer in peers),
                    "a hears its own network alone", peers)
        for node in nodes.values():
            node.stop()


def test(checks):
    if inside():
        by_ipv6(checks)
        by_one_interface(checks)
        return
    group = group_of_its_own()
    look = ("--lan", "127.0.0.1", "--lan-group", group)
    with Place("lan") as place:
        nodes = {name: place.node(name) for name in NAMES}
        stranger = place.node("stranger")
        found(checks, nodes)
        stranger.run("space", "create", "other")
        for node in (*nodes.values(), stranger):
            checks.that(node.start(extra=look), "it runs")
        checks.equal(nodes["a"].run("put", "home", "notes", "k", "v").code, 0, "a put")
        checks.that(converged(list(nodes.values()), "home"), "those who looked agree",
                    digests(list(nodes.values()), "home"))
        checks.equal(nodes["c"].run("get", "home", "notes", "k").out.strip(), "v", "c has it")
        checks.that(until(lambda: all(sessions(node) == 2 for node in nodes.values()), 20),
                    "each is in session with both others")
        checks.equal(sessions(stranger), 0, "the stranger found nobody")

        nodes["b"].kill()
        os.unlink(os.path.join(nodes["b"].folder, "addresses.txt"))
        checks.that(nodes["b"].start(extra=look), "b comes back, at another port, and knows nobody")
        nodes["a"].run("put", "home", "notes", "k", "w")
        checks.that(until(lambda: nodes["b"].run("get", "home", "notes", "k").out.strip() == "w",
                          20), "it is found again")
        for wrong in (("--lan", "nowhere"), ("--lan", "all", "--lan-group", "10.0.0.1:1"),
                      ("--lan-group", group)):
            node = place.node("wrong")
            node.run("init")
            answer = node.run("run", *wrong, seconds=20)
            checks.that(answer.code not in (0, None), f"{wrong} is refused", answer)
        for node in (*nodes.values(), stranger):
            checks.equal(node.stop(), 0, "it ends in order")
        nobody_remembered(checks, place)
    again(checks)


if __name__ == "__main__":
    main(test)
