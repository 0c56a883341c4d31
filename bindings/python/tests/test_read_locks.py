# SPDX-License-Identifier: Apache-2.0
"""Loading a file or reading a bundle keeps the program's POSIX locks on it."""

import contextlib
import fcntl
import gzip

import pytest
from test_local_program import is_locked

import meshsync as ms


@pytest.fixture
def lab(tmp_path):
    with ms.open(tmp_path / "node", network=False) as node:
        yield node.space("lab")


@contextlib.contextmanager
def stays_locked(path):
    with open(path, "rb") as file:
        fcntl.lockf(file, fcntl.LOCK_SH)
        yield
        assert is_locked(file)


@pytest.mark.parametrize("pack", [bytes, gzip.compress])
def test_csv(lab, tmp_path, pack):
    rows = {f"k{n}": f"v{n}" * 3000 for n in range(150)}  # More than one read.
    path = tmp_path / "rows.csv"
    path.write_bytes(pack("\n".join(map(",".join, [("k", "v"), *rows.items()])).encode()))
    with stays_locked(path):
        lab.table("t").load(path, key="k")
    assert {key: row["v"] for key, row in lab.table("t").items()} == rows


@pytest.mark.optional
def test_parquet(lab, tmp_path):
    path = tmp_path / "set/rows.parquet"
    path.parent.mkdir()
    rows = pytest.importorskip("pyarrow").table({"k": ["a"], "v": [1]})
    pytest.importorskip("pyarrow.parquet").write_table(rows, path)
    for name, source in ("file", path), ("folder", path.parent):
        with stays_locked(path):
            lab.table(name).load(source, key="k")
        assert lab.table(name)["a"]["v"] == 1


def test_bundle(lab, tmp_path):
    lab.table("t")["a"] = 1
    lab.create_bundle(tmp_path / "first")
    with stays_locked(tmp_path / "first"):
        lab.create_bundle(tmp_path / "second", since=tmp_path / "first")
        lab.node.apply_bundle(tmp_path / "first")
