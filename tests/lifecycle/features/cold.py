# SPDX-License-Identifier: Apache-2.0
"""A cold tier on each device that writes. Its check drops the local copies, so that the later
features read their files from the bucket. It makes no random choice."""

import os
import urllib.parse

from device import Device
from feature import Feature
from s3_servers import Client
from shell import expect


class Cold(Feature):
    weight = 0

    def set_up(self, founder: Device) -> None:
        port = urllib.parse.urlsplit(os.environ["AWS_ENDPOINT_URL"]).port
        self.bucket = Client(port or 0, "bucket")
        for device in filter(self.has_state, self.world.devices):
            was_running = bool(device.process)
            device.stop()
            self.back_up_key(device)
            self.attach(device)
            if was_running:
                self.world.start(device)

    def has_state(self, device: Device) -> bool:
        return device.writes

    def prefix(self, device: Device) -> str:
        return f"{self.world.seed}/{device}/"

    def attach(self, device: Device) -> None:
        device.cli(f"init --cold-tier s3://bucket/{self.prefix(device)}")

    def back_up_key(self, device: Device) -> None:
        """Lets the tier count as a copy. The file would keep erased values."""
        reply = device.cli("backup key.backup --no-content --anyway", check=False)
        expect(f"the backup of the key: {reply.text}", os.path.exists("key.backup"), True)
        self.shell.remove("key.backup")

    def after(self, step: str, device: Device) -> None:
        if self.has_state(device) and step in ("newcomer", "rotation"):
            self.back_up_key(device)
        if self.has_state(device) and step in ("newcomer", "restore"):
            if step == "restore" and not self.bucket.list(self.prefix(device)):
                device.cli("init --cold-tier off")  # It would take the location for a wrong one.
            self.attach(device)
        elif step == "leave --erase":
            expect("the objects of an erased space", self.bucket.list(self.prefix(device)), {})

    def check(self, device: Device) -> None:
        if not self.has_state(device):
            return
        self.world.eventually(lambda: device.http("wait?content&timeout=0.2"))
        cold = device.cli("content flush lab")["cold"]
        expect("the state", (cold["state"], cold["damaged"]), ("ready", 0))
        device.cli("content clean lab --cache")
        device.cli("content verify lab")
        self.shell.until(lambda: expect(
            "the size of the objects", sum(self.bucket.list(self.prefix(device)).values())
            - sum(self.bucket.list(self.prefix(device) + "keys/").values()),
            device.http("content")["cold"]["object_bytes"]))
