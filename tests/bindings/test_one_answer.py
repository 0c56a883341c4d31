#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Every reader, in every language, shows the same rows of tables that have conflicts and values in
quarantine. A reader that lacks the rules or the merge function fails instead.

To test another kind of conflict, add a key to TABLES. To test another reader, add a function that
returns {key: (label, score, stock)}. The programs print one JSON array for each row, with the key
and the cells, or with only the key if the row was removed. Arguments name languages to leave out.
"""

import csv
import itertools
import json
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Any, NamedTuple

from toolchains import BUILD, OUT, ROOT, environment, go_program, run, rust_program

sys.path[:0] = [str(BUILD / "python"), str(ROOT / "tests/e2e")]
import pyarrow.dataset  # noqa: E402
from support import Checks, Node, Place, main, until  # noqa: E402

import meshsync as ms  # noqa: E402

Rows = dict[str, tuple[Any, ...]]
Readers = Iterator[tuple[str, Callable[[], Rows]]]
COLUMNS = {"label": str, "score": int, "stock": int}
BASE = ("base", 0, 0)
GOOD, BETTER, BEST, BAD = ("good", 1, 1), ("better", 5, 2), ("best", 300, 3), ("bad", 999, -1)
DELETE = "delete"
STOCKED = {"properties": {"stock": {"minimum": 0}}}
RANKED = {**STOCKED, "x-prefer": {"column": "score"}}


class Key(NamedTuple):
    """A row, and what three sites then do to it concurrently, in this order."""

    writes: tuple[Any, ...]  # A tuple is assigned, a dict is patched, and None does nothing.
    read: Any                # The row that all readers show, None, or a set if clocks decide.
    base: Any = BASE


class Table(NamedTuple):
    keys: dict[str, Key]
    rules: dict[str, Any] | None = None
    merge: str | None = None
    needs_function: bool = False


def total(rows: list[dict[str, Any]]) -> dict[str, Any]:
    return {**rows[0], "label": "total", "stock": sum(row["stock"] for row in rows)}


QUARANTINE = {"untouched": Key((), BASE),
              "bad": Key((BAD,), None),
              "bad_insert": Key((None, BAD), None, base=None),
              "bad_first": Key((BAD, GOOD), GOOD),
              "bad_last": Key((GOOD, BAD), GOOD),
              "bad_or_deleted": Key((BAD, DELETE), None),
              "hidden_by_new_rules": Key((), None, base=BAD)}
PREFERRED = {"best_first": Key((BEST, GOOD), BEST), "best_last": Key((GOOD, BEST), BEST),
             "best_between": Key((GOOD, BEST, BETTER), BEST)}
CELLS = {"edited": Key(({"label": "a"},), ("a", 0, 0)),
         "two_cells": Key(({"label": "a"}, {"stock": 2}), ("a", 0, 2)),
         "assigned": Key((("a", 0, 0), ("base", 0, 2)), ("a", 0, 2)),
         "same_value": Key(({"label": "a"}, {"label": "a"}, {"stock": 2}), ("a", 0, 2)),
         "one_cell": Key(({"label": "a"}, {"stock": 2}, {"label": "c"}),
                         {("a", 0, 2), ("c", 0, 2)}),
         "edited_or_deleted": Key(({"label": "a"}, DELETE, {"stock": 2}), ("a", 0, 2))}
TABLES = {
    "plain": Table({"conflict": Key((GOOD, BETTER), {GOOD, BETTER}),
                    "deleted": Key((DELETE,), None),
                    "deleted_first": Key((DELETE, GOOD), GOOD),
                    "deleted_last": Key((GOOD, DELETE), GOOD)}),
    "cells": Table(CELLS),
    "checked_cells": Table(CELLS | {
        "bad_cell": Key(({"label": "a"}, {"stock": -1}), ("a", 0, 0)),
        "preferred_row": Key(({"score": 9}, {"label": "b"}), ("base", 9, 0)),
    }, RANKED),
    "checked": Table(QUARANTINE, STOCKED),
    "ranked": Table(QUARANTINE | PREFERRED, RANKED),
    # The stored bytes of these rows have the opposite order.
    "greatest": Table({"first": Key((("z", 1, 1), ("aa", 1, 1)), ("z", 1, 1)),
                       "last": Key((("aa", 1, 1), ("z", 1, 1)), ("z", 1, 1))}, merge="max"),
    # The rules leave one value of each key, so the function is not needed.
    "settled": Table(QUARANTINE | PREFERRED, RANKED, "total"),
    "merged": Table({"tie": Key((("a", 7, 10), GOOD, ("b", 7, 20)), ("total", 7, 30)),
                     "untouched": Key((), BASE)}, RANKED, "total", needs_function=True),
}


class Failed(Exception):
    """A program refused to read."""


# The data.

def open_site(path: str) -> ms.Node:
    node = ms.open(path, network=False)
    node.merge("total")(total)
    return node


def write(table: ms.Table, key: str, action: Any) -> None:
    if action == DELETE:
        del table[key]
    elif isinstance(action, dict):
        table.patch(key, action)
    elif action is not None:
        table[key] = dict(zip(COLUMNS, action))


def send(place: Place, source: ms.Space, target: ms.Space) -> None:
    bundle = f"{place.path('bundle')}-{source.node.id}-{target.node.id}"
    source.create_bundle(bundle, encrypt=False)
    target.node.apply_bundle(bundle)


def write_base(space: ms.Space) -> None:
    space.upgrade(version=4)
    for name, table in TABLES.items():
        rows = space.table(name, COLUMNS, merge=table.merge)
        for key, case in table.keys.items():
            write(rows, key, case.base)
    space.tag("base")


def write_conflicts(place: Place, space: ms.Space) -> None:
    """The rules come last, so that no site refuses a bad value."""
    sites = [space, *(open_site(place.path(name)).join(space.invite()) for name in "bc")]
    for other in sites[1:]:
        send(place, space, other)
    for number, site in enumerate(sites):
        for name, table in TABLES.items():
            for key, case in table.keys.items():
                write(site.table(name), key, (*case.writes, None, None, None)[number])
    for other in sites[1:]:
        send(place, other, space)
        other.node.close()
    for name, table in TABLES.items():
        if table.rules:
            space.set_rules(name, table.rules, force=True)
    space.tag("final")
    space.table("later", COLUMNS)["k"] = {"label": "makes the tag an earlier version"}


# The readers.

def cells(row: Any) -> tuple[Any, ...]:
    return tuple(row[name] for name in COLUMNS)


def replay(changes: Iterable[tuple[str, Any]], start: Rows | None = None) -> Rows:
    """Apply rows in order. None removes a row."""
    rows = (start or {}) | {key: cells(row) if isinstance(row, dict) else row
                            for key, row in changes}
    return {key: row for key, row in rows.items() if row}


def base_of(name: str) -> Rows:
    keys = TABLES[name].keys if name in TABLES else {}
    return replay((key, case.base) for key, case in keys.items())


def records(rows: Iterable[Any]) -> Rows:
    return {row["key"]: cells(row) for row in rows}


def python_readers(place: Place, space: ms.Space, name: str) -> Readers:
    table = space.table(name)

    def watched() -> Rows:
        with table.watch(since="") as watch:
            return replay((event.key, event.value) for event in iter(lambda: watch.next(0), None))

    def published() -> Rows:
        table.publish(place.path(f"lake-{name}"), tag="final")
        return records(pyarrow.dataset.dataset(place.path(f"lake-{name}")).to_table().to_pylist())

    yield "get", lambda: replay((key, table.get(key)) for key in TABLES[name].keys)
    yield "scan", lambda: replay(table.items())
    yield "tag", lambda: replay(space.at("final")[name].items())
    yield "find", lambda: replay(table.find().items())
    yield "pandas", lambda: records(table.to_pandas().reset_index().to_dict("records"))
    yield "Arrow", lambda: records(pyarrow.table(table).to_pylist())
    yield "diff", lambda: replay(((one.key, one.after) for one in space.diff("base", table=name)),
                                 base_of(name))
    yield "diff back", lambda: replay(
        ((one.key, one.before) for one in space.diff("final", "base", table=name)), base_of(name))
    yield "watch", watched
    yield "Parquet", published


def output(*argv: Any) -> str:
    done = subprocess.run(argv, env=environment(), text=True, capture_output=True, timeout=120)
    if done.returncode != 0:
        raise Failed(done.stderr)
    return done.stdout


def printed(*argv: Any, start: Rows | None = None) -> Rows:
    arrays = map(json.loads, output(*argv).splitlines())
    return replay(((key, tuple(row)) for key, *row in arrays), start)


def c_readers(program: Any, folder: str, name: str) -> Readers:
    yield "get", partial(printed, program, folder, name, "get", *TABLES[name].keys)
    yield "scan", partial(printed, program, folder, name, "scan")
    yield "diff", partial(printed, program, folder, name, "diff", "base", start=base_of(name))
    yield "feed", partial(printed, program, folder, name, "feed")


def meshnode_readers(node: Node, name: str) -> Readers:
    def ask(*words: str, harmless: str | None = None) -> Any:
        """A diff that finds differences exits with 1, but prints no error."""
        answer = node.run(*words)
        if answer.err and answer.code != 0 and not (harmless and harmless in answer.err):
            raise Failed(answer.err)
        return answer

    def values(lines: Iterable[Any]) -> Rows:
        return replay((line["key"], line.get("value")) for line in lines)

    def exported() -> Rows:
        _, *rows = csv.reader(ask("export", "lab", name, "--format", "csv").out.splitlines())
        return {key: (label, int(score), int(stock)) for key, label, score, stock in rows}

    yield "get", lambda: values(
        line for key in TABLES[name].keys
        for line in ask("get", "lab", name, key, "--json", harmless=f"'{key}' is ").lines()
        if "key" in line)
    yield "scan", lambda: values(ask("scan", "lab", name, "--json").lines())
    yield "export", lambda: values(ask("export", "lab", name).lines())
    yield "CSV", exported
    for options in (), ("--row-by-row",):
        yield " ".join(("SQL", *options)), lambda options=options: records(
            ask("sql", "lab", f"SELECT * FROM {name}", "--format", "jsonl", *options).lines())
    yield "diff", lambda: replay(
        ((line["key"], line.get("after", {}).get("value"))
         for line in ask("diff", "lab", "base", "--collection", name, "--json").lines()),
        base_of(name))
    yield "watch", lambda: values(ask("watch", "lab", "--collection", name, "--from", "start",
                                      "--timeout", "0", harmless="timed out").lines())


def run_sinks(place: Place, node: Node, is_done: Callable[[str], bool]) -> bool:
    """Run a sink for each table, which resumes where it last stopped."""
    config = place.write("sinks.conf", "".join(
        f"[sink {name}]\ndriver = exec\nspace = lab\ncollections = {name}\nstart = snapshot\n"
        f"command = sh -c 'cat >> {place.path(name)}.jsonl'\n" for name in TABLES).encode())
    assert node.start(extra=("--config", config))
    done = until(lambda: all(map(is_done, TABLES)), 120)
    node.stop()
    return bool(done)


def sink_rows(place: Place, name: str) -> Rows:
    rows: Rows = {}
    with open(f"{place.path(name)}.jsonl", "a+") as file:
        file.seek(0)
        for data in (json.loads(line)["data"] for line in file if line.endswith("\n")):
            rows = {} if data["op"] == "reset" else rows
            if "current" in data:
                rows = replay([(data["key"], (data["current"] or {}).get("value"))], rows)
    return rows


def build(name: str, compiler: str, source: str, package: str) -> Any:
    run(*compiler.split(), "-Wall", "-Wextra", "-Werror", "-Wl,--as-needed", "-o", OUT / name,
        f"tests/bindings/{source}", *run("pkg-config", "--cflags", "--libs", package).split())
    return OUT / name


# The comparison.

def compare(checks: Checks, what: str, read: Callable[[], Rows], wanted: Rows | str) -> None:
    """A text stands for a failure with that message."""
    try:
        got: Rows | str = read()
    except (Failed, ms.Error, OSError) as error:  # PyArrow raises the last.
        got = wanted if isinstance(wanted, str) and wanted in str(error) else str(error)
    checks.equal(got, wanted, what)


def expected(checks: Checks, space: ms.Space, name: str) -> Rows:
    rows = {key: case.read for key, case in TABLES[name].keys.items() if case.read}
    for key in (key for key, row in rows.items() if isinstance(row, set)):
        rows[key] = cells(space.table(name)[key])
        checks.that(rows[key] in TABLES[name].keys[key].read, f"{key} has a possible row")
    return rows


def check_programs(checks: Checks, node: Node, answers: dict[str, Rows]) -> None:
    c = build("reader", "cc -std=gnu11", "reader.c", "meshsync-ml")
    core = build("reader-core", "cc -std=gnu11", "reader.c", "meshsync")
    builders = {"C++": partial(build, "reader++", "c++ -std=c++17", "reader.cpp", "meshsync-ml"),
                "Go": partial(go_program, "reader"), "Rust": partial(rust_program, "reader")}
    others = {name: make() for name, make in builders.items() if name not in sys.argv}
    for name, table in TABLES.items():
        wanted = "lacks the merge function" if table.needs_function else answers[name]
        for what, read in meshnode_readers(node, name):
            compare(checks, f"{name}: meshnode {what}", read, wanted)
        for what, read in c_readers(c, node.folder, name):
            compare(checks, f"{name}: C {what}", read, wanted)
        for what, program in others.items():
            compare(checks, f"{name}: {what}", partial(printed, program, node.folder, name), wanted)
        for what, read in c_readers(core, node.folder, name):
            compare(checks, f"{name}: C {what} without libmeshsync-ml", read,
                    "lacks libmeshsync-ml" if table.rules else wanted)
    for form in "row", "value":
        for program, name, wanted in ((c, "checked", "breaks the rules"), (core, "plain", {}),
                                      (core, "checked", "lacks libmeshsync-ml")):
            compare(checks, f"{name}: {program.name} writes a bad {form}",
                    partial(printed, program, node.folder, name, "put", form), wanted)
    compare(checks, "merged: C reads a key that needs no function",
            partial(printed, c, node.folder, "merged", "get", "untouched"), {"untouched": BASE})
    checks.equal(node.run("conflicts", "lab").code, 0, "listing conflicts needs no function")


def watched_lines(node: Node, name: str) -> Any:
    return node.run("watch", "lab", "--collection", name, "--from", "start",
                    "--timeout", "0").lines()


def check_all_values_by_column(checks: Checks, place: Place) -> None:
    """A reader of cells shows every value of one. A reader of rows fails."""
    node, refusal = place.node("cells"), "has concurrent values"
    with open_site(node.folder) as site:
        write(site.space("lab", version=3).table("split", COLUMNS, by_column=True), "k", BASE)
    node.run("collection", "lab", "split", "--view", "mv")
    with open_site(node.folder) as site, open_site(place.path("cells-other")) as far:
        space = site.space("lab")
        space.tag("base")
        other = far.join(space.invite())
        send(place, space, other)
        for writer, label in (space, "near"), (other, "far"):
            writer.table("split").patch("k", {"label": label})
        send(place, other, space)
        space.tag("final")
        for what, read in python_readers(place, space, "split"):
            if what in ("scan", "tag", "find", "pandas", "Arrow", "Parquet"):
                compare(checks, f"by column: Python {what}", read, refusal)
        with space.table("split").watch(since="") as watch:
            *_, last = iter(lambda: watch.next(0), None)
        (difference,) = space.diff("base", table="split")
        for values in last.value, difference.after:
            checks.equal(sorted(values), ["far", "near"], "by column: Python lists the values")
    for what, read in meshnode_readers(node, "split"):
        if what not in ("get", "scan", "watch"):
            compare(checks, f"by column: meshnode {what}", read, refusal)
    checks.equal(len(watched_lines(node, "split")[-1].get("siblings", ())), 2, "by column: watch")
    node.run("put", "lab", "split", "k", json.dumps(dict(zip(COLUMNS, BEST))))
    compare(checks, "by column: resolved", dict(meshnode_readers(node, "split"))["SQL"],
            {"k": BEST})


def check_all_values(checks: Checks, place: Place) -> None:
    """With merge="all", a reader shows every sibling of a key, or fails on that key."""
    node, refusal = place.node("all"), "has concurrent values"
    with open_site(node.folder) as site, open_site(place.path("all-other")) as far:
        space = site.space("lab")
        table = space.table("every", COLUMNS, merge="all")
        for key in "one", "two":
            write(table, key, BASE)
        space.table("loose", merge="all")["two"] = 0
        space.tag("base")
        other = far.join(space.invite())
        send(place, space, other)
        for writer, row in (space, GOOD), (other, BETTER):
            write(writer.table("every"), "two", row)
            writer.table("loose")["two"] = row[1]
        send(place, other, space)
        space.tag("final")
        for what, read in python_readers(place, space, "every"):
            if what in ("find", "pandas", "Arrow", "Parquet"):
                compare(checks, f"all: Python {what}", read, refusal)
        with table.watch(since="") as watch:
            *_, last = iter(lambda: watch.next(0), None)
        (difference,) = space.diff("base", table="every")
        for rows in table["two"], last.value, difference.after:
            checks.equal(set(map(cells, rows)), {GOOD, BETTER}, "all: Python lists the siblings")
    checks.that("show all its values" in node.run("profile", "lab", "every").err, "all: profile")
    for name in "every", "loose":
        for what, read in meshnode_readers(node, name):
            if what not in ("get", "scan", "watch"):
                compare(checks, f"{name}: meshnode {what}", read, refusal)
        checks.that(refusal in node.run("get", "lab", name, "two").err, f"{name}: get")
        (line,) = node.run("get", "lab", name, "two", "--json").lines()
        checks.equal(len(line["siblings"]), 2, f"{name}: get --json")
        *earlier, last = watched_lines(node, name)
        checks.equal(last.get("siblings"), line["siblings"], f"{name}: watch")
        checks.that(not any("siblings" in one for one in earlier), f"{name}: earlier lines")
    checks.equal(node.run("sql", "lab", "SELECT label FROM every WHERE key = 'one'", "--format",
                          "jsonl").lines(), [{"label": "base"}], "all: a key without siblings")
    config = place.write("all.conf", (
        "[sink every]\ndriver = exec\nspace = lab\ncollections = every\nstart = snapshot\n"
        f"command = sh -c 'cat >> {place.path('every')}.jsonl'\n").encode())
    assert node.start(extra=("--config", config))
    checks.that(until(lambda: refusal in node.run("connector", "list").out, 120), "all: sink")
    node.run("put", "lab", "every", "two", json.dumps(dict(zip(COLUMNS, BEST))))
    resolved = {"one": BASE, "two": BEST}
    checks.that(until(lambda: sink_rows(place, "every") == resolved, 120), "all: the sink resumes")
    compare(checks, "all: resolved", dict(meshnode_readers(node, "every"))["SQL"], resolved)
    node.stop()


def check_updates(checks: Checks, place: Place) -> None:
    """`put --update` edits Python's dicts and JSON objects, and loses no concurrent edit."""
    nodes = [place.node("near"), place.node("far")]

    def meet() -> dict[str, Any]:
        with open_site(nodes[0].folder) as near, open_site(nodes[1].folder) as far:
            spaces = near.space("lab"), far.space("lab")
            for source, target in spaces, spaces[::-1]:
                source.create_bundle(bundle := place.path(f"met{next(numbers)}"), encrypt=False)
                target.node.apply_bundle(bundle)
            return dict(spaces[0].table("t"))

    def update(node: Node, key: str, members: Any) -> Any:
        return node.run("put", "lab", "t", key, json.dumps(members), "--update")

    numbers = itertools.count()
    with open_site(nodes[0].folder) as near, open_site(nodes[1].folder) as far:
        near.space("lab").table("t").update({"dict": {"a": 0, "b": 0}, "text": "{}"})
        send(place, near.space("lab"), far.join(near.space("lab").invite()))
    nodes[0].run("put", "lab", "t", "json", '{"b":0,"a":0}', "--json-value", "--ttl", "3000d")
    meet()
    due_ms = nodes[0].run("get", "lab", "t", "json", "--json").lines()[0]["due_ms"]
    nested = [None, True, -1, 2**63 - 1, 0.5, "é", {"z": [], "y": {}}]
    for node, members in zip(nodes, ({"a": nested}, {"b": 2})):
        for key in "dict", "json", "new":
            checks.equal(update(node, key, members).err, "", f"an update of {key}")
    (line,) = nodes[1].run("get", "lab", "t", "json", "--json").lines()
    checks.equal((line["value"], line["due_ms"]), ({"b": 2, "a": 0}, due_ms), "JSON and its expiry")
    merged, met = {"a": nested, "b": 2}, meet()
    checks.equal((met["dict"], met["new"]), (merged, merged), "maps merge by member")
    checks.that("merge --conflicts" in update(nodes[0], "json", {"c": 3}).err, "JSON conflicts")
    nodes[0].run("merge", "lab", "t", "--conflicts")
    update(nodes[0], "json", {"c": 3})
    checks.equal(meet()["json"], {**merged, "c": 3}, "the remedy keeps both edits")
    checks.that("not an object" in update(nodes[0], "text", {"a": 1}).err, "a text is refused")
    checks.that("out of range" in update(nodes[0], "dict", {"a": 2**63}).err, "a huge number")


