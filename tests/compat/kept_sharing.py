#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests the kept files with which a release shared and saved data: backups, bundles, a synced
folder, pins with their working copies, and storages in a directory and in a bucket. It also has the
nodes that the release prepared for a rollback. The expected contents are the inputs in this file.
With --keep, the release's binary writes the files into tests/vectors instead.
usage: kept_sharing.py RELEASE [--keep]"""

import json
import os
import random
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path
from unittest import mock

import releases

sys.path += [f"{releases.ROOT}/tests/{name}" for name in ("e2e", "cold")]
import sharers  # noqa: E402
from cold_kit import s3_server  # noqa: E402
from support import Checks, Place, main  # noqa: E402
from working_copies import EMPTY, User, noise  # noqa: E402

SECRET = "5e" * 32
DISK = "/proc/self/cwd/disk"  # Relative to each command's directory, so it is valid anywhere.
ROWS = {str(number): {"x": number / 4} for number in range(300)}
LOG = b"".join(b"%04d" % block * 1000 for block in range(150))  # Large enough to share pieces.
ONE = {"labels.csv": b"id,label\n1,cat\n", "sub/a": noise(1), "sub/run": ("x", b"#!/bin/sh\n"),
       "link": ("link", "labels.csv"), "empty": EMPTY, "log": LOG[:9000]}
TWO = ONE | {"sub/a": noise(2), "log": LOG[:9000] + b"more", "new": b""}
WEIGHTS = {".": random.Random(3).randbytes(6000)}
LIVE = {"notes": b"second", "sub/a": noise(4)}
BUNDLES = {"plain.bundle": [], "compressed.bundle": ["--compress"],
           "encrypted.bundle": ["--encrypt"]}
FORMATS = {"for-0.3": "0.3", "for-0.4": "0.4-rollback", "as-0.3": None}


class Home(User):
    """A machine whose commands find the secret."""

    def __init__(self, checks: Checks, place: Place, name: str) -> None:
        super().__init__(checks, place, name)
        place.write("meshsync.secret", SECRET)
        self.env["CREDENTIALS_DIRECTORY"] = place.folder

    def do(self, line: str, data: str | bytes | None = None) -> str:
        return self.must(*line.split(), data=data).out.strip()


def logs(home: Home) -> dict[str, bytes]:
    """A file's versions by tag. It is small wherever encryption keeps it from being compressed."""
    start = LOG if home.home.name in FORMATS else LOG[:5000]
    return {f"v{number}": start + b"appended\n" * number for number in range(3)}


def fill(home: Home, *options: str) -> None:
    home.must("space", "create", "s", *options)
    home.do("collection s c --type register")
    home.do("collection s t --key id:i8 --columns x:f8")
    home.do("import s t - --format csv",
            "id,x\n" + "".join(f"{key},{row['x']}\n" for key, row in ROWS.items()))
    for tag, data in logs(home).items():
        home.do("put s c log --content --file -", data)
        home.do(f"tag s {tag}")


def check_filled(checks: Checks, home: Home) -> None:
    name = home.home.name
    rows = map(json.loads, home.do("export s t").splitlines())
    checks.equal({str(row["key"]): row["value"] for row in rows}, ROWS, f"{name}: the rows")
    for tag, data in logs(home).items():
        answer = home.run("get", "s", "c", "log", "--at", tag)
        checks.that(answer.raw == data, f"{name}: the file at {tag}", answer.err)
    home.do("verify s")
    home.do("content verify s")


def lasting_ticket(home: Home) -> str:
    """The tickets of release 0.5 never expire, and its option takes only times."""
    return home.do("space invite s" + ("" if sys.argv[1] == "0.5" else " --expires never"))


