# SPDX-License-Identifier: Apache-2.0
"""The events in a device's life, each done as the manual describes it. An event syncs first only if
the model could not otherwise tell its outcome, and never to protect data: that is the product's
job. Several events can therefore overlap before the next sync."""

import signal
from pathlib import Path

from device import DISK_BYTES, INCOMPLETE, Device
from feature import Feature
from model import Fact
from routes import Bundles, Direct, Relay, Storage
from shell import Mismatch, expect
from world import World

LARGE_VALUE_BYTES = 4_000_000


def work(world: World, count: int, device: Device | None = None,
         features: list[Feature] | None = None) -> None:
    """Uses random features, on one device or on any."""
    features = features or world.features
    for feature in world.random.choices(features, [one.weight for one in features], k=count):
        able = [d for d in world.devices
                if device in (None, d) and not d.inviter and feature.can_act(d)]
        if able:
            actor = world.random.choice(able)
            world.say(f"{feature.name}: {actor}")
            feature.act(actor)


def notify(world: World, step: str, device: Device) -> None:
    for feature in world.features:
        feature.after(step, device)


def go_offline(device: Device) -> None:
    """Directly after a sync, the model knows exactly which facts the device has."""
    device.stop()
    device.exposed = False


def back_up(world: World, device: Device) -> None:
    world.say(f"backup: {device}")
    world.shell.remove(f"{device}/backup")
    line = f"backup {device}/backup" + world.random.choice((" --no-content", ""))
    reply = device.cli(line, check=False)
    if reply.code not in (0, INCOMPLETE):  # A change may have arrived before the bytes of its file.
        if "FILE_UNREADABLE" not in reply.text or not world.on_their_way(device):
            raise Mismatch(f"the backup of {device} failed: {reply.text}")
        device.cli(f"{line} --anyway")
    device.backup = set(device.knows), device.encrypted
    notify(world, "backup", device)


def is_inviting(world: World, device: Device) -> bool:
    return any(other.inviter is device for other in world.devices)


def interrupt(world: World, device: Device) -> None:
    for feature in world.features if device.writes else ():
        feature.interrupt(device)
    device.stop(signal.SIGKILL)


def can_lose(world: World, device: Device) -> bool:
    """Whether the model can tell the outcome if the device loses its store now."""
    topics = {"access", *(feature.name for feature in world.features if not feature.can_lose)}
    elsewhere = world.published().union(device.backup[0] if device.backup else ())
    return not any(fact.synced or fact in elsewhere or fact.topic in topics
                   for fact in world.only_at(device))


def prepare_loss(world: World, device: Device) -> Device:
    """Leaves the device with unsent changes. Returns a member that can invite it again."""
    if device is world.route.hub or not can_lose(world, device):
        world.sync(world.devices)
    inviter = world.pick(lambda other: other.manages and other is not device)
    if world.chance(0.8):
        interrupt(world, device)
        work(world, 4, device, [feature for feature in world.features if feature.can_lose])
    return inviter


def lose_store(world: World, device: Device, kept: set[Fact]) -> None:
    unsent = world.only_at(device)
    kept = set(kept)
    for feature in world.features:
        kept |= feature.salvage(device, (unsent - kept) & set(world.model.about(feature.name)))
    world.model.discard(unsent - kept)
    if unsent - kept:
        world.cover("lost changes")
    device.lost, device.knows, device.recovering = device.knows - unsent, kept, True


def remove_with(world: World, device: Device, line: str) -> None:
    """After a killed attempt, the command may find nothing left to remove."""
    if device.process or not world.try_killed(device, line):
        reply = device.cli(line, check=False)
        if reply.code != 0 and "E_NOT_FOUND" not in reply.text:
            raise Mismatch(f"{line} failed on {device}: {reply.text}")
        if "run this node until" in reply.text:
            device.start()
            world.shell.until(lambda: expect("objects remain", "cold-erased-space"
                                             in device.cli("doctor", check=False).text, False))


