# SPDX-License-Identifier: Apache-2.0
"""A version names all its data, however many devices wrote concurrently."""

import base64
import contextlib
import itertools
import os
import random
import subprocess
import sys

import pytest

import meshsync as ms

WRITERS = int(os.environ.get("MESHSYNC_WRITERS", 70))  # One change can depend on 64 others.


class Fleet:
    """Offline devices that all start from the same state of a hub."""

    def __init__(self, hub, folder, stack):
        self.hub, self.folder, self.stack, self.names = hub, folder, stack, itertools.count()
        hub.table("rows")["first"] = 0
        self.tickets = {role: hub.invite(role=role) for role in ("writer", "reader")}
        self.start = self.bundle(hub)

    def path(self):
        return self.folder / f"fleet{next(self.names)}"

    def bundle(self, space):
        space.create_bundle(path := self.path())
        return path

    def device(self, role="writer"):
        node = self.stack.enter_context(ms.open(self.path(), network=False))
        space = node.join(self.tickets[role])
        node.apply_bundle(self.start)
        return space

    def write(self, count):
        """Give the hub one row from each of `count` new devices, and return their bundles."""
        bundles = []
        for _ in range(count):
            device = self.device()
            device.table("rows")[device.node.id] = 1
            bundles.append(self.bundle(device))
            device.node.close()
            self.hub.node.apply_bundle(bundles[-1])
        return bundles


@pytest.fixture
def fleet(space, tmp_path):
    with contextlib.ExitStack() as stack:
        yield Fleet(space, tmp_path, stack)


def rows_at(space, version):
    with space.at(version) as then:
        return len(then["rows"])


@pytest.mark.parametrize("role, writers", [("writer", WRITERS), ("reader", 11)])
def test_a_version_is_portable(fleet, role, writers):
    source, other = fleet.device(role), fleet.device()
    bundles = fleet.write(writers)
    source.node.apply_bundle(fleet.bundle(fleet.hub))
    digest = source.digest
    assert not list(source.conflicts()) and source.digest == digest, "a read committed a change"
    with source.snapshot() as snapshot:
        version, digest = snapshot.version, snapshot.digest
    assert (source.version, source.digest) == (version, digest)
    for bundle in bundles[-10:]:
        other.node.apply_bundle(bundle)
    with pytest.raises(ms.Timeout):
        other.wait(version, timeout=0)
    other.node.apply_bundle(fleet.bundle(source))
    other.wait(version, timeout=0)
    other.table("rows")["later"] = 2
    source.node.apply_bundle(fleet.bundle(other))
    assert rows_at(source, version) == rows_at(other, version) == 1 + writers


def test_the_version_of_a_read_only_node(fleet):
    last, other, path = fleet.write(12)[-1], fleet.device(), fleet.hub.node.path
    other.node.apply_bundle(last)
    name = fleet.hub.name
    fleet.hub.node.close()
    with ms.open(path, read_only=True) as reader:
        version = reader.space(name).version
        with reader.space(name).snapshot() as snapshot:
            assert snapshot.version == version
        reader.space(name).wait(version, timeout=0)
    for use in (other.wait, other.at, lambda since: list(other.diff(since))):
        with pytest.raises(ms.NotFound, match="open for writing"):
            use(version)
    with ms.open(path, network=False) as owner:
        space = owner.space(name)
        space.table("rows")["later"] = 2
        space.wait(version, timeout=0)
        assert rows_at(space, version) == 13
        with pytest.raises(ms.NotFound):
            owner.space("another").wait(version)
        token, rng = base64.urlsafe_b64decode(version + "=="), random.Random(1)
        for at in range(len(token)):
            damaged = bytearray(token)
            damaged[at] ^= 1 << rng.randrange(8)
            for data in (damaged, token[:at + 1] + rng.randbytes(rng.randrange(50, 250))):
                with pytest.raises((ms.Error, ValueError)):
                    space.wait(base64.urlsafe_b64encode(data).decode().rstrip("="), timeout=0)


def test_nodes_that_poll_their_versions_stop_merging(fleet):
    devices = [fleet.device() for _ in range(12)]

    def poll_and_sync():
        versions = [device.version for device in devices]
        for device in devices:
            fleet.hub.node.apply_bundle(fleet.bundle(device))
        everything = fleet.bundle(fleet.hub)
        for device in devices:
            device.node.apply_bundle(everything)
        return versions

    for device in devices:
        device.table("rows")[device.node.id] = 1
    poll_and_sync()
    merged = poll_and_sync()
    assert poll_and_sync() == merged
    devices[0].node.apply_bundle(fleet.write(1)[0])
    assert rows_at(devices[0], merged[0]) == 13
    assert rows_at(devices[0], devices[0].version) == 14


def test_the_version_of_a_client_is_portable(fleet):
    other = fleet.device()
    fleet.write(11)
    program = "import meshsync, sys; print(meshsync.open(sys.argv[1], client=True)" \
              ".space(sys.argv[2]).version, end='')"
    version = subprocess.check_output(
        [sys.executable, "-c", program, fleet.hub.node.path, fleet.hub.name], text=True,
        timeout=120)
    other.node.apply_bundle(fleet.bundle(fleet.hub))
    assert rows_at(other, version) == 12
