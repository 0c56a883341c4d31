#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a wheel of 'make wheels' is complete, and works with glibc 2.28 and the oldest Python
that it allows: in a chroot for x86_64, and in a virtual machine for aarch64.
usage: test_wheels.py x86_64|aarch64"""

import json
import os
import shutil
import sys
import zipfile
from pathlib import Path

from tools import BUILD, arm, need_root, run, support


def check_contents(checks: support.Checks, wheel: Path, platform: str) -> None:
    verdict = " ".join(run(BUILD / platform / "venv-tools/bin/auditwheel", "show", wheel).split())
    checks.that(f'consistent with the following platform tag: "{platform}"' in verdict,
                "auditwheel accepts the wheel", verdict)
    with zipfile.ZipFile(wheel) as archive:
        files = [Path(name) for name in archive.namelist() if not name.endswith("/")]
        bill, = (json.loads(archive.read(str(one))) for one in files if one.parent.name == "sboms")
    checks.equal({one.name for one in files if one.name.startswith("meshnode")},
                 {"meshnode", "meshnode-exec", "meshnode-pulsar", "meshnode-s3",
                  "meshnode-schedule"}, "programs")
    libraries = sorted(one.name.rpartition("-")[0] for one in files if one.parent.suffix == ".libs")
    checks.equal(sorted(one.stem for one in files if one.parent.name == "bundled"), libraries,
                 "each library has a licence")
    checks.equal(len(bill["components"]), len(libraries), "the bill of materials is complete")


def install_system(root: Path, machine: str, python: str) -> None:
    platform = "linux-" + machine.removeprefix("x86_")
    run("micromamba", "create", "-y", "--no-pyc", "-p", root / "python", "--platform", platform,
        "--override-channels", "-c", "conda-forge", f"python={python}", "pip",
        f"sysroot_{platform}=2.28", env={**os.environ, "CONDA_OVERRIDE_GLIBC": "2.28"})
    glibc = root / f"python/{machine}-conda-linux-gnu"
    shutil.copytree(glibc / "sysroot/lib64", root / "lib64", symlinks=True,
                    ignore=shutil.ignore_patterns("*.a", "gconv", "locale"))
    shutil.rmtree(glibc)
    (root / "lib").symlink_to("lib64")
    for name in ("dev", "proc", "tmp", "user"):
        (root / name).mkdir()


def test(checks: support.Checks) -> None:
    machine = sys.argv[1]
    platform = f"manylinux_2_28_{machine}"
    wheel, = BUILD.glob(f"wheels/*{platform}*.whl")
    print(f"{wheel.name} has {wheel.stat().st_size} bytes")
    check_contents(checks, wheel, platform)
    with support.Place("wheel") as place:
        root = Path(place.folder)
        install_system(root, machine, wheel.name.split("-")[2].replace("cp3", "3."))
        for file in (wheel, Path(__file__).with_name("wheel_user.py")):
            shutil.copy(file, root / "user")
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=hub",
            "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", root / "user/tls.key",
            "-out", root / "user/tls.crt")
        command = "/python/bin/python /user/wheel_user.py"
        if machine == "aarch64":
            arm.boot(root, command)
        else:
            print(run("unshare", "--net", "--pid", "--kill-child", f"--mount-proc={root}/proc",
                      "sh", "-ec", "ip link set lo up; for one in dev/null dev/urandom; do "
                      f"touch $one; mount --bind /$one $one; done; chroot . {command}",
                      cwd=root, env={"PATH": os.environ["PATH"]}))


if __name__ == "__main__":
    need_root()
    support.main(test)
