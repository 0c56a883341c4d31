# SPDX-License-Identifier: Apache-2.0
"""Branches: a copy is independent of its source, each merge advances its base, and an erasure
reaches every copy, even a deleted one.

A key of the model is "collection/key" or "branch.base/key"."""

from device import Device
from feature import Feature
from shell import expect


class Branches(Feature):
    weight = 2

    def set_up(self, founder: Device) -> None:
        founder.cli("collection lab trunk --type register")
        for key in ("k1", "k2", "k3"):
            self.put(founder, "trunk", key)

    def put(self, device: Device, collection: str, key: str) -> None:
        word = self.world.word()
        device.commit("put", collection, key, word)
        self.record(device, f"{collection}/{key}", word)

    def names(self, device: Device) -> list[str]:
        return [key for key in self.view(device) if "/" not in key]

    def rows(self, device: Device, collection: str) -> dict[str, str]:
        return {path.partition("/")[2]: word for path, word in self.view(device).items()
                if path.startswith(f"{collection}/")}

    def has_state(self, device: Device) -> bool:
        return bool(self.names(device))

    def can_act(self, device: Device) -> bool:
        may = device.manages or (device.writes and self.has_state(device))
        return may and not device.recovering and self.is_current(device)

    def act(self, device: Device) -> None:
        if not self.has_state(device) or (device.manages and self.world.chance(0.25)):
            self.create(device)
        name = self.names(device)[0]
        for _ in range(2):
            self.edit(device, name)
            self.merge(device, name)
            self.edit(device, "trunk")

    def edit(self, device: Device, collection: str) -> None:
        key = f"k{self.random.randint(1, 4)}"
        rows = self.rows(device, collection)
        if key in rows and len(rows) > 2 and self.world.chance(0.3):
            device.commit("del", collection, key)
            self.record(device, f"{collection}/{key}", None)
        else:
            self.put(device, collection, key)

    def merge(self, device: Device, name: str) -> None:
        base, ours, theirs = (self.rows(device, one) for one in (f"{name}.base", name, "trunk"))
        prefer, conflicts = self.random.choice(("branch", "target")), 0
        for key in sorted({*base, *ours}):
            old, new, kept = base.get(key), ours.get(key), theirs.get(key)
            if new != old:
                self.record(device, f"{name}.base/{key}", new)
                conflicts += kept not in (old, new)
                if kept != new and (kept == old or prefer == "branch"):
                    self.record(device, f"trunk/{key}", new)
        report = device.cli(f"merge lab {name} --prefer {prefer}").rows[-1]
        expect("the conflicts", report["conflicts"], conflicts)

    def create(self, device: Device) -> None:
        name = f"branch-{next(self.world.numbers)}-x"
        device.cli(f"branch lab trunk {name}")
        for key, word in self.rows(device, "trunk").items():
            self.record(device, f"{name}/{key}", word)
            self.record(device, f"{name}.base/{key}", word)
        for old in self.names(device):  # The base tag of the new branch retains the old one.
            device.cli(f"branch lab {old} --delete --mass")
            for path in (old, *(f"{old}/{key}" for key in self.rows(device, old))):
                self.record(device, path, None)
        self.record(device, name, True)

    def undo(self, device: Device) -> None:
        """An undo in a branch restores the copied value."""
        for name in self.names(device) if self.is_current(device) else ():
            if rows := list(self.rows(device, name).items()):
                key, word = self.random.choice(rows)
                version = device.cli(f"put lab {name} {key} mistake")["version"]
                if not self.try_undo(device, version):
                    device.cli(f"put lab {name} {key} {word}")
                self.record(device, f"{name}/{key}", word)

    def erase(self, device: Device) -> None:
        """Erases a key in the trunk. No copy may be left."""
        if device.manages and self.can_act(device) and (keys := list(self.rows(device, "trunk"))):
            key = self.random.choice(keys)
            self.erase_key(device, "trunk", key)
            self.record_erasure(device, f"trunk/{key}")
            for name in self.names(device):
                self.record_erasure(device, f"{name}/{key}")
                self.record_erasure(device, f"{name}.base/{key}")

    def check(self, device: Device) -> None:
        bases = [row["name"] for row in device.http("tags").rows if row["name"].endswith(".base")]
        expect("the base tags", bases, [f"{name}.base" for name in self.names(device)])
        for name in ("trunk", *self.names(device)):
            expect(f"the rows of {name}", device.scan(name), self.rows(device, name))
