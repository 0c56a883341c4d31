# SPDX-License-Identifier: Apache-2.0
"""Roll-outs: the selected devices get the new tag until one of them fails, whatever happens to
their keys and stores, or to those of the plan's author."""

import dataclasses

from device import Device
from feature import Feature
from shell import expect


@dataclasses.dataclass
class Plan:
    tag: str
    author: Device
    selected: list[Device]


class Rollouts(Feature):
    can_lose = False  # A device also remembers its failures outside its store.

    def set_up(self, founder: Device) -> None:
        founder.cli("tag lab stable")
        founder.cli("tag lab prod --as stable")

    def state(self, device: Device) -> str:
        view = self.view(device)
        if "plan" not in view:
            return "none"
        if view["plan"].author.name not in self.model.view("access", device.knows):
            return "invalid"
        return "rolled back" if view.get(view["plan"].tag) == "failed" else "active"

    def can_report(self, device: Device) -> bool:
        return self.state(device) == "active" and device in self.view(device)["plan"].selected

    def can_act(self, device: Device) -> bool:
        return (device.writes and not device.recovering and self.is_current(device)
                and self.world.is_current(device, "access")
                and (device.manages or self.can_report(device)))

    def act(self, device: Device) -> None:
        if self.can_report(device):
            tag = self.view(device)["plan"].tag
            result = self.random.choice(("healthy", "failed"))
            expect("the tag to try", device.cli("rollout lab prod --begin")["current"], tag)
            device.cli(f"rollout lab prod --{result}")
            self.record(device, tag, result)
        else:
            tag = f"model{next(self.world.numbers)}"
            members = [other for other in self.world.devices if not other.inviter]
            selected = self.random.sample(members, min(2, len(members)))
            device.cli(f"tag lab {tag}")
            device.cli(f"rollout lab prod {tag}" + "".join(f" --devices {d.id}" for d in selected))
            self.record(device, "plan", Plan(tag, device, selected))

    def check(self, device: Device) -> None:
        tag = self.view(device)["plan"].tag if self.can_report(device) else "stable"
        found = device.http("rollouts/prod")
        expect("the state and the tag", (found["state"], found["current"]),
               (self.state(device), tag))
