# SPDX-License-Identifier: Apache-2.0
"""Files follow fsspec's contract, their transactions are atomic, and other libraries use them."""

import hashlib
import os
import pickle
import random
import threading
import types
import zipfile
from concurrent.futures import ThreadPoolExecutor
from contextvars import Context
from datetime import UTC, datetime, timedelta

import pytest

import meshsync as ms
from meshsync import _core, _file_batch

fsspec = pytest.importorskip("fsspec")
fsspec.register_implementation("meshsync", "meshsync.fs.MeshFileSystem", clobber=True)
pytestmark = pytest.mark.filterwarnings("error::meshsync.ArgumentWarning")
MIB = 1 << 20


@pytest.fixture
def options(space):
    return {"node": space.node.path, "network": False}


@pytest.fixture
def files(options):
    return fsspec.filesystem("meshsync", **options)


def noise(size, seed=0):
    return random.Random(seed).randbytes(size)


def everything(files, folder="lab"):
    return {name: files.cat_file(name) for name in files.find(folder)}


def test_sizes_times_and_ranges(files, space):
    before = datetime.now(UTC) - timedelta(seconds=1)
    files.pipe("lab/t/a", b"01234\n6789")
    space.table("t")["number"] = 3
    first, checksum = files.modified("lab/t/a"), files.checksum("lab/t/a")
    assert before < first <= datetime.now(UTC) + timedelta(seconds=1)
    assert files.ls("lab/t")[0] == files.info("lab/t/a") == {
        "name": "lab/t/a", "size": 10, "type": "file", "mtime": first}
    for start in (None, -20, -3, 0, 4, 20):
        for end in (None, -20, -2, 0, 6, 20):
            assert files.cat_file("lab/t/a", start, end) == b"01234\n6789"[start:end]
    assert files.read_block("lab/t/a", 0, 2, b"\n") == b"01234\n"
    assert files.tail("lab/t/a", 2) == b"89" and files.du("lab") == files.du("lab/t/a") == 10
    with files.open("lab/t/a") as file:
        assert (file.size, file.readline(2), list(file)) == (10, b"01", [b"234\n", b"6789"])
    while files.modified("lab/t/a") == first:
        files.pipe("lab/t/a", b"9876543210")
    assert files.created("lab/t/a") == first and files.checksum("lab/t/a") != checksum
    files.rm("lab/t/a")
    for call in (files.modified, files.created, files.size, files.ukey):
        with pytest.raises(FileNotFoundError):
            call("lab/t/a")
    files.touch("lab/t/a")
    assert files.created("lab/t/a") > first
    with pytest.raises(OSError, match="not empty"):
        files.rmdir("lab/t")


def test_a_failure_is_not_a_missing_file(tmp_path, files, monkeypatch):
    (tmp_path / "file").write_text("not a folder")
    broken = fsspec.filesystem("meshsync", node=tmp_path / "file", network=False)
    for call in (broken.exists, broken.isfile, broken.isdir, broken.find):
        with pytest.raises(ms.Error):
            call("lab/t/a")
    files.touch("lab/t/a")
    assert not files.exists("lab/t/" + "k" * 600) and not files.exists("lab/" + "t" * 99 + "/a")

    def damaged(*args):
        raise ms.Corrupt("the store is damaged")

    monkeypatch.setattr(ms.Table, "view", damaged)
    with pytest.raises(ms.Corrupt):  # It is an OSError, which fsspec's own walk() ignores.
        files.find("lab")


def test_exclusive_creation_is_checked_again_at_the_commit(files):
    late = files.open("lab/t/lock", "xb")
    files.pipe_file("lab/t/lock", b"first", mode="create")
    with pytest.raises(FileExistsError):
        late.close()
    with pytest.raises(FileExistsError), files.transaction:
        files.pipe_file("lab/t/other", b"")
        files.pipe_file("lab/t/new", b"second", mode="create")
        with files.open("lab/t/new", "wb", autocommit=True) as file:
            file.write(b"first")
    assert everything(files) == {"lab/t/lock": b"first", "lab/t/new": b"first"}


