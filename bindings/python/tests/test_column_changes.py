# SPDX-License-Identifier: Apache-2.0
"""Columns are dropped and renamed without losing edits, and whatever names them follows."""

import contextlib
import csv
import io
import json
import random

import pytest

import meshsync as ms

pytest.importorskip("numpy")
Sites = pytest.importorskip("test_sites").Sites
pytestmark = pytest.mark.filterwarnings("error::meshsync.ArgumentWarning")
SCHEMA = {"label": str, "old": int, "n": int}
both_storages = pytest.mark.parametrize("by_column", [False, True])


@pytest.fixture
def sites(tmp_path):
    with contextlib.closing(Sites(tmp_path, 2)) as made:
        yield made.spaces


def fill(space, by_column=False):
    table = space.table("t", SCHEMA, key={"id": int}, by_column=by_column)
    table.update({i: ("cat", 10 * i, i) for i in (1, 2, 3)})
    return table


@both_storages
def test_concurrent_edits_survive_and_an_undo_brings_the_column_back(sites, exchange, by_column,
                                                                     caplog):
    a, b = sites
    table = fill(a, by_column)
    a.tag("before")
    exchange(a, b)
    b.table("t").patch(1, {"label": "dog", "old": 11})
    del b.table("t")[2]
    dropped = table.drop_column("old")
    table.rename_column("label", "class")
    assert "erases nothing" in caplog.text and len(list(table.history(3))) == 1
    table[3] = ("cow", 4)
    exchange(a, b)
    for space in sites:
        assert dict(space.table("t")) == {1: {"class": "dog", "n": 1}, 3: {"class": "cow", "n": 4}}
        assert space.at("before")["t"][2] == {"label": "cat", "old": 20, "n": 2}
        assert not list(space.conflicts())
    assert b.undo(dropped, dry_run=True).changed == 1 and "old" not in b.table("t")[1]
    undone = b.undo(dropped)
    assert [row["old"] for row in b.table("t").values()] == [11, 30]
    assert b.undo(dropped).changed == 0
    b.undo(undone.version)
    assert "old" not in b.table("t")[1]
    b.undo(to="before")
    exchange(a, b)
    assert dict(a.table("t")) == dict(a.at("before")["t"])


@both_storages
def test_an_old_schema_revives_nothing_but_can_write_renamed_columns(space, by_column):
    running = fill(space, by_column)
    table = space.table("t")
    table.rename_column("label", "class")
    dropped = table.drop_column("old")
    with pytest.warns(ms.ArgumentWarning) as caught:
        late = space.table("t", SCHEMA)
    assert ["renamed to 'class'" in str(one.message) for one in caught] == [True, False]
    for key, writer in enumerate((running, late), 4):
        with pytest.raises(ms.Invalid, match="was dropped"):
            writer[key] = ("hen", 7, 8)
        writer[key] = ("hen", None, 8)
        assert writer[key] == table[key] == {"class": "hen", "n": 8}
    with pytest.raises(ms.Invalid, match="was dropped"):
        late.load(io.BytesIO(b"id,label,old\n7,8,9\n"), format="csv")
    late.load([{"id": 6, "label": "007", "old": None, "n": 2}])
    late.load(io.BytesIO(b"id,label\n7,8\n"), format="csv")
    assert [table[key]["class"] for key in (6, 7)] == ["007", "8"]
    for name, cause in (("old", "dropped"), ("label", "renamed")):
        with pytest.raises(ms.Invalid, match=cause):
            table.patch(1, {name: None})
        with pytest.raises(ms.Invalid, match=cause + ".*table.add_column"):
            table.load([{"id": 1, name: 1}], add_columns=True)
        with pytest.raises(ms.Invalid):
            late.find(**{name: 1})
    with pytest.raises(ms.Invalid, match="renamed"):
        space.table("t", {"label": str, "class": str})
    assert space.table("t").columns_kinds == (("class", "str"), ("n", "i8"))
    space.undo(dropped)
    assert [table[key]["old"] for key in (4, 5, 6, 7)] == [None] * 4


def test_a_tuple_never_shifts_into_another_column(space):
    fill(space)
    running = space.table("t")
    running[4] = ("a", 1, 2)
    space.table("t").drop_column("old")
    space.table("t").add_column("new", int)
    with pytest.raises(ms.Invalid, match="ambiguous"):
        running[4] = ("a", 1, 2)


