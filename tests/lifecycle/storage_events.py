# SPDX-License-Identifier: Apache-2.0
"""The events of a team that relies on a storage. Each starts with a sync of all devices."""

from device import Device
from events import add_newcomer, exclude, go_offline, notify, work
from objects import KINDS
from routes import Storage
from shell import expect
from world import World

CLOCK_ERRORS_S = (40 * 60, 5 * 3600, 3 * 86400)  # Each exceeds the duration of a sequence.
HARMS = ("lost", "truncated", "flipped")


def stop_all(world: World) -> Storage:
    assert isinstance(world.route, Storage)
    world.sync(world.devices)
    for device in world.devices:
        go_offline(device)
    return world.route


def expect_warning(device: Device, side: str | None) -> None:
    """A visit warns before it uploads."""
    device.cli("put lab scratch clock 1")
    text = device.cli("storage sync lab", check=False).text
    expect(f"the warning about the clock of {device} in {text}",
           next((one for one in ("ahead of", "behind") if f"s {one} the storage" in text), None),
           side)


def use_everything(world: World, device: Device) -> None:
    for feature in world.features:
        if feature.weight and feature.can_act(device):
            world.say(f"{feature.name}: {device}")
            feature.act(device)


def wrong_clock(world: World, is_fast: bool) -> None:
    """Two devices take turns, and one has a wrong clock. Its changes stay in the space after the
    correction. A slow device writes first, because the model cannot date its concurrent writes."""
    stop_all(world)
    device, other = world.random.sample([one for one in world.devices if one.manages], 2)
    device.ahead_s = world.random.choice(CLOCK_ERRORS_S) * (1 if is_fast else -1)
    world.begin("fast clock" if is_fast else "slow clock", device)
    expect_warning(device, "ahead of" if is_fast else "behind")
    use_everything(world, device)
    work(world, 2, other)
    world.sync([device, other])
    go_offline(device)
    go_offline(other)
    expect_warning(other, None)
    use_everything(world, other)
    world.sync([device, other])
    go_offline(device)
    world.say(f"the clock of {device} is corrected")
    device.ahead_s = 0
    expect_warning(device, None)


def fast_clock(world: World) -> None:
    wrong_clock(world, is_fast=True)


def slow_clock(world: World) -> None:
    wrong_clock(world, is_fast=False)


def damage(world: World, kind: str, harm: str) -> None:
    """Harms one object, or every pack, because a single one may be spare."""
    assert isinstance(world.route, Storage)
    objects, random = world.route.objects, world.kills
    names = sorted(name for name, size in objects.list(kind).items()
                   if size > 1 and "damaged-" not in name)
    for name in names if kind == "packs" else random.sample(names, min(1, len(names))):
        data = bytearray(objects.get(name))
        at = random.randrange(len(data))
        world.shell.note(f"# {objects.url}/{name} is {harm} at byte {at} of {len(data)}")
        data[at] ^= 1 << random.randrange(8)
        if harm == "lost":
            objects.delete(name)
        else:
            objects.put(name, bytes(data[:at] if harm == "truncated" else data))
        world.cover(f"{harm} object")
        world.cover(f"damaged {kind}")


def read_storage(world: World, reader: Device, is_whole: bool) -> None:
    for feature in world.features:
        feature.read_storage(reader, is_whole)


def survive_damage(world: World, reader: Device, kind: str, harm: str) -> None:
    """No reader gets wrong data, and none fails after a verification has passed."""
    admin = world.founder
    world.say(f"damage to {kind}: {harm}")
    damage(world, kind, harm)
    if is_read_first := world.chance(0.5):
        read_storage(world, reader, is_whole=False)
    if admin.cli("content verify lab", check=False).code != 0:
        world.cover("reported damage")
        if not is_read_first:
            read_storage(world, reader, is_whole=False)
        for feature in world.features if kind == "packs" else ():
            feature.replace_packs()
        admin.cli("storage repair lab")
        admin.cli("content verify lab")
    read_storage(world, reader, is_whole=True)
    reader.cli("storage sync lab")  # It comes last, because it would upload the files that it has.


def damaged_storage(world: World) -> None:
    """Objects of each kind are damaged in turn. A newcomer meets the first of them."""
    stop_all(world)
    admin = world.founder
    world.begin("damaged storage", admin)
    notify(world, "jobs", admin)
    add_newcomer(world, "reader", admin)
    reader, first = world.devices[-1], world.random.randrange(len(HARMS))
    reader.exposed = True
    for number, kind in enumerate(world.random.sample(KINDS, len(KINDS)), first):
        survive_damage(world, reader, kind, HARMS[number % len(HARMS)])


def racing_prune(world: World) -> None:
    stop_all(world)
    world.has_snapshots = True
    world.begin("racing prune", world.founder)
    notify(world, "jobs", world.founder)
    for feature in world.features:
        feature.race_prune()
    for device in world.devices:
        device.exposed |= device.manages


def lost_founder(world: World) -> None:
    """A new device has only the recovery key and the storage. It gets everything while all members
    are offline, and takes the founder's place. The lost device returns at the end."""
    storage, lost = stop_all(world), world.founder
    exclude(world, lost)
    heir = world.founder = Device(world.shell, f"heir{next(world.numbers)}", "admin")
    world.say(f"{lost} is lost")
    heir.cli("init")
    heir.cli(f"storage recover lab {storage.objects.url}", world.recovery_key)
    heir.cli(f"access recover lab {lost.id}", world.recovery_key)
    heir.id, heir.knows, heir.recovering = heir.cli("id")["id"], set(storage.stored), True
    world.record(heir, "access", heir.name, "admin")
    world.record(heir, "access", lost.name, None)
    world.devices.append(heir)
    world.revoked.append(lost)
    notify(world, "newcomer", heir)
    world.begin("lost founder", heir)
    world.sync([heir])
    expect("the devices that have helped", world.group, [heir])


EVENTS = (fast_clock, slow_clock, damaged_storage, racing_prune, lost_founder)
