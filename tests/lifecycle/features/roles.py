# SPDX-License-Identifier: Apache-2.0
"""Roles: every device keeps exactly its rights, and revoked devices and old keys have none."""

from device import Device
from feature import Feature
from shell import expect

ALL = ["read", "write", "delete", "tag", "invite"]
RIGHTS = {"reader": ALL[:1], "writer": ALL[:3], "member": ALL, "admin": ALL}


class Roles(Feature):
    def has_state(self, device: Device) -> bool:
        return True

    def can_act(self, device: Device) -> bool:
        return not device.manages

    def act(self, device: Device) -> None:
        forbidden = "tag lab forbidden" if device.writes else "put lab trunk forbidden 1"
        reply = device.cli(forbidden, check=False)
        expect(f"the exit code after {reply.text}", reply.code, 5)

    def check(self, device: Device) -> None:
        roles = self.model.view("access", device.knows)
        found = {row["id"][:8]: [right for right in row["rights"] if right in ALL]
                 for row in device.http("devices").rows
                 if row["rights"] and row["reason"] != "recovery"}
        expect("the rights", found, {other.id[:8]: RIGHTS[roles[other.name]]
                                     for other in self.world.devices + self.world.revoked
                                     if other.name in roles})
