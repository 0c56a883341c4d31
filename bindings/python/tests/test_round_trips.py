# SPDX-License-Identifier: Apache-2.0
"""Property-based round trips of all column types from pyarrow, polars and pandas."""

import datetime
import decimal
import itertools
import uuid

import pytest

import meshsync as ms

pa = pytest.importorskip("pyarrow")
np = pytest.importorskip("numpy")
hypothesis = pytest.importorskip("hypothesis")
st = hypothesis.strategies

examples = hypothesis.settings(max_examples=40, deadline=None, derandomize=True, database=None,
                               phases=[hypothesis.Phase.generate],
                               suppress_health_check=list(hypothesis.HealthCheck))
names = (f"t{i}" for i in itertools.count())
TOKYO = "Asia/Tokyo"
PER_SECOND = {"s": 1, "ms": 10**3, "us": 10**6, "ns": 10**9}


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with ms.open(tmp_path_factory.mktemp("round_trips"), network=False) as node:
        yield node.space("lab")


def whole(bits, signed):
    return st.integers(-signed * 2**(bits - 1), 2**(bits - signed) - 1)


def decimals(digits, scale):
    return st.integers(1 - 10**digits, 10**digits - 1).map(
        lambda number: decimal.Decimal(f"{number}e-{scale}"))


def ticks(unit):
    return st.integers(-9 * 10**9 * PER_SECOND[unit], 9 * 10**9 * PER_SECOND[unit])


NUMBERS = [
    *((getattr(pa, f"{prefix}int{bits}")(), whole(bits, not prefix))
      for prefix in ("", "u") for bits in (8, 16, 32, 64)),
    (pa.bool_(), st.booleans()), (pa.float16(), st.floats(width=16).map(np.float16)),
    (pa.float32(), st.floats(width=32)), (pa.float64(), st.floats())]
SCALARS = [
    *NUMBERS, (pa.string(), st.text()), (pa.large_string(), st.text()),
    (pa.string_view(), st.text(min_size=10)), (pa.binary(), st.binary()),
    (pa.binary_view(), st.binary(max_size=20)), (pa.binary(3), st.binary(min_size=3, max_size=3)),
    (pa.date32(), st.dates()), (pa.date64(), st.dates()), (pa.time64("us"), st.times()),
    (pa.time32("s"), st.integers(0, 86399)), (pa.decimal128(38, 10), decimals(38, 10)),
    (pa.decimal128(5, 0), decimals(5, 0)), (pa.decimal256(20, 20), decimals(20, 20)),
    *((pa.timestamp(unit, zone), ticks(unit))
      for unit in PER_SECOND for zone in (None, "Asia/Tokyo")),
    *((pa.duration(unit), ticks(unit)) for unit in PER_SECOND)]


def vector(pair, length):
    return pa.list_(pair[0], length), st.lists(pair[1], min_size=length, max_size=length)


def listed(pair, make):
    return make(pair[0]), st.lists(st.none() | pair[1], max_size=3)


vectors = st.builds(vector, st.sampled_from(NUMBERS), st.integers(1, 9))
flat = st.one_of(st.sampled_from(SCALARS), vectors, st.builds(vector, vectors, st.integers(1, 3)))
list_kinds = st.sampled_from([pa.list_, pa.large_list])
lists = st.builds(listed, flat, list_kinds)
types = st.one_of(st.sampled_from(SCALARS), flat, lists, st.builds(listed, lists, list_kinds))


@st.composite
def arrow_tables(draw, kinds=types):
    """A table with distinct ids, whose columns are sliced and chunked independently."""
    ids = draw(st.lists(whole(64, True), min_size=1, max_size=10, unique=True))
    columns = {"id": pa.array(ids, pa.int64())}
    for i in range(draw(st.integers(1, 4))):
        kind, values = draw(kinds)
        skip, cut = draw(st.integers(0, 9)), draw(st.integers(0, len(ids)))
        cells = draw(st.lists(st.none() | values, min_size=len(ids), max_size=len(ids)))
        array = pa.array((cells * 9)[:skip] + cells, kind)[skip:]
        columns[f"c{i}"] = pa.chunked_array([array[:cut], array[cut:]])
    return pa.table(columns)


def exact(scalar):
    """A value that compares equal exactly if two Arrow scalars mean the same."""
    if not scalar.is_valid:
        return None
    if pa.types.is_timestamp(scalar.type) or pa.types.is_duration(scalar.type):
        return scalar.type.id, scalar.value * 10**9 // PER_SECOND[scalar.type.unit]
    if pa.types.is_nested(scalar.type):
        return [exact(item) for item in scalar.values]
    value = scalar.as_py()
    if pa.types.is_floating(scalar.type):
        return scalar.type.bit_width, float(value).hex()
    return (scalar.type, value) if pa.types.is_integer(scalar.type) else (type(value), value)


