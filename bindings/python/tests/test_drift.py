# SPDX-License-Identifier: Apache-2.0
"""A drift report calls a column stable only if it knows, and passes only if it judged a column."""

import json
import pickle
import random
import shutil
import subprocess
from pathlib import Path

import pytest

import meshsync as ms

VECTORS = Path(__file__).resolve().parents[3] / "tests" / "vectors"


def of(values, **options):
    return ms.Profile.from_rows({"x": list(values)}, **options)


def stored(profile):
    return ms.Profile(bytes(profile))


def compare(before, after, **options):
    return ms.drift(of(before), of(after), **options)["x"]


def crowded(offset):
    return [i if i % 2 else 0.5 + (i + offset) * 1e-12 for i in range(3000)]


def test_values_decide_where_stored_profiles_cannot():
    before, after = of(crowded(0)), of(crowded(3000))
    assert ms.drift(before, after, columns="x")["x"].distance == 0.5
    assert ms.drift(before, of(crowded(1))).passed
    for coarse in (stored(before), ms.Profile.merge([before, stored(before), before])):
        report = ms.drift(coarse, after)
        assert (report["x"].verdict, report.unjudged, report.passed) == ("undecided", ["x"], False)
    parts = [stored(of(crowded(0)[i::4])) for i in range(4)]  # Each is exact.
    assert ms.drift(ms.Profile.merge(parts), after)["x"].distance == 0.5


def test_more_values_than_the_sample_holds():
    wide = ms.Profile.from_rows([dict.fromkeys(map(str, range(1000)))])
    a, b, c = (ms.Profile.merge([wide, *[of(crowded(i))] * 5]) for i in (0, 1, 3000))
    x = ms.drift(a, c, columns="x")["x"]
    assert x.distance == pytest.approx(0.5, abs=0.03) and x.margin > 0.03
    assert ms.drift(a, b, columns="x").passed


@pytest.mark.parametrize("common", [0, 1])
def test_stored_profiles_know_common_extremes(common):
    profile = stored(of(i / 3000 if i % 2 else common for i in range(3000)))
    assert ms.drift(profile, profile).passed


def test_integers_that_round_to_one_double():
    low, high = [2**62, 2**62 + 1] * 500, [2**62 + 2] * 1000
    assert compare(low, high).distance == 1 and compare(high, high).verdict == "stable"
    assert compare(low, [2**62 + 1] * 1000).verdict == "undecided"


@pytest.mark.parametrize("classes", [("ok", "fraud"), (0, 1), (False, True), ("0", "1")])
def test_rare_classes(classes):
    def labels(rare):
        return [classes[i < rare] for i in range(2000)]

    assert [compare(labels(30), labels(rare)).verdict for rare in (0, 20, 50, 180)] == [
        "drift", "stable", "stable", "drift"]
    assert compare(labels(30), labels(180), threshold=0.5).verdict == "stable"


@pytest.mark.parametrize("kind", [int, float])
def test_many_numeric_labels(kind):
    def verdict(labels, scale=1):
        return compare(*([kind(i) * scale for i in side] * 80
                         for side in (range(0, 60, 2), labels))).verdict

    assert verdict(range(0, 58, 2)) == verdict(range(1, 61, 2)) == "drift"
    assert verdict(range(2, 62, 2)) == verdict(range(0, 58, 2), 0.1) == "stable"


def test_many_categories():
    def tailed(prefix):
        return [f"{prefix}{i}" if i < 100 else "common" for i in range(3000)]

    assert compare(tailed("a"), tailed("b")).verdict == "stable"
    assert compare(*([f"{p}{i // 2}" for i in range(3000)] for p in "ab")).verdict == "drift"
    assert compare(*([f"{p}{i}" for i in range(3000)] for p in "ab")).verdict == "too_few_rows"


@pytest.mark.parametrize("form", ["{}", " +{:06} ", ".{:04}", "-{}E-3", "{}.", "{},5",
                                  "2026-07-01T00:00:00.{:06}Z", "2026-07-01 00:00:00.{:06}123"])
def test_numbers_as_text(form):
    def column(start):
        return [*(form.format(start + 2 * i) for i in range(1200)), "", "N/A", "1e", "error"]

    assert compare(column(0), column(1)).verdict == "stable"
    x = compare(column(0), column(600))
    assert (x.verdict, x.distance, x.counts) == ("drift", pytest.approx(0.25), (1200, 1200))
    assert compare(column(0), column(0) + [""] * 400).verdict == "nulls"
    before = stored(ms.Profile.merge(stored(of(part)) for part in (column(0)[:9], column(0)[9:])))
    assert ms.drift(before, stored(of(column(1)))).passed
    x = ms.drift(before, of(column(600)))["x"]
    assert x.drifted and (x.distance, x.counts) == (pytest.approx(0.25, abs=0.01), (1200, 1200))


