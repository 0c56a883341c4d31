# SPDX-License-Identifier: Apache-2.0
"""Real S3 servers on loopback, and a minimal client that serves as an independent oracle.

    with Minio() as server:
        subprocess.run([..., server.url("prefix")], env={**os.environ, **server.environment()})
        assert server.list("prefix/") == {"prefix/name": 5}
"""

import datetime
import hashlib
import hmac
import http.client
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.parse
import xml.etree.ElementTree as ElementTree
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Self

TESTS = Path(__file__).resolve().parents[1]
sys.path += [str(TESTS), str(TESTS / "operate"), str(TESTS / "support")]

from ports import free_port  # noqa: E402
from runner.pidfds import pidfd_open  # noqa: E402
from web_tools import installed  # noqa: E402

ACCESS_KEY = "testkey"
SECRET_KEY = "testsecret123"
REGION = "us-east-1"
WAIT_SECONDS = 180  # Only a failing test waits this long.


def program(package: str, name: str) -> Path:
    """A program from conda-forge, which is installed under build/s3-tools on first use."""
    if not shutil.which("micromamba"):
        print(f"micromamba, which installs {package}, is not on PATH")
        raise SystemExit(77)  # The runner lists the test as skipped.

    def install(folder: Path) -> None:
        subprocess.run(["micromamba", "create", "-qy", "--root-prefix", folder, "-n", "tool",
                        "--override-channels", "-c", "conda-forge", package], check=True)
    return Path(installed(f"s3-tools/{package}", package, install), "envs/tool/bin", name)


class S3Error(Exception):
    def __init__(self, status: int, body: bytes) -> None:
        super().__init__(f"HTTP {status}: {body[:500]!r}")
        self.status = status


class Client:
    """Signs path-style requests for one bucket. Keys are complete, and include any prefix."""

    def __init__(self, port: int, bucket: str) -> None:
        self.port = port
        self.bucket = bucket

    def request(self, method: str, key: str = "", query: Mapping[str, str] | None = None,
                body: bytes = b"", headers: Mapping[str, str] | None = None) -> bytes:
        """The body of a successful response. Any other response raises S3Error."""
        path = urllib.parse.quote(f"/{self.bucket}/{key}" if key else f"/{self.bucket}")
        parameters = urllib.parse.urlencode(sorted((query or {}).items()),
                                            quote_via=urllib.parse.quote)
        now = datetime.datetime.now(datetime.UTC).strftime("%Y%m%dT%H%M%SZ")
        digest = hashlib.sha256(body).hexdigest()
        signed = dict(sorted({"host": f"127.0.0.1:{self.port}", "x-amz-content-sha256": digest,
                              "x-amz-date": now, **(headers or {})}.items()))
        canonical = "\n".join([method, path, parameters, *map(":".join, signed.items()), "",
                               ";".join(signed), digest])
        scope = f"{now[:8]}/{REGION}/s3/aws4_request"
        text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"
        signature = f"AWS4{SECRET_KEY}".encode()
        for part in [*scope.split("/"), text]:
            signature = hmac.digest(signature, part.encode(), "sha256")
        authorization = (f"AWS4-HMAC-SHA256 Credential={ACCESS_KEY}/{scope}, "
                         f"SignedHeaders={';'.join(signed)}, Signature={signature.hex()}")
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=WAIT_SECONDS)
        try:
            connection.request(method, f"{path}?{parameters}" if parameters else path, body,
                               {**signed, "authorization": authorization})
            response = connection.getresponse()
            answer = response.read()
        finally:
            connection.close()
        if response.status // 100 != 2:
            raise S3Error(response.status, answer)
        return answer

    def put(self, key: str, data: bytes) -> None:
        self.request("PUT", key, body=data)

    def get(self, key: str) -> bytes:
        return self.request("GET", key)

    def delete(self, key: str) -> None:
        self.request("DELETE", key)

    def pages(self, query: dict[str, str], markers: Mapping[str, str]
              ) -> Iterator[ElementTree.Element]:
        """Each page of a listing. `markers` maps parameters to the elements that continue it."""
        while True:
            page = ElementTree.fromstring(self.request("GET", query=query))
            yield page
            if page.findtext("{*}IsTruncated") != "true":
                return
            query |= {name: page.findtext("{*}" + tag, "") for name, tag in markers.items()}

    def list(self, prefix: str = "") -> dict[str, int]:
        """The size of each object whose key starts with the prefix."""
        pages = self.pages({"list-type": "2", "prefix": prefix},
                           {"continuation-token": "NextContinuationToken"})
        return {item.findtext("{*}Key", ""): int(item.findtext("{*}Size", ""))
                for page in pages for item in page.iterfind("{*}Contents")}

    def versions(self, prefix: str = "") -> Sequence[str]:
        """The key of each stored version, including those that a delete marker hides."""
        pages = self.pages({"versions": "", "prefix": prefix},
                           {"key-marker": "NextKeyMarker",
                            "version-id-marker": "NextVersionIdMarker"})
        return [item.findtext("{*}Key", "") for page in pages
                for item in page.iterfind("{*}Version")]

    def uploads(self, key: str) -> int:
        """The number of unfinished multipart uploads of a key."""
        page = ElementTree.fromstring(self.request("GET", query={"uploads": "", "prefix": key}))
        return len(page.findall("{*}Upload"))

    def enable_versioning(self) -> None:
        self.request("PUT", query={"versioning": ""}, body=(
            b'<VersioningConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/">'
            b"<Status>Enabled</Status></VersioningConfiguration>"))


