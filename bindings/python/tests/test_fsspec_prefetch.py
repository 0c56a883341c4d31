# SPDX-License-Identifier: Apache-2.0
"""Ranges that are known in advance are requested together, and no other ranges are."""

import io
import os
import random
import time

import pytest

from meshsync import _core, _parquet_ahead

fsspec = pytest.importorskip("fsspec")
fsspec.register_implementation("meshsync", "meshsync.fs.MeshFileSystem", clobber=True)


def lazily(pair, files):
    here, there = pair
    there.contents.want("ask")
    for name, data in files.items():
        here.files("f").write(name, data)
    there.wait(here.version)
    return fsspec.filesystem("meshsync", node=there.node.path)


def await_bytes(space, count):
    deadline = time.monotonic() + 20
    while space.contents.status().received_bytes < count:
        assert time.monotonic() < deadline, "the ranges were not requested"
        time.sleep(0.01)


@pytest.mark.parametrize("call", ["cat_ranges", "cat", "get"])
def test_all_reads_of_a_call_are_requested_before_the_first(pair, monkeypatch, tmp_path, call):
    small, large = {f"d/{i}": os.urandom(50_000) for i in range(8)}, os.urandom(8_000_000)
    files, read = lazily(pair, small | {"large": large}), _core.content_read
    monkeypatch.setattr(_core, "content_read",
                        lambda *args: await_bytes(pair[1], 400_000) or read(*args))
    if call == "cat_ranges":
        starts = [-200_000, 0, 3_000_000, 5_000_000, 0]
        *found, missing = files.cat_ranges(["lab/f/large"] * 4 + ["lab/f/none"], starts,
                                           [at + 100_000 for at in starts])
        assert found == [large[at:at + 100_000] for at in starts[:4]]
        assert isinstance(missing, FileNotFoundError)
    elif call == "cat":
        assert list(files.cat("lab/f/d/*").values()) == list(small.values())
    else:
        files.get("lab/f/d", str(tmp_path / "d"), recursive=True)
        assert {name: (tmp_path / name).read_bytes() for name in small} == small
    assert pair[1].contents.status().received_bytes < 2_000_000


def parquet(rows, **options):
    pa, pq, np = map(pytest.importorskip, ("pyarrow", "pyarrow.parquet", "numpy"))
    table = pa.table(dict(zip("abcde", np.random.default_rng(0).random((5, rows)), strict=True)))
    pq.write_table(table, file := io.BytesIO(), row_group_size=rows // 8, **options)
    return pq, table, file.getvalue()


def test_a_column_is_prefetched_from_its_second_row_group_on(pair):
    pq, table, data = parquet(320_000, use_dictionary=False)
    with lazily(pair, {"t": data}).open("lab/f/t") as file:
        reader = pq.ParquetFile(file)
        reader.read_row_groups([0, 1], ["c"])
        await_bytes(pair[1], 8 * len(table))
        assert reader.read(["c"]) == table.select(["c"])
    assert pair[1].contents.status().received_bytes < 0.3 * len(data)


@pytest.mark.parametrize("use_dictionary", [False, True])
def test_a_footer_is_read_as_pyarrow_does_and_damage_is_harmless(use_dictionary):
    def layout(data):
        return _parquet_ahead.row_groups(lambda start, end: data[start:end], len(data))

    pq, _, data = parquet(80, use_dictionary=use_dictionary)
    meta = pq.read_metadata(io.BytesIO(data))
    assert layout(data) == [
        [(at := one.dictionary_page_offset or one.data_page_offset, at + one.total_compressed_size)
         for one in map(meta.row_group(group).column, range(5))] for group in range(8)]
    chance = random.Random(1)
    for _ in range(300):
        damaged = bytearray(data)
        damaged[-1 - chance.randrange(meta.serialized_size + 8)] = chance.randrange(256)
        scan = _parquet_ahead.Scan(layout(damaged), 1 << 20)
        for start, _, _ in scan._chunks:
            assert all(0 <= at <= end <= len(data) for at, end in scan.after(start, start + 1))
