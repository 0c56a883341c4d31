# SPDX-License-Identifier: Apache-2.0
"""load() reads the Parquet folders and Delta tables that other programs write."""

from datetime import UTC, date, datetime, time
from decimal import Decimal

import dask.dataframe as dd
import deltalake
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from cluster_kit import numbers

import meshsync as ms

pytest_plugins = ["cluster_kit"]
ROWS = [{"id": at, "site": ("007", "b c", None)[at % 3], "year": 2020 + at % 2, "x": at / 4}
        for at in range(30)]


def assert_loaded(table):
    assert [{"id": key, **row} for key, row in table.items()] == ROWS


def results(space):
    return space.table("results", key={"id": "i8"})


def test_partitions_that_dask_wrote(space, site, tmp_path):
    frame = dd.from_pandas(pd.DataFrame(ROWS), npartitions=3)
    frame.to_parquet(tmp_path / "dask", partition_on=["year", "site"], write_metadata_file=True)
    for path in (tmp_path / "dask").rglob("*"):
        if path.is_file():
            site.put(path.relative_to(tmp_path / "dask"), path.read_bytes())
    site.put("_SUCCESS", b"")
    table = results(space)
    table.load(site.url, inputs=["lab/numbers@v1", site.url])
    assert_loaded(table)
    assert sorted(step.input for step in space.upstream("results")) == sorted(
        ["numbers@v1", site.url])
    assert [step.table for step in space.downstream(site.url)] == ["results"]


def test_only_the_metadata_makes_a_column_an_index(space, tmp_path):
    dd.from_pandas(pd.DataFrame({"id": [1], "x": [2]})).to_parquet(tmp_path / "dask")
    space.table("dask").load(tmp_path / "dask", key="id")
    named = {"__null_dask_index__": 3, "__index_level_0__": 4}
    pd.DataFrame([{"id": 1, **named}]).to_parquet(tmp_path / "named")
    space.table("named").load(tmp_path / "named", key="id")
    assert (space.table("dask")[1], space.table("named")[1]) == ({"x": 2}, named)
    with pytest.raises(ms.Invalid, match="has no columns for"):
        space.table("dask").load(tmp_path / "named")


def test_versions_of_a_partitioned_delta_table(space, site):
    site.write_delta(ROWS + [{"id": 99, "site": "x", "year": 1, "x": 0.0}],
                     partition_by=["site", "year"])
    site.delta().delete("id = 99")
    assert results(space).load(site.url) == 30
    assert_loaded(results(space))
    assert space.table("old").load(site.url, key="id", version=0) == 31
    with pytest.raises(ms.Invalid, match="no version 2: its latest is 1"):
        results(space).load(site.url, version=2)
    with pytest.raises(ms.Invalid, match="deleted rows"):
        results(space).load(site.url, format="parquet")
    keyed = space.table("keyed")
    keyed.load(site.url, key=lambda row: f"row {row['id']}")
    assert dict(keyed) == {f"row {row['id']}": row for row in ROWS}


def test_one_file_and_urls_without_data(space, site):
    sink = pa.BufferOutputStream()
    pq.write_table(pa.Table.from_pylist(ROWS), sink)
    site.put("one.pq", sink.getvalue())
    url = site.url if site.server else f"file://{site.url}"
    with space.txn(job="outer"):
        results(space).load(f"{url}/one.pq")
    assert_loaded(results(space))
    for format in (None, "delta"):
        with pytest.raises(FileNotFoundError):
            results(space).load(f"{url}/missing", format=format)
    with pytest.raises(ms.Invalid, match="version does not apply"):
        results(space).load(url, version=0)
    site.put("_temporary/0/part-1.parquet", b"unfinished")
    with pytest.raises(ms.Invalid, match="_temporary shows that"):
        results(space).load(url)
    site.system.delete_dir(f"{site.path}/_temporary")
    sink = pa.BufferOutputStream()
    pq.write_table(pa.Table.from_pylist(ROWS).drop_columns("site"), sink)
    site.put("site=a/b/two.parquet", sink.getvalue())
    with pytest.raises(ms.Invalid, match="site=a/b/two.parquet has a plain folder"):
        results(space).load(url, duplicates="first")
    site.system.delete_dir(f"{site.path}/site=a")
    site.put("two.parquet", b"damaged")
    with pytest.raises(ValueError) as caught:
        results(space).load(url)
    assert caught.value.__notes__ == [f"in {site.url}/two.parquet"]