@both_storages
def test_random_changes_agree_with_a_model(space, by_column):
    chance, table = random.Random(5), fill(space, by_column)
    kinds, rows, past = dict(SCHEMA), dict(table), []
    for step in range(70):
        name = chance.choice(sorted(kinds))
        free = chance.choice(sorted({*SCHEMA, "a", "b", "n_2"} - kinds.keys()))
        action, key = chance.randrange(6), chance.randint(1, 3)
        if action == 0 and len(kinds) > 1:
            table.drop_column(name)
            for one in (kinds, *rows.values()):
                del one[name]
        elif action == 1:
            table.rename_column(name, free)
            for one in (kinds, *rows.values()):
                one[free] = one.pop(name)
        elif action == 2 and len(kinds) < 5:
            kinds[free] = chance.choice([int, str])
            table.add_column(free, kinds[free])
            rows = {key: {**row, free: None} for key, row in rows.items()}
        elif action == 3:
            rows[key] = {one: kind(step + at) for at, (one, kind) in enumerate(kinds.items())}
            table.load([{"id": key, **rows[key]}])
        else:
            rows[key][name] = kinds[name](step + 1000)
            table.patch(key, {name: rows[key][name]})
            assert list(table.find(**{name: rows[key][name]})) == [key]
        past.append((space.version, {key: dict(row) for key, row in rows.items()}))
        assert dict(table) == dict(space.table("t")) == rows and not table.clashes
        for columns in (table.columns(), next(table.batches())):
            assert set(columns.keys()) == {"id", *kinds}
            for one, kind in kinds.items():
                assert list(columns.filled(one, kind())) == [row[one] or kind()
                                                             for row in rows.values()]
    for version, expected in past:
        assert dict(space.at(version)["t"]) == expected


def test_concurrent_changes_of_columns_converge_without_loss(sites, exchange):
    a, b = sites
    fill(a)
    exchange(a, b)
    a.table("t").rename_column("label", "x")
    a.table("t").rename_column("old", "older")
    a.table("t").rename_column("n", "y")
    b.table("t").drop_column("old")
    b.table("t").rename_column("n", "z")
    b.table("t", {"x": int})[1] = {"x": 5}
    exchange(a, b)
    assert a.table("t")[1] == b.table("t")[1] == {"x": "cat", "y": 1, "x_2": 5}
    b.table("t").rename_column("x_2", "w")
    assert b.table("t")[1] == {"x": "cat", "y": 1, "w": 5}


def test_tags_and_undo_work_after_compaction_and_a_drop_of_the_table(space):
    table = fill(space)
    table.rename_column("label", "class")
    space.tag("v1")
    tagged = dict(table)
    table.drop_column("old")
    table.rename_column("class", "kind")
    table.patch(1, {"n": 9})
    space.compact(keep=0)
    assert dict(space.at("v1")["t"]) == tagged and table[1] == {"kind": "cat", "n": 9}
    space.undo(to="v1")
    assert dict(space.table("t")) == tagged
    space.table("t").drop_column("old")
    space.drop("t")
    assert fill(space)[1] == {"label": "cat", "old": 10, "n": 1}
    space.undo(to="v1")
    assert dict(space.table("t")) == tagged


@both_storages
def test_rules_follow(space, by_column):
    table = fill(space, by_column)
    whole = {} if by_column else {
        "required": ["label", "old"], "if": {"properties": {"old": {"const": 0}}}, "then": False}
    space.set_rules("t", {"properties": {"id": {}, "n": {}, "label": {"enum": ["cat"]},
                                         "old": {"minimum": 0}},
                          "additionalProperties": False, **whole})
    table.rename_column("label", "class")
    with pytest.warns(ms.ArgumentWarning, match="'old' was dropped"):
        table.drop_column("old")
    table[4] = {"class": "cat"}
    table.load([{"id": 5, "class": "cat"}])
    assert len(dict(table)) == 5
    for _ in range(2):
        with pytest.raises(ms.Refused, match="class"):
            table[6] = {"class": "dog"}
        with pytest.raises(ms.Refused, match="class"):
            table.load([{"id": 6, "class": "dog"}])
        space.set_rules("t", {"properties": {"class": {"enum": ["cat"]}}})
    table.rename_column("class", "text")
    with pytest.warns(ms.ArgumentWarning) as caught:
        table.rename_column("n", "class")
    assert "rows break them" in str(caught[0].message)


@both_storages
def test_branches_follow(space, by_column):
    table = fill(space, by_column)
    table.rename_column("n", "m")
    space.branch("t", "b")
    branch = space.table("b")
    assert dict(branch) == dict(table)
    branch.patch(1, {"label": "dog"})
    space.merge("b")
    table.rename_column("label", "class")
    table.patch(1, {"m": 7, "old": 1})
    branch.patch(1, {"label": "hen", "old": 2})
    branch.drop_column("old")
    assert space.merge("b", prefer="branch").cells == [(1, "old")]
    assert table[1] == {"class": "hen", "m": 7}


