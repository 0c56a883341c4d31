# SPDX-License-Identifier: Apache-2.0
"""Lists and texts that merge concurrent edits."""

from __future__ import annotations

import operator
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, MutableMapping, MutableSequence
from typing import Any, NamedTuple, Self, SupportsIndex, TypeVar

from . import _core
from ._arguments import flag
from ._errors import Conflict, Invalid, Limit
from ._escape import escaped
from ._history import HistoryMixin
from ._space_base import SnapshotBase
from ._table import _DELETE
from ._txn import TxnMixin
from ._watch import Watch

_END, _ALL = 2**63 - 1, 2**64 - 1
_ATTEMPTS_MAX = 1000  # An attempt fails only if another writer has succeeded.
_BATCH_ITEMS = 60_000  # Somewhat fewer than the ops of a transaction.
_GAP = "[...]"  # Stands for a word that the history no longer has.
_MISSING: Any = object()
_T = TypeVar("_T")


class _Sequences(HistoryMixin):
    """A collection of maps whose fields are positions."""

    space: TxnMixin
    _snapshot: SnapshotBase | None

    @classmethod
    def _make(cls, space: TxnMixin, name: str, snapshot: SnapshotBase | None) -> Self:
        opened = cls(space, name, snapshot, None, None)
        opened.space, opened._snapshot = space, snapshot
        return opened

    def watch(self, *, prefix: str | bytes | None = None, since: str | None = None) -> Watch:
        """Watch edits, as Table.watch() does. Each changed word or item is one event."""
        return Watch(self.space, self, prefix, since, False)

    def _edit(self, edit: Callable[[], _T], reports: bool = False) -> tuple[_T, str | None]:
        """Run an edit in a transaction, and return its result and the version.

        Outside the caller's transaction, an edit that loses a race is repeated. Inside, it counts
        as a read only if it `reports` stored items to the caller.
        """
        attempts = _ATTEMPTS_MAX
        while True:
            committing = False
            try:
                with self.space.txn() as txn:
                    with self.space._reading_to_write(txn._outermost or not reports):
                        result = edit()
                    committing = True
                return result, txn.version
            except Conflict:
                attempts -= 1
                if not committing or attempts == 0:
                    raise


def _index(index: SupportsIndex) -> int:
    return max(-_END, min(operator.index(index), _END - 1))