def test_codes_and_spellings():
    even, odd = ([str(i % 50 * 2 + k) for i in range(1000)] for k in (0, 1))
    assert compare(even, odd).distance == pytest.approx(1)
    assert compare(even, [f"{code}.0" for code in even]).verdict == "stable"
    assert ms.drift(stored(of(even)), stored(of(f"{code}.0" for code in even))).passed


def test_numbers_among_many_words():
    def column(start, word):
        return [f"{start + i}.5" if i % 3 else word for i in range(1800)]

    assert compare(column(0, "a"), column(2000, "a")).drifted
    assert compare(column(0, "a"), column(0, "b")).verdict != "stable"


def test_the_rarer_type_of_a_column_counts():
    before, after = ([1, 2, word] * 1000 for word in "ab")
    assert compare(before, after).drifted and compare(before, before).verdict == "stable"


def test_f4_values_match_f8_values(space):
    values = [i / 7 if i % 2 else 0.1 for i in range(2200)]
    space.table("t", {"x": "f4"}).update({str(i): {"x": x} for i, x in enumerate(values)})
    assert ms.drift(space.profile("t"), of(values))["x"].distance == 0


def test_keys_are_not_features(space):
    old, new = ([{"id": start + i, "x": 1} for i in range(50)] for start in (0, 50))
    for name, rows in (("old", old), ("new", new)):
        space.table(name).update({str(row["id"]): row for row in rows})
    space.table("typed", {"x": int}, key={"id": int}).load(old, key="id")
    space.table("moved").update({str(i): row for i, row in enumerate(new)})
    for name in ("old", "typed"):
        for other in (space.profile("new"), ms.Profile.from_rows(new)):
            report = ms.drift(space.profile(name), other, threshold=0.5)
            assert report.passed and not report.unjudged and report["id"].verdict == "key"
    assert ms.drift(space.profile("old"), space.profile("new"), columns="id").drifted
    assert ms.drift(space.profile("old"), space.profile("moved")).drifted == ["id"]


@pytest.mark.parametrize("key", ["id", "order_id", "PassengerId"])
def test_no_column_is_taken_for_the_key_by_its_name(space, key):
    def drifted(*sides, **options):
        return ms.drift(*sides, threshold=0.5, **options).drifted

    old, new = ([{"paid": at - i, "shop_id": at, key: at + i} for i in range(50)] for at in (0, 50))
    space.table("loaded", {"paid": int, "shop_id": int}).load(old, key=key)  # Its keys are text.
    space.table("dicts").update({str(row[key]): row for row in old})
    frame = ms.Profile.from_rows(new)
    assert key in drifted(stored(ms.Profile.from_rows(old)), stored(frame))
    for name in ("loaded", "dicts"):
        table = space.profile(name)
        for sides in ((table, frame), (frame, stored(table)), (stored(table), stored(frame))):
            assert [one for one in drifted(*sides) if one != key] == ["paid", "shop_id"]
            assert drifted(*sides, columns=key) == [key]
    assert key in drifted(stored(space.profile("loaded")), ms.Profile.from_rows(new * 2))


@pytest.mark.parametrize("rows", [[], [{}], [{"x": 1}], [{"x": None}] * 900, [{"x": b"a"}] * 900])
def test_a_report_that_judged_nothing_does_not_pass(rows):
    report = ms.drift(*[ms.Profile.from_rows(rows)] * 2)
    assert report and not report.passed and not report.drifted
    assert "no column could" in repr(report) and "no column could" in report._repr_html_()


def prices(start):
    return ms.Profile.from_rows({"n": str(i % 3), "x": f"{start + i}.5"} for i in range(2000))


def test_kept_profiles_with_and_without_an_extension():
    old, extended = (ms.Profile((VECTORS / f"profile-{name}.bin").read_bytes())
                     for name in ("text-0.3", "extended"))
    assert list(extended) == list(old) and ms.drift(extended, prices(600)).drifted == ["x"]
    assert ms.drift(extended, ms.Profile.from_rows([{"sku": 1}]))["sku"].verdict == "key"
    for before in (old, stored(ms.Profile.merge([old, extended]))):
        report = ms.drift(before, prices(1))
        assert not report.passed and report["x"].note.startswith("numbers in text")
        assert report["x"].verdict == "undecided" and "not every column" in repr(report)


