# SPDX-License-Identifier: Apache-2.0
"""Machines that run `meshnode share` and `meshnode clone`, for the tests of those commands."""

import os
import select
import subprocess
from pathlib import Path

from support import MESHNODE, command


class Machine:
    """A home folder, which is also the working directory."""

    def __init__(self, place, name, within=()):
        self.place, self.within = place, within
        self.home = Path(place.path(name))
        self.home.mkdir()
        self.env = {key: value for key, value in os.environ.items()
                    if not key.lower().endswith("_proxy")
                    and key not in ("MESHNODE_DIR", "MESHNODE_KEY", "CREDENTIALS_DIRECTORY",
                                    "XDG_STATE_HOME", "XDG_CACHE_HOME", "MESHNODE_CACHE",
                                    "MESHNODE_CACHE_SIZE")}
        self.env["HOME"] = str(self.home)

    def write(self, name, data):
        (self.home / name).parent.mkdir(parents=True, exist_ok=True)
        (self.home / name).write_bytes(data if isinstance(data, bytes) else data.encode())

    def text(self, name):
        return (self.home / name).read_text() if (self.home / name).exists() else None

    def tree(self, name):
        return {str(path.relative_to(self.home / name)): path.read_bytes()
                for path in (self.home / name).rglob("*")
                if ".meshsync" not in path.parts and path.is_file()}

    def run(self, *words, cwd=".", **more):
        program, *rest = *self.within, MESHNODE, *words
        return command(None, *rest, program=program, cwd=self.home / cwd, env=self.env, **more)

    def must(self, *words, **more):
        answer = self.run(*words, **more)
        assert answer.code == 0, (words, answer.code, answer.err)
        return answer

    def move_recovery_keys(self):
        """Does what a first push asks for, so that doctor has nothing to report."""
        for file in self.home.glob(".local/state/meshsync/recovery-keys/*.txt"):
            file.unlink()

    def start(self, *words, cwd="."):
        node = self.place.node(f"process-{len(self.place.nodes)}")
        with open(node.log, "wb") as log:
            node.process = subprocess.Popen([*self.within, MESHNODE, *words], cwd=self.home / cwd,
                                            env=self.env, stdout=subprocess.PIPE, stderr=log)
        return node

    def serve(self, *words, **more):
        """Starts `share` on the loopback interface. Returns the process and the ticket."""
        node = self.start("share", *words, "--listen", "127.0.0.1:0", **more)
        return node, first_line(node).split()[2]

    def share(self, *words):
        """Runs `share` beside the running node. Returns the ticket."""
        return self.must("share", *words).out.split()[2]


def first_line(node):
    output = node.process.stdout
    line = output.readline().decode() if select.select([output], [], [], 60)[0] else ""
    assert line, Path(node.log).read_text()
    return line
