# SPDX-License-Identifier: Apache-2.0
"""Unmodified S3 and Hub libraries read a pushed path. Arguments select the clients."""

import os
import ssl
import subprocess
import sys
import urllib.request
from functools import partial
from pathlib import Path

import pyarrow.fs
import pyarrow.parquet

sys.path.append(str(Path(__file__).resolve().parents[1] / "e2e"))

from gateway_support import Gateway
from http_support import Api
from sharers import Machine
from support import Place, main

NAMES = ["100%.txt", "a b+c.txt", "day=1/p(1).txt", "x&y<z.txt", "é日本.txt"]
MANY = 10_001  # More than the Hub's page.


def arrow(checks, api):
    import polars
    rows = polars.scan_parquet("s3://rows/v1/data/*.parquet")
    checks.equal(rows.collect()["n"].to_list(), [1] * 9, "polars")
    files = pyarrow.fs.S3FileSystem(endpoint_override=api.url)
    table = pyarrow.parquet.read_table("rows/main/data", filesystem=files)
    checks.equal(table["n"].to_pylist(), [2] * 9, "pyarrow")
    tag = files.open_input_stream("rows/.tags/main").read().decode()
    for version in (tag, "team@2Fbest"):
        table = pyarrow.parquet.read_table(f"rows/{version}/data", filesystem=files)
        rows = polars.scan_parquet(f"s3://rows/{version}/data/*.parquet").collect()
        checks.equal((table["n"].to_pylist(), rows["n"].to_list()), ([2] * 9,) * 2, version)


def hub(checks, api):
    from datasets import load_dataset
    from huggingface_hub import HfApi, HfFileSystem, list_repo_files, login, snapshot_download
    for streaming in (False, True):
        rows = load_dataset("rows/files", revision="v1", split="train", streaming=streaming)
        checks.equal([row["n"] for row in rows], [1] * 9, "load_dataset")
    checks.equal(len(list_repo_files("misc/files")), MANY + len(NAMES), "all pages")
    folder = Path(snapshot_download("misc", allow_patterns="names/*"))
    checks.equal([(folder / "names" / name).read_text() for name in NAMES], NAMES, "a snapshot")
    checks.equal(HfFileSystem().read_text(f"misc/files/names/{NAMES[1]}"), NAMES[1], "hf://")
    checks.that(HfFileSystem().modified(f"misc/files/names/{NAMES[1]}").year > 2020, "its time")
    checks.equal({ref.name for ref in HfApi().list_repo_refs("rows/files").branches},
                 {"main", "team/best"}, "the aliases")
    refusals(checks, api)
    login(os.environ["HF_TOKEN"])


def refusals(checks, api):
    import huggingface_hub as hf
    name = "data/train-00000-of-00001.parquet"
    calls = (partial(hf.snapshot_download, "rows/files"),
             partial(hf.hf_hub_download, "rows/files", name),
             partial(hf.hf_hub_download, "rows/files", name, local_dir=api.place.path("local")))
    other = Gateway.of(api.node, "other", "--space", "misc").keys["token"]
    for call in calls:
        call()
        for token, cause in (("unknown", "token"), (other, "limited to the space")):
            try:
                got = f"the cached {call(token=token)}"
            except hf.errors.RevisionNotFoundError as error:
                got = error.server_message
            checks.that(cause in got, "a refusal is raised with its cause", got)
    checks.that(not hf.repo_exists("none/files"), "a repository that does not exist")


def boto(checks, api):
    """This turns on TLS, so it comes last."""
    import boto3
    from botocore.config import Config
    cert, key = api.place.path("cert"), api.place.path("key")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=node",
                    "-addext", "subjectAltName=IP:127.0.0.1", "-out", cert, "-keyout", key],
                   check=True, capture_output=True)
    api.node.stop()
    api.start(f"cert_file = {cert}\nkey_file = {key}")
    client = boto3.client("s3", endpoint_url=api.url, verify=cert,
                          config=Config(signature_version="s3v4"))
    for call in ("list_objects", "list_objects_v2"):
        pages = client.get_paginator(call).paginate(Bucket="misc", Prefix="main/names/", MaxKeys=2)
        checks.equal([client.get_object(Bucket="misc", Key=name)["Body"].read().decode()
                      for name in pages.search("Contents[].Key")], NAMES, call)
    link = client.generate_presigned_url("get_object", {"Bucket": "misc", "Key": "main/many/7"})
    with urllib.request.urlopen(link, context=ssl.create_default_context(cafile=cert)) as response:
        checks.equal(response.read(), b"7", "a presigned link")


def only_loopback(event, given):
    if event == "socket.getaddrinfo" and given[0] != "127.0.0.1":
        raise OSError(f"the test must not look up {given[0]}")


def test(checks):
    with Place("gateway-clients") as place:
        api, ada = Api(checks, place), Machine(place, "ada")
        ada.env["MESHNODE_DIR"] = api.node.folder
        (ada.home / "rows/data").mkdir(parents=True)
        for number in (1, 2):
            pyarrow.parquet.write_table(pyarrow.table({"n": [number] * 9}),
                                        ada.home / "rows/data/train-00000-of-00001.parquet")
            ada.must("push", "rows", "--tag", f"v{number}")
        ada.must("tag", "rows", "team/best", "--as", "v2")
        for folder, names in (("names", NAMES), ("many", map(str, range(MANY)))):
            for name in names:
                ada.write(f"misc/{folder}/{name}", name)
        ada.must("push", "misc")
        keys = Gateway.of(api.node).keys
        for name in set(os.environ) - {"PATH"}:
            del os.environ[name]
        os.environ.update(
            HOME=place.folder, AWS_ENDPOINT_URL=api.url, AWS_REGION="us-east-1",
            AWS_ACCESS_KEY_ID=keys["access_key_id"], AWS_EC2_METADATA_DISABLED="true",
            AWS_SECRET_ACCESS_KEY=keys["secret_access_key"], HF_ENDPOINT=api.url + "/hf",
            HF_TOKEN=keys["token"], HF_HUB_DISABLE_TELEMETRY="1", HF_UPDATE_DOWNLOAD_COUNTS="0")
        sys.addaudithook(only_loopback)
        for step in (arrow, hub, boto):
            if step.__name__ in sys.argv or len(sys.argv) == 1:
                step(checks, api)


if __name__ == "__main__":
    main(test)
