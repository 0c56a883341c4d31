# SPDX-License-Identifier: Apache-2.0
"""Runs examples/semantic_search.py with the real model."""

import shutil
from pathlib import Path

import pytest
from test_docs import ROOT
from test_files_guide import run_example

CHECK = """
import contextlib, io
with contextlib.redirect_stdout(io.StringIO()) as output:
    search()
best, advice, remaining = (dict(word.split("=") for word in line.split()[1:])
                           for line in output.getvalue().splitlines())
assert [*best][:2] == ["4711", "pump"] and [*advice] == [*best][1:], (best, advice)
assert remaining == advice and remaining.keys() == {"pump", "battery", "password"}
with ms.open("laptop", network=False) as laptop:
    embed = load_encoder(laptop.space("support"))
    question = embed(QUESTION)
    for key, _, text in DOCUMENTS:
        vector = embed(text)
        cosine = vector @ question / np.linalg.norm(vector) / np.linalg.norm(question)
        assert abs(1 - cosine - float(best[key])) < 1e-4
"""


@pytest.mark.optional
def test_search_offline_and_erase(tmp_path):
    program = Path(ROOT, "examples/semantic_search.py").read_text().split("if __name__")[0]
    run_example(program + "publish()", "torch transformers", tmp_path)
    # The second process can find the model only in its own replica.
    shutil.rmtree(tmp_path / "minilm")
    run_example(program + CHECK, "torch transformers", tmp_path, HF_HUB_OFFLINE="1",
                HF_HOME=str(tmp_path / "empty"))
