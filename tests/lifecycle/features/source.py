# SPDX-License-Identifier: Apache-2.0
"""A source connector on each of the first writers, which counts every message exactly once."""

import json

from device import Device
from feature import Feature
from shell import expect

SECTION = "[source feed]\ndriver = ../driver\nspace = lab\nbatch = 1\n"
# The upstream system is a file with two lines for each message: an operation and a position.
DRIVER = r"""#!/bin/sh
read -r hello
case $hello in *\"check\":true*) exit 0;; esac
position=${hello##*\"position\":}
position=${position%%[!0-9]*}
echo {\"ready\":true}
exec tail -s 0.1 -f -n +$((2 * ${position:-0} + 1)) upstream
"""


class Source(Feature):
    weight = 2
    can_lose = False
    commits_later = True

    def set_up(self, founder: Device) -> None:
        self.positions = {device: 0 for device in self.world.devices if device.writes}
        self.counts = dict(self.positions)
        self.undone: set[Device] = set()  # Their latest message has been undone.
        founder.cli("collection lab counts --type counter")
        self.shell.append("driver", DRIVER)
        self.shell.run("chmod", "755", "driver")
        for device in self.positions:
            self.shell.append(device.config, SECTION)
            self.act(device)
            self.act(device)
        founder.cli("reload")

    def has_state(self, device: Device) -> bool:
        return device in self.positions

    def can_act(self, device: Device) -> bool:
        return device in self.positions

    def act(self, device: Device) -> None:
        self.positions[device] += 1
        lines = ({"op": "incr", "collection": "counts", "key": device.name},
                 {"commit": self.positions[device]})
        self.shell.append(f"{device}/upstream", "".join(f"{json.dumps(x)}\n" for x in lines))
        self.undone.discard(device)
        self.count(device, 1)

    def count(self, device: Device, amount: int) -> None:
        self.counts[device] += amount
        self.record(device, device.name, self.counts[device])

    def undo(self, device: Device) -> None:
        """The position stays, so the undone message must not return."""
        if (self.counts.get(device, 0) > 1 and device not in self.undone
                and self.model.about(self.name, device.name)[-1].synced):
            changes = device.cli(f"history lab counts {device}", check=False).rows
            history = [change for change in changes if "job" in change]
            # The source's latest change is a message, or the correction of repeated ones.
            amount = sum(op["delta"] for op in history[0]["ops"]) if history else 1
            if not (history and self.try_undo(device, history[0]["version"])):
                device.cli(f"incr lab counts {device} {-amount}")
            self.undone.add(device)
            self.count(device, -amount)

    def after(self, step: str, device: Device) -> None:
        """The source reads the lost messages again, so it will have to correct its count."""
        if step == "stale sync" and device in self.positions:
            device.start()
            self.shell.until(lambda: expect(
                f"the source on {device} has read everything", self.positions[device] in [
                    record["position"] for record in device.scan("meshsync.connectors").values()
                    if record["owner"] == device.id], True))
            device.stop()

    def settle(self, device: Device) -> None:
        def is_running() -> None:
            [found] = device.http("connectors").rows
            expect(f"the source on {device}, {found}", found["state"], "running")
            expect(f"the count of the source on {device}", device.scan("counts").get(device.name),
                   self.view(device)[device.name])

        if device in self.positions:
            self.world.eventually(is_running)

    def check(self, device: Device) -> None:
        expect("the counts", device.scan("counts"), self.view(device))
