# SPDX-License-Identifier: Apache-2.0
"""A set, in which an addition wins over a concurrent removal. Each key is an element."""

from device import Device
from keyed import Keyed
from shell import expect


class Sets(Keyed):
    keys = ("e1", "e2")
    inapplicable = {"erasure": "sets cannot be erased"}

    def set_up(self, founder: Device) -> None:
        founder.cli("collection lab sets --type set")
        for key in self.keys:
            self.put(founder, key, self.world.word())

    def write(self, device: Device, key: str, word: str | None) -> str:
        return device.commit("add" if word else "remove", "sets", "labels", key)

    def revert(self, device: Device, key: str) -> None:
        """The undo of a repeated addition writes nothing, so a concurrent removal still wins."""
        last = self.model.about(self.name, key)[-1]
        if last.value and any(fact.value for fact in self.before_last(key)):
            self.try_undo(device, last.version)
        else:
            super().revert(device, key)

    def check(self, device: Device) -> None:
        expect("the elements", device.members("sets", "labels"), set(self.view(device)))
