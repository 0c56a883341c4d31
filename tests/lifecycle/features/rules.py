# SPDX-License-Identifier: Apache-2.0
"""Rules: a node refuses its own bad values, hides those of others, and prefers a named device."""

import json

from device import Device
from feature import Feature
from shell import expect


class Rules(Feature):
    weight = 2

    def set_up(self, founder: Device) -> None:
        self.preferred = self.random.choice([d for d in self.world.devices if d.writes])
        founder.cli("collection lab readings --columns level:i8")
        founder.cli("collection lab votes --type register")
        founder.cli("rules lab votes -", json.dumps({"x-prefer": {"devices": [self.preferred.id]}}))
        self.set_maximum(founder)

    def can_act(self, device: Device) -> bool:
        """The model must know which rules the device has."""
        is_isolated = not device.exposed and not device.recovering
        return device.writes and (is_isolated or self.is_current(device, "maximum"))

    def set_maximum(self, device: Device) -> None:
        maximum = self.random.randint(3, 7)
        device.cli("rules lab readings - --force",
                   json.dumps({"properties": {"level": {"maximum": maximum}}}))
        self.record(device, "maximum", maximum)

    def act(self, device: Device) -> None:
        key, level = f"k{next(self.world.numbers)}", self.random.randint(1, 8)
        reply = device.cli(f"""put lab readings {key} '{{"level":{level}}}'""", check=False)
        is_valid = level <= self.view(device)["maximum"]
        expect(f"the outcome of {reply.text}", (reply.code == 0, "breaks the rules" in reply.text),
               (is_valid, not is_valid))
        if is_valid:
            self.record(device, key, level)
        if self.is_current(device, "maximum") and self.world.chance(0.4):
            self.set_maximum(device)
        self.vote(device, key)

    def vote(self, device: Device, key: str) -> None:
        """The preferred device wins against a later write that cannot have seen its own."""
        first = self.preferred
        if first is not device and first in self.world.devices and not (
                first.process or first.inviter):
            for voter, topic in ((first, "preferred votes"), (device, "other votes")):
                voter.cli(f"put lab votes {key} {voter}")
                self.world.record(voter, topic, key, voter.name)

    def check(self, device: Device) -> None:
        levels = self.view(device)
        maximum = levels.pop("maximum")
        valid = {key: {"level": level} for key, level in levels.items() if level <= maximum}
        expect("the valid rows", device.scan("readings"), valid)
        hidden = {row["key"] for row in device.http("collections/readings/quarantine").rows}
        expect("the quarantine", hidden, levels.keys() - valid.keys())
        expect("the votes", device.scan("votes"), self.model.view("other votes", device.knows)
               | self.model.view("preferred votes", device.knows))
