# SPDX-License-Identifier: Apache-2.0
"""Who may do what in a space, and deciding about it."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, Any

from . import _core
from ._arguments import flag
from ._errors import Invalid, NotFound, Refused
from ._log import logger
from ._values import from_us

if TYPE_CHECKING:
    from ._node import Node

_ACTIONS = {"read": 1, "write": 2, "delete": 4, "tag": 8, "invite": 16}
_REASONS = ("stranger", "uninvited", "late", "unproven", "invited", "founder", "recovery",
            "decided", "removed", "let in", "closed")
_ROLES = {"reader": 1, "writer": 7, "member": 31}
_ADMIN_LEVEL, _LEVEL_MAX = 2, 15
_ID_CHARS = 64
_SHORT_CHARS = 16


class RecoveryKey(str):
    """The recovery key of a space. Its text is a secret: str() and print() show it, repr() does
    not."""

    def __repr__(self) -> str:
        return "<meshsync recovery key: print() shows its text>"


@dataclass(frozen=True)
class Access:
    """What a device may do in a space, and why. It is true where `allowed` is."""

    device: str
    rights: frozenset[str]
    reason: str
    joined: datetime | None  # By the clock of the device.
    invited_by: str | None
    invited: datetime | None
    allowed: bool  # What space.explain() was asked; in space.access(): anything at all.
    words: str
    decided_by: str | None = None  # The administrator, where one decided so.
    decided: datetime | None = None
    level: int | None = None  # Of an administrator.
    name: str = ""  # That the device gave itself.
    ticket: str | None = None  # Id of the invitation with which it joined; None in version 1.
    withdrawn_ticket: bool = False  # It is a member only through a ticket that was withdrawn.

    @property
    def admitted_by(self) -> str | None:
        """The member or administrator whose signed decision makes the device a member."""
        return self.decided_by if self.rights else None

    def __bool__(self) -> bool:
        return self.allowed

    def __str__(self) -> str:
        return self.words


@dataclass(frozen=True)
class Decision:
    """What an administrator decided about a device."""

    device: str
    author: str
    at: datetime  # By the clock of the author.
    rights: frozenset[str]  # Empty: the device was removed.
    level: int | None  # Of an administrator.

    def __str__(self) -> str:
        who, whom = self.author[:_SHORT_CHARS], self.device[:_SHORT_CHARS]
        if not self.rights:
            return f"{who} removed {whom}"
        return (f"{who} lets {whom} {_listed(self.rights)}"
                + (f", as an administrator of level {self.level}" if self.level else ""))


@dataclass(frozen=True)
class Invitation:
    """What a ticket stands for. It does not have the ticket's text."""

    id: str
    inviter: str
    made: datetime  # By the clock of the inviter.
    expires: datetime | None
    uses: int | None  # Devices that it lets in; None: any number.
    used: int
    rights: frozenset[str]
    mine: bool  # For devices of the inviter's own.
    open: bool  # Whether it still lets devices in.

    def __str__(self) -> str:
        return (f"{self.id[:_SHORT_CHARS]} {'is open' if self.open else 'has ended'}: it let in "
                f"{self.used}{f' of {self.uses}' if self.uses else ''}, to {_listed(self.rights)}"
                + (f", until {self.expires:%Y-%m-%d %H:%M} UTC" if self.expires else ""))


class Revoked(list[Access]):
    """The devices that a call removed, and the tickets with which their owners could join again."""

    def __init__(self, devices: Iterable[Access] = ()) -> None:
        super().__init__(devices)
        self.open_tickets: list[Invitation] = []
        self.withdrawn: list[Invitation] = []  # By `withdraw_tickets=True`.


def _rights(bits: int) -> frozenset[str]:
    return frozenset(name for name, bit in _ACTIONS.items() if bits & bit)


def _listed(rights: frozenset[str]) -> str:
    return ", ".join(name for name in _ACTIONS if name in rights)


def _time(unix_ms: int | None) -> datetime | None:
    return from_us(unix_ms * 1000) if unix_ms else None


def _access(found: tuple[Any, ...]) -> Access:
    (device, rights, reason, joined_ms, inviter, invited_ms, allowed, words, author, decided_ms,
     level, name, ticket_id, withdrawn) = found
    return Access(device, _rights(rights),
                  _REASONS[reason] if reason < len(_REASONS) else "unknown", _time(joined_ms),
                  inviter if invited_ms else None, _time(invited_ms), allowed, words,
                  author if decided_ms else None, _time(decided_ms), level or None, name,
                  ticket_id if ticket_id.strip("0") else None, withdrawn)


