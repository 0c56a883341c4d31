# SPDX-License-Identifier: Apache-2.0
"""The tables in the kept store of each release read as their authors wrote them."""

import runpy
import tarfile
from pathlib import Path

import pytest

TESTS = Path(__file__).parents[3] / "tests"


@pytest.mark.optional
@pytest.mark.parametrize(("name", "needs"),
                         [("0.2", "numpy"), ("0.3", "numpy"), ("files-0.3", "fsspec"),
                          ("altered-0.3", "numpy"), ("bulk-0.4", "numpy"),
                          ("exact-0.5", "pyarrow")])
def test_a_kept_store(name, needs, tmp_path):
    pytest.importorskip(needs)
    with tarfile.open(TESTS / "vectors" / f"tables-{name}.tar.gz") as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(tmp_path)
    actions = runpy.run_path(str(TESTS / "compat" / "table_stores.py"))["ACTIONS"]
    actions["check_" + name.replace(".", "_").replace("-", "_")](tmp_path / "store")
