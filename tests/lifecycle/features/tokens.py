# SPDX-License-Identifier: Apache-2.0
"""API tokens: a token opens its own space until it is revoked, and never another of that name."""

from collections import defaultdict

from device import Device
from feature import Feature
from shell import expect


class Tokens(Feature):
    inapplicable = {"undo": "tokens are not written by commits",
                    "erasure": "tokens hold no values of the space"}

    def set_up(self, founder: Device) -> None:
        self.secrets: dict[Device, dict[str, str]] = defaultdict(dict)
        self.valid: dict[Device, list[str]] = defaultdict(list)
        self.backed_up: dict[Device, list[str]] = {}
        for device in self.world.devices:
            self.act(device)

    def has_state(self, device: Device) -> bool:
        return bool(self.valid[device])

    def can_act(self, device: Device) -> bool:
        return True

    def act(self, device: Device) -> None:
        if self.valid[device] and self.world.chance(0.6):
            device.cli(f"token revoke {self.valid[device].pop(0)}")
        name = f"app{next(self.world.numbers)}"
        reply = device.cli(f"token create {name} --role read --space lab")
        self.secrets[device][name] = reply["token"]
        self.valid[device].append(name)

    def after(self, step: str, device: Device) -> None:
        if step == "backup":
            self.backed_up[device] = list(self.valid[device])
        elif step == "restore":
            self.valid[device] = [name for name in self.backed_up[device]
                                  if name in self.valid[device]]
            for name in self.valid[device]:
                device.cli(f"token enable {name}")
        elif step == "repair":
            self.valid[device] = []
        elif step == "leave --erase" and self.world.chance(0.4):
            self.visit_namesake(device)

    def visit_namesake(self, device: Device) -> None:
        """The device joins another team's space of the same name, and leaves it again."""
        stranger = Device(self.shell, f"stranger{next(self.world.numbers)}", "admin")
        stranger.cli("space create lab")
        device.cli(f"space join {stranger.cli('space invite lab')['ticket']}")
        stranger.cli(f"bundle create lab {stranger}/bundle")
        device.cli(f"bundle apply {stranger}/bundle")
        device.start()
        expect("the tokens that open another space of the same name", self.accepted(device), [])
        device.stop()
        device.cli("space leave lab --erase")

    def accepted(self, device: Device) -> list[str]:
        return [name for name, secret in self.secrets[device].items()
                if device.http("collections", token=secret, check=False).code == 200]

    def check(self, device: Device) -> None:
        expect("the accepted tokens", self.accepted(device), self.valid[device])
