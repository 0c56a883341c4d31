#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that the tokens of an earlier release are bound to the spaces for which it created them.

usage: tokens_with_release.py RELEASE"""

import os
import sys

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import Place, main  # noqa: E402
from test_dependent_state import tokens  # noqa: E402


def test(checks):
    with Place("tokens-release") as place:
        tokens(place, checks, releases.meshnode(sys.argv[1]))


if __name__ == "__main__":
    main(test)
