# SPDX-License-Identifier: Apache-2.0
"""Syncing a space through a bucket or a directory."""

from __future__ import annotations

import os
from datetime import datetime
from typing import Any, NamedTuple, cast

from . import _core
from ._access import Access, device_of
from ._arguments import flag
from ._errors import Error
from ._progress import Meter, Reporter
from ._space_base import SpaceBase
from ._values import from_us

_RECEIVE, _NO_FILES, _COMPACT, _REPAIR = (1 << bit for bit in range(24, 28))


class Storage(NamedTuple):
    """The result of Space.storage(): the space's storage, as this node last saw it."""

    url: str
    """The URL in tickets."""
    local_url: str
    """The URL that this node uses."""
    problem: str | None
    """Why the last visit failed."""
    synced: datetime | None
    """When the whole log was last read, to within a minute."""
    unsent: int
    """The number of this node's changes that the storage lacks."""
    envelopes: int
    """The number of envelopes in the log."""
    log_bytes: int
    """Their total size."""
    open_tickets: int
    """The number of tickets that open new data."""
    erasure_pending: bool
    """Whether the storage may hold erased data."""
    unconfirmed: list[str]
    """The IDs of the guests that await confirm_guest()."""


def encoded_url(url: str | os.PathLike[str]) -> bytes:
    if not isinstance(url, str | os.PathLike):
        raise TypeError(f"url must be a str or a path, not {type(url).__name__}")
    return os.fsencode(os.path.expanduser(url))


class StorageMixin(SpaceBase):
    """Adds the methods for storage to Space."""

    def add_storage(self, url: str | os.PathLike[str], *, label: str | None = None,
                    progress: Reporter = False) -> None:
        """Sync the space through a bucket or a directory, and upload it. Administrators only.

        Args:
            url: "s3://BUCKET/PREFIX", or a directory whose parent exists.
            label: The label that the space requires, which states that the storage meets it.
            progress: True to print the progress, or a function that receives it.
        """
        with Meter(None, progress) as meter:
            _core.storage_add(self, encoded_url(url), label, meter.options())
        self.sync_storage(progress=progress)

    def remove_storage(self, *, force: bool = False) -> None:
        """Stop using the space's storage, on all nodes. Its objects stay. Administrators only.

        The live and tagged files are downloaded first. If the storage may still have the only copy
        of some data, the call raises WrongState. Pass `force` if it is lost.
        """
        _core.storage_remove(self, flag("force", force))

    def locate_storage(self, url: str | os.PathLike[str]) -> None:
        """Tell this node alone where it finds the storage, such as at another mount point."""
        _core.storage_locate(self, encoded_url(url))

    def storage(self) -> Storage | None:
        """Describe the space's storage without contacting it. Return None if there is none."""
        found = _core.storage_get(self)
        if found is None:
            return None
        url, local_url, problem, synced_ms = found[:4]
        return Storage(os.fsdecode(url), os.fsdecode(local_url),
                       problem.decode(errors="replace") or None,
                       from_us(synced_ms * 1000) if synced_ms else None, *found[4:])

    def sync_storage(self, *, upload: bool = True, files: bool = True, compact: bool = False,
                     repair: bool = False, timeout: float | None = None,
                     progress: Reporter = False) -> None:
        """Receive the other members' changes from the storage, and upload what it lacks.

        The device can then go offline. The call also works with network=False.

        Args:
            upload: False only reads the storage.
            files: False transfers only changes, and leaves synced folders as they are.
            compact: Replace the log with one envelope now.
            repair: Also delete damaged envelopes, and upload lost files again.
            timeout: The limit in seconds, which is checked between requests.
            progress: True to print the progress, or a function that receives it.

        Raises:
            NotFound: The space has no storage.
        """
        upload, files = flag("upload", upload), flag("files", files)
        rewrite = _COMPACT * flag("compact", compact) | _REPAIR * flag("repair", repair)
        if rewrite and not upload:
            raise ValueError("compact and repair write to the storage: omit upload=False")
        flags = _RECEIVE * (not upload) | _NO_FILES * (not files)
        folders = cast(Any, self).folders() if files else {}
        with Meter(timeout, progress) as meter:
            _core.storage_sync(self, meter.options(flags | rewrite))
            for folder in folders.values():
                folder.sync(timeout=meter.left())
            if folders and upload:
                _core.storage_sync(self, meter.options(flags))

    def _read_storage(self, timeout: float | None) -> bool:
        """Return False without a storage, or if it fails but a peer or relay may still answer."""
        if self.storage() is None:
            return False
        try:
            self.sync_storage(upload=False, files=False, timeout=timeout)
        except Error:
            if not self.node.peers() and _core.relay_get(self) is None:
                raise
            return False
        return True

    def confirm_guest(self, device: str | Access) -> None:
        """Accept a device in storage().unconfirmed, as its inviter or an administrator."""
        _core.storage_confirm(self, device_of(cast(Any, self), device))
