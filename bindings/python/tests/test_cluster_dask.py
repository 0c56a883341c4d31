# SPDX-License-Identifier: Apache-2.0
"""The workers of a real Dask cluster read a tag from their own replicas, or fail."""

import os
import re
import subprocess
import sys

import dask.dataframe as dd
import distributed
import pyarrow as pa
import pytest
from cluster_kit import (
    PUBLISHED,
    ROOT,
    every_type,
    exact,
    numbers,
    rows_of,
    s3_servers,
)

import meshsync as ms

pytest_plugins = ["cluster_kit"]


@pytest.fixture(scope="module")
def client():
    with distributed.LocalCluster(n_workers=2, threads_per_worker=2, host="127.0.0.1",
                                  dashboard_address=None, memory_limit=0,
                                  scheduler_kwargs={"dashboard_address": "127.0.0.1:0"}) as cluster:
        with distributed.Client(cluster, set_as_default=False) as connected:
            yield connected


@pytest.fixture
def replicas(space, tmp_path):
    """The space on an offline node for each worker, and the function that finds its folder."""
    with (ms.open(tmp_path / "0", network=False) as one,
          ms.open(tmp_path / "1", network=False) as two):
        yield ([node.join(space.invite(), name="renamed") for node in (one, two)],
               lambda: tmp_path / str(distributed.get_worker().name))


def rows(frame):
    return pa.Table.from_pandas(frame, preserve_index=False).to_pylist()


def on_worker(client, frame, worker):
    """Reads all ranges on one worker. Restricting compute() would place only its last task."""
    return rows(client.submit(lambda: frame.compute(scheduler="sync"), workers=[worker],
                              pure=False).result())


def test_every_cell_on_every_worker(space, replicas, exchange, client):
    table = every_type(space)
    expected = table.to_arrow().to_pylist()
    table.clear()
    exchange(space, *replicas[0])
    frame = table.to_dask(tag="v1", replica=replicas[1], rows=1)
    assert frame.npartitions == 3
    for worker in (0, 1):
        assert exact(on_worker(client, frame, worker)) == exact(expected)
    assert list(frame.dtypes) == list(frame.partitions[2].compute(scheduler=client).dtypes)
    assert rows(frame[["u8", "site"]].compute(scheduler=client)) == [
        {"u8": row["u8"], "site": row["site"]} for row in expected]
    assert frame.groupby("flag").i1.sum().compute(scheduler=client).to_dict() == {
        True: -128, False: 127}


def test_dask_reads_a_published_table(space, directory, client):
    every_type(space).publish(directory.url, tag="v1")
    frame = dd.read_parquet(directory.url, dtype_backend="pyarrow")
    assert exact(rows(frame.compute(scheduler=client))) == exact(PUBLISHED)


def test_results_return_from_replicas_that_meshnode_runs(tmp_path, client):
    address = f"127.0.0.1:{s3_servers.free_port()}"
    with ms.open(tmp_path / "hub", listen=address) as hub:
        space = hub.space("lab")
        for name in "01":
            with ms.open(tmp_path / name, network=False) as node:
                node.join(space.invite())
        table = numbers(space, "v1", 20_000, 3)
        frame = table.to_dask(tag="v1", rows=1500, timeout=120,
                              replica=lambda: tmp_path / str(distributed.get_worker().name))
        numbers(space, "v2", 20_000, 4)
        # The workers start to wait for the tag before their nodes run.
        writing = client.compute(frame.assign(x=frame.x * frame.id).to_parquet(
            tmp_path / "out", compute=False))
        nodes = [subprocess.Popen([os.environ["MESHNODE"], "-d", tmp_path / name, "run", "--listen",
                                   "127.0.0.1:0", "--peer", address]) for name in "01"]
        try:
            writing.result()
        finally:
            for node in nodes:
                node.terminate()
                node.wait()
        results = space.table("results", key={"id": "i8"})
        results.load(tmp_path / "out", inputs=[space.at("v1")["numbers"]])
        assert dict(results.items()) == {at: {"x": 3 * at} for at in range(20_000)}


