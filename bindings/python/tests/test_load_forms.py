# SPDX-License-Identifier: Apache-2.0
"""An exact table keeps its Arrow schema through later writes, at other sites, and at tags."""

import contextlib
import io
import subprocess
import sys
import uuid
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal

import pytest

import meshsync as ms

pytestmark = pytest.mark.optional
AT = datetime(2026, 1, 1, 1, 30)


@pytest.fixture
def pa():
    return pytest.importorskip("pyarrow")


def frame(pa, values, first=0):
    return pa.table({"x": values, "id": pa.array(range(first, first + len(values)), pa.int32())})


def categories(pa, codes, values, ordered=False):
    return pa.DictionaryArray.from_arrays(pa.array(codes, pa.int8()), values, ordered=ordered)


def read(pa, table):
    """Read the table as one array and as a stream, which must agree."""
    whole, streamed = table.to_arrow(), pa.RecordBatchReader.from_stream(table).read_all()
    whole.validate(full=True)
    streamed.validate(full=True)
    assert streamed.schema == whole.schema and streamed.to_pylist() == whole.to_pylist()
    return whole


@pytest.mark.parametrize("by_column", [False, True])
def test_each_layout_returns_alone_and_nested(space, pa, by_column):
    samples = [(pa.string_view(), "longer than twelve bytes"), (pa.binary_view(), b"short"),
               (pa.binary(3), b"abc"), (pa.date64(), date(1960, 1, 2)), (pa.null(), None),
               (pa.time32("s"), time(1, 2)), (pa.time64("ns"), time(1, 2, 3, 4)),
               (pa.timestamp("ms", "Asia/Tokyo"), AT), (pa.duration("s"), timedelta(-1)),
               (pa.decimal256(5, 2), Decimal("-1.25")), (pa.list_view(pa.int8()), [1, None]),
               (pa.large_list_view(pa.string()), ["a"]), (pa.list_(pa.string(), 2), ["a", None]),
               (pa.list_(pa.list_(pa.bool_(), 1), 2), [[True], [False]]), (pa.struct([]), {}),
               (pa.map_(pa.int64(), pa.null(), keys_sorted=True),
                [(2**60, None), (2**60 + 1, None)])]
    arrays = [pa.array([value, None, value], kind) for kind, value in samples]
    for kind, value in ((pa.uuid(), b"0123456789abcdef"), (pa.bool8(), 1),
                        (pa.fixed_shape_tensor(pa.int8(), [1, 2]), [1, 2]),
                        (pa.fixed_shape_tensor(pa.int8(), [1, 2], permutation=[1, 0]), [1, 2])):
        arrays.append(pa.ExtensionArray.from_storage(
            kind, pa.array([value, None, value], kind.storage_type)))
    arrays.append(categories(pa, [1, None, 1], [{"left": 1.0}, {"left": 0.0}], ordered=True))
    arrays += [pa.ListArray.from_arrays([0, 0, None, 3], pa.StructArray.from_arrays(
        [one], ["m"], mask=pa.array([True, False, False]))) for one in arrays]
    source = pa.table({**{f"c{at}": one for at, one in enumerate(arrays)}, "id": [1, 2, 3]})
    table = space.create_table("t", source, key="id", by_column=by_column)
    assert read(pa, table).equals(source, check_metadata=True)
    assert table.load(source).unchanged == 3


def test_a_required_member_of_a_missing_struct_reaches_parquet(space, pa):
    parquet, file = pytest.importorskip("pyarrow.parquet"), io.BytesIO()
    source = frame(pa, pa.array([None, {"a": "x"}], pa.struct([pa.field("a", pa.string(), False)])))
    parquet.write_table(read(pa, space.create_table("t", source, key="id")), file)
    assert parquet.read_table(file).equals(source)


def test_writes_must_fit_the_arrow_type(space, pa):
    required = pa.list_(pa.field("item", pa.int8(), False))
    for number, (values, bad, words) in enumerate([
            (pa.array([AT], pa.timestamp("s")), AT.replace(microsecond=1000), "to seconds"),
            (pa.array([AT]), AT.replace(tzinfo=UTC), "has a time zone"),
            (pa.array([b"ab"], pa.binary(2)), b"abc", "length of 2"),
            (pa.array([["a"]], pa.list_(pa.string(), 1)), ["a", "b"], "length of 1"),
            (pa.array([uuid.UUID(int=1).bytes], pa.uuid()), "1", "UUID"),
            (pa.array([[1]], required), [1, None], "not nullable"),
            (categories(pa, [0], ["low"], ordered=True), "high", "ordered categories")]):
        table = space.create_table(f"t{number}", frame(pa, values), key="id")
        with pytest.raises((ms.Error, ValueError), match=words):
            table[1] = {"x": bad}
        with pytest.raises(ms.Error, match=f'column "x".*{words}.*nothing was written'):
            table.load(frame(pa, [None, bad]))
        assert read(pa, table).equals(frame(pa, values))


