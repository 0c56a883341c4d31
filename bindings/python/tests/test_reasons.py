# SPDX-License-Identifier: Apache-2.0
"""Each failure of a call has its reason, also in a client of another process's node."""

import pickle
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

import meshsync as ms
from meshsync import Reason

HEADER = Path(__file__).parents[3] / "include/meshsync/status.h"


@contextmanager
def because(reason):
    with pytest.raises(ms.Error) as caught:
        yield
    assert caught.value.reason is reason, caught.value
    assert pickle.loads(pickle.dumps(caught.value)).reason is reason


@pytest.fixture(params=["owner", "client"])
def lab(request, tmp_path):
    with ms.open(tmp_path / "node", network=False, share=True) as owner:
        space = owner.space("lab")
        if request.param == "owner":
            yield space
            return
        with ms.open(tmp_path / "node", client=True) as client:
            yield client.space("lab")


def test_the_reasons_are_those_of_the_header():
    listed = re.findall(r"MESHSYNC_REASON_(\w+) = (\d+)", HEADER.read_text())
    assert {one.name: one.value for one in Reason} == {name: int(n) for name, n in listed}


def test_refusals_of_the_writer(lab):
    table = lab.table("t")
    table.update({"a": 1, "b": 2, "c": 3})
    with because(Reason.STALE_READ), lab.txn():
        value = table["a"]
        with ThreadPoolExecutor(1) as other:
            other.submit(table.update, {"a": 5}).result()
        table["a"] = value + 1
    lab.set_policy("t", guard_keys=1, guard_percent=1)
    with because(Reason.DELETE_GUARD), lab.txn():
        del table["a"], table["b"], table["c"]
    with because(Reason.NONE):
        table["absent"]


def test_limits(space):
    table = space.table("t")
    with because(Reason.VALUE_TOO_LARGE):
        table["a"] = bytes(64 << 20)
    with because(Reason.TXN_FULL), space.txn():
        for key in range(1000):
            table[str(key)] = bytes(1 << 19)


def test_rules(lab):
    table = lab.table("t", {"x": "f8"})
    lab.set_rules("t", {"properties": {"x": {"type": "number", "minimum": 0, "x-finite": True}}})
    with because(Reason.RULES_BROKEN):
        table["a"] = {"x": -1.0}
    with because(Reason.RULES_BROKEN):
        table.load([{"key": "a", "x": -1.0}])
    with because(Reason.NOT_A_NUMBER):
        table["a"] = {"x": float("nan")}


def test_loads(space, tmp_path):
    table = space.table("t", {"n": "u1"})
    for text, reason in (("256", Reason.OUT_OF_RANGE), ("many", Reason.MISFIT)):
        (tmp_path / "t.csv").write_text(f"key,n\na,{text}\n")
        with because(reason):
            table.load(tmp_path / "t.csv")
    with because(Reason.OUT_OF_RANGE):
        table.load([{"key": "a", "n": 256}])
    with because(Reason.MISFIT):
        table.load([{"key": "a", "n": 1.5}])
    with because(Reason.NO_KEY_COLUMN):
        table.load({"n": [1]})


def test_queries(space):
    table = space.table("t", {"v": "f4[2]"})
    table["a"] = {"v": [1, 2]}
    with because(Reason.NO_COLUMN):
        table.find(other=1)
    with because(Reason.VECTOR_LENGTH):
        table.nearest("v", [1, 2, 3])


def test_a_missing_table_in_a_transaction(space):
    with pytest.raises(ms.WrongState, match="commits by itself"), space.txn():
        space.create_table("new", [{"key": "a", "n": 1}])