class Server(Client):
    """A server with one bucket. It keeps its port and data across restarts. Its process and its
    folder go at the end of the `with` block, and also if the test is killed."""

    def __init__(self, bucket: str = "bucket") -> None:
        super().__init__(free_port(), bucket)
        self.endpoint = f"http://127.0.0.1:{self.port}"
        self.process: subprocess.Popen[bytes] | None = None

    def command(self) -> tuple[Sequence[str | Path], dict[str, str]]:
        """The server's arguments and its variables."""
        raise NotImplementedError

    def __enter__(self) -> Self:
        self.folder = Path(tempfile.mkdtemp(prefix="meshsync-s3-"))
        (self.folder / "data").mkdir()
        self.socket, other = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with other:
            self.janitor = subprocess.Popen(
                [sys.executable, "-S", TESTS / "connect/janitor.py", self.folder],
                stdin=other.fileno(), start_new_session=True)
        return self.start()

    def __exit__(self, *_: object) -> None:
        self.kill()
        self.socket.close()
        self.janitor.wait()

    def start(self) -> Self:
        """Returns once the bucket accepts writes."""
        argv, variables = self.command()
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen(
                argv, env={"HOME": str(self.folder), **variables}, cwd=self.folder,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        descriptor = pidfd_open(self.process.pid)
        socket.send_fds(self.socket, [bytes([signal.SIGKILL])], [descriptor])
        os.close(descriptor)
        deadline = time.monotonic() + WAIT_SECONDS
        while not self.ready():
            if self.process.poll() is not None or time.monotonic() > deadline:
                log_tail = (self.folder / "log").read_text(errors="replace")[-2000:]
                raise RuntimeError(f"{type(self).__name__} did not start:\n{log_tail}")
            time.sleep(0.05)
        return self

    def ready(self) -> bool:
        try:
            self.create(self.bucket)
            self.create("readiness").put("probe", b"ready")
        except (OSError, http.client.HTTPException, S3Error):
            return False
        return True

    def create(self, bucket: str) -> Client:
        """The client of a further bucket, which is created unless it exists."""
        client = Client(self.port, bucket)
        try:
            client.request("PUT")
        except S3Error as error:
            if error.status != http.client.CONFLICT:
                raise
        return client

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None

    def restart(self) -> Self:
        """A crash and the recovery from it."""
        self.kill()
        return self.start()

    def url(self, path: str = "") -> str:
        return f"s3://{self.bucket}/{path}"

    def environment(self, endpoint: str | None = None) -> dict[str, str]:
        """Variables that send a client to this server, or to a proxy of it, and nowhere else."""
        endpoint = endpoint or self.endpoint
        return {"AWS_ENDPOINT_URL": endpoint, "AWS_ENDPOINT_URL_S3": endpoint,
                "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
                "AWS_REGION": REGION, "AWS_DEFAULT_REGION": REGION,
                "AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.devnull,
                "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
                "no_proxy": "127.0.0.1,localhost", "NO_PROXY": "127.0.0.1,localhost"}


class Minio(Server):
    def command(self) -> tuple[Sequence[str | Path], dict[str, str]]:
        return ([program("minio-server", "minio"), "server", "--quiet", "--address",
                 f"127.0.0.1:{self.port}", self.folder / "data"],
                {"MINIO_ROOT_USER": ACCESS_KEY, "MINIO_ROOT_PASSWORD": SECRET_KEY,
                 "MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_CALLHOME_ENABLE": "off",
                 "MINIO_DOMAIN": "localhost"})  # It then also serves BUCKET.localhost.


class SeaweedFS(Server):
    def __init__(self, bucket: str = "bucket") -> None:
        super().__init__(bucket)
        self.ports = [f"-{name}={free_port()}" for name in (
            "master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port",
            "filer.port.grpc", "s3.port.grpc")]

    def command(self) -> tuple[Sequence[str | Path], dict[str, str]]:
        return ([program("seaweedfs", "weed"), "server", f"-dir={self.folder / 'data'}",
                 "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
                 "-master.volumeSizeLimitMB=64", "-volume.max=200", "-s3", f"-s3.port={self.port}",
                 "-s3.port.iceberg=0", "-s3.domainName=localhost", *self.ports],
                {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
                 "AWS_EC2_METADATA_DISABLED": "true", "TMPDIR": str(self.folder)})
