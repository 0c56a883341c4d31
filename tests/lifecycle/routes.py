# SPDX-License-Identifier: Apache-2.0
"""The ways in which the devices of a sequence reach each other."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from device import Device
from links import GOOD, Proxy
from model import Fact
from objects import KINDS, Directory, Prefix
from shell import Mismatch

if TYPE_CHECKING:
    from world import World


class Route:
    hub: Device | None = None  # A member that takes part in every sync.
    group_min = 2  # The fewest devices that can sync.
    is_visited = False  # Whether commands on a stopped node may use the route by themselves.

    def __init__(self, world: World) -> None:
        self.world = world
        self.stored: set[Fact] = set()  # The facts that the route itself delivers to any device.
        self.unaware: set[Device] = set()  # The devices that may still use a lost mailbox.
        self._proxies: dict[Device, Proxy] = {}

    def address(self, device: Device) -> str:
        """The address at which the others reach a device, over the sequence's kind of link."""
        world = self.world
        if world.link is GOOD:
            return device.address
        if device not in self._proxies:
            self._proxies[device] = Proxy(world.shell, device.address, world.link, world.seed,
                                          lambda: world.cover(world.link.name))
        return self._proxies[device].address

    def listen(self, device: Device) -> str:
        """The options of a listening node. Its tickets must not lead around the link."""
        public = "" if self.world.link is GOOD else f" --advertise {self.address(device)}"
        return f"--listen {device.address}{public}"

    def set_up(self) -> None:
        """Runs once the founder has created the space."""

    def start(self, device: Device) -> None:
        device.start()

    def send(self, sender: Device, receiver: Device, files: bool = True) -> None:
        """Moves changes in one direction, unless running nodes do that by themselves."""

    def exchange(self, group: list[Device]) -> None:
        for other in group[1:]:
            self.send(other, group[0])
        for other in group[1:]:
            self.send(group[0], other)

    def save(self) -> None:
        """Copies the route's remote state into the current directory."""

    def flush(self, group: list[Device]) -> None:
        """Waits until the devices have received from the route, and sent to it, all they can."""


class Direct(Route):
    def start(self, device: Device) -> None:
        peers = (f" --peer {self.address(d)}" for d in self.world.devices if d.process)
        device.start(self.listen(device) + "".join(peers))


class Hub(Route):
    def set_up(self) -> None:
        self.hub = self.world.add_device("hub", "member", self.world.founder)

    def start(self, device: Device) -> None:
        assert self.hub
        device.start(self.listen(device) if device is self.hub
                     else f"--peer {self.address(self.hub)}")
        for other in self.world.devices:
            if device is self.hub and other is not device and other.process:
                for verb in ("remove", "add"):  # This only shortens the delay before it redials.
                    other.cli(f"peer {verb} {self.address(device)}")


class Relay(Route):
    group_min = 1

    def set_up(self) -> None:
        self.host = Device(self.world.shell, "relay", "")
        self.create_mailbox()
        self.host.cli("backup relay/backup")

    def restore_host(self) -> None:
        self.host.stop()
        self.world.shell.run("rm", "-r", self.host.home)
        self.host.cli("restore relay/backup")
        self.unaware = set(self.world.devices)
        self.create_mailbox()

    def create_mailbox(self) -> None:
        ticket = self.host.cli(f"relay create lab --address {self.address(self.host)}")["ticket"]
        self.host.start(f"--listen {self.host.address}")
        self.world.founder.cli(f"relay add lab {ticket}")

    def flush(self, group: list[Device]) -> None:
        for device in group:
            device.cli("wait lab --relay --timeout 5")
            self.stored |= device.knows
            self.unaware.discard(device)


class Storage(Route):
    group_min = 1
    is_visited = True

    def set_up(self) -> None:
        seed = self.world.seed
        self.world.shell.mkdir("shared-disk")
        self.objects = Directory("shared-disk/lab") if seed % 2 else Prefix(f"storage-{seed}")
        self.world.founder.cli(f"storage add lab {self.objects.url}")

    def save(self) -> None:
        for kind in (*KINDS, "spare") if isinstance(self.objects, Prefix) else ():
            Path("shared-disk/copy", kind).mkdir(parents=True)
            for name in self.objects.list(kind):
                Path("shared-disk/copy", name).write_bytes(self.objects.get(name))

    def send(self, sender: Device, receiver: Device, files: bool = True) -> None:
        """This only shortens the delay before running nodes visit."""
        for device in sender, receiver:
            device.cli("storage sync lab", check=False)

    def exchange(self, group: list[Device]) -> None:
        for device in group:
            device.cli("storage sync lab", check=False)

    def flush(self, group: list[Device]) -> None:
        for device in group:
            reply = device.cli("storage sync lab", check=False)
            # The feature checks its folders, and settles those that wait for their user.
            if reply.code != 0 and "was visited, but a folder" not in reply.text:
                raise Mismatch(f"the visit of {device} failed: {reply.text}")
            self.stored |= device.knows


class Bundles(Route):
    def send(self, sender: Device, receiver: Device, files: bool = True) -> None:
        # A sender can encrypt only for the keys that it knows.
        is_known = not sender.recovering and self.world.is_current(sender, "access")
        plain = "--plaintext" if sender.encrypted and (receiver.inviter or not is_known) else ""
        for name in ("request", "bundle"):
            self.world.shell.remove(name)
        receiver.cli("bundle request lab request")
        content = "" if files else "--no-content"
        sender.bundle(f"bundle --since request {content} {plain}")
        if not receiver.process:
            self.world.try_killed(receiver, "bundle apply bundle --trust")
        receiver.cli("bundle apply bundle --trust")


ROUTES: dict[str, type[Route]] = {"direct": Direct, "hub": Hub, "relay": Relay, "bundles": Bundles,
                                  "storage": Storage}


def in_turn(is_storage: bool) -> list[str]:
    """The routes that consecutive seeds take."""
    return [name for name in ROUTES if (name == "storage") == is_storage]
