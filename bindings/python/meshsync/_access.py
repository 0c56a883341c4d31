# SPDX-License-Identifier: Apache-2.0
"""Access control: inspecting, granting and revoking rights, and managing invitations."""

from __future__ import annotations

import contextlib
import dataclasses
import itertools
import re
import time
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from typing import Any, cast

from . import _core
from ._arguments import flag, integer
from ._errors import Error, Invalid, NotFound, Refused
from ._history import converter
from ._log import logger, warn_unless_caught_up
from ._space_base import SpaceBase
from ._table import Key
from ._values import from_us

_ACTIONS = {"read": 1, "write": 2, "delete": 4, "tag": 8, "invite": 16, "sign": 32}
_REASONS = ("stranger", "uninvited", "late", "unproven", "invited", "founder", "recovery",
            "decided", "removed", "let in", "closed", "unlabelled", "read key")
_ROTATION_ACTIONS = ("replace", "revoke", "recover", "upgrade", "impossible")
_ROLES = {"reader": 1, "writer": 7, "pusher": 15, "member": 31}
_GRANTS = {**_ROLES, "admin": _ROLES["member"], "signer": _ACTIONS["sign"]}
_REVOKE_INVITED, _REVOKE_STOLEN, _REVOKE_OFFLINE = 1, 2, 4
_REVOKE_KEEP_TICKETS, _REVOKE_ALL_TICKETS = 16, 32
_ADMIN_LEVEL, _LEVEL_MAX = 2, 15
_SECRET_PREFIXES = ("mst", "msr", "msk")
_ID_CHARS = 64
_CHANCE_CHARS = 8  # A shorter name, such as "db", can begin another device's ID by chance.
_SHORT_CHARS = 16


class RecoveryKey(str):
    """The recovery key of a space.

    The key is a secret: str() and print() reveal it, but repr() does not.
    """

    def __repr__(self) -> str:
        return "<meshsync recovery key: print() shows its text>"


@dataclass(frozen=True)
class Access:
    """The rights of a device in a space, and the reason for them.

    The object's truth value is `allowed`, and str() gives a readable explanation.
    """

    device: str
    rights: frozenset[str]
    reason: str
    joined: datetime | None
    """When the device joined, by its own clock."""
    invited_by: str | None
    invited: datetime | None
    allowed: bool
    """In the result of explain(), whether the given action is allowed. In the result of access(),
    whether at least one action is allowed.
    """
    words: str
    """A readable explanation."""
    decided_by: str | None = None
    """The author of the access decision that applies to the device, if there is one."""
    decided: datetime | None = None
    level: int | None = None
    """The administrator level, or None if the device is not an administrator."""
    name: str = ""
    """The name that the device gave itself."""
    ticket: str | None = None
    """The ID of the invitation that the device joined with. None in a space of version 1."""
    withdrawn_ticket: bool = False
    """Whether the device's membership depends on a ticket that has been withdrawn."""
    last_contact: datetime | None = dataclasses.field(default=None, compare=False)
    """In the result of access(), the time of the device's last change or of its last session with
    this node, whichever is later.
    """
    departed: bool = dataclasses.field(default=False, compare=False)
    """In the result of access(), whether the device has announced that it left the space."""
    lag_changes: int | None = dataclasses.field(default=None, compare=False)
    """In the result of access(), the number of this node's changes that a stopped or unreachable
    device has not acknowledged. None for any other device, and for one that has not synced directly
    with this node since the node started.
    """

    @property
    def admitted_by(self) -> str | None:
        """The ID of the member or administrator that admitted the device, or None."""
        return self.decided_by if self.rights else None

    def __bool__(self) -> bool:
        return self.allowed

    def __str__(self) -> str:
        return self.words


