# SPDX-License-Identifier: Apache-2.0
"""A wait for peers succeeds only once they have the files too, so that a program can then exit."""

import os


def test_a_program_can_exit_after_its_wait(pair):
    here, there = pair
    data = os.urandom(30 << 20)
    here.files("t").write("big", data)
    here.wait(peers=1, timeout=120)
    here.node.close()
    assert there.files("t").read("big", timeout=5) == data


def test_a_peer_that_wants_no_files_holds_nothing_up(pair):
    here, there = pair
    there.contents.want("ask")
    here.files("t").write("big", os.urandom(1 << 20))
    here.wait(peers=1, timeout=120)