def test_concurrent_appends_lose_nothing(files):
    def append(letter):
        for _ in range(10):
            with files.open("lab/t/log", "ab") as file:
                file.write(letter)

    threads = [threading.Thread(target=append, args=(letter,)) for letter in (b"a", b"b", b"c")]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert bytes(sorted(files.cat("lab/t/log"))) == b"a" * 10 + b"b" * 10 + b"c" * 10


def test_a_move_loses_nothing(files):
    start = {"lab/t/a": b"a", "lab/t/b": b"b", "lab/t/d/c": b"c", "lab/t/d/d": b"d",
             "lab/t/d/e/a": b"f"}
    files.pipe(start)
    files.mv("lab/t/a", "meshsync://lab/t/a")
    files.mv("lab/t/a", "lab/t/")
    for error, source, target in ((FileNotFoundError, ["lab/t/a", "lab/t/x"], "lab/u/"),
                                  (FileNotFoundError, "lab/t/a", "nowhere/t/a"),
                                  (IsADirectoryError, "lab/t/d", "lab/t/x"),
                                  (ms.Invalid, ["lab/t/a", "lab/t/d/e/a"], "lab/u/")):
        with pytest.raises(error):
            files.mv(source, target)
    assert everything(files) == start
    files.mv(["lab/t/a", "lab/t/b"], ["lab/t/b", "lab/t/a"])
    files.mv("lab/t/d", "lab/t/top", recursive=True, maxdepth=1)
    files.mv("lab/t/d", "lab/t/d/inner", recursive=True)
    assert everything(files) == {"lab/t/a": b"b", "lab/t/b": b"a", "lab/t/top/c": b"c",
                                 "lab/t/top/d": b"d", "lab/t/d/inner/e/a": b"f"}


@pytest.mark.parametrize("seed", range(2))
def test_transactions_agree_with_a_dictionary(files, options, seed):
    rng = random.Random(seed)
    names = [f"lab/{table}/{key}" for table in "tu" for key in ("a", "d/b", "d/c", "d/e/f", "d0")]
    outside = fsspec.filesystem("meshsync", skip_instance_cache=True, **options)
    committed = {}
    for _ in range(12):
        model, fails = dict(committed), rng.random() < 0.3
        try:
            with files.transaction:
                for _ in range(8):
                    one, other = rng.sample(names, 2)
                    action = rng.choice(["wb", "ab", "xb", "mv", "cp", "rm"])
                    data = rng.randbytes(2)
                    if action == "xb" and one in model:
                        with pytest.raises(FileExistsError):
                            files.open(one, action)
                    elif action in ("wb", "ab", "xb"):
                        with files.open(one, action) as file:
                            file.write(data)
                        model[one] = (model.get(one, b"") if action == "ab" else b"") + data
                    elif one not in model:
                        with pytest.raises(FileNotFoundError):
                            files.rm(one) if action == "rm" else getattr(files, action)(one, other)
                    elif action == "rm":
                        folder = one.rpartition("/")[0]
                        files.rm(folder, recursive=True)
                        model = {name: value for name, value in model.items()
                                 if not name.startswith(folder + "/")}
                    else:
                        getattr(files, action)(one, other)
                        model[other] = model.pop(one) if action == "mv" else model[one]
                    assert everything(files) == model
                    assert files.isdir("lab/t/d") == any("t/d/" in name for name in model)
                assert Context().run(everything, outside) == committed
                if fails:
                    raise InterruptedError
            committed = model
        except InterruptedError:
            pass
        assert everything(files) == committed


def test_a_failed_transaction_writes_nothing(files, space, tmp_path):
    (tmp_path / "local").write_bytes(noise(5 * MIB))
    files.pipe("lab/t/a", b"1")
    before = space.version
    with pytest.raises(ms.WrongState, match="nested"), files.transaction:
        files.put(str(tmp_path / "local"), "lab/new/a")
        still_open = files.open("lab/t/b", "wb")
        with pytest.raises(InterruptedError), files.transaction:
            files.rm("lab/t/a")
            raise InterruptedError
    still_open.close()
    assert space.version == before
    files.start_transaction()
    files.open("lab/t/b", "wb").write(b"never closed")
    assert space.version == before
    files.end_transaction()
    deferred = files.open("lab/t/c", "wb", autocommit=False)
    deferred.close()
    assert everything(files) == {"lab/t/a": b"1", "lab/t/b": b"never closed"}
    deferred.commit()
    assert files.exists("lab/t/c")