def test_a_damaged_extension_is_refused_or_usable():
    data, refused = bytes(of(map(str, range(70)))), 0
    for at in range(len(data) - 4098, len(data) - 3000, 3):
        try:
            profile = ms.Profile(data[:at] + bytes([data[at] ^ at % 31 + 1]) + data[at + 1:])
        except ms.Invalid:
            refused += 1
        else:
            assert not ms.drift(profile, stored(profile)).drifted
    assert refused > 20


@pytest.mark.parametrize("others", [["meshsync.extension.0"], list(map(str, range(1023)))])
def test_a_profile_that_cannot_have_an_extension(others):
    profile = ms.Profile.merge([of(map(str, range(70))),
                                ms.Profile.from_rows([dict.fromkeys(others, "a")])])
    assert list(stored(profile)) == ["x", *others]


@pytest.mark.parametrize("key", [{"sku": str}, {"shop": str, "day": int}, None])
def test_stored_profiles_know_their_keys(space, key):
    names = list(key or ["sku"])
    old, new = ([{"sku": f"s{at + i}", "shop": f"{at}-{i % 2}", "day": at + i // 2,
                  "batch_id": at + i} for i in range(50)] for at in (0, 50))
    space.table("t", {name: type(value) for name, value in old[0].items()
                      if name not in (key or ())}, key=key).load(old, key=names)
    table, frame = space.profile("t"), ms.Profile.from_rows(new)
    assert stored(table) == table == space.profile("t", columns=list(table))
    for before in (table, stored(table), stored(ms.Profile.merge([stored(table)] * 2))):
        for sides in ((before, frame), (stored(frame), before)):
            report = ms.drift(*sides, threshold=0.5)
            assert [name for name in report if report[name].verdict == "key"] == names
            assert "batch_id" in report.drifted


def vectors(shift, count=40):
    rng = random.Random(shift)
    return [[rng.randrange(-9, 9) + shift for _ in range(4)] for _ in range(count)]


@pytest.mark.parametrize("declared", ["f2[4]", "f4[4]", "f8[4]", "i1[4]", "i8[4]", "list[f4]", ""])
def test_embeddings_of_every_type(space, declared):
    table = space.table("t", {"x": declared}) if declared else space.table("t")
    table.update({f"{i:02}": {"x": x} for i, x in enumerate(vectors(0))})
    after = of(vectors(9), embeddings="x")
    x = ms.drift(space.profile("t", embeddings="x"), after, columns="x")["x"]
    assert x.drifted and x.distance == ms.drift(of(vectors(0), embeddings="x"), after)["x"].distance
    assert ms.drift(space.profile("t"), of(vectors(9)), columns="x")["x"].distance == x.distance


def test_vectors_are_compared_unasked_and_other_documents_stay_unjudged():
    rows = vectors(0, 300)
    good = of(rows[:150])
    assert ms.drift(good, of(rows[150:]), threshold=0.2).passed
    assert ms.drift(good, ms.Profile.merge([of(vectors(9)), of(vectors(8))])).drifted == ["x"]
    assert ms.drift(good, of([[1, 2]] * 150))["x"].verdict == "type"
    assert ms.drift(good, of([[float("nan")] * 4] * 50 + rows[200:]))["x"].verdict == "nulls"
    assert ms.drift(good, stored(good)).unjudged == ["x"]
    for values in [*rows, [1]], [*rows, {"a": 1}], [{"a": 1}, *rows], [["a"]] * 300:
        report = ms.drift(*[of(values * 4)] * 2)
        assert report["x"].verdict == "not_compared" and not report.passed


def test_unusable_embeddings():
    good = of(vectors(0), embeddings="x")
    for values, verdict in (([[1, 2]] * 9, "type"), ([*vectors(0), [1]], "type"),
                            ([[float("nan")] * 4] * 40, "nulls"), (vectors(0, 1), "too_few_rows"),
                            (vectors(0), "too_few_rows"), ([], "too_few_rows")):
        assert ms.drift(good, of(values, embeddings="x"))["x"].verdict == verdict
    with pytest.raises(ms.Invalid, match="lacks the vectors"):
        ms.drift(good, stored(good))
    with pytest.raises(ms.WrongType, match="holds no vectors"):
        ms.drift(*[of("ab", embeddings="x")] * 2)
    with pytest.raises(ms.NotFound, match="embeddings includes 'y'"):
        of([1], embeddings="y")


