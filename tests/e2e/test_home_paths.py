#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""meshnode expands "~" in every path that it takes, without help from a shell."""

import os

from support import Place, command, main


def test(checks):
    with Place("home") as place:
        home, work = place.path("home"), place.path("work")
        os.mkdir(home)
        os.mkdir(work)
        os.environ.update(HOME=home, MESHNODE_DIR="~/a")
        os.chdir(work)

        def run(*words):
            answer = command(None, *words)
            checks.equal(answer.code, 0, f"{words}: {answer.err}")
            return answer.out

        place.write("home/rows.csv", "id,n\nx,1\n")
        run("init", "--content-path=~/disk")
        run("space", "create", "lab")
        run("--dir=~/a", "collection", "lab", "t", "--type", "register")
        run("put", "lab", "t", "file", "--file=~/rows.csv")
        run("import", "lab", "rows", "~/rows.csv", "--key", "id")
        run("put", "lab", "t", "~/key", "~/value")
        run("get", "lab", "t", "file", "--file=~/saved")
        run("folder", "add", "lab", "~/data")
        run("folder", "remove", "lab", "~/data")
        run("backup", "~/backup")
        run("-d", "~/b", "restore", "~/backup")
        checks.equal(run("-d", "~/b", "get", "lab", "t", "~/key").strip(), "~/value", "not a path")
        run("bundle", "request", "lab", "~/request")
        run("bundle", "create", "lab", "~/bundle", "--since=~/request")
        run("bundle", "apply", "~/bundle")

        node = place.node("home/a")
        node.start(listen=["unix:~/a.sock"], peers=["unix:~/b.sock"])
        run("peer", "add", "unix:~/c.sock")
        run("peer", "add", f"unix:{home}/d.sock")
        for address in (f"unix:{home}/b.sock", f"unix:{home}/c.sock", "unix:~/d.sock"):
            run("peer", "remove", address)  # This fails for an unknown peer.
        checks.equal(sorted(os.listdir(home)),
                     ["a", "a.log", "a.sock", "b", "backup", "bundle", "data", "disk", "request",
                      "rows.csv", "saved"],
                     "the home folder")
        checks.equal(os.listdir(work), [], "the working directory")

        os.mkdir("~")
        run("-d", "~/old", "init")
        checks.equal(os.listdir("~"), ["old"], "a folder that is really named ~")


if __name__ == "__main__":
    main(test)
