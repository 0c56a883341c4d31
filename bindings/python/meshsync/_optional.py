# SPDX-License-Identifier: Apache-2.0
"""Imports the packages that only some features need."""

from __future__ import annotations

import importlib
from typing import Any

from ._errors import Unsupported


def require(module: str, purpose: str, install: str | None = None) -> Any:
    """Import an optional package, or say why it is needed and what to install."""
    try:
        return importlib.import_module(module)
    except ImportError:
        package = module.split(".")[0]
        raise Unsupported(f"{purpose} needs {package}: run 'pip install {install or package}'"
                          ) from None


def installed(module: str) -> Any:
    """Import an optional package, or return None."""
    try:
        return importlib.import_module(module)
    except ImportError:
        return None


def require_release(module: str, purpose: str, oldest: str) -> Any:
    """Like require(), for a feature that releases before `oldest` lack."""
    def numbers(version: str) -> list[int]:
        return [int(part) for part in version.split(".")[:oldest.count(".") + 1]]

    found = require(module, purpose)
    if numbers(found.__version__) < numbers(oldest):
        raise Unsupported(f"{purpose} needs {module} {oldest} or later: run 'pip install -U "
                          f"{module}'")
    return found
