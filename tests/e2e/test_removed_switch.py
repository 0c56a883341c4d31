#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A request for the results of release 0.3 is refused, wherever a command runs."""

import os

from support import Checks, Place, main


def test(checks: Checks) -> None:
    old = {**os.environ, "MESHSYNC_COMPAT": "0.3"}
    with Place("compat") as place:
        node = place.node("a")
        assert node.run("space", "create", "s").code == 0
        refusals = [node.run("status", env=old), node.run("run", env=old)]
        assert node.start()
        refusals.append(node.run("space", "list", env=old))
        for answer in refusals:
            checks.that(answer.code == 2 and "unset MESHSYNC_COMPAT" in answer.err, "refused",
                        answer)
        checks.equal(node.run("space", "list", env={**old, "MESHSYNC_COMPAT": "0.5"}).code, 0,
                     "a value that selected the default")


if __name__ == "__main__":
    main(test)
