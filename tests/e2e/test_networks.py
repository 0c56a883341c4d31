#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that nodes sync across NAT and through a real HTTP proxy, and explain why they cannot. All
networks are namespaces, so no packet leaves the machine. The test's own is the router:

    cloud   10.7.1.2   is reachable only as 203.0.113.7:443
    home    10.7.2.2   connects outwards through NAT
    office  10.7.3.2   has no DNS, and all its packets are dropped, except those to the router
"""

import os
import shutil
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from network_namespaces import Networks, again, inside, run
from support import Checks, Node, Place, main, until

PUBLIC = "203.0.113.7:443"
NAMED = "hub.test:443"  # Only the proxy knows this name.
PASSWORD = "opensesame"
PROXY = f"http://ada:{PASSWORD}@10.7.3.1:3128"


class World:
    """The networks, and a hub in the cloud with the space "lab"."""

    def __init__(self, checks: Checks, place: Place, networks: Networks) -> None:
        self.checks, self.place = checks, place
        self.sites = {name: networks.add(name) for name in ("cloud", "home", "office")}
        for number, (name, there) in enumerate(self.sites.items(), 1):
            run(f"ip addr add 10.7.{number}.1/24 dev {name}")
            run(f"ip addr add 10.7.{number}.2/24 dev {name}0", there)
            run(f"ip route add default via 10.7.{number}.1", there)
        run("ip addr add 203.0.113.7/32 dev cloud")
        run("sysctl -qw net.ipv4.ip_forward=1")
        to_hub = "-d 203.0.113.7 -p tcp --dport 443 -j DNAT --to 10.7.1.2:7001"
        for rule in (f"-t nat -A PREROUTING {to_hub}", f"-t nat -A OUTPUT {to_hub}",
                     "-t nat -A POSTROUTING -o cloud -j MASQUERADE", "-P FORWARD DROP",
                     "-A FORWARD ! -i office -m conntrack --ctstate DNAT -j ACCEPT"):
            run(f"iptables {rule}")
        self.hub = place.node("hub")
        self.create(self.hub, "lab")
        self.file = self.add_file(self.hub, "lab")

    def do(self, node: Node, *words: object) -> str:
        answer = node.run(*words)
        if not self.checks.that(answer.code == 0, f"{words[:2]} succeeds", answer):
            sys.exit(1)
        return str(answer.out.strip())

    def create(self, node: Node, space: str) -> None:
        self.do(node, "space", "create", space)
        self.do(node, "collection", space, "files", "--type", "register")

    def start(self, node: Node, site: str, *options: str, env: tuple[str, ...] = ()) -> None:
        self.checks.that(node.stop() in (None, 0), "the node stops in order")
        node.within = (*self.sites[site], "env", *env)
        self.checks.that(node.start(listen=(), extra=("-vv", *options)), f"it runs: {options}")

    def start_hub(self, *options: str) -> None:
        self.start(self.hub, "cloud", "--listen", "0.0.0.0:7001", *options)

    def guest(self, name: str, host: Node, space: str = "lab") -> Node:
        node = self.place.node(name)
        self.do(node, "init")
        self.do(node, "space", "join", self.do(host, "space", "invite", space))
        return node

    def add_file(self, node: Node, space: str) -> str:
        text = os.urandom(300_000).hex()
        self.do(node, "put", space, "files", "f", "--content", "--file",
                self.place.write("file", text))
        return text

    def shows(self, node: Node, command: str, text: str) -> None:
        found = until(lambda: text in node.run(*command.split()).out, 60)
        if not self.checks.that(found, f"{node.folder}: {command} shows {text[:80]}"):
            sys.exit(repr(node.run(*command.split())))


@contextmanager
def real_proxy(place: Place) -> Iterator[None]:
    hosts = place.write("hosts", "203.0.113.7 hub.test\n")
    settings = place.write("proxy.conf", "Port 3128\nListen 10.7.3.1\nConnectPort 443\n"
                                         f"BasicAuth ada {PASSWORD}\n")
    script = 'mount --bind "$0" /etc/hosts && exec tinyproxy -d -c "$1"'
    with subprocess.Popen(["unshare", "-m", "sh", "-c", script, hosts, settings],
                          stdout=subprocess.DEVNULL) as proxy:
        try:
            yield
        finally:
            proxy.kill()


def broken_proxy(reply: bytes) -> str:
    """Starts a proxy that sends `reply` and then stays silent, and returns its URL."""
    server = socket.create_server(("10.7.3.1", 0))

    def serve() -> None:
        held = []
        while True:
            held.append(server.accept()[0])
            with suppress(OSError):
                held[-1].sendall(reply)

    threading.Thread(target=serve, daemon=True).start()
    return f"http://10.7.3.1:{server.getsockname()[1]}"


def without_address(world: World) -> Node:
    """Such a ticket says so. Its holder then learns the public addresses by gossip."""
    home = world.place.node("home")
    world.do(home, "init")
    invite = world.hub.run("space", "invite", "lab")
    for answer in (invite, home.run("space", "join", invite.out.strip())):
        world.checks.that(answer.code == 0 and "has no address" in answer.err, "a warning", answer)
    world.checks.that("warning" in world.hub.json("space", "invite", "lab").one(), "also in JSON")
    world.start_hub("--advertise", PUBLIC, "--advertise", NAMED)
    world.checks.equal(world.hub.run("space", "invite", "lab").err, "", "no warning")
    world.start(home, "home", "--peer", PUBLIC)
    world.shows(home, "nodes", NAMED)
    return home


def across_nat(world: World, home: Node) -> None:
    """A stopped hub's ticket has its public address. The hub has room for only one peer."""
    world.checks.equal(world.hub.stop(), 0, "the hub stops")
    late = world.guest("late", world.hub)
    world.start_hub("--advertise", PUBLIC, "--sessions-max", "1")
    world.shows(world.hub, "peers", "live")
    world.start(late, "home")
    world.shows(late, "peers", "the peer is full")
    world.shows(late, "doctor", "the peer is full")
    world.checks.equal(home.stop(), 0, "the first peer leaves")
    world.shows(late, "get lab files f", world.file)
    world.start(home, "home")  # The full hub still serves mailboxes.
    world.create(home, "far")
    world.do(home, "relay", "add", "far", world.do(world.hub, "relay", "create", "far"))
    world.shows(home, "relay status far", PUBLIC)
    world.checks.equal(late.stop(), 0, "the second peer leaves")


