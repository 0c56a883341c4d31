# SPDX-License-Identifier: Apache-2.0
"""Large loads are cut into small changes, and are compressed in every session of a hub."""

import contextlib
import itertools

import meshsync as ms


def load(space, name, rows):
    """Loads rows of 4,000 bytes."""
    table = space.table(name, {"text": str})
    table.load({"id": [f"{i:04}" for i in range(rows)],
                "text": [f"{i:04}" * 1000 for i in range(rows)]}, key="id")
    return table


def commit_bytes(table):
    versions = (next(table.history(key)).version for key in sorted(table))
    return [4000 * len(list(rows)) for _, rows in itertools.groupby(versions)]


def test_only_the_first_commit_of_a_load_is_large(space):
    assert commit_bytes(load(space, "atomic", 1000)) == [4_000_000]
    first, *middle, last = commit_bytes(load(space, "large", 1500))
    assert 4_000_000 < first < 4_200_000 and last < 530_000
    assert len(middle) == 3 and all(480_000 < size < 530_000 for size in middle)


def test_a_hub_with_many_idle_sessions_compresses(tmp_path):
    with contextlib.ExitStack() as stack:
        hub, *nodes = (stack.enter_context(ms.open(tmp_path / str(i), compression=1))
                       for i in range(19))
        hub.listen("127.0.0.1:0")
        for number, node in enumerate(nodes):
            near = hub.space(f"s{number}")
            far = node.join(near.invite(), wait=30)
        assert hub.stats()["sessions"] >= 18
        for name, sender, receiver in (("down", near, far), ("up", far, near)):
            before = receiver.node.stats()["bytes_in"]
            table = load(sender, name, 500)
            receiver.wait(sender.version)
            assert dict(receiver.table(name).items()) == dict(table.items())
            assert receiver.node.stats()["bytes_in"] - before < 200_000
