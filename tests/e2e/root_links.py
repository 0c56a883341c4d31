#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests what a node learns from the kernel about its links: that the machine has only IPv6, that
its address has changed, and that TCP buffers limit a transfer. All networks are namespaces."""

import fcntl
import os
import queue
import struct
import threading
import time
from contextlib import contextmanager, suppress
from pathlib import Path

from network_namespaces import Networks, again, inside, run
from sharers import Machine, first_line
from support import Place, main, until

TUNSETIFF, IFF_TUN_NO_PI = 0x400454CA, 0x1001
DELAY_S = 0.1


def only_ipv6(checks, place, networks):
    there = networks.add("six")
    run("ip address add fd77::1/64 dev six nodad")
    run("ip address add fd77::2/64 dev six0 nodad", there)
    sharer, guest = Machine(place, "sharer", there), Machine(place, "guest")
    sharer.write("data/notes.txt", "hello")
    guest.must("clone", first_line(sharer.start("share", "data")).split()[2], "copy")
    checks.equal(guest.text("copy/notes.txt"), "hello", "a share with only IPv6")
    log = Path(sharer.start("-d", "other", "run", "--listen", "0.0.0.0:7001").log)
    checks.that(until(lambda: "listen on [::]:7001" in log.read_text(), 20), "0.0.0.0 is reported")


def carry(source, sink, bytes_per_s, delay_s):
    """Delays the packets from one tunnel device to another."""
    line = queue.SimpleQueue()

    def read():
        free_at = 0.0
        with suppress(OSError):
            while packet := os.read(source, 65536):
                free_at = max(free_at, time.monotonic()) + len(packet) / bytes_per_s
                line.put((free_at + delay_s, packet))

    def write():
        for due, packet in iter(line.get, None):
            time.sleep(max(0, due - time.monotonic()))
            with suppress(OSError):
                os.write(sink, packet)
    for step in (read, write):
        threading.Thread(target=step, daemon=True).start()


def machines(place, networks, name, bytes_per_s, delay_s=DELAY_S):
    """Returns the nodes of two machines, 10.7.0.1 and 10.7.0.2."""
    nodes, ends = [place.node(name + side) for side in "ab"], []
    for number, node in enumerate(nodes, 1):
        node.within = networks.add(f"{name}{number}")
        ends.append(os.open("/dev/net/tun", os.O_RDWR))
        fcntl.ioctl(ends[-1], TUNSETIFF, struct.pack("16sH22x", b"wan", IFF_TUN_NO_PI))
        run(f"ip link set wan netns {node.within[2]}")
        run("ip link set wan mtu 9000 up", node.within)
        run(f"ip address add 10.7.0.{number}/24 dev wan", node.within)
    carry(*ends, bytes_per_s, delay_s)
    carry(*ends[::-1], bytes_per_s, delay_s)
    return nodes


def transfer(place, networks, name, setting, bytes_per_s):
    """Starts a long download between two machines with a small buffer, and returns their nodes."""
    nodes = machines(place, networks, name, bytes_per_s)
    for node in nodes:
        set_buffer(node, setting, 131072)
    sender, receiver = nodes
    sender.run("space", "create", "lab")
    sender.run("collection", "lab", "c", "--type", "register")
    sender.run("put", "lab", "c", "k", "--content", "--file", place.path("file"))
    assert sender.start(listen=("10.7.0.1:7001",))
    receiver.run("space", "join", sender.run("space", "invite", "lab").out.strip())
    assert receiver.start(listen=(), extra=("-vv",))
    return nodes


def set_buffer(node, setting, size):
    run("", (*node.within, "sysctl", "-qw", f"net.ipv4.{setting}=4096 65536 {size}"))


def finds(node, code, *words):
    report = node.json("doctor").out
    return all(text in report for text in (f'"{code}"', *words))


def distant_links(checks, place, networks):
    place.write("file", os.urandom(10_000_000))
    full = transfer(place, networks, "full", "tcp_wmem", 1e5)
    sender, unlimited = transfer(place, networks, "send", "tcp_wmem", 1e9)
    _, receiver = transfer(place, networks, "receive", "tcp_rmem", 1e9)
    for node, which, setting in ((sender, "send", "tcp_wmem"), (receiver, "receive", "tcp_rmem")):
        words = f"the {which} buffer", "131072", f"net.ipv4.{setting}"
        checks.that(until(lambda node=node, words=words: finds(node, "tcp-buffers", *words), 30, 1),
                    f"doctor names the {which} buffer")
    for node in (*full, unlimited):
        checks.that(not finds(node, "tcp-buffers"), "a buffer that limits nothing", node.folder)
    set_buffer(sender, "tcp_wmem", 4 << 20)
    checks.that(not finds(sender, "tcp-buffers"), "the remedy ends the finding")

    run("ip address flush dev wan", full[1].within)
    run("ip address add 10.7.0.3/24 dev wan", full[1].within)
    checks.that(until(lambda: "10.7.0.3" in full[0].run("peers").out, 30, 0.5), "it reconnects")
    checks.that("address has changed" in Path(full[1].log).read_text(), "without a timeout")


def add_relay(relay, device):
    assert relay.start(listen=("10.7.0.1:7001",))
    device.run("space", "create", "relayed")
    device.run("relay", "add", "relayed", relay.run("relay", "create", "box").out.strip())


def relay_status(device):
    return device.json("relay", "status", "relayed").out


def roaming_to_a_relay(checks, place, networks):
    relay, device = machines(place, networks, "roam", 1e5)
    add_relay(relay, device)
    device.run("collection", "relayed", "c", "--type", "register")
    device.run("put", "relayed", "c", "k", "--content", "--file", place.path("file"))
    assert device.start(listen=(), extra=("--keepalive-ms", "60000"))
    assert until(lambda: '"live"' in relay_status(device), 30, 0.5)
    run("ip address flush dev wan", device.within)
    checks.that(until(lambda: "cannot reach" in relay_status(device), 20, 0.5),
                "a relay's client notices that its address is gone, without a heartbeat")


@contextmanager
def congested(checks, place, networks):
    """A full queue makes a round trip take 6 seconds. Other tests run meanwhile."""
    there, here = machines(place, networks, "queue", 1e5, 3)
    add_relay(there, here)
    there.run("space", "create", "lab")
    here.run("space", "join", there.run("space", "invite", "lab").out.strip())
    assert here.start(listen=())
    yield
    checks.that(until(lambda: "10.7.0.2" in there.run("peers").out, 60, 1), "a peer connects")
    checks.that(until(lambda: "unreachable" not in relay_status(here), 60, 1),
                "and so does a relay's client")


def test(checks):
    if not inside():
        again(checks)
        return
    with Networks() as networks, Place("links") as place:
        only_ipv6(checks, place, networks)
        if os.access("/dev/net/tun", os.W_OK):
            with congested(checks, place, networks):
                distant_links(checks, place, networks)
                roaming_to_a_relay(checks, place, networks)
        else:
            print("skipped: distant links need /dev/net/tun")


if __name__ == "__main__":
    main(test)