def kill(world: World) -> None:
    """The node dies during a write, and so do the commands that follow it."""
    device = world.pick()
    world.start(device)
    work(world, 3, device)
    world.begin("kill", device)
    for _ in range(2):
        interrupt(world, device)
    command = world.random.choice(("shrink", "space compact lab", "content clean lab"))
    world.has_snapshots |= "compact" in command
    device.cli_killed(command, world.random)


def full_disk(world: World) -> None:
    """A full node refuses writes, still sends its changes, and resumes without a restart."""
    shell, hub = world.shell, world.route.hub
    device = world.pick(lambda device: device.writes)
    witness = world.pick(lambda other: other is not device and (hub in (None, device, other)))
    word = world.word()
    if stops := world.chance(0.5):
        device.stop()
    work(world, 2, device)
    world.start(witness)
    work(world, 2, witness)
    device.cli(f"put lab scratch {word} sent")
    if stops:
        device.stop()
        device.cli("shrink")
    if shell.can_mount:
        world.begin("full disk", device)
        fill_disk(device)
    if witness.writes:
        witness.cli(f"put lab scratch incoming {word}")
    world.start(device)
    if isinstance(world.route, Storage):
        # A node uploads only after it has stored the log, which may hold a revocation.
        visit = device.cli("storage sync lab", check=False)
        if "E_DISK_FULL" in visit.text or "E_STORE_FULL" in visit.text:  # The latter is for files.
            world.say(visit.text.strip())
            expect("a read after it", device.cli(f"get lab scratch {word}")["value"], "sent")
            shell.remove(f"{device.disk}/ballast")
    if can_send_when_full(world, device, witness):
        # A bundle with files would first have to commit the edits in the synced folder.
        shell.until(lambda: witness.http(f"collections/scratch/keys/{word}"),
                    lambda: world.route.send(device, witness, files=False))
    expect("a read on a full disk", device.cli(f"get lab scratch {word}")["value"], "sent")
    shell.remove(f"{device.disk}/ballast")
    shell.until(lambda: device.cli(f"del lab scratch {word}"))


def can_send_when_full(world: World, device: Device, witness: Device) -> bool:
    """The limit of the guarantee: a full node cannot store a new member, key or mailbox."""
    return device not in world.route.unaware and all(
        world.is_current(device, "access", key) for key in (witness.name, f"key of {witness}"))


