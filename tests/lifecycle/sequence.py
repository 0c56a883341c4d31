# SPDX-License-Identifier: Apache-2.0
"""Turns a seed into a sequence: rounds of work and events, each followed by a partial sync."""

from pathlib import Path

from device import Device
from events import EVENTS, INAPPLICABLE, back_up, work
from feature import SPARED
from routes import ROUTES, Bundles
from shell import Mismatch, expect
from world import World

ROUNDS = 3


def play(world: World) -> None:
    world.set_up()
    if world.chance(0.6):
        device = world.pick(lambda device: device.role == "member")
        role = world.random.choice(("admin --level 2", "signer"))
        world.founder.cli(f"access grant lab {device.id} {role}")
    for feature in (feature for feature in world.features if feature.weight):
        device = world.pick(feature.can_act)
        world.say(f"{feature.name}: {device}")
        feature.act(device)
    world.sync(world.devices)
    for number in range(1, ROUNDS + 1):
        play_round(world, world.seed // len(ROUTES) * ROUNDS + number)
        world.sync(world.devices if number == ROUNDS else [world.pick()])
    if world.revoked:
        return_of_the_revoked(world)
    inspect_stores(world)


def play_round(world: World, turn: int) -> None:
    """One event is taken in turn, so that a few consecutive seeds have each on each route."""
    possible = [name for name in EVENTS if (name, world.route_name) not in INAPPLICABLE]
    names = world.random.choices(possible, k=world.random.randint(0, 2))
    names.insert(world.random.randint(0, len(names)), possible[turn % len(possible)])
    world.say("some devices go offline")
    for device in world.devices:
        if world.chance(0.5):
            device.stop()
            device.exposed = False
    for device in world.devices:
        if not device.backup and world.chance(0.6):
            back_up(world, device)
    work(world, 5)
    for name in names:
        EVENTS[name](world)
        work(world, 2)


def return_of_the_revoked(world: World) -> None:
    """Revoked devices come online, and also hand in their excluded changes as bundles."""
    world.say(f"the revoked devices return: {world.revoked}")
    for device in world.revoked:
        device.cli(f"bundle create lab {device}/bundle {'--plaintext' if device.encrypted else ''}")
        world.start(device)
        world.pick().cli(f"bundle apply {device}/bundle --trust", check=False)
    world.founder.cli("put lab scratch news confidential")
    world.sync(world.devices)
    for device in world.revoked:
        expect(f"the exit code of a read of new data on {device}",
               device.cli("get lab scratch news", check=False).code, 1)
        device.stop()


def finish_erasures(world: World) -> None:
    """The command fails until the administrators have acknowledged the erasures. A restored node
    may also need the remedies that its message names."""
    for device in world.devices:
        try:
            device.cli("erase lab")
        except Mismatch as failure:
            if SPARED in str(failure):
                release_spared_files(world, device)
            raise


def release_spared_files(world: World, device: Device) -> None:
    device.cli("content clean lab --replaced")
    remedy = device.cli("erase lab", check=False).text
    for other in world.devices:
        if f"sync it directly with device {other.id[:16]}" in remedy:
            Bundles(world).send(other, device, files=False)


def inspect_stores(world: World) -> None:
    """Every store passes verification, and holds neither erased nor unencrypted values."""
    world.say("inspect the stores")
    erased = world.model.destroyed()
    if erased:
        world.eventually(lambda: finish_erasures(world))
    for device in world.devices:
        device.stop()
        device.cli("verify lab")
        if hidden := ["value-"] if device.encrypted else erased:
            device.cli("shrink")
            for path in sorted(Path(device.home).glob("*.damaged-*")):
                if f"{path.name} in the node's folder" in Path(device.name, "log").read_text():
                    world.shell.remove(str(path))  # The node leaves this to its operator.
            for path in filter(Path.is_file, Path(device.home).rglob("*")):
                content = path.read_bytes()
                expect(f"values in {path}", [w for w in hidden if w.encode() in content], [])