def devices(space: _core.Space) -> list[Access]:
    return [_access(found) for found in _core.access(space)]


def _whole(begin: str, ids: list[str], what: str, cure: str) -> str:
    """The one id that begins so."""
    if not begin:
        raise Invalid(f"the id of the {what} is empty: {cure}")
    found = [one for one in ids if one.startswith(begin.lower())]
    if not found:
        raise NotFound(f"no {what} of the space has an id that begins with {begin!r}: {cure}")
    if len(found) > 1:
        raise Invalid(f"{len(found)} {what}s of the space have an id that begins with {begin!r}: "
                      "give more of it")
    return found[0]


def device_of(space: _core.Space, device: str | Access) -> str:
    """The whole id of a device, of which the beginning is enough."""
    if isinstance(device, Access):
        device = device.device
    if len(device) < _ID_CHARS:
        device = _whole(device, [one.device for one in devices(space)], "device",
                        "access() lists them, and of others give the whole id")
    return device.lower()


def explain(space: _core.Space, device: str | Access, action: str, table: str | None,
            key: object) -> Access:
    if action not in _ACTIONS:
        raise Invalid(f"{action!r} is not one of {', '.join(_ACTIONS)}")
    device = device_of(space, device)
    return _access(_core.access_explain(space, device, _ACTIONS[action], table, key))


def _role(role: str) -> int:
    if role not in _ROLES:
        raise Invalid(f"{role!r} is not one of {', '.join(_ROLES)}")
    return _ROLES[role]


def ticket(space: _core.Space, expires_ms: int, uses: int | None, role: str | None,
           mine: bool) -> str:
    if uses is None and role is None and not mine:
        return space._invite(expires_ms)
    if uses is not None and uses < 1:
        raise Invalid(f"uses={uses}: a ticket lets in one device at least; None is any number")
    return _core.access_invite(space, expires_ms, uses or 0, 0 if role is None else _role(role),
                               mine)


