# SPDX-License-Identifier: Apache-2.0
"""Runs the guide "Semantic search at an offline site" with the real model."""

import shutil

import pytest
from test_docs import read_page
from test_files_guide import STEP, run_example

CHECK = """
import numpy as np
assert [key for key, _ in best + advice] == ["4711", "pump", "pump"], (best, advice)
assert remaining[0] == best[1] and {key for key, _ in remaining} == {"pump", "battery", "password"}
for key, distance in remaining:
    vector = embed(documents[key]["text"])
    cosine = vector @ question / np.linalg.norm(vector) / np.linalg.norm(question)
    assert abs(1 - cosine - distance) < 1e-4
"""


@pytest.mark.optional
def test_search_offline_and_erase(tmp_path):
    page = read_page("guides/queries.md").split("## Semantic search")[1]
    steps = STEP.findall(page)
    assert len(steps) == page.count("```python")
    publish, search = ("\n".join(text for part, text in steps if part in ("both", name))
                       for name in ("publish", "search"))
    run_example(publish, "torch transformers", tmp_path)
    # The second process can find the model only in its own replica.
    shutil.rmtree(tmp_path / "minilm")
    run_example(search + CHECK, "torch transformers", tmp_path, HF_HUB_OFFLINE="1",
                HF_HOME=str(tmp_path / "empty"))
