# SPDX-License-Identifier: Apache-2.0
"""PyTorch datasets that read a frozen table or files in a reproducible, resumable order."""

from __future__ import annotations

import math
import os
import pickle
import weakref
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np
import torch
from torch.utils.data import IterableDataset, get_worker_info

from ._arguments import flag, integer, items, warn
from ._buffers import DTYPES, split_kind
from ._errors import Invalid, NotFound
from ._frozen import Frozen, is_float, is_numeric
from ._messages import counted
from ._torch_files import Files, FileSampler, permutation

__all__ = ["Batches", "FileSampler", "Files"]

_SHARED_BYTES = 4096  # One page, which holds any reasonable seed.
_STARTED, _FINISHED, _REPEATED, _PICKLE = range(4)
_datasets: weakref.WeakSet[Batches] = weakref.WeakSet()


class _Position(NamedTuple):
    """Where the next iteration starts."""

    digest: str
    """The digest that the shuffle depends on. A checkpoint of release 0.2 brings its own."""
    seed: Any
    epoch: Any
    step: int


class _SharedPosition:
    """A position in shared memory. Persistent workers get no new copy of the dataset.

    Three bytes say whether an iteration from the position has started, has finished, and has been
    followed by another, which starts at the first batch. The position's pickle follows.
    """

    def __init__(self, position: _Position) -> None:
        self.pid = os.getpid()
        self.memory = torch.zeros(_SHARED_BYTES, dtype=torch.uint8, device="cpu").share_memory_()
        self.write(position)

    def write(self, position: _Position) -> None:
        data = bytes(_PICKLE) + pickle.dumps(tuple(position))
        if len(data) > _SHARED_BYTES:
            raise Invalid("the seed or the epoch is too large: use an integer")
        self.memory.numpy()[:len(data)] = np.frombuffer(data, "u1")

    def read(self) -> _Position:
        position = _Position(*pickle.loads(self.memory.numpy()[_PICKLE:].tobytes()))
        return position._replace(step=0) if self.memory[_REPEATED] else position

    def holds(self, position: _Position) -> bool:
        """Compare without unpickling, because the owner may be writing another position."""
        data = pickle.dumps(tuple(position))
        return bool(self.memory.numpy()[_PICKLE:_PICKLE + len(data)].tobytes() == data)


def _position_field(name: str, doc: str) -> Any:
    """Return a property of Batches whose value the workers share."""
    return property(lambda self: getattr(self._position, name),
                    lambda self, value: self._move(self._position._replace(**{name: value})),
                    doc=doc)