def despite_proxy(world: World, home: Node) -> None:
    for url in ("http://10.7.3.1:9", "socks5://10.7.3.1:1080", "no url", "http://unknown.test:1",
                broken_proxy(b""), broken_proxy(b"HTTP/1.1 403 No\r\n\r\n"),
                broken_proxy(b"HTTP/1.1 200 OK\r\n\r\n")):
        world.start(home, "home", env=(f"https_proxy={url}",))
        world.do(home, "put", "lab", "files", "k", url)
        world.shows(world.hub, "get lab files k", url)
        world.do(home, "put", "far", "files", "k", url)
        world.do(home, "wait", "far", "--relay")


def through_proxy(world: World, home: Node) -> Node:
    # Direct connections to the hub and the relay hang.
    relayed = world.add_file(home, "far")
    office = world.guest("office", world.hub)
    world.do(office, "space", "join", world.do(home, "space", "invite", "far"))
    world.start_hub("--advertise", PUBLIC)
    world.start(office, "office", env=(f"HTTPS_PROXY={PROXY}",))
    world.shows(office, "get lab files f", world.file)
    world.shows(office, "get far files f", relayed)

    # The proxy resolves the name of both.
    world.start_hub("--config", world.place.write("hub.conf", f"[node]\nadvertise = {NAMED}\n"))
    world.create(office, "named")
    relayed = world.add_file(office, "named")
    world.do(office, "relay", "add", "named", world.do(world.hub, "relay", "create", "named"))
    desk = world.guest("desk", world.hub)
    world.do(desk, "space", "join", world.do(office, "space", "invite", "named"))
    world.start(desk, "office", "--config",
                world.place.write("desk.conf", f"[node]\nproxy = {PROXY}\n"))
    world.shows(desk, "get lab files f", world.file)
    world.shows(desk, "get named files f", relayed)
    world.checks.equal(office.stop(), 0, "the node stops")
    return desk


def refusals(world: World, desk: Node) -> None:
    world.start(desk, "office", "--proxy", PROXY, "--no-proxy", "203.0.113.0/24",
                "--peer", "hub.test:7001", "--peer", "203.0.113.7:9", "--peer", "10.7.3.1:9")
    world.shows(desk, "peers", "answers 403")
    world.shows(desk, "peers", "Connection refused; the proxy 10.7.3.1:3128 answers 403")
    world.shows(desk, "--json peers", 'Connection refused"')
    for url, text in (("10.7.3.1:3128", "answers 407: add USER:PASSWORD@"),
                      (PROXY.replace("ada", "eve"), "check the user and password"),
                      ("localhost:9", "localhost:9 cannot be reached"),
                      (broken_proxy(b"SSH-2.0\r\n"), "invalid reply"),
                      (broken_proxy(b"HTTP/1.1 200 " + b"x" * 20000), "invalid reply"),
                      (broken_proxy(b"HTTP/1.1 100\n\nHTTP/1.1 502\n\n"), "answers 502")):
        world.start(desk, "office", "--proxy", url)
        world.shows(desk, "doctor lab", text)
        world.shows(desk, "doctor named", text)
    socks = PROXY.replace("http", "socks5")
    world.start(desk, "office", "--peer", "10.7.3.1:9", env=(f"https_proxy={socks}",))
    world.shows(desk, "peers", "only http:// proxies")
    world.checks.equal(desk.stop(), 0, "the node stops")
    with open(desk.log, encoding="utf-8") as log:
        world.checks.that(PASSWORD not in log.read(), "the log has no password")
    for words in (("run", "--proxy", socks), ("run", "--proxy", PROXY, "--proxy", PROXY + "/"),
                  ("config", "check", world.place.write("a.conf", f"[node]\nproxy = {socks}\n")),
                  ("config", "check", world.place.write("b.conf", "[node]\nadvertise = hub\n"))):
        answer = desk.run(*words)
        world.checks.that(answer.code > 0 and PASSWORD not in answer.out + answer.err,
                          "a bad value is refused without the password", answer)


def test(checks: Checks) -> None:
    os.environ["PATH"] += ":/usr/sbin"
    for name in ("https_proxy", "HTTPS_PROXY", "no_proxy", "NO_PROXY"):
        os.environ.pop(name, None)
    if not inside():
        if not shutil.which("tinyproxy") or not shutil.which("iptables"):
            sys.exit("this test needs the packages tinyproxy-bin and iptables")
        again(checks)
        return
    with Networks() as networks, Place("networks") as place:
        world = World(checks, place, networks)
        with real_proxy(place):
            home = without_address(world)
            across_nat(world, home)
            despite_proxy(world, home)
            refusals(world, through_proxy(world, home))


if __name__ == "__main__":
    main(test)
