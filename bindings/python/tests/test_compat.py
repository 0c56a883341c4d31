# SPDX-License-Identifier: Apache-2.0
"""Programs of releases 0.3 and 0.4 both get their results; see docs/reference/compatibility.md."""

import json

import pytest

import meshsync as ms

RULES = {"title": "Row", "properties": {"note": {"type": "string"}}}


def has_dialect_1(space, name):
    try:
        space.table(name)["probe"] = {"note": None}
    except ms.Refused:
        return False
    del space.table(name)["probe"]
    return True


@pytest.mark.parametrize("variable, option, old", [
    ("", None, False), ("0.3", None, True), ("", "0.3", True), ("0.3", "0.4", False)])
@pytest.mark.parametrize("client", [False, True])
def test_each_process_has_its_setting(tmp_path, monkeypatch, run, variable, option, old, client):
    monkeypatch.setenv("MESHSYNC_COMPAT", variable)
    program = f"""
import pathlib, warnings, meshsync as ms
warnings.filterwarnings("ignore", ".* are held")
with ms.open({str(tmp_path / "node")!r}, compat={option!r},
             {"client=True" if client else "network=False"}) as node:
    space = node.space("lab")
    space.table("t")["k"] = dict(note="x")
    space.set_rules("t", {RULES})
    assert space.rules("t") == {RULES}
    report = ms.drift(space.profile("t"), ms.Profile.from_rows([dict(note="x")]), columns="note")
    assert (bool(report), report.passed) == ({not old}, False)
    files = pathlib.Path({str(tmp_path / "files")!r})
    space.add_folder(files, ignore="secret").sync()
    (files / "secret").write_text("x")
    folder = space.add_folder(files)
    folder.sync()
    assert "secret" not in space.table("files")
    assert folder.approve(publish=True) == {int(old)}
"""
    if not client:
        run(program)
    with ms.open(tmp_path / "node", network=False, compat="0.4" if old else "0.3") as owner:
        if client:
            run(program)
        assert has_dialect_1(owner.space("lab"), "t") == old


def test_an_unknown_release_is_an_error(tmp_path, monkeypatch):
    with pytest.raises(ms.Invalid, match=r"compat.*expected 0\.3"):
        ms.open(tmp_path / "node", compat="0.30")
    monkeypatch.setenv("MESHSYNC_COMPAT", "yes")
    with pytest.raises(ms.Invalid, match="MESHSYNC_COMPAT"):
        ms.open(tmp_path / "node")
    assert not (tmp_path / "node").exists()


def test_drift_without_a_node(monkeypatch):
    monkeypatch.setenv("MESHSYNC_COMPAT", "0.3")
    few, low, high = (ms.Profile.from_rows({"x": x}) for x in ([1], [1] * 500, [2] * 500))
    assert not ms.drift(few, few) and ms.drift(low, high)


def test_stored_rules_keep_their_dialect(tmp_path):
    with ms.open(tmp_path, network=False, compat="0.3") as node:
        space = node.space("lab")
        space.set_rules("old", RULES)
        space.set_rules("modern", {**RULES, "maxProperties": 3})  # Release 0.3 refused this.
        assert not has_dialect_1(space, "modern")
    with ms.open(tmp_path, network=False) as node:
        space = node.space("lab")
        for same in (RULES, "\ufeff" + json.dumps(RULES, indent=1, sort_keys=True),
                     space.rules("old"), RULES):
            space.set_rules("old", same)
            assert has_dialect_1(space, "old")
        space.set_rules("old", {**RULES, "x-dialect": 2})
        assert not has_dialect_1(space, "old")
    with ms.open(tmp_path, network=False, compat="0.3") as node:
        space = node.space("lab")
        space.set_rules("old", RULES)
        space.set_rules("copy", space.rules("old"))
        assert not has_dialect_1(space, "old") and not has_dialect_1(space, "copy")
