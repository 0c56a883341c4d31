# SPDX-License-Identifier: Apache-2.0
"""The makefiles recompile exactly the objects that a change affects, and no warning escapes the
checks through an object that another goal has built."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
LIBRARY = "build/libmeshsync.a"


def write(path, more=""):
    name = Path(path).stem
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(f"int {name}(void);\nint {name}(void) {{ return 0; }}\n{more}\n")


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    """The real makefiles around a library of three functions."""
    tree = tmp_path / "a checkout"
    for name in ("mk", "include"):
        shutil.copytree(ROOT / name, tree / name)
    shutil.copy(ROOT / "Makefile", tree)
    monkeypatch.chdir(tree)
    monkeypatch.setenv("CCACHE_DIR", str(tmp_path / "cache"))
    for name in ("CCACHE", "CCACHE_DISABLE", "V", "WERROR"):
        monkeypatch.delenv(name, raising=False)
    for path in ("lib/data/log/first.c", "lib/data/log/second.c", "lib/network/net/third.c"):
        write(path)


def make(*words):
    return subprocess.run(["make", LIBRARY, *words], capture_output=True, text=True)


def compiled(*words):
    done = make(*words)
    assert done.returncode == 0, done.stderr
    return re.findall(r"CC +lib/\w+/(\w+)/", done.stdout)


def test_a_layer_cannot_include_a_higher_one():
    Path("lib/network/net/net.h").touch()
    for header in ("net/net.h", "network/net/net.h"):
        write("lib/data/log/first.c", f'#include "{header}"')
        done = make()
        assert done.returncode != 0 and f"{header}: No such file" in done.stderr


def test_only_a_changed_folder_is_recompiled():
    Path("lib/data/log/log.h").touch()
    write("lib/network/net/third.c", '#include "log/log.h"')
    assert compiled() == ["log", "net"]
    assert compiled("WERROR=1") == compiled("CCACHE=") == compiled("PREFIX=/opt") == []
    write("lib/data/log/first.c")
    assert compiled() == ["log"]
    Path("lib/data/log/log.h").touch()
    assert compiled() == ["net"]
    assert compiled("CPPFLAGS=-DNAME='\"a, b\"'") == ["log", "net"]
    assert compiled("CPPFLAGS=-DNAME='\"a, b\"'") == []


def test_a_moved_file_leaves_its_old_unit():
    compiled()
    os.rename("lib/data/log/second.c", "lib/network/net/second.c")
    assert compiled() == ["log", "net"]
    assert subprocess.check_output(["nm", LIBRARY], text=True).count(" T second") == 1


def test_a_separate_file_is_added_and_deleted():
    compiled()
    write("lib/foundation/base/fourth.c")
    os.utime("lib/foundation/base/fourth.c", (1, 1))
    assert compiled() == ["base"]
    os.remove("lib/foundation/base/fourth.c")
    assert compiled() == []
    assert "fourth" not in subprocess.check_output(["nm", LIBRARY], text=True)


def test_a_deleted_header_fails_the_build():
    Path("lib/data/log/log.h").touch()
    write("lib/network/net/third.c", '#include "log/log.h"')
    compiled()
    os.remove("lib/data/log/log.h")
    assert "log/log.h" in make().stderr


def test_a_killed_build_leaves_no_empty_object():
    Path("killer").write_text('while [ "$1" != -o ]; do shift; done; : >"$2"; kill -9 0')
    killed = subprocess.run(["make", LIBRARY, "CCACHE=sh killer"], start_new_session=True)
    assert killed.returncode == -9
    assert compiled() == ["log", "net"]


def test_a_prefix_with_a_space_is_refused(tmp_path):
    assert "PREFIX contains a space" in make("install-lib", f"PREFIX={tmp_path}/a b").stderr


def test_an_earlier_warning_fails_the_checks():
    write("lib/data/log/second.c", "#define UNUSED 1")
    assert compiled() == ["log", "net"]
    for _ in range(2):
        done = make("WERROR=1")
        assert done.returncode != 0 and "lib/data/log/second.c:3" in done.stderr
    write("lib/data/log/second.c")
    assert compiled("WERROR=1") == ["log"]
    assert compiled("WERROR=1") == []


def test_steps_are_counted_in_redirected_output():
    with open("Makefile", "a") as file:
        file.write(f"counted:\n\t@+$(call build,{LIBRARY})\n")
    output = subprocess.check_output(["make", "counted"], text=True)
    assert sorted(re.findall(r"\[(\d+/\d+)\]", output)) == ["1/3", "2/3", "3/3"]


@pytest.mark.skipif(not shutil.which("ccache"), reason="ccache is not installed")
def test_a_second_checkout_uses_the_compiler_cache(monkeypatch):
    shutil.copytree(".", "../second")
    compiled()
    monkeypatch.chdir("../second")
    compiled()
    statistics = subprocess.check_output(["ccache", "--print-stats"], text=True)
    assert sum(map(int, re.findall(r"_cache_hit\s+(\d+)", statistics))) == 2


def test_an_unusable_compiler_cache_is_ignored(monkeypatch):
    monkeypatch.setenv("CCACHE_DIR", "/dev/null/cache")
    assert compiled() == ["log", "net"]
