# SPDX-License-Identifier: Apache-2.0
"""Rules, profiles and queries read structs, maps and local times."""

import math
import subprocess
import warnings
from datetime import UTC, date, datetime
from decimal import Decimal

import pytest
from federated_kit import Sites
from test_load_keys import meshnode

import meshsync as ms

AT = datetime.fromisoformat("2026-07-01T01:30")
COLUMNS = {"turns": "list[struct[role:str,score:f4,image:bytes]]", "at": "local_time",
           "prices": "map[date,decimal(5,2)]", "counts": "map[str,i8]"}
ROW = {"turns": [{"role": "user", "score": 0.1, "image": b"\xff"}, {"role": "bot"}], "at": AT,
       "prices": {date(2026, 7, 1): Decimal("1.50")}, "counts": {"": 0, "a": 1}}
RULES = {"x-finite": True, "properties": {
    "turns": {"uniqueItems": True, "items": {"type": "object", "required": ["role"], "properties": {
        "role": {"enum": ["user", "bot"]}, "score": {"type": "number", "maximum": 0.1}}}},
    "at": {"formatMinimum": "2026-07-01T01:00:00"},
    "prices": {"propertyNames": {"pattern": "^2026-"}, "additionalProperties": {"minimum": 1}},
    "counts": {"maxProperties": 2, "properties": {"a": {"const": 1}}}}}


@pytest.mark.parametrize("by_column", [False, True])
def test_rules_reach_members(space, by_column):
    table = space.table("t", COLUMNS, key={"day": "local_time"}, by_column=by_column)
    with warnings.catch_warnings(action="error"):
        space.set_rules("t", RULES)
    table[AT] = ROW
    for name, value, message in [
            ("turns", [{"role": "user"}, {"role": "cat"}], r'turns\[1\].role "cat" is not in'),
            ("turns", [{"score": 0}], "role is required"),
            ("turns", [{"role": "bot", "score": 0.2}], "score 0.2"),
            ("turns", [{"role": "bot", "score": -math.inf}], "not finite"),
            ("turns", [{"role": "bot"}] * 2, "equal items"),
            ("at", AT.replace(hour=0), "< minimum"),
            ("prices", {date(2025, 1, 1): 1}, 'name "2025-01-01"'),
            ("prices", {date(2026, 1, 1): Decimal("0.5")}, "prices.2026-01-01 0.5"),
            ("counts", {"b": 1, "a": 2}, "counts.a 2"),
            ("counts", dict.fromkeys("xyz"), "maxProperties")]:
        with pytest.raises(ms.Refused, match=message):
            table[AT] = {**ROW, name: value}
    assert table[AT]["counts"] == ROW["counts"]


def test_rules_that_miss_their_members_warn(space):
    space.table("t", COLUMNS)
    for member, message in (("rol", "no member 'rol'"), ("role", "only to numbers")):
        rules = {"properties": {"turns": {"items": {"properties": {member: {"minimum": 1}}}}}}
        if member == "rol":
            with pytest.raises(ms.Refused, match="'rol', which is no column or member"):
                space.set_rules("t", rules)
        with pytest.warns(UserWarning, match=message):
            space.set_rules("t", rules, force=member == "rol")


def test_received_rows_are_checked_and_ranked(tmp_path):
    with Sites(tmp_path) as sites:
        sites[0].table("t", COLUMNS)
        sites.sync()
        sites[0].set_rules("t", {**RULES, "x-prefer": {"column": "at"}})
        sites[0].table("t")["a"] = {**ROW, "at": AT.replace(hour=2)}
        sites[1].table("t").update(a=ROW, b={"turns": [{"role": "cat"}]})
        sites.sync()
        assert {key: row["at"].hour for key, row in sites[2].table("t").items()} == {"a": 2}


def test_profiles_equal_those_of_the_rows(space):
    table = space.table("t", {**COLUMNS, "fine": "local_time_ns"})
    table.update(a={**ROW, "fine": AT}, b={})
    for profile in (space.profile("t"), ms.Profile.from_rows(table.values())):
        assert profile["at"].min == profile["fine"].min == AT.replace(tzinfo=UTC)
        for name in ("turns", "prices", "counts"):
            assert (profile[name].type, profile[name].nulls) == ("other", 1)


