#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that the Debian packages pass lintian and install on a minimal Debian 12, and that the
service works when that system boots in a virtual machine without a network."""

import os
import re
import shutil
from pathlib import Path

from tools import BUILD, DOWNLOADS, ROOT, attempt, need_root, run, support

TEST_UNIT = """[Unit]
Wants=multi-user.target
After=multi-user.target
SuccessAction=reboot-immediate
FailureAction=reboot-immediate
[Service]
Type=oneshot
ExecStart=/bin/sh -c 'bash /opt/under_systemd.sh >/dev/ttyS1 2>&1'
"""


def inside(root, script):
    return run("unshare", "--pid", "--kill-child", "--root", root, "--mount-proc", "sh", "-ec",
               script, env={**os.environ, "DEBIAN_FRONTEND": "noninteractive", "LC_ALL": "C",
                            "PATH": "/usr/sbin:/usr/bin", "TMPDIR": "/tmp"})


def base_system():
    """Returns an archive of a minimal system with a kernel that needs no initial RAM disk."""
    archive = DOWNLOADS / "bookworm.tar"
    if not archive.exists():
        DOWNLOADS.mkdir(parents=True, exist_ok=True)
        partial = DOWNLOADS / "partial.tar"
        kernel = ('cd /tmp && apt-get download $(apt-cache depends linux-image-cloud-amd64 | '
                  'sed -n "s/.*Depends: //p") && dpkg-deb --fsys-tarfile *.deb | tar -xC / ./boot')
        run("unshare", "--mount", "mmdebstrap", "--variant=apt", "--include=systemd-sysv,acl",
            "--dpkgopt=force-unsafe-io", f"--customize-hook=chroot \"$1\" sh -c '{kernel}'",
            "bookworm", partial)
        partial.rename(archive)
    return archive


def install(checks, root):
    apt = "apt-get install -y --no-install-recommends"
    inside(root, f"apt-get update && {apt} /opt/meshnode_*.deb")
    checks.equal(inside(root, "stat -c '%U %a' /var/lib/meshnode /var/lib/meshnode/identity.key"),
                 "meshnode 700\nmeshnode 600\n", "the installation creates a private node")
    inside(root, f"{apt} /opt/meshnode-*.deb")
    inside(root, f"{apt} /opt/libmeshsync*.deb libc6-dev pkgconf && apt-get clean")
    flags = inside(root, "pkg-config --cflags --libs meshsync").split()
    run("cc", f"--sysroot={root}", ROOT / "examples/hello.c", *flags, "-o", root / "opt/hello")
    checks.that("libmeshsync.so.0 => /" in inside(root, "cd /opt && ./hello && ldd hello"),
                "a program builds and runs with the library packages")


def boot(checks, place, root):
    guide = (ROOT / "docs/guides/deploying.md").read_text()
    for name, text in re.findall(r"<!-- tested: (\S+) -->\n```\w+\n(.*?)```", guide, re.DOTALL):
        (root / "opt" / name).write_text(text)
    shutil.copy(Path(__file__).with_name("under_systemd.sh"), root / "opt")
    (root / "etc/systemd/system/test.service").write_text(TEST_UNIT)
    (root / "etc/hosts").write_text("127.0.0.1 localhost\n")
    (root / "etc/resolv.conf").write_text("")
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost",
        "-keyout", root / "opt/tls.key", "-out", root / "opt/tls.crt")
    run("mke2fs", "-q", "-t", "ext4", "-d", root, place.path("disk"), "8G")
    console = run(
        "qemu-system-x86_64", "-nodefaults", "-display", "none", "-nic", "none", "-no-reboot",
        "-m", "1024", "-kernel", next(root.glob("boot/vmlinuz-*")), "-append",
        "root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet panic=-1 mitigations=off no_timer_check "
        "systemd.unit=test.service systemd.mask=getty.target systemd.mask=timers.target",
        "-drive", f"file={place.path('disk')},format=raw,if=none,id=disk,cache=unsafe",
        "-device", "nvme,drive=disk,serial=1", "-serial", "stdio",
        "-serial", "file:" + place.path("results"))
    results = Path(place.path("results")).read_text(errors="replace")
    for verdict, what in re.findall(r"^(ok|not ok): (.*)", results, re.MULTILINE):
        checks.that(verdict == "ok", what)
    checks.that("\nfinished\n" in results, "the virtual machine ran all checks", console[-3000:])
    if checks.failed:
        print(results)


def test(checks):
    with support.Place("debian") as place:
        root = Path(place.path("root"))
        root.mkdir()
        run("tar", "--numeric-owner", "-xf", base_system(), "-C", root)
        shutil.copy("/etc/resolv.conf", root / "etc")
        packages = run("sh", ROOT / "deploy/debian/build.sh", BUILD, root / "opt").splitlines()
        # The suppressed tag concerns only uploads to Debian's own archive.
        done = attempt("lintian", "--fail-on", "error,warning", "--suppress-tags",
                       "initial-upload-closes-no-bugs", *packages)
        checks.that(done.returncode == 0, "lintian", done.stdout + done.stderr)
        install(checks, root)
        boot(checks, place, root)


if __name__ == "__main__":
    need_root()
    support.main(test)
