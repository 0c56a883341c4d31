#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a node obtains, renews and releases a port mapping by NAT-PMP and by UPnP, and that an
unresponsive router blocks nothing. In network namespaces, also tests that a node behind a router is
reachable from outside. No packet leaves the machine."""

import json
import os
import random
import select
import shutil
import socket
import subprocess
import sys
import time

from network_namespaces import Networks, again, inside, run
from router import Router
from support import ROOT, Place, Shapes, main, until

HOSTS = (".".join(str(part) for part in (127, *at)) for at in iter(
    lambda: random.SystemRandom().choices(range(100, 250), k=3), None))
SYSTEM = os.environ.get("PATH", "") + ":/usr/sbin:/sbin"
DAEMON, NFT = shutil.which("miniupnpd", path=SYSTEM), shutil.which("nft", path=SYSTEM)
OUTSIDE = "127.99.0.1"  # Peers dial it, and find nobody.


def said(node, key, seconds=20):
    """The next line of the node that has this key; its value."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        while b"\n" in node.pending:
            line, node.pending = node.pending.split(b"\n", 1)
            found = json.loads(line)
            if key in found:
                node.found = found
                return found[key]
        if select.select([node.process.stdout], [], [], 0.2)[0]:
            part = os.read(node.process.stdout.fileno(), 4096)
            if not part:
                return None
            node.pending += part
    return None


def space_of(checks, first, others):
    checks.equal(first.run("space", "create", "home").code, 0, "the space is founded")
    first.run("collection", "home", "notes", "--type", "register")
    ticket = first.json("space", "invite", "home").one().get("ticket", "")
    for node in others:
        node.run("init")
        checks.equal(node.run("space", "join", "-", data=ticket + "\n").code, 0, "it joins")


def port(address):
    return int(address.rsplit(":", 1)[1])


def by_natpmp(checks, place):
    router = Router(OUTSIDE, lease=2)
    host = next(HOSTS)
    router.serve_pmp(host)
    node = place.node("a")
    node.run("init")
    checks.that(node.start(extra=("--map-ports", "--router", host)), "it runs")
    inside = port(node.address())
    mapped = f"{OUTSIDE}:{inside}"
    checks.equal(said(node, "mapped"), mapped, "the port is mapped")
    checks.equal(Shapes().wrong("run-mapped", node.found), "", "form of the line")
    checks.that(until(lambda: router.requests.count(("pmp", "map", inside)) >= 4, 20),
                "it is renewed before it runs out", router.requests)

    router.outside = "127.99.0.2"
    checks.equal(said(node, "unmapped"), mapped, "the router's address changed")
    checks.equal(Shapes().wrong("run-unmapped", node.found), "", "form of the line")
    checks.that(until(lambda: said(node, "mapped") == f"127.99.0.2:{inside}", 20), "the new one")
    checks.that(router.mapped, "it is mapped until the end")
    checks.equal(node.stop(), 0, "it ends in order")
    checks.equal(router.mapped, {}, "and gives the port back")
    checks.equal([words for words in router.requests if words[1] == "malformed"], [], "requests")
    router.close()


def by_upnp(checks, place):
    router = Router(OUTSIDE)
    url = router.serve_upnp(next(HOSTS))
    node = place.node("u")
    node.run("init")
    checks.that(node.start(extra=("--map-ports", "--router", url)), "it runs")
    inside = port(node.address())
    checks.equal(said(node, "mapped"), f"{OUTSIDE}:{inside}", "mapped by UPnP")
    checks.equal(node.stop(), 0, "it ends in order")
    checks.equal(router.mapped, {}, "and gives the port back")

    router.permanent_only = True
    router.taken = {inside}
    for router.taken_code in (718, 729):
        checks.that(node.start(listen=(f"127.0.0.1:{inside}",),
                               extra=("--map-ports", "--router", url)), "it runs again")
        other = said(node, "mapped") or ":0"
        checks.that(port(other) not in (0, inside), "another port, as its own leads elsewhere",
                    (router.taken_code, other))
        checks.equal(list(router.mapped), [port(other)], "that one is mapped, without an end")
        checks.equal(node.stop(), 0, "it ends in order")
        checks.equal(router.mapped, {}, "and gives that port back")
    router.close()