@pytest.mark.parametrize("merge", [None, "all"])
def test_a_large_file(files, space, merge):
    space.table("t", merge=merge)
    data = noise(9 * MIB + 5)
    files.pipe("lab/t/big", data)
    assert files.find("lab") == ["lab/t/big"] and files.size("lab/t/big") == len(data)
    assert files.cat_file("lab/t/big", MIB - 1, -MIB) == data[MIB - 1:-MIB]
    with files.open("lab/t/big") as reader:
        with files.open("lab/t/big", "ab") as file:
            assert file.tell() == len(data)
            file.write(b"end")
        assert reader.read() == data  # An open file does not change.
    files.mv("lab/t/big", "lab/t/moved")
    assert files.cat("lab/t/moved") == data + b"end"
    assert list(space.table("t")) == ["moved"]
    assert files.ukey("lab/t/moved") == space.files("t").info("moved").content.id
    files.mkdir("other")
    files.cp("lab/t/moved", "other/t/copy")  # Spaces share no bytes.
    assert files.cat("other/t/copy") == data + b"end"
    files.pipe("lab/t/moved", b"small")
    assert space.table("t").view("moved") == b"small"


def store_in_parts(table, key, data, upload="0" * 24, commit=True):
    """Write a file as the file system did before there were contents. Returns the parts."""
    name = f"{upload}-{hashlib.sha256(key.encode()).hexdigest()[:24]}"
    parts = {f"/parts/{name}/{at // MIB}": data[at:at + MIB] for at in range(0, len(data), MIB)}
    table.update(parts)
    if commit:
        table[key] = {"meshsync.parts": name, "size": len(data)}
    return parts


@pytest.mark.parametrize("merge", [None, "all"])
def test_a_file_in_parts_stays_readable(files, space, merge):
    table, data = space.table("t", merge=merge), noise(4 * MIB + 5)
    store_in_parts(table, "big", data)
    space.tag("v1")
    assert files.find("lab") == ["lab/t/big"] and files.size("lab/t/big") == len(data)
    assert files.cat_file("lab/t/big", MIB - 1, -MIB) == data[MIB - 1:-MIB]
    assert list(space.files("t")) == ["big"] and space.files("t").read("big") == data
    with files.open("lab/t/big") as reader:
        files.mv("lab/t/big", "lab/t/moved")
        assert reader.read() == files.cat("lab/t/moved") == files.cat("lab@v1/t/big") == data
    assert list(table) == ["moved"]
    del table[next(iter(store_in_parts(table, "moved", data)))]
    with pytest.raises(OSError, match="part 0 of the file"):
        files.cat("lab/t/moved")
    space.files("t").delete("moved")
    assert list(table) == []


def test_a_refused_commit_leaves_no_file(files, space):
    files.pipe({f"lab/t/{number}": b"" for number in range(3)})
    space.set_policy("t", guard_keys=1, guard_percent=1)
    with pytest.raises(ms.Refused), files.transaction:
        files.rm("lab/t", recursive=True)
        files.pipe("lab/t/big", noise(5 * MIB))
    assert list(space.table("t")) == ["0", "1", "2"]


def test_a_large_file_in_a_transaction_of_the_space(files, space):
    files.touch("lab/t/big")
    with space.txn():
        files.pipe("lab/t/big", noise(5 * MIB))
    assert files.cat("lab/t/big") == noise(5 * MIB) and len(space.table("t")) == 1


