# SPDX-License-Identifier: Apache-2.0
"""A view keeps its bytes in a forked worker, whatever the parent then does to the store."""

import pytest


@pytest.mark.parametrize("size", [1000, 300_001])
@pytest.mark.parametrize("flushed", [False, True])
def test_views_outlive_the_parents_snapshot(tmp_path, run, size, flushed):
    assert run(f"""
        import os, warnings
        import meshsync as ms
        warnings.filterwarnings("ignore", "This process .* is multi-threaded")  # On purpose.
        path, values = {str(tmp_path / "node")!r}, {{key: os.urandom({size}) for key in "ab"}}
        node = ms.open(path, network=False)
        node.space("lab").table("models").update(values)
        if {flushed}:
            node.close()
            node = ms.open(path, network=False)
        views = [(key, node.space("lab").table("models").view(key)[1:]) for key in "aba"]
        wake, waker = os.pipe()
        for _ in range(2):
            if os.fork() == 0:
                os.close(waker)
                grandchild = os.fork()
                os.read(wake, 1)
                wrong = any(view != values[key][1:] for key, view in views)
                views.clear()
                os._exit(wrong or (grandchild != 0 and os.wait()[1] != 0))
        assert all(view == values[key][1:] for key, view in views)
        views.clear()
        node.close()
        with open(path + "/data.mdb", "r+b") as file:  # As if every page had been reused.
            file.write(bytes(os.fstat(file.fileno()).st_size))
        os.close(waker)
        print(os.wait()[1], os.wait()[1])
    """).split() == ["0", "0"]
