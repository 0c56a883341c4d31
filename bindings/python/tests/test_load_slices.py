# SPDX-License-Identifier: Apache-2.0
"""A pandas frame is loaded exactly, wherever its slices begin and end."""

import meshsync as ms
import pytest

pd = pytest.importorskip("pandas")

ROWS = 10


@pytest.fixture(autouse=True)
def short_slices(monkeypatch):
    monkeypatch.setattr("meshsync._load._SLICE_ROWS", 4)


@pytest.mark.parametrize("indexed", [False, True])
def test_each_kind_of_column_stays_with_its_key(space, indexed):
    columns = {
        "id": [f"k{i}" for i in range(ROWS)],
        "ascii": ["x" * i for i in range(ROWS)],
        "accented": ["é" * (i // 5) for i in range(ROWS)],
        "gaps": [None if i == 9 else str(i) for i in range(ROWS)],
        "count": [i - 2**62 for i in range(ROWS)],
        "real": [None if i == 5 else i / 3 for i in range(ROWS)],
        "flag": [i % 3 == 0 for i in range(ROWS)]}
    frame = pd.DataFrame(columns).astype({"ascii": object, "accented": object}).iloc[::-1]
    table = space.table("t")
    assert table.load(frame.set_index("id") if indexed else frame, key="id") == ROWS
    for at, key in enumerate(columns.pop("id")):
        assert dict(table[key]) == {name: values[at] for name, values in columns.items()}


def test_a_number_in_the_last_slice_of_strings_is_refused(space):
    frame = pd.DataFrame({"id": range(ROWS), "name": [*"abcdefghi", 7]})
    table = space.table("t")
    with pytest.raises(ms.WrongType, match="row 9, column 'name'"):
        table.load(frame, key="id")
    assert len(table) == 0


@pytest.mark.parametrize("indexed", [False, True])
@pytest.mark.parametrize("schema", [None, {"text": "json", "late": "str", "empty": "str"}])
def test_arrow_strings_in_pandas(space, monkeypatch, indexed, schema):
    pd = pytest.importorskip("pandas")
    pytest.importorskip("pyarrow")
    monkeypatch.setattr("meshsync._load._SLICE_ROWS", 5)
    rows = {f"ü{at:03}": {"text": None if at % 7 == 6 else "日a" * (at % 4),
                          "late": "x" if at > 20 else None, "empty": ""} for at in range(40)}
    frame = pd.DataFrame([{"id": key, **row} for key, row in rows.items()], dtype="string[pyarrow]")
    frame = pd.concat([frame[:3], frame[3:19], frame[19:]])  # Slices then span chunks.
    table = space.table("t", schema=schema)
    table.load(frame.set_index("id") if indexed else frame, key="id")
    assert dict(table) == rows