def test_a_file_that_is_replaced_during_the_load(space, site, monkeypatch):
    table = numbers(space, "v1", 10, 1)
    numbers(space, "v2", 20, 2)
    table.publish(site.url, tag="v1")
    load = ms._core.load

    def replacing(*arguments):
        table.publish(site.url, tag="v2", replace=True)
        return load(*arguments)
    monkeypatch.setattr(ms._core, "load", replacing)
    with pytest.raises(ms.Conflict, match="changed during the load"):
        results(space).load(site.url)
    assert not results(space)


def test_sparks_legacy_times_do_not_wrap_around(space, tmp_path):
    times = [datetime(1600, 1, 1, tzinfo=UTC), datetime(9999, 1, 1, 0, 0, 0, 1, UTC)]
    rows = pa.table({"id": [0, 1], "at": times})
    with pq.ParquetWriter(tmp_path / "spark.parquet", rows.schema, store_schema=False,
                          use_deprecated_int96_timestamps=True) as writer:
        writer.write_table(rows)
        writer.add_key_value_metadata({"org.apache.spark.version": "4.0.0"})
    results(space).load(tmp_path / "spark.parquet")
    assert [row["at"].replace(tzinfo=UTC) for row in results(space).values()] == times
    declared = space.table("declared", {"at": "time"}, key={"id": "i8"})
    declared.load(tmp_path / "spark.parquet")
    assert [row["at"] for row in declared.values()] == times


def test_a_changed_column_is_checked_against_its_original_type(space, directory):
    directory.put("x", b"")
    field = pa.field("x", pa.int16(), metadata={"meshsync.type": "u1"})
    pq.write_table(pa.table([[0], [256]], pa.schema([("id", pa.int64()), field])),
                   f"{directory.path}/changed.parquet")
    with pytest.raises((ValueError, OverflowError), match="256"):
        results(space).load(f"{directory.path}/changed.parquet")


def write_parts(folder, *columns, **options):
    """Writes one file for each array, as the column x with consecutive ids."""
    folder.mkdir()
    for at, column in enumerate(columns):
        ids = range(100 * at, 100 * at + len(column))
        pq.write_table(pa.table({"id": ids, "x": column}), folder / f"{at}.parquet", **options)
    return folder


INT96 = {"use_deprecated_int96_timestamps": True, "store_schema": False}
NEVER, BIRTH = datetime(9999, 12, 31, tzinfo=UTC), datetime(1960, 5, 6, 7, 8, 9, 10, UTC)


@pytest.mark.parametrize("files", (
    [[NEVER, None]], [[datetime(1600, 1, 1, tzinfo=UTC)]], [[BIRTH]], [[[NEVER, None], None]],
    [[datetime(2024, 1, 1, tzinfo=UTC)], [NEVER]]))
def test_int96_times_of_any_writer_are_exact(space, tmp_path, files):
    folder = write_parts(tmp_path / "hive", *files, **INT96)
    kind = "list[time]" if isinstance(files[0][0], list) else "time"  # INT96 records no zone.
    space.create_table("results", folder if len(files) > 1 else folder / "0.parquet", key="id",
                       schema={"x": kind})
    assert [row["x"] for row in results(space).values()] == sum(files, [])


def test_int96_times_keep_their_nanoseconds_or_fail(space, tmp_path):
    fine = pa.array([1001], pa.timestamp("ns"))
    results(space).load(write_parts(tmp_path / "fine", fine, [datetime(2024, 1, 1)], **INT96))
    assert results(space)[0]["x"].astype("i8") == 1001
    pq.write_table(pa.table({"id": [0], "x": fine, "y": [NEVER]}), tmp_path / "both.pq", **INT96)
    with pytest.raises(ms.Invalid, match="'y' has times outside.*nanoseconds of column 'x'"):
        space.table("both").load(tmp_path / "both.pq", key="id")


@pytest.mark.parametrize("one, other", (
    (pa.array([1], "int32"), pa.array([2**40])), (pa.array([255], "uint8"), pa.array([-1], "int8")),
    (pa.array([0.1], "float32"), pa.array([0.1])),
    (pa.array(["a"], "large_string"), pa.array(["b"]).dictionary_encode()),
    (pa.array([NEVER], pa.timestamp("ms", "UTC")), pa.array([BIRTH]))))
def test_files_may_differ_in_the_width_of_a_column(space, tmp_path, one, other):
    results(space).load(write_parts(tmp_path / "parts", one, pa.nulls(1), other))
    assert [row["x"] for row in results(space).values()] == [one[0].as_py(), None, other[0].as_py()]


@pytest.mark.parametrize("one, other, text", (
    ([1], [0.5], "'x' is double in 1.parquet, but int64"), (["a"], [b"a"], "'x' is binary"),
    ([-1], pa.array([2**63], "uint64"), str(2**63)),
    ([NEVER], pa.array([1], pa.timestamp("ns", "UTC")), "out of bounds")))