@pytest.mark.skipif(not shutil.which("meshnode"), reason="meshnode is not on PATH")
def test_the_exit_status(pair):
    space = pair[0]

    def gate(other, *options):
        done = subprocess.run(["meshnode", "-d", space.node.path, "drift", f"{space.name}/a",
                               f"{space.name}/{other}", "--json", "--threshold=0.5", *options],
                              capture_output=True, timeout=60)
        found = json.loads(done.stdout or "{}")
        return done.returncode, *map(found.get, ("passed", "drifted", "unjudged"))

    for name, shift in (("a", 0), ("b", 50)):
        space.table(name).update({f"{name}{i}": {"id": f"{name}{i}", "n": i, "v": v}
                                  for i, v in enumerate(vectors(shift))})
    space.table("empty", {"n": int})
    assert gate("b") == gate("b", "--strict") == gate("b", "--columns=v") == (1, False, True, 0)
    space.table("c").update({key: {**row, "v": {}} for key, row in space.table("a").items()})
    assert gate("c") == (1, False, False, 1)
    assert gate("b", "--columns=n") == (0, True, False, 0)
    sides = space.profile("a"), space.profile("b")
    assert not ms.drift(*sides, threshold=0.5).passed
    assert ms.drift(*sides, threshold=0.5, columns="n").passed
    assert gate("empty") == (1, False, False, 2)
    assert gate("a", "--embeddings", "v", "--strict") == (0, True, False, 0)
    assert gate("b", "--embeddings", "v", "--columns=n") == (1, False, True, 0)
    assert gate("b", "--embeddings", "typo")[0] == gate("b", "--embeddings", "n")[0] == 2


@pytest.mark.skipif(not shutil.which("meshnode"), reason="meshnode is not on PATH")
def test_the_command_gives_reasons(pair):
    space = pair[0]

    def gate(*options):
        return subprocess.run(["meshnode", "-d", space.node.path, "drift", f"{space.name}/p/a",
                               f"{space.name}/p/b", *options],
                              capture_output=True, text=True, timeout=60).stdout

    a, b = of([1] * 1000), of([1] * 950 + [None] * 50)
    space.table("p").update({"a": bytes(a), "b": bytes(b)})
    reason = "the share of nulls went from 0.00% to 5.00%"
    found = json.loads(gate("--json"))
    assert (found["threshold"], found["columns"][0]["reason"]) == (0.1, reason)
    assert reason in gate() == f"{ms.drift(a, b)}\n" and reason in ms.drift(a, b)._repr_html_()
    assert json.loads(gate("--json", "--threshold=0.1"))["passed"]


@pytest.mark.parametrize("kind", [int, float, str])
def test_a_quantity_has_no_rare_classes(kind):
    before, after = ([kind(5 * i + (i < moved)) for i in range(200)] * 150 for moved in (0, 6))
    assert compare(before, after).verdict == "stable"


def test_one_of_many_consecutive_labels_vanishes():
    x = compare([*range(200)] * 100, [i for i in range(200) if i != 7] * 100)
    assert x.reason == "the share of the value 7 went from 0.50% to 0.00%"
    assert len(x) == 11 and pickle.loads(pickle.dumps(x)).reason == x.reason


@pytest.mark.parametrize(("fault", "note"), [
    (str.upper, "unseen strings"), (len, "type changed"),
    (lambda _: "\x1b<b>", "share of a class")])
def test_faults_in_strings(fault, note):
    names = [f"c{i % 200}" for i in range(5000)]
    report = ms.drift(stored(of(names)), of([*map(fault, names[:250]), *names[250:]]))
    assert report["x"].note == f"DRIFT: {note}" and "0.00% to 5.00%" in repr(report)
    assert "\x1b" not in repr(report) and "<b>" not in report._repr_html_()


def test_an_explicit_threshold_tolerates_a_spike_within_its_distance():
    sides = range(3000), [i if i % 7 else 1500 for i in range(3000)]
    assert compare(*sides).drifted and compare(*sides, threshold=0.1).verdict == "stable"


@pytest.mark.parametrize("release", ["0.3", "0.4"])
def test_kept_profiles_show_faults(release):
    kept = ms.Profile((VECTORS / f"profile-prices-{release}.bin").read_bytes())
    values = [10 + i / 7 for i in range(2000)]  # The release profiled these.
    assert ms.drift(kept, of(values)).passed
    for fault in (lambda x: x * 100, lambda x: -9999, lambda x: None):
        assert ms.drift(kept, of(x if i % 20 else fault(x) for i, x in enumerate(values))).drifted
