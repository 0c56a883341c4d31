# SPDX-License-Identifier: Apache-2.0
"""Keeps the pickles of release 0.2 loadable. They refer to this module by name.

Tables are implemented in _table_base.py and _counters_sets_maps.py.
"""

from ._node import _reopen_table as _reopened
from ._table_base import Entry

__all__ = ["Entry", "_reopened"]