class Members(_core.Space):
    """What administrators of a space decide. In a space of version 1 all members may do
    everything, and decisions raise Refused until upgrade()."""

    node: Node

    def upgrade(self, *, anyway: bool = False) -> None:
        """Makes the founder, who calls this, the administrator of a space that has none. Data,
        members and their rights stay. There is no way back, no recovery key, and no more
        compacting. Members whose meshsync is too old get no more data until they are updated: while
        one is connected the call is refused, unless `anyway=True`."""
        _core.access_upgrade(self, flag("anyway", anyway))

    def name_device(self, name: str) -> None:
        """Gives this device a name in any space, which access(), history and refusals show at all
        nodes. "" takes it away."""
        _core.access_name(self, name)

    def grant(self, device: str | Access, role: str, *, level: int | None = None) -> None:
        """Decides what a device may do from now on: as "reader", "writer" (all but invite),
        "member" (everything) or "admin", who decides about all of a higher `level`, 2 to 15. A
        device that had been removed comes back."""
        if role != "admin" and level is not None:
            raise Invalid(f"level={level} is for the role 'admin' only, not for {role!r}")
        if role != "admin" and role not in _ROLES:
            raise Invalid(f"{role!r} is not one of {', '.join(_ROLES)}, admin")
        level = _ADMIN_LEVEL if level is None else level
        if not _ADMIN_LEVEL <= level <= _LEVEL_MAX:
            raise Invalid(f"level={level} is not {_ADMIN_LEVEL} to {_LEVEL_MAX}")
        _core.access_grant(self, device_of(self, device), _ROLES.get(role, _ROLES["member"]),
                           level if role == "admin" else 0)

    def revoke(self, device: str | Access, *, with_invited: bool = False,
               withdraw_tickets: bool = False, dry_run: bool = False) -> Revoked:
        """Removes a device: nothing that it writes from now on counts. `with_invited=True` also
        removes the members that it invited or admitted, and theirs. Returns the removed devices.
        The result's `open_tickets`, which are also logged as a warning, would let their owners join
        again; `withdraw_tickets=True` withdraws those that this device made. `dry_run=True` changes
        nothing."""
        with_invited, dry_run = flag("with_invited", with_invited), flag("dry_run", dry_run)
        withdraw_tickets = flag("withdraw_tickets", withdraw_tickets)
        device = device_of(self, device)
        invited = _core.access_invited(self, device) if with_invited else []
        if not dry_run:
            _core.access_revoke(self, device, with_invited)
        going = [explain(self, one, "read", None, None)
                 for one in (device, *(found[0] for found in invited))]
        if dry_run:
            self._check_revoke(going, with_invited)
            going = [one for one in going if one]
        return self._check_tickets(going, withdraw_tickets, dry_run)

    def replace(self, old: str | Access, new: str | Access, *,
                withdraw_tickets: bool = False) -> Revoked:
        """Gives a new device the rights of an old one, and removes the old one. Open tickets are
        handled as in `revoke()`."""
        withdraw_tickets = flag("withdraw_tickets", withdraw_tickets)
        old = device_of(self, old)
        _core.access_replace(self, old, device_of(self, new))
        return self._check_tickets([explain(self, old, "read", None, None)], withdraw_tickets)

    def recover(self, key: str, instead: str | Access | None = None, *,
                withdraw_tickets: bool = False) -> Revoked:
        """Makes this node an administrator of level 1 by the recovery key, and removes another
        device, such as a founder that is lost. Open tickets are handled as in `revoke()`."""
        withdraw_tickets = flag("withdraw_tickets", withdraw_tickets)
        old = None if instead is None else device_of(self, instead)
        _core.access_recover(self, str(key), old)
        going = [] if old is None else [explain(self, old, "read", None, None)]
        return self._check_tickets(going, withdraw_tickets)

    def _check_revoke(self, going: list[Access], with_invited: bool) -> None:
        """Raises what the revocation would raise."""
        if self.info()["space_version"] == 1:
            raise Refused("nobody can be removed from a space of version 1: call upgrade() first")
        if going[0].reason == "stranger" or not (going[0] or with_invited):
            raise NotFound(f"{going[0].device[:_SHORT_CHARS]} is no member of the space")
        own = explain(self, self.node.id, "read", None, None).level
        for one in going:
            if own is None or one.reason == "recovery" or (one.level and one.level <= own):
                raise Refused(f"only an administrator who outranks {one.device[:_SHORT_CHARS]} "
                              "can revoke it")

    def _check_tickets(self, going: list[Access], withdraw: bool, dry_run: bool = False) -> Revoked:
        result = Revoked(going)
        gone = {one.device for one in going}
        for invitation in self.invitations():
            if not invitation.open or invitation.inviter in gone:
                continue  # A revocation closes the tickets that the device made.
            if withdraw and invitation.inviter == self.node.id:
                if not dry_run:
                    self.withdraw(invitation)
                result.withdrawn.append(invitation)
            else:
                result.open_tickets.append(invitation)
        if going and result.open_tickets and not dry_run:
            logger.warning("the owner of a removed device could join again with an open ticket: "
                           "%s; call withdraw() on the device that made it",
                           ", ".join(one.id[:_SHORT_CHARS] for one in result.open_tickets))
        return result

    def decisions(self) -> list[Decision]:
        """The log: who decided what about whom, the oldest first. Also what was replaced since, or
        what its author had no right to decide."""
        found = sorted(_core.access_decisions(self), key=lambda one: one[2:4])
        return [Decision(device, author, from_us(at_ms * 1000), _rights(rights), level or None)
                for device, author, at_ms, _, rights, level in found]

    def invitations(self) -> list[Invitation]:
        """The invitations of the space, the oldest first."""
        found = sorted(_core.access_invitations(self), key=lambda one: (one[2], one[0]))
        return [Invitation(id, inviter, from_us(made_ms * 1000), _time(expires_ms), uses or None,
                           used, _rights(rights), own, is_open)
                for id, inviter, made_ms, expires_ms, uses, used, rights, own, is_open in found]

    def withdraw(self, invitation: str | Invitation) -> None:
        """Ends an invitation that this node made: one of `invitations()`, or the beginning of its
        id. Its guests that this node has seen stay. Others are marked `withdrawn_ticket` in
        access(), and an administrator's node revokes them."""
        text = invitation.id if isinstance(invitation, Invitation) else invitation
        if len(text) < _ID_CHARS:
            text = _whole(text, [one.id for one in self.invitations()], "invitation",
                          "invitations() lists them")
        _core.access_withdraw(self, text)
