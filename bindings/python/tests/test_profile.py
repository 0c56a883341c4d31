# SPDX-License-Identifier: Apache-2.0
"""Profiles describe every kind of column and collection, and drift reports give each verdict."""

import json
import math
import os
import pickle
import re
import shutil
import subprocess
import sys
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path
from uuid import UUID

import pytest

import meshsync as ms

ROOT = Path(__file__).parents[3]
START = datetime(2026, 7, 1, tzinfo=UTC)
needs_meshnode = pytest.mark.skipif(not shutil.which("meshnode"), reason="meshnode is not on PATH")


def of(values):
    return ms.Profile.from_rows({"x": value} for value in values)


def sample_rows(count=1500):
    return [{"number": i / 8, "id": 2**63 + i, "price": Decimal(i % 9) / 4, "flag": i % 4 == 0,
             "at": START + timedelta(hours=i % 50), "day": date(2026, 7, 1 + i % 30),
             "clock": time(i % 24), "took": timedelta(seconds=i % 40), "raw": b"x", "none": None,
             "name": "é" if i % 4 == 0 else str(i), "mixed": i % 5 or "n/a"} for i in range(count)]


@pytest.mark.parametrize("by_column", (False, True))
@pytest.mark.parametrize(("declared", "kind", "values"), [
    ("bool", "bool", [False, True, True]),
    ("i1", "number", [-128, 0, 127]),
    ("i8", "number", [-2**63 + 1, 5, 2**63 - 1]),
    ("u8", "number", [2**53 + 1, 2**63, 2**64 - 1]),
    ("f2", "number", [-1.5, 0.25, 8.0]),
    ("f8", "number", [-math.inf, 0.1, math.inf]),
    ("decimal(38,25)", "number", [Decimal("-19.99"), Decimal("0.1"), Decimal("123456.7")]),
    ("time", "time", [datetime.min.replace(tzinfo=UTC), START, datetime.max.replace(tzinfo=UTC)]),
    ("time_ns", "time", [START + timedelta(microseconds=i) for i in range(3)]),
    ("date", "date", [date.min, date(1969, 12, 31), date.max]),
    ("time_of_day", "time_of_day", [time.min, time(12), time.max]),
    ("duration", "duration", [timedelta(-1), timedelta(0), timedelta(9)]),
    ("duration_ns", "duration", [timedelta(-1), timedelta(0), timedelta(9)]),
])
def test_ordered_types(space, declared, kind, values, by_column):
    table = space.table("t", {"x": declared}, by_column=by_column)
    table.update({str(i): {"x": value} for i, value in enumerate([*values, None])})
    profile = ms.Profile(bytes(space.profile("t")))
    x = profile["x"]
    assert (x.type, x.count, x.nulls, x.distinct) == (kind, 3, 1, len(set(values)))
    plain = [float(value) if isinstance(value, Decimal) else value for value in values]
    assert [x.min, x.quantile(0.5), x.max] == plain and type(x.max) is type(plain[2])
    assert [x.quantile(0), x.quantile(1)] == [x.min, x.max]
    assert x.min <= x.mean <= x.max
    assert ms.drift(profile, of(plain))["x"].distance == 0
    assert type(x.max) is not int or (str(x.max) in repr(x) and str(x.min) in repr(x))


def test_large_integers_stay_distinct():
    x = of(range(2**62, 2**62 + 300))["x"]
    low, high = x.quantile_bounds(0.5)
    assert not x.exact and 285 <= x.distinct <= 300 and low <= 2**62 + 149 <= high


def test_special_floats():
    x = of([0.0, -0.0, math.nan, math.inf, 3.0])["x"]
    assert (x.count, x.nulls, x.distinct, x.mean) == (4, 1, 3, 1)
    assert x.variance == pytest.approx(3)
    huge = ms.Profile(bytes(of([sys.float_info.max, -sys.float_info.max] * 2)))["x"]
    assert abs(huge.mean) < 1e300 and huge.variance == math.inf


