# SPDX-License-Identifier: Apache-2.0
"""backup() and restore() refuse an s3:// URL, and name the command that takes one."""

from pathlib import Path

import pytest

import meshsync


@pytest.mark.parametrize("url", ["s3://bucket/name", Path("s3://bucket/name")])
def test_a_url_is_not_taken_for_a_path(tmp_path, monkeypatch, url):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "s3:/bucket").mkdir(parents=True)
    with meshsync.open(tmp_path / "node") as node:
        with pytest.raises(ValueError, match="meshnode -d FOLDER backup URL"):
            node.backup(url)
    with pytest.raises(ValueError, match="meshnode -d FOLDER restore URL"):
        meshsync.restore(url, tmp_path / "new")
    assert not list((tmp_path / "s3:/bucket").iterdir())
