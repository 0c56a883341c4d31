# SPDX-License-Identifier: Apache-2.0
"""A PyTorch job that resumes from the newest checkpoint in its directory.

    pip install torch tensorboard
    python train_resumable.py DIRECTORY STEPS

It trains a network to imitate a random one, and writes TensorBoard events, a SQLite log and
rotating checkpoints. It does not use meshsync: docs/guides/training.md syncs its directory.
"""

import contextlib
import hashlib
import shutil
import sqlite3
import sys
from pathlib import Path

import torch
from torch.utils.tensorboard import SummaryWriter

SAVE_STEPS = 100
CHECKPOINTS_KEPT = 2


def network() -> torch.nn.Module:
    return torch.nn.Sequential(torch.nn.Linear(128, 1024), torch.nn.Tanh(),
                               torch.nn.Linear(1024, 10))


def checkpoints(directory: Path) -> list[Path]:
    return sorted(directory.glob("step-*"))


def save(directory: Path, step: int, model: torch.nn.Module,
         optimizer: torch.optim.Optimizer) -> None:
    """Write a checkpoint under a temporary name, so that it appears complete or not at all."""
    partial = directory / "saving.tmp"
    partial.mkdir(exist_ok=True)
    torch.save(model.state_dict(), partial / "model.pt")
    torch.save(optimizer.state_dict(), partial / "optimizer.pt")
    partial.rename(directory / f"step-{step:08}")
    for old in checkpoints(directory)[:-CHECKPOINTS_KEPT]:
        shutil.rmtree(old)


def resume(directory: Path, model: torch.nn.Module, optimizer: torch.optim.Optimizer) -> int:
    """Return the number of steps that are already done."""
    if not (found := checkpoints(directory)):
        return 0
    model.load_state_dict(torch.load(found[-1] / "model.pt"))
    optimizer.load_state_dict(torch.load(found[-1] / "optimizer.pt"))
    print(f"resuming from {found[-1].name}", flush=True)
    return int(found[-1].name.removeprefix("step-"))


def train(directory: Path, steps: int) -> None:
    torch.set_num_threads(1)
    torch.manual_seed(0)
    teacher, model = network().requires_grad_(False), network()
    optimizer = torch.optim.Adam(model.parameters(), lr=1e-4)
    done = resume(directory, model, optimizer)
    with (SummaryWriter(str(directory / "events"), purge_step=done + 1, flush_secs=1) as events,
          contextlib.closing(sqlite3.connect(directory / "log.sqlite")) as log):
        log.execute("pragma synchronous = off")  # A step takes less time than a disk flush.
        log.execute("create table if not exists losses (step integer primary key, loss real)")
        for step in range(done + 1, done + steps + 1):
            batch = torch.randn(4, 128, generator=torch.Generator().manual_seed(step))
            loss = torch.nn.functional.mse_loss(model(batch), teacher(batch))
            optimizer.zero_grad()
            loss.backward()
            optimizer.step()
            events.add_scalar("loss", loss.item(), step)
            with log:
                log.execute("replace into losses values (?, ?)", (step, loss.item()))
            if step % SAVE_STEPS == 0:
                save(directory, step, model, optimizer)
    weights = torch.nn.utils.parameters_to_vector(model.parameters()).detach().numpy()
    print(f"step {done + steps}: weights {hashlib.sha256(weights).hexdigest()[:16]}")


if __name__ == "__main__":
    train(Path(sys.argv[1]), int(sys.argv[2]))
