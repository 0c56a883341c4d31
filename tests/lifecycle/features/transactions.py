# SPDX-License-Identifier: Apache-2.0
"""Transactions during a kill. Each acknowledged one is kept, and the interrupted one applies
completely or not at all. Its first outcome must then hold on every device, through every event."""

import contextlib
import dataclasses
import http.client
import json
import signal
import threading

from device import Device
from feature import Feature
from model import Fact
from shell import Mismatch, expect, word_of


@dataclasses.dataclass
class Series:
    """Transactions in a row, and the bounds of the number that apply."""

    least: int = 0
    most: int = 0


def operations(name: str, number: int) -> str:
    return json.dumps([{"op": "put", "collection": "orders", "key": f"{name}.{number}", "value": 1},
                       {"op": "add", "collection": "open", "key": name, "value": str(number)},
                       {"op": "incr", "collection": "totals", "key": name}])


class Transactions(Feature):
    def set_up(self, founder: Device) -> None:
        for name, kind in (("orders", "register"), ("open", "set"), ("totals", "counter"),
                           ("uploads", "register")):
            founder.cli(f"collection lab {name} --type {kind}")

    def act(self, device: Device) -> None:
        name = f"series{next(self.world.numbers)}"
        if device.process:
            is_done = device.http("txn", "POST", operations(name, 0)).code == 200
        else:
            is_done = device.cli_killed("txn lab", self.random, operations(name, 0))
        self.record(device, name, Series(int(is_done), 1))

    def interrupt(self, device: Device) -> None:
        if device.process:
            self.write_until_killed(device)
        else:
            self.act(device)
            self.shell.save("upload", word := self.world.word())
            is_done = device.cli_killed(f"put lab uploads {word} --file upload --content",
                                        self.random)
            self.record(device, word, Series(int(is_done), 1))

    def write_until_killed(self, device: Device) -> None:
        assert device.process
        name = f"series{next(self.world.numbers)}"
        self.record(device, name, series := Series())
        killer = threading.Timer(self.random.uniform(0, 0.005), device.process.kill)
        with contextlib.suppress(OSError, http.client.HTTPException):
            while True:
                series.most += 1
                device.http("txn", "POST", operations(name, series.least))
                series.least += 1
                if series.least == 2:
                    killer.start()
        killer.join()
        device.stop(signal.SIGKILL)

    def salvage(self, device: Device, unsent: set[Fact]) -> set[Fact]:
        """Peers may have received the beginning of a series that the kill has ended."""
        kept = {fact for fact in unsent if fact.value.most > 1}
        for fact in kept:
            fact.value.least = 0
        return kept

    def check(self, device: Device) -> None:
        totals, uploads = device.scan("totals"), device.scan("uploads")
        expect("the orders", set(device.scan("orders")),
               {f"{name}.{number}" for name, count in totals.items() for number in range(count)})
        expect("the sets of orders", {row["key"]: device.members("open", row["key"])
                                      for row in device.http("collections/open/keys").rows},
               {name: set(map(str, range(count))) for name, count in totals.items()})
        totals |= {word_of(device.http(f"collections/uploads/files/{key}").body): 1
                   for key in uploads}
        expected = self.view(device)
        for name in sorted({*totals, *expected}):
            count, series = totals.get(name, 0), expected.get(name, Series())
            if not series.least <= count <= series.most:
                raise Mismatch(f"{count} transactions of {name} apply; expected {series}")
            series.least = series.most = count