@pytest.mark.parametrize("compact", [False, True])
def test_erasing_a_file_destroys_all_its_versions(tmp_path, compact):
    folder, secret = tmp_path / "node", b"secret" * MIB
    files = fsspec.filesystem("meshsync", node=folder, network=False)
    with ms.open(folder, network=False) as node:
        files.mkdir("lab")
        files.pipe({"lab/t/other": noise(5 * MIB), "lab/t/d/a": b""})
        table = node.space("lab").table("t")
        store_in_parts(table, "big", secret)
        node.space("lab").tag("first")
        files.pipe("lab/t/big", b"secret" * 2)
        files.pipe("lab/t/big", secret)
        store_in_parts(table, "big", secret, "1" * 24, commit=False)  # Its writer was killed.
        table["/parts/discarded"] = "2" * 24  # This one's writer failed.
        for key in [*store_in_parts(table, "big", secret, "2" * 24, False), "/parts/discarded"]:
            del table[key]
        if compact:
            files.rm("lab/t/big")
            node.space("lab").compact(keep=timedelta(0))
        for error, path in ((FileNotFoundError, "lab/t/typo"), (FileNotFoundError, "lab/u/big"),
                            (IsADirectoryError, "lab/t/d"), (IsADirectoryError, "lab/t")):
            with pytest.raises(error):
                files.erase(path)
        with pytest.raises(ms.WrongState), files.transaction:
            files.erase("lab/t/big")
        assert files.erase("lab/t/big", why="request").waits_for is None
        assert everything(files) == {"lab/t/other": noise(5 * MIB), "lab/t/d/a": b""}
        assert len(node.space("lab").table("t")) == 2
    ms.shrink(folder)
    assert not [path for path in (folder / "data.mdb", *(folder / "content").rglob("*"))
                if path.is_file() and b"secretsecret" in path.read_bytes()]


def test_a_file_that_only_a_tag_keeps_is_erased(files, space):
    space.tag("empty")
    files.pipe("lab/t/small", b"secret")
    space.tag("v1")
    files.rm("lab/t/small")
    files.pipe("lab/t/other", b"")
    space.compact(keep=timedelta(0))
    assert space.at("v1")["t"]["small"] == b"secret"
    files.erase("lab/t/small")
    assert "small" not in space.at("v1")["t"]


def test_parts_are_erased_after_their_reference(files, space):
    store_in_parts(space.table("t"), "big", noise(5 * MIB))
    space.erase("t", "big")
    assert files.erase("lab/t/big").values == 5 and len(space.table("t")) == 0


def test_a_peer_never_sees_part_of_a_large_transaction(pair):
    here, there = pair
    files, far = (fsspec.filesystem("meshsync", node=one.node.path) for one in pair)
    files.pipe({"lab/t/old": b"old", "lab/t/gone": b""})
    there.wait(here.version, timeout=60)
    new = {f"lab/t/{number}": noise(size, number)
           for number, size in enumerate((5 * MIB, 3 * MIB, 3 * MIB, 3 * MIB, 1))}
    with files.transaction:
        files.pipe(new)
        files.mv("lab/t/old", "lab/t/new")
        files.rm("lab/t/gone")
    there.wait(here.version, timeout=60)
    assert everything(far) == {**new, "lab/t/new": b"old"}
    names = ("0", "1", "2", "3", "4", "old", "new", "gone")
    table = there.table("t")
    assert len({next(table.history(name)).version for name in names}) == 1
    assert far.modified("lab/t/0") == files.modified("lab/t/0")


@pytest.mark.parametrize("cache", ["blockcache", "filecache", "simplecache"])
def test_caching_file_systems(cache, files, options, tmp_path):
    data = noise(3 * MIB)
    chain = {"meshsync": options, cache: {"cache_storage": str(tmp_path / "cache")}}
    with fsspec.open(f"{cache}::meshsync://lab/t/a", "wb", **chain) as file:
        file.write(data)
    assert files.cat("lab/t/a") == data
    for _ in range(2):
        with fsspec.open(f"{cache}::meshsync://lab/t/a", **chain) as file:
            file.seek(2 * MIB - 3)
            assert file.read(9) == data[2 * MIB - 3:][:9]
    if cache != "simplecache":
        checking = fsspec.filesystem(cache, fs=files, check_files=True)
        for content in (b"old", b"new"):
            files.pipe("lab/t/b", content)
            with checking.open("lab/t/b") as file:
                assert file.read() == content


