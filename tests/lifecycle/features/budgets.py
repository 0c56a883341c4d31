# SPDX-License-Identifier: Apache-2.0
"""Privacy budgets: no event lets a device spend more than its budget, or lowers what it spent."""

import json
import struct
from pathlib import Path

from device import Device
from feature import Feature
from shell import expect

SET_BUDGET = "budget people --epsilon 8 --delta 1e-6"
TASK = {"size": 1, "clip": 1, "rounds": 1, "epsilon": 5, "delta": 1e-6}
TASKS_MAX = 2  # Costs add up more slowly than epsilons.


class Budgets(Feature):
    weight = 2
    can_lose = False

    def set_up(self, founder: Device) -> None:
        self.totals: dict[Device, list[float]] = {}  # The spent epsilon after each task.
        self.restored: set[Device] = set()
        header = b"{'descr': '<f8', 'fortran_order': False, 'shape': (1, 1)}".ljust(117) + b"\n"
        Path("rows.npy").write_bytes(b"\x93NUMPY\1\0v\0" + header + struct.pack("<d", 1))
        self.shell.note("""python3 -c 'import numpy; numpy.save("rows.npy", [[1.0]])'""")

    def has_state(self, device: Device) -> bool:
        return device in self.totals

    def partners(self, device: Device) -> list[Device]:
        return [d for d in self.world.devices if d.writes and d is not device and not d.inviter]

    def can_act(self, device: Device) -> bool:
        return (device.writes and not device.recovering and bool(self.partners(device))
                and self.world.is_current(device, "access"))

    def act(self, device: Device) -> None:
        """All first writers begin together, so that most events meet a budget."""
        for spender in [device] if self.totals else filter(self.can_act, self.world.devices):
            self.spend(spender)

    def spend(self, device: Device) -> None:
        if device not in self.totals:
            device.cli(f"{SET_BUDGET} --spent 0")
        totals = self.totals.setdefault(device, [])
        name = f"study{next(self.world.numbers)}"
        terms = {**TASK, "name": name, "aggregators": [device.id],
                 "contributors": [device.id, self.partners(device)[0].id]}
        task = device.cli("task create lab -", json.dumps(terms))["id"]
        device.cli(f"task aggregate lab {task} --once", check=False)
        can_pay = len(totals) < TASKS_MAX
        reply = device.cli(f"task submit lab {task} rows.npy --budget people", check=can_pay)
        expect(f"the refusal in {reply.text}", "E_REFUSED" in reply.text, not can_pay)
        if can_pay:
            spent = device.cli("budget people")["spent"]
            expect(f"{spent} is more than {totals}", spent > max(totals, default=4.9), True)
            totals.append(spent)
        self.record(device, name, can_pay)

    def undo(self, device: Device) -> None:
        """Undoing a submission refunds nothing. A stopped node receives no other commits."""
        if self.can_act(device) and not device.process:
            before = device.cli("space info lab")["version"]
            self.act(device)
            self.try_undo(device, f"--to {before}")

    def after(self, step: str, device: Device) -> None:
        if step == "restore" and device in self.totals:
            self.restored.add(device)
        if step in ("restore", "stale sync") and device in self.restored:
            if device.cli(SET_BUDGET, check=False).code == 0:
                self.check(device)

    def settle(self, device: Device) -> None:
        """A restored node finds its total in the ledger, unless a member may hold a later one."""
        if device in self.restored:
            self.restored.remove(device)
            device.stop()  # A running node would wait for the missing members.
            reply = device.cli(SET_BUDGET, check=False)
            if reply.code != 0:
                expect(f"the cause in {reply.text}", "not in sync with" in reply.text, True)
                device.cli(f"{SET_BUDGET} --spent 0")
            self.world.start(device)

    def check(self, device: Device) -> None:
        if device in self.totals:
            expect("the spent epsilon", round(device.cli("budget people")["spent"], 3),
                   round(self.totals[device][-1], 3))
