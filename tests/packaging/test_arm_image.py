#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that the image for aarch64 is labelled so, has its libraries and their licences, and syncs
with its default command on an Arm kernel."""

import json
import shlex
from pathlib import Path

from tools import BUILD, DRIVERS, SECONDS, arm, import_image, need_root, run, support

SCRIPT = """
for driver in {drivers}; do
    status=0
    echo '{{}}' | meshnode-$driver >/dev/null 2>&1 || status=$?
    echo $status >>/out/drivers
done
chown {user} /data
su -s /tools/sh meshnode -c '
    set -e
    export {environment}
    meshnode space create lab
    meshnode collection lab notes --type register
    meshnode put lab notes greeting hello
    meshnode space invite lab | meshnode -d /data/peer space join -
    {command} &
    until meshnode -d /data/peer sync --peer 127.0.0.1:7001 --timeout {seconds}; do kill -0 $!; done
    kill $! && wait $!
    meshnode -d /data/peer get lab notes greeting >/data/greeting'
cp /data/greeting /out
"""


def test(checks: support.Checks) -> None:
    with support.Place("image") as place:
        buildah = import_image(place, BUILD / "aarch64/image/meshnode.tar")
        image = json.loads(run(*buildah, "inspect", "node"))["OCIv1"]
        checks.equal(image["architecture"], "arm64", "the architecture")
        root = Path(run(*buildah, "mount", "node").strip())
        for package in ("libc6", "libgcc-s1", "libgnutls30", "libnatpmp1", "libpq5"):
            record = (root / "var/lib/dpkg/status.d" / package).read_text()
            checks.that("Architecture: arm64" in record, f"the record of {package}")
            checks.that((root / "usr/share/doc" / package / "copyright").exists(), "its licence")
        config = image["config"]
        root.chmod(0o755)
        out = arm.boot(root, SCRIPT.format(
            drivers=" ".join(DRIVERS), user=config["User"], environment=shlex.join(config["Env"]),
            command=shlex.join(config["Entrypoint"] + config["Cmd"]), seconds=SECONDS))
        checks.equal(dict(zip(DRIVERS, (out / "drivers").read_text().split())),
                     dict.fromkeys(DRIVERS, "2"), "the drivers have their libraries")
        checks.equal((out / "greeting").read_text().strip(), "hello", "the node serves a peer")


if __name__ == "__main__":
    need_root()
    support.main(test)
