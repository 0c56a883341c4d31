# SPDX-License-Identifier: Apache-2.0
"""Rules refuse local writes and hide bad values on every route, while replicas converge."""

import json
import re
import tarfile
import time
from contextlib import ExitStack
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from pathlib import Path

import pytest

import meshsync as ms

ROOT = Path(__file__).parents[3]
COLUMNS = {"carrier": str, "distance": int}
RULES = {"properties": {"distance": {"minimum": 0}}}
GOOD, BAD = {"carrier": "UA", "distance": 4}, {"carrier": "UA", "distance": -4}
STORAGES = pytest.mark.parametrize("options", [
    {}, {"schema": COLUMNS}, {"schema": COLUMNS, "by_column": True}],
    ids=["dicts", "rows", "fields"])


@pytest.fixture
def trio(tmp_path, exchange):
    """One space on three nodes that only exchange() connects."""
    with ExitStack() as stack:
        nodes = [stack.enter_context(ms.open(tmp_path / name, network=False)) for name in "abc"]
        hub = nodes[0].space("lab")
        spaces = [hub, *(node.join(hub.invite(), wait=None) for node in nodes[1:])]
        exchange(*spaces)
        yield spaces


def hidden(source, table="rows"):
    return [bad.key for bad in source.quarantine(table)]


def later():
    """Give the next write, on any node, a greater timestamp than the writes so far."""
    time.sleep(0.003)


