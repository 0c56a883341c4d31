# SPDX-License-Identifier: Apache-2.0
"""A table reads and freezes the same at a tag after compaction has pinned the tag."""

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