def test_queries(space):
    table = space.table("t", {**COLUMNS, "v": "list[f4]"}, key={"day": "local_time"})
    later = AT.replace(day=2)
    table.update({AT: {**ROW, "v": [1, 0]}, later: {"v": [0, 1]}})
    assert table.find(at=AT) == table.find(day=ms.Range(lt=later)) == {AT: table[AT]}
    assert list(table.find(turns=None, counts=None)) == [later]
    assert table.nearest("v", vectors=[[0, 1], [1, 0]], k=1) == [[(later, 0)], [(AT, 0)]]
    with pytest.raises(ValueError, match="has a time zone"):
        table.find(at=AT.replace(tzinfo=UTC))
    for where in ({"counts": {"a": 1}}, {"counts": ms.Contains("a")},
                  {"turns": ms.Contains({"role": "bot"})}):
        with pytest.raises(ms.WrongType, match=next(iter(where))):
            table.find(where)


def test_queries_follow_renamed_and_dropped_columns(space):
    table = space.table("t", {"n": "i8", "tags": "list[str]"})
    table["a"] = {"n": 1, "tags": ["x"]}
    table.index("n")
    assert list(table.find(n=1, tags=ms.Contains("x"))) == ["a"]
    table.rename_column("tags", "labels")
    table.drop_column("n")
    assert table.find(labels=ms.Contains("x"), limit=1) == {"a": {"labels": ["x"]}}
    for where in ({"n": 1}, {"tags": None}):
        with pytest.raises(ms.Invalid, match="no column"):
            table.find(where)


def sql_error(folder, selection):
    """Return why a query fails, or b"" if it succeeds without a warning."""
    try:
        assert not meshnode(folder, "sql", "s", f"SELECT {selection}").stderr
    except subprocess.CalledProcessError as error:
        return error.stderr
    return b""


@pytest.mark.optional
def test_the_order_of_categories_is_not_ignored_silently(tmp_path):
    pa = pytest.importorskip("pyarrow")
    columns = {name: pa.DictionaryArray.from_arrays([0, 1], ["low", "high"], ordered=name == "risk")
               for name in ("risk", "word")}
    with ms.open(tmp_path, network=False) as node:
        table = node.space("s").create_table("t", pa.table({"id": [1, 2], **columns}), key="id")
        assert list(table.find(risk=["low"], word=ms.Range(ge="low"))) == [1]
        with pytest.raises(ms.WrongType, match="ordered categories"):
            table.find(risk=ms.Range(ge="low"))
        with pytest.warns(UserWarning, match="'risk' by value, not by the order"):
            node.space("s").set_rules("t", {"x-prefer": {"column": "risk"}})
        with warnings.catch_warnings(action="error"):
            node.space("s").set_rules("t", {"x-prefer": {"column": "word"}})
    for query, fails in {"max(risk) FROM t": True, "id FROM t WHERE risk > 'low'": True,
                         "id FROM t ORDER BY risk": True, "max(word) FROM t GROUP BY risk": False,
                         "id FROM t ORDER BY CASE risk WHEN 'low' THEN 0 END": False}.items():
        said = sql_error(tmp_path, query)
        assert b"order of its categories" in said if fails else not said, query


@pytest.mark.optional
def test_sql_refuses_utc_days_in_another_zone(tmp_path):
    pa = pytest.importorskip("pyarrow")
    zones = {"at": "Asia/Tokyo", "id": "Asia/Tokyo", "utc": "UTC", "naive": None}
    source = pa.table({name: pa.array([0, 1], pa.timestamp("s", zones[name])) for name in zones})
    with ms.open(tmp_path, network=False) as node:
        node.space("s").create_table("t", source, key="id")
    for result, count in {"date(at), time(at)": 1, "strftime('%H', id)": 1, "substr(at, 1, 10)": 1,
                          "date(max(at), 'start of month')": 1,
                          "date(at, '+9 hours'), date(at)": 1,
                          "at, date(utc), date(naive), unixepoch(at), strftime('%s', at)": 0,
                          "date(at, '+0 hours'), strftime('%H', at, '+09:00')": 0}.items():
        said = sql_error(tmp_path, f"{result} FROM t")
        assert said.count(b"in UTC, not in") == count and bool(said) == bool(count), result