def test_files_are_not_combined_if_a_value_could_change(space, tmp_path, one, other, text):
    with pytest.raises(ValueError, match=text):
        results(space).load(write_parts(tmp_path / "parts", one, other))
    assert not results(space)


@pytest.mark.parametrize("kind, text, value", (
    ("i8", "01", 1), ("u8", str(2**64 - 1), 2**64 - 1), ("f8", "2.50", 2.5), ("f4", "1e3", 1000),
    ("bool", "True", True), ("decimal(5,2)", "1.5", Decimal("1.50")),
    ("i8", "0x10", None), ("f8", f"{2**53 + 1}.0", None), ("i1", "0300", None)))
def test_a_partition_is_read_as_the_type_of_its_column(space, tmp_path, kind, text, value):
    (tmp_path / "parts").mkdir()
    write_parts(tmp_path / "parts" / f"p={text}", [1])
    table = space.table("t", {"x": "i8", "p": kind}, key={"id": "i8"})
    if value is None:
        with pytest.raises(ms.WrongType, match=f"folder p={text} does not fit"):
            table.load(tmp_path / "parts")
    else:
        table.load(tmp_path / "parts")
        assert table[0] == {"x": 1, "p": value}


def test_the_files_of_a_delta_table_are_not_taken_for_its_rows(space, site):
    deltalake.write_deltalake(f"{site.url}/t", pa.Table.from_pylist(ROWS), partition_by=["year"],
                              storage_options=site.options)
    for name, url in (("around", site.url), ("inside", f"{site.url}/t/year=2020")):
        with pytest.raises(ms.Invalid, match="/t/_delta_log shows.*deleted rows"):
            space.table(name).load(url, key="id")


@pytest.mark.parametrize("marker", ("_temporary", "_spark_metadata", ".hoodie", "__magic",
                                    ".spark-staging-5f0c", ".hive-staging_hive_7"))
def test_a_marker_at_any_depth_refuses_the_folder(space, site, tmp_path, marker):
    site.put("day=1/0.parquet", (write_parts(tmp_path / "one", [1]) / "0.parquet").read_bytes())
    site.put(f"day=1/{marker}/0/x", b"x")
    with pytest.raises(ms.Invalid, match=f"/day=1/{marker} shows that"):
        results(space).load(site.url)
    assert not results(space)


@pytest.mark.parametrize("pattern", ("", "/*/*.parquet"))
def test_a_transaction_must_be_committed(space, tmp_path, pattern):
    (tmp_path / "job").mkdir()
    part = write_parts(tmp_path / "job" / "day=1", [1])
    (part / "_started_42").touch()
    (part / "_committed_41").touch()
    with pytest.raises(ms.Invalid, match="/day=1/_started_42 shows that"):
        results(space).load(f"{tmp_path}/job{pattern}")
    (part / "_committed_42").touch()
    results(space).load(f"{tmp_path}/job{pattern}")
    assert results(space)


def test_a_delta_version_whose_files_are_gone(space, site):
    site.write_delta(ROWS)
    site.write_delta(ROWS[:1], mode="overwrite")
    site.delta().vacuum(0, dry_run=False, enforce_retention_duration=False)
    with pytest.raises(FileNotFoundError, match="version 0.*VACUUM"):
        results(space).load(site.url, version=0)


def write_partition(folder, name, column=None):
    """Writes a file with new ids to folder/name. `column` is the file's own column p."""
    first = 100 * len(list(folder.rglob("*.parquet")))
    ids = range(first, first + (1 if column is None else len(column)))
    (folder / name).mkdir(parents=True)
    pq.write_table(pa.table({"id": ids, "x": ids} | ({} if column is None else {"p": column})),
                   folder / name / "0.parquet")
    return folder


@pytest.mark.parametrize("text, column", (
    ("2024", [2024, 2023]), ("2024", [2024, None]), ("007", ["7"]), ("a", ["A"]), ("2", [True]),
    ("1.5", [1]), ("x", [1]), ("__HIVE_DEFAULT_PARTITION__", [0]), ("1", pa.nulls(1)), ("1", [[1]]),
    ("a", pa.array(["b"]).dictionary_encode()), ("1960-05-06", [BIRTH])))
def test_a_column_that_contradicts_its_folder(space, tmp_path, text, column):
    with pytest.raises(ms.Invalid, match="column 'p' is ambiguous: p=.*/0.parquet holds.*rename"):
        results(space).load(write_partition(tmp_path / "parts", f"p={text}", column))
    assert not results(space)
    assert results(space).load(tmp_path / "parts" / f"p={text}") == len(column)


