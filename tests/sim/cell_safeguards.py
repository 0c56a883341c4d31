#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that test_cell_schedules fails without each safeguard of the merge by cell.

It compiles a copy of the table module in which an environment variable switches one safeguard off.
usage: cell_safeguards.py BUILD
"""

import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

MODULE = Path("lib/tables/table")
# For each safeguard: its file, a text that occurs there once, and its replacement.
SAFEGUARDS = {
    "a sibling drops only values that it has seen": (
        "merged_row.c", "!msy_bitmap_has(source->seen, stamp)", "(!OFF && {})"),
    "a row keeps the stamps that own no cell": (
        "merged_implies.c", "for (uint32_t k = stamps->count - 1;",
        "entries[i].omitted |= OFF && !held; {}"),
    "a restored device has not seen what it lost": (
        "merged_implies.c", "struct msy_tip tip = {.actor = later->actor, .seq = later->seq};",
        "if (OFF) {{ *implies = later->time > earlier->time; return MESHSYNC_OK; }} {}"),
    "only a later value drops another": ("merged_row.c", "stamp >= latest", "(!OFF && {})"),
    "an edit outranks a future-dated row": (
        "merged_source.c", "own->time > source->stamps.floor", "OFF || {}"),
    "stamps decide conflicts, not siblings": (
        "merged_row.c", "merged_drop_overwritten(row, column, work);",
        "{} while (OFF && column->count > 1 && work->holder[msy_merged_visible(column)->stamp] != "
        "work->round && work->holder[column->versions[0].stamp] == work->round) column->count--;"),
    "a write keeps hidden values": (
        "merged_encode.c", "encode_hidden(row, stamps, position, version);",
        "OFF ? MESHSYNC_OK : {}"),
    "equal values keep all their stamps": (
        "merged_encode.c", "msy_bitmap_set(stamps->entries[version->stamp].cells, position);",
        "if (!OFF || i + 1 == column->count || position == stamps->columns) {}"),
    "an assignment writes only what differs": (
        "row_edit.c", "bool same = msy_merged_same(&write->table->edited, stored, given);",
        "if (OFF) return false; {}"),
    "an edit carries the whole row": (
        "row_edit.c", "meshsync_cell *stored = NULL;",
        "{} for (uint32_t i = 0; OFF && i < count; i++) if (result->roles[i] == MSY_CELL_KEPT) "
        "result->cells[i].type.kind = MESHSYNC_KIND_NULL;"),
    "an insert sets its missing cells": (
        "merged_row.c", "if (msy_bitmap_has(stamps->entries[k].cells, position)) {",
        "if (OFF && count > 0 && stamps->count == 1 && msy_cell_is_null(&cell)) continue; {}"),
    "the earliest expiry time applies": ("merged_row.c", "time < *due_ms", "OFF || {}"),
    "a lasting row expires only on request": (
        "merged_row.c", "!never || *due_ms == 0", "OFF || {}"),
    "an edit does not keep the cell of an excluded write": (
        "merged_row.c", "merged_revert(row, at, *work)", "OFF ? MESHSYNC_OK : {}"),
    "such a cell is in conflict if a merge has dropped its value": (
        "merged_row.c", "column->count < found", "(!OFF && {})"),
    "such a cell has the value that the excluded write replaced": (
        "merged_excluded.c", "earlier_add(row, stamp, write);", "OFF ? MESHSYNC_OK : {}"),
    "a write keeps such a cell for a reinstatement": (
        "merged_encode.c", "column->stored != NULL", "!OFF && {}"),
    "a patch that creates a row leaves the other cells unset": (
        "row_edit.c", "write->typed != NULL || (!write->forces", "OFF || {}"),
    "an edit outlasts a concurrent renewal's old time": (
        "merged_view.c", "merger_is_renewed(&view->merger->row, now_ms)", "!OFF && {}"),
    "edits of a row that a patch created know each other": (
        "merged_implies.c", "entries[i].omitted = false;",
        "entries[i].omitted = OFF && held && !msy_stamps_owns_cell(stamps, i);"),
    "an insert renews no edit": ("merged_view.c", "lasts && replaced", "OFF ? lasts : {}"),
    "a new row does not stand in for a lost one": (
        "merged_row.c", "bool shares = false;", "{} shares = OFF;"),
    "an undo works by cell": (
        "undo_stamps.c", "msy_merged_visible(edited)->stamp == own", "OFF || {}"),
}


def build_switchable(build: Path, folder: Path) -> Path:
    copy = folder / "table"
    shutil.copytree(MODULE, copy)
    for number, (name, (file, text, replacement)) in enumerate(SAFEGUARDS.items(), 1):
        source = (copy / file).read_text()
        if source.count(text) != 1:
            sys.exit(f"{file} no longer has the code of the safeguard {name!r}: update this test")
        switched = replacement.replace("OFF", f"is_off({number})").format(text)
        (copy / file).write_text(source.replace(text, switched))
    unit = folder / "unit.c"
    unit.write_text('#include <stdlib.h>\n#define is_off(n) (atoi(getenv("SAFEGUARD")) == (n))\n'
                    + "".join(f'#include "{path}"\n' for path in sorted(copy.glob("*.c"))))
    packages = ["cmocka", "jansson", "libpcre2-8", "libuv", "lmdb", "msgpack", "libsodium",
                "libzstd"]
    flags = subprocess.check_output(["pkg-config", "--cflags", "--libs", *packages], text=True)
    archives = ["tests/libsupport.a", "libmeshsync-ml.a", "libmeshsync-sim.a", "libmeshsync.a"]
    program = folder / "schedules"
    subprocess.run(["cc", "-std=c11", "-D_GNU_SOURCE", "-pthread", "-Iinclude",
                    *(f"-I{layer}" for layer in Path("lib").iterdir() if layer.is_dir()), unit,
                    build / "obj/tests/sim/test_cell_schedules.o",
                    *(build / name for name in archives), *shlex.split(flags), "-lm", "-ldl",
                    "-o", program], check=True)
    return program


def main() -> int:
    failed = 0
    with tempfile.TemporaryDirectory() as folder:
        program = build_switchable(Path(sys.argv[1]), Path(folder))
        for number, name in enumerate(["all safeguards", *SAFEGUARDS]):
            seeds = {"MESHSYNC_SEED": "1", "MESHSYNC_CELL_SEEDS": "1000" if number else "20"}
            done = subprocess.run([program], capture_output=True, text=True, errors="replace",
                                  env={**os.environ, **seeds, "SAFEGUARD": str(number)})
            faults = [line for line in done.stderr.splitlines() if "ERROR" in line]
            right = (done.returncode != 0) == (number > 0)
            failed += not right
            print("ok  " if right else "FAIL", name, *faults[:1], flush=True)
    print(f"{len(SAFEGUARDS) + 1 - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