def test_values_counters_and_keys(space):
    space.table("plain").update({"a": 1, "b": 2.5, "c": "text", "d": [1], "e": {"f": 1}})
    value = space.profile("plain")["value"]
    assert (value.count, value.mismatched, value.nulls, value.max) == (2, 2, 1, 2.5)
    space.table("seen")["a"] = START
    assert space.profile("seen")["value"].min == START
    space.counters("hits").add("k", 7)
    assert space.profile("hits")["value"].max == 7
    maps = [{"f": 3}, {"f": 4, "nested": {"g": 1}, "s": "x", "t": START}, {"f": 5}]
    for i, fields in enumerate(maps):
        space.maps("maps")[str(i)] = fields
    assert space.profile("maps") == ms.Profile.from_rows(maps)
    space.table("keyed", {"v": "list[i8]"}, key={"site": str, "n": int})["oslo", 4] = {"v": [1]}
    assert [(c.type, c.count, c.distinct) for c in space.profile("keyed").values()] == [
        ("other", 1, None)]
    assert space.profile("keyed", columns=["site", "v"])["site"].frequent == [("oslo", 1)]
    space.table("empty", {"x": int})
    assert space.profile("empty")["x"].min is None


def test_tags_on_an_encrypted_compacted_node(tmp_path):
    with ms.open(tmp_path / "n", network=False, encrypt=True, secret=os.urandom(32).hex(),
                 cost="minimal") as node:
        space, _ = node.create_administered("lab", compactable=True)
        space.table("t", {"x": int}).update({str(i): {"x": i} for i in range(2000)})
        before = space.profile("t")
        space.tag("v1")
        space.drop("t", mass=True)
        space.compact(keep=0)
        assert space.at("v1").profile("t") == before
        space.table("t", {"x": str})["k"] = {"x": "text"}
        assert space.at("v1").profile("t") == before
        assert ms.drift(before, space.profile("t"))["x"].verdict == "type"


def test_a_reader_can_profile(space, tmp_path, exchange):
    space.table("t", {"x": int})["k"] = {"x": 1}
    with ms.open(tmp_path / "reader", network=False) as node:
        copy = node.join(space.invite(role="reader"))
        exchange(space, copy)
        assert copy.profile("t") == of([1])


def test_quarantined_rows_are_omitted(space):
    space.table("t", {"x": int}).update({"good": {"x": 1}, "bad": {"x": -1}})
    space.set_rules("t", {"properties": {"x": {"minimum": 0}}}, force=True)
    assert space.profile("t") == of([1])


@pytest.mark.parametrize(("after", "verdict", "drifted"), [
    ([{"x": float(i + 100)} for i in range(2000)], "stable", False),
    ([{"x": i + 300} for i in range(2000)], "drift", True),
    ([{"x": i + 300} for i in range(0, 2000, 100)], "too_few_rows", False),
    ([{"x": i if i % 4 else None} for i in range(2000)], "nulls", True),
    ([{"x": None}] * 100, "nulls", True),
    ([{"x": i if i % 4 else "n/a"} for i in range(2000)], "type", True),
    ([{"x": "1"}], "type", True),
    ([], "too_few_rows", False),
    ([{"y": 1}], "missing", True),
])
def test_verdicts(after, verdict, drifted):
    sides = of(range(2000)), ms.Profile.from_rows(after)
    report = ms.drift(*sides, columns="x")
    assert (list(report), report["x"].verdict, bool(report.drifted)) == (["x"], verdict, drifted)
    assert report.passed == (not report) == (verdict == "stable")
    assert ms.drift(*reversed(sides))["x"].verdict == verdict.replace("missing", "added")


@pytest.mark.parametrize("distinct", [3, 30])
def test_storing_as_f4_is_not_drift(space, distinct):
    values = [(i % distinct - 7) / 10 for i in range(1500)]
    space.table("t", {"x": "f4"}).update({str(i): {"x": x} for i, x in enumerate(values)})
    narrow, wide = space.profile("t"), of(values)
    x = ms.drift(narrow, wide)["x"]
    assert x.distance == x.psi == 0
    assert ms.drift(wide, ms.Profile.merge([narrow, wide]))["x"].distance == 0
    assert ms.drift(narrow, of(x + 1e-6 for x in values))["x"].distance > 0
    for pair in ((0.1, 0.1 + 1e-12), (2**30, 2**30 + 1)):
        assert ms.drift(*(of([x]) for x in pair))["x"].distance == 1


