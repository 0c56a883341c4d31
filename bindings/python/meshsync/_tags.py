# SPDX-License-Identifier: Apache-2.0
"""Tags and aliases: names for versions of the data."""

from __future__ import annotations

from datetime import datetime
from typing import NamedTuple

from . import _core
from ._arguments import flag, warn
from ._history import version_or_none
from ._values import from_us

_CREATE, _ALIAS, _DELETE, _CREATE_ANYWAY, _ALIAS_ANYWAY = range(5)
_ALIASES_MAX = 8
_NAME_BYTES_MAX = 64


class Tag(NamedTuple):
    """A named version of the data, or an alias for one."""

    name: str
    of: str
    """The target of an alias, or "" for a tag."""
    note: str
    at: datetime
    device: str
    device_name: str
    version: str
    """Pass this to space.wait() on another node to wait for the tag and its data."""
    digest: str
    """The digest of the tagged data. All zeros for an alias."""
    clash: bool
    """Whether two nodes concurrently gave this name to different data. Delete such a tag."""


def tags(space: _core.Space, *bounds: str) -> list[Tag]:
    return [Tag(name, of, note, from_us((hlc >> 16) * 1000), device, device_name, version, digest,
                clash)
            for name, of, note, hlc, device, device_name, version, digest, clash
            in _core.tags(space, *bounds)]


def _find(space: _core.Space, name: str) -> Tag | None:
    """List only the tags just before the name, since a pushed path has one for each version."""
    is_plain = name.isprintable() and len(name.encode()) <= _NAME_BYTES_MAX
    near = tags(space, name[:-1], name) if is_plain else tags(space)
    return next((one for one in near if one.name == name), None)


def resolve(space: _core.Space, name: str) -> Tag | None:
    """Return the tag for a name, following aliases, or None if no usable tag has that name."""
    one = _find(space, name)
    for _ in range(_ALIASES_MAX):
        if one is None or not one.of:
            break
        one = _find(space, one.of)
    return one if one is not None and not one.of and not one.clash else None


def is_alias(space: _core.Space, name: str) -> bool:
    return (one := _find(space, name)) is not None and bool(one.of)


class TagsMixin(_core.Space):
    """The tag and alias methods of Space."""

    def tag(self, name: str, *, version: str | datetime | None = None,
            note: str | None = None, anyway: bool = False) -> str:
        """Give a name to a version of the data.

        A tag never changes, and space.at(name) returns the same data on every node.
        If it would lack files, the call creates nothing, and raises WrongState.

        Args:
            name: The name of the tag.
            version: The version or time to tag. The default is the current data.
            note: A description to store with the tag.
            anyway: Create the tag even if it may lack files. A warning then names them.

        Returns:
            The version of the commit that created the tag.
        """
        what = _CREATE_ANYWAY if flag("anyway", anyway) else _CREATE
        created, warning = _core.tag(self, what, name, version_or_none(version), note)
        if warning:
            warn(warning)
        if version is not None and (failure := _core.rollout_check(self, name)):
            warn(failure)
        return created

    def alias(self, name: str, of: str, *, anyway: bool = False) -> str:
        """Point the alias `name` at the tag `of`, and return the commit's version.

        Raises Refused if that version has failed in a roll-out, unless `anyway` is true.
        """
        what = _ALIAS_ANYWAY if flag("anyway", anyway) else _ALIAS
        return _core.tag(self, what, name, of, None)[0]

    def untag(self, name: str) -> str:
        """Delete a tag or an alias, but no data. Returns the commit's version."""
        return _core.tag(self, _DELETE, name, None, None)[0]

    def tags(self) -> list[Tag]:
        """List the tags and aliases of the space, sorted by name."""
        return tags(self)

    def check(self, tag: str) -> str:
        """Verify that this node's data at a tag matches the data that was originally tagged.

        Reads all data at the tag and returns its digest. Raises Conflict on a mismatch, and
        NotFound if this node lacks an intact copy of a tagged file. If the space has a storage,
        it reads the files there too, and this node needs only those that its rules want.
        """
        digest, _ = _core.tag_check(self, tag)
        return digest