def write_archives(homes: dict[str, Home]) -> None:
    plain, encrypted, member = homes["plain"], homes["encrypted"], homes["member"]
    fill(plain)
    fill(encrypted, "--encrypt", "--cost", "minimal")
    plain.write("ticket", lasting_ticket(plain))
    member.do("space join -", plain.text("ticket"))
    member.do("bundle request s ../plain/request.bundle")
    plain.do(f"access grant s {member.do('id')} writer")
    for name, options in BUNDLES.items():
        plain.must("bundle", "create", "s", name, "--content", *options)
    plain.do("put s c late yes")
    plain.do("bundle create s delta.bundle --since plain.bundle")
    for home in (plain, encrypted):
        home.do("backup node.backup --content")


def write_formats(homes: dict[str, Home]) -> None:
    homes["as-0.3"].env["MESHSYNC_COMPAT"] = "0.3"
    for name, release in FORMATS.items():
        home = homes[name]
        fill(home)
        home.add(LIVE | {"notes": b"first"}, "live")
        home.do("folder add s live")
        home.do("folder sync s")
        home.add(LIVE, "live")
        home.do("folder sync s")
        if release:
            home.do(f"migrate {release}")


def write_pushed(home: Home, url: str) -> None:
    home.push(ONE, "--tag", "v1", "--to", url)
    home.push(TWO, "--tag", "v2")
    home.write("key", home.do("share d --read-key ci"))
    home.write("ticket", json.loads(home.do("share d --write --expires never --json"))["ticket"])


def write_sharing(homes: dict[str, Home], bucket: Path) -> None:
    owner, guest, live, rows = (homes[name] for name in ("owner", "guest", "live", "rows"))
    write_pushed(owner, DISK)
    owner.push(WEIGHTS, path="weights")
    (guest.home / "disk").symlink_to("../owner/disk")
    guest.do("clone - --at v1 --only sub", owner.text("ticket"))
    guest.add({"sub/edited": b"not pushed"})
    live.do("space create s")
    live.add(LIVE | {"notes": b"first", "gone": b"deleted"}, "live")
    live.do("folder add s live")
    live.do("folder sync s")
    live.add(LIVE, "live")
    (live.home / "live/gone").unlink()
    live.do("folder sync s")
    fill(rows)
    rows.do(f"storage add s {DISK}")
    rows.write("ticket", lasting_ticket(rows))
    rows.do("storage sync s")
    with s3_server() as server:
        homes["cloud"].env |= server.environment()
        write_pushed(homes["cloud"], "s3://bucket/d")
        for key in server.list():
            (bucket / key).parent.mkdir(parents=True, exist_ok=True)
            (bucket / key).write_bytes(server.get(key))


HOMES = ("plain", "encrypted", "member", *FORMATS, "owner", "guest", "live", "rows", "cloud")


def exact_tables(action: str, place: Place, package: str) -> None:
    subprocess.run([sys.executable, f"{releases.ROOT}/tests/compat/table_stores.py", action,
                    place.path("tables")], env=os.environ | {"PYTHONPATH": package}, check=True)


def archive_of(release: str) -> Path:
    return Path(releases.ROOT, f"tests/vectors/sharing-{release}.tar.xz")


def keep(release: str) -> None:
    program = f"{releases.built(release, 'build/meshnode-s3')}/meshnode"
    with Place("sharing") as place, mock.patch.object(sharers, "MESHNODE", program):
        homes = {name: Home(Checks(), place, name) for name in HOMES}
        write_archives(homes)
        write_formats(homes)
        write_sharing(homes, Path(place.path("bucket")))
        exact_tables("write_exact_0_5", place, releases.python_package(release))
        with tarfile.open(archive_of(release), "w:xz") as archive:
            for name in (*HOMES, "bucket", "tables"):
                archive.add(place.path(name), name)


