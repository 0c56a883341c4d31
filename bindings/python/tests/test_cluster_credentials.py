# SPDX-License-Identifier: Apache-2.0
"""publish() and load() use profiles and roles as meshnode does, through the package's own
meshnode-s3. No local path accepts an s3:// URL. Every endpoint is on loopback."""

import dataclasses
import os
from pathlib import Path

import pytest
from cluster_kit import clear_aws_variables, numbers, s3_servers

import meshsync as ms
from meshsync._places import place_of
from meshsync._s3_settings import s3_settings

pytest_plugins = ["cluster_kit"]

KEYS = (f"aws_access_key_id = {s3_servers.ACCESS_KEY}\n"
        f"aws_secret_access_key = {s3_servers.SECRET_KEY}\n")


@pytest.fixture
def config(tmp_path, monkeypatch):
    clear_aws_variables(monkeypatch)
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", os.devnull)
    return tmp_path / "config"


def test_the_package_has_the_program():
    assert os.access(Path(ms.__file__).with_name("meshnode-s3"), os.X_OK)


@pytest.mark.parametrize("kind", ("parquet", "delta"))
def test_a_profile_with_an_endpoint_and_a_role(space, bucket, config, kind):
    if not isinstance(bucket.server, s3_servers.Minio):
        pytest.skip("only MinIO has a token service")
    config.write_text(f"[profile lab]\nendpoint_url = {bucket.server.endpoint}\n{KEYS}"
                      "role_arn = arn:aws:iam::123456789012:role/r\nsource_profile = lab\n")
    settings = s3_settings({"AWS_PROFILE": "lab"})
    assert settings.endpoint == bucket.server.endpoint and settings.keys["AWS_SESSION_TOKEN"]
    place = place_of(f"{bucket.url}?profile=lab", None)
    place._settings = old = dataclasses.replace(place._settings, renew_at=0)
    assert old.endpoint == settings.endpoint
    assert place.names() == [] and place._settings.keys != old.keys
    table = numbers(space, "v1", 3, 1)
    table.publish(f"{bucket.url}?profile=lab", kind, tag="v1")
    space.table("back").load(bucket.url, storage_options={"AWS_PROFILE": "lab"})
    assert bucket.files() and space.table("back")[1] == table[1]


def test_a_web_identity(config, monkeypatch):
    from s3_providers import document, element
    from s3_proxy import Proxy, error

    keys = element("Credentials", AccessKeyId="a", SecretAccessKey="b", SessionToken="c",
                   Expiration="2999-01-01T00:00:00Z")
    answer = document("AssumeRoleWithWebIdentityResponse", element("Result", keys))
    token = config.with_name("token")
    monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(token))
    monkeypatch.setenv("AWS_ROLE_ARN", "role")
    with Proxy(0) as proxy:
        monkeypatch.setenv("AWS_ENDPOINT_URL_STS", proxy.endpoint)
        config.write_text(f"[default]\nregion = north\nendpoint_url = {proxy.endpoint}\n")
        proxy.rule = lambda r: answer if b"Token=good" in r.body else error(403, "AccessDenied")
        token.write_text("good")
        settings = s3_settings(None)
        assert (settings.endpoint, settings.region) == (proxy.endpoint, "north")
        assert list(settings.keys.values()) == ["a", "b", "c"]
        token.write_text("bad")
        with pytest.raises(ms.Refused, match="refused the role"):
            s3_settings(None)


@pytest.mark.parametrize("url", ("s3://lake/x", Path("s3://lake/x")))
def test_a_url_is_no_local_path(space, tmp_path, monkeypatch, url):
    monkeypatch.chdir(tmp_path)
    files = space.files("f")
    for call in (ms.open, files.add, lambda path: files.save("a", path),
                 lambda path: ms.open("other", content_path=path)):
        with pytest.raises(ms.Invalid, match="local path"):
            call(url)
    assert not os.path.exists("s3:")
