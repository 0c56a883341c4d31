# SPDX-License-Identifier: Apache-2.0
"""'meshnode sql' fails on a key that needs a custom merge function, and reads all others."""

import subprocess

from federated_kit import Sites
from test_load_keys import meshnode


def test_unmerged_conflicts_fail(tmp_path):
    with Sites(tmp_path, 2) as sites:
        sites.nodes[0].merge("first")(lambda rows: rows[0])
        for name, schema in (("typed", {"x": "i8"}), ("plain", None)):
            sites[0].table(name, schema, merge="first")["z"] = {"x": 7}
            sites.sync()
            for site in (0, 1):
                sites[site].table(name)["k"] = {"x": site}
        sites.sync()
        folder, space = sites.nodes[0].path, sites[0].name
    for name in ("typed", "plain"):
        answer = subprocess.run(["meshnode", "-d", folder, "sql", space,
                                 f"SELECT sum(x) FROM {name}"], capture_output=True, text=True)
        assert answer.returncode != 0 and not answer.stdout
        assert f'key "k" of "{name}" has a conflict' in answer.stderr
        assert not meshnode(folder, "sql", space, f"SELECT x FROM {name} WHERE key = 'z'").stderr
