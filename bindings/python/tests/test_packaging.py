# SPDX-License-Identifier: Apache-2.0
"""A wheel gets the licence of each bundled library, and is not built if one is unknown. Its
meshnode comes with drivers."""

import runpy
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import meshsync as ms

SCRIPT = runpy.run_path(str(Path(__file__).parents[3] / "mk" / "wheel_licenses.py"))


@pytest.fixture
def tree(tmp_path):
    if not shutil.which("/usr/bin/dpkg-query"):
        pytest.skip("licences are taken from Debian's packages")
    (tmp_path / "p.libs").mkdir()
    (tmp_path / "p-1.dist-info").mkdir()
    (tmp_path / "p-1.dist-info" / "METADATA").write_text("License-File: LICENSE\n\ntext\n")
    return tmp_path


def test_a_bundled_library_gets_its_licence(tree, monkeypatch):
    monkeypatch.setenv("PATH", "/usr/bin")
    libc, = (name for name in SCRIPT["linked_libraries"]([ms._core.__file__])
             if name.startswith("libc.so"))
    (tree / "p.libs" / libc.replace(".so", "-0123abcd.so")).touch()
    SCRIPT["add_licenses"](tree, [ms._core.__file__])
    info = tree / "p-1.dist-info"
    assert (info / "METADATA").read_text() == (
        "License-File: LICENSE\nLicense-File: bundled/libc.txt\n\ntext\n")
    assert "GNU LESSER GENERAL PUBLIC LICENSE" in (info / "licenses/bundled/libc.txt").read_text()


def test_a_library_without_a_licence_fails_the_build(tree, monkeypatch):
    monkeypatch.setenv("PATH", "/usr/bin")
    library = tree / "p.libs" / "libother-0123abcd.so.1"
    library.touch()
    with pytest.raises(SystemExit, match="licence of libother"):
        SCRIPT["add_licenses"](tree, [ms._core.__file__])
    with pytest.raises(SystemExit, match="Debian package"):
        SCRIPT["license_text"](library)


def test_meshnode_runs_the_drivers_of_triggers(tmp_path):
    (tmp_path / "conf").write_text(
        "[source tick]\ndriver = schedule\nspace = s\nevery = 1h\n"
        f"[sink run]\ndriver = exec\nspace = s\ncommand = {sys.executable}\n")
    subprocess.run(["meshnode", "config", "check", tmp_path / "conf"], check=True)
