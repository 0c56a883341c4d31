# SPDX-License-Identifier: Apache-2.0
"""A PyTorch dataset that reads batches from a frozen table in a reproducible, resumable order."""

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
    """An iterable dataset of shuffled batches.

    Use it as `DataLoader(Batches(frozen, batch=256), batch_size=None, num_workers=8)`. The order
    depends only on the table's digest, the seed and the epoch, not on the number of workers.

    If all columns have the same numeric type, a batch is a tensor of shape (rows, columns).
    Otherwise it is a dict of tensors and lists.

    In a distributed run, every rank gets the same number of batches, and leftover rows are dropped.
    A single process gets the leftover rows as a shorter last batch.

    Args:
        frozen: The result of Snapshot.freeze().
        batch: The number of rows per batch.
        seed: The seed of the shuffle.
        rank: The index of this process in a distributed run.
        world: The number of processes in the run.
        columns: The columns to include. The default is all columns except "key".
        shuffle: Pass False to keep the rows in key order.
    """

    def __init__(self, frozen: Frozen, batch: int, *, seed: int = 0, rank: int = 0, world: int = 1,
                 columns: Sequence[str] | None = None, shuffle: bool = True) -> None:
        super().__init__()
        if batch < 1 or not 0 <= rank < world:
            raise Invalid(f"invalid batch={batch}, rank={rank} or world={world}: batch must be 1 "
                          "or more, and rank from 0 to world - 1")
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
            raise NotFound(f"unknown columns {sorted(unknown)}: the table has {list(frozen)}")
        self._first = 0  # The step at which the next iteration starts.

    def __len__(self) -> int:
        rows = self.frozen.rows
        whole = rows // (self.batch * self.world)
        return (whole if self.world > 1 else -(-rows // self.batch)) - self._first

    def set_epoch(self, epoch: int) -> None:
        """Select the order of an epoch, and start the next iteration from the first batch."""
        self.epoch = epoch
        self._first = 0

    # Resuming.

    def state(self, steps: int) -> dict[str, Any]:
        """Return the state to checkpoint after `steps` batches of the current iteration."""
        return {"digest": self.frozen.digest, "seed": self.seed, "epoch": self.epoch,
                "step": self._first + integer("steps", steps, 0), "batch": self.batch,
                "world": self.world, "shuffle": self.shuffle}

    def _check(self, state: dict[str, Any]) -> None:
        """Reject a checkpoint that was made for a different sequence of batches."""
        for name, here in (("digest", self.frozen.digest), ("batch", self.batch),
                           ("world", self.world), ("shuffle", self.shuffle)):
            if state[name] != here:
                raise Invalid(f"the checkpoint has {name} {state[name]}, but this dataset has "
                              f"{here}: resume with the same data and settings")

    def load_state(self, state: dict[str, Any]) -> None:
        """Make the next iteration resume from a checkpoint, with any number of workers."""
        self._check(state)
        self.seed, self.epoch, self._first = state["seed"], state["epoch"], state["step"]

    def state_dict(self) -> dict[str, Any]:
        """Return the position at which the next iteration starts.

        The iterator also has a state_dict(). torchdata's StatefulDataLoader saves both in each
        worker, and resumes after the last batch that it returned.
        """
        return self.state(0)

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Restore the result of state_dict()."""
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
            return torch.from_numpy(_widen_unsigned(taken if every else taken[:, places]))
        found: dict[str, Any] = {}
        for name in self.columns:
            if frozen.kind(name) in ("str", "bytes"):
                found[name] = frozen.texts(name, rows).tolist()
            else:
                values = frozen[name][rows]
                found[name] = torch.from_numpy(
                    _widen_unsigned(values.view("<i8") if values.dtype.kind == "M" else values))
        return found

    def __iter__(self) -> Iterator[Any]:
        worker = get_worker_info()
        turn, workers = (0, 1) if worker is None else (worker.id, worker.num_workers)
        return _BatchIterator(self, turn, workers)


class _BatchIterator(Iterator[Any]):
    """One pass over the batches, or one worker's share of a pass.

    DataLoader takes one batch from each worker in turn, which restores the overall order.
    """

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
        """Return this worker's position."""
        return {**self._data.state(0), "step": self._step, "workers": self._workers}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Restore this worker's position. The number of workers must be unchanged."""
        if state["workers"] != self._workers:
            raise Invalid(f"the checkpoint has {state['workers']} workers, but this loader has "
                          f"{self._workers}: use Batches.state() and load_state() to change the "
                          "number")
        self._data._check(state)
        if (state["seed"], state["epoch"]) != (self._data.seed, self._data.epoch):
            raise Invalid("the checkpoint has a different seed or epoch: call "
                          "Batches.load_state_dict() first")
        self._step = state["step"]


def _widen_unsigned(values: np.ndarray[Any, Any]) -> np.ndarray[Any, Any]:
    """Convert uint16 and uint32 to wider signed types, because torch supports only uint8."""
    wider = {"uint16": "int32", "uint32": "int64"}.get(values.dtype.name)
    return values if wider is None else values.astype(wider)