def test_keys_and_required_columns_are_checked(space, pa):
    schema = pa.schema([pa.field("x", pa.int8(), False), ("y", pa.int8()),
                        ("at", pa.timestamp("s"))])
    table = space.create_table("t", schema.empty_table(), key="at")
    with pytest.raises(ms.Error, match="seconds"):
        table[AT.replace(microsecond=1)] = {"x": 1}
    with pytest.raises(ms.Error, match="not nullable"):
        table[AT] = {"y": 1}
    with pytest.raises(ms.Error, match="not nullable"):
        table.load(pa.table({"at": [AT], "y": [1]}), mode="update")
    table[AT] = {"x": 1}
    table.load(pa.table({"at": [AT], "y": [2]}), mode="update")
    assert read(pa, table).equals(pa.table([[1], [2], [AT]], schema=schema))


def test_new_categories_follow_the_old_until_the_index_widens(space, pa):
    table = space.create_table("t", frame(pa, categories(pa, [1], ["z", "y"])), key="id")
    with pytest.raises(ZeroDivisionError), space.txn():
        table[9] = {"x": "aborted"}
        raise ZeroDivisionError
    table[2] = {"x": "b"}
    table[1] = {"x": "a"}
    names = [str(number) for number in range(124)]
    table.load(frame(pa, names, first=3))
    found = read(pa, table)["x"].chunk(0)
    assert found.type.index_type == pa.int8()
    assert found.dictionary.to_pylist() == ["z", "y", "b", "a", *names]
    table[999] = {"x": "one too many"}
    found = read(pa, table)["x"]
    assert found.type.index_type == pa.int32()
    assert found.to_pylist() == ["y", "a", "b", *names, "one too many"]


def test_single_writes_stop_recording_categories(space, pa):
    kind = pa.dictionary(pa.int16(), pa.string())
    table = space.create_table("t", frame(pa, pa.array(["0"], kind)), key="id")
    table.update({key: {"x": str(key)} for key in range(300)})
    found = read(pa, table)["x"]
    assert found.type.index_type == pa.int32() and found.to_pylist() == list(map(str, range(300)))


def test_sites_create_one_table_with_different_schemas(tmp_path, pa, exchange):
    with ms.open(tmp_path / "a", listen="127.0.0.1:0") as one, ms.open(tmp_path / "b") as two:
        two.join(one.space("lab").invite(), wait=60)
    times = [AT, AT.replace(microsecond=5)]
    with (ms.open(tmp_path / "a", network=False) as one,
          ms.open(tmp_path / "b", network=False) as two):
        sites = one.space("lab"), two.space("lab")
        for key, unit in enumerate(("s", "us")):
            sites[key].create_table("t", frame(pa, categories(pa, [0], [unit]), key).append_column(
                "at", pa.array([times[key]], pa.timestamp(unit))), key="id")
        exchange(*sites)
        here, there = (read(pa, site.table("t")) for site in sites)
        assert here.equals(there, check_metadata=True) and pa.types.is_dictionary(here["x"].type)
        assert here.to_pydict() == {"x": ["s", "us"], "id": [0, 1], "at": times}


def test_the_schema_follows_changes_of_columns(space, pa):
    source = frame(pa, categories(pa, [1], ["z", "y"])).append_column("none", pa.nulls(1))
    required = pa.field("n", pa.int64(), False)
    table = space.create_table("t", source.append_column(required, [[1]]), key="id")
    table.drop_column("n")
    space.tag("first")
    table.rename_column("x", "renamed")
    more = pa.table({"renamed": ["a"], "id": [1], "none": pa.array([b"a"], pa.binary(1)),
                     "added": pa.array([{"at": AT}])})
    table.load(more, add_columns=True)
    table[2] = {"renamed": "b"}
    found = read(pa, table)
    assert found.schema.names == more.schema.names
    assert found.schema.types == source.schema.types[:2] + more.schema.types[2:]
    assert found["renamed"].chunk(0).dictionary.to_pylist() == ["z", "y", "a", "b"]
    assert space.at("first")["t"].to_arrow().equals(source)
    table.drop_column("renamed")
    table.add_column("x", str)
    assert read(pa, table)["x"].type == pa.large_string()
    space.drop("t")
    assert read(pa, space.create_table("t", more, key="id")).equals(more)


