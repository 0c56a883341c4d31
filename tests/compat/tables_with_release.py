#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that the current package reads the tables that a release's package writes, and that a
member of the release never misreads or overwrites current rows, which reach it through a hub.
The interpreter needs numpy, and uses pandas if it has it.
usage: tables_with_release.py RELEASE"""

import os
import shutil
import subprocess
import sys
import tarfile

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from support import Place, converged, digests, main  # noqa: E402

STORES = os.path.join(releases.ROOT, "tests", "compat", "table_stores.py")
CURRENT = os.path.join(releases.BUILD, "python")


def stores(checks, package, action, node):
    done = subprocess.run([sys.executable, STORES, action, node.folder], timeout=600, text=True,
                          env={**os.environ, "PYTHONPATH": package}, capture_output=True,
                          check=False)
    assert checks.equal(done.returncode, 0, f"{action}: {done.stderr}")


def copy_directly(checks, source, target):
    """Syncs the space to a new node, while no other node runs."""
    target.run("init")
    checks.that(source.start() and target.start(), "both nodes run")
    joined = target.run("space", "join", "-", data=source.run("space", "invite", "lab").out)
    assert checks.equal(joined.code, 0, f"the node joins: {joined}")
    checks.that(converged((source, target), "lab", 120), "the nodes converge",
                digests((source, target), "lab"))
    source.stop()
    target.stop()


def copy(checks, place, source, target):
    hub = place.node(f"hub-{len(place.nodes)}")
    hub.program = releases.meshnode(releases.BRIDGE)
    copy_directly(checks, source, hub)
    copy_directly(checks, hub, target)


def migration(checks, place):
    """The rows of release 0.3 survive their conversion to bulk rows, and a backup of those."""
    node, restored = place.node("migrated"), place.node("restored")
    stores(checks, releases.python_package("0.3"), "write_bulk_0_4", node)
    checks.equal(node.run("migrate", "0.5").code, 0, "the migration")
    checks.equal(node.run("backup", place.path("backup")).code, 0, "the backup")
    checks.equal(restored.run("restore", place.path("backup")).code, 0, "the restore")
    for one in (node, restored):
        stores(checks, CURRENT, "check_bulk_0_4", one)


def exact_tables(checks, place, release):
    """The release relays structs, maps and Arrow schemas, and never misreads them."""
    writer, relay, reader = map(place.node, ("store", "exact-relay", "exact-reader"))
    relay.program = releases.meshnode(release)
    with tarfile.open(f"{releases.ROOT}/tests/vectors/tables-exact-0.5.tar.gz") as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(os.path.dirname(writer.folder))
    stores(checks, CURRENT, "write_unextended", writer)
    copy(checks, place, writer, relay)
    copy(checks, place, relay, reader)
    stores(checks, CURRENT, "check_exact_0_5", reader)
    stores(checks, releases.python_package(release), "use_exact_before_0_5", relay)
    stores(checks, CURRENT, "extend", writer)
    stores(checks, releases.python_package(release), "use_extended_before_0_5", relay)
    upgraded = place.node("exact-upgraded")
    shutil.copytree(relay.folder, upgraded.folder)
    stores(checks, CURRENT, "check_exact_mixed", upgraded)
    stores(checks, CURRENT, "check_extended", upgraded)
    stores(checks, releases.python_package(release), "erase_before_0_5", relay)
    stores(checks, CURRENT, "finish_erasure", relay)


def test(checks):
    release = sys.argv[1]
    with Place("tables") as place:
        writer, relay, reader, old = map(place.node, ("writer", "relay", "reader", "old"))
        relay.program = releases.meshnode(release)
        writer.run("space", "create", "lab", "--version", "2")  # Release 0.2 can join it.
        stores(checks, CURRENT, "write_0_3", writer)
        copy(checks, place, writer, relay)
        copy(checks, place, relay, reader)
        stores(checks, CURRENT, "check_0_3", reader)
        if release == "0.2":
            package = releases.python_package(release)
            stores(checks, package, "read_as_0_2", relay)
            stores(checks, CURRENT, "check_mixed", relay)
            stores(checks, package, "write_0_2", old)
            stores(checks, CURRENT, "check_0_2", old)
        elif release != "0.1":
            package = releases.python_package(release)
            stores(checks, package, "check_0_3", relay)
            stores(checks, package, "write_0_3", old)
            stores(checks, CURRENT, "check_0_3", old)
        if release == "0.4":
            exact_tables(checks, place, release)
        if release == "0.3":
            migration(checks, place)


if __name__ == "__main__":
    main(test)