def test_rows_are_converted_as_in_a_load(space):
    rows = [{"id": "k", "at": START, "request": UUID(int=7)}]
    space.table("t").load(rows, key="id")
    assert ms.Profile.from_rows(rows, columns=["at", "request"]) == space.profile("t")


def test_rare_fields_and_evenly_mixed_types_are_not_drift():
    rows = [{"x": 1}, {"x": "a"}] * 1000
    assert not ms.drift(ms.Profile.from_rows([*rows, {"x": 1, "rare": 1}]),
                        ms.Profile.from_rows([*rows, {"x": "a"}]))


def test_bins_have_round_edges_and_ignore_outliers():
    values = [i / 100 for i in range(150)]
    bins = ms.drift(of([*values, 1e9]), of([*values[50:], -math.inf]))["x"].bins
    assert bins == [("< 0", 0, 1), *((f"{i / 10:g} to {(i + 1) / 10:g}", 10, 10 * (i >= 5))
                                     for i in range(15)), (">= 1.5", 1, 0)]
    assert of(START + timedelta(hours=i) for i in range(360))["x"].bins[0] == (
        "2026-07-01 to 2026-07-02", 24)
    assert of(map(str, range(2000)))["x"].bins == [("(rare values)", 2000)]
    assert ms.drift(of("aab"), of("bc"))["x"].bins == [("a", 2, 0), ("b", 1, 1), ("c", 0, 1)]


def test_text_stays_text():
    evil = '"><img src=x>\x1b[2J'
    profile = ms.Profile.from_rows([{evil: evil}] * 3)
    for shown in (profile, profile[evil], ms.drift(profile, profile)):
        assert "\x1b" not in repr(shown)
        assert "<img" not in shown._repr_html_() and "&quot;&gt;&lt;img" in shown._repr_html_()
    cut = ms.Profile(bytes(of(["€" * 99, "a\0b", ""])))["x"].frequent
    assert cut == [("", 1), ("a...", 1), ("€" * 25 + "...", 1)]


def test_notebooks_draw_shares_on_one_scale():
    page = ms.drift(of("aaab"), of("ab" * 50))._repr_html_()
    assert re.findall(r'height:(\d+)px"', page) == ["48", "32", "16", "32"]


@pytest.mark.optional
def test_frames():
    pandas, arrow, polars = map(pytest.importorskip, ("pandas", "pyarrow", "polars"))
    frame = pandas.DataFrame({"n": pandas.array([1, None], dtype="Int64"), "s": ["a", None],
                              "t": [pandas.Timestamp("2026-07-01"), pandas.NaT]})
    expected = ms.Profile.from_rows([{"n": 1, "s": "a", "t": START}, dict.fromkeys("nst")])
    for rows in (frame, arrow.table(frame), polars.from_pandas(frame),
                 polars.from_pandas(frame).lazy(), dict(frame.items())):
        assert ms.Profile.from_rows(rows) == expected


def test_the_kept_sample_matches_its_rows():
    kept = ms.Profile((ROOT / "tests/vectors/profile-1.bin").read_bytes())
    fresh = ms.Profile.from_rows(sample_rows())
    assert repr(kept) == repr(fresh) and pickle.loads(pickle.dumps(kept)) == kept
    assert not any(column.distance > 0 for column in ms.drift(kept, fresh).values())
    assert ms.Profile.merge([kept, fresh])["name"].distinct == kept["name"].distinct


