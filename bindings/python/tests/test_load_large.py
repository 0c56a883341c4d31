# SPDX-License-Identifier: Apache-2.0
"""Loads of several transactions, which take the shortcuts for sorted keys, equal a dictionary."""

import random
import shutil
import subprocess

import meshsync as ms
import pytest

SHAPES = {"short": str, "long tail": lambda n: f"{n % 3}{'-' * 12}{n}",
          "zero bytes": lambda n: "k" + "\0" * (n % 7) + "é" * (n % 2) + str(n // 14)}


@pytest.mark.parametrize("shape", SHAPES)
def test_loads_between_and_over_stored_rows(tmp_path, shape):
    chance, model = random.Random(1), {}
    with ms.open(tmp_path, network=False) as node:
        space = node.space("lab")
        table = space.table("t", {"n": "i8", "text": "str"})
        space.table("later")["k"] = 1
        for count in 40, 20_000, 9_000:
            keys = [SHAPES[shape](chance.randrange(40_000)) for _ in range(count)]
            texts = [None if n % 50 == 0 else "x" * (n % 30) for n in range(count)]
            table.load({"id": keys, "n": list(range(count)), "text": texts}, key="id",
                       duplicates="last")
            model |= {key: {"n": n, "text": texts[n]} for n, key in enumerate(keys)}
            for key in set(keys[:5]):
                del table[key], model[key]
        assert dict(table.items()) == model
    if shutil.which("meshnode") is not None:
        subprocess.run(["meshnode", "--dir", tmp_path, "verify", "lab"], capture_output=True,
                       check=True, timeout=120)


def test_a_transaction_finds_its_earlier_rows_in_any_order(space):
    table = space.table("t", {"a": "i8", "b": "i8"})
    with space.txn():
        for key in "bdf":
            table[key] = {"a": 1}
        table.load({"id": list("abcdefg"), "b": [2] * 7}, key="id", mode="update")
    assert dict(table.items()) == {key: {"a": 1 if key in "bdf" else None, "b": 2}
                                   for key in "abcdefg"}


def test_a_scan_by_column_equals_lookups(space):
    chance = random.Random(2)
    table = space.table("t", {"a": "i8", "b": "str"}, by_column=True)
    space.table("later")["k"] = 1
    keys = [f"k{n}" for n in range(400)]
    model = {key: {"a": chance.choice([None, 1, 2]), "b": chance.choice([None, "x"])}
             for key in keys}
    table.load([{"id": key, **row} for key, row in model.items()], key="id")
    before, past = space.snapshot(), dict(model)
    with space.txn():
        for key in chance.sample(keys, 60):
            table[key] = model[key] = {"a": None, "b": chance.choice([None, "y"])}
        for key in chance.sample(keys, 60):
            del table[key], model[key]
    assert list(table.items()) == sorted(model.items())
    assert {key: table[key] for key in model} == model
    assert dict(before["t"].items()) == past