@pytest.mark.version3
def test_fields_are_addressed_by_their_current_names(sites, exchange):
    a, b = sites
    table = fill(a, True)
    exchange(a, b)
    for at, space in enumerate(sites):
        space.table("t").patch(1, {"label": str(at), "old": at})
    table.rename_column("label", "class")
    table.drop_column("old")
    exchange(a, b)
    (conflict,) = a.conflicts()
    assert conflict.key == (1, "class") and table.merge_conflicts().conflicts == [conflict.key]
    conflict.resolve("both")
    assert a.erase("t", (2, "class"), (2, "old")).values == 2
    assert [row["class"] for row in table.values()] == ["both", None, "cat"]


def test_a_frozen_table_is_not_reused_for_a_new_column_of_the_same_name(space):
    table = fill(space)
    space.tag("v1")
    table.drop_column("n")
    table.add_column("n", int)
    space.tag("v2")
    assert space.at("v1").freeze("t").digest != space.at("v2").freeze("t").digest


def test_mistakes_change_nothing(space):
    table = fill(space)
    only = space.table("one", {"x": int})
    version = space.version
    for call, error in ((lambda: table.drop_column("id"), ms.Invalid),
                        (lambda: table.drop_column("nope"), ms.NotFound),
                        (lambda: table.rename_column("n", "old"), ms.Exists),
                        (lambda: table.rename_column("n", "id"), ms.Exists),
                        (lambda: only.rename_column("x", "key"), ms.Exists),
                        (lambda: table.add_column("n", int), ms.Exists),
                        (lambda: only.drop_column("x"), ms.Invalid),
                        (lambda: space.snapshot()["t"].drop_column("n"), ms.ReadOnly)):
        with pytest.raises(error):
            call()
    with pytest.raises(ms.WrongState), space.txn():
        table.drop_column("n")
    assert space.version == version


@pytest.mark.optional
def test_an_exact_table_keeps_its_types_and_metadata(space):
    pa, pd = pytest.importorskip("pyarrow"), pytest.importorskip("pandas")
    frame = pd.DataFrame({"a": pd.array([1, None], "Int32"), "id": [1, 2], "b": [1, 2],
                          "c": pd.Categorical(["x", "y"], ["y", "x", "z"])})
    rows = pa.Table.from_pandas(frame, preserve_index=False)
    features = {"a": {"names": ["a", "b"]}, "b": {}, "c": {"a": 1}}
    rows = rows.cast(rows.schema.set(2, rows.field("b").with_nullable(False)).with_metadata(
        {**rows.schema.metadata, "huggingface": json.dumps({"info": {"features": features}})}))
    table = space.create_table("t", rows, key="id")
    dropped = table.drop_column("b")
    table.rename_column("a", 'é"')
    table.rename_column("c", "a")
    expected = frame.drop(columns="b").rename(columns={"a": 'é"', "c": "a"})
    for found in (table.to_arrow(), pa.table(table)):
        pd.testing.assert_frame_equal(found.to_pandas(), expected)
        assert json.loads(found.schema.metadata[b"huggingface"]) == {
            "info": {"features": {'é"': features["a"], "a": features["c"]}}}
    assert table.load(expected).unchanged == 2
    table[3] = {"a": "new"}
    table.load(pa.table({"id": [4], "a": ["newer"]}))
    space.undo(dropped)
    found = table.to_arrow()
    assert found["b"].to_pylist() == [1, 2, None, None] and found.field("b").nullable
    assert found["a"].chunk(0).dictionary.to_pylist() == ["y", "x", "z", "new", "newer"]


def test_a_reused_name_stays_apart_from_a_numbered_one(sites, exchange):
    table = fill(sites[0])
    exchange(*sites)
    table.drop_column("n")
    table.add_column("n", int)
    sites[1].table("t").load([{"id": 2, "n_2": 77}], add_columns=True)
    exchange(*sites)
    assert sites[0].table("t")[2] == {"label": "cat", "old": 20, "n": None, "n_2": 77}


@pytest.mark.optional
@pytest.mark.parametrize("by_column", [False, True])
def test_a_struct_gains_members_and_types(space, by_column):
    pa = pytest.importorskip("pyarrow")
    values = [[{"role": "u", "name": None, "calls": []}],
              [{"name": "n", "calls": [{"n": 1}]}], [{"tool": 1.5, "calls": [{"ok": True}]}]]
    rows = [{"id": at, "x": value} for at, value in enumerate(values)]
    table = space.create_table("t", rows[:1], key="id", by_column=by_column)
    space.tag("first")
    table.load(rows[1:2])
    with pytest.raises(ms.WrongType, match="add_columns"):
        table.load(rows[2:])
    last = table.load(rows[2:], add_columns=True)
    calls = pa.list_(pa.struct({"n": pa.int64(), "ok": pa.bool_()}))
    wanted = pa.array(values, pa.list_(pa.struct(
        {"role": pa.string(), "name": pa.string(), "calls": calls, "tool": pa.float64()})))
    assert table.to_arrow()["x"].chunk(0).equals(wanted)
    assert [row["x"] for row in table.values()] == wanted.to_pylist()
    assert table.load(rows).unchanged == 3
    assert space.at("first")["t"].to_arrow().to_pylist() == rows[:1]
    space.undo(load=last)
    assert table.to_arrow()["x"][1].as_py()[0]["calls"][0]["n"] == 1