class Batches(IterableDataset):
    """An iterable dataset of shuffled batches.

    Use it as `DataLoader(Batches(frozen, batch=256), batch_size=None, num_workers=8)`. The order
    depends only on the table's digest, the seed and the epoch, not on the number of workers.

    If all columns are scalars of the same numeric type, a batch is a tensor of shape
    (rows, columns). Otherwise it is a dict of tensors and lists, in which a vector column has the
    shape (rows, *shape).

    In a distributed run, every rank gets the same number of batches, and leftover rows are dropped.
    A single process gets the leftover rows as a shorter last batch.

    Args:
        frozen: The result of Snapshot.freeze().
        batch: The number of rows per batch.
        seed: The seed of the shuffle.
        rank: The index of this process in a distributed run.
        world: The number of processes in the run.
        columns: The columns to include. The default is all columns except the key.
        shuffle: Pass False to keep the rows in key order.
        fill: The value that replaces missing values, or a dict with one value for each column.
        mask: Yield pairs (batch, present). `present` has the structure of the batch, and holds a
            boolean for each row of each column.

    Raises:
        Invalid: A column has missing values, and neither `fill` nor `mask` covers them. Missing
            floats only cause a warning, because they are NaN.
    """

    _passes = 0  # The number of iterations that this copy has begun in a worker.
    _finished = False  # Whether an earlier iteration from _local has reached the end.

    def __init__(self, frozen: Frozen, batch: int, *, seed: int = 0, rank: int = 0, world: int = 1,
                 columns: Sequence[str] | None = None, shuffle: bool = True, fill: Any = None,
                 mask: bool = False) -> None:
        super().__init__()
        if not isinstance(frozen, Frozen):
            raise TypeError(f"Batches needs a frozen table, not a {type(frozen).__name__}: pass "
                            "space.snapshot().freeze(name) or space.at(tag).freeze(name)")
        batch, rank, world = (integer(name, value, -math.inf) for name, value in (
            ("batch", batch), ("rank", rank), ("world", world)))
        if batch < 1 or not 0 <= rank < world:
            raise Invalid(f"invalid batch={batch}, rank={rank} or world={world}: batch must be 1 "
                          "or more, and rank from 0 to world - 1")
        shuffle = flag("shuffle", shuffle)
        if seed is None:
            warn("seed=None gives the same order in every run: pass a random integer to vary it")
        elif seed != 0 and not shuffle:
            warn("seed has no effect with shuffle=False")
        self.frozen = frozen
        self.batch = batch
        self.rank = rank
        self.world = world
        self.shuffle = shuffle
        self.mask = flag("mask", mask)
        self.columns = ([name for name in frozen if name not in frozen.key_names]
                        if columns is None else items("columns", columns))
        named = set(self.columns) | set(fill if isinstance(fill, Mapping) else ())
        if unknown := named - set(frozen):
            raise NotFound(f"unknown columns {sorted(unknown)}: the table has {list(frozen)}")
        self._fills = {name: self._fill_of(name, fill) for name in self.columns}
        for name in self.columns:
            self._check_range(name)
        if world > 1 and frozen.rows < batch * world:
            warn(f"there are no batches: the table has {counted(frozen.rows, 'row')}, fewer than "
                 f"batch * world = {batch * world}")
        self._local = _Position(frozen.digest, seed, 0, 0)
        self._shared = _SharedPosition(self._local)
        self._selected: Any = None  # The epoch of the last set_epoch().
        self._resuming = False  # Whether load_state() was called after that.
        frozen._folder.pinned = True
        _datasets.add(self)

    def _fill_of(self, name: str, fill: Any) -> Any:
        kind, _, missing, _ = self.frozen._columns[name]
        value = fill.get(name) if isinstance(fill, Mapping) else fill if missing else None
        if value is not None:
            return self.frozen._fill_value(name, value)
        if missing and not self.mask:
            problem = (f"column {name!r} has {counted(missing, 'missing value')}"
                       f"{', which read as NaN' if is_float(kind) else ''}: pass "
                       f"fill={{{name!r}: value}} or mask=True")
            if not is_float(kind):
                raise Invalid(problem)
            warn(problem)
        return None

    def _check_range(self, name: str) -> None:
        if split_kind(self.frozen.kind(name))[0] == "u8":
            values: Any = self.frozen._buffers(name).values
            if max(int(values.max(initial=0)), int(np.max(
                    0 if self._fills[name] is None else self._fills[name]))) >= 1 << 63:
                raise Invalid(f"column {name!r} has values that do not fit in int64, the widest "
                              "integer that torch computes with: leave it out of columns")

    # The position, which the process that owns the loader shares with its workers.

    def _own(self) -> None:
        """Give a copy in another rank, or one made by pickle, its own shared memory."""
        if get_worker_info() is None and (self._shared.pid != os.getpid()
                                          or not self._shared.memory.is_shared()):
            self._shared = _SharedPosition(self._local)

    @property
    def _position(self) -> _Position:
        if get_worker_info() is None:
            self._own()
            self._local, self._finished = self._shared.read(), bool(self._shared.memory[_FINISHED])
        return self._local

    def _move(self, position: _Position) -> None:
        self._own()
        worker = get_worker_info()
        if worker is None or worker.id == 0:  # StatefulDataLoader restores only in the workers.
            self._shared.write(position)
        self._local, self._finished = position, False

    def __getstate__(self) -> dict[str, Any]:
        self._local = self._position
        return self.__dict__

    def __setstate__(self, state: dict[str, Any]) -> None:
        if "_local" not in state:  # Release 0.2 made the pickle.
            Batches.__init__(self, **{name: state[name] for name in (
                "frozen", "batch", "seed", "rank", "world", "columns", "shuffle")})
            self._move(self._local._replace(epoch=state["epoch"], step=state["_first"]))
            state = {name: value for name, value in state.items() if name not in ("seed", "epoch")}
        self.__dict__.update(state)
        self.frozen._folder.pinned = True
        _datasets.add(self)

    def __copy__(self) -> Batches:
        made = type(self).__new__(type(self))
        made.__setstate__({**self.__getstate__(), "_shared": _SharedPosition(self._position)})
        return made

    seed = _position_field("seed", "The seed of the shuffle.")
    epoch = _position_field("epoch", "The epoch of the next iteration.")

    def _steps(self) -> int:
        rows = self.frozen.rows
        return rows // (self.batch * self.world) if self.world > 1 else -(-rows // self.batch)

    def __len__(self) -> int:
        return max(self._steps() - self._position.step, 0)

    def set_epoch(self, epoch: int) -> None:
        """Select the order of an epoch, and start the next iteration from its first batch.

        Selecting the epoch of a checkpoint that has just been loaded keeps the checkpoint's place.
        """
        self._selected = epoch
        # Programs and trainers look at a first batch before their loop.
        used = _FINISHED if self._resuming else _STARTED
        if epoch != self._position.epoch or self._shared.memory[used]:
            self._move(self._position._replace(epoch=epoch, step=0))
        self._resuming = False

    # Resuming.

    def _state(self, position: _Position) -> dict[str, Any]:
        # JSON and torch.load() refuse NumPy's integers.
        plain = {name: int(value) if isinstance(value, np.integer) else value
                 for name, value in position._asdict().items()}
        return {**plain, "content": self.frozen.digest, "batch": self.batch,
                "world": self.world, "shuffle": self.shuffle, "columns": list(self.columns)}

    def state(self, steps: int) -> dict[str, Any]:
        """Return the state to checkpoint after `steps` batches of the current iteration."""
        position, steps = self._position, integer("steps", steps, 0)
        if steps > len(self):
            raise Invalid(f"steps is more than the {len(self)} batches of this iteration: count "
                          "from the start of the loop over the loader")
        return self._state(position._replace(step=position.step + steps))

    def _checked(self, state: dict[str, Any]) -> _Position:
        """Reject a checkpoint that was made for a different sequence of batches."""
        for name, here in (("digest", self.frozen.digest), ("batch", self.batch),
                           ("world", self.world), ("shuffle", self.shuffle)):
            if not (state.get("content") == here or self.frozen._answers_to(state[name])
                    if name == "digest" else state[name] == here):
                raise Invalid(f"the checkpoint has {name} {state[name]}, but this dataset has "
                              f"{here}: resume with the same data and settings")
        columns = list(state.get("columns", self.columns))
        if columns != self.columns and set(columns) == set(self.columns) and self._matrix_kind():
            raise Invalid("the checkpoint has the columns in another order, which would swap the "
                          f"features: pass columns={columns}")
        return _Position(state["digest"], state["seed"], state["epoch"],
                         integer("step", state["step"], 0))

    def load_state(self, state: dict[str, Any]) -> None:
        """Make the next iteration resume from a checkpoint, with any number of workers.

        Once that iteration has reached the end, later ones start at the first batch.
        """
        self._move(self._checked(state))
        self._resuming = True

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

    def _order(self, position: _Position) -> np.ndarray[Any, Any]:
        if not self.shuffle:
            return np.arange(self.frozen.rows)
        return permutation(position.digest, position.seed, position.epoch, self.frozen.rows)

    def _matrix_kind(self) -> str | None:
        """Return the type of all columns if a batch is a single tensor."""
        kinds = {self.frozen.kind(name) for name in self.columns}
        kind = kinds.pop() if len(kinds) == 1 else ""
        return kind if kind in DTYPES and np.dtype(DTYPES[kind]).kind in "biuf" else None

    def _matrix(self, kind: str, rows: np.ndarray[Any, Any]) -> np.ndarray[Any, Any]:
        frozen = self.frozen
        places = [frozen._columns[name].place for name in self.columns]
        if -1 in places or any(fill is not None for fill in self._fills.values()):
            return np.stack([frozen._take(name, rows, self._fills.get(name))
                             for name in self.columns], axis=1)
        taken: np.ndarray[Any, Any] = frozen._folder.array(kind)[rows]
        return taken if places == list(range(taken.shape[1])) else taken[:, places]

    def _rows(self, rows: np.ndarray[Any, Any]) -> Any:
        frozen, kind = self.frozen, self._matrix_kind()
        present = {name: torch.from_numpy(frozen._buffers(name).present[rows])
                   for name in (self.columns if self.mask else ())}
        if kind is not None:
            matrix = _tensor(self._matrix(kind, rows))
            return (matrix, torch.stack(list(present.values()), dim=1)) if self.mask else matrix
        found = {}
        for name in self.columns:
            values = frozen._take(name, rows, self._fills.get(name))
            found[name] = _tensor(values) if is_numeric(frozen.kind(name)) else values
        return (found, present) if self.mask else found

    def __iter__(self) -> Iterator[Any]:
        worker = get_worker_info()
        # One worker can finish before another starts. New workers therefore inherit _finished, and
        # persistent ones tell their iterations apart by the value that they give to the flag.
        mark = 2 + self._passes % 2 if self._passes else 1
        if self._passes:
            self._local = self._shared.read()
            self._finished = int(self._shared.memory[_FINISHED]) not in (0, mark)
        self._passes += worker is not None
        position = self._position
        self._shared.memory[_STARTED] = 1
        if self._finished:  # A checkpoint applies once.
            if self._shared.memory[_FINISHED]:  # The owner has not moved on meanwhile.
                self._shared.memory[_REPEATED] = 1
            self._local = position = position._replace(step=0)
        turn, workers = (0, 1) if worker is None else (worker.id, worker.num_workers)
        return _BatchIterator(self, position, turn, workers, mark)


