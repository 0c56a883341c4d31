# SPDX-License-Identifier: Apache-2.0
"""Slow links for files.py. Each host is a network namespace, and the caller's private namespace is
the router between them."""

import collections
import fcntl
import multiprocessing
import os
import select
import struct
import subprocess
import time
from pathlib import Path

import kit

TUNSETIFF, IFF_TUN_NO_PI = 0x400454CA, 0x1001
QUEUE_MS = 50


def run(command, prefix=()):
    program, *words = command.split()
    subprocess.run([*prefix, kit.find(program), *words], check=True)


def isolate():
    """Fails unless this is a new namespace, so that the machine's network is never changed."""
    devices = subprocess.check_output([kit.find("ip"), "-o", "link", "show", "up"])
    if devices:
        raise OSError("not in a new network namespace")
    run("ip link set lo up")


def delay_packets(ends, seconds):
    """Forwards IP packets late. Unlike a TCP proxy, it leaves congestion control end to end."""
    queue = collections.deque()
    while True:
        wait = max(0, queue[0][0] - time.monotonic()) if queue else None
        for end in select.select(ends, [], [], wait)[0]:
            queue.append((time.monotonic() + seconds, sum(ends) - end, os.read(end, 2048)))
        while queue and queue[0][0] <= time.monotonic():
            os.write(*queue.popleft()[1:])


class Host:
    """Has a link to the router. `prefix` runs a command on the host."""

    def __init__(self, number, rtt_ms=0):
        holder = kit.Process(["unshare", "--net", "sleep", "infinity"])
        kit.until(lambda: os.readlink(f"/proc/{holder.pid}/ns/net")
                  != os.readlink("/proc/self/ns/net"), "a network namespace")
        self.prefix = ("nsenter", "-t", str(holder.pid), "-n")
        self.address, self.port = f"10.77.{number}.2", f"port{number}"
        ends = []
        if rtt_ms:  # Not every kernel has netem.
            for name in (self.port, "uplink"):
                ends.append(os.open("/dev/net/tun", os.O_RDWR))
                fcntl.ioctl(ends[-1], TUNSETIFF, struct.pack("16sH22x", name.encode(),
                                                             IFF_TUN_NO_PI))
        else:
            run(f"ip link add name {self.port} type veth peer name uplink")
        run(f"ip link set uplink netns {holder.pid}")
        for device, last, prefix in ((self.port, 1, ()), ("uplink", 2, self.prefix)):
            run(f"ip address add 10.77.{number}.{last}/24 dev {device}", prefix)
            run(f"ip link set {device} up", prefix)
        run(f"ip route add default via 10.77.{number}.1", self.prefix)
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        if ends:
            multiprocessing.get_context("fork").Process(
                target=delay_packets, args=(ends, rtt_ms / 2000), daemon=True).start()

    def limit(self, mbit, upload):
        """A download queues in the router, where the sender's kernel cannot see the queue."""
        run(f"tc qdisc add dev {'uplink' if upload else self.port} root tbf rate {mbit}mbit "
            f"burst 16k latency {QUEUE_MS}ms", self.prefix if upload else ())

    def traffic(self):
        """Returns the bytes that the host has sent and received, including packet headers."""
        counters = Path("/proc/net/dev").read_text().split(self.port + ":")[1].split()
        return int(counters[0]), int(counters[8])