@dataclass(frozen=True)
class Decision:
    """An access decision: a grant or a revocation."""

    device: str
    author: str
    at: datetime
    """When the decision was made, by the author's clock."""
    rights: frozenset[str]
    """The rights granted. Empty for a revocation."""
    level: int | None
    """The administrator level granted, or None."""

    def __str__(self) -> str:
        who, whom = self.author[:_SHORT_CHARS], self.device[:_SHORT_CHARS]
        if not self.rights:
            return f"{who} removed {whom}"
        return (f"{who} lets {whom} {_listed(self.rights)}"
                + (f", as an administrator of level {self.level}" if self.level else ""))


@dataclass(frozen=True)
class Invitation:
    """The public record of a ticket. It does not contain the ticket's secret text."""

    id: str
    inviter: str
    made: datetime
    """When the ticket was created, by the inviter's clock."""
    expires: datetime | None
    uses: int | None
    """The maximum number of devices that the ticket admits, or None for no limit."""
    used: int
    rights: frozenset[str]
    mine: bool
    """Whether the ticket is meant for the inviter's own devices."""
    open: bool
    """Whether the ticket still admits devices."""

    def __str__(self) -> str:
        return (f"{self.id[:_SHORT_CHARS]} {'is open' if self.open else 'is closed'}: admitted "
                f"{self.used}{f' of {self.uses}' if self.uses else ''}, "
                f"allowed to {_listed(self.rights)}"
                + (f", until {self.expires:%Y-%m-%d %H:%M} UTC" if self.expires else ""))


class Revoked(list[Access]):
    """The list of devices that a call revoked.

    Attributes:
        open_tickets: Invitations that still admit devices.
        withdrawn: Invitations that the call withdrew.
    """

    def __init__(self, devices: Iterable[Access] = ()) -> None:
        super().__init__(devices)
        self.open_tickets: list[Invitation] = []
        self.withdrawn: list[Invitation] = []


def _sort_tickets(targets: list[Access], before: list[Invitation],
                  after: list[Invitation]) -> Revoked:
    """Compare the open tickets, apart from those that end because their issuer is revoked."""
    result = Revoked(targets)
    gone, still_open = {one.device for one in targets}, {one.id for one in after}
    result.open_tickets = [one for one in after if one.inviter not in gone]
    result.withdrawn = [one for one in before
                        if one.inviter not in gone and one.id not in still_open]
    return result


def _rights(bits: int) -> frozenset[str]:
    return frozenset(name for name, bit in _ACTIONS.items() if bits & bit)


def _listed(rights: frozenset[str]) -> str:
    return ", ".join(name for name in _ACTIONS if name in rights)


def _time(unix_ms: int | None) -> datetime | None:
    return from_us(unix_ms * 1000) if unix_ms else None


def _access(found: tuple[Any, ...]) -> Access:
    (device, rights, reason, joined_ms, inviter, invited_ms, allowed, words, author, decided_ms,
     level, name, ticket_id, withdrawn) = found
    why = _REASONS[reason] if reason < len(_REASONS) else "unknown"
    if why == "read key" and rights & _ACTIONS["write"]:
        why = "write key"
    return Access(device, _rights(rights), why, _time(joined_ms),
                  inviter if invited_ms else None, _time(invited_ms), allowed, words,
                  author if decided_ms else None, _time(decided_ms), level or None, name,
                  ticket_id if ticket_id.strip("0") else None, withdrawn)


def devices(space: _core.Space) -> list[Access]:
    return [_access(found) for found in _core.access(space)]


def _check_id(what: str, value: object, remedy: str) -> None:
    """Reject a value that cannot be an ID. A ticket or recovery key is a secret and not quoted."""
    if not isinstance(value, str):
        raise TypeError(f"the {what} ID must be a str, not {value!r}: {remedy}")
    if isinstance(value, RecoveryKey) or value.lstrip().startswith(_SECRET_PREFIXES):
        raise Invalid(f"expected the {what} ID, not a ticket or recovery key: {remedy}")


