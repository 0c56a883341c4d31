# SPDX-License-Identifier: Apache-2.0
"""A shared folder can be copied, resists a read-only mount, and works on a full disk."""

import os
import shutil
import subprocess
import sys
import textwrap

import meshsync as ms
import pytest


def test_an_open_or_crashed_folder_can_be_copied(tmp_path, run):
    run("""
        import os, shutil, sys, meshsync as ms
        node = ms.open(sys.argv[1] + "/crashed", network=False)
        node.space("lab").table("t")["a"] = 1
        shutil.copytree(node.path, sys.argv[1] + "/open")
        os._exit(0)""", tmp_path)
    shutil.copytree(tmp_path / "crashed", tmp_path / "later")
    for name in "open", "later":
        with ms.open(tmp_path / name, network=False) as node:
            assert node.space("lab").table("t")["a"] == 1


def test_a_copy_does_not_lead_to_the_owner_of_the_original(node, tmp_path):
    node.space("lab").table("t")["a"] = 1
    shutil.copytree(node.path, tmp_path / "copy")
    with pytest.raises(ms.Refused, match="no process owns"):
        ms.open(tmp_path / "copy", client=True, busy_wait_ms=0)


def run_with_own_mounts(program, folder):
    """Run a program whose mounts no other process sees, and which end with it."""
    unshare = ["unshare", "--mount", *(["--map-root-user"] if os.geteuid() else [])]
    # The tests of the wheel have no system directories in PATH.
    env = {**os.environ, "PATH": os.environ["PATH"] + os.pathsep + os.defpath,
           "PYTHONPATH": os.pathsep.join(map(os.path.abspath, sys.path))}
    if not shutil.which("unshare", path=env["PATH"]):
        pytest.skip("needs unshare")
    if subprocess.run([*unshare, "mount", "-t", "tmpfs", "none", folder], capture_output=True,
                      env=env).returncode:
        pytest.skip("not permitted here: a mount namespace")
    prelude = textwrap.dedent("""
        import contextlib, os, subprocess, sys, meshsync as ms, pytest
        os.chdir(sys.argv[1])
        def mount(*words):
            os.makedirs(words[-1], exist_ok=True)
            subprocess.run(["mount", *words], check=True)""")
    done = subprocess.run([*unshare, sys.executable, "-c", prelude + textwrap.dedent(program),
                           folder], capture_output=True, text=True, timeout=120, env=env)
    assert done.returncode == 0, done.stderr


def test_a_read_only_mount_allows_no_client(space, tmp_path):
    space.table("t")["a"] = 1
    run_with_own_mounts("""
        mount("--bind", "node", "view")
        mount("-o", "remount,ro,bind", "view")
        with pytest.raises(ms.Error, match="mounted read-only"):
            ms.open("view", client=True)
        assert ms.open("view", read_only=True).space("lab").table("t")["a"] == 1
        ms.open("node", client=True).space("lab").table("t")["b"] = 2""", tmp_path)
    assert dict(space.table("t")) == {"a": 1, "b": 2}


@pytest.mark.parametrize("share, reached", [(True, False), ("containers", True)])
def test_a_client_in_another_network_namespace(tmp_path, share, reached):
    run_with_own_mounts(f"""
        table = ms.open("node", share={share!r}, network=False).space("lab").table("t")
        client = subprocess.run(
            ["unshare", "--net", sys.executable, "-c", "import meshsync as ms; ms.open('node', "
             "client=True, busy_wait_ms=0).space('lab').table('t')['a'] = 1"],
            capture_output=True, text=True)
        assert ("a" in table) is {reached}, client.stderr
        assert ("network namespace" in client.stderr) is not {reached}
        if not {reached}:
            with pytest.raises(ms.WrongState, match="not with containers"):
                ms.open("node", share="containers", network=False)""", tmp_path)


def test_sharing_on_a_full_disk(tmp_path):
    run_with_own_mounts("""
        mount("-t", "tmpfs", "-o", "size=32m,nr_inodes=40", "none", "disk")
        owners = [ms.open(f"disk/{name}", share=False, network=False) for name in "ab"]
        for owner in owners:
            owner.space("lab").table("t")["a"] = 1

        with open("disk/blocks", "wb", buffering=0) as file, pytest.raises(OSError):
            while True:
                file.write(bytes(1 << 16))
        ms.open("disk/a", share=True, network=False)
        assert os.path.getsize("disk/a/commit.address") == 0
        assert ms.open("disk/a", client=True).owner()["pid"] == os.getpid()

        with pytest.raises(OSError):
            for number in range(40):
                open(f"disk/{number}", "w").close()
        ms.open("disk/b", share=True, network=False)
        with pytest.raises(ms.Refused, match="does not share"):
            ms.open("disk/b", client=True, busy_wait_ms=0)
        for name in set(os.listdir("disk")) - {"a", "b"}:
            os.remove(f"disk/{name}")
        for name, owner in zip("ab", owners):
            client = ms.open(f"disk/{name}", client=True, busy_wait_ms=60_000)
            client.space("lab").table("t")["b"] = 2
            assert owner.space("lab").table("t")["b"] == 2""", tmp_path)
