# SPDX-License-Identifier: Apache-2.0
"""The dashboard's JavaScript passes ESLint and a strict check of its JSDoc types."""

import os
import subprocess
import sys

from web_tools import ROOT, UI, node_modules

sys.path.insert(0, str(ROOT / "tests" / "e2e"))
from support import main


def test(checks):
    modules = node_modules()
    for tool, *words in (("eslint", "--max-warnings=0", "web"), ("tsc",)):
        done = subprocess.run([modules / ".bin" / tool, *words], cwd=UI, check=False,
                              env={**os.environ, "NODE_PATH": str(modules)})
        checks.equal(done.returncode, 0, tool)


if __name__ == "__main__":
    main(test)