def _expand_id(prefix: str, ids: list[str], what: str, remedy: str) -> str:
    """Return the only ID in `ids` that starts with `prefix`."""
    if not prefix:
        raise Invalid(f"the {what} ID is empty: {remedy}")
    found = [one for one in ids if one.startswith(prefix.lower())]
    if not found:
        raise NotFound(f"no {what} of the space has an ID that starts with {prefix!r}: {remedy}")
    if len(found) > 1:
        raise Invalid(f"{len(found)} {what}s of the space have an ID that starts with {prefix!r}: "
                      "pass a longer prefix")
    return found[0]


def device_of(space: _core.Space, device: str | Access) -> str:
    """Return the full ID of a device that is given as an ID, an ID prefix or an Access."""
    if isinstance(device, Access):
        device = device.device
    _check_id("device", device, "see space.access()")
    if len(device) < _ID_CHARS:
        prefix, known = device.lower(), devices(space)
        device = _expand_id(device, [one.device for one in known], "device",
                            "see space.access(), or pass the full ID")
        if len(prefix) < _CHANCE_CHARS and any(
                one.name.lower() == prefix and one.device != device for one in known):
            raise Invalid(f"{prefix!r} is the name of one device and begins the ID of another: "
                          "pass an item of space.access()")
    return device.lower()


def _device_named(space: _core.Space, who: str | Access, may_be_revoked: bool) -> str:
    """Like device_of(), but also accept a name. No name can shadow a full ID."""
    if not isinstance(who, str) or not who or re.fullmatch("[0-9a-fA-F]{64}", who):
        return device_of(space, who)
    known = devices(space)
    named = [one for one in known if one.name == who]
    if not named:
        return device_of(space, who)
    found = [one for one in named if one.rights or may_be_revoked] or named
    found += [one for one in known if one.name != who and one.device.startswith(who.lower())]
    if len(found) > 1:
        raise Invalid(f"{who!r} matches {len(found)} devices: pass an item of space.access()")
    return found[0].device


def explain(space: _core.Space, device: str | Access, action: str, table: str | None,
            key: object) -> Access:
    if action not in _ACTIONS:
        raise Invalid(f"invalid action {action!r}: expected one of {', '.join(_ACTIONS)}")
    device = device_of(space, device)
    if table and key is not None:
        key = converter(space, table)._pack(key, True)
    return _access(_core.access_explain(space, device, _ACTIONS[action], table, key))


def _role(role: str) -> int:
    if role not in _ROLES:
        raise Invalid(f"invalid role {role!r}: expected one of {', '.join(_ROLES)}")
    return _ROLES[role]


def ticket(space: _core.Space, expires_ms: int, uses: int | None, role: str | None,
           mine: bool) -> str:
    if uses is None and role is None and not mine:
        return space._invite(expires_ms)
    if uses is not None and uses < 1:
        raise Invalid(f"uses={uses}: pass 1 or more, or None for no limit")
    warn_unless_caught_up(space)
    return _core.access_invite(space, expires_ms, uses or 0, 0 if role is None else _role(role),
                               mine)


def _flags(offline: bool, keep_tickets: bool = False, withdraw_tickets: bool = False) -> int:
    return (_REVOKE_OFFLINE * flag("offline", offline)
            | _REVOKE_KEEP_TICKETS * flag("keep_tickets", keep_tickets)
            | _REVOKE_ALL_TICKETS * flag("withdraw_tickets", withdraw_tickets))


