# SPDX-License-Identifier: Apache-2.0
"""Devices patch, assign and load the same rows of a default table while they are apart.

A fact is one write of a row. Each cell has the values of the writes that the live facts build on,
except those that another of them has overwritten. The latest is read, and all are listed."""

import dataclasses
import json
from collections.abc import Iterable

from device import Device
from keyed import Registers
from model import Fact
from shell import Mismatch, expect

COLUMNS = ("a", "b", "c", "d", "e")
Row = dict[str, str | None]


@dataclasses.dataclass(eq=False)
class Edit:
    cells: Row  # Those that it sets. An insert sets all, unless it is a patch.
    base: set[Fact]  # The earlier writes that made up its row. An insert has none.
    selection: str = ""  # How an undo names it.
    is_undo: bool = False


def lineage(siblings: Iterable[Fact]) -> set[Fact]:
    return {write for fact in siblings for write in (fact, *fact.value.base)}


def values(writes: Iterable[Fact], column: str) -> set[str | None]:
    """A cell that no write has set is missing."""
    return {fact.value.cells[column] for fact in writes} or {None}


class Cells(Registers):
    keys = ("r1", "r2")

    def set_up(self, founder: Device) -> None:
        founder.cli("collection lab cells --columns " + ",".join(f"{c}:str" for c in COLUMNS))
        for key in self.keys:
            self.edit(founder, key, self.words(COLUMNS[:4]))

    def words(self, columns: Iterable[str]) -> Row:
        return {column: self.world.word() for column in columns}

    def writes(self, device: Device, key: str) -> set[Fact]:
        return lineage(self.siblings(device).get(key, ()))

    def remaining(self, writes: set[Fact], column: str) -> list[Fact]:
        """The writes of a cell that no other has overwritten, with the latest last."""
        own = [fact for fact in self.model.facts if fact in writes and column in fact.value.cells]
        return [fact for fact in own if not any(fact in other.value.base for other in own)]

    def view(self, device: Device, at: set[Fact] | None = None) -> dict[str, Row]:
        return {key: {column: values(self.remaining(lineage(facts), column)[-1:], column).pop()
                      for column in COLUMNS}
                for key, facts in self.model.siblings(self.name, device.knows, at).items()}

    def note(self, device: Device, key: str, edit: Edit, version: str = "") -> None:
        fact = self.record(device, key, edit, version)
        fact.holds = {word for column in COLUMNS
                      for word in values(self.remaining(lineage([fact]), column), column) if word}

    def edit(self, device: Device, key: str, cells: Row, how: str = "patch") -> None:
        """A patch sets the cells that it names. An assignment or a load, those that differ."""
        rows = self.view(device)
        old = rows.get(key, dict.fromkeys(COLUMNS))
        self.let_time_pass(device, key)
        if how == "patch":
            selection = version = self.patch(device, key, cells)
        elif how == "assign":
            selection = version = self.assign(device, key, old | cells)
        else:  # Like an export, the file also has rows that did not change.
            rows = {one: row for one, row in rows.items() if self.is_certain(device, one)}
            selection, version = self.load(device, rows | {key: old | cells}), ""
        base = self.writes(device, key)
        if how != "patch":
            cells = {column: word for column, word in (old | cells).items()
                     if not base or word != old[column]}
        self.note(device, key, Edit(cells, base, selection), version)

    def patch(self, device: Device, key: str, cells: Row) -> str:
        if len(self.model.facts) % 2:
            return str(device.python(f'with space.txn() as txn: space.table("cells").patch("{key}"'
                                     f", {cells})\n    result = txn.version"))
        if device.process:
            path = f"collections/cells/keys/{key}?update=true"
            return str(device.http(path, "PUT", json.dumps(cells))["version"])
        return str(device.cli(f"put lab cells {key} '{json.dumps(cells)}' --update")["version"])

    def assign(self, device: Device, key: str, row: Row) -> str:
        return str(device.cli(f"put lab cells {key} '{json.dumps(row)}'")["version"])

    def load(self, device: Device, rows: dict[str, Row]) -> str:
        lines = "\n".join(json.dumps({"id": key, **row}) for key, row in rows.items())
        return f"--load {device.cli('import lab cells - --key id', lines)['load']}"

    def any_way(self) -> str:
        return self.random.choice(("patch", "patch", "assign", "load"))

    def change(self, device: Device, key: str) -> None:
        row = self.view(device).get(key)
        if row and self.world.chance(0.15):
            self.record(device, key, None, device.commit("del", self.name, key))
            return
        first, second = self.random.sample(COLUMNS, 2)
        cells = self.words([first])
        if self.world.chance(0.6):  # Another cell is changed, cleared or confirmed.
            same = row[second] if row else None
            cells[second] = self.random.choice((self.world.word(), None, same))
        self.edit(device, key, cells, self.any_way())

    def contend(self) -> None:
        """Each device edits a cell of its own. All may agree on one more, and differ in another."""
        key, devices = self.random.choice(self.keys), self.world.devices
        *own, equal, unequal = self.random.sample(COLUMNS, len(COLUMNS))
        shared = [column for column in (equal, unequal)
                  if not self.has_contended or self.world.chance(0.5)]
        word = self.world.word()
        for device in self.random.sample(devices, len(devices)):
            if own and device.writes and self.is_certain(device, key):
                self.world.say(f"cells: {device} contends for {key}")
                cells = self.words([own.pop(), *shared])
                self.edit(device, key, cells | ({equal: word} if equal in shared else {}),
                          self.any_way())
        self.has_contended = True

    def read(self, device: Device, at: str = "") -> dict[str, Row]:
        if len(self.model.facts) % 2:
            reply = device.http("sql" + (f"?at={at}" if at else ""), "POST", "SELECT * FROM cells")
            return {key: dict(zip(COLUMNS, cells)) for key, *cells in reply["rows"]}
        return device.scan(self.name, at)

    def check_siblings(self, device: Device) -> None:
        listed = {row["key"]: [sibling["value"] for sibling in row["siblings"]]
                  for row in device.http("conflicts").rows if row["collection"] == self.name}
        for key, rows in listed.items():
            if all(row == rows[0] for row in rows):
                raise Mismatch(f"{key} is listed, although its cells agree: {rows}")
        for key, row in self.view(device).items():
            for column in COLUMNS:
                self.check_cell(self.writes(device, key), key, column,
                                {one[column] for one in listed.get(key, [row])})

    def check_cell(self, writes: set[Fact], key: str, column: str, found: set[str | None]) -> None:
        """An edit that outlives a deletion may leave the deleted values listed."""
        remaining = self.remaining(writes, column)
        deleted = {old for fact in writes for old in fact.replaces - fact.value.base}
        certain = [fact for fact in remaining if fact not in deleted or fact is remaining[-1]]
        expect(f"the listed values of {key}.{column}", found,
               values(certain, column) | (values(remaining, column) & found))
        if len(certain) > 1:
            self.world.cover("siblings in cells" if len(found) > 1 else "equal cells")
        latest = [fact for fact in self.model.facts if fact in writes][-1]
        if remaining and remaining[-1] not in lineage([latest]):
            self.world.cover("merged cells")

    def undo(self, device: Device) -> None:
        """Undoes some earlier edit, and then a mistake that a later edit has built on."""
        if edits := [fact for key in self.revertible(device) for fact in self.model.facts
                     if fact in self.writes(device, key) and self.restored(device, fact)]:
            self.revert_edit(device, self.random.choice(edits))
        if keys := self.revertible(device):
            key = self.random.choice(keys)
        else:
            key = f"r-{next(self.world.numbers)}"
        first, second, third = self.random.sample(COLUMNS, 3)
        self.edit(device, key, self.words([first, second]))  # This settles their conflicts.
        self.edit(device, key, self.words([first, second]), self.any_way())
        mistake = self.model.facts[-1]
        self.edit(device, key, self.words([second, third]), self.any_way())
        if self.revert_edit(device, mistake):
            self.world.cover("undone cell")

    def revertible(self, device: Device) -> list[str]:
        """The rows in which one patch can take the place of an undo."""
        def is_plain(key: str) -> bool:
            writes = self.writes(device, key)
            ended = {old for fact in self.model.about(self.name, key) if fact.value is None
                     and fact in device.knows for old in fact.replaces}
            return not any(fact.erased_by or fact.value.is_undo or fact in ended for fact in writes)

        return [key for key in self.view(device) if self.is_certain(device, key) and is_plain(key)]

    def restored(self, device: Device, edit: Fact) -> Row:
        """The cells that would differ without an edit. Empty if a conflict would remain in one."""
        writes = self.writes(device, edit.key)
        cells: Row = {}
        for column in edit.value.cells if edit.value.base else ():
            now, then = (values(self.remaining(some, column), column)
                         for some in (writes, writes - {edit}))
            if len(then) > 1 and edit in self.remaining(writes, column):
                return {}
            if then != now:
                cells[column] = then.pop()
        return cells

    def revert_edit(self, device: Device, edit: Fact) -> bool:
        cells = self.restored(device, edit)
        self.let_time_pass(device, edit.key)
        if not (is_undone := self.try_undo(device, edit.value.selection)):
            self.patch(device, edit.key, cells)
        self.note(device, edit.key, Edit(cells, self.writes(device, edit.key), is_undo=True))
        return is_undone

    def related(self, key: str) -> list[str]:
        return [key]

    def can_erase(self, device: Device, key: str) -> bool:
        """A concurrent edit survives with its whole row, but a concurrent undo may not."""
        facts = [fact for fact in self.model.about(self.name, key) if fact.value]
        return (self.is_certain(device, key) and not device.knows.isdisjoint(facts)
                and not any(fact.value.is_undo for fact in facts if fact not in device.knows))

    def check_histories(self, device: Device) -> None:
        """Only the row of a concurrent edit may still show an erased value."""
        facts = self.model.about(self.name)
        erased = [fact for fact in facts if fact.value and fact.erased_by & device.knows]
        words = {word for fact in erased for word in fact.holds}.difference(
            *(fact.holds for fact in facts + self.model.excluded if fact not in erased))
        shown = {f"the history of {key}":
                 device.http(f"collections/cells/history/{key}", check=False).text
                 for key in sorted({fact.key for fact in erased})}
        shown |= {f"version {fact.version}": str(self.read_past(device, fact.version))
                  for fact in erased if fact.version}
        for place, text in shown.items():
            self.world.cover("erased history")
            expect(f"erased values in {place}", {word for word in words if word in text}, set())