def test_a_replica_that_lags_or_differs_is_an_error(space, replicas, exchange, client, tmp_path):
    (current, other), replica = replicas
    table = numbers(space, "v0", 100, 0)
    exchange(space, current, other)
    numbers(space, "v1", 100, 1)
    exchange(space, current)
    frame = table.to_dask(tag="v1", replica=replica, rows=40, timeout=0.2)
    assert on_worker(client, frame, 0) == rows_of(100, 1)
    with pytest.raises(ms.Timeout, match=f"replica {tmp_path}/1 .*has not received the tag"):
        on_worker(client, frame, 1)

    numbers(other, "v1", 100, 2)  # It has a tag of that name, but not the caller's.
    with pytest.raises(ms.Timeout, match="has not received the tag"):
        on_worker(client, table.to_dask(tag="v1", replica=replica, timeout=0), 1)

    before = table.to_dask(tag="v0", replica=replica, rows=40)
    space.erase("numbers", 99)
    after = table.to_dask(tag="v0", replica=replica, rows=40, timeout=0)
    with pytest.raises(ms.Timeout, match="has not received an erasure"):
        on_worker(client, after, 0)
    space.create_bundle(tmp_path / "erased", encrypt=False)
    current.node.apply_bundle(tmp_path / "erased", trust=True)
    assert on_worker(client, table.to_dask(tag="v0", replica=replica), 0) == rows_of(99, 0)
    with pytest.raises(ms.Conflict, match="differs from the caller's"):
        on_worker(client, before, 0)


def test_a_moved_tag_is_an_error_and_a_moved_alias_is_not(space):
    table = numbers(space, "v1", 10, 1)
    space.alias("prod", "v1")
    frame = table.to_dask(tag="prod")
    numbers(space, "v2", 10, 2)
    space.alias("prod", "v2")
    assert rows(frame.compute()) == rows_of(10, 1)
    space.untag("v1")
    numbers(space, "v1", 10, 3)
    with pytest.raises(ms.Conflict, match="given to other data"):
        frame.compute()


def test_a_worker_without_the_space(space, tmp_path):
    table = numbers(space, "v1", 10, 1)
    with pytest.raises(ms.NotFound, match="replica="):
        table.to_dask(tag="v1", replica=tmp_path / "missing").compute()
    with ms.open(tmp_path / "other", network=False) as node:
        numbers(node.space("lab"), "v1", 10, 1)
        with pytest.raises(ms.Timeout, match="has not joined"):
            table.to_dask(tag="v1", replica=lambda: ms.open(tmp_path / "other", network=False),
                          timeout=0).compute()


def test_types_do_not_depend_on_the_range(space, monkeypatch):
    space.table("empty", {"x": "i8"})
    loose = space.table("loose")
    loose.update({"a": {"x": 1}, "b": {"x": 2.5, "y": "text"}, b"\xff": {"z": True}})
    table = numbers(space, "v1", 3000, 1)
    assert exact(rows(loose.to_dask(tag="v1", rows=1).compute())) == exact(
        loose.to_arrow().to_pylist())
    assert rows(loose.to_dask(["y"], tag="v1", rows=2).compute()) == loose.to_arrow(
        ["y"]).to_pylist()
    empty = space.at("v1")["empty"].to_dask().compute()
    assert list(empty.columns) == ["key", "x"] and empty.empty
    monkeypatch.setattr(ms._dask, "_PARTITION_BYTES", 10_000)
    frame = table.to_dask(tag="v1")
    assert frame.npartitions > 1 and len(frame) == 3000
    assert rows(frame.compute()) == rows_of(3000, 1)


def test_workers_use_the_callers_merge_function(space, replicas, exchange, client):
    space.node.merge("sum")(lambda found: {"x": sum(row["x"] for row in found)})
    table = space.table("t", {"x": "i8"}, merge="sum")
    exchange(space, *replicas[0])
    table["a"], replicas[0][0].table("t")["a"] = {"x": 1}, {"x": 2}
    exchange(space, *replicas[0])
    space.tag("v1")
    exchange(space, *replicas[0])
    assert on_worker(client, table.to_dask(tag="v1", replica=replicas[1]), 1) == [
        {"key": "a", "x": 3}]


def test_the_guide(tmp_path, bucket):
    page = (ROOT / "docs/guides/integrations.md").read_text().split("\n## Spark, Dask")[1]
    program = "\n".join(re.findall(r"```python\n(.*?)```", page, re.DOTALL))
    assert "assert " in program
    subprocess.run([sys.executable, "-c", program.replace("s3://lake", bucket.url)], check=True,
                   cwd=tmp_path, timeout=300, env={**os.environ, "HOME": str(tmp_path)})


def test_a_locked_replica_names_the_remedy(space, tmp_path):
    ms.open(tmp_path / "locked", network=False, encrypt=True, secret="k" * 40,
            cost="minimal").close()
    frame = numbers(space, "v1", 3, 1).to_dask(tag="v1", replica=tmp_path / "locked")
    with pytest.raises(ms.SecretError, match="replica=lambda"):
        frame.compute(scheduler="sync")
