# SPDX-License-Identifier: Apache-2.0
"""Batches for PyTorch from a frozen table, in an order that a checkpoint can name."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from typing import Any

import numpy as np
import torch
from torch.utils.data import IterableDataset, get_worker_info

from ._arguments import flag, integer, items, warn
from ._errors import Invalid, NotFound
from ._frozen import Frozen


class Batches(IterableDataset):
    """Shuffled batches: DataLoader(Batches(frozen, batch=256), batch_size=None, num_workers=8).

    The order follows from digest, seed and epoch alone, whatever the number of workers. A batch is
    a tensor with a line for each row when all columns have one kind, else a dict of tensors and
    lists. Ranks of a distributed run get as many batches each; the last rows, which do not fill one
    for every rank, are left out. A single process gets them as a shorter batch."""

    def __init__(self, frozen: Frozen, batch: int, *, seed: int = 0, rank: int = 0, world: int = 1,
                 columns: Sequence[str] | None = None, shuffle: bool = True) -> None:
        super().__init__()
        if batch < 1 or not 0 <= rank < world:
            raise Invalid(f"no batches of {batch} rows for rank {rank} of {world}")
        batch, world = integer("batch", batch, 1), integer("world", world, 1)
        rank, shuffle = integer("rank", rank, 0), flag("shuffle", shuffle)
        if seed is None:
            warn("seed=None gives the same order in every run: pass a random integer to vary it")
        elif seed != 0 and not shuffle:
            warn("seed has no effect with shuffle=False")
        self.frozen = frozen
        self.batch = batch
        self.seed = seed
        self.rank = rank
        self.world = world
        self.shuffle = shuffle
        self.epoch = 0
        self.columns = ([name for name in frozen if name != "key"] if columns is None
                        else items("columns", columns))
        if unknown := set(self.columns) - set(frozen):
            raise NotFound(f"columns names {sorted(unknown)}, and the table has {list(frozen)}")
        self._first = 0  # The step that the loader begins with.

    def __len__(self) -> int:
        rows = self.frozen.rows
        whole = rows // (self.batch * self.world)
        return (whole if self.world > 1 else -(-rows // self.batch)) - self._first

    def set_epoch(self, epoch: int) -> None:
        """The next loop goes through the rows in another order, from the beginning."""
        self.epoch = epoch
        self._first = 0

    # Resuming.

    def state(self, steps: int) -> dict[str, Any]:
        """For a checkpoint, after so many batches of this loop."""
        return {"digest": self.frozen.digest, "seed": self.seed, "epoch": self.epoch,
                "step": self._first + integer("steps", steps, 0), "batch": self.batch,
                "world": self.world, "shuffle": self.shuffle}

    def _check(self, state: dict[str, Any]) -> None:
        """Refuses a checkpoint that names other batches."""
        for name, here in (("digest", self.frozen.digest), ("batch", self.batch),
                           ("world", self.world), ("shuffle", self.shuffle)):
            if state[name] != here:
                raise Invalid(f"the checkpoint has {name} {state[name]}, and this is {here}: the "
                              "batches would be others")

    def load_state(self, state: dict[str, Any]) -> None:
        """The next loop goes on where the checkpoint was made, with any number of workers."""
        self._check(state)
        self.seed, self.epoch, self._first = state["seed"], state["epoch"], state["step"]

    def state_dict(self) -> dict[str, Any]:
        """Where the next loop begins. The iterator of a loop has a state_dict(), too: torchdata's
        StatefulDataLoader asks both, in each worker, and resumes behind the last batch it gave."""
        return self.state(0)

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """The next loop begins there."""
        self.load_state(state)

    # Reading.

    def _order(self) -> np.ndarray[Any, Any]:
        if not self.shuffle:
            return np.arange(self.frozen.rows)
        text = f"{self.frozen.digest} {self.seed} {self.epoch}"
        words = np.frombuffer(hashlib.sha256(text.encode()).digest()[:16], "<u8")
        return np.random.Generator(np.random.Philox(key=words)).permutation(self.frozen.rows)

    def _rows(self, rows: np.ndarray[Any, Any]) -> Any:
        frozen = self.frozen
        kinds = {frozen.kind(name) for name in self.columns}
        if len(kinds) == 1 and not kinds & {"str", "bytes", "time"}:
            kind = kinds.pop()
            taken = frozen.matrix(kind)[rows]
            places = [frozen._columns[name].place for name in self.columns]
            every = places == list(range(taken.shape[1]))
            return torch.from_numpy(_known(taken if every else taken[:, places]))
        found: dict[str, Any] = {}
        for name in self.columns:
            if frozen.kind(name) in ("str", "bytes"):
                found[name] = frozen.texts(name, rows).tolist()
            else:
                values = frozen[name][rows]
                found[name] = torch.from_numpy(
                    _known(values.view("<i8") if values.dtype.kind == "M" else values))
        return found

    def __iter__(self) -> Iterator[Any]:
        worker = get_worker_info()
        return _Loop(self, *((worker.id, worker.num_workers) if worker is not None else (0, 1)))


class _Loop(Iterator[Any]):
    """One way through the batches, or what a worker has of it. DataLoader takes one batch of each
    worker in turn, which restores the order."""

    def __init__(self, data: Batches, turn: int, workers: int) -> None:
        self._data = data
        self._workers = workers
        self._step = data._first + turn
        self._end = data._first + len(data)
        self._order = data._order()

    def __next__(self) -> Any:
        if self._step >= self._end:
            raise StopIteration
        data = self._data
        begin = (self._step * data.world + data.rank) * data.batch
        self._step += self._workers
        return data._rows(self._order[begin:begin + data.batch])

    def state_dict(self) -> dict[str, Any]:
        """Where this worker goes on."""
        return {**self._data.state(0), "step": self._step, "workers": self._workers}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Goes on where a worker with the same place among as many workers was."""
        if state["workers"] != self._workers:
            raise Invalid(f"the checkpoint is of {state['workers']} workers, and here are "
                          f"{self._workers}: Batches.state() and load_state() serve any number")
        self._data._check(state)
        if (state["seed"], state["epoch"]) != (self._data.seed, self._data.epoch):
            raise Invalid("the checkpoint is of another seed or epoch: load that of the batches "
                          "before")
        self._step = state["step"]


def _known(values: np.ndarray[Any, Any]) -> np.ndarray[Any, Any]:
    """Torch has no unsigned numbers but bytes."""
    wider = {"uint16": "int32", "uint32": "int64"}.get(values.dtype.name)
    return values if wider is None else values.astype(wider)