def test_what_cannot_return_is_refused_by_column(space, pa):
    deep = 1
    for _ in range(15):
        deep = [deep]
    assert read(pa, space.create_table("deep", frame(pa, [deep]), key="id"))["x"][0].as_py() == deep
    for values in ([[deep]], [{"a": deep}], pa.array([10**38], pa.decimal256(39, 0)),
                   pa.array([(1, 0, 0)], pa.month_day_nano_interval()), [[0.5] * 530_000],
                   pa.array([[(1, 1), (1, 2)]], pa.map_(pa.int8(), pa.int8())),
                   categories(pa, [0], ["a" * 2**21, "b" * 2**21])):
        with pytest.raises(ms.Error, match='column "x".*nothing was written'):
            space.create_table("t", frame(pa, values), key="id")
    for at, (values, plain) in enumerate([
            (pa.array([(0, 1, 0)], pa.month_day_nano_interval()), timedelta(days=1)),
            (pa.RunEndEncodedArray.from_arrays([1], [1]), 1),
            (pa.array([1], pa.decimal256(39, 0)), 1)]):
        assert space.create_table(f"t{at}", frame(pa, values), key="id")[0] == {"x": plain}


@pytest.mark.parametrize("by_column", [False, True])
def test_rounded_copies_are_refused(space, pa, by_column):
    long, short = Decimal("-1.123456789012345678"), Decimal("-1.1234567890123457")
    cases = [(pa.duration("ns"), 1001, 1000, True), (pa.duration("ns"), 1001, 5000, False),
             (pa.decimal128(38, 18), long, short, True), (pa.decimal128(38, 18), long, -1, False),
             (pa.struct({"t": pa.timestamp("ns")}), {"t": -1}, {"t": -1000}, True),
             (pa.list_(pa.float64()), [None], [float("nan")], True)]
    for at, (kind, stored, given, is_copy) in enumerate(cases):
        table = space.create_table(f"t{at}", frame(pa, pa.array([stored], kind)), key="id",
                                   by_column=by_column)
        later = frame(pa, pa.array([given], kind))
        if is_copy:
            with pytest.raises(ms.WrongType, match="less exact copy.*nothing was written"):
                table.load(later)
        assert table.load(later, rewrite=is_copy).changed == 1


def test_masked_items_are_missing(space, pa):
    masked = pytest.importorskip("numpy").ma.array([1, 2], mask=[False, True])
    table = space.create_table("t", frame(pa, [[5]]), key="id")
    table.load([{"id": 0, "x": masked}])
    assert table[0] == {"x": [1, None]}


def test_missing_items_survive_pandas(space, pa):
    pytest.importorskip("pandas")
    table = space.create_table("t", frame(pa, [{"v": [float("nan"), None]}]), key="id")
    assert table.load(table.to_pandas()).unchanged == 1
    assert repr(table[0]) == "{'x': {'v': [nan, None]}}"


def test_json_text_from_python_is_unchanged_or_refused(space, pa):
    for name, kind, value in ("a", "json", {"n": 1}), ("b", "list[struct[m:json]]", [{"m": [1]}]):
        table = space.create_table(name, [{"id": 0, "x": value}], key="id", schema={"x": kind})
        rows = table.to_arrow().to_pylist()
        if kind == "json":
            assert table.load(rows).unchanged == 1
        with pytest.raises(ms.WrongType, match="would become a string"):
            table.load([rows[0] | {"id": 1}] if kind == "json" else rows)
        assert dict(table) == {0: {"x": value}}


def test_a_null_type_stays_until_it_gets_a_value(space, pa):
    for name, value, kind in (("a", None, pa.string()),
                              ("b", [{"m": None}], pa.list_(pa.struct({"m": pa.int32()})))):
        table = space.create_table(name, frame(pa, [value]), key="id")
        table.load(frame(pa, pa.array([value], kind)).to_reader())
        assert read(pa, table).equals(frame(pa, [value]))
    space.table("a").load(frame(pa, [None, 5]).to_reader(1))
    assert read(pa, space.table("a")).equals(frame(pa, [None, 5]))