def test(checks: Checks) -> None:
    with Place("one-answer") as place:
        check_all_values(checks, place)
        check_all_values_by_column(checks, place)
        check_updates(checks, place)
        node = place.node("a")
        with open_site(node.folder) as site:
            write_base(site.space("lab"))
        assert run_sinks(place, node, lambda name: sink_rows(place, name) == base_of(name))
        with open_site(node.folder) as site:
            space = site.space("lab")
            with space.table("checked").watch() as watch:
                write_conflicts(place, space)
                *_, last = iter(lambda: watch.next(0), None)
            checks.equal(last.kind, "overflow", "new rules make a watch read again")
            answers = {name: expected(checks, space, name) for name in TABLES}
            for name in TABLES:
                for what, read in python_readers(place, space, name):
                    compare(checks, f"{name}: Python {what}", read, answers[name])
        check_programs(checks, node, answers)

        def is_done(name: str) -> bool:
            if TABLES[name].needs_function:
                return "lacks the merge function" in node.run("connector", "list").out
            return sink_rows(place, name) == answers[name]

        checks.that(run_sinks(place, node, is_done), "each sink has the rows, or reports why not")
        for name, table in TABLES.items():
            checks.equal(sink_rows(place, name),
                         base_of(name) if table.needs_function else answers[name], f"{name}: sink")


if __name__ == "__main__":
    main(test)
