# SPDX-License-Identifier: Apache-2.0
"""The objects of a storage, as its operator sees them."""

import os
import sys
import urllib.parse
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from s3_servers import Client  # noqa: E402

KINDS = ("packs", "index", "log", "keys")


class Directory:
    def __init__(self, url: str) -> None:
        self.url = url

    def list(self, kind: str) -> dict[str, int]:
        return {f"{kind}/{path.name}": path.stat().st_size
                for path in Path(self.url, kind).glob("*")}

    def get(self, name: str) -> bytes:
        return Path(self.url, name).read_bytes()

    def put(self, name: str, data: bytes) -> None:
        Path(self.url, name).write_bytes(data)

    def delete(self, name: str) -> None:
        Path(self.url, name).unlink()


class Prefix:
    def __init__(self, prefix: str) -> None:
        self.url, self._prefix = f"s3://bucket/{prefix}", f"{prefix}/"
        port = urllib.parse.urlsplit(os.environ["AWS_ENDPOINT_URL"]).port
        self._bucket = Client(port or 0, "bucket")

    def list(self, kind: str) -> dict[str, int]:
        return {name.removeprefix(self._prefix): size
                for name, size in self._bucket.list(f"{self._prefix}{kind}/").items()}

    def get(self, name: str) -> bytes:
        return bytes(self._bucket.get(self._prefix + name))

    def put(self, name: str, data: bytes) -> None:
        self._bucket.put(self._prefix + name, data)

    def delete(self, name: str) -> None:
        self._bucket.delete(self._prefix + name)