class AccessMixin(SpaceBase):
    """The access control methods of Space.

    A space of version 1 has no administrators. All its members have all rights, and calls
    such as grant() and revoke() raise Refused until upgrade() is called.
    """

    def access(self) -> list[Access]:
        """List the devices of the space, founder first, with their rights and how they joined."""
        found = {one.device: one for one in devices(self)}
        contacts = _core.access_contacts(self)
        with contextlib.suppress(Error):  # A node without a network has only stored contacts.
            now_ms = int(time.time() * 1000)
            contacts += [(peer["id"], now_ms, False, None) for peer in self.peers()]
        for device, at_ms, departed, lag in contacts:
            if device in found:
                found[device] = dataclasses.replace(
                    found[device], last_contact=from_us(at_ms * 1000) if at_ms else None,
                    departed=departed, lag_changes=lag)
        return list(found.values())

    def explain(self, device: str | Access, action: str, table: str | None = None,
                key: Key | None = None) -> Access:
        """Check whether a device may perform an action, and explain why.

        Args:
            device: A device ID, a unique ID prefix, or an item of access().
            action: "read", "write", "delete", "tag", "invite" or "sign".
            table: The table to check the action for.
            key: The key in that table to check the action for.
        """
        return explain(self, device, action, table, key)

    def upgrade(self, *, anyway: bool = False, version: int = 2) -> None:
        """Upgrade the space. From version 2 on, the founder is its administrator.

        Only the founder can upgrade. Data, members and their rights are kept. The upgrade cannot be
        reversed, and the space gets no recovery key. A member whose release does not support
        the version receives no more data until it is updated.

        Args:
            anyway: Upgrade even if a connected member does not support the version.
            version: 2, 3 for named signers and counters that can be compacted, or 4 for rows that
                merge by cell.

        Raises:
            Refused: This device is not the founder.
            WrongState: A connected member does not support the version.
        """
        _core.access_upgrade(self, integer("version", version, 2, 4), flag("anyway", anyway))
        if version >= 4:
            cast(Any, self)._merge_older_rows()

    def name_device(self, name: str) -> None:
        """Set the name of this device in the space, or remove it with "".

        All nodes show the name in access(), histories and refusals. Spaces of either version
        support names.
        """
        _core.access_name(self, name)

    def grant(self, device: str | Access, role: str, *, level: int | None = None,
              label: str | None = None, offline: bool = False) -> None:
        """Set the role of a device, reinstating the device if it was revoked.

        Args:
            device: A device ID, a unique ID prefix, or an item of access().
            role: "reader" (read), "writer" (read, write and delete), "pusher" (also tag, as a push
                does), "member" (also invite)
                or "admin" (also change the access of devices that it outranks). In a space of
                version 3, "signer" lets a member sign the snapshots that compaction needs. It keeps
                the member's other rights, and any other role ends it.
            level: For "admin", the level from 2 (the default) to 15. A smaller number means more
                authority: level 2 outranks level 3.
            label: The label that the space requires. A device that is not a member needs it, and
                keeps it until the device is revoked.
            offline: Take rights away without syncing first. See revoke().
        """
        if role != "admin" and level is not None:
            raise Invalid(f"level={level} applies only to the role 'admin', not to {role!r}")
        if role not in _GRANTS:
            raise Invalid(f"invalid role {role!r}: expected one of {', '.join(_GRANTS)}")
        level = _ADMIN_LEVEL if level is None else level
        if not _ADMIN_LEVEL <= level <= _LEVEL_MAX:
            raise Invalid(f"level={level} is out of range: it must be from {_ADMIN_LEVEL} to "
                          f"{_LEVEL_MAX}")
        device = device_of(self, device)
        warn_unless_caught_up(self)
        _core.access_grant(self, device, _GRANTS[role], level if role == "admin" else 0, label,
                           _flags(offline))
        self._warn_of_keys(device)

    def revoke(self, device: str | Access, *, with_invited: bool = False,
               withdraw_tickets: bool = False, dry_run: bool = False,
               stolen: bool = False, offline: bool = False, keep_tickets: bool = False) -> Revoked:
        """Revoke a device's access, and withdraw the ticket with which it joined.

        All nodes exclude the device's writes that this node lacks, so the call first syncs with the
        storage, the relay and known peers. In a space with a storage, it also withdraws every
        ticket without a use limit.

        Args:
            device: A device ID, a unique ID prefix or name, or an item of access().
            with_invited: Also revoke the members that the device invited or admitted, recursively.
            withdraw_tickets: Withdraw every ticket that can still admit devices.
            dry_run: Return the result without changing anything.
            stolen: Do not sync first, and also void the snapshots that the device has signed,
                except those that this node holds. A node that has accepted a voided snapshot must
                join the space again.
            offline: Do not sync first, even if that excludes writes that others have acknowledged.
            keep_tickets: Withdraw no ticket, so the device's owner can join again.

        Returns:
            The revoked devices, with the tickets that were withdrawn and those that remain open.

        Raises:
            Refused: This node may lack writes of the device, or does not outrank it.
        """
        with_invited, dry_run = flag("with_invited", with_invited), flag("dry_run", dry_run)
        what = _REVOKE_INVITED * with_invited | _REVOKE_STOLEN * flag("stolen", stolen)
        flags = what | _flags(offline, keep_tickets, withdraw_tickets)
        device = _device_named(self, device, what != 0)
        invited = _core.access_invited(self, device) if with_invited else []
        before = self._invitations(only_open=True)
        if not dry_run:
            _core.access_revoke(self, device, flags)
            self._warn_of_keys(device)
        targets = [explain(self, one, "read", None, None)
                 for one in (device, *(found[0] for found in invited))]
        if not dry_run:
            return self._revoked(targets, before)
        warn_unless_caught_up(self)
        self._check_revoke(targets, what != 0)
        closing = ["0" * _ID_CHARS]
        while found := _core.access_next_ticket(self, device, flags, closing[-1]):
            closing.append(found)
        return _sort_tickets([one for one in targets if one], before,
                             [one for one in before if one.id not in closing])

    def replace(self, old: str | Access, new: str | Access, *, label: str | None = None,
                withdraw_tickets: bool = False, offline: bool = False,
                keep_tickets: bool = False) -> Revoked:
        """Give the rights of the device `old` to the device `new`, and revoke `old`.

        The call syncs and withdraws tickets as revoke() does. The new device does not inherit a
        required label: pass `label` as in grant().
        """
        flags = _flags(offline, keep_tickets, withdraw_tickets)
        old, new = device_of(self, old), device_of(self, new)
        before = self._invitations(only_open=True)
        _core.access_replace(self, old, new, label, flags)
        self._warn_of_keys(old, new)
        return self._revoked([explain(self, old, "read", None, None)], before)

    def recover(self, key: str, instead: str | Access | None = None, *, label: str | None = None,
                withdraw_tickets: bool = False, offline: bool = False,
                keep_tickets: bool = False) -> Revoked:
        """Use the recovery key to make this device an administrator of level 1.

        No revocation affects a copy of the key, which can return and read all that a storage gets
        later. To retire the key, move the data to a new space.

        Args:
            key: The recovery key from Node.create_administered().
            instead: A device to revoke at the same time, such as a lost founder.
            label: The label that the space requires, if this device has lost it.
            withdraw_tickets: See revoke().
            offline: See revoke().
            keep_tickets: See revoke().
        """
        flags = _flags(offline, keep_tickets, withdraw_tickets)
        old = None if instead is None else device_of(self, instead)
        before = self._invitations(only_open=True)
        _core.access_recover(self, str(key), old, label, flags)
        if old is not None:
            self._warn_of_keys(old, self.node.id)
        targets = [] if old is None else [explain(self, old, "read", None, None)]
        return self._revoked(targets, before)

    def rotation_steps(self) -> dict[str, str]:
        """Return this device's old IDs that are still valid here, and how to invalidate each.

        "replace" and "revoke" name a method for a higher administrator, "recover" one for this
        device, and "upgrade" one for the founder. "impossible" means that the key founded a space
        without a recovery key. Pass replace() only the first 16 digits of the new ID: the call
        then fails until the old key's last writes have arrived, instead of excluding them.
        """
        steps: dict[str, str] = {}
        for index in itertools.count():
            if (step := _core.rotation_step(self, index)) is None:
                break
            steps[step[0]] = _ROTATION_ACTIONS[step[1] - 1]
        return steps

    def _earlier_ids(self, device: str) -> list[str]:
        found: list[str] = []
        while (key := _core.previous_id(self, device, len(found))) is not None:
            found.append(key)
        return found

    def _warn_of_keys(self, key: str, kept: str | None = None) -> None:
        """Name the valid keys of a device that a decision did not cover."""
        earlier = self._earlier_ids(key)
        other = None
        while (other := _core.next_key(self, key, other)) is not None:
            if other != kept:
                logger.warning("the device has rotated its key, and its %s key %s keeps its "
                               "rights; call revoke() or grant() on that key to decide about it",
                               "earlier" if other in earlier else "later", other[:_SHORT_CHARS])

    def _check_revoke(self, targets: list[Access], may_be_revoked: bool) -> None:
        """For a dry run, raise the error that the real revocation would raise."""
        if self.info()["space_version"] == 1:
            raise Refused("cannot revoke a device in a space of version 1: call space.upgrade() "
                          "first")
        if targets[0].reason == "stranger" or not (targets[0] or may_be_revoked):
            raise NotFound(f"the space has no member {targets[0].device[:_SHORT_CHARS]}")
        own = explain(self, self.node.id, "read", None, None).level
        for one in targets:
            if own is None or one.reason == "recovery" or (one.level and one.level <= own):
                raise Refused(f"only an administrator who outranks {one.device[:_SHORT_CHARS]} "
                              "can revoke it")

    def _revoked(self, targets: list[Access], before: list[Invitation]) -> Revoked:
        if targets and (storage := cast(Any, self).storage()):
            logger.warning("withdraw the device's credentials for %r: until then, it can read the "
                           "earlier data there, and delete any object, even this revocation",
                           storage.url)
        return _sort_tickets(targets, before, self._invitations(only_open=True))

    def decisions(self) -> list[Decision]:
        """List all access decisions, oldest first.

        The list includes decisions that have no effect, because a later decision replaced them or
        because their author lacked the authority.
        """
        found = sorted(_core.access_decisions(self), key=lambda one: one[2:4])
        return [Decision(device, author, from_us(at_ms * 1000), _rights(rights), level or None)
                for device, author, at_ms, _, rights, level in found]

    def invitations(self) -> list[Invitation]:
        """List the invitations of the space, oldest first."""
        return self._invitations(only_open=False)

    def _invitations(self, only_open: bool) -> list[Invitation]:
        found = sorted(_core.access_invitations(self, only_open), key=lambda one: (one[2], one[0]))
        return [Invitation(id, inviter, from_us(made_ms * 1000), _time(expires_ms), uses or None,
                           used, _rights(rights), own, is_open)
                for id, inviter, made_ms, expires_ms, uses, used, rights, own, is_open in found]

    def withdraw(self, invitation: str | Invitation, *, offline: bool = False) -> None:
        """Close an invitation that this node created or, as an administrator, any invitation.

        A device that joined with the ticket remains a member if this node already knows about it.
        Any other device that used the ticket is marked `withdrawn_ticket` in access(), and an
        administrator's node revokes it. An administrator therefore syncs first, as in revoke().

        Args:
            invitation: An item of invitations(), its ID, or a unique ID prefix.
            offline: Do not sync first.
        """
        text = invitation.id if isinstance(invitation, Invitation) else invitation
        _check_id("invitation", text, "see space.invitations()")
        if len(text) < _ID_CHARS:
            text = _expand_id(text, [one.id for one in self.invitations()], "invitation",
                              "see space.invitations()")
        warn_unless_caught_up(self)
        _core.access_withdraw(self, text, _flags(offline))