@pytest.mark.parametrize("text, value", (
    ("01", 1), ("1.0", 1), ("007", "007"), ("True", True), ("1.5", Decimal("1.50")), ("NULL", None),
    ("__HIVE_DEFAULT_PARTITION__", ""), ("20240131", date(2024, 1, 31)),
    ("1960-05-06 07%3A08%3A09.00001", BIRTH)))
def test_a_column_that_agrees_with_its_folder(space, tmp_path, text, value):
    results(space).load(write_partition(tmp_path / "parts", f"p={text}", [value]))
    assert results(space)[0]["p"] == value


def test_polars_stores_its_partitions_in_the_files_too(space, tmp_path):
    polars = pytest.importorskip("polars")
    frame = polars.DataFrame({
        "id": [0, 1, 2], "text": ["a/é %", "", None], "flag": [True, False, None],
        "real": polars.Series([0.1, float("nan"), None], dtype=polars.Float32),
        "day": [date(2024, 1, 31), None, None], "clock": [time(1, 2, 3, 4), time(0), None],
        "utc": [BIRTH, None, None], "naive": [datetime(2024, 1, 1), None, None],
        "kind": polars.Series(["a", "b", None], dtype=polars.Categorical),
    }).with_columns(zoned=polars.col("utc").dt.convert_time_zone("Asia/Tokyo"))
    for name in frame.columns[1:]:
        frame.select("id", name).write_parquet(tmp_path / name, partition_by=name)
        assert space.table(name).load(tmp_path / name, key="id") == 3


@pytest.mark.parametrize("stored, text, value", (
    (1, "02", 2), (True, "2", None), (1.0, f"{2**53 + 1}.0", None), ("1", "2", "2")))
def test_a_folder_stands_in_for_a_column_of_other_files(space, tmp_path, stored, text, value):
    write_partition(tmp_path / "parts", "p=1", [stored])
    folder = write_partition(tmp_path / "parts", f"p={text}")
    if value is None:
        with pytest.raises(ms.WrongType, match=f"folder p={text} does not fit"):
            results(space).load(folder)
    else:
        results(space).load(folder)
        assert [row["p"] for row in results(space).values()] == [stored, value]


@pytest.mark.parametrize("name, text", (("p=1/p=2", "'p' two values"), ("p=caf%E9", "not UTF-8")))
def test_folders_without_one_clear_value(space, tmp_path, name, text):
    with pytest.raises(ms.Invalid, match=text):
        results(space).load(write_partition(tmp_path / "parts", name))


def test_each_file_has_its_own_range_index(space, tmp_path, monkeypatch):
    monkeypatch.setattr(ms._load_arrow, "slice_rows", lambda _: 2)
    frame = pd.DataFrame({"x": range(9)}, pd.RangeIndex(10, 28, 2, name="id"))
    for at, part in enumerate((frame[:3], frame[3:3], frame[3:6], frame.iloc[[8, 6, 7]])):
        (tmp_path / "parts" / f"p={at}").mkdir(parents=True)
        part.to_parquet(tmp_path / "parts" / f"p={at}" / "0.parquet")
    results(space).load(tmp_path / "parts")
    assert {key: row["x"] for key, row in results(space).items()} == frame.x.to_dict()
    space.table("blank").load(tmp_path / "parts" / "p=2", key="x")
    assert dict(space.table("blank")) == {3: {"id": 16}, 4: {"id": 18}, 5: {"id": 20}}


@pytest.mark.parametrize("parts", ([1, 2, 1], [1, 1, 1]))
def test_a_range_index_that_partitioning_has_lost(space, tmp_path, parts):
    frame = pd.DataFrame({"x": [5, 6, 7], "p": parts}, pd.RangeIndex(3, name="id"))
    frame.to_parquet(tmp_path / "lost", partition_cols=["p"])
    for table, key in ((results(space), None), (space.table("t", {"id": "i8", "p": "i8"}), "x")):
        with pytest.raises(ms.Invalid, match="index 'id' cannot be loaded.*reset_index"):
            table.load(tmp_path / "lost", key=key)
    assert space.table("blank").load(tmp_path / "lost", key="x") == 3
    assert space.table("without", {"p": "i8"}).load(tmp_path / "lost", key="x") == 3
    frame.reset_index().to_parquet(tmp_path / "kept", partition_cols=["p"])
    assert results(space).load(tmp_path / "kept") == 3


def test_published_files_with_two_units_are_not_combined(space, tmp_path):
    for kind in ("duration", "duration_ns"):
        space.table(kind, {"x": kind})[kind] = {"x": pd.Timedelta(seconds=1).to_pytimedelta()}
        space.tag(kind)
        space.table(kind).publish(tmp_path / "both" / kind, tag=kind)
    with pytest.raises(ms.Invalid, match="'x' is duration_ns in .*, but duration in"):
        space.table("back").load(tmp_path / "both")
