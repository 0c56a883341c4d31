# SPDX-License-Identifier: Apache-2.0
"""A PyTorch dataset of files, and a resumable batch sampler that prefetches them."""

from __future__ import annotations

import hashlib
import itertools
import operator
import os
import posixpath
from array import array
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
from torch.utils.data import Dataset

from . import _checkout, _files
from ._arguments import flag, integer, warn
from ._contents import LocalPath, prefetched
from ._errors import Invalid, WrongState
from ._file_paths import File, Patterns, checked_path, encoded
from ._messages import counted
from ._progress import Meter
from ._values import Content


def permutation(digest: str, seed: object, epoch: object, count: int) -> np.ndarray[Any, Any]:
    words = np.frombuffer(hashlib.sha256(f"{digest} {seed} {epoch}".encode()).digest()[:16], "<u8")
    return np.random.Generator(np.random.Philox(key=words)).permutation(count)


class _Index:
    """Paths and references in two flat arrays. Forked workers would each copy a list of objects."""

    def __init__(self, files: _files.Files, selection: tuple[Any, ...]) -> None:
        self._data, self._ends = bytearray(), array("Q", [0])
        digest = hashlib.sha256()
        start, include, exclude = checked_path(selection[0]), *selection[1:]
        tree = files._select(start, include, exclude, files._links(), is_flat=True)
        for link, target in tree.broken.items():
            raise target.failure(link)
        for name, file in tree.files.items():
            if file.kind != "directory":
                path = start if tree.is_file else posixpath.join(start, name)
                digest.update(_checkout.digest(path, file, files._read))
                self._data += encoded(path) + b"\0"
                self._data += b"" if file.content is None else file.content._data
                self._ends.append(len(self._data))
        self.digest = digest.hexdigest()

    def __len__(self) -> int:
        return len(self._ends) - 1

    def __getitem__(self, index: int) -> tuple[str, Content | None]:
        at = range(len(self))[operator.index(index)]
        path, _, data = bytes(self._data[self._ends[at]:self._ends[at + 1]]).partition(b"\0")
        return path.decode(errors="surrogateescape"), Content(data) if data else None


class Files(Dataset):
    """A map-style dataset with one sample for each file, in key order.

    Use it as `DataLoader(data, batch_sampler=data.batch_sampler(64), num_workers=8)`. Other
    samplers work too, but do not prefetch. Workers fetch through the process that owns the node.

    Args:
        files: The result of `space.at(tag).files(name)`. Current files are used as they are now.
        path: The directory to use. The default is the whole table.
        include: Use only the files that match one of these patterns.
        exclude: Leave out the files that match one of these patterns.
        transform: Converts the bytes of a file to a sample.
        label: Converts the path of a file to a label. Items are then pairs (sample, label).
        timeout: The longest wait for one file. The default is 30 seconds without progress.
    """

    def __init__(self, files: _files.Files, path: LocalPath = "", *, include: Patterns = None,
                 exclude: Patterns = None, transform: Callable[[bytes], Any] | None = None,
                 label: Callable[[str], Any] | None = None, timeout: float | None = None) -> None:
        super().__init__()
        if not isinstance(files, _files.Files):
            raise TypeError(f"Files needs the files of a table, not a {type(files).__name__}: pass "
                            "space.at(tag).files(name)")
        for name, function in (("transform", transform), ("label", label)):
            if function is not None and not callable(function):
                raise TypeError(f"{name} must be a function, not {function!r}")
        Meter(timeout)  # Validates it.
        self.transform, self.label, self.timeout = transform, label, timeout
        files = files._at(files._version())  # The caller may close its snapshot.
        self._source = files.__reduce__()
        self._selection = (path, include, exclude)
        self._open: tuple[int, _files.Files] | None = (os.getpid(), files)
        self._listed: _Index | None = _Index(files, self._selection)
        self.digest = self._listed.digest
        """Identifies the paths and bytes of the files. It is the same on every node."""

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_open": None, "_listed": None}

    @property
    def _files(self) -> _files.Files:
        if self._open is None or self._open[0] != os.getpid():
            self._open = (os.getpid(), self._source[0](*self._source[1]))
        return self._open[1]

    @property
    def _index(self) -> _Index:
        if self._listed is None:
            index = _Index(self._files, self._selection)
            if index.digest != self.digest:
                raise WrongState("the files of this dataset have changed, because one was erased "
                                 "or the tag was replaced: create the dataset again")
            self._listed = index
        return self._listed

    @property
    def paths(self) -> list[str]:
        """A new list of the paths of all samples."""
        return [self._index[at][0] for at in range(len(self))]

    def __len__(self) -> int:
        return len(self._index)

    def __getitem__(self, index: int) -> Any:
        if isinstance(index, list):
            raise TypeError("an index must be an integer: pass a batch sampler as batch_sampler=")
        (path, content), files = self._index[index], self._files
        file = files._resolve(path) if content is None else File(path, content.size, content)
        data = files._read(file, self.timeout)
        sample = data if self.transform is None else self.transform(data)
        return sample if self.label is None else (sample, self.label(path))

    def batch_sampler(self, batch: int, *, seed: int = 0, rank: int = 0, world: int = 1,
                      shuffle: bool = True) -> FileSampler:
        """Return a sampler that prefetches in its order. The arguments are those of Batches."""
        world = integer("world", world, 1)
        return FileSampler(self, integer("batch", batch, 1), integer("seed", seed, 0),
                           integer("rank", rank, 0, world - 1), world, flag("shuffle", shuffle))


