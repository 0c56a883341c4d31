# SPDX-License-Identifier: Apache-2.0
"""Checks that bench_rules works, on a small store in place of the flights that it measures."""

import json
import math
import subprocess
import sys
import tempfile

import meshsync as ms

RULES = {"properties": {"a": {"minimum": 0}}}
ROWS = list(range(5000))

with tempfile.TemporaryDirectory() as folder:
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        for name in ("plain", "ruled"):
            space.table(name).load(dict.fromkeys(["id", *"abcdefgh"], ROWS), key="id")
        space.set_rules("ruled", RULES)
    figures = subprocess.check_output([sys.argv[1], folder, json.dumps(RULES)]).split()
    assert len(figures) == 4 and all(0 < float(figure) < math.inf for figure in figures), figures
