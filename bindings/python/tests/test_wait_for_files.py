# SPDX-License-Identifier: Apache-2.0
"""A wait for peers succeeds only once they have the files too, so that a program can then exit."""

import os
import time

import pytest

import meshsync as ms


def test_a_program_can_exit_after_its_wait(pair):
    here, there = pair
    data = os.urandom(30 << 20)
    here.files("t").write("big", data)
    here.wait(peers=1, timeout=120)
    here.node.close()
    assert there.files("t").read("big", timeout=5) == data


def test_a_peer_that_declines_a_file_is_no_copy(pair):
    here, there = pair
    there.contents.want("ask")
    here.table("plain")["k"] = 1
    here.wait(peers=1, timeout=120)
    data = os.urandom(1 << 20)
    here.files("t").write("big", data)
    here.wait(peers=1, timeout=120, content=False)
    with pytest.raises(ms.Timeout, match="have the files"):
        here.wait(peers=1, timeout=1)
    assert there.files("t").read("big") == data
    here.contents.want("ask")
    there.wait(peers=1, timeout=120)  # A file in its cache holds nothing up.


def test_leaving_delivers_and_ends_all_waits(pair):
    here, there = pair
    data = os.urandom(5 << 20)
    there.files("t").write("last", data)
    there.leave()
    there.wait(there.version)
    with pytest.raises(ms.WrongState, match="has left"):
        there.wait()
    there.node.close()
    assert here.files("t").read("last", timeout=5) == data


def test_a_poll_and_an_acknowledgement_cover_files(pair):
    here, there = pair
    files = here.files("t")
    there.contents.want("ask")
    with pytest.raises(ms.Timeout, match="committed.*have the files"):
        with here.txn(peers=1, timeout=3):
            files.write("big", os.urandom(1 << 20))
    with here.txn(peers=1, timeout=120):
        here.table("plain")["k"] = 1
    there.contents.want("all")
    data = os.urandom(20 << 20)
    files.write("polled", data)
    there.wait(here.version)
    while True:
        try:
            here.wait(peers=1, timeout=0)
            break
        except ms.Timeout:
            time.sleep(0.01)
    with here.txn(peers=1, timeout=120):
        files.write("acknowledged", data[::-1])
    here.node.close()
    assert there.files("t").read("polled", timeout=5) == data
    assert there.files("t").read("acknowledged", timeout=5) == data[::-1]
