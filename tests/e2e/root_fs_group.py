#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests an unprivileged node on a volume whose group and modes Kubernetes has changed."""

import os
import shutil
import sys
from pathlib import Path

from support import MESHNODE, Checks, Place, main

USER, GROUP = 65532, 2000
REPLACED = ("addresses.txt", "outlook")  # A running node writes new files with these names.


def mount(volume: Path) -> dict[Path, int]:
    """Does what the kubelet's SetVolumeOwnership does. Returns the modes."""
    paths = [volume, *volume.rglob("*")]
    for path in paths:
        os.chown(path, -1, GROUP)
        path.chmod(path.stat().st_mode | (0o2770 if path.is_dir() else 0o660))
    return {path: path.stat().st_mode for path in paths}


def program_of(place: Place, user: int) -> str:
    path = place.write(f"as-{user}", f"#!/bin/sh\nexec setpriv --reuid {user} --regid {user} "
                                     f'--groups {GROUP} {place.path("meshnode")} "$@"\n')
    os.chmod(path, 0o755)
    return path


def test(checks: Checks) -> None:
    with Place("fs-group") as place:
        os.chmod(place.folder, 0o755)
        shutil.copy(MESHNODE, place.path("meshnode"))
        volume, node = Path(place.path("volume")), place.node("volume/node")
        key, data, secret = volume / "node/identity.key", volume / "data", volume / "secret"
        node.program, node.log = program_of(place, USER), place.path("log")
        data.mkdir(parents=True)
        (data / "large").write_bytes(large := os.urandom(2 << 20))
        secret.write_bytes(os.urandom(32))
        mount(volume)
        for words in (["space", "create", "s"], ["folder", "add", "s", data],
                      ["folder", "sync", "s"]):
            answer = node.run(*words)
            checks.that(answer.code == 0 and "identity.key" not in answer.err, words, answer)
        digest = node.run("digest", "s").out
        assert node.start()
        node.kill()

        modes = mount(volume)
        checks.that(node.start(), "the daemon starts", Path(node.log).read_text())
        checks.equal(node.run("folder", "sync", "s").code, 0, "it serves commands")
        checks.equal(node.run("digest", "s").out, digest, "the new modes are no changes")
        checks.that(node.run("get", "s", "data", "large", "--file", "-").raw == large,
                    "files are intact")
        node.stop()
        checks.equal(Path(node.log).read_text().count("is private again"), 1, "it warns once")
        checks.equal([path for path in (key.parent, *key.parent.glob("**/*"), data, data / "large")
                      if path in modes and path.stat().st_mode != modes[path]
                      and path.name not in REPLACED], [key], "other modes stay")

        unlock = ["--secret-file", secret]
        for words in (["space", "create", "t"], ["backup", volume / "backup"],
                      ["key", "rotate", "--anyway"],
                      ["key", "protect", "--cost", "minimal", "--new-secret-file", secret],
                      ["encrypt", *unlock], ["--json", "space", "create", "u", *unlock]):
            mount(volume)
            answer = node.run(*words)
            checks.that(answer.code == 0 and answer.err.count("had mode 0660") == 1
                        and key.stat().st_mode & 0o7777 == 0o600, words, answer)

        mount(volume)
        node.program = program_of(place, USER - 1)
        answer = node.run("space", "create", "v", *unlock)
        checks.that(answer.code != 0 and f"user {USER - 1}" in answer.err,
                    "another member of the group is refused", answer)


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("SKIP: only root can change users")
        sys.exit(77)
    main(test)
