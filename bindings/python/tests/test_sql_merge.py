# SPDX-License-Identifier: Apache-2.0
"""'meshnode sql' says when it shows a value that a custom merge function would have changed."""

import json

from federated_kit import Sites
from test_load_keys import meshnode


def test_unmerged_conflicts_warn(tmp_path):
    with Sites(tmp_path, 2) as sites:
        sites.nodes[0].merge("first")(lambda rows: rows[0])
        for name, schema in (("typed", {"x": "i8"}), ("plain", None)):
            sites[0].table(name, schema, merge="first")["calm"] = {"x": 7}
            sites.sync()
            for site in (0, 1):
                sites[site].table(name)["k"] = {"x": site}
        sites.sync()
        folder, space = sites.nodes[0].path, sites[0].name
    for name in ("typed", "plain"):
        answer = meshnode(folder, "sql", space, f"SELECT sum(x) FROM {name}", "--format", "json")
        assert json.loads(answer.stdout)["rows"] in ([[7]], [[8]])
        assert b"custom merge function" in answer.stderr
        assert not meshnode(folder, "sql", space, f"SELECT x FROM {name} WHERE key = 'calm'").stderr
