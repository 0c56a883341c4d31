# SPDX-License-Identifier: Apache-2.0
"""Tags: the tagged rows and files stay readable on every device, until they are erased."""

import dataclasses

from device import Device
from feature import Feature
from keyed import Keyed
from model import Fact
from shell import expect


@dataclasses.dataclass
class Tag:
    facts: set[Fact]
    uncertain: set[tuple[str, str]]  # Topics and keys whose changes may have been on their way.


class Tags(Feature):
    def can_act(self, device: Device) -> bool:
        return device.manages and not device.recovering

    def act(self, device: Device) -> None:
        names = [name for name in self.view(device) if self.is_current(device, name)]
        if len(names) > 1:
            name = self.random.choice(names)
            device.cli(f"tag lab {name} --delete")
            self.record(device, name, None)
        name = f"v{next(self.world.numbers)}"
        device.cli(f"tag lab {name}")
        unknown = self.world.on_their_way(device)
        self.record(device, name, Tag(set(device.knows), {(f.topic, f.key) for f in unknown}))

    def check(self, device: Device) -> None:
        names = {row["name"] for row in device.http("tags").rows if row["name"].startswith("v")}
        expect("the tags", names, set(self.view(device)))
        for name, tag in self.view(device).items():
            for feature in self.world.features:
                if isinstance(feature, Keyed) and feature.name in ("tables", "cells", "files"):
                    self.compare(device, feature, name, tag)

    def compare(self, device: Device, feature: Keyed, name: str, tag: Tag) -> None:
        # A node may still be fetching the tag. Its first answer must be right.
        found = self.world.eventually(lambda: feature.read(device, name))
        expected = feature.view(device, tag.facts)
        for key in sorted({*found, *expected}):
            if (feature.name, key) not in tag.uncertain:
                expect(f"{key} of {feature.name} at {name}", found.get(key), expected.get(key))
