# SPDX-License-Identifier: Apache-2.0
"""The directory of a training job on the founder: a log and a database that stay open, a rotating
checkpoint, a link to it, and a secret. Each step is tagged, and the other devices receive it."""

import contextlib
import os
import sqlite3
from collections.abc import Callable
from pathlib import Path

from device import Device
from feature import Feature
from shell import Mismatch, expect


def files_at(step: int) -> dict[str, bytes]:
    return {"events": b"start\n" + b"".join(b"loss %d\n" % i * 3000 for i in range(1, step + 1)),
            f"step-{step}/model": b"weights\n" * 5000 + b"%d\n" % step,
            f"step-{step}/optimizer": b"moments %d\n" % step * 50}


def compare(where: str, read: Callable[[str], bytes], step: int) -> None:
    expect(f"wrong files {where}", [key for key, data in files_at(step).items()
                                    if read(key) != data], [])
    with contextlib.closing(sqlite3.connect(":memory:")) as log:
        log.deserialize(read("log.sqlite"))
        expect(f"the database {where}", log.execute("select step from log").fetchall(),
               [(i,) for i in range(1, step + 1)])


class Jobs(Feature):
    can_lose = False
    commits_later = True

    def set_up(self, founder: Device) -> None:
        self.trainer = founder
        self.top = Path(founder.name, "jobs")
        self.step = 0
        self.added: set[Device] = set()
        self.stale: set[Device] = set()  # Their directories have outlived their stores.
        self.shell.run("mkdir", str(self.top))
        self.shell.append(f"{self.top}/.meshignore", ".env\n*.tmp\n")
        self.shell.append(f"{self.top}/.env", "TOKEN=private\n")
        self.shell.append(f"{self.top}/events", "start\n")
        self.log = self.shell.enter_context(
            contextlib.closing(sqlite3.connect(self.top / "log.sqlite")))
        self.execute("create table log (step)")
        self.settle(founder)
        founder.cli(f"folder sync lab {self.top}")  # A log extends its synced version.
        self.shell.note(f"exec 9>>{self.top}/events")
        self.shell.enter_context((self.top / "events").open("a"))
        self.act(founder)

    def execute(self, statement: str) -> None:
        self.shell.note(f"sqlite3 {self.top}/log.sqlite '{statement}'")
        self.log.executescript(statement)

    def can_act(self, device: Device) -> bool:
        return device is self.trainer and not device.recovering and not device.old_id

    def act(self, device: Device) -> None:
        self.step = step = self.step + 1
        self.execute(f"insert into log values ({step})")
        self.shell.run("sh", "-ec", f"cd {self.top}; yes loss {step} | head -3000 >>events; "
                       f"mkdir new.tmp; (yes weights | head -5000; echo {step}) >new.tmp/model; "
                       f"yes moments {step} | head -50 >new.tmp/optimizer; mv new.tmp step-{step}; "
                       f"ln -sfn step-{step} latest; rm -rf step-{step - 1}")
        device.cli(f"tag lab job-{step}")
        if step > 2:
            device.cli(f"tag lab job-{step - 2} --delete")
        self.record(device, "step", step)

    def after(self, step: str, device: Device) -> None:
        if step in ("restore", "leave --erase"):
            self.added.discard(device)
        if step in ("restore", "repair", "leave --erase"):
            self.stale.add(device)

    def settle(self, device: Device) -> None:
        if device not in self.added:
            self.shell.mkdir(f"{device}/jobs")
            option = "" if device is self.trainer else "--receive-only"
            device.cli(f"folder add lab {device}/jobs {option}")
            self.added.add(device)

    def check(self, device: Device) -> None:
        step = self.view(device)["step"]
        for tagged in range(max(1, step - 1), step + 1):
            self.check_tag(device, tagged)
        if device is not self.trainer:
            self.world.eventually(lambda: self.check_directory(device, step))
        self.stale.discard(device)

    def check_tag(self, device: Device, step: int) -> None:
        tag = f"job-{step}"
        keys = self.world.eventually(lambda: device.scan("jobs", tag))
        expect(f"the keys at {tag}", {key for key in keys if not key[-1].isdigit()},
               {*files_at(step), "log.sqlite", "latest", ".meshignore"})
        self.world.eventually(lambda: device.http("wait?content&timeout=0.2"))
        compare(f"at {tag}", lambda key: device.http(f"collections/jobs/files/{key}?at={tag}").body,
                step)

    def held_files(self, step: int) -> set[str]:
        """Deleted checkpoints may be held. Replaced files may only if their history is gone."""
        deleted = {key for old in range(1, step) for key in (*files_at(old), f"step-{old}")}
        replaced = {"events", "log.sqlite", "latest"}
        return deleted | replaced if self.world.has_snapshots and step > 1 else deleted - replaced

    def check_directory(self, device: Device, step: int) -> None:
        top = Path(device.name, "jobs")
        [status] = (one for one in device.http("folders")["folders"] if one["collection"] == "jobs")
        old = self.held_files(step) if device in self.stale else ()
        for item in status["items"]:  # The user deletes the stale files that the node reports.
            if item["path"] in old and "delete" in item["detail"]:
                self.shell.run("rm", "-rf", str(top / item["path"]))
        try:
            compare(f"in {top}, with {status}", lambda key: (top / key).read_bytes(), step)
            expect("the link", os.readlink(top / "latest"), f"step-{step}")
            expect(f"the checkpoints, with {status}",
                   {path.parent.name for path in top.glob("step-*/*")}, {f"step-{step}"})
        except FileNotFoundError as error:
            raise Mismatch(f"{error}, with {status}") from None
