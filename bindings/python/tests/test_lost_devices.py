# SPDX-License-Identifier: Apache-2.0
"""Revoking a lost device by its name, and restoring one after an erasure."""

import pytest

import meshsync as ms


def test_a_name_never_selects_another_device(tmp_path):
    with ms.open(tmp_path / "hub", listen="127.0.0.1:0") as hub:
        space = hub.space("lab")

        def join(folder, name):
            with ms.open(tmp_path / folder) as node:
                there = node.join(space.invite(), wait=90)
                there.name_device(name)
                space.wait(there.version)
                return node.id

        old = join("old", "laptop")
        assert space.revoke("laptop")[0].device == old
        assert space.revoke("laptop", stolen=True)[0].device == old
        new = join("new", "laptop")
        space.revoke(join("other", new[:6]))
        with pytest.raises(ms.Invalid, match="matches 2 devices"):
            space.revoke("laptop", stolen=True)
        with pytest.raises(ms.Invalid, match="matches 2 devices"):
            space.revoke(new[:6])
        with pytest.raises(ms.Invalid, match="name of one device"):
            space.grant(new[:6], "admin")
        assert space.revoke("laptop")[0].device == new


@pytest.mark.parametrize("has_snapshot", [True, False])
def test_a_reader_restores_erased_history_without_a_warning(tmp_path, caplog, has_snapshot):
    with ms.open(tmp_path / "reader", listen="127.0.0.1:0") as reader:
        with ms.open(tmp_path / "hub", listen="127.0.0.1:0") as hub:
            space = hub.space("lab")
            there = reader.join(space.invite(role="reader"), wait=90)
            space.wait(there.version)
            hub.backup(tmp_path / "backup")
            space.table("t").update({"erased": "secret", "kept": 1})
            there.wait(space.version)
            if has_snapshot:
                space.erase("t", "erased")
                there.wait(space.version)
        if not has_snapshot:
            with ms.open(tmp_path / "hub", network=False) as hub:
                hub.space("lab").erase("t", "erased")
            with ms.open(tmp_path / "hub", peers=reader.addresses) as hub:
                there.wait(hub.space("lab").version)
                reader.close()  # This usually precedes the arrival of the snapshot.
    with ms.open(tmp_path / "reader", listen="127.0.0.1:0") as reader:
        there = reader.space("lab")
        there.erase()
        ms.restore(tmp_path / "backup", tmp_path / "restored")
        with ms.open(tmp_path / "restored", peers=reader.addresses) as hub:
            hub.space("lab").wait(there.version)
            assert dict(hub.space("lab").table("t")) == {"kept": 1}
    assert "cannot catch up" not in caplog.text