class _BatchIterator(Iterator[Any]):
    """One pass over the batches, or one worker's share of a pass.

    DataLoader takes one batch from each worker in turn, which restores the overall order.
    """

    def __init__(self, data: Batches, position: _Position, turn: int, workers: int,
                 mark: int) -> None:
        self._data = data
        self._mark = mark
        self._workers = workers
        self._start = position if turn == 0 else None  # Only one worker reports the end.
        self._position = position._replace(step=position.step + turn)
        self._order: np.ndarray[Any, Any] | None = None

    def __next__(self) -> Any:
        data, step = self._data, self._position.step
        # A loop that counts its steps stops at the last batch, but a look at the first one does not
        # use up a checkpoint.
        ends = step + (self._order is not None) >= data._steps()
        if ends and self._start is not None and data._shared.holds(self._start):
            data._shared.memory[_FINISHED] = self._mark
        if step >= data._steps():
            raise StopIteration
        if self._order is None:
            self._order = data._order(self._position)
        begin = (step * data.world + data.rank) * data.batch
        self._position = self._position._replace(step=step + self._workers)
        return data._rows(self._order[begin:begin + data.batch])

    def state_dict(self) -> dict[str, Any]:
        """Return this worker's position."""
        return {**self._data._state(self._position), "workers": self._workers}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Restore this worker's position. The number of workers must be unchanged."""
        data = self._data
        if state["workers"] != self._workers:
            raise Invalid(f"the checkpoint has {state['workers']} workers, but this loader has "
                          f"{self._workers}: use Batches.state() and load_state() to change the "
                          "number")
        position = data._checked(state)
        if position[:3] != data._position[:3]:
            raise Invalid("the checkpoint has a different seed or epoch: call "
                          "Batches.load_state_dict() first")
        self._position, self._order = position, None
        # StatefulDataLoader restores after the program has called set_epoch(). If the checkpoint's
        # epoch was over, the loader goes on with the selected one.
        if position.step >= data._steps():
            epoch = position.epoch if data._selected is None else data._selected
            data._move(position._replace(epoch=epoch, step=0))


def _tensor(values: np.ndarray[Any, Any]) -> torch.Tensor:
    """Convert times to integers, and unsigned types except uint8 to signed ones, as torch needs."""
    if values.dtype.kind in "Mm":
        return torch.from_numpy(values.view("<i8"))
    wider = {"uint16": "int32", "uint32": "int64", "uint64": "int64"}.get(values.dtype.name)
    return torch.from_numpy(values if wider is None else values.astype(wider))


def _before_fork() -> None:
    """Let workers inherit the current position, and this process's own shared memory."""
    for data in list(_datasets):
        data._local = data._position


os.register_at_fork(before=_before_fork)
