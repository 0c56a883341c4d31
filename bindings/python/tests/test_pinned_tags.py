# SPDX-License-Identifier: Apache-2.0
"""A table reads and freezes the same at a tag after compaction has pinned the tag."""

import os
import time

import meshsync as ms


def test_a_table_outlives_its_history(tmp_path):
    with ms.open(tmp_path / "node") as node:
        space = node.space("lab")
        delays = space.table("delays", {"minutes": "i4"})
        for n in range(20):
            delays[f"LH{n}"] = {"minutes": n}
        space.tag("v1")
        wider = space.table("delays", {"minutes": "i4", "gate": "i4"})
        for n in range(10, 30):
            wider[f"LH{n}"] = {"minutes": -n, "gate": 1}
        del wider["LH0"]

        def read(folder):
            with space.at("v1") as snapshot:
                frozen = snapshot.freeze("delays", tmp_path / folder)
                return dict(snapshot["delays"].items()), frozen.digest

        before = read("before")
        assert before[0] == {f"LH{n}": {"minutes": n} for n in range(20)}
        assert space.compact().changes >= 11
        assert read("after") == before


def test_an_erasure_that_delays_a_tag_is_not_reported_as_a_full_disk(tmp_path, caplog):
    keys = [f"{n:06}" for n in range(6000)]
    with ms.open(tmp_path / "hub", listen="127.0.0.1:0") as hub, ms.open(tmp_path / "edge") as edge:
        space = hub.space("lab")
        space.table("rows").load({"id": keys, "text": [key * 20 for key in keys]}, "id")
        space.tag("v1")
        space.erase("rows", *keys[::2])
        space.compact(keep=0)
        assert len(edge.join(space.invite(), wait=120).at("v1")["rows"]) == 3000
    assert "cannot store" not in caplog.text


def test_a_tag_that_does_not_fit_is_reported_and_fetched_later(tmp_path, caplog):
    with ms.open(tmp_path / "hub", listen="127.0.0.1:0") as hub:
        space = hub.space("lab")
        blobs = space.table("blobs")
        blobs.update({str(n): os.urandom(20000) for n in range(150)})
        space.tag("v1")
        blobs.update({str(n): b"" for n in range(150)})
        space.compact()
        with ms.open(tmp_path / "edge", store_bytes_max="2MiB") as edge:
            edge.join(space.invite())
            deadline = time.monotonic() + 30
            while "cannot store the data of a tag" not in caplog.text:
                assert time.monotonic() < deadline
                time.sleep(0.05)
        with ms.open(tmp_path / "edge") as edge:
            edge.space("lab").wait(space.version, timeout=30)
            assert len(edge.space("lab").at("v1")["blobs"]) == 150
