# SPDX-License-Identifier: Apache-2.0
"""OpenLineage and MLflow identify the rows of live, tagged and frozen tables of any space."""

import json
import os
from datetime import date
from decimal import Decimal

import pytest

import meshsync as ms

os.environ.update(MLFLOW_DISABLE_TELEMETRY="true", DO_NOT_TRACK="true",
                  MLFLOW_ALLOW_FILE_STORE="true")
pytest.importorskip("numpy")
COLUMNS = {"vector": "f4[2]", "half": "f2", "count": "u8", "day": "date", "price": "decimal(5,2)",
           "words": "list[str]"}
ROW = {"vector": [1, 2], "half": 0.5, "count": 2**64 - 1, "day": date(2026, 1, 2),
       "price": Decimal("1.50"), "words": ["a"]}


def inputs(space, *tables):
    """The input datasets of an event, as the client serializes them."""
    serde = pytest.importorskip("openlineage.client.serde").Serde
    from meshsync import openlineage

    class Client(list):
        emit = list.append

    events = Client()
    openlineage.emit(space, "train", tables, client=events)
    event = json.loads(serde.to_json(events[0]))
    assert event["job"]["namespace"] == f"meshsync://{space.name}"
    return event["inputs"]


@pytest.mark.optional
@pytest.mark.parametrize("key", [None, {"id": "i8"}])
def test_equal_rows_are_one_dataset_version(node, space, key):
    raw = node.space("raw")
    name = 7 if key else "a"
    for one in (space, raw):
        one.table("rows", COLUMNS, key=key)[name] = ROW
        one.tag("v1")
    table = raw.table("rows")
    space.at("v1").freeze("rows")  # The two spaces share this folder.
    live, *others = inputs(space, table, raw.at("v1")["rows"], raw.at("v1").freeze("rows"),
                           raw.at(raw.version)["rows"])
    assert others == [live] * 3 and (live["namespace"], live["name"]) == ("meshsync://raw", "rows")
    assert {one["name"]: one["type"] for one in live["facets"]["schema"]["fields"]} == {
        **(key or {}), **COLUMNS}
    assert inputs(space, space.table("rows")) == [{**live, "namespace": "meshsync://lab"}]
    raw.table("rows", {"added": int})[name] = {"added": 1}
    changed, tagged = inputs(space, table, raw.at("v1")["rows"])
    assert tagged == live and changed["facets"]["version"] != live["facets"]["version"]
    assert changed["facets"]["schema"]["fields"][-1]["name"] == "added"


@pytest.mark.optional
def test_plain_values_at_a_tag(space):
    space.table("scores")["a"] = 0.5
    space.tag("v1")
    live, tagged = inputs(space, space.table("scores"), space.at("v1")["scores"])
    assert live == tagged and list(live["facets"]) == ["version"]


@pytest.mark.optional
def test_mlflow_loads_the_version_that_it_recorded(space):
    pytest.importorskip("mlflow")
    from meshsync._mlflow import MeshDatasetSource

    table = space.table("rows", {"x": "f4[2]"})
    table["a"] = {"x": [1, 2]}
    space.tag("v1")
    space.alias("latest", "v1")
    records = [MeshDatasetSource._resolve(one).to_json() for one in (
        table, space.at("latest")["rows"], space.at("v1").freeze("rows"))]
    table["a"] = {"x": [3, 4]}
    space.tag("v2")
    space.alias("latest", "v2")
    ms.clean(os.path.join(space.node.path, "frozen"), keep=0)
    sources = [MeshDatasetSource.from_json(record) for record in records]
    assert [source.load()["x"].tolist() for source in sources] == [[[1, 2]]] * 3
    assert len({source.digest for source in sources}) == 1
    sources[1].version = "v2"
    with pytest.raises(ms.Invalid, match="but the run used"):
        sources[1].load()
