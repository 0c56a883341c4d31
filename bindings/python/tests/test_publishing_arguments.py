# SPDX-License-Identifier: Apache-2.0
"""Wrong calls of publish(), to_dask() and load() fail before they need a package or a server."""

import os
import pathlib
import sys

import pytest

import meshsync as ms
from meshsync._s3_settings import s3_settings

KEYS = {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "hidden"}


@pytest.fixture(autouse=True)
def no_clients(monkeypatch):
    for name in ("pyarrow", "pyarrow.fs", "deltalake", "dask.dataframe"):
        monkeypatch.setitem(sys.modules, name, None)
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", os.devnull)


@pytest.fixture
def table(space):
    table = space.table("t", {"x": "i8"})
    table["a"] = {"x": 1}
    space.tag("v1")
    return table


def test_a_tag_and_the_packages_are_needed(space, table, tmp_path):
    for call in (lambda of, **more: of.publish(tmp_path / "out", **more), ms.Table.to_dask):
        for untagged in (table, space.snapshot()["t"], space.at(space.version)["t"]):
            with pytest.raises(ms.Invalid, match="needs a tag"):
                call(untagged)
        with pytest.raises(ms.Invalid, match="leave it out"):
            call(space.at("v1")["t"], tag="v1")
        with pytest.raises(ms.WrongState, match="transaction"), space.txn():
            call(table, tag="v1")
        with pytest.raises(ms.Unsupported, match="pip install pyarrow"):
            call(table, tag="v1")
    assert not (tmp_path / "out").exists()


@pytest.mark.parametrize("url", ("s3://id:hidden@bucket/t", "s3://bucket/t?signature=hidden",
                                 "s3://id:hid/den@bucket/t", "s3://", "s3://bucket//t",
                                 "https://id:hidden@127.0.0.1/t", "file://host/t"))
def test_a_bad_url_is_refused_and_not_shown(table, url):
    for call in (lambda: table.publish(url, tag="v1"), lambda: table.load(url)):
        with pytest.raises(ms.Invalid, match="s3://bucket/prefix") as caught:
            call()
        assert "hid" not in str(caught.value)


def test_other_arguments(table, tmp_path):
    for text, url, more in (("as a str", pathlib.Path("s3://bucket/t"), {}), ("empty", "", {}),
                            ("format takes", tmp_path, {"format": "csv"}),
                            ("only to an s3", tmp_path, {"storage_options": KEYS}),
                            ("no option 'KEY'", "s3://b/t", {"storage_options": {"key": "id"}})):
        with pytest.raises(ms.Invalid, match=text):
            table.publish(url, tag="v1", **more)


def test_credentials_come_from_one_source(monkeypatch, tmp_path):
    (tmp_path / "keys").write_text("[default]\naws_access_key_id = a\naws_secret_access_key = b%\n")
    from_file = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b%"}
    with pytest.raises(ms.Invalid, match="no credentials"):
        s3_settings({"AWS_ENDPOINT_URL": "http://127.0.0.1:1"})
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(tmp_path / "keys"))
    assert s3_settings(None).keys == from_file
    variables = {**dict.fromkeys(KEYS, "c"), "AWS_SESSION_TOKEN": "token"}
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert s3_settings(None).for_pyarrow()["session_token"] == "token"
    assert variables.items() <= s3_settings(None).for_deltalake().items()
    assert s3_settings({"AWS_PROFILE": "default"}).keys == from_file
    assert s3_settings(KEYS).keys == KEYS and "hidden" not in repr(s3_settings(KEYS))
    (tmp_path / "bad").write_text("hidden\n")
    for text, options in (("no keys for the profile", {"AWS_PROFILE": "other"}),
                          ("add AWS_SECRET_ACCESS_KEY", {"AWS_ACCESS_KEY_ID": "hidden"}),
                          ("not a credentials", {"AWS_SHARED_CREDENTIALS_FILE": f"{tmp_path}/bad"}),
                          ("without credentials", {"AWS_ENDPOINT_URL": "http://a:hidden@b"})):
        with pytest.raises(ms.Invalid, match=text) as caught:
            s3_settings(options)
        assert "hidden" not in str(caught.value)
