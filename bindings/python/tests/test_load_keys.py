# SPDX-License-Identifier: Apache-2.0
"""Loads keep the keys of exported files, and warn where a key, a type or a value is at risk."""

import io
import shutil
import subprocess

import meshsync as ms
import pytest

KEYS = ["b64:YQ", "b64:", "b64:_w", b"\xff\0", " a ", "#b", "NA", "007", 'q",\n', "=1", "x/y"]


def meshnode(folder, *arguments):
    if shutil.which("meshnode") is None:
        pytest.skip("meshnode is not on the PATH")
    return subprocess.run(["meshnode", "--dir", folder, *arguments], capture_output=True,
                          check=True, timeout=60)


@pytest.mark.parametrize("form", ["csv", "jsonl"])
def test_export_and_import_keep_keys(tmp_path, form):
    folder, file = tmp_path / "node", tmp_path / f"rows.{form}"
    with ms.open(folder, network=False) as node:
        node.space("lab").table("a", {"s": "str"}).update({key: {"s": "x"} for key in KEYS})
        node.space("lab").table("b", {"s": "str"})
    file.write_bytes(meshnode(folder, "export", "lab", "a", "--format", form).stdout)
    meshnode(folder, "import", "lab", "b", file)
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        assert dict(space.table("b")) == dict(space.table("a"))
        for copy in space.table("declared", {"s": "str"}), space.table("new"):
            copy.load(file)
            assert dict(copy) == dict(space.table("a"))


def test_a_key_that_export_would_not_encode_is_kept(space):
    space.table("t").load(io.StringIO("key,v\nb64:YQ,1\nb64:!,2\n"))
    assert set(space.table("t")) == {"b64:YQ", "b64:!"}


def test_value_is_a_column_unless_it_holds_exported_rows(space):
    space.table("a").load(io.StringIO('{"key":"k","value":5}\n'))
    assert space.table("a")["k"] == {"value": 5}
    space.table("b").load(io.StringIO('{"key":"k","value":{"x":1}}\n'), key="key")
    assert space.table("b")["k"] == {"value": {"x": 1}}
    with pytest.raises(ms.Invalid, match="meshnode import"):
        space.table("c").load(io.StringIO('{"key":"k","value":{"x":1},"due_ms":9}\n'))


def test_a_column_without_values_warns(space):
    for name, source in ("a", [{"id": 1, "v": None}]), ("b", io.StringIO("id,v\n1,\n")):
        with pytest.warns(ms.ArgumentWarning, match="column 'v' has no values"):
            space.table(name).load(source, key="id")
        assert space.table(name)["1"] == {"v": None}


def test_a_whole_float_as_a_csv_key_warns(space):
    with pytest.warns(ms.ArgumentWarning, match="'1.0' in line 3.*typed key"):
        space.table("t").load(io.StringIO("id,v\n2.5,1\n1.0,2\n"), key="id")
    assert set(space.table("t")) == {"1.0", "2.5"}


def test_a_typed_key_may_hold_an_empty_string(space):
    for at, source in enumerate([[{"s": "", "n": 1, "v": 2}], io.StringIO('s,n,v\n"",1,2\n'),
                                 io.StringIO('{"key":["",1],"value":{"v":2}}\n')]):
        table = space.table(f"t{at}", {"v": "i8"}, key={"s": "str", "n": "i8"})
        table.load(source)
        assert dict(table) == {("", 1): {"v": 2}}
    with pytest.raises(ms.Invalid, match="the key is missing"):
        table.load(io.StringIO("s,n,v\n,1,2\n"))


def test_a_named_range_index_is_read_from_files(space, tmp_path):
    pandas, feather = pytest.importorskip("pandas"), pytest.importorskip("pyarrow.feather")
    frame = pandas.DataFrame({"v": [1, 2]}, index=pandas.RangeIndex(5, 9, 2, name="id"))
    frame.to_parquet(tmp_path / "a")
    feather.write_feather(frame, tmp_path / "b")
    for name in "ab":
        space.table(name).load(tmp_path / name, key="id")
        assert dict(space.table(name)) == {"5": {"v": 1}, "7": {"v": 2}}


def test_replace_protects_the_members_of_dict_rows(space):
    table = space.table("t")
    table["1"] = {"a": 1}
    with pytest.raises(ms.Invalid, match='column "a": the input lacks'):
        table.load([{"id": 1, "b": 1}], key="id", mode="replace")
    assert table["1"] == {"a": 1}


@pytest.mark.filterwarnings("error")
def test_an_ambiguous_joined_key_warns(space):
    table = space.table("t")
    table.load([{"a": "x", "b": "y", "v": 1}], key=["a", "b"])
    table.load([{"a": "x/y", "b": 1, "v": 1}], key=["a", "b"])
    for source in [{"a": "x/y", "b": "z", "v": 1}], io.StringIO("a,b,v\nx,y/z,2\n"):
        with pytest.warns(ms.ArgumentWarning, match="typed key"):
            table.load(source, key=["a", "b"])
    assert table["x/y/z"] == {"v": 2}


def test_import_warns_about_an_ambiguous_key(tmp_path):
    with ms.open(tmp_path / "node", network=False) as node:
        node.space("lab").table("t", {"v": "i8"})
    (tmp_path / "t.csv").write_text("a,b,v\nx,y/z,2\n")
    done = meshnode(tmp_path / "node", "import", "lab", "t", tmp_path / "t.csv", "--key", "a,b")
    assert b"typed key" in done.stderr


def test_replacing_a_plain_value_warns(space):
    table = space.table("t")
    table["2"] = 5
    with pytest.warns(ms.ArgumentWarning, match="plain values"):
        table.load([{"id": 2, "b": 3}], key="id")
    assert table["2"] == {"b": 3}