def fill_disk(device: Device) -> None:
    shell = device.shell
    shell.run("sh", "-c", f"head -c {LARGE_VALUE_BYTES} /dev/urandom > large")
    for _ in range(DISK_BYTES // LARGE_VALUE_BYTES):
        shell.run("sh", "-c", f"cat /dev/zero >> {device.disk}/ballast", check=False)
        reply = device.cli("put lab scratch large --file large", check=False)
        if reply.code != 0:
            break
    if "E_DISK_FULL" not in reply.text:
        raise Mismatch(f"a write to the full disk of {device} gave: {reply.text}")


def restore(world: World) -> None:
    device = world.pick(lambda device: not device.old_id)
    if not device.backup:
        back_up(world, device)
        work(world, 4, device)
    if not can_lose(world, device):
        world.sync([device])  # Members that are offline become stale.
    prepare_loss(world, device)
    world.begin("restore", device)
    device.stop()
    assert device.backup
    known, device.encrypted = device.backup
    world.shell.run("rm", "-r", device.home)
    world.try_killed(device, f"restore {device}/backup")
    if not Path(device.home, "identity.key").exists():  # A restore writes the key last.
        world.shell.run("rm", "-rf", device.home)
        device.cli(f"restore {device}/backup")
    lose_store(world, device, known)
    notify(world, "restore", device)
    if not isinstance(world.route, Relay | Storage) and world.chance(0.4):
        world.say(f"{device} runs without reaching anybody")
        device.start()
        device.cli("folder sync lab --timeout 0.3", check=False)
        device.stop()


def repair(world: World) -> None:
    device = world.pick()
    inviter = prepare_loss(world, device)
    world.begin("repair", device)
    device.stop()
    world.shell.run("truncate", "--size", "10000", f"{device.home}/data.mdb")
    remove_with(world, device, "repair")
    lose_store(world, device, set())
    world.join(device, inviter)
    notify(world, "repair", device)


def compaction(world: World) -> None:
    """Most devices compact, and a newcomer joins."""
    if world.chance(0.5):
        world.sync(world.devices)  # No offline peer delays this compaction.
    world.has_snapshots = True
    inviter = world.pick(lambda device: device.manages)
    for device in world.devices:
        if device is inviter or (not device.recovering and world.chance(0.7)):
            world.begin("compaction", device)
            device.cli("space compact lab")
    add_newcomer(world, world.random.choice(("member", "writer", "reader")), inviter)


def add_newcomer(world: World, role: str, inviter: Device) -> None:
    world.say(f"a new {role} joins")
    notify(world, "newcomer", world.add_device(f"new{next(world.numbers)}", role, inviter))


def undo(world: World) -> None:
    device = world.pick(lambda device: device.writes)
    world.begin("undo", device)
    for feature in world.features:
        feature.undo(device)


def erasure(world: World) -> None:
    device = world.pick(lambda device: device.manages)
    world.begin("erasure", device)
    device.exposed |= world.route.is_visited
    world.has_snapshots = True
    for feature in world.features:
        feature.erase(device)


def exclude(world: World, device: Device) -> None:
    """The device does its last work, which it does not send."""
    device.stop()
    count = len(world.model.facts)
    work(world, 4, device)
    world.model.exclude([fact for fact in world.model.facts[count:] if fact.author == device.name])
    world.devices.remove(device)


def revocation(world: World) -> None:
    """The founder revokes a device. The changes that the device has delivered to anyone must stay,
    even if the founder lacks them, and its unsent changes must never take effect."""
    admin = world.founder
    device = world.pick(lambda device: device not in (admin, world.route.hub))
    if admin.recovering or admin.old_id or not world.is_current(admin, "access"):
        world.sync([admin, device])
    if not admin.exposed and not device.recovering:
        work(world, 2, device)
    if world.only_at(device):  # The model must know which changes were sent, and to whom.
        writers = [other for other in world.devices if other.writes and other is not device]
        world.sync([device, writers[-1]])
    lacking = {fact for fact in device.knows if fact.author == device.name} - admin.knows
    exclude(world, device)
    if lacking:
        bring_within_reach(world, admin, lacking)
    world.begin("revocation", admin)
    reply = admin.cli(f"access revoke lab {device.id}", check=False)
    if reply.code != 0:
        peers = [world.route.hub] if world.route.hub else world.devices
        is_alone = not any(other.process for other in peers if other is not admin)
        if lacking or not is_alone or "no peer answered" not in reply.text:
            raise Mismatch(f"the revocation failed: {reply.text}")
        admin.cli(f"access revoke lab {device.id} --offline")
    admin.exposed |= not isinstance(world.route, Bundles)  # The command syncs.
    world.record(admin, "access", device.name, None)
    world.revoked.append(device)
    if device.manages or len(world.devices) < 3:
        add_newcomer(world, "member", admin)


def bring_within_reach(world: World, admin: Device, facts: set[Fact]) -> None:
    """Starts the nodes that have the facts, and does not wait for them to connect."""
    route = world.route
    world.cover("stale revoker")
    holders = [other for other in world.devices
               if other.writes and not other.recovering and facts & other.knows - route.stored]
    if isinstance(route, Bundles):
        for holder in holders:  # Only a person can carry them.
            route.send(holder, admin)
        admin.exposed = True
    elif holders:
        admin.stop()
        for device in (*([route.hub] if route.hub else holders), admin):
            world.start(device)


def rotation(world: World) -> None:
    """The next sync revokes the old key. That ends its tickets and makes its backup useless."""
    device = world.pick(lambda device: not device.old_id and not is_inviting(world, device)
                        and (device is not world.founder or world.recovery_key))
    world.begin("rotation", device)
    device.stop()
    world.try_killed(device, "key rotate")
    device.old_id, device.id, device.backup = device.id, device.cli("id")["id"], None
    if device.id == device.old_id:
        device.id = device.cli("key rotate")["id"]
    world.record(device, "access", f"key of {device}", "rotated")
    notify(world, "rotation", device)


def encryption(world: World) -> None:
    device = world.random.choice(world.devices)
    world.begin("encryption", device)
    device.stop()
    world.shell.run("sh", "-c", f"rm -rf {device.home}/*.damaged-*")
    cost = "" if device.encrypted else "--cost minimal"
    device.encrypted = True
    if not world.try_killed(device, f"encrypt {cost}"):
        device.cli(f"encrypt {cost}")


def receiver_for(world: World, device: Device) -> Device | None:
    """A member that will certainly have all of the device's facts, once the device has left."""
    route = world.route
    later = {feature.name for feature in world.features if feature.commits_later}
    if (isinstance(route, Bundles) or device is route.hub or device.old_id or route.unaware
            or any(fact.topic in later for fact in world.only_at(device))):
        return None
    members = [other for other in world.devices if other.manages and other is not device
               and not other.recovering and world.is_current(other, "access")
               and route.hub in (None, other)]
    return members[0] if members and world.is_current(device, "access") else None


def leave_with_unsent_work(world: World, device: Device, receiver: Device) -> None:
    """As at the end of a job, the device leaves at once. That must deliver all its work."""
    route = world.route
    device.stop()
    work(world, 4, device, [feature for feature in world.features if not feature.commits_later])
    world.begin("rejoin", device)
    world.cover("delivered on leaving")
    if isinstance(route, Direct):  # Any running node could become the one that has the work.
        for other in world.devices:
            other.stop()
    if isinstance(route, Relay | Storage):
        route.stored |= device.knows
    else:
        world.start(receiver)
        world.start(device)
        receiver.knows |= device.knows
    device.exposed = True
    remove_with(world, device, "space leave --erase lab")
    device.stop()
    device.lost, device.knows, device.recovering = device.knows, set(), True


def leave_with_loss(world: World, device: Device, step: str) -> None:
    """Only --force leaves with unsent work. Without --erase, the node keeps it."""
    world.begin("rejoin", device)
    stored = {feature.name for feature in world.features if not feature.commits_later}
    if (step != "leave" and isinstance(world.route, Bundles)
            and any(fact.topic in stored for fact in world.only_at(device))):
        reply = device.cli("space leave --erase lab", check=False)
        expect(f"a refusal in {reply.text}", "may have the only copy" in reply.text, True)
    delivers = step == "leave" and isinstance(world.route, Storage)
    device.exposed |= delivers
    remove_with(world, device, f"space {step} lab" + ("" if delivers else " --force"))
    device.stop()
    lose_store(world, device, device.knows if step == "leave" else set())


def rejoin(world: World) -> None:
    device = world.pick()
    step = "leave --erase" if world.chance(0.7) else "leave"
    if step != "leave" and world.chance(0.6) and (inviter := receiver_for(world, device)):
        leave_with_unsent_work(world, device, inviter)
    else:
        inviter = prepare_loss(world, device)
        leave_with_loss(world, device, step)
    notify(world, step, device)
    world.join(device, inviter)
    notify(world, "rejoin", device)


def lost_mailbox(world: World) -> None:
    """The relay is restored without its mailbox. Only an administrator has to act."""
    relay = world.route
    assert isinstance(relay, Relay)
    if world.founder.recovering:
        world.sync([])  # It would come online last, and the others need it to find the new mailbox.
    for device in world.devices:
        world.begin("lost mailbox", device)
    relay.restore_host()
    work(world, 3)
    sources = [device for device in world.devices if device.writes and relay.stored <= device.knows]
    world.sync([world.founder, *(sources[:1] or world.devices)])


EVENTS = (kill, full_disk, restore, repair, compaction, undo, erasure, revocation, rotation,
          encryption, rejoin, lost_mailbox)