def check_archives(checks: Checks, place: Place, homes: dict[str, Home]) -> None:
    plain = homes["plain"]
    for name in ("plain", "encrypted"):
        check_filled(checks, homes[name])
        restored = Home(checks, place, f"restored-{name}")
        restored.do(f"restore ../{name}/node.backup")
        check_filled(checks, restored)
    for name in BUNDLES:
        reader = Home(checks, place, name)
        shutil.copytree(homes["member"].home, reader.home, dirs_exist_ok=True)
        for bundle in (name, "delta.bundle"):
            reader.do(f"bundle apply ../plain/{bundle}")
        check_filled(checks, reader)
        checks.equal(reader.do("get s c late"), "yes", f"the bundle that follows {name}")
    plain.do("bundle create s answer.bundle --since request.bundle --content")
    homes["member"].do("bundle apply ../plain/answer.bundle")
    check_filled(checks, homes["member"])


def check_folder(checks: Checks, home: Home) -> None:
    home.do("folder add s live")  # The folder has moved.
    home.add({"later": b"added"}, "live")
    home.do("folder sync s")
    wanted = LIVE | {"later": b"added"}
    checks.equal(home.tree("live"), wanted, f"{home.home.name}: the folder")
    keys = [json.loads(line)["key"] for line in home.do("export s live").splitlines()]
    checks.equal({key: home.must("get", "s", "live", key).raw for key in keys}, wanted, "its rows")


def check_pushed(owner: Home, job: Home, clone: Home) -> None:
    """The owner's node is stopped, so the others read the storage alone."""
    shutil.copy(owner.home / "d.mesh", job.home)
    job.env["MESHNODE_KEY"] = owner.text("key")
    job.pulls(TWO)
    clone.do("clone - --at v1", owner.text("ticket"))
    clone.has(ONE, "the ticket gets the first version")
    clone.pulls(TWO, "--at", "main")
    clone.push(TWO | {"third": b"3"})
    owner.pulls(TWO | {"third": b"3"}, "--at", "main")
    owner.pulls(ONE, "--at", "v1")


def check_sharing(checks: Checks, place: Place, homes: dict[str, Home]) -> None:
    def beside(home: Home, name: str) -> Home:
        other = Home(checks, place, f"{home.home.name}-{name}")
        (other.home / "disk").symlink_to(home.home / "disk")
        return other

    owner, guest, rows, cloud = (homes[name] for name in ("owner", "guest", "rows", "cloud"))
    guest.pulls({"sub/a": TWO["sub/a"], "sub/run": TWO["sub/run"], "sub/edited": b"not pushed"},
                "--at", "v2", "--merge")
    check_pushed(owner, beside(owner, "job"), beside(owner, "clone"))
    (owner.home / "weights").unlink()
    owner.pulls(WEIGHTS, "--force", path="weights")
    reader = beside(rows, "reader")
    reader.do("space join -", rows.text("ticket"))
    reader.do("storage sync s")
    check_filled(checks, reader)
    bucket = Path(place.path("bucket"))
    with s3_server() as server:
        for path in filter(Path.is_file, bucket.rglob("*")):
            server.put(str(path.relative_to(bucket)), path.read_bytes())
        cloud.env |= server.environment()
        check_pushed(cloud, Home(checks, place, "cloud-job"), Home(checks, place, "cloud-clone"))


def test(checks: Checks) -> None:
    with Place("sharing") as place:
        homes = {name: Home(checks, place, name) for name in HOMES}
        subprocess.run(["tar", "-xpof", archive_of(sys.argv[1]), "-C", place.folder], check=True)
        check_archives(checks, place, homes)
        for name in (*FORMATS, "live"):
            check_folder(checks, homes[name])
        for name in FORMATS:
            check_filled(checks, homes[name])
        homes["live"].do("folder restore s gone")
        checks.equal(homes["live"].text("live/gone"), "deleted", "the folder's deleted file")
        check_sharing(checks, place, homes)
        exact_tables("check_exact_0_5", place, f"{releases.BUILD}/python")


if __name__ == "__main__":
    if sys.argv[2:] == ["--keep"]:
        keep(sys.argv[1])
    else:
        main(test)
