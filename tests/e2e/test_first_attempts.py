#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A share replaces the space that a failed first push has left, and the reverse."""

from support import Place, main
from working_copies import User, noise, remove

TREE = {"a": noise(1)}


def spaces(user):
    return sorted(line.split(":")[0] for line in user.run("space", "list").out.splitlines())


def test(checks):
    with Place("first-attempts") as place:
        ada = User(checks, place, "ada")
        for name, words in (("local", ()), ("stored", ("--to", ada.home / "storage"))):
            ada.make(TREE, name)
            ada.within = ("strace", "-fo", "/dev/null", "-P", ada.home / name / "a",
                          "--trace=read,pread64", "--inject=read,pread64:error=EIO")
            code = ada.run("push", name, *words).code
            ada.within = ()
            checks.that(code > 0 and name in spaces(ada),
                        f"the push of {name} fails after creating its space")
            ada.serve(name)[0].stop()
        ada.make(TREE, "shared")
        ada.within = ("strace", "-fo", "/dev/null", "-P", ada.home / "shared/.meshsync",
                      "--trace=fsync,fdatasync", "--inject=fsync,fdatasync:signal=KILL")
        checks.that(ada.run("share", "shared", "--listen", "127.0.0.1:0").code in (-9, 137),
                    "the share is killed")
        ada.within = ()
        remove(ada.home / "shared/.meshsync")
        ada.must("push", "shared")
        checks.equal(spaces(ada), ["local", "shared", "stored"], "each path has one space")

        ada.make(TREE, "done")
        ada.must("push", "done")
        for name in ("done.mesh", ".meshwork/done"):
            remove(ada.home / name)
        ada.serve("done")[0].stop()
        (ada.home / "empty").mkdir()
        ada.serve("empty")[0].stop()
        ada.must("folder", "remove", "empty")
        ada.push(TREE, path="empty")
        checks.that({"done", "done-2", "empty", "empty-2"} <= {*spaces(ada)},
                    "a space with a version or a ticket stays", spaces(ada))


if __name__ == "__main__":
    main(test)
