# SPDX-License-Identifier: Apache-2.0
"""Runs the console blocks of a guide's section, and compares the output that they show."""

import re
import subprocess
from pathlib import Path

from support import COMMAND_SECONDS, MESHNODE, ROOT


def run_guide(checks, place, name, heading):
    text = Path(ROOT, "docs/guides", name).read_text(encoding="utf-8")
    text = text.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    blocks = "".join(re.findall(r"```console\n(.*?)```", text, re.DOTALL))
    steps = [step.partition("\n")[::2] for step in re.split(r"(?m)^\$ ", blocks)[1:]]
    script = 'meshnode() { "$0" "$@"; }\n' + "".join(f"{line}\necho ==\n" for line, _ in steps)
    done = subprocess.run(["bash", "-eo", "pipefail", "-c", script, MESHNODE], cwd=place.folder,
                          capture_output=True, text=True, timeout=COMMAND_SECONDS, check=False)
    checks.that(done.returncode == 0, "the guide runs", done.stderr)
    for (line, wanted), got in zip(steps, done.stdout.split("==\n"), strict=False):
        if wanted:
            checks.equal(got, wanted, line)
