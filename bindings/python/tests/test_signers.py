# SPDX-License-Identifier: Apache-2.0
"""Tests space version 3, named signers and the report of Space.compact()."""

import pickle
import time
from datetime import timedelta

import meshsync as ms
import pytest


def test_a_signer_needs_version_3_and_keeps_its_rights(tmp_path):
    with ms.open(tmp_path / "a") as founder, ms.open(tmp_path / "b") as hub:
        space, _ = founder.create_administered("home", compactable=True)
        space.grant(hub.id, "reader")
        with pytest.raises(ms.Refused, match=r"space.upgrade\(version=3\)"):
            space.grant(hub.id, "signer")
        with pytest.raises(ValueError, match="version"):
            space.upgrade(version=5)
        space.upgrade(version=3)
        assert space.info()["space_version"] == 3
        space.grant(hub.id, "signer")
        assert space.explain(hub.id, "sign").rights == {"read", "sign"}
        with pytest.raises(ms.Invalid, match="role"):
            space.invite(role="signer")
        space.revoke(hub.id)
        assert not space.explain(hub.id, "sign")
        with pytest.raises(ms.NotFound):
            space.grant(hub.id, "signer")
        space.revoke(hub.id, stolen=True)
        assert len(space.decisions()) == 4


def test_the_report_names_the_remedy_and_unpacks_as_before(tmp_path):
    with ms.open(tmp_path / "a") as founder, ms.open(tmp_path / "b") as deputy:
        space = founder.space("home")
        table = space.table("notes")
        for number in range(5):
            table["key"] = number
        report = space.compact(force=True)
        assert report.changes >= 4 and report.permanent_bytes > 0 and report.remedy == ""
        assert len(report) == 8
        assert pickle.loads(pickle.dumps(report)).permanent_bytes == report.permanent_bytes
        space.grant(deputy.id, "admin")
        table["key"] = 5
        report = space.compact()
        assert (report.held_by, report.device) == ("administrator", deputy.id)
        assert '"signer"' in report.remedy


def test_a_new_policy_starts_automatic_compaction_on_a_member(tmp_path):
    with ms.open(tmp_path / "a", listen="127.0.0.1:0") as founder, ms.open(tmp_path / "b") as other:
        space = founder.space("home")
        space.table("notes")
        space.set_policy("notes", history=timedelta(seconds=1))
        joined = other.join(space.invite())
        joined.wait(space.version, timeout=60)
        table = joined.table("notes")
        for number in range(4):
            table["key"] = bytes([number]) * 40_000  # Enough to request a checkpoint.
        deadline = time.monotonic() + 60
        while len(list(table.history("key"))) > 2:
            assert time.monotonic() < deadline
            time.sleep(0.05)
