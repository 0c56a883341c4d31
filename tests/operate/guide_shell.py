# SPDX-License-Identifier: Apache-2.0
"""A bash session that runs the commands of a guide, and compares their output with the guide's."""

import os
import re
import select
import signal
import subprocess
from pathlib import Path

from support import until

SECONDS = 120
STEP = re.compile(r"(?:<!-- test: ([^\n]*) -->\n)?```console\n(.*?)```", re.DOTALL)
COMMAND = re.compile(r"^\$ (.*<<END\n(?:.*\n)*?END|(?:.*\\\n)*.*)\n((?:[^$].*\n)*)", re.MULTILINE)


class Shell:
    def __init__(self, place, programs):
        self.file = Path(place.path("output"))
        self.output = ""
        self.process = subprocess.Popen(
            ["bash", "--norc"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0,
            cwd=place.folder, start_new_session=True,
            env={"HOME": place.folder, "PATH": f"{programs}:{os.environ['PATH']}",
                 **{key: value for key, value in os.environ.items() if "SAN_OPTIONS" in key}})
        # If the test is killed, the shell's input ends, and it ends its own process group.
        self.process.stdin.write(b"trap 'kill -KILL -- -$$' EXIT\n")

    def gives(self, line, expected, code):
        self.process.stdin.write(
            f"{{ {line}\n}} </dev/null >'{self.file}' 2>&1; echo $?\n".encode())
        assert select.select([self.process.stdout], [], [], SECONDS)[0], f"{line} does not end"
        ended = int(self.process.stdout.readline())
        self.output = self.file.read_text().strip()
        pattern = ".*".join(map(re.escape, (expected.strip() or "...").split("...")))
        return ended == code and re.fullmatch(pattern, self.output, re.DOTALL)

    def expect(self, line, expected="", mark=""):
        code = 1 if "exit 1" in mark else 0
        good = until(lambda: self.gives(line, expected, code), SECONDS * ("repeat" in mark), 0.5)
        print(f"$ {line}\n{self.output}", flush=True)
        assert good, f"{line}: expected exit code {code} and {expected!r}"

    def close(self):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.communicate()
