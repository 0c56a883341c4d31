#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A download follows the symbolic links within a collection, and no others."""

import pathlib
import tempfile

from http_support import Api, C
from support import Place, main


def test(checks):
    with tempfile.TemporaryDirectory() as top, Place("http_links") as place:
        api, root = Api(checks, place), pathlib.Path(top, "linked")
        (root / "5").mkdir(parents=True)
        (root / "5/w").write_bytes(b"w" * 500)
        (root.parent / "private").write_bytes(b"private")
        for name, target in {"latest": "5", "best": "latest/w", "out": "../private"}.items():
            (root / name).symlink_to(target)
        for words in ("folder", "add", "s", str(root)), ("folder", "sync", "s"):
            checks.equal(api.node.run(*words).code, 0, " ".join(words))
        for path in "best", "latest/w":
            checks.equal(api.get(f"{C}/linked/files/{path}").body, b"w" * 500, path)
        api.expect(404, "GET", f"{C}/linked/files/latest/missing")
        checks.that(b"outside" in api.expect(400, "GET", f"{C}/linked/files/out").body, "outside")


if __name__ == "__main__":
    main(test)
