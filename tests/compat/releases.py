# SPDX-License-Identifier: Apache-2.0
"""Lists the releases and extracts their source trees from this repository's history."""

import os
import shutil
import subprocess
import sys
import tempfile

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BUILD = os.environ.get("MESHSYNC_BUILD", os.path.join(ROOT, "build"))
COMMITS = {"0.1": "7d4a990", "0.2": "777aeb0"}
SKIPPED_CODE = 77


def source_tree(release):
    """The directory with the release's files. Skips the test where the history is missing."""
    tree = os.path.join(BUILD, "releases", release)
    if os.path.isdir(tree):
        return tree
    archive = subprocess.run(["git", "-C", ROOT, "archive", COMMITS[release]],
                             capture_output=True, check=False)
    if archive.returncode != 0:
        print(f"commit {COMMITS[release]} is missing; run this in a clone with the full history")
        sys.exit(1 if os.environ.get("CI") else SKIPPED_CODE)
    os.makedirs(os.path.dirname(tree), exist_ok=True)
    # Several jobs may get here at once, so the tree appears by a rename.
    staging = tempfile.mkdtemp(dir=os.path.dirname(tree))
    subprocess.run(["tar", "-x", "-C", staging], input=archive.stdout, check=True)
    try:
        os.rename(staging, tree)
    except OSError:
        shutil.rmtree(staging)
    return tree


def meshnode(release):
    """The release's own binary, built without optimization to save time."""
    tree = source_tree(release)
    subprocess.run(["make", "-s", "-C", tree, "CFLAGS=-O0 -w", "WERROR=0", "meshnode"], check=True,
                   stdout=subprocess.DEVNULL)
    return os.path.join(tree, "build", "meshnode")


def python_package(release):
    """The directory with the release's own Python package, for PYTHONPATH."""
    tree = source_tree(release)
    subprocess.run(["make", "-s", "-C", tree, "CFLAGS=-O0 -w", "WERROR=0",
                    f"PYTHON={sys.executable}", "python"], check=True, stdout=subprocess.DEVNULL)
    return os.path.join(tree, "build", "python")