class List(MutableSequence[Any]):
    """One list of a Lists collection. Its items are copies, so assign an item to change it."""

    def __init__(self, lists: Lists, key: str | bytes) -> None:
        self._lists, self._key = lists, key

    def _read(self, index: int = 0, count: int = _ALL) -> list[Any]:
        return _core.list_read(self._lists, self._key, index, count)

    def _splice(self, index: int, remove: int, values: Iterable[Any] = ()) -> None:
        _core.list_splice(self._lists, self._key, index, remove, tuple(values))

    def _slice(self, part: slice) -> list[Any]:
        """Read a slice, scanning from only one end of the list if possible."""
        start = 0 if part.start is None else _index(part.start)
        stop = None if part.stop is None else _index(part.stop)
        if part.step is not None or (stop is not None and (start < 0) != (stop < 0)):
            return self._read()[part]
        return self._read(start, _ALL if stop is None else max(stop - start, 0))

    def _indices(self, part: slice) -> range:
        if part.step is None and part.start in (None, 0) and _index(part.stop or 0) > 0:
            return range(len(self._slice(part)))  # Avoids counting the rest of a queue.
        return range(*part.indices(len(self)))

    def _replace(self, index: SupportsIndex, *values: Any) -> Any:
        old = self[index]
        self._splice(_index(index), 1, values)
        return old

    def _assign(self, part: slice, values: tuple[Any, ...] | None) -> None:
        """Replace a slice, or delete it if `values` is None."""
        indices = self._indices(part)
        if indices.step == 1:
            self._splice(indices.start, len(indices), values or ())
        elif values is None:
            for index in sorted(indices, reverse=True):
                self._splice(index, 1)
        elif len(values) != len(indices):
            raise ValueError(f"cannot assign {len(values)} items to a slice of {len(indices)}")
        else:
            for index, value in zip(indices, values, strict=True):
                self._splice(index, 1, (value,))

    def _reorder(self, arrange: Callable[[list[Any]], Iterable[int]]) -> None:
        def edit() -> None:
            order = tuple(arrange(self._read()))
            moved = [at for at, source in enumerate(order) if at != source]
            if moved and len(order) <= _BATCH_ITEMS:
                _core.list_reorder(self._lists, self._key, 0, _ALL, order)
            elif moved:  # The order of all items might not fit in a record.
                part = tuple(source - moved[0] for source in order[moved[0]:moved[-1] + 1])
                _core.list_reorder(self._lists, self._key, moved[0], len(part), part)
        self._lists._edit(edit, reports=True)

    def __len__(self) -> int:
        return _core.list_length(self._lists, self._key)

    def __bool__(self) -> bool:
        return bool(self._read(0, 1))

    def __iter__(self) -> Iterator[Any]:
        return iter(self._read())

    def __reversed__(self) -> Iterator[Any]:
        return iter(self._read()[::-1])

    def __eq__(self, other: object) -> bool:
        return self._read() == other[:] if isinstance(other, (list, List)) else NotImplemented

    def __repr__(self) -> str:
        return f"<meshsync list {self._read()!r}>"

    def __getitem__(self, index: SupportsIndex | slice) -> Any:
        if isinstance(index, slice):
            return self._slice(index)
        if found := self._read(_index(index), 1):
            return found[0]
        raise IndexError(f"list {self._key!r} has no item at index {index}")

    def __setitem__(self, index: SupportsIndex | slice, value: Any) -> None:
        if isinstance(index, slice):
            values = tuple(value)
            self._lists._edit(lambda: self._assign(index, values))
        else:
            self._lists._edit(lambda: self._replace(index, value))

    def __delitem__(self, index: SupportsIndex | slice) -> None:
        if not isinstance(index, slice):
            self.pop(index)
        elif index == slice(None):
            self.clear()
        else:
            self._lists._edit(lambda: self._assign(index, None))

    def __add__(self, other: list[Any] | List) -> list[Any]:
        return self._read() + other[:] if isinstance(other, (list, List)) else NotImplemented

    def copy(self) -> list[Any]:
        """Return the items as a plain list."""
        return self._read()

    def index(self, value: Any, start: SupportsIndex = 0, stop: SupportsIndex = sys.maxsize) -> int:
        """Return the index of the first item that equals `value`, or raise ValueError."""
        return self._read().index(value, start, stop)

    def insert(self, index: SupportsIndex, value: Any) -> None:
        """Insert an item before an index. As with `list`, the index may lie beyond either end."""
        at = _index(index)
        self._lists._edit(lambda: self._splice(
            at if self._read(at, 1) else 0 if at < 0 else len(self), 0, (value,)))

    def append(self, value: Any) -> None:
        """Add an item at the end, in a time that does not depend on the length."""
        self._extend((value,))

    def extend(self, values: Iterable[Any]) -> None:
        """Add items at the end. If they exceed one transaction, this makes several commits."""
        items = tuple(values)
        for start in range(0, len(items), _BATCH_ITEMS):
            self._extend(items[start:start + _BATCH_ITEMS])

    def _extend(self, items: tuple[Any, ...]) -> None:
        try:
            self._lists._edit(lambda: self._splice(_END, 0, items))
            return
        except Limit:
            if len(items) == 1 or self._lists.space._in_txn():
                raise
        self._extend(items[:len(items) // 2])
        self._extend(items[len(items) // 2:])

    def pop(self, index: SupportsIndex = -1) -> Any:
        """Remove and return an item. No other caller on this device gets the same item."""
        return self._lists._edit(lambda: self._replace(index), reports=True)[0]

    def remove(self, value: Any) -> None:
        """Remove the first item that equals `value`, or raise ValueError."""
        self._lists._edit(lambda: self._splice(self.index(value), 1), reports=True)

    def clear(self) -> None:
        """Remove all items that this node has."""
        self._lists[self._key] = ()

    def move(self, index: SupportsIndex, to: SupportsIndex) -> None:
        """Move the item at `index`, so that it has the index `to`."""
        def edit() -> None:
            indices = range(len(self))
            try:
                source, target = indices[index], indices[to]
            except IndexError:
                raise IndexError(f"list {self._key!r} has only {len(indices)} items") from None
            last = abs(target - source)
            order = (*range(1, last + 1), 0) if source < target else (last, *range(last))
            _core.list_reorder(self._lists, self._key, min(source, target), last + 1, order)
        self._lists._edit(edit, reports=True)

    def reverse(self) -> None:
        """Reverse the list. Of concurrent sorts and reversals, the latest applies."""
        self._reorder(lambda items: reversed(range(len(items))))

    def sort(self, *, key: Callable[[Any], Any] | None = None, reverse: bool = False) -> None:
        """Sort the list. Of concurrent sorts and reversals, the latest applies."""
        descending = flag("reverse", reverse)
        self._reorder(lambda items: sorted(
            range(len(items)), reverse=descending,
            key=lambda at: items[at] if key is None else key(items[at])))


class Lists(_Sequences, MutableMapping[str, List]):
    """A mapping from keys to lists. A key that does not exist is an empty list."""

    def __getitem__(self, key: str | bytes) -> List:
        return List(self, key)

    def __setitem__(self, key: str | bytes, values: Iterable[Any]) -> None:
        if isinstance(values, List) and values._lists is self and values._key == key:
            return  # `lists[key] += items` has already extended the list.
        if isinstance(values, (str, bytes, Mapping)):
            raise TypeError(f"expected a list, not {type(values).__name__}: put it in brackets")
        items = tuple(values)
        self._edit(lambda: self[key]._splice(0, _ALL, items))

    def __delitem__(self, key: str | bytes) -> None:
        def edit() -> None:
            if key not in self:
                raise KeyError(key)
            self[key]._splice(0, _ALL)
        self._edit(edit)

    def get(self, key: Any, default: Any = None) -> Any:
        """Return the list at a key, or `default` if it is empty."""
        return self[key] or default

    def setdefault(self, key: str, default: Iterable[Any] = ()) -> List:
        """Return the list at a key, after adding the items of `default` if it is empty."""
        if not self[key]:
            self[key].extend(default)
        return self[key]

    def pop(self, key: str, default: Any = _MISSING) -> Any:
        """Remove the items at a key, and return them as a plain list."""
        def take() -> list[Any]:
            items = self[key]._read()
            self[key]._splice(0, len(items))
            return items
        if (taken := self._edit(take, reports=True)[0] or default) is _MISSING:
            raise KeyError(key)
        return taken

    def popitem(self) -> tuple[str, Any]:
        """Remove the first list, and return its key and items."""
        for key in self:
            return key, self.pop(key)
        raise KeyError(f"{self.name!r} has no lists")

    def clear(self) -> None:
        """Remove all lists that this node has."""
        for key in list(self):
            self[key].clear()

    def __repr__(self) -> str:
        return f"<meshsync lists {self.name!r}>"


class Text(NamedTuple):
    """A text as it was read."""

    text: str
    version: str | None
    """The `base` for Texts.write(). None if the current transaction has edited the text."""


class TextConflict:
    """A text in which concurrent edits overlap.

    Attributes:
        table: The name of the collection.
        key: The key of the text.
        text: The text as it reads, with one side's words in each conflicting passage.
        passages: The parts of `text` that conflict. One is empty if its side removed the words.
        values: The whole text once for each side, with all other edits merged.
        partial: True if `values` may lack removed words.
    """

    def __init__(self, texts: Texts,
                 found: tuple[bytes, str, str | None, list[str], list[str], bool]) -> None:
        key, self.text, version, self.passages, self.values, self.partial = found
        self.table, self.key = texts.name, key.decode(errors="surrogateescape")
        self._space, self._base = texts.space, texts._base(version)

    def resolve(self, value: str) -> None:
        """Replace the text with `value`. Edits that arrived after it was listed are kept."""
        if not isinstance(value, str):
            raise TypeError(f"value must be a str, not {type(value).__name__}")
        if self.partial and value in self.values and value.count(_GAP) > self.text.count(_GAP):
            raise Invalid(f"this version lacks compacted or erased words: replace each {_GAP}")
        texts = Texts._make(self._space, self.table, None)

        def edit() -> None:
            texts.write(self.key, value, base=self._base)
            texts.write(self.key, self.text, base=self._base)  # Accepts the unchanged passages.
        texts._edit(edit)

    def __repr__(self) -> str:
        return f"<meshsync conflict at {escaped(self.table)}[{self.key!r}]: {self.values!r}>"


class Texts(_Sequences, MutableMapping[str, str]):
    """A mapping from keys to texts, in which concurrent edits are merged word by word."""

    def _base(self, version: str | None) -> str | None:
        if version is None and self._snapshot is not None:
            return self._snapshot.tag or self._snapshot.version
        return version

    def conflicts(self) -> list[TextConflict]:
        """Return the texts in which concurrent edits overlap, with the version of each side."""
        return [TextConflict(self, found) for found in _core.text_conflicts(self)]

    def review(self, key: str | bytes) -> list[str]:
        """Return the passages of a text in which concurrent edits conflict."""
        return _core.text_read(self, key)[3]

    def read(self, key: str | bytes) -> Text:
        """Return a text with its version. A key that does not exist gives an empty text."""
        text, version, _, _ = _core.text_read(self, key)
        return Text(text, self._base(version))

    def write(self, key: str | bytes, text: str, *, base: str | None = None) -> str | None:
        """Write the words in which `text` differs from the text at `base`.

        Returns the version of the commit, or None inside a transaction.

        Args:
            key: The key of the text.
            text: The whole new text.
            base: The version or tag that was edited. Later edits are preserved. With None, `text`
                replaces the text that this node has now.
        """
        if not isinstance(text, str):
            raise TypeError(f"text must be a str, not {type(text).__name__}")
        if not isinstance(base, (str, type(None))):
            raise TypeError(f"base must be the version from read(), not {type(base).__name__}")
        return self._edit(lambda: _core.text_write(self, key, text, base))[1]

    def get(self, key: Any, default: Any = None) -> Any:
        """Return the text at a key, or `default` if the key does not exist."""
        text, _, items, _ = _core.text_read(self, key)
        return text if items else default

    def __getitem__(self, key: str | bytes) -> str:
        text: str | None = self.get(key)
        if text is None:
            raise KeyError(key)
        return text

    def __setitem__(self, key: str | bytes, text: str) -> None:
        self.write(key, text)

    def clear(self) -> None:
        """Delete all texts that this node has."""
        self.space._bulk(lambda key: self._write(_DELETE, key), list(self))

    def __repr__(self) -> str:
        return f"<meshsync texts {self.name!r}>"
