# SPDX-License-Identifier: Apache-2.0
"""Decides the endpoint, region and credentials of a bucket.

pyarrow and deltalake each read a different part of the AWS variables. Both therefore get explicit
values, so that the data files and the log of a table always go to the same server. meshnode-s3
resolves profiles and roles, so that they mean the same as for meshnode.
"""

from __future__ import annotations

import configparser
import json
import math
import os
import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote, urlsplit

from ._errors import Invalid, Refused

_KEYS = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")
_PROFILE, _FILE = "AWS_PROFILE", "AWS_SHARED_CREDENTIALS_FILE"
_ENDPOINTS = ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")
_REGIONS = ("AWS_REGION", "AWS_DEFAULT_REGION")
_CONFIG, _STS = "AWS_CONFIG_FILE", "AWS_ENDPOINT_URL_STS"
_IDENTITY = ("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN", "AWS_ROLE_SESSION_NAME")
_NAMES = (*_ENDPOINTS, *_REGIONS, *_KEYS, _PROFILE, _FILE, _CONFIG, _STS, *_IDENTITY)
URL_SETTINGS = {"endpoint": _ENDPOINTS[0], "region": _REGIONS[0], "profile": _PROFILE}
_SILENCE_SECONDS = 60  # pyarrow's 3 are too few for a busy server to complete an upload.


@dataclass(frozen=True)
class S3Settings:
    """How to reach a bucket. Without keys, each library asks AWS for the machine's role."""

    endpoint: str | None
    region: str
    keys: Mapping[str, str] = field(repr=False)
    renew_at: float = math.inf  # The Unix time from which temporary keys should be replaced.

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
    return _keys_in({name.upper(): value for name, value in entries}, f"[{section}] in {path}")


def _resolve(given: Mapping[str, str], keys: Mapping[str, str], endpoint: str | None,
             region: str | None) -> dict[str, Any] | None:
    """Ask meshnode-s3. Returns None if the package was built without it."""
    program = (shutil.which("meshnode-s3", path=os.path.dirname(os.path.abspath(__file__)))
               or shutil.which("meshnode-s3"))
    if program is None:
        return None
    variables = {name: value for name, value in os.environ.items() if name not in _KEYS}
    variables |= {name: value for name, value in given.items() if value} | dict(keys)
    variables |= {_ENDPOINTS[0]: endpoint or "", _REGIONS[0]: region or ""}
    url = "s3://bucket"
    if given.get(_PROFILE) and not keys:  # It overrides the variables, which its role may use.
        url += f"?profile={quote(given[_PROFILE])}"
        variables |= {name: os.environ.get(name, "") for name in _KEYS}
    done = subprocess.run([program, "--resolve", url], env=variables, stdin=subprocess.DEVNULL,
                          capture_output=True, check=False)
    return dict(json.loads(done.stdout)) if done.stdout.endswith(b"}\n") else None


def _without_program(config: str | None, endpoint: str | None) -> None:
    """Refuse to send data to AWS if a profile may name another server."""
    path = os.path.expanduser(config or "~/.aws/config")
    if endpoint is None and os.access(path, os.R_OK):
        with open(path, "rb") as file:
            if b"endpoint_url" in file.read():
                raise Invalid(f"the endpoint_url in {path} needs the program meshnode-s3: install "
                              "it, or set AWS_ENDPOINT_URL")


def s3_settings(options: Mapping[str, str] | None,
                query: Mapping[str, str] | None = None) -> S3Settings:
    """Combine a URL's query, storage options, variables and the profile, in that order."""
    given = _checked(options) | {URL_SETTINGS[name]: text for name, text in (query or {}).items()}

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
    if not keys and not any(map(given.get, (_PROFILE, _FILE, _IDENTITY[0]))):
        keys = _keys_in(os.environ, "the environment")
    profile, region = first(_PROFILE, "AWS_DEFAULT_PROFILE"), first(*_REGIONS)
    plain = keys or _profile_keys(first(_FILE), profile)
    found = _resolve(given, keys, endpoint, region)
    renew_at = math.inf
    if found is None or (not found["configured"] and plain and endpoint):
        _without_program(first(_CONFIG), endpoint)
        keys, problem = plain, "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE"
    else:
        problem = found["problem"]
        if problem and not found["lacks_source"] and (found["configured"] or not profile):
            raise (Refused if found["configured"] else Invalid)(problem)
        endpoint, region = found["endpoint"].rstrip("/") or None, found["region"]
        keys, renew_at = _keys_in(found, found["source"]), found["renew_ms"] / 1000 or math.inf
        is_pod = found["source"] == "the container" or (
            found["source"] == "the web identity" and os.environ.get(_IDENTITY[0]))
        if is_pod and not (endpoint or profile or first(_STS) or given.keys() - _REGIONS):
            keys = {}  # At AWS, both libraries renew a pod's keys even during an upload.
    if not keys and profile:
        raise Invalid(f"there are no keys for the profile {profile!r}: {problem}")
    if not keys and endpoint is not None:
        raise Invalid(f"there are no credentials for {endpoint}: "
                      + problem.removeprefix("there are no S3 credentials; "))
    return S3Settings(endpoint, region or "us-east-1", keys, renew_at)