def test_pickles_mappers_and_archives(files, options):
    files.get_mapper("lab/t/map").update({"a": b"1", "b/c": b"2"})
    assert dict(pickle.loads(pickle.dumps(files)).get_mapper("lab/t/map")) == {
        "a": b"1", "b/c": b"2"}
    assert pickle.loads(pickle.dumps(files.open("lab/t/map/a"))).read() == b"1"
    assert fsspec.AbstractFileSystem.from_json(files.to_json()).cat("lab/t/map/a") == b"1"
    with files.open("lab/t/a.zip", "wb") as file, zipfile.ZipFile(file, "w") as archive:
        archive.writestr("inner", "text")
    with fsspec.open("zip://inner::meshsync://lab/t/a.zip", "r", meshsync=options) as file:
        assert file.read() == "text"
    for line in ("one\n", "two\n"):
        with files.open("lab/t/a.gz", "a", compression="gzip") as file:
            file.write(line)
    assert files.read_text("lab/t/a.gz", compression="infer") == "one\ntwo\n"


def test_duckdb(files):
    db = pytest.importorskip("duckdb").connect(config={
        "threads": 2, "autoinstall_known_extensions": False, "autoload_known_extensions": False})
    db.register_filesystem(files)
    db.sql("create table t as select range as n, range % 3 as p, hash(range) as h from range(6e5"
           "::int)")
    expected = db.sql("select count(*), sum(n), sum(h) from t").fetchall()
    for more in ("", ", overwrite"):
        db.sql("copy t to 'meshsync://lab/db/t.parquet'")
        db.sql(f"copy t to 'meshsync://lab/db/split' (format parquet, partition_by p{more})")
    assert files.size("lab/db/t.parquet") > 4 * MIB
    for source in ("t.parquet", "split/*/*.parquet", "split/**/*.parquet"):
        assert db.sql(f"select count(*), sum(n), sum(h) from 'meshsync://lab/db/{source}'"
                      ).fetchall() == expected
    for number in (1, 2):
        db.sql(f"copy (select {number} as n, 'ü' as s) to 'meshsync://lab/db/{number}.csv'")
    assert db.sql("from 'meshsync://lab/db/*.csv' order by n").fetchall() == [(1, "ü"), (2, "ü")]


def test_zarr_with_shards(options):
    zarr, np = pytest.importorskip("zarr", minversion="3"), pytest.importorskip("numpy")
    data = np.random.default_rng(0).random((1024, 1024))
    for shards in ((1024, 1024), (512, 1024)):
        zarr.create_array("meshsync://lab/z/a", shape=data.shape, dtype="f8", chunks=(128, 512),
                          shards=shards, storage_options=options, overwrite=True)[:] = data
        array = zarr.open_array("meshsync://lab/z/a", storage_options=options)
        assert (array[700:703, 5:9] == data[700:703, 5:9]).all()
    array[3, 3] = data[3, 3] = -1
    assert (array[:] == data).all() and array.nchunks_initialized > 0


def test_pandas_and_pyarrow(files, options):
    pd, dataset = pytest.importorskip("pandas"), pytest.importorskip("pyarrow.dataset")
    frame = pd.DataFrame({"n": [1, 2, 3], "s": ["a", "ü", "a"]})
    frame.to_csv("meshsync://lab/t/a.csv.gz", index=False, storage_options=options)
    frame.to_parquet("meshsync://lab/t/a.parquet", storage_options=options)
    assert pd.read_csv("meshsync://lab/t/a.csv.gz", storage_options=options).equals(frame)
    assert pd.read_parquet("meshsync://lab/t/a.parquet", storage_options=options).equals(frame)
    rows = dataset.dataset("lab/t/a.parquet", filesystem=files).to_table()
    for _ in range(2):
        dataset.write_dataset(rows, "lab/t/set", format="parquet", filesystem=files,
                              partitioning=["s"], partitioning_flavor="hive",
                              existing_data_behavior="delete_matching")
    found = dataset.dataset("lab/t/set", filesystem=files, partitioning="hive")
    assert found.to_table().sort_by("n").to_pydict() == frame.to_dict("list")
    assert found.filesystem.get_file_info("lab/t/a.parquet").mtime == files.modified(
        "lab/t/a.parquet")


def test_files_are_written_beside_the_owner(files, run):
    files.pipe("lab/t/a", b"1")
    run("""
        import sys
        from meshsync.fs import MeshFileSystem
        files = MeshFileSystem(sys.argv[1])
        with files.transaction:
            files.mv("lab/t/a", "lab/u/b")
            files.pipe("lab/u/big", bytes(5 << 20))
        with files.open("lab/u/b", "ab") as file:
            file.write(b"2")
        """, files.storage_options["node"])
    assert everything(files) == {"lab/u/b": b"12", "lab/u/big": bytes(5 * MIB)}


