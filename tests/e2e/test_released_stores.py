#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that the stores that a release's binary wrote can be read, verified, written and synced:
plain, encrypted, killed with a journal tail, with files, and a relay's with undelivered envelopes.
tests/compat/stores_with_release.py made them."""

from released_stores import VECTORS, check_all, site_of
from support import MESHNODE, Checks, main


def test(checks: Checks) -> None:
    for path in sorted(VECTORS.glob("released-*.json")):
        with site_of(MESHNODE) as site:
            check_all(checks, site, site.unpack(path.stem.removeprefix("released-")), MESHNODE)


if __name__ == "__main__":
    main(test)
