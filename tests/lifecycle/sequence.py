# SPDX-License-Identifier: Apache-2.0
"""Turns a seed into a sequence: rounds of work and events, each followed by a partial sync."""

import itertools
from collections.abc import Collection, Iterable
from pathlib import Path
from random import Random

import events
import storage_events
from device import Device
from events import back_up, go_offline, work
from feature import SPARED, remove_damaged_copies
from routes import Bundles, in_turn
from shell import Mismatch, expect
from world import World

ROUNDS = 3
EVENTS = {event.__name__.replace("_", " "): event
          for event in (*events.EVENTS, *storage_events.EVENTS)}


def why_inapplicable(event: str, route: str, features: Collection[str]) -> str:
    if event == "lost mailbox" and route != "relay":
        return "only a relay has a mailbox"
    if EVENTS[event] in storage_events.EVENTS and route != "storage":
        return "it needs a storage"
    return "only versions are pruned" * (event == "racing prune" and "versions" not in features)


def play(world: World, only: list[str], is_brief: bool = False) -> None:
    world.set_up()
    signer = None
    if world.chance(0.6):
        device = world.pick(lambda device: device.role == "member")
        role = world.random.choice(("admin --level 2", "signer"))
        world.founder.cli(f"access grant lab {device.id} {role}")
        signer = device if role == "signer" else None
    go_offline(world.pick(lambda device: device.writes and device is not world.route.hub))
    for feature in world.features:
        feature.contend()
    for feature in (feature for feature in world.features if feature.weight):
        device = world.pick(feature.can_act)
        world.say(f"{feature.name}: {device}")
        feature.act(device)
    world.sync(world.devices)
    rounds = [only] if is_brief else choose_events(world, only or [*EVENTS])
    for number, names in enumerate(rounds, 1):
        play_round(world, names)
        world.sync(world.devices if number == len(rounds) else [world.pick()])
    if signer and signer in world.revoked:
        # It may have sealed its excluded changes, and only --stolen voids such a snapshot.
        world.founder.cli(f"access revoke lab {signer.id} --stolen --offline")
        world.sync(world.devices)
    if world.revoked:
        return_of_the_revoked(world)
    inspect_stores(world)


def choose_events(world: World, allowed: list[str]) -> list[list[str]]:
    """Two events of each round are taken in turn, so that eight consecutive seeds have each event
    on each route. The order of the turns changes after 32 seeds."""
    features = [feature.name for feature in world.features]
    possible = [name for name in allowed if not why_inapplicable(name, world.route_name, features)]
    Random(f"{world.route_name} {world.seed // 32}").shuffle(possible)
    first = world.seed // len(in_turn(world.route_name == "storage")) * 2 * ROUNDS
    names = [possible[(first + turn) % len(possible)] for turn in range(2 * ROUNDS)]
    names += world.random.choices(possible, k=world.random.randint(0, 2))
    world.random.shuffle(names)
    return [names[number::ROUNDS] for number in range(ROUNDS)]


def play_round(world: World, names: list[str]) -> None:
    world.say("some devices go offline")
    for device in world.devices:
        if world.chance(0.5):
            go_offline(device)
    for device in world.devices:
        if not device.backup and world.chance(0.6):
            back_up(world, device)
    for feature in world.features:
        if world.chance(feature.weight / 6):
            feature.contend()
    work(world, 5)
    for name in names:
        EVENTS[name](world)
        work(world, 2)


def return_of_the_revoked(world: World) -> None:
    """Revoked devices come online, and also hand in their excluded changes as bundles."""
    world.say(f"the revoked devices return: {world.revoked}")
    for device in world.revoked:
        device.bundle(f"{device}/bundle {'--plaintext' if device.encrypted else ''}")
        world.start(device)
        world.pick().cli(f"bundle apply {device}/bundle --trust", check=False)
    world.founder.cli("put lab scratch news confidential")
    world.sync(world.devices)
    for device in world.revoked:
        expect(f"the exit code of a read of new data on {device}",
               device.cli("get lab scratch news", check=False).code, 1)
        device.stop()


def finish_erasures(world: World) -> None:
    """The command fails until the administrators have acknowledged the erasures. A restored or
    repaired node may also need the remedies that its message names."""
    for device in world.devices:
        reply = device.cli("erase lab", check=False)
        if reply.code == 0:
            continue
        remove_damaged_copies(device, reply)
        if SPARED in reply.text:
            release_spared_files(world, device)
        elif reply.body and reply["held_by"] == "copy":
            dismiss_concurrent_edits(world, device, [copy["command"] for copy in reply["copies"]])
        raise Mismatch(f"the erasures on {device} are unfinished: {reply.text}")


def dismiss_concurrent_edits(world: World, device: Device, commands: list[str]) -> None:
    """A file or row that was edited during its erasure is listed, and so is a revoked device's
    write to an erased key. Any other copy stays so."""
    places = {f"{name} {fact.key}" for name in ("files", "tables", "cells")
              for facts in [world.model.about(name)]
              for old in facts for erasure in old.erased_by for fact in facts
              if fact.value and fact.key == erasure.key
              and fact not in erasure.replaces and erasure not in fact.replaces}
    erased = {(fact.topic, fact.key) for fact in world.model.facts if fact.erased_by}
    places |= {f"{fact.topic} {fact.key}" for fact in world.model.excluded
               if fact.value and (fact.topic, fact.key) in erased}
    if all(command.partition(" erase lab ")[2] in places for command in commands):
        device.cli("erase lab --dismiss", check=False)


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
        for feature, device in itertools.product(world.features, world.devices):
            feature.inspect(device)
    for device in world.devices:
        device.stop()
        device.cli("verify lab")
        if erased:
            search_log(device, erased)
            search(Path(device.name, "folders").rglob("*"), erased)
        if hidden := ["value-"] if device.encrypted else erased:
            search(Path(device.home).rglob("*"), hidden)


def search_log(device: Device, words: list[str]) -> None:
    """A bundle shows the log in plain bytes, even that of an encrypted node."""
    device.bundle(f"{device}/all {'--plaintext' if device.encrypted else ''}")
    search([Path(device.name, "all")], words)


def search(paths: Iterable[Path], words: list[str]) -> None:
    for path in filter(Path.is_file, paths):
        content = path.read_bytes()
        expect(f"values in {path}", [word for word in words if word.encode() in content], [])