def test_tables_of_rows_beside_files(files, space):
    files.pipe("lab/t/a", b"1")
    typed = space.table("typed", {"n": int}, key={"id": int})
    typed[1] = {"n": 2}
    space.table("rows", {"n": int})
    assert files.find("lab") == files.glob("lab/**/a") == ["lab/t/a"] and files.du("") == 1
    with pytest.raises(ms.WrongType, match="cannot hold files"):
        files.open("lab/rows/a", "wb")
    files.rm("lab", recursive=True)
    assert dict(typed) == {1: {"n": 2}} and files.find("lab") == []


def test_only_mkdir_creates_a_node(tmp_path):
    files = fsspec.filesystem("meshsync", node=tmp_path / "typo", network=False)
    assert files.ls("") == [] and not files.exists("lab/t/a")
    for mode in ("rb", "wb"):
        with pytest.raises(FileNotFoundError, match="there is no node in .*typo"):
            files.open("lab/t/a", mode)
    assert not (tmp_path / "typo").exists()
    files.mkdir("lab")
    with ms.open(tmp_path / "typo", network=False):
        assert files.ls("", detail=False) == ["lab"]


def test_writes_through_a_url_join_the_transaction(files, options, tmp_path):
    other = fsspec.filesystem("meshsync", **options, skip_instance_cache=True)
    apart = fsspec.filesystem("meshsync", node=tmp_path / "apart", network=False)
    apart.mkdir("lab")
    files.pipe("lab/t/old", b"0")

    def write():
        with fsspec.open("meshsync://lab/t/a", "wb", **options, timeout=9) as file:
            file.write(b"1")
        with other.transaction:
            other.mv("lab/t/old", "lab/t/moved")
        other.pipe("lab/t/big", bytes(5 * MIB))
        assert other.cat("lab/t/a") == files.cat("lab/t/a") == b"1"

    with pytest.raises(KeyError), files.transaction:
        write()
        apart.pipe("lab/t/a", b"another node")
        with ThreadPoolExecutor() as pool:
            pool.submit(other.pipe, "lab/t/unrelated", b"2").result()
        raise KeyError
    assert everything(files) == {"lab/t/old": b"0", "lab/t/unrelated": b"2"}
    assert apart.cat("lab/t/a") == b"another node"
    with files.transaction:
        write()
    other.rm("lab/t/unrelated")
    assert everything(files) == {"lab/t/a": b"1", "lab/t/moved": b"0", "lab/t/big": bytes(5 * MIB)}


def test_pandas_in_a_transaction(files, options):
    frame = pytest.importorskip("pandas").DataFrame({"n": [1, 2]})
    pytest.importorskip("pyarrow")
    with pytest.raises(KeyError), files.transaction:
        frame.to_csv("meshsync://lab/t/a.csv", storage_options={**options, "timeout": 9})
        frame.to_parquet("meshsync://lab/t/a.parquet", storage_options={**options, "timeout": 9})
        assert len(files.find("lab")) == 2
        raise KeyError
    assert files.find("lab") == []


def test_zarr_in_a_transaction(files, options):
    zarr = pytest.importorskip("zarr", "3")
    with pytest.raises(KeyError), files.transaction:
        zarr.create_array(files.get_mapper("lab/z/a"), shape=(4,), dtype="i4")[:] = 1
        assert files.find("lab/z/a")
        raise KeyError
    assert files.find("lab") == []

    def create(name):
        zarr.create_array(f"meshsync://lab/z/{name}", shape=(4,), chunks=(1,), dtype="i4",
                          storage_options=options)[:] = 1

    with pytest.raises(KeyError), files.transaction:
        create("a")
        with ThreadPoolExecutor() as pool:  # It shares zarr's event loop and file system.
            pool.submit(create, "unrelated").result()
        raise KeyError
    assert files.ls("lab/z", detail=False) == ["lab/z/unrelated"]
    with files.transaction:
        create("a")
    assert zarr.open_array(files.get_mapper("lab/z/a"))[:].sum() == 4


