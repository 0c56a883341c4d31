#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a node replaces another user's file in a folder that an ACL shares between them, as
the deployment guide describes, unless the file's group has rights of its own."""

import errno
import os
import shutil
import struct
import subprocess
import sys
from pathlib import Path

from root_start import allowed
from support import MESHNODE, Place, main, until

SERVICE, PERSON = 64001, 64002
OWNER, USER, GROUP, MASK, OTHER = 1, 2, 4, 16, 32
NO_ID = 0xFFFFFFFF


def share(folder):
    entries = ((OWNER, 7, NO_ID), (USER, 7, SERVICE), (USER, 7, PERSON), (GROUP, 5, NO_ID),
               (MASK, 7, NO_ID), (OTHER, 5, NO_ID))
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)
    for kind in ("access", "default"):
        os.setxattr(folder, f"system.posix_acl_{kind}", acl)


def as_user(user):
    return ("setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups")


def test(checks):
    with Place("shared") as place:
        os.chmod(place.folder, 0o755)
        theirs, shared = Path(place.path("theirs")), Path(place.path("shared"))
        shared.mkdir()
        try:
            share(shared)
        except OSError as error:
            if error.errno != errno.EOPNOTSUPP:
                raise
            print("SKIP: the file system has no ACLs")
            sys.exit(77)
        peer, service = place.node("peer"), place.node("service")
        peer.run("space", "create", "s")
        assert peer.start()
        os.mkdir(service.folder, 0o700)
        os.chown(service.folder, SERVICE, SERVICE)
        service.program = shutil.copy(MESHNODE, place.folder)
        service.within = as_user(SERVICE)
        service.run("space", "join", peer.run("space", "invite", "s").out.strip())
        assert service.start(peers=[peer.address()])
        for node, folder in ((peer, theirs), (service, shared)):
            assert node.run("folder", "add", "s", folder, "--collection", "c").code == 0

        def as_person(script):
            return subprocess.run([*as_user(PERSON), "sh", "-ec", script], cwd=shared,
                                  check=False).returncode

        assert as_person("echo old >open; echo old >closed; chmod o= closed") == 0
        assert until(lambda: all((theirs / name).exists() for name in ("open", "closed")), 60)
        for name in ("closed", "open"):
            (theirs / name).write_text("new")
        checks.that(until(lambda: (shared / "open").read_text() == "new", 60), "the edit arrives")
        checks.equal(as_person("echo more >>open"), 0, "the person can still write the file")
        checks.that(until(lambda: "closed: the node's user cannot keep the file's group" in
                          service.run("folder", "status", "s").out, 60), "the other is a problem")
        checks.equal((shared / "closed").stat().st_gid, PERSON, "and keeps its group")


if __name__ == "__main__":
    if not allowed():
        print("SKIP: needs root, and a second user")
        sys.exit(77)
    main(test)
