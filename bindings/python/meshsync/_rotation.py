# SPDX-License-Identifier: Apache-2.0
"""The functions that rotate the key of a closed node, and discard its old keys."""

from __future__ import annotations

import os

from . import _core, _log
from ._arguments import flag
from ._errors import Locked
from ._secrets import Secret, SecretCommand, SecretFile, Source
from ._user_paths import expanded


def _change_keys(source: Source, anyway: bool, discard: bool) -> int:
    try:
        return _core.rotate(source.folder, source, flag("anyway", anyway), discard)
    except Locked as error:
        error.args = (f"cannot change the keys of {source.folder} while it is open: close it",)
        raise
    finally:
        _log.drain()


def rotate_key(folder: str | os.PathLike[str], *, anyway: bool = False, secret: Secret = None,
               secret_file: SecretFile = None, secret_command: SecretCommand = None) -> None:
    """Give a closed node a new key, and so a new ID.

    The old key stays valid in each space until the steps of Space.rotation_steps() are taken.

    Args:
        anyway: Proceed although the device is waiting for admission to a space, or founded a space
            that has no recovery key.
    """
    path = expanded(folder)
    _change_keys(Source(path, secret, secret_file, secret_command), anyway, False)


def discard_keys(folder: str | os.PathLike[str], *, anyway: bool = False, secret: Secret = None,
                 secret_file: SecretFile = None, secret_command: SecretCommand = None) -> int:
    """Delete the keys that a closed node had before rotate_key(), and return their number.

    Args:
        anyway: Proceed although an old key is still valid in a space.
    """
    path = expanded(folder)
    return _change_keys(Source(path, secret, secret_file, secret_command), anyway, True)