def test_a_script_fails_at_a_rounded_copy_in_its_last_statement(tmp_path):
    script = """if True:
        import decimal, sys, meshsync
        rows = [{"id": 1, "x": decimal.Decimal("1.1234567890123456" + end)} for end in ("78", "")]
        space = meshsync.open(sys.argv[1], network=False).space("lab")
        space.create_table("t", rows[:1], key="id").load(rows[1:])"""
    done = subprocess.run([sys.executable, "-c", script, tmp_path], capture_output=True, text=True,
                          timeout=120)
    assert done.returncode == 1 and "less exact copy" in done.stderr


def test_a_plain_load_of_only_keys_gives_empty_rows(space):
    table = space.table("t", key={"id": int})
    table.load([{"id": 1}])
    table[2] = "a value"
    assert table[1] == {} and dict(space.table("t").items()) == {1: {}, 2: "a value"}


def test_an_ordered_dictionary_may_be_extended_but_not_contradicted(space, pa):
    parts = [frame(pa, categories(pa, [1], [*order], ordered=True), at)
             for at, order in enumerate(["ac", "abc", "abcd", "ba"])]
    table = space.create_table("t", pa.concat_tables(parts[:2]), key="id")
    assert read(pa, table)["x"].chunk(0).dictionary.to_pylist() == [*"abc"]
    table.load(pa.concat_tables(parts[2:]))
    found = read(pa, table)["x"].chunk(0)
    assert found.dictionary.to_pylist() == [*"abcd"] and found.to_pylist() == [*"cbba"]
    with pytest.raises(ms.WrongType, match="order its categories differently"):
        space.create_table("u", pa.concat_tables(parts[2:]), key="id")


def test_sites_give_ordered_categories_different_orders(tmp_path, pa, exchange, caplog):
    orders = {"within": ("ac", "abc"), "around": ("abc", "ac"), "opposite": ("ab", "ba")}
    with contextlib.closing(pytest.importorskip("test_sites").Sites(tmp_path, 2)) as sites:
        def source(order, key):
            return frame(pa, categories(pa, [1], [*order], ordered=True), key)

        for name, pair in orders.items():
            for key, site in enumerate(sites.spaces):
                site.create_table(name, source(pair[key], key), key="id")
        exchange(*sites.spaces)
        here, there = sites.spaces
        there.table("opposite").load(source("ba", 1))
        for site in (here, there):
            found = [site.table(name).to_arrow()["x"].chunk(0).dictionary.to_pylist()
                     for name in orders]
            assert found[:2] == [[*"abc"]] * 2
        assert found[2] == [*"ba"]
    (said,) = (line for line in caplog.messages if "order is unknown" in line)
    assert '"opposite"' in said


def test_files_with_different_indices_keep_their_categories(space, pa, tmp_path):
    parquet = pytest.importorskip("pyarrow.parquet")
    for key, index in enumerate((pa.int8(), pa.int16())):
        parquet.write_table(frame(pa, pa.array([str(key)], pa.dictionary(index, pa.string())), key),
                            tmp_path / f"{key}.parquet")
    found = space.create_table("t", str(tmp_path / "?.parquet"), key="id").to_arrow()["x"]
    # Older releases of pyarrow read every index as int32.
    assert found.type == parquet.read_table(tmp_path / "1.parquet")["x"].type
    assert pa.types.is_dictionary(found.type) and found.to_pylist() == ["0", "1"]


def test_files_may_hold_integers_in_a_declared_column_of_floats(space, pa, tmp_path):
    parquet, files = pytest.importorskip("pyarrow.parquet"), str(tmp_path / "?.parquet")
    for key, value in enumerate((1, 2.5)):
        parquet.write_table(frame(pa, [value], key), tmp_path / f"{key}.parquet")
    with pytest.raises(ms.Invalid, match="declare the column as f8"):
        space.create_table("t", files, key="id")
    table = space.create_table("t", files, key="id", schema={"x": "f8"})
    assert table.to_arrow().equals(frame(pa, [1.0, 2.5]))


def test_the_intervals_of_a_cut_return_to_pandas(space, pa):
    pandas = pytest.importorskip("pandas")
    source = pandas.DataFrame({"id": [1, 2, 3], "x": pandas.cut([1, float("nan"), 9], 3)})
    assert space.create_table("t", source, key="id").to_pandas().equals(source.set_index("id"))


def test_escaped_bytes_in_a_csv_file_are_refused(space, tmp_path):
    table = space.create_table("t", [{"id": 1, "x": b"\x89PNG"}], key="id")
    (tmp_path / "t.csv").write_text("id,x\n1,\\x89PNG\n")
    with pytest.raises(ms.Invalid, match="line 2, column 'x'.*escapes"):
        table.load(tmp_path / "t.csv")
