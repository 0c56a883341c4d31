# SPDX-License-Identifier: Apache-2.0
"""Lineage: a tagged model leads back to exactly the sources that preceded its training."""

from device import Device
from feature import Feature
from shell import expect

CHECKED_MAX = 3  # A check follows this many of the latest models.


class Lineage(Feature):
    is_default = False
    weight = 2

    def set_up(self, founder: Device) -> None:
        founder.cli("collection lab raw --type register")
        self.load(founder)

    def can_act(self, device: Device) -> bool:
        return device.manages and not device.recovering and self.is_current(device)

    def load(self, device: Device) -> None:
        source = f"file:///logs/{next(self.world.numbers)}"
        device.cli(f"put lab raw latest {source} --job load --input {source}")
        self.record(device, source, True)

    def act(self, device: Device) -> None:
        """Trains on the current rows or on a tag of them, and then loads a further source."""
        model, rows = f"trained{next(self.world.numbers)}", "raw"
        if len(self.view(device)) % 4 == 1:
            device.cli(f"tag lab for-{model}")
            rows += f"@for-{model}"
        device.cli(f"collection lab {model} --type register")
        device.cli(f"put lab {model} weight 1 --job train --input lab/{rows}")
        self.record(device, model, [rows, *(key for key in self.view(device) if ":" in key)])
        self.load(device)
        device.cli(f"tag lab with-{model}")

    def check(self, device: Device) -> None:
        models = [fact for fact in self.model.about(self.name)
                  if fact in device.knows and ":" not in fact.key]
        for fact in models[-CHECKED_MAX:]:
            steps = device.cli(f"lineage lab {fact.key}")["steps"]
            found = sorted(step["input"].removeprefix("lab/") for step in steps)
            expect(f"the inputs of {fact.key}", found, sorted(fact.value))
