# SPDX-License-Identifier: Apache-2.0
"""Hosting mailboxes, which makes a node a relay."""

from __future__ import annotations

from datetime import datetime
from typing import NamedTuple

from . import _core
from ._arguments import size, text
from ._node_base import NodeBase
from ._values import from_us


class MailboxTicket(str):
    """A ticket for a mailbox. It is a secret: str() and print() reveal it, but repr() does not."""

    def __repr__(self) -> str:
        return "<meshsync mailbox ticket: print() shows its text>"


class Mailbox(NamedTuple):
    """A mailbox that this node hosts."""

    name: str
    quota_bytes: int
    stored_bytes: int
    envelopes: int
    blobs: int
    """Pieces of files."""
    devices: int
    """The length of the allow list."""
    administrators: int
    join_requests: int
    sessions: int
    """Counted only in the process that owns the node."""
    ticket_open: bool
    """Whether a ticket was issued and has not been used."""
    full: bool
    """Whether the quota refused an upload, and no space was freed since."""
    written: datetime | None
    """The time of the last upload."""


def _quota(quota: int | str) -> int:
    return size("quota", quota, 1 << 16, 1 << 50)


def _address(address: str | None) -> str | None:
    return None if address is None else text("address", address)


class MailboxesMixin(NodeBase):
    def create_mailbox(self, name: str, *, quota: int | str = "10GiB",
                       address: str | None = None) -> MailboxTicket:
        """Create a mailbox, which forwards a space that this node cannot read. Return its ticket.

        Args:
            quota: How much it may store, in bytes or as a size such as "50GiB".
            address: Where devices reach this node. The default is its listening address.
        """
        return MailboxTicket(
            _core.mailbox_ticket(self, text("name", name), _address(address), _quota(quota)))

    def mailbox_ticket(self, name: str, *, address: str | None = None) -> MailboxTicket:
        """Issue a new ticket, whose first user becomes the mailbox's only administrator."""
        return MailboxTicket(_core.mailbox_ticket(self, text("name", name), _address(address)))

    def set_mailbox_quota(self, name: str, quota: int | str) -> None:
        """Change the quota of a mailbox. A quota below the stored size deletes nothing."""
        _core.mailbox_change(self, text("name", name), _quota(quota))

    def delete_mailbox(self, name: str) -> None:
        """Delete a mailbox with everything in it."""
        _core.mailbox_change(self, text("name", name))

    def mailboxes(self) -> list[Mailbox]:
        """Return the mailboxes that this node hosts, in order of name."""
        found: list[Mailbox] = []
        while row := _core.mailbox_next(self, found[-1].name if found else ""):
            found.append(Mailbox._make((*row[:-1], from_us(row[-1] * 1000) if row[-1] else None)))
        return found
