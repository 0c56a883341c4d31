#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs one of the plans in tests/plan.py, after building what its jobs need. Prints one line per
job, keeps each job's output and result in build/logs, and ends with 'N passed, N failed'."""

import os
import sys
from pathlib import Path

import plan
from runner import command

if __name__ == "__main__":
    os.chdir(Path(__file__).resolve().parent.parent)
    if stale := plan.stale_names():
        sys.exit("tests/plan.py lists tests that do not exist: " + ", ".join(stale))
    os.environ.setdefault("MESHSYNC_SEED", str(plan.SEED))
    sys.exit(command.main(__doc__, plan.PLANS))
