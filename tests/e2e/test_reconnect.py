#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that nodes reconnect when the ticket was their only source of addresses: after all were
killed and restarted on a free port, after one or two of three changed ports, without the founder,
and after a machine's address changed while its node was running."""

import socket

from network_namespaces import Networks, again, inside, run
from support import Place, converged, digests, main, until

NAMES = ("a", "b", "c")


def new_port():
    """One that nobody has now."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


def sessions(node):
    return {peer.get("id") for peer in node.json("peers").lines()
            if peer.get("state") in ("syncing", "live")}


def begin(checks, place, group):
    """Three nodes, each in session with the others; only a was dialled, by the ticket."""
    nodes = [place.node(f"{group}-{name}") for name in NAMES]
    for node in nodes:
        node.run("init")
        checks.that(node.start(), "it runs")
    nodes[0].run("space", "create", "home")
    nodes[0].run("collection", "home", "notes", "--type", "register")
    ticket = nodes[0].json("space", "invite", "home").one().get("ticket", "")
    for node in nodes[1:]:
        node.run("space", "join", "-", data=ticket + "\n")
    checks.that(until(lambda: all(len(sessions(node)) == 2 for node in nodes), 30),
                f"{group}: they are all in session", [node.json("peers") for node in nodes])
    # What is remembered is on disk within a second, whoever kills the node then.
    checks.that(until(lambda: all(known(node) >= 2 for node in nodes), 20),
                f"{group}: and remember each other")
    return nodes


def known(node):
    with open(node.folder + "/addresses.txt", encoding="utf-8") as file:
        return sum(line.startswith("told ") for line in file)


def meet(checks, nodes, words):
    nodes[0].run("put", "home", "notes", words, "v")
    checks.that(converged(nodes, "home"), words, [digests(nodes, "home"), *(
        node.json("peers") for node in nodes)])
    checks.equal(nodes[-1].run("get", "home", "notes", words).out.strip(), "v", words)


def at_free_ports(checks, place):
    nodes = begin(checks, place, "free")
    before = [node.address() for node in nodes]
    for node in nodes:
        node.kill()
    for node in nodes:
        checks.that(node.start(), "it runs again")
    checks.equal([node.address() for node in nodes], before, "a free choice is the last port")
    meet(checks, nodes, "all were killed")

    nodes[1].kill()
    with socket.socket() as other:
        other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        other.bind(("127.0.0.1", int(before[1].rsplit(":", 1)[1])))
        other.listen()
        checks.that(nodes[1].start(), "it runs though somebody has its port")
        checks.that(nodes[1].address() != before[1], "at another one", nodes[1].address())
        meet(checks, nodes, "one has another port")
    for node in nodes:
        checks.equal(node.stop(), 0, "it ends in order")


def at_new_ports(checks, place):
    nodes = begin(checks, place, "new")
    nodes[0].stop()
    checks.that(nodes[0].start(listen=(f"127.0.0.1:{new_port()}",)), "the founder moves")
    meet(checks, nodes, "the founder moved")
    for node in nodes[:2]:
        node.kill()
    for node in nodes[:2]:
        checks.that(node.start(listen=(f"127.0.0.1:{new_port()}",)), "two move at once")
    meet(checks, nodes, "two moved at once")
    nodes[0].kill()  # For ever.
    nodes[1].stop()
    nodes[2].stop()
    checks.that(nodes[2].start() and nodes[1].start(listen=(f"127.0.0.1:{new_port()}",)), "two")
    meet(checks, nodes[1:], "without the founder")
    for node in nodes[1:]:
        checks.equal(node.stop(), 0, "it ends in order")


def moves_while_it_runs(checks):
    """Its machine gets another address: peers are told, and so is who gets a ticket."""
    with Place("return") as place, Networks() as networks:
        there = networks.add("home")
        run("ip addr add 10.7.1.1/24 dev home")
        run("ip addr add 10.7.1.2/24 dev home0", there)
        node, peer = place.node("node"), place.node("peer")
        node.within = there
        node.run("space", "create", "home")
        node.run("collection", "home", "notes", "--type", "register")
        checks.that(node.start(listen=("0.0.0.0:7001",)), "it runs")
        peer.run("init")
        checks.that(peer.start(listen=("0.0.0.0:7002",)), "so does its peer")
        ticket = node.json("space", "invite", "home").one().get("ticket", "")
        peer.run("space", "join", "-", data=ticket + "\n")
        checks.that(until(lambda: len(sessions(peer)) == 1, 30), "they meet")
        run("ip addr del 10.7.1.2/24 dev home0", there)
        run("ip addr add 10.7.1.3/24 dev home0", there)

        def told():
            with open(peer.folder + "/addresses.txt", encoding="utf-8") as file:
                text = file.read()
            return "10.7.1.3:7001" in text and "10.7.1.2:7001" not in text
        checks.that(until(told, 60), "the peer knows the new address, and not the old one",
                    peer.json("nodes"))
        meet(checks, [node, peer], "at the new address")
        node.stop()
        peer.stop()


def test(checks):
    if inside():
        moves_while_it_runs(checks)
        return
    with Place("return") as place:
        at_free_ports(checks, place)
        at_new_ports(checks, place)
    again(checks)


if __name__ == "__main__":
    main(test)