def test_errors(space):
    data = bytes(of("a"))
    space.table("sites")["oslo"] = data
    space.sets("sets")
    space.table("wide")["k"] = {f"c{i}": i for i in range(1025)}
    assert list(space.profile("wide", columns="c7")) == ["c7"]
    for error, message, call in [
        (ms.NotFound, "absent", lambda: space.profile("absent")),
        (ms.NotFound, "typo", lambda: space.profile("wide", columns="typo")),
        (ms.NotFound, "typo", lambda: ms.drift(of("a"), of("a"), columns="typo")),
        (ms.Limit, "select fewer", lambda: space.profile("wide")),
        (ms.WrongType, "holds sets", lambda: space.profile("sets")),
        (ms.WrongType, "no quantiles", lambda: of("a")["x"].quantile(0.5)),
        (ms.Invalid, "0 to 1", lambda: of([1])["x"].quantile(99)),
        (ms.Invalid, "not a profile", lambda: ms.Profile(b"")),
        (ms.Invalid, "truncated", lambda: ms.Profile(data[:-1])),
        (ms.Unsupported, "upgrade", lambda: ms.Profile(data[:4] + b"\2" + data[5:])),
        (TypeError, "must be a Profile", lambda: ms.Profile.merge([data])),
        (TypeError, "row 1, column 'x'", lambda: of([1, object()])),
        (TypeError, "space.profile", lambda: ms.Profile.from_rows(space.table("wide"))),
        (ms.Invalid, "one length", lambda: ms.Profile.from_rows({"a": [1], "b": []})),
        (ms.WrongType, "published profiles", lambda: space.profile("sites")),
    ]:
        with pytest.raises(error, match=message):
            call()


@needs_meshnode
def test_meshnode_agrees_and_publishes_to_a_peer(pair):
    one, two = pair

    def meshnode(space, *words, code=0):
        done = subprocess.run(["meshnode", "-d", space.node.path, *words], capture_output=True,
                              text=True, timeout=60)
        assert done.returncode == code, done.stderr
        return done.stdout or done.stderr

    rows, sites = rf"{one.name}/a\/b", f"{one.name}/sites"
    one.table("a/b").update({str(i): {"n": i / 7, "s": "é", "a,b": START} for i in range(1500)})
    profile = one.profile("a/b")
    assert meshnode(one, "profile", rows, "--publish", rf"{sites}/eu/x\@y") == f"{profile}\n"
    one.table("sites").update({"eu/z": bytes(of([1])), "junk": 5})
    two.wait(one.version)
    assert ms.Profile(two.table("sites")["eu/x@y"]) == profile
    assert meshnode(two, "drift", rows, f"{sites}/eu/z", code=1) == (
        f"{ms.drift(profile, of([1]))}\n")
    found = json.loads(meshnode(two, "drift", rows, f"{sites}/eu/*", "--json",
                                "--columns", r"n,a\,b"))
    assert found["rows"] == [1500, 1501]
    assert {c["name"]: [(b["label"], b["counts"][1]) for b in c["bins"]]
            for c in found["columns"]} == {name: profile[name].bins for name in ("n", "a,b")}
    assert '"junk": the value is not a profile' in meshnode(two, "profile", f"{sites}/*", code=2)
    assert "no key" in meshnode(two, "profile", f"{sites}/eu", code=1)
    assert "no key" in meshnode(two, "drift", rows, f"{sites}/eu", code=2)
    assert "own source" in meshnode(two, "profile", rows, "--publish", f"{rows}/k", code=2)
    one.table("typed", {"x": int})
    assert "has columns" in meshnode(one, "profile", rows, f"--publish={one.name}/typed/k", code=2)
    for bad in ("lab", "/t", "lab/t@", "lab/t/", "lab/t/*x", "\\"):
        assert "expected SPACE" in meshnode(two, "profile", bad, code=2)


@needs_meshnode
def test_the_guide(tmp_path):
    page = (ROOT / "docs/guides/rules.md").read_text().split("## Profiles and drift")[1]
    blocks = {kind: "".join(re.findall(rf"```{kind}\n(.*?)```", page, re.DOTALL))
              for kind in ("python", "sh", "text")}
    for command in ([sys.executable, "-c", blocks["python"]], ["/bin/sh", "-ec", blocks["sh"]]):
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=60)
        assert done.returncode == 0 and blocks["text"] in done.stdout, done.stdout + done.stderr
    assert "do not train" in done.stdout