def test_the_guide(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    page = (ROOT / "docs/guides/rules.md").read_text().split("## Profiles and drift")[0]
    [block] = re.findall(r"```python\n(.*?)```", page, re.S)
    exec(block, {})
    assert capsys.readouterr().out.splitlines() == re.findall("  # (.*)", block)


@STORAGES
def test_every_write_is_checked(space, options):
    rows, other = space.table("rows", **options), space.table("other")
    rows["1"] = GOOD
    space.set_rules("rows", RULES)
    digest = space.digest
    for write in (lambda: rows.put("7", BAD), lambda: rows.put("7", BAD, ttl=60),
                  lambda: rows.update({"6": GOOD, "7": BAD}),
                  lambda: rows.patch("7", {"distance": -4}),
                  lambda: rows.load([{"id": "6", **GOOD}, {"id": "7", **BAD}], key="id")):
        with pytest.raises(ms.Refused, match='key "7".*distance -4 < minimum 0'):
            write()
    assert space.digest == digest
    with space.txn():
        rows["2"] = GOOD
        with pytest.raises(ms.Refused):
            rows["2"] = BAD
        other["k"] = BAD
        with pytest.raises(ms.Refused):
            rows["3"] = BAD
        assert list(rows) == ["1", "2"]
    space.set_rules("rows", None)
    rows["7"] = BAD
    assert space.rules("rows") is None and dict(rows) == {"1": GOOD, "2": GOOD, "7": BAD}


def test_a_load_fails_before_its_first_commit(space):
    space.set_rules("rows", {**RULES, "required": ["id", "carrier"]})
    rows = space.table("rows", COLUMNS, key={"id": int})
    with pytest.raises(ms.Refused, match=r"row 17000.*carrier is required; nothing was written"):
        rows.load({"id": list(range(17001)), "carrier": ["UA"] * 17000 + [None]})
    rows[1] = GOOD
    rows.load([{"id": 1, "distance": 5}])  # The stored row has the required column.
    with pytest.raises(ms.Refused, match="carrier is required"):
        rows.load([{"id": 2, "distance": 5}])
    space.set_rules("rows", {"properties": {"id": {"minimum": 2}}}, force=True)
    assert hidden(space) == [1]


@STORAGES
def test_every_read_is_filtered(space, options):
    rows = space.table("rows", **options)
    rows.update({"0": {"distance": -1}, "1": GOOD, "2": {"distance": -2}})
    space.tag("before")
    with pytest.raises(ms.Refused, match=r"hide 2 existing values.*distance -1"):
        space.set_rules("rows", RULES)
    space.set_rules("rows", RULES, force=True)
    space.set_rules("rows", {**RULES, "title": "This hides nothing more"})
    space.tag("strict")

    def check(table):
        assert dict(table.items()) == {"1": GOOD} and list(table.keys(reverse=True)) == ["1"]
        assert len(table) == table.columns().rows == 1 and list(table.keys(limit=1)) == ["1"]
        assert "2" not in table and table.get("2") is None
        for key, message in (("2", "'2' is hidden by the rules"), ("3", "^'3'$")):
            with pytest.raises(KeyError, match=message):
                table[key]

    check(rows)
    with space.txn():
        check(rows)
    assert len(list(rows.history("2"))) == 1
    assert [one.kind for one in space.diff("before", "strict")] == ["removed"] * 2
    assert [one.kind for one in space.diff("strict", "before")] == ["added"] * 2
    space.set_rules("rows", {"properties": {"distance": {"minimum": -1}}})
    rows["1"] = {"distance": 9}
    for _ in range(2):
        with space.at("strict") as strict, space.at("before") as before:
            check(strict["rows"])
            assert (len(before["rows"]), before.rules("rows"), hidden(before)) == (3, None, [])
            assert (len(hidden(strict)), len(hidden(space)), len(rows)) == (2, 1, 2)
        space.compact(keep=timedelta(0))


def test_rules_do_not_change_the_rows_that_pass(space):
    space.table("rows", {"a": "i4", "b": str})["1"] = {"a": 1, "b": "x"}
    space.table("rows", {"c": "list[str]", "b": str}).update({"2": (["y"], "z"), "3": ([], None)})
    rows = space.table("rows", {"b": str, "a": "f8"}, widen=True)
    rows["4"] = {"a": 0.5}
    before = repr(dict(rows.items()))
    space.set_rules("rows", {"type": "object"})
    assert repr(dict(rows.items())) == repr(dict(rows)) == before


@pytest.mark.optional
def test_exports_follow_the_rules(space, tmp_path):
    pytest.importorskip("pandas")
    pytest.importorskip("pyarrow")
    rows = space.table("rows", COLUMNS)
    rows.update({"1": GOOD, "2": BAD})
    for rules, count in ((None, 2), (RULES, 1), (None, 2)):
        space.set_rules("rows", rules, force=True)
        with space.snapshot() as snapshot:
            frozen = snapshot.freeze("rows", tmp_path / "frozen")
        assert frozen.rows == len(rows.to_pandas()) == rows.to_arrow().num_rows == count


@STORAGES
def test_ending_a_quarantine(space, options):
    rows = space.table("rows", **options)
    rows.update({"undo": GOOD, "patch": BAD, "put": BAD})
    rows.update(dict.fromkeys(["del", "erase", "clear"], {"distance": -1}))
    version = rows.put("undo", BAD)
    space.set_rules("rows", RULES, force=True)
    space.undo(version)
    rows.patch("patch", {"distance": 4})
    rows["put"] = {"carrier": "UA", "distance": None}
    del rows["del"]
    space.erase("rows", "erase")
    assert rows["undo"] == rows["patch"] == GOOD and len(hidden(space)) == 1
    rows.clear()
    space.set_rules("rows", None)
    assert not rows
    rows["drop"] = BAD
    space.set_rules("rows", RULES, force=True)
    space.drop("rows")
    assert "rows" not in space.tables()


def test_conditions_and_replacing_loads_see_hidden_rows(space):
    rows = space.table("rows", COLUMNS)
    rows["7"] = BAD
    space.set_rules("rows", RULES, force=True)
    with pytest.raises(ms.Conflict):
        rows.put("7", GOOD, if_absent=True)
    with pytest.raises(ms.Invalid, match="would empty it"):
        rows.load([{"id": "7", "distance": 1}], key="id", mode="replace")
    rows.put("7", GOOD, if_seen=rows.entry("7"))
    assert rows["7"] == GOOD


def test_maps(space):
    maps = space.maps("m")
    maps["k"] = {"trip": BAD, "other": 1}
    maps["only"]["trip"] = 5
    rules = {"properties": {"trip": {"type": "object", **RULES}, "name": {"type": "string"}}}
    with pytest.raises(ms.Invalid, match=r"/required.*checked alone"):
        space.set_rules("m", {"required": ["a"]})
    space.set_rules("m", rules, force=True)
    assert list(maps) == ["k"] and maps["k"].plain() == {"trip": {"carrier": "UA"}, "other": 1}
    assert space.quarantine("m")[0][:3] == (("k", "trip", "distance"),
                                            "trip.distance -4 < minimum 0", -4)
    with pytest.raises(ms.Refused, match="not of type string"):
        maps["k"]["name"] = {"first": "A"}
    del maps["k"]["trip"]["distance"]
    assert hidden(space, "m") == [("only", "trip")]
    maps.clear()
    assert hidden(space, "m") == []


@pytest.mark.parametrize("by_column", [False, True])
@pytest.mark.filterwarnings("error::meshsync.ArgumentWarning")
def test_column_types(space, by_column):
    for i, (kind, rule, good, bad) in enumerate([
            ("f4", {"maximum": 0.1}, 0.1, 0.1001), ("f2", {"enum": [0.3]}, 0.3, 0.31),
            ("f4", {"exclusiveMinimum": 0.1}, 0.2, 0.1), ("f8", {"minimum": 0}, float("nan"), -1),
            ("i8", {"maximum": 2**53}, 2**53, 2**53 + 1), ("f8", {"type": "integer"}, 2, 2.5),
            ("u8", {"exclusiveMinimum": 2**63 - 1}, 2**63, 2**63 - 1),
            ("decimal(9,2)", {"maximum": 9.99}, Decimal("9.99"), Decimal(10)),
            ("date", {"pattern": "^2013-"}, date(2013, 1, 1), date(2014, 1, 1)),
            ("bytes", {"maxLength": 2}, b"\x80\x80", b"\x80" * 3),
            ("f2[2]", {"items": {"maximum": 0.3}}, [-5, 0.3], [0, 0.31]),
            ("i2[1,2]", {"items": {"items": {"minimum": -3}}}, [[-3, 300]], [[1, -4]]),
            ("list[str]", {"items": {"type": "string"}}, ["a"], ["a", None]),
            ("list[f4]", {"minItems": 2}, [1, 2], [1]), ("list[i8]", {"maxItems": 0}, [], [1]),
            ("str", {"enum": {"a", "b"}}, "a", "c"),
            ("json", {"items": {"required": ["a"]}}, [{"a": 2**70}], [{"a": None}]),
            ("str", {"pattern": "^(a+)+$|!"}, "aa!", "a" * 40 + "!")]):
        table = space.table(f"t{i}", {"x": kind}, by_column=by_column)
        table["bad"] = {"x": bad}
        space.set_rules(table.name, {"properties": {"x": rule}}, force=True)
        table["good"] = {"x": good}
        assert list(table) == ["good"], kind
        with pytest.raises(ms.Refused):
            table["new"] = {"x": bad}


def test_nested_values_that_json_lacks(space):
    rows = space.table("rows")
    space.set_rules("rows", {"properties": {"run": {"properties": {"loss": {"maximum": 9}}}}})
    rest = {"at": datetime.now(UTC), "hash": b"\xff", "own": ms.Extension(42, b"x")}
    rows.update({str(loss): {"run": {"loss": loss, **rest}} for loss in (1.5, float("nan"))})
    assert list(rows) == ["1.5", "nan"]
    for loss in (10, float("inf")):
        with pytest.raises(ms.Refused, match=r"run\.loss .* > maximum 9"):
            rows["bad"] = {"run": {"loss": loss, **rest}}


def test_partitioned_nodes_converge_while_the_rules_change(trio, exchange):
    tables = [space.table("rows", COLUMNS) for space in trio]
    trio[0].set_rules("rows", {"properties": {"distance": {"maximum": 0}}})
    later()
    trio[1].set_rules("rows", RULES)
    tables[0]["a"] = BAD
    tables[1].update({"b": GOOD, "both": GOOD})
    later()
    tables[2].update({"c": BAD, "both": BAD})
    exchange(*trio)
    trio[0].tag("v1")
    trio[2].set_rules("rows", None)
    exchange(*trio)
    for space, table in zip(trio, tables, strict=True):
        assert space.digest == trio[0].digest and table["both"] == BAD
        with space.at("v1") as then:
            assert dict(then["rows"]) == {"b": GOOD, "both": GOOD}
            assert [(bad.key, bad.value, bad.device) for bad in then.quarantine("rows")] == [
                (key, BAD, trio[i].node.id) for key, i in (("a", 0), ("both", 2), ("c", 2))]
            assert [one.values for one in then.conflicts()] == [[GOOD, BAD]]


@pytest.mark.parametrize("merge", [None, "min"])
@pytest.mark.filterwarnings("error::meshsync.ArgumentWarning")
def test_preferences(trio, exchange, merge):
    hub, ids = trio[0], [space.node.id for space in trio]
    noon = datetime(2025, 1, 1, 12, tzinfo=UTC)
    columns = {"by": int, "score": float, "at": "time"}
    hub.table("rows", columns, merge=merge)
    exchange(*trio)
    tables = [space.table("rows") for space in trio]
    for i, (score, at) in enumerate([(None, noon + timedelta(0, 0.5)), (0.9, noon), (0.9, None)]):
        later()
        tables[i]["k"] = {"by": i, "score": score, "at": at}
    for prefer, winner in [({"column": "score"}, 1 if merge else 2), ({"column": "at"}, 0),
                           ({"devices": [ids[1], ids[0]]}, 1)]:
        hub.set_rules("rows", {"x-prefer": prefer})
        exchange(*trio)
        for table in tables:
            assert [table["k"]["by"], *(row["by"] for row in table.values())] == [winner] * 2
            assert len(table.entry("k").values) == len(next(hub.conflicts()).values) == 3
    tables[2].patch("k", {"score": 0.0})  # It builds on the winner, and replaces all three.
    exchange(*trio)
    assert tables[1]["k"] == {"by": 1, "score": 0.0, "at": noon}


def test_rules_outlast_the_history_of_their_table(space):
    rows = space.table("rows")
    space.set_policy("rows", history="all")
    space.set_rules("rows", {"type": "object"})
    loose = rows.put("7", BAD)
    space.set_rules("rows", RULES, force=True)
    strict = rows.put("1", GOOD)
    space.set_rules("rows", None)
    rows["2"] = GOOD
    space.compact(keep=timedelta(0))
    assert [list(space.at(version)["rows"]) for version in (loose, strict)] == [["7"], ["1"]]


def test_likely_mistakes_cause_warnings(space):
    space.table("rows", {**COLUMNS, "at": "time", "v": "f4[2]"}, key={"id": int})
    for rules, message in [
            ({"properties": {"distanse": {"minimum": 0}}}, "no column 'distanse'"),
            ({"$ref": "#/$defs/a", "$defs": {"a": {"required": ["b"]}}}, "no column 'b'"),
            ({"required": [f"c{i}" for i in range(99)]}, r"no column 'c\d+'.*rules$"),
            ({"x-prefer": {"column": "score"}}, "no column 'score'"),
            ({"x-prefer": {"devices": [space.node.id, "ab" * 32]}}, "no device 'abab"),
            ({"minimum": 0}, '"properties"'),
            *(({"properties": {name: {"maximum": 1}}}, f"'{name}'.*only to numbers")
              for name in ("carrier", "at", "v")),
            ({"properties": {"v": {"items": {"pattern": "a"}}}}, "only to strings"),
            ({"properties": {"carrier": {"minItems": 1}}}, "only to lists"),
            ({"properties": {"id": {"enum": ["1"]}}}, "'id' has the type i8.*every value")]:
        if misspelled := "no column" in message:
            before = space.version
            with pytest.raises(ms.Refused, match="check the spelling, or pass force=True"):
                space.set_rules("rows", rules)
            assert space.version == before
        with pytest.warns(ms.ArgumentWarning, match=message):
            space.set_rules("rows", rules, force=misspelled)
        before = space.version
        with pytest.warns(ms.ArgumentWarning, match=message):
            space.set_rules("rows", rules)  # As a program does at each start.
        assert space.version == before
    with pytest.warns(ms.ArgumentWarning, match="did you mean 'rows'"):
        space.set_rules("Rows", RULES)


@pytest.mark.parametrize("kind", [None, "f2[2]", "f4[2]", "f8[2]", "list[f8]"])
def test_forbidding_nan(space, kind):
    numpy = pytest.importorskip("numpy")
    rows = space.table("rows", kind and {"v": kind, "x": float})
    finite = {"anyOf": [{"x-finite": True}, {"type": "null"}]}
    for rules in ({"x-finite": True}, {"properties": {"v": finite, "x": finite}}):
        space.set_rules("rows", rules)
        rows["good"] = {"v": [1, 65504], "x": None}
        for x in (float("nan"), float("-inf")):
            nested = [] if kind else [{"v": {"a": x}}, {"v": {"a": numpy.array([x, 1])}}]
            for row in ({"x": x}, {"v": [1, x]}, {"v": numpy.array([x, 1], "f4")}, *nested):
                with pytest.raises(ms.Refused, match="is not finite"):
                    rows["bad"] = row


@pytest.mark.optional
def test_forbidding_the_nan_of_pandas(space):
    frame = pytest.importorskip("pandas").DataFrame({"key": ["a", "b"], "x": [0.5, float("nan")]})
    rows, finite = space.table("rows", {"x": float, "y": float}), {"x-finite": True}
    optional = {"anyOf": [{"$ref": "#/$defs/f"}, {"type": "null"}]}
    for rules in (finite, {"properties": {"x": optional}, "$defs": {"f": finite}},
                  {"additionalProperties": finite}, {"patternProperties": {"^x": finite}}):
        space.set_rules("rows", rules)
        for source in (frame, dict(frame.items()), frame[1:], frame.astype(object),
                       dict(frame.astype(object).items())):
            with pytest.raises(ms.Refused, match="x NaN is not finite"):
                rows.load(source)
        assert rows.load(frame.astype({"x": "Float64"})) == 2
    space.set_rules("rows", {"properties": {"y": finite}})
    assert rows.load(frame, rewrite=True) == 2 and rows["b"]["x"] is None
    space.set_rules("gaps", finite)
    gaps = frame.assign(x=frame["x"].astype("Float64").astype(object), s=["a", float("nan")])
    assert space.table("gaps").load(gaps) == 2


def test_addresses_and_integer_keys_in_a_model(space):
    rows = space.table("rows")
    for rule, good, bad in [
            ({"format": "ipv6"}, ["::", "1:2:3:4:5:6:7:F", "::ffff:1.2.3.4", "fe80::1%eth0"],
             ["", "1.2.3.4", "1::2::3", "1:2:3:4::5:6:7:8", "::12345"]),
            ({"format": "ipvanyaddress"}, ["::1", "1.2.3.4"], ["host", "1.2.3.256"]),
            ({"propertyNames": {"enum": [0, -1]}}, [{"0": 1, "-1": 1}], [{"1": 1}, {"": 1}])]:
        space.set_rules("rows", {"title": "Model", "properties": {"x": rule}}, force=True)
        rows.update({str(i): {"x": x} for i, x in enumerate(good)})
        for x in bad:
            with pytest.raises(ms.Refused):
                rows["bad"] = {"x": x}


@pytest.mark.filterwarnings("error::meshsync.ArgumentWarning")
def test_date_bounds(space):
    noon = datetime(2025, 1, 1, 12, tzinfo=UTC)
    for kind, rule, good, bad in [
            ("date", {"formatMinimum": "2025-01-01"}, noon.date(), date(2024, 12, 31)),
            ("time", {"maximum": "2025-01-01T13:00:00+01:00"}, noon, noon + timedelta(0, 0, 1)),
            ("json", {"exclusiveMinimum": noon}, "2025-01-01T12:00:00.000000001Z", "2025-01-01"),
            ("duration", {"maximum": "PT1H"}, timedelta(hours=1), timedelta(1)),
            ("str", {"minimum": "2025-01-01"}, "2025-02-28", "2025-02-30")]:
        rows = space.table(kind, {"x": kind})
        space.set_rules(kind, {"properties": {"x": rule}})
        rows["good"] = {"x": good}
        with pytest.raises(ms.Refused):
            rows["bad"] = {"x": bad}


@pytest.mark.parametrize("by_column", [False, True])
def test_keys_and_empty_cells_are_not_additional(space, by_column):
    rows = space.table("rows", COLUMNS, key={"id": int}, by_column=by_column)
    space.set_rules("rows", {**RULES, "additionalProperties": False})
    rows.load([{"id": 1, "distance": 1, "carrier": None}])
    with pytest.raises(ms.Refused, match='carrier "UA" is not allowed'):
        rows[2] = GOOD
    assert list(rows) == [1]


def test_a_typed_row_may_omit_a_nullable_column(space):
    nullable = {"type": ["number", "null"], "default": float("inf")}
    space.set_rules("rows", {"required": ["x"], "properties": {"x": nullable}})
    rows = space.table("rows")
    with pytest.raises(ms.Refused, match="x is required"):
        rows["dict"] = {"n": 1}
    rows.load([{"id": "1", "n": 1, "x": None}], key="id")
    rows.load([{"id": "2", "n": 1}], key="id", mode="replace")
    space.table("rows", {"n": int})["3"] = {"n": 1}
    assert list(rows) == ["1", "2", "3"]


def test_the_cost_of_a_check_is_bounded(space):
    rows = space.table("rows")
    parts = {str(i): {"anyOf": [{"$ref": f"#/$defs/{i + 1}"}] * 9} for i in range(14)}
    space.set_rules("rows", {"not": {"$ref": "#/$defs/0"}, "$defs": {**parts, "14": {"const": 0}}})
    with pytest.raises(ms.Refused, match="too costly"):
        rows["k"] = 1
    space.set_rules("rows", {"uniqueItems": True, "items": {"minimum": 0}})
    rows["k"] = list(range(52000))


@STORAGES
def test_the_status_counts_rows(space, options):
    rows = space.table("rows", **options)
    rows.update({"1": BAD, "12": BAD, "2": {"distance": 1}})
    assert space.rules_status() == {}
    space.set_rules("rows", {**RULES, "additionalProperties": False}, force=True)
    assert space.rules_status() == {"rows": {"quarantined": 2, "warnings": []}}
    del rows["1"]
    assert space.rules_status()["rows"]["quarantined"] == 1
    space.set_rules("rows", {"type": "object"})
    assert space.rules_status()["rows"]["quarantined"] == 0


@pytest.mark.filterwarnings("error::meshsync.ArgumentWarning")
def test_a_rule_without_a_column_is_reported_once_known(trio, exchange):
    space, peer, _ = trio
    for name in ("made", "loaded", "theirs", "dicts"):
        space.set_rules(name, {"properties": {"distanse": {"minimum": 0}}})
    loaded = space.table("loaded")
    peer.table("theirs", COLUMNS)
    peer.table("dicts")["1"] = GOOD
    exchange(*trio)
    for step in (lambda: space.table("made", COLUMNS), lambda: space.table("theirs"),
                 lambda: space.table("dicts"), lambda: loaded.load([GOOD], key="carrier")):
        with pytest.warns(ms.ArgumentWarning, match="no column 'distanse'"):
            step()
        step()
    assert [len(one["warnings"]) for one in space.rules_status().values()] == [1] * 4


def test_roles(tmp_path):
    with ms.open(tmp_path / "hub", listen="127.0.0.1:0") as hub:
        space = hub.space("lab")
        space.table("rows")["7"] = BAD
        with ms.open(tmp_path / "writer") as node:
            joined = node.join(space.invite(role="writer"), wait=20)
            joined.set_rules("rows", RULES, force=True)
            space.wait(joined.version, timeout=20)
        with ms.open(tmp_path / "reader") as node:
            joined = node.join(space.invite(role="reader"), wait=20)
            assert hidden(joined) == ["7"]
            with pytest.raises(ms.Refused):
                joined.set_rules("rows", None)


def test_a_second_process(tmp_path, run):
    with ms.open(tmp_path / "node", share=True) as node:
        space = node.space("lab")
        space.table("rows")["7"] = BAD
        assert run("""
            import sys, meshsync as ms
            with ms.open(sys.argv[1], client=True) as node:
                rows = node.space("lab").table("rows")
                rows["8"] = {"distance": -1}
                rows.space.set_rules("rows", sys.argv[2], force=True)
                try:
                    rows["8"] = {"distance": -1}
                except ms.Refused:
                    print(len(rows))
            """, node.path, json.dumps(RULES)) == "0\n"
        with pytest.raises(ms.Refused):
            space.table("rows")["7"] = BAD


def test_schema_files(space, tmp_path):
    path, rules = tmp_path / "schema.json", {"enum": ["Zürich"]}
    for encoding in ("utf-8", "utf-8-sig", "utf-16", "utf-16-be", "utf-32"):
        path.write_text(json.dumps(rules, ensure_ascii=False, indent=1), encoding, newline="\r\n")
        space.set_rules(encoding, path)
        assert space.rules(encoding) == rules
    path.write_text(json.dumps(rules, ensure_ascii=False), "cp1252")
    with pytest.raises(ms.Invalid, match="save it as UTF-8"):
        space.set_rules("rows", path)
    with pytest.raises(TypeError, match="Path"):
        space.set_rules("rows", "schema.json")


def test_the_kept_store(tmp_path):
    with tarfile.open(ROOT / "tests/vectors/rules-0.3.tar.gz") as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(tmp_path)
    with ms.open(tmp_path / "store", network=False) as node:
        space = node.space("lab")
        with space.at("strict") as strict:
            assert (strict.rules("rows"), hidden(strict)) == (RULES, ["7"])
        assert space.rules("rows") is None and dict(space.table("rows")) == {"1": GOOD, "7": BAD}
