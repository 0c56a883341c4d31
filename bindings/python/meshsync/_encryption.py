# SPDX-License-Identifier: Apache-2.0
"""The functions that show and change the protection of a node's folder."""

from __future__ import annotations

import os
from typing import Literal, NamedTuple

from . import _core, _log
from ._arguments import warn
from ._errors import Error, Invalid, Locked, NotFound, WrongState
from ._secrets import Secret, SecretCommand, SecretFile, Source
from ._user_paths import expanded

Cost = Literal["default", "low", "minimal"]
_COSTS: tuple[Cost, ...] = ("default", "low", "minimal")


class Protection(NamedTuple):
    """How a node is protected."""

    protected: bool
    """Whether the device key needs a secret."""
    encrypted: bool
    """Whether the data is encrypted at rest."""
    cost: Cost | None
    converting: bool
    """Whether encrypt() is running or was interrupted."""


def protection(folder: str | os.PathLike[str]) -> Protection:
    """Return how the node in a folder is protected. This needs no secret."""
    protected, encrypted, cost, converting = _core.key_info(expanded(folder))
    return Protection(bool(protected), bool(encrypted), _COSTS[cost] if protected else None,
                      bool(converting))


def check(source: Source, options: dict[str, str], creates: bool) -> None:
    """Compare the arguments of open() with the node's protection."""
    encrypts, protects = (options.get(name, "0") != "0" for name in ("encrypt", "protect"))
    if "cost" in options and not (encrypts or protects):
        warn("cost has no effect without encrypt=True: remove it")
    if not (source.given or encrypts or protects):
        return
    try:
        found = protection(source.folder)
    except Error as error:
        if isinstance(error, NotFound) and creates and not (encrypts or protects):
            raise Invalid(f"there is no node in {source.folder} for the secret to unlock: to "
                          "create one, pass encrypt=True") from None
        return  # Opening the node reports any problem.
    if encrypts and not (found.encrypted or found.converting):
        raise WrongState(f"the node in {source.folder} is not encrypted: call meshsync.encrypt()")
    if protects and not found.protected:
        raise WrongState(f"the node in {source.folder} has no secret: call meshsync.protect()")
    if not found.protected:
        warn("the secret has no effect: this node has none, and is not encrypted")


def _cost(cost: Cost | None, found: Protection) -> int:
    if cost is None:  # "minimal" is not inherited, because the next secret may be a passphrase.
        cost = "low" if found.cost == "low" else "default"
    if cost not in _COSTS:
        raise Invalid(f"invalid cost={cost!r}: expected one of {', '.join(_COSTS)}")
    return _COSTS.index(cost)


def protect(folder: str | os.PathLike[str], *, secret: Secret = None,
            secret_file: SecretFile = None, secret_command: SecretCommand = None,
            new_secret: Secret = None, new_secret_file: SecretFile = None,
            new_secret_command: SecretCommand = None, cost: Cost | None = None) -> None:
    """Set or change the secret of a node, which may be open. This does not encrypt its data.

    The arguments give the existing secret, if there is one, and the new secret, as in open().
    """
    path = expanded(folder)
    old = Source(path, secret, secret_file, secret_command)
    new = Source(path, new_secret, new_secret_file, new_secret_command, "new_secret")
    found = protection(path)
    if new.given:
        check(old, {}, False)
    elif not found.protected:
        new = old
    _core.maintain("protect", path, lambda is_new: (new if is_new else old)(is_new),
                   _cost(cost, found))
    _log.drain()


def unprotect(folder: str | os.PathLike[str], *, secret: Secret = None,
              secret_file: SecretFile = None, secret_command: SecretCommand = None) -> None:
    """Remove the secret of a node that is not encrypted."""
    path = expanded(folder)
    _core.maintain("unprotect", path, Source(path, secret, secret_file, secret_command))
    _log.drain()


def encrypt(folder: str | os.PathLike[str], *, secret: Secret = None,
            secret_file: SecretFile = None, secret_command: SecretCommand = None,
            cost: Cost | None = None) -> None:
    """Encrypt a closed node, or encrypt it again with a new store key.

    A node that has a secret keeps it. Otherwise the given one becomes its secret.

    Raises:
        Locked: The node is open in this or another process.
    """
    path = expanded(folder)
    found = protection(path)
    if found.protected and cost not in (None, found.cost):
        raise Invalid("cost applies only to a new secret: call meshsync.protect()")
    try:
        _core.maintain("encrypt", path, Source(path, secret, secret_file, secret_command),
                       _cost(cost, found))
    except Locked as error:
        error.args = (f"cannot encrypt {path} while it is open: close it in every process first",)
        raise
    finally:
        _log.drain()