def silent_routers(checks, place):
    mute = Router(OUTSIDE)
    host = next(HOSTS)
    mute.serve_pmp(host, silent=True)
    with socket.create_server((host, 0)) as nobody:  # Connects, and never answers.
        for at in (host, f"http://{host}:{nobody.getsockname()[1]}/root.xml"):
            node = place.node("s")
            node.run("init")
            checks.that(node.start(extra=("--map-ports", "--router", at)), f"{at}: it runs")
            time.sleep(0.3)
            checks.equal(node.stop(), 0, f"{at}: it ends in order")
    mute.close()
    for wrong in (("--map-ports", "--router", "nowhere"), ("--router", host)):
        answer = place.node("s").json("run", *wrong, seconds=20)
        checks.equal(answer.error().get("name"), "MESHSYNC_E_INVALID", f"{wrong} is refused")


# Networks: home 10.7.1.2 - router 10.7.1.1, 10.7.2.1 - far 10.7.2.2

def network(networks, name, host, gateway):
    there = networks.add(name)
    run(f"ip addr add {gateway}/24 dev {name}")
    run(f"ip addr add {host}/24 dev {name}0", there)
    run(f"ip route add default via {gateway}", there)
    return there


def through(checks, place, way, home, far):
    """A hub and a friend out there, of whom nobody can reach the node at home by itself."""
    node, hub, friend = (place.node(f"{way}-{name}") for name in ("home", "hub", "friend"))
    node.within, hub.within, friend.within = home, far, far
    space_of(checks, node, [hub, friend])
    router = subprocess.Popen([sys.executable, os.path.join(ROOT, "tests/e2e/router.py"), "--way",
                               way, "--inside", "10.7.1.1", "--outside", "10.7.2.1", "--lead",
                               "7000", "10.7.2.2:7001"],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    checks.equal(router.stdout.readline(), b"ready\n", "the router runs")
    checks.that(hub.start(listen=("0.0.0.0:7001",)), "a hub out there")
    checks.that(friend.start(listen=(), peers=("10.7.2.2:7001",)), "a friend that nobody can dial")
    checks.that(node.start(listen=("0.0.0.0:7002",), peers=("10.7.1.1:7000",),
                           extra=("--map-ports", "-v")), "the node at home")
    checks.equal(said(node, "mapped", 30), "10.7.2.1:7002", f"{way}: a port by the default router")
    checks.that(until(lambda: any(peer["address"] == "10.7.2.1:7002" and peer["state"] == "live"
                                  for peer in friend.json("peers").lines()), 30),
                f"{way}: the friend dials the node at home", friend.json("peers"))
    hub.kill()
    node.run("put", "home", "notes", "k", way)
    checks.that(until(lambda: friend.run("get", "home", "notes", "k").out.strip() == way, 30),
                f"{way}: and replicates without the hub")
    checks.equal(node.stop(), 0, "it ends in order")
    friend.stop()
    out, _ = router.communicate(b"")
    checks.that(b"unmap" in out, f"{way}: the port is given back", out)


# As a home router has it: the daemon puts what it maps into two chains of the kernel.
NAT = """table inet filter {
 chain forward { type filter hook forward priority 0; jump miniupnpd; }
 chain miniupnpd { }
 chain prerouting { type nat hook prerouting priority -100; jump prerouting_miniupnpd; }
 chain postrouting { type nat hook postrouting priority 100; jump postrouting_miniupnpd; }
 chain prerouting_miniupnpd { }
 chain postrouting_miniupnpd { }
}
"""
SETTINGS = """ext_ifname=out
listening_ip=in
port=0
enable_natpmp={natpmp}
enable_upnp={upnp}
secure_mode=yes
uuid=00000000-0000-0000-0000-000000000001
lease_file={folder}/leases
upnp_table_name=filter
upnp_nat_table_name=filter
upnp_forward_chain=miniupnpd
upnp_nat_chain=prerouting_miniupnpd
upnp_nat_postrouting_chain=postrouting_miniupnpd
allow 1024-65535 0.0.0.0/0 1024-65535
"""


def by_miniupnpd(checks, place, way, home, far):
    """The daemon of many routers, and the kernel's own NAT."""
    settings = place.write(f"{way}.conf", SETTINGS.format(
        natpmp="yes" if way == "pmp" else "no", upnp="yes" if way == "upnp" else "no",
        folder=place.folder))
    node, friend = place.node(f"real-{way}-home"), place.node(f"real-{way}-friend")
    node.within, friend.within = home, far
    space_of(checks, node, [friend])
    with subprocess.Popen([DAEMON, "-d", "-f", settings, "-P", place.path(f"{way}.pid")],
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as daemon:
        checks.that(node.start(listen=("0.0.0.0:7002",), extra=("--map-ports",)), "it runs")
        checks.equal(said(node, "mapped", 60), "11.7.2.1:7002", f"miniupnpd maps by {way}")
        checks.that(friend.start(listen=(), peers=("11.7.2.1:7002",)), "a friend outside")
        node.run("put", "home", "notes", "k", way)
        checks.that(until(lambda: friend.run("get", "home", "notes", "k").out.strip() == way, 30),
                    f"{way}: through the kernel", friend.json("peers"))
        checks.equal(node.stop(), 0, "it ends in order")
        rules = subprocess.run([NFT, "list", "ruleset"], capture_output=True, check=True).stdout
        checks.that(b"7002" not in rules, f"{way}: nothing is left of it", rules)
        friend.stop()
        daemon.terminate()


def forward(on):
    """Says whether this network's kernel carries packets between the others by itself; true when it
    does as it is told, which a container may not allow."""
    path, wanted = "/proc/sys/net/ipv4/ip_forward", "1" if on else "0"
    try:
        with open(path, "w", encoding="ascii") as file:
            file.write(wanted)
    except OSError:
        pass
    with open(path, encoding="ascii") as file:
        if file.read().strip() == wanted:
            return True
    print("skipped: forwarding cannot be switched", "on" if on else "off", "here")
    return False


def real_routers(checks):
    if not DAEMON or not NFT:
        print("skipped: miniupnpd with nft is not on this machine")
        return
    with Place("ports") as place, Networks() as networks:
        # It maps nothing from private addresses; there is no way out of here to the real ones.
        home = network(networks, "in", "10.7.1.2", "10.7.1.1")
        far = network(networks, "out", "11.7.2.2", "11.7.2.1")
        if not forward(True):
            return
        subprocess.run([NFT, "-f", "-"], input=NAT.encode(), check=True)
        for way in ("pmp", "upnp"):
            by_miniupnpd(checks, place, way, home, far)


def within(checks):
    with Place("ports") as place, Networks() as networks:
        home = network(networks, "home", "10.7.1.2", "10.7.1.1")
        far = network(networks, "far", "10.7.2.2", "10.7.2.1")
        for way in ("pmp", "upnp", "refusal") if forward(False) else ():
            through(checks, place, way, home, far)
    real_routers(checks)


def test(checks):
    if inside():
        within(checks)
        return
    with Place("ports") as place:
        node = place.node("look")
        node.run("init")
        if not node.start(extra=("--map-ports", "--router", next(HOSTS))):
            answer = node.json("run", "--map-ports", seconds=20)
            checks.equal(answer.error().get("name"), "MESHSYNC_E_UNSUPPORTED", "why it is refused")
            print("skipped:", answer.error().get("message"))
            return
        checks.equal(node.stop(), 0, "nobody is there to be asked")
        by_natpmp(checks, place)
        by_upnp(checks, place)
        silent_routers(checks, place)
    again(checks)


if __name__ == "__main__":
    main(test)