def rows_of(table):
    table.validate(full=True)
    return {row: {name: exact(table[name][i]) for name in table.column_names}
            for i, row in enumerate(table["id"].to_pylist())}


def new_table(lab, schema=None, by_column=False):
    return lab.table(next(names), schema, key={"id": "i8"}, by_column=by_column)


@examples
@hypothesis.given(arrow_tables(), st.booleans())
def test_arrow_tables_come_back_unchanged(lab, given, by_column):
    table = new_table(lab, {"spare": int}, by_column)
    assert table.load(given, add_columns=True) == len(given)
    back = table.to_arrow().drop_columns("spare")
    assert rows_of(back) == rows_of(given)
    assert back["id"].to_pylist() == sorted(given["id"].to_pylist())
    copy = new_table(lab)
    copy.load(back)
    assert copy.to_arrow().schema == back.schema
    assert rows_of(copy.to_arrow()) == rows_of(given)


def without(*words):
    return types.filter(lambda pair: not any(word in str(pair[0]) for word in words))


@examples
@hypothesis.given(arrow_tables(without("halffloat", "decimal256", "date64", "view")))
def test_polars_frames_come_back_unchanged(lab, given):
    polars = pytest.importorskip("polars")
    frame = polars.from_arrow(given)
    table = new_table(lab)
    table.load(frame)
    assert rows_of(table.to_polars().to_arrow()) == rows_of(frame.to_arrow())


@examples
@hypothesis.given(arrow_tables(without("view")))
def test_pandas_frames_of_arrow_types_come_back_unchanged(lab, given):
    pandas = pytest.importorskip("pandas", minversion="2")
    table = new_table(lab)
    table.load(given.to_pandas(types_mapper=pandas.ArrowDtype))
    assert rows_of(table.to_arrow()) == rows_of(given)


@examples
@hypothesis.given(st.lists(st.tuples(
    whole(64, False), st.floats(width=32, allow_nan=False), st.booleans(), st.text(),
    st.none() | whole(64, True), ticks("ns"), ticks("ns")), min_size=1, max_size=8))
def test_pandas_frames_of_numpy_types_come_back_unchanged(lab, rows):
    pandas = pytest.importorskip("pandas")
    kinds = ["uint64", "float32", "bool", "category", "Int64", "datetime64[ns]", "timedelta64[ns]"]
    frame = pandas.DataFrame({kind: pandas.Series(values, dtype=kind)
                              for kind, values in zip(kinds, zip(*rows))})
    frame["id"] = range(len(frame))
    table = new_table(lab)
    table.load(frame)
    assert rows_of(table.to_arrow()) == rows_of(pa.Table.from_pandas(frame).cast(pa.schema(
        (field.name, pa.string() if field.name == "category" else field.type)
        for field in pa.Schema.from_pandas(frame))))


def test_an_arrow_list_beside_numpy_columns_keeps_its_missing_items(lab):
    pandas = pytest.importorskip("pandas", minversion="2")
    table = new_table(lab)
    table.load(pandas.DataFrame({"id": [1], "x": pandas.Series(
        [[2**60 + 1, None]], dtype=pandas.ArrowDtype(pa.list_(pa.int64())))}))
    assert table[1] == {"x": [2**60 + 1, None]}


def loaded(lab, column):
    """Load all but the first value of a column, and return the column that the table then has."""
    table = new_table(lab)
    table.load(pa.table({"id": range(len(column)), "x": column})[1:])
    back = table.to_arrow()
    back.validate(full=True)
    return back["x"].to_pylist()


def test_encodings_and_extension_types(lab):
    compute = pytest.importorskip("pyarrow.compute")
    words = pa.array(["a", "a", None, "b", "b"])
    assert loaded(lab, words.dictionary_encode()) == ["a", None, "b", "b"]
    assert loaded(lab, compute.run_end_encode(words)) == ["a", None, "b", "b"]
    assert loaded(lab, pa.array([[1], None, [2, None]], pa.list_view(pa.int8()))) == [
        None, [2, None]]
    one = uuid.UUID(int=2**127 + 5)
    assert loaded(lab, pa.array([None, one.bytes], pa.uuid())) == [one]
    images = np.arange(12, dtype="uint8").reshape(2, 2, 3)
    assert loaded(lab, pa.FixedShapeTensorArray.from_numpy_ndarray(images)) == [
        images[1].ravel().tolist()]
    assert loaded(lab, pa.array([None, (0, 1, 5000)], pa.month_day_nano_interval())) == [
        datetime.timedelta(days=1, microseconds=5)]
    nested = {"a": [1, None], "b": {"c": 'q"', "d": 0.1}}
    assert loaded(lab, pa.array([None, nested])) == [nested]
    pairs = pa.array([[("z", 0)], [("a", 1), ("b", None)]], pa.map_(pa.string(), pa.int8()))
    assert loaded(lab, pairs) == [[("a", 1), ("b", None)]]
    assert loaded(lab, pa.array([None, [(1, 2)]], pa.map_(pa.int8(), pa.int8()))) == [[(1, 2)]]
    assert loaded(lab, pa.array([None, {"a": b"bytes"}])) == [{"a": b"bytes"}]
    assert repr(loaded(lab, pa.array([None, {"a": float("nan")}]))) == "[{'a': nan}]"


