#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Real programs work in a shared folder unattended: nothing is approved, `doctor` finds no error,
and the trees become equal. An unmounted disk deletes nothing, and `rm -rf` can be undone. Run it
with a Python that has torchvision, transformers, accelerate and pyarrow."""

import contextlib
import hashlib
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "e2e"))
from sharers import Machine, first_line  # noqa: E402
from support import Place, main, until  # noqa: E402

SECONDS = 90
FILES = 120  # More than the delete guard allows.


def listing(top):
    """Returns None if the tree changes meanwhile."""
    def describe(path):
        return (os.readlink(path) if path.is_symlink() else "directory" if path.is_dir() else
                (hashlib.sha256(path.read_bytes()).hexdigest(), path.stat().st_mode & 0o100))

    with contextlib.suppress(FileNotFoundError):
        return {str(path.relative_to(top)): describe(path) for path in top.rglob("*")
                if path != top / ".meshsync"}


class Pair:
    """A sharer whose folder is on a disk of its own, and a colleague who follows it."""

    def __init__(self, checks, place):
        self.checks, self.a, self.b = checks, Machine(place, "a"), Machine(place, "b")
        self.a.env = {key: value for key, value in self.a.env.items() if not key.startswith("GIT_")}
        self.here, self.there = self.a.home / "mnt/data", self.b.home / "data"
        self.shell("mkdir -p disk/data mnt && mount --bind disk mnt")
        self.sharer, self.ticket = self.a.serve("mnt/data")
        first_line(self.b.start("clone", self.ticket, "--follow"))

    def shell(self, line):
        subprocess.run(["sh", "-ec", line], cwd=self.a.home, env=self.a.env, check=True,
                       timeout=SECONDS)

    def errors(self):
        return [finding for machine in (self.a, self.b)
                for finding in machine.run("doctor", "--json").one()["findings"]
                if finding["severity"] == "error"]

    def settle(self, what, wanted=None):
        """Waits without a command that would hurry the folder."""
        while wanted is None:
            wanted = listing(self.here)
        # A transfer in progress has a temporary directory, which must be gone in the end.
        wanted = {name: what for name, what in wanted.items()
                  if Path(name).parts[0] != ".meshsync.tmp"}
        if not until(lambda: listing(self.there) == wanted == listing(self.here), SECONDS, 0.2):
            raise AssertionError(what, *(
                (sorted(dict(listing(top).items() ^ wanted.items()))[:9],
                 machine.run("folder", "status", "data").out[:600])
                for machine, top in ((self.a, self.here), (self.b, self.there))))
        self.checks.equal(self.errors(), [], f"doctor after {what}")


def images(pair):
    from PIL import Image
    from torchvision.datasets import ImageFolder

    for name in ("cat", "dog"):
        (pair.here / name).mkdir()
        Image.effect_noise((99, 99), 50).save(pair.here / name / "0.png")
    pair.settle("adding images")
    for top in (pair.here, pair.there):
        pair.checks.equal(ImageFolder(top).classes, ["cat", "dog"], "ImageFolder's classes")


def rsync(pair):
    for generation in range(2):
        for n in range(FILES):
            pair.a.write(f"source{generation}/raw/{generation}-{n}.dat", os.urandom(5000))
        pair.shell(f"rsync -a --delete source{generation}/ mnt/data/")
        pair.settle("rsync --delete", listing(pair.a.home / f"source{generation}"))


def parquet(pair):
    import pyarrow as pa
    import pyarrow.parquet as pq

    for generation in range(2):
        shutil.rmtree(pair.here / "table", ignore_errors=True)
        rows = range(FILES * 200)
        table = pa.table({"day": [n % (FILES + 30) for n in rows],
                          "value": [f"{generation} {os.urandom(16).hex()}" for _ in rows]})
        pq.write_to_dataset(table, pair.here / "table", partition_cols=["day"])
        pair.settle("pyarrow's rebuild")
    pair.checks.that(sorted(pq.read_table(pair.there / "table")["value"].to_pylist()) ==
                     sorted(table["value"].to_pylist()), "the peer reads one generation")


def trainer(pair):
    import torch
    import transformers as hf

    class Watch(hf.TrainerCallback):
        def on_save(self, args, state, control, **_):
            if state.global_step == 2:  # The later checkpoints replace each other at full speed.
                pair.checks.that(until((pair.there / "run/checkpoint-2/optimizer.pt").exists,
                                       SECONDS), "a checkpoint arrives during the job")
                pair.checks.equal(pair.errors(), [], "doctor during the job")

    model = hf.GPT2LMHeadModel(hf.GPT2Config(vocab_size=999, n_embd=32, n_layer=1, n_head=1))
    arguments = hf.TrainingArguments(str(pair.here / "run"), max_steps=12, save_steps=2,
                                     save_total_limit=1, logging_steps=4, report_to="tensorboard",
                                     use_cpu=True, disable_tqdm=True)
    rows = [{"input_ids": row, "labels": row} for row in torch.randint(999, (96, 8))]
    hf.Trainer(model, arguments, train_dataset=rows, callbacks=[Watch]).train()
    pair.settle("Trainer")
    [checkpoint] = pair.there.glob("run/checkpoint-*")
    pair.checks.that(torch.equal(hf.GPT2LMHeadModel.from_pretrained(checkpoint).lm_head.weight,
                                 model.lm_head.weight), "the peer loads the last weights")


def tar(pair):
    pair.shell("cd mnt/data; tar cf raw.tar --remove-files raw")
    pair.settle("packing with tar")
    pair.shell("cd mnt/data; tar xf raw.tar; rm raw.tar")
    pair.settle("unpacking with tar")


def git(pair):
    commit = "git add -A; git -c user.name=test -c user.email=test@example.org commit -qm"
    pair.shell(f"cd mnt/data/raw; git init -qb main; {commit} one")
    pair.settle("git commit")
    pair.shell(f"cd mnt/data/raw; git checkout -qb other; git rm -q '*.dat'; echo x >x;"
               f"{commit} two; git gc -q --prune=now; git checkout -q main")
    pair.settle("git gc and checkout")
    pair.shell("git -C ../b/data/raw fsck --strict")


def unmount(pair):
    before = listing(pair.here)
    assert until(lambda: subprocess.call(["umount", pair.a.home / "mnt"]) == 0, SECONDS)
    pair.here.mkdir()
    pair.checks.that(pair.a.run("folder", "sync", "data").code != 0, "sync reports a missing disk")
    pair.checks.that(until(lambda: pair.b.run("clone", pair.ticket).code != 0, SECONDS),
                     "and so does clone")
    pair.checks.that(listing(pair.there) == before, "an unmounted disk deletes nothing")
    pair.shell("mount --bind disk mnt; echo back >mnt/data/back")
    pair.settle("mounting the disk again")


def remove(pair):
    before = listing(pair.here)
    pair.shell("rm -rf mnt/data/run")
    pair.settle("deleting a directory")
    pair.a.must("folder", "restore", "data", "run")
    pair.settle("restoring it", before)
    for everything in ("mnt/data/*", "mnt/data"):
        pair.shell(f"rm -rf {everything}")
        pair.a.run("folder", "sync", "data")
        pair.a.must("folder", "restore", "data")
        pair.settle(f"restoring after rm -rf {everything}", before)


def test(checks):
    with Place("real-programs") as place:
        try:
            pair = Pair(checks, place)
            for step in (images, rsync, parquet, trainer, tar, git, unmount, remove):
                began = time.monotonic()
                step(pair)
                print(f"{step.__name__}: {time.monotonic() - began:.1f} s", flush=True)
        finally:
            subprocess.call(["umount", "-l", place.path("a/mnt")])


if __name__ == "__main__":
    if "--inside" not in sys.argv:
        within = ["unshare", "-m" if os.geteuid() == 0 else "-rm"]
        if subprocess.call([*within, "true"]) != 0:
            print("this test needs a mount namespace")
            sys.exit(77)
        os.execvp("unshare", [*within, sys.executable, __file__, "--inside"])
    os.environ.update(HF_HUB_OFFLINE="1", TRANSFORMERS_OFFLINE="1", HF_HUB_DISABLE_TELEMETRY="1",
                      OMP_NUM_THREADS="1")
    main(test)
