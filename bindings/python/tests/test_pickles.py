# SPDX-License-Identifier: Apache-2.0
"""Pickles written by earlier releases refer to private modules by name, and must still load."""

import pickle

import pytest

import meshsync as ms

# The picklable classes of release 0.2, by the module that defined them.
RELEASED = {
    "_access": "Access Decision Invitation RecoveryKey",
    "_errors": "Error NotFound Timeout",
    "_frozen": "Frozen",
    "_history": "Change Op",
    "_node": "Ticket Written",
    "_policy": "Policy",
    "_table": "Entry",
    "_values": "Extension",
    "_versions": "Compacted Difference Erased Tag Undone",
    "_watch": "Event",
}


@pytest.mark.parametrize("module", RELEASED)
def test_classes_are_found_under_their_released_names(module):
    for name in RELEASED[module].split():
        assert pickle.loads(f"cmeshsync.{module}\n{name}\n.".encode()) is getattr(ms, name)


def test_a_table_pickled_by_release_0_2(tmp_path):
    with ms.open(tmp_path, network=False) as node:
        node.space("lab").table("notes")["a"] = 1
    table = pickle.loads(f"cmeshsync._table\n_reopened\n(V{tmp_path}\nVlab\nVnotes\ntR.".encode())
    with table.space.node:
        assert type(table) is ms.Table and table["a"] == 1 and table.space.node.read_only