def test_a_move_takes_only_what_it_names(files):
    before = {"lab/t/d/x": b"x", "lab/t/q[1]": b"named", "lab/t/q1": b"other"}
    files.pipe(before)
    for same in ("lab/t/d/", "meshsync://lab/t/d"):
        files.mv("lab/t/d", same, recursive=True)
    assert everything(files) == before
    files.mv("lab/t/q[1]", "lab/t/d")
    files.mv("lab/t/d/q[1]", "lab/t/new")
    assert everything(files) == {"lab/t/d/x": b"x", "lab/t/new": b"named", "lab/t/q1": b"other"}


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_child_cannot_write_into_the_transaction_of_its_parent(files):
    with files.transaction:
        files.pipe("lab/t/parent", b"1")
        if (child := os.fork()) == 0:
            try:
                files.pipe("lab/t/child", b"2")
            except ms.Forked:
                os._exit(0)
            finally:
                os._exit(1)
        assert os.waitpid(child, 0)[1] == 0
    assert everything(files) == {"lab/t/parent": b"1"}


@pytest.mark.parametrize("path", ["lab/t//x", "meshsync://lab/t/d//x"])
def test_a_file_that_would_not_be_listed_is_refused(files, space, path):
    with pytest.raises(ms.Invalid, match="double slash"):
        files.pipe(path, b"1")
    assert not files.exists(path)
    space.table("t")[path.partition("lab/t/")[2]] = b"1"  # As an earlier release has stored it.
    files.mv(path, "lab/t/listed")
    assert everything(files) == {"lab/t/listed": b"1"} and not files.exists(path)


def test_tags_are_read_only_folders(files, space, node):
    files.pipe({"lab/t/d/a": b"old", "lab/t/gone": b""})
    space.tag("v1")
    space.alias("prod", "v1")
    files.rm("lab/t", recursive=True)
    files.pipe("lab/t/d/a", b"new")
    assert everything(files, "lab@prod") == {"lab@prod/t/d/a": b"old", "lab@prod/t/gone": b""}
    assert not files.exists("lab@v2") and not files.exists("lab@v2/t/d/a")
    assert files.glob("lab@v1/t/d/*") == ["lab@v1/t/d/a"] and files.glob("lab@v1/t/e/*") == []
    for call, path in ((files.glob, "t/*"), (files.glob, "t/d/a"), (files.find, "t"),
                       (files.walk, "t"), (files.du, "t")):
        with pytest.raises(FileNotFoundError, match="v2"):
            call(f"lab@v2/{path}")
    for call in (files.touch, files.rm, files.mkdir, files.erase,
                 lambda path: files.mv(path, "lab/t/b")):
        with pytest.raises(ms.ReadOnly):
            call("lab@v1/t/d/a")
    files.cp("lab@v1/t/d/a", "lab/t/back")
    assert everything(files) == {"lab/t/d/a": b"new", "lab/t/back": b"old"}
    node.space("lab@home")
    files.pipe("lab@home/t/a", b"1")
    node.space("lab@home").tag("v1")
    assert files.cat("lab@home@v1/t/a") == b"1"


@pytest.mark.parametrize("mode, data", [("wb", b"half"), ("w", "half")])
def test_an_exception_discards_a_file_that_was_opened_by_url(files, node, mode, data):
    files.pipe("lab/t/a", b"old")
    with (pytest.raises(InterruptedError),
          fsspec.open("meshsync://lab/t/a", mode, node=node.path, network=False) as file):
        file.write(data)
        raise InterruptedError
    assert files.cat("lab/t/a") == b"old"


@pytest.mark.parametrize("top", ["n/" * 200 + "n", "/".join(["é" * 110] * 2), "n/" * 300 + "n"],
                         ids=["short", "split character", "long"])