@pytest.mark.parametrize("values, kind", [
    ([(1, 0, 0)], pa.month_day_nano_interval()), ([1], pa.time64("ns")),
    ([2**62], pa.timestamp("s")), ([decimal.Decimal(10**40)], pa.decimal256(50, 0)),
    ([[("a", 1), ("a", 2)]], pa.map_(pa.string(), pa.int8()))])
def test_values_without_an_exact_type_are_refused(lab, values, kind):
    table = new_table(lab)
    with pytest.raises(ms.Error, match='column .odd.'):
        table.load(pa.table({"id": [1], "odd": pa.array(values, kind)}))
    assert len(table) == 0


@pytest.mark.parametrize("kind, wide, values, texts", [
    (pa.int8(), "str", [-7, None], ["-7", None]),
    (pa.uint64(), "str", [2**64 - 1], ["18446744073709551615"]),
    (pa.float64(), "str", [10115.0, 0.1, 1e300, np.nan, -np.inf],
     ["10115", "0.1", "1e+300", "NaN", "-Infinity"]),
    (pa.float32(), "str", [0.1], ["0.1"]),
    (pa.decimal128(30, 2), "str", [decimal.Decimal("1234567890123456789012.50")],
     ["1234567890123456789012.50"]),
    (pa.dictionary(pa.int8(), pa.int64()), "str", [5], ["5"]),
    (pa.list_(pa.int64()), "list[str]", [[1, None], []], [["1", None], []]),
    (pa.list_(pa.int64(), 2), "list[str]", [[1, 2]], [["1", "2"]]),
    (pa.map_(pa.string(), pa.int64()), "map[str,str]", [[("a", 1)]], [[("a", "1")]]),
    (pa.struct({"a": pa.int64(), "b": pa.int64()}), "struct[a:str,b:i8]", [{"a": 1, "b": 2}],
     [{"a": "1", "b": 2}])])
def test_each_number_becomes_its_text(space, kind, wide, values, texts):
    source = pa.table({"id": range(len(values)), "x": pa.array(values, kind)})
    table = space.create_table("t", source, key="id")
    space.table("t", {"x": wide}, widen=True)
    assert table.to_arrow()["x"].to_pylist() == texts
    assert table.load(source).unchanged == len(values)


def siblings(member):
    return pa.struct({"x": member, "at": pa.timestamp("ms", TOKYO),
                      "c": pa.dictionary(pa.int8(), pa.string())})


@pytest.mark.parametrize("nested", [False, True])
@pytest.mark.parametrize("before, value, wide, after", [
    (pa.timestamp("s", TOKYO), 1, "time_ns", pa.timestamp("ns", TOKYO)),
    (pa.timestamp("ms"), 1, "local_time_ns", pa.timestamp("ns")),
    (pa.date32(), 1, "local_time", pa.timestamp("us")),
    (pa.duration("s"), 1, "duration_ns", pa.duration("ns")),
    (pa.int16(), 1, "i8", pa.int64()),
    (pa.int16(), 1, "str", pa.string()),
    (pa.list_(pa.timestamp("us", TOKYO)), [1], "list[time_ns]",
     pa.list_(pa.timestamp("ns", TOKYO))),
    (pa.list_(pa.float32(), 2), [1, 2], "f8[2]", pa.list_(pa.float64(), 2)),
    (pa.list_(pa.int64(), 2), [1, 2], "list[i8]", pa.list_(pa.int64())),
    (pa.map_(pa.int8(), pa.timestamp("s", TOKYO)), [(1, 1)], "map[i8,time]",
     pa.map_(pa.int64(), pa.timestamp("s", TOKYO)))])
def test_a_widening_changes_only_the_width(space, nested, before, value, wide, after):
    old = pa.array([value], before)
    if nested:
        before, after = siblings(before), siblings(after)
        value, wide = {"x": value, "at": 5, "c": "a"}, f"struct[x:{wide},at:time,c:str]"
    field = pa.field("v", before, nullable=False, metadata={"unit": "m"})
    table = space.create_table("t", pa.table([[1], [value]], pa.schema([("id", "int64"), field])),
                               key="id")
    space.table("t", {"v": wide}, widen=True)
    found = pa.table(table)
    assert found.schema.field("v").equals(field.with_type(after), check_metadata=True)
    new = found["v"].chunk(0).field("x") if nested else found["v"].chunk(0)
    assert new == old.cast(new.type)
