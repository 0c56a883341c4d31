# SPDX-License-Identifier: Apache-2.0
"""Private networks for tests, built from Linux namespaces, so that no packet leaves the machine. A
test re-executes itself in a namespace that has only a loopback interface. There it is root and can
create further namespaces."""

import os
import subprocess
import sys

from support import until

WITHIN = "--within"


def inside():
    return WITHIN in sys.argv


def again(checks):
    """Runs this test program in a network of its own; says so where that is not allowed."""
    alone = ["unshare", "--user", "--map-root-user", "--net"]
    try:
        may = subprocess.run([*alone, "sh", "-c", "ip link set lo up && unshare -n true && "
                              "ip link add name near type veth peer name far"],
                             capture_output=True, check=False)
    except OSError as error:
        may = subprocess.CompletedProcess([], 1, b"", str(error).encode())
    if may.returncode != 0:
        print("skipped: no namespaces for networks here:", may.stderr.decode().strip()[:200])
        return
    done = subprocess.run([*alone, "sh", "-c", f"ip link set lo up && exec '{sys.executable}' "
                           f"'{os.path.abspath(sys.argv[0])}' {WITHIN}"], capture_output=True,
                          check=False)
    checks.equal(done.returncode, 0, "what holds in networks of its own")
    print("".join(line + "\n" for line in done.stdout.decode().splitlines()
                  if line.startswith("skipped:")), end="")
    if done.returncode != 0:
        print("    | " + (done.stdout + done.stderr).decode().replace("\n", "\n    | "))


class Networks:
    """Networks beside this one; they end with it."""

    def __init__(self):
        self.holders = []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for holder in self.holders:
            holder.kill()
            holder.wait()

    def add(self, name):
        """One more, joined by a pair of interfaces: name here, name0 there. Gives the command that
        runs others there."""
        holder = subprocess.Popen(["unshare", "-n", "sleep", "600"], cwd="/")
        self.holders.append(holder)
        ours = os.readlink("/proc/self/ns/net")
        until(lambda: os.readlink(f"/proc/{holder.pid}/ns/net") != ours, 20)
        there = ("nsenter", "-t", str(holder.pid), "-n")
        run(f"ip link add name {name} type veth peer name {name}0 netns {holder.pid}")
        run(f"ip link set {name} up")
        run("ip link set lo up", there)
        run(f"ip link set {name}0 up", there)
        return there


def run(words, within=()):
    subprocess.run([*within, *words.split()], check=True)