def test_long_paths(files, space, top):
    long, root = "x" * 99, f"lab/t/{top}"
    tree = {f"{root}/{name}": name.encode() * 9
            for name in ("a", long, "z", *(f"{sub}/{long}{n}" for sub in "bc" for n in range(4)))}
    files.pipe(f"{root}2/{long}", b"beside")
    files.pipe(dict([*tree.items()][::2]))
    with files.transaction:
        files.pipe(dict([*tree.items()][1::2]))
        assert everything(files, root) == tree
    assert files.ls(root, detail=False) == [f"{root}/{name}" for name in (*"abc", long, "z")]
    assert {f"lab/t/{file.path}" for file in space.files("t").list(top)} == set(tree)
    path = f"{root}/{long}"
    with files.open(path, "ab") as file:
        file.write(b"!")
    with pytest.raises(FileExistsError):
        files.open(path, "xb")
    assert files.created(path) <= files.modified(path)
    files.mv(path, path + "2")
    assert space.files("t").read(f"{top}/{long}2") == tree[path] + b"!"
    erased = files.erase(path, allow_pending=True)
    assert (erased.values, erased.waits_for) == (2, "copy")  # The new name has the same file.
    files.rm(root, recursive=True)
    assert list(space.files("t")) == [f"{top}2/{long}"]
    with pytest.raises(ms.Limit, match="4095"):
        files.touch("lab/t/" + "n/" * 2048 + "n")


def test_a_synced_folder_with_links_and_empty_directories(files, space, tmp_path):
    (tmp_path / "t/empty").mkdir(parents=True)
    (tmp_path / "t/a").write_bytes(b"1\n2")
    (tmp_path / "t/link").symlink_to("a")
    (tmp_path / "t/loop").symlink_to("loop")
    space.add_folder(tmp_path / "t").sync()
    assert [one["type"] for one in files.ls("lab/t")] == ["file", "directory", "file", "other"]
    assert list(files.open("lab/t/link")) == [b"1\n", b"2"] and files.ls("lab/t/empty") == []
    files.rm("lab/t", recursive=True)
    assert len(space.table("t")) == 0


@pytest.mark.parametrize("library", ["pandas", "pyarrow.parquet", "duckdb", "dask.dataframe"])
def test_a_query_at_a_tag_fetches_only_its_column(pair, library):
    module, pd, np = (pytest.importorskip(name) for name in (library, "pandas", "numpy"))
    here, there = pair
    there.contents.want("ask")
    frame = pd.DataFrame(np.random.default_rng(0).integers(1 << 40, size=(300_000, 10)),
                         columns=list("abcdefghij"))
    writing = {"path": "meshsync://lab/t/a.parquet", "storage_options": {"node": here.node.path}}
    frame.to_parquet(**writing, row_group_size=150_000, use_dictionary=False, compression=None)
    here.tag("v1")
    frame[:1].to_parquet(**writing)
    there.wait(here.version)
    url, options = "meshsync://lab@v1/t/a.parquet", {"node": there.node.path}
    files = fsspec.filesystem("meshsync", **options)
    assert files.ukey(url) and there.contents.status().received_bytes < 1000
    if library == "duckdb":
        db = module.connect(config={"threads": 2, "autoinstall_known_extensions": False})
        db.register_filesystem(files)
        total = db.sql(f"select sum(c) from '{url}'").fetchall()[0][0]
    elif library == "pyarrow.parquet":
        total = np.sum(module.read_table("lab@v1/t/a.parquet", columns=["c"], filesystem=files)[0])
    else:
        total = np.array(module.read_parquet(url, columns=["c"], storage_options=options)).sum()
    assert total == frame["c"].sum()
    assert there.contents.status().received_bytes < 0.12 * files.size(url)


def test_an_append_that_always_loses_gives_up(files, monkeypatch):
    files.pipe("lab/t/log", b"a")
    write, retry, attempts = _file_batch._Commit.write, _core.Txn._retry, []

    def lose(commit):
        attempts.append(rival := threading.Thread(
            target=commit.space.table("t").put, args=("log", b"%d" % len(attempts))))
        rival.start(), rival.join()
        assert len(attempts) <= 3
        write(commit)
    monkeypatch.setattr(_file_batch._Commit, "write", lose)
    # Starting near the limit saves a thousand pauses.
    monkeypatch.setattr(_file_batch, "_core", types.SimpleNamespace(Txn=types.SimpleNamespace(
        _retry=lambda attempt, reason: retry(999 if attempt == 1 else attempt, reason))))
    with pytest.raises(ms.Conflict), files.open("lab/t/log", "ab") as file:
        file.write(b"b")
