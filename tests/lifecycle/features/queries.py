# SPDX-License-Identifier: Apache-2.0
"""Lookups, vector search and SQL agree with a scan. They read the tables of other features, which
have conflicts and quarantined rows, and a table of rows that expire."""

import math
from typing import Any

from device import Device
from feature import Feature
from shell import expect

COLUMNS = {"tables": "word", "readings": "level", "recent": "level"}
POINT = (20.0, 3.0)


class Queries(Feature):
    weight = 0
    writes = 0

    def set_up(self, founder: Device) -> None:
        founder.cli("collection lab recent --columns level:i8 --ttl 2s")

    def has_state(self, device: Device) -> bool:
        return bool(self.model.view("tables", device.knows))

    def settle(self, device: Device) -> None:
        if device is self.world.founder and not device.recovering:
            self.writes += 1
            device.http(f"collections/recent/keys/k{self.writes}", "PUT",
                        f'{{"level":{self.writes % 3}}}')

    def check(self, device: Device) -> None:
        space = device.reader().space("lab")
        with space.snapshot() as now:
            rows = {name: self.check_lookups(now[name], column) for name, column in COLUMNS.items()}
            expect("the nearest rows",
                   [found.key for found in now["tables"].nearest("point", POINT, 3, metric="l2")],
                   sorted(rows["tables"],
                          key=lambda key: math.dist(rows["tables"][key]["point"], POINT))[:3])
        query = "SELECT word FROM tables UNION ALL SELECT level FROM readings"
        reply = (device.http("sql", "POST", query) if device.writes
                 else device.cli(f"sql lab '{query}'"))
        expect("the result of SQL", [cell for cell, in reply["rows"]],
               [row[COLUMNS[name]] for name in ("tables", "readings")
                for row in rows[name].values()])

    def check_lookups(self, table: Any, column: str) -> dict[str, Any]:
        """Looks up every value that was ever written. Returns the rows of a scan."""
        rows = dict(table.items())
        if self.world.seed % 2:
            table.index(column)
        words = {fact.value for fact in (*self.model.facts, *self.model.excluded)
                 if fact.topic == "tables"}
        for value in words if column == "word" else range(9):
            expect(f"the keys of {table.name} with {value}", list(table.find({column: value})),
                   [key for key, row in rows.items() if row[column] == value])
        return rows
