# SPDX-License-Identifier: Apache-2.0
"""The sources of a node's secret, and the passing of its key to worker processes."""

from __future__ import annotations

import contextlib
import enum
import os
import weakref
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from . import _arguments, _core
from ._errors import SecretError
from ._user_paths import expanded


class Prompt(enum.Enum):
    """The type of PROMPT, which as a secret means: ask on the terminal or in the notebook."""

    PROMPT = "PROMPT"


PROMPT = Prompt.PROMPT
Secret = str | bytes | bytearray | Prompt | Callable[[], str | bytes | bytearray] | None
SecretFile = str | os.PathLike[str] | None
SecretCommand = str | Sequence[str] | None
_N = TypeVar("_N", bound=_core.Node)

# The keys that came from another process, by folder.
received: dict[str, Location] = {}


class Source:
    """Supplies the library with a secret, which it reads at most once.

    Messages repeat no argument, because the caller may have put the secret in the wrong one.
    """

    def __init__(self, folder: str, secret: Secret = None, file: SecretFile = None,
                 command: SecretCommand = None, name: str = "secret") -> None:
        count = sum(one is not None for one in (secret, file, command))
        if count > 1:
            raise ValueError(f"pass only one of {name}, {name}_file and {name}_command")
        self.folder, self.given, self._name = folder, count == 1, name
        self.file = None if file is None else os.path.abspath(expanded(file))
        self.command = (None if command is None else ("/bin/sh", "-c", command)
                        if isinstance(command, str)
                        else tuple(_arguments.texts(f"{name}_command", command)))
        if self.command == ():
            raise ValueError(f"{name}_command is empty: pass a command that prints the secret")
        self.asks = secret if isinstance(secret, Prompt) or callable(secret) else None
        self.value = None if secret is None or self.asks is not None else self._guarded(secret)
        self.key: object = None

    def __call__(self, is_new: bool) -> object:
        if self.key is not None and not is_new:
            return self.key
        if self.value is None:
            try:
                self.value = self._read(is_new)
            except OSError as error:
                if self.asks is not None:
                    raise
                raise SecretError(f"cannot use {self._name}_{'command' if self.command else 'file'}"
                                  f": {error.strerror}: check its path and permissions") from None
        return self.value

    def open(self, kind: type[_N], options: dict[str, str]) -> _N:
        """Open the node, and keep its key in place of the secret."""
        try:
            node = kind(self.folder, options, self)
        except SecretError:
            if self.key is None or isinstance(self.asks, Prompt):
                raise
            self.key = self.value = None  # The secret has changed since the key was derived.
            node = kind(self.folder, options, self)
        self.key = _core.unlock_key(node) or self.key
        if self.key is not None:
            self.value = None
        return node

    def _guarded(self, secret: object) -> object:
        if not isinstance(secret, (str, bytes, bytearray)):
            raise TypeError(f"{self._name} must be text or bytes, not {type(secret).__name__}: for "
                            f"a path, use {self._name}_file")
        return _core.secret_of(secret.encode(errors="surrogateescape") if isinstance(secret, str)
                               else secret)

    def _read(self, is_new: bool) -> object:
        if self.asks is not None:
            return self._guarded(self._prompt(is_new) if isinstance(self.asks, Prompt)
                                 else self.asks())
        if self.command is not None:
            return self._run(self.command)
        path = _credential() if self.file is None and self._name == "secret" else self.file
        if path is None:
            problem = "a new secret is needed" if is_new else f"the node in {self.folder} is locked"
            raise SecretError(f"{problem}: pass {self._name}=, {self._name}_file= or "
                              f"{self._name}_command=")
        with open(path, "rb", buffering=0) as file:
            return _core.secret_read(file)

    def _prompt(self, is_new: bool) -> str:
        import getpass
        import warnings
        try:
            # Without a terminal, getpass would consume standard input.
            with warnings.catch_warnings(action="error", category=getpass.GetPassWarning):
                label = "New secret" if is_new else "Secret"
                text = getpass.getpass(f"{label} for {self.folder}: ")
                if is_new and text != getpass.getpass("Repeat the new secret: "):
                    raise SecretError("the two secrets differ: try again")
                return text
        except (getpass.GetPassWarning, EOFError):
            raise SecretError(f"no secret came from a terminal: pass {self._name}_file= or "
                              f"{self._name}_command=") from None

    def _run(self, command: Sequence[str]) -> object:
        import subprocess
        child = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        try:
            with child:
                secret = _core.secret_read(child.stdout)
        except SecretError:
            if child.returncode == 0:
                raise
        if child.returncode != 0:
            raise SecretError(f"{self._name}_command ended with status {child.returncode}: it must "
                              "print only the secret, and exit with 0")
        return secret


def _credential() -> str | None:
    directory = os.environ.get("CREDENTIALS_DIRECTORY")
    path = f"{directory}/meshsync.secret"
    return path if directory and os.path.exists(path) else None


class Location:
    """The folder of a node, with the means to unlock it.

    A pickle keeps only the paths. multiprocessing also passes the key, in a pipe.
    """

    def __init__(self, folder: str, file: str | None, key: object = None) -> None:
        # The name of a descriptor means something else in another process.
        private = file is not None and file.startswith(("/dev/fd/", "/dev/stdin", "/proc/"))
        self.folder, self.file, self.key = folder, None if private else file, key
        if key is not None:
            from multiprocessing.reduction import ForkingPickler
            ForkingPickler.register(Location, _send)

    def __fspath__(self) -> str:
        return self.folder

    def __reduce__(self) -> tuple[Any, ...]:
        return Location, (self.folder, self.file)


def _send(location: Location) -> tuple[Any, ...]:
    from multiprocessing import context, reduction
    if location.key is None:
        return location.__reduce__()
    reading, writing = os.pipe()
    child = context.get_spawning_popen()
    try:
        _core.secret_write(location.key, writing)
        return _receive, (location.folder, location.file, reduction.DupFd(reading))
    finally:
        os.close(writing)
        if child is None:
            os.close(reading)
        else:  # A child that is about to start inherits the descriptor itself.
            weakref.finalize(child, os.close, reading)


def _receive(folder: str, file: str | None, descriptor: Any) -> Location:
    from multiprocessing import AuthenticationError
    # The sender may have ended, or be unrelated. This process may have its own way to unlock.
    with (contextlib.suppress(OSError, EOFError, AuthenticationError),
          open(descriptor.detach(), "rb", buffering=0) as pipe):
        received[folder] = Location(folder, file, _core.secret_read(pipe))
        return received[folder]
    return Location(folder, file)
