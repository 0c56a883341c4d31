# SPDX-License-Identifier: Apache-2.0
"""Keeps the pickles of release 0.2 loadable. They refer to objects that have since moved."""

import sys

from . import _open, _table
from ._compaction import Compacted
from ._diff import Difference
from ._erasure import Erased
from ._tags import Tag
from ._undo import Undone

__all__ = ["Compacted", "Difference", "Erased", "Tag", "Undone"]

# Release 0.2 defined these classes in meshsync._versions, and this function in meshsync._table.
sys.modules[f"{__package__}._versions"] = sys.modules[__name__]
vars(_table)["_reopened"] = _open._reopen_table
