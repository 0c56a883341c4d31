# SPDX-License-Identifier: Apache-2.0
"""An embedded, peer-to-peer replicated key-value store.

Each node reads and writes its own copy of the data, and the copies converge without a server:

    import meshsync as ms
    node = ms.open("~/mesh", listen="0.0.0.0:7001")
    notes = node.space("lab").table("notes")
    notes["a"] = {"any": ["value"]}
"""

from . import _cells, _core, _errors, _node, _old_pickles, _values  # noqa: F401
from ._access import Access, Decision, Invitation, RecoveryKey, Revoked
from ._archives import BackupReport, BundleReport
from ._arguments import ArgumentWarning, ConversionWarning
from ._batches import ColumnBatches
from ._branch import Branch, Merged
from ._columns import Columns
from ._compaction import Compacted
from ._conflicts import Contested, Written
from ._contents import (
    Availability,
    ColdStatus,
    ContentPeer,
    ContentReport,
    Contents,
    ContentStatus,
    Pin,
    Rule,
)
from ._counters_sets_maps import Elements, Fields
from ._diff import Difference
from ._encryption import Protection, encrypt, protect, protection, unprotect
from ._erasure import Dependent, Erased
from ._errors import (
                        Busy,
                        ClockWrong,
                        Closed,
                        Conflict,
                        Corrupt,
                        DiskFull,
                        ErasurePending,
                        Error,
                        Exists,
                        Expired,
                        FileNotFound,
                        Forgotten,
                        Forked,
                        Invalid,
                        Limit,
                        Locked,
                        MergeMissing,
                        NotFound,
                        ReadOnly,
                        Reason,
                        Refused,
                        SecretError,
                        Timeout,
                        Unsupported,
                        WrongState,
                        WrongType,
)
from ._federated import Budget, Submitted, Task, TaskResult, TaskStatus, TaskStep
from ._file_paths import File
from ._files import Files
from ._folders import Folder, FolderItem, FolderStatus
from ._frozen import Frozen
from ._frozen_folders import clean
from ._history import Change, Op
from ._lineage import LineageStep, LineageSteps
from ._mailboxes import Mailbox, MailboxTicket
from ._node import ByColumn, Counters, Maps, Node, Sets, Snapshot, Space, Table, Ticket
from ._open import migrate, open, restore, salvage, shrink
from ._outlook import Outlook, SyncReport, Trend, Unusual
from ._path_report import PathChange, PathDiff, PathReport, PathVersion
from ._policy import Policy
from ._profile import ColumnDrift, ColumnProfile, DriftReport, Profile, drift
from ._progress import Progress
from ._publish import Published
from ._query import Contains, Neighbor, Range
from ._rollout import Rollout, Trial
from ._rotation import discard_keys, rotate_key
from ._rules import Quarantined
from ._secrets import PROMPT
from ._space_relay import Relay
from ._space_storage import Storage
from ._table import Entry
from ._table_load import LoadResult
from ._tags import Tag
from ._text import List, Lists, Text, TextConflict, Texts
from ._txn import Txn
from ._undo import Undone
from ._values import Content, Extension
from ._wait import CatchUp
from ._watch import Event, Watch
from ._workcopy import clone, create_project, diff, log, prune, pull, push, status

_core.setup(_errors.of_status, _values.encode, _values.decode, _cells)

__version__ = _core.version

__all__ = [
    "Access", "ArgumentWarning", "Availability", "BackupReport", "Branch", "Budget", "BundleReport",
    "Busy", "ByColumn", "CatchUp", "Change", "ClockWrong", "Closed", "ColdStatus", "ColumnDrift",
    "ColumnProfile", "ConversionWarning", "Contains",
    "ColumnBatches", "Columns", "Compacted", "Conflict", "Content", "ContentPeer", "ContentReport",
    "ContentStatus", "Contents", "Contested", "Corrupt", "Counters", "Decision", "Dependent",
    "Difference", "DiskFull", "DriftReport", "Elements", "Entry", "Erased", "ErasurePending",
    "Error", "Event",
    "Exists", "Expired", "Extension", "Fields", "File", "FileNotFound", "Files", "Folder",
    "FolderItem", "FolderStatus", "Forgotten", "Forked", "Frozen", "Invalid", "Invitation", "Limit",
    "LineageStep", "LineageSteps", "List", "Lists", "LoadResult", "Locked", "Mailbox",
    "MailboxTicket", "Maps", "MergeMissing", "Merged", "Neighbor", "Node", "NotFound", "Op",
    "Outlook", "PROMPT", "Pin", "Policy", "Profile", "Progress", "Protection", "Published",
    "Quarantined", "Range", "ReadOnly", "Reason", "RecoveryKey", "Refused", "Relay", "Revoked",
    "Rollout", "Rule", "SecretError", "Sets", "Snapshot", "Space", "Storage", "Submitted",
    "SyncReport", "Table", "Tag", "Task", "TaskResult", "TaskStatus", "TaskStep", "Text",
    "TextConflict", "Texts", "Ticket", "Timeout", "Trend",
    "Trial", "Txn", "Undone", "Unsupported", "Unusual", "Watch", "Written", "WrongState",
    "WrongType", "clean", "discard_keys", "drift", "encrypt", "migrate", "open", "protect",
    "protection", "restore", "rotate_key", "salvage", "shrink", "unprotect",
    "PathChange", "PathDiff", "PathReport", "PathVersion", "clone", "create_project", "diff", "log",
    "prune", "pull", "push", "status",
]
