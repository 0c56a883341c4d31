# SPDX-License-Identifier: Apache-2.0
"""Emulated Arm hardware: a meshnode under qemu, and a virtual machine with pages of 16 KiB."""

import base64
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("MESHSYNC_BUILD", ROOT / "build"))
SYSROOTS = ROOT / os.environ.get("SYSROOTS", "build/sysroots")
MESHNODE = str(BUILD / "aarch64/qemu/meshnode")
GUEST = SYSROOTS / "guest/root"
BOOT_SECONDS = 3000

sys.path.insert(0, str(ROOT / "tests" / "e2e"))

# The kernel has its disk drivers in modules, so files return through the console.
INIT = """#!/tools/sh
/tools/busybox --install -s /tools
export PATH=/usr/bin:/tools
mkdir -p /proc /dev /tmp /out
mount -t proc proc /proc && mount -t devtmpfs dev /dev && ip link set lo up &&
    grep -q '^KernelPageSize: *16 kB' /proc/self/smaps && sh -e /script &&
    dmesg -n 1 && echo '<out>' && tar -czC /out . | base64 && echo '</out>'
stty sane # Waits until the console has sent everything.
poweroff -f
"""


def boot(root: Path, script: str) -> Path:
    """Runs a shell script, which must succeed, in a machine without a network that has a copy of
    the folder as its file system. Returns a folder with the files that the script put in /out."""
    (root / "tools").mkdir()
    shutil.copy(GUEST / "bin/busybox", root / "tools")
    (root / "tools/sh").symlink_to("busybox")
    (root / "script").write_text(script)
    (root / "init").write_text(INIT)
    (root / "init").chmod(0o755)
    with tempfile.NamedTemporaryFile() as disk:
        subprocess.run("find . -print0 | cpio --quiet -o0 -H newc -R 0:0", shell=True, cwd=root,
                       stdout=disk, check=True)
        console = subprocess.run(
            ["qemu-system-aarch64", "-M", "virt", "-cpu", "cortex-a76", "-m", "4096", "-nodefaults",
             "-nic", "none", "-display", "none", "-serial", "stdio", "-no-reboot", "-kernel",
             next(GUEST.glob("boot/vmlinuz-*")), "-initrd", disk.name, "-append",
             "quiet panic=-1 mitigations=off cryptomgr.notests"], stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, errors="replace", timeout=BOOT_SECONDS, check=True).stdout
    print(console.partition("<out>")[0], flush=True)
    files = re.search(r"<out>(.*)</out>", console, re.DOTALL)
    if files is None:
        raise RuntimeError("the script failed in the virtual machine; see its console above")
    (root / "out").mkdir()
    subprocess.run(["tar", "-xzC", root / "out"], input=base64.b64decode(files[1]), check=True)
    return root / "out"
