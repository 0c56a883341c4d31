# SPDX-License-Identifier: Apache-2.0
"""Runs the examples of the guide "Datasets and models", two of them with a real model."""

import functools
import importlib.util
import os
import re
import subprocess
import sys

import pytest
from test_docs import ROOT, read_page

# The check of the last release's manual runs this file on that manual, whose page has another name.
PAGE = read_page(next(name for name in ("guides/datasets-and-models.md", "guides/files.md")
                      if os.path.exists(os.path.join(ROOT, "docs", name))))
STEP = re.compile(r"<!-- step: (\w+) -->\n```python\n(.*?)```", re.DOTALL)
BLOCKS = STEP.findall(PAGE)
MODEL = "sentence-transformers/all-MiniLM-L6-v2"
# The client overflows with a timeout of years, and no example may take longer anyway.
HUB_SECONDS = min(int(os.environ.get("HF_HUB_ETAG_TIMEOUT", "10")), 300)
# The packages that each example needs, and the code that checks its outcome.
EXAMPLES = {
    "model": ("torch transformers", """
import torch
def embed(model, tokenizer):
    texts = ["A cat sleeps.", "The kitten is asleep.", "Interest rates rose."]
    return torch.cat([model(**tokenizer(text, return_tensors="pt"))[0].mean(1) for text in texts])
name = "sentence-transformers/all-MiniLM-L6-v2"
found = embed(model, tokenizer)
assert found.equal(embed(AutoModel.from_pretrained(name), AutoTokenizer.from_pretrained(name)))
_, similar, unrelated = torch.cosine_similarity(found[:1], found)
assert similar > 0.6 > 0.3 > unrelated and path.startswith(cluster.node.path)
assert cluster.contents.status().received_bytes > 30e6
"""),
    "cache": ("torch transformers", """
import os
assert os.path.islink(f"offline-hub/{snapshot}/model.safetensors")
cache = files.checkout(exclude="CACHEDIR.TAG")  # The example does not fetch this file.
whole = AutoModel.from_pretrained(name, cache_dir=cache, local_files_only=True)
for model in from_folder, from_checkout, whole:
    assert all(a.equal(b) for a, b in zip(model.parameters(), original.parameters(), strict=True))
"""),
    "versions": ("", "assert received < 500_000\n"
                     "assert cluster.files('runs').read('a/weights.bin') == weights"),
    "images": ("torch PIL", "assert pixels.shape == (32, 32, 32, 3) and len(set(labels)) > 1\n"
                            "assert (state['epoch'], state['step']) == (1, 8)"),
    "parquet": ("pandas pyarrow fsspec", """
size = lab.files("tables").info("events.parquet").size
assert column.equals(frame[["c"]]) and cluster.contents.status().received_bytes < size / 4
"""),
    "rules": ("", "assert lab.contents.info(lab.table('clips')['monday.mp4']).complete"),
}
if "folder" in dict(BLOCKS):
    EXAMPLES["folder"] = ("", "assert cluster.files('results').read('report.txt') == b'done'")
else:  # Only the last release's page has these examples too.
    del EXAMPLES["parquet"], EXAMPLES["rules"]


@functools.cache
def hub_problem() -> str:
    """Why the model cannot be downloaded, or ""."""
    hub = importlib.import_module("huggingface_hub")
    try:
        hub.get_hf_file_metadata(hub.hf_hub_url(MODEL, "config.json"),
                                 timeout=HUB_SECONDS)
    except OSError as error:  # Includes HTTP errors and the offline mode.
        return repr(error)
    return ""


def test_every_example_is_run():
    assert len(BLOCKS) == PAGE.count("```python") and dict(BLOCKS).keys() == {"sites", *EXAMPLES}


def run_example(program, needs, folder, **variables):
    if missing := [one for one in needs.split() if importlib.util.find_spec(one) is None]:
        pytest.skip(f"needs {', '.join(missing)}")
    if MODEL in program and hub_problem():
        pytest.skip(f"the Hugging Face hub is unreachable here: {hub_problem()}")
    env = {"HF_HOME": os.path.expanduser("~/.cache/huggingface"), **os.environ, **variables,
           "HOME": str(folder), "HF_HUB_DISABLE_TELEMETRY": "1", "OMP_NUM_THREADS": "1",
           "HF_HUB_ETAG_TIMEOUT": str(HUB_SECONDS)}
    subprocess.run([sys.executable, "-c", program], cwd=folder, env=env, timeout=300, check=True)


@pytest.mark.optional
@pytest.mark.parametrize("name", EXAMPLES)
def test_example(name, tmp_path):
    needs, check = EXAMPLES[name]
    program = "\n".join(text for part, text in BLOCKS if part in ("sites", name)) + check
    run_example(program, needs, tmp_path)