@pytest.mark.optional
@pytest.mark.parametrize("suffix", ["csv", "jsonl"])
def test_a_file_adds_members_and_types(space, tmp_path, suffix):
    pa = pytest.importorskip("pyarrow")

    def write(rows, name="more"):
        path = tmp_path / f"{name}.{suffix}"
        with open(path, "w", newline="") as file:
            if suffix == "csv":
                csv.writer(file).writerows([rows[0], *(map(json.dumps, row.values())
                                                       for row in rows)])
            else:
                file.writelines(json.dumps(row) + "\n" for row in rows)
        return path

    rows = [{"id": 0, "x": [{"role": "u", "name": None}], "tags": []},
            {"id": 1, "x": [{"name": 7}], "tags": [{"n": 1}]},
            {"id": 2, "x": [{"cost": 1, "é": None, "calls": [{"ok": True}]}], "tags": []},
            {"id": 3, "x": [{"cost": 1.5, "calls": [{"why": "w"}]}], "tags": [{"m": "m"}]}]
    table = space.create_table("t", rows[:1], key="id")
    table.load(write(rows[1:2]))
    with pytest.raises(ms.Error, match="add_columns"):
        table.load(write(rows[2:]))
    with pytest.raises(ms.Error, match="nothing was written"):
        table.load(write([{"id": 4, "x": [{"mixed": 1}, {"mixed": "2"}]}]), add_columns=True)
    table.load([write(rows[2:3]), write(rows[3:], "last")], add_columns=True)
    # Older releases of pyarrow would infer the members in alphabetical order.
    calls = pa.list_(pa.struct({"ok": pa.bool_(), "why": pa.string()}))
    item = {"role": pa.string(), "name": pa.int64(), "cost": pa.float64(), "é": pa.null(),
            "calls": calls}
    schema = pa.schema({"id": pa.int64(), "x": pa.list_(pa.struct(item)),
                        "tags": pa.list_(pa.struct({"n": pa.int64(), "m": pa.string()}))})
    assert table.to_arrow().equals(pa.Table.from_pylist(rows, schema))
    kind = pa.map_(pa.int8(), pa.struct({"a": pa.int8()}))
    table = space.create_table("m", pa.table({"id": [0], "x": pa.array([None], kind)}), key="id")
    table.load(write([{"id": 1, "x": {"5": {"b": "b"}}}]), add_columns=True)
    assert table[1] == {"x": {5: {"a": None, "b": "b"}}}


def test_a_member_is_widened_by_name(space):
    space.create_table("t", [{"id": 1, "x": {"a": 1, "s": "text"}}], key="id")
    with pytest.raises(ms.Error):
        space.table("t", {"x": "struct[a:i8,s:i8]"}, widen=True)
    space.table("t", {"x": "struct[b:str,a:f8,s:str]"}, widen=True)
    assert repr(space.table("t")[1]) == "{'x': {'b': None, 'a': 1.0, 's': 'text'}}"


def test_a_new_member_is_no_edit_for_a_merge(space):
    table = space.create_table("t", [{"id": 1, "x": {"a": 1}}], key="id")
    space.branch("t", "b")
    space.table("b").load([{"id": 2, "x": {"b": 2}}], add_columns=True)
    table[1] = {"x": {"a": 5}}
    assert space.merge("b").changes == 1
    assert [row["x"] for row in space.table("t").values()] == [{"a": 5, "b": None},
                                                               {"a": None, "b": 2}]


@pytest.mark.optional
def test_sites_extend_and_order_structs_differently(sites, exchange):
    pa = pytest.importorskip("pyarrow")
    sites[0].create_table("t", [{"id": 0, "x": {"m": None, "n": None}}], key="id")
    exchange(*sites)
    rows = [{"id": 1, "x": {"m": 1, "u": "u"}, "p": {"a": 1, "b": "2"}},
            {"id": 2, "x": {"n": 2.5, "v": "v"}, "p": {"b": "3", "a": 4}}]
    for site, row in zip(sites, rows):
        site.table("t").load([row], add_columns=True)
    exchange(*sites)
    here, there = (site.table("t").to_arrow() for site in sites[:2])
    assert here.equals(there) and here["x"].type["v"].type == here["p"].type["b"].type == pa.utf8()
    assert here.to_pylist()[1:] == [row | {"x": dict.fromkeys("mnuv") | row["x"]} for row in rows]
    assert sites[1].table("t").load(rows).unchanged == 2
