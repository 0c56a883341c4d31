# SPDX-License-Identifier: Apache-2.0
"""The devices of one sequence, and the sync after which they are compared with the model.

Between two syncs, the model cannot know what the online devices have exchanged. Steps therefore
choose operations whose possible outcomes it can list, and every device that was online takes
part in the next sync. No random choice depends on an answer of the product."""

import itertools
import random
from collections.abc import Callable, Collection, Iterable
from typing import Any

from device import SECRET, Device
from feature import Feature, select
from links import GOOD, Condition
from model import Fact, Model
from routes import ROUTES, Bundles
from shell import Mismatch, Shell, T, expect


class World:
    def __init__(self, shell: Shell, seed: int, route: str, only: Collection[str] = (),
                 link: Condition = GOOD) -> None:
        self.shell, self.seed, self.route_name = shell, seed, route
        self.random = random.Random(seed)
        self.kills = random.Random(seed)  # For commands that may depend on the product's answers.
        self.numbers = itertools.count(1)
        self.model = Model()
        self.link = link
        self.route = ROUTES[route](self)
        self.features = [kind(self) for kind in select(only)]
        self.founder = Device(shell, "office", "admin")
        self.devices = [self.founder]
        self.revoked: list[Device] = []
        self.group: list[Device] = []  # The devices of the latest sync.
        self.recovery_key = ""
        self.has_snapshots = False  # Whether any device may lack history.
        self.unchecked: list[tuple[Feature, str, Device]] = []
        self.covered: set[tuple[str, str]] = set()

    def set_up(self) -> None:
        self.shell.append("secret", SECRET)
        self.shell.run("chmod", "600", "secret")
        if owners := [feature for feature in self.features if feature.owns_space]:
            owners[0].create_space(self.founder)
        else:
            self.recovery_key = self.founder.cli("space create lab")["recovery_key"]
        self.founder.id = self.founder.cli("id")["id"]
        self.record(self.founder, "access", self.founder.name, "admin")
        self.founder.cli("collection lab scratch --type register")  # The model ignores it.
        self.route.set_up()
        self.start(self.founder)
        for name, role in (("laptop", "member"), ("sensor", "writer"), ("screen", "reader")):
            self.add_device(name, role, self.founder)
        for feature in self.features:
            feature.set_up(self.founder)
        self.sync(self.devices)

    def say(self, step: str) -> None:
        self.shell.note(f"\n# {step}")

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def word(self) -> str:
        """A value that is no part of any other."""
        return f"value-{next(self.numbers)}-x"

    def record(self, device: Device, topic: str, key: str, value: Any, version: str = "") -> Fact:
        fact = Fact(topic, key, value, device.name, set(self.model.about(topic, key)),
                    version=version, ahead_s=max(0, device.ahead_s))
        self.model.facts.append(fact)
        device.knows.add(fact)
        return fact

    def is_current(self, device: Device, topic: str, key: str | None = None) -> bool:
        """Whether the device certainly knows every fact about a topic, or about one key."""
        return device.knows.issuperset(self.model.about(topic, key))

    def published(self) -> set[Fact]:
        """The facts that an online device may have received."""
        return self.route.stored.union(*(device.knows | device.lost for device
                                         in self.devices + self.revoked if device.exposed))

    def on_their_way(self, device: Device) -> set[Fact]:
        """The facts of which the model cannot tell whether the device has them."""
        if device.recovering:
            return set(self.model.facts) - device.knows
        return self.published() - device.knows if device.exposed else set()

    def cover(self, case: str) -> None:
        self.covered.add((case, self.route_name))

    def try_killed(self, device: Device, line: str) -> bool:
        """Sometimes makes a first attempt at a command, and kills it. Returns True if that attempt
        has succeeded. Otherwise the user repeats the command, which must then do all its work."""
        return self.kills.random() < 0.5 and device.cli_killed(line, self.kills, check=False)

    def pick(self, suits: Callable[[Device], object] = lambda _: True) -> Device:
        """Chooses a device that is not recovering. If none suits, all devices sync first."""
        if not any(suits(device) for device in self.devices if not device.recovering):
            self.sync(self.devices)
        return self.random.choice([d for d in self.devices if not d.recovering and suits(d)])

    def begin(self, event: str, device: Device) -> None:
        """Announces an event, and notes the features that have state on its device."""
        self.say(f"{event}: {device}")
        self.unchecked += [(feature, event, device) for feature in self.features
                           if feature.has_state(device)]

    def add_device(self, name: str, role: str, inviter: Device) -> Device:
        device = Device(self.shell, name, role)
        self.devices.append(device)
        self.join(device, inviter)
        device.id = device.cli("id")["id"]
        return device

    def join(self, device: Device, inviter: Device) -> None:
        role = "member" if device.manages else device.role
        ticket = inviter.cli(f"space invite lab --role {role}")["ticket"]
        inviter.exposed |= self.route.is_visited
        device.cli(f"space join {ticket}")
        device.recovering, device.inviter = True, inviter
        self.record(inviter, "access", device.name, device.role)

    def start(self, device: Device) -> None:
        device.exposed = True
        if not device.process:
            self.route.start(device)

    def only_at(self, device: Device) -> set[Fact]:
        """The facts that the other devices cannot be relied on to supply."""
        return device.knows.difference(*(other.knows for other in self.devices if other.writes
                                         and other is not device and not other.recovering))

    def eventually(self, attempt: Callable[[], T]) -> T:
        """Waits for background work during a sync, which may need further exchanges."""
        return self.shell.until(attempt, lambda: self.route.exchange(self.group))

    def sync(self, chosen: Iterable[Device]) -> None:
        """Lets some devices converge, and compares each of them with the model."""
        stale = [member for device in self.devices if (member := self._meet_stale_member(device))]
        group = self._complete({*chosen, *stale})
        self.say(f"sync and check: {group}")
        # Only _meet_stale_member() decides whether a device catches up with a stale member.
        late = [device for device in group if device.lost and device is not self.route.hub]
        self.group = [device for device in group if device not in late]
        self._converge()
        for device in late:
            self.group.append(device)
            self._converge()
        self._retire_old_keys()
        known = self.route.stored.union(*(device.knows for device in group))
        for fact in known:
            fact.synced = True
        for device in group:
            device.knows = set(known)
        for feature, device in itertools.product(self.features, group):
            feature.settle(device)
        self._converge()
        for device in group:
            self._check(device)
            device.recovering, device.inviter, device.lost = False, None, set()
        self.shell.until(lambda: self.route.flush(group))

    def _meet_stale_member(self, device: Device) -> Device | None:
        """Lets a restored device catch up with the member that has least of what it has lost."""
        members = [other for other in self.devices if not other.recovering
                   and not other.old_id and self.is_current(other, "access")
                   and device.lost - other.knows - self.route.stored]
        if not members or device.inviter or device.process:
            return None
        member = max(members, key=lambda other: len(device.lost - other.knows))
        self.say(f"{device} first meets the stale {member}")
        Bundles(self).send(member, device)
        for feature in self.features:
            feature.after("stale sync", device)
        return member

    def _complete(self, group: set[Device]) -> list[Device]:
        """Adds the devices without which a sync has no certain outcome."""
        for device in self.devices:
            if device.exposed or device.recovering or device.old_id or device is self.route.hub:
                group |= {device, device.inviter or device}
            if device.old_id:
                group.add(self.founder)
        # Nodes accept erased values only from writers, and sessions only from known members.
        needed = set[Fact]().union(*(d.lost if d.writes else d.lost | d.knows for d in group))
        if any(not self.is_current(device, "access") for device in group):
            needed.update(self.model.about("access"))
        needed -= self.route.stored
        for device in sorted(self.devices, key=lambda device: device not in group):
            is_source = device.writes and not device.recovering
            if is_source and (needed & device.knows or len(group) < self.route.group_min):
                group.add(device)
                needed -= device.knows
        return sorted((device for device in self.devices if device in group),
                      key=lambda d: (d is not self.route.hub, d.recovering, not d.writes))

    def _converge(self) -> None:
        def agree() -> None:
            self.route.flush(self.group)
            replies = {device: device.http("digest") for device in self.group}
            states = {d: (reply["clock"][:8], reply["digest"][:8]) for d, reply in replies.items()}
            if len(set(states.values())) > 1:
                raise Mismatch(f"the devices do not converge; clocks and digests: {states}")
            for device in self.group:
                own = [row["rights"] for row in device.http("devices").rows if row["self"]]
                expect(f"{device} is admitted", any(own), True)

        for device in self.group:
            self.start(device)
        self.eventually(agree)

    def _retire_old_keys(self) -> None:
        for device in (device for device in self.devices if device.old_id):
            if device is self.founder:
                device.cli(f"access recover lab {device.old_id}", self.recovery_key)
            else:
                self.founder.cli(f"access replace lab {device.old_id} {device.id}")
            device.old_id = ""
            self._converge()

    def _check(self, device: Device) -> None:
        for feature in self.features:
            try:
                feature.check(device)
            except Mismatch as mismatch:
                raise Mismatch(f"{feature.name} on {device}: {mismatch}") from None
            if feature.has_state(device):
                self.cover(feature.name)
        for feature, event, place in self.unchecked:
            if place is device:
                self.covered |= {(feature.name, event), (event, self.route_name)}
        self.unchecked = [entry for entry in self.unchecked if entry[2] is not device]
