# SPDX-License-Identifier: Apache-2.0
"""Waits outlast their default of 30 seconds while bytes move, and still end when none do. All cases
run at once, because they only wait."""

import contextlib
import os
import socket
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import meshsync as ms

BYTES_PER_S = 5000
VALUE = os.urandom(34 * BYTES_PER_S)  # The sender's kernel takes all of it at once.
WHILE_MOVING = 1 << 62


def forward(source, sink):
    with contextlib.suppress(OSError):
        while data := source.recv(1000):
            time.sleep(len(data) / BYTES_PER_S)
            sink.sendall(data)
    with contextlib.suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)


class Site(contextlib.ExitStack):
    def __init__(self, folder):
        super().__init__()
        self.folder = folder
        self.hub = self.open("hub").space("lab")
        self.hub.table("t")["first"] = b""
        self.ticket = self.hub.invite()  # It has no address, so nobody can avoid the slow link.
        self.address = self.hub.node.listen("127.0.0.1:0")

    def open(self, name):
        return self.enter_context(ms.open(self.folder / name, exchange="none", share=True))

    def slow_address(self):
        server = self.enter_context(socket.create_server(("127.0.0.1", 0)))
        server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)

        def accept():  # Only once: the session must survive.
            near = self.enter_context(server.accept()[0])
            far = self.enter_context(socket.create_connection(self.address.split(":")))
            threading.Thread(target=forward, args=(far, near), daemon=True).start()
            forward(near, far)
        threading.Thread(target=accept, daemon=True).start()
        return f"127.0.0.1:{server.getsockname()[1]}"

    def join(self, name, address):
        node = self.open(name)
        node.add_peer(address)
        space = node.join(self.ticket, wait=30)
        space.wait(peers=1)
        return space

    def command(self, name, *words):
        return subprocess.run([os.environ["MESHNODE"], "-d", self.folder / name, *words],
                              timeout=100, capture_output=True).returncode


def together(*calls):
    with ThreadPoolExecutor(len(calls)) as pool:
        return list(pool.map(lambda call: call(), calls))


def times_out(call, after):
    with pytest.raises(ms.Timeout, match=after):
        call()


def write(space):
    with space.txn() as txn:
        space.table("t")["large"] = VALUE
    return txn.version


def an_upload_through_a_hub(site):
    far, near = site.join("far", site.slow_address()), site.join("near", site.address)
    version = write(far)
    assert not any(together(
        lambda: far.wait(version, peers=1),
        lambda: site.hub.wait(version),
        lambda: near.wait(version),
        lambda: far.contents.wait(version, peers=1),
        lambda: far._wait(version, 1, False, WHILE_MOVING + 15000),
        lambda: not far._wait(version, 2, False, WHILE_MOVING + 15000),
        lambda: times_out(lambda: site.hub.wait(version, timeout=2), "after 2 s:"),
        lambda: site.command("far", "wait", "lab", "--peers", "1"),
        lambda: site.command("far", "wait", "lab", "--peers", "1", "--timeout", "2") != 1))
    assert near.table("t")["large"] == VALUE


def a_first_sync(site):
    write(site.hub)
    node = site.open("far")
    node.add_peer(site.slow_address())
    far = node.join(site.ticket)
    assert together(far.catch_up, lambda: far._wait_synced(WHILE_MOVING + 15000)) == [None, True]
    assert far.table("t")["large"] == VALUE


def a_metered_upload(site):
    far = site.join("far", site.slow_address())
    far.node.meter("notes")
    far.node.sync()
    write(far)
    report = far.node.sync()
    assert (report.peers, report.more) == (1, False)
    assert report.out_bytes < 1.5 * len(VALUE)  # Nothing is requested again while it arrives.
    assert site.hub.table("t")["large"] == VALUE


def a_stall_among_small_writes(site):
    near, gone = site.join("near", site.address), site.join("gone", site.address)
    gone.node.close()
    with ms.open(site.folder / "gone", network=False) as node:
        version = write(node.space("lab"))
    with ThreadPoolExecutor() as pool:
        waits = pool.submit(
            together, lambda: times_out(lambda: near.wait(version), "30 s without progress"),
            lambda: site.command("near", "wait", "lab", "--version", version))
        for count in range(110):
            if waits.done():
                break
            site.hub.table("t")["count"] = bytes(count)
            time.sleep(0.5)
        assert waits.result(0) == [None, 1]


def a_stall_beside_another_space(site):
    other = site.hub.node.space("other")
    ticket = other.invite()
    with ms.open(site.folder / "gone") as node:
        node.join(ticket, wait=30)
    with ms.open(site.folder / "gone", network=False) as node:
        version = write(node.space("other"))
    site.open("near").join(ticket, wait=30)
    far = site.join("far", site.slow_address())
    far.table("t")["long"] = os.urandom(90 * BYTES_PER_S)
    assert together(
        lambda: times_out(lambda: other.wait(version), "30 s without progress"),
        lambda: not other._wait(version, 0, False, WHILE_MOVING + 5000),
        lambda: site.command("hub", "wait", "other", "--version", version)) == [None, False, 1]
    assert "long" not in site.hub.table("t")


def test_waits_follow_progress(tmp_path):
    def run(case):
        (tmp_path / case.__name__).mkdir()
        with Site(tmp_path / case.__name__) as site:
            case(site)
    cases = (an_upload_through_a_hub, a_first_sync, a_metered_upload, a_stall_among_small_writes,
             a_stall_beside_another_space)
    with ThreadPoolExecutor(len(cases)) as pool:
        list(pool.map(run, cases))