class FileSampler:
    """Yields lists of indexes, in an order that depends only on the files, seed and epoch.

    Ranks, epochs and resuming work as in Batches.
    """

    def __init__(self, data: Files, batch: int, seed: int, rank: int, world: int,
                 shuffle: bool) -> None:
        if seed != 0 and not shuffle:
            warn("seed has no effect with shuffle=False")
        if world > 1 and len(data) < batch * world:
            warn(f"there are no batches: the dataset has {counted(len(data), 'file')}, fewer than "
                 f"batch * world = {batch * world}")
        self.batch, self.seed, self.rank, self.world = batch, seed, rank, world
        self.shuffle, self.epoch = shuffle, 0
        self._data = data
        self._step = 0
        self._finished = False  # Whether an iteration from _step has reached the end.
        self._resuming = False  # Whether load_state() was called after set_epoch().

    def __len__(self) -> int:
        count = len(self._data)
        steps = count // (self.batch * self.world) if self.world > 1 else -(-count // self.batch)
        return max(steps - self._step, 0)

    def set_epoch(self, epoch: int) -> None:
        """Select an epoch's order. The epoch of a checkpoint just loaded keeps its place."""
        epoch = integer("epoch", epoch, 0)
        if epoch != self.epoch or (self._finished and not self._resuming):
            self._step = 0
        self.epoch, self._finished, self._resuming = epoch, False, False

    def state(self, steps: int) -> dict[str, Any]:
        """Return the state to checkpoint after `steps` batches of the current iteration."""
        return {"digest": self._data.digest, "seed": self.seed, "epoch": self.epoch,
                "step": self._step + integer("steps", steps, 0, len(self)), "batch": self.batch,
                "world": self.world, "shuffle": self.shuffle}

    def load_state(self, state: dict[str, Any]) -> None:
        """Make the next iteration resume from a checkpoint, on any node that has the files."""
        here = self.state(0)
        for name in ("digest", "batch", "world", "shuffle"):
            if state[name] != here[name]:
                raise Invalid(f"the checkpoint has {name} {state[name]}, but this sampler has "
                              f"{here[name]}: resume with the same data and settings")
        self.seed, self.epoch, self._step = (integer(name, state[name], 0)
                                             for name in ("seed", "epoch", "step"))
        self._finished, self._resuming = False, True

    def __iter__(self) -> Iterator[list[int]]:
        if self._finished:  # A checkpoint applies once.
            self._step = 0
        data, batch = self._data, self.batch
        order = (permutation(data.digest, self.seed, self.epoch, len(data)) if self.shuffle
                 else np.arange(len(data)))
        starts = ((step * self.world + self.rank) * batch
                  for step in range(self._step, self._step + len(self)))
        indexes = prefetched(data._files._space,
                             (int(at) for start in starts for at in order[start:start + batch]),
                             lambda at: data._index[at][1])
        last = len(self) - 1
        for number, found in enumerate(iter(lambda: list(itertools.islice(indexes, batch)), [])):
            self._finished |= 0 < number == last  # A loop that counts its steps asks no further.
            yield found
        self._finished = True
