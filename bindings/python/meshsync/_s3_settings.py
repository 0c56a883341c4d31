# SPDX-License-Identifier: Apache-2.0
"""Decides the endpoint, region and credentials of a bucket.

pyarrow and deltalake each read a different part of the AWS variables. Both therefore get explicit
values, so that the data files and the log of a table always go to the same server.
"""

from __future__ import annotations

import configparser
import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

from ._errors import Invalid

_KEYS = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")
_PROFILE, _FILE = "AWS_PROFILE", "AWS_SHARED_CREDENTIALS_FILE"
_ENDPOINTS = ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")
_REGIONS = ("AWS_REGION", "AWS_DEFAULT_REGION")
_NAMES = (*_ENDPOINTS, *_REGIONS, *_KEYS, _PROFILE, _FILE)
_SILENCE_SECONDS = 60  # pyarrow's 3 are too few for a busy server to complete an upload.


@dataclass(frozen=True)
class S3Settings:
    """How to reach a bucket. Without keys, each library asks AWS for the machine's role."""

    endpoint: str | None
    region: str
    keys: Mapping[str, str] = field(repr=False)

    def for_pyarrow(self) -> dict[str, Any]:
        """Return the arguments of S3FileSystem."""
        # Background writes would queue without a bound if the network is slower than the table.
        arguments: dict[str, Any] = dict(zip(("access_key", "secret_key", "session_token"),
                                             map(self.keys.get, _KEYS)),
                                         region=self.region, background_writes=False,
                                         request_timeout=_SILENCE_SECONDS)
        if self.endpoint:
            arguments["scheme"], _, arguments["endpoint_override"] = self.endpoint.partition("://")
        return arguments

    def for_deltalake(self) -> dict[str, str]:
        """Return storage options. deltalake takes any that are missing from the environment."""
        options = {**self.keys, "AWS_REGION": self.region, "AWS_S3_ALLOW_UNSAFE_RENAME": "false"}
        if self.keys and os.environ.get("AWS_SESSION_TOKEN"):
            options.setdefault("AWS_SESSION_TOKEN", "")  # That token belongs to other keys.
        if self.endpoint:
            options |= dict.fromkeys(_ENDPOINTS, self.endpoint)
            options["AWS_ALLOW_HTTP"] = str(self.endpoint.startswith("http:")).lower()
        return options


def _checked(options: Mapping[str, str] | None) -> dict[str, str]:
    if not isinstance(options, (Mapping, type(None))) or not all(
            isinstance(text, str) for pair in (options or {}).items() for text in pair):
        raise TypeError('storage_options must map str to str, as in {"AWS_REGION": "eu-west-1"}')
    given = {name.upper(): value for name, value in (options or {}).items()}
    if unknown := given.keys() - _NAMES:
        raise Invalid(f"storage_options has no option {min(unknown)!r}: use {', '.join(_NAMES)}")
    return given


def _keys_in(source: Mapping[str, str], where: str) -> dict[str, str]:
    keys = {name: source[name] for name in _KEYS if source.get(name)}
    if keys and (absent := [name for name in _KEYS[:2] if name not in keys]):
        raise Invalid(f"{where} has incomplete credentials: add {' and '.join(absent)}")
    for name, value in keys.items():
        if not value.isprintable():  # deltalake would panic.
            raise Invalid(f"{name} in {where} has a line break or a control character: remove it")
    return keys


def _profile_keys(path: str | None, profile: str | None) -> dict[str, str]:
    path = os.path.expanduser(path or "~/.aws/credentials")
    parser = configparser.RawConfigParser(strict=False)
    try:
        with open(path, encoding="utf-8") as file:
            parser.read_file(file)
    except FileNotFoundError:
        pass
    except (configparser.Error, UnicodeDecodeError):  # Their messages would quote a secret.
        raise Invalid(f"{path} is not a credentials file: it needs lines such as [default] and "
                      "aws_access_key_id = KEY") from None
    section = profile or "default"
    entries = parser.items(section) if parser.has_section(section) else ()
    keys = _keys_in({name.upper(): value for name, value in entries}, f"[{section}] in {path}")
    if profile and not keys:
        raise Invalid(f"{path} has no keys for the profile {profile!r}: add them, or set the "
                      "variables that 'aws configure export-credentials --format env' prints")
    return keys


def s3_settings(options: Mapping[str, str] | None) -> S3Settings:
    """Combine storage options with the variables of the same names. The options come first."""
    given = _checked(options)

    def first(*names: str) -> str | None:
        return next((source[name] for source in (given, os.environ) for name in names
                     if source.get(name)), None)

    endpoint = first(*_ENDPOINTS)
    if endpoint is not None:
        parts = urlsplit(endpoint)
        if parts.scheme not in ("http", "https") or not parts.netloc or set("@?#") & set(endpoint):
            raise Invalid("the S3 endpoint must be a URL without credentials, such as "
                          "https://s3.example.org: correct AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL")
        endpoint = parts.geturl().rstrip("/")
    elif os.environ.get("AWS_ENDPOINT"):  # Only deltalake reads it, so the rows would go to AWS.
        raise Invalid("the variable AWS_ENDPOINT is not supported: set AWS_ENDPOINT_URL instead")
    keys = _keys_in(given, "storage_options")
    if not keys and not (given.get(_PROFILE) or given.get(_FILE)):
        keys = _keys_in(os.environ, "the environment")
    keys = keys or _profile_keys(first(_FILE), first(_PROFILE))
    if not keys and endpoint is not None:
        raise Invalid(f"there are no credentials for {endpoint}: set AWS_ACCESS_KEY_ID and "
                      "AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, as variables or in storage_options")
    return S3Settings(endpoint, first(*_REGIONS) or "us-east-1", keys)
