// SPDX-License-Identifier: Apache-2.0
//! Spaces, with their tickets, versions, waits and tags.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::ffi::{c_string, hlc_time, list, millis, or_null, text, text_at};
use crate::{Error, ErrorKind, Node, NodeId, Result, sys};

hex_type!(Digest, "A hash that is equal on nodes with the same changes and the same state.");
text_type!(
    Version(meshsync_token),
    meshsync_token_format,
    meshsync_token_parse,
    "A version of a space, which other nodes can wait for."
);

impl Version {
    /// The library reports an empty version as reached, which would hide one that was never set.
    pub(crate) fn awaited(&self) -> Result<&sys::meshsync_token> {
        let message = "the version is empty; pass that of a commit, or of Space::version";
        (self.0.len > 0).then_some(&self.0).ok_or_else(|| Error::new(ErrorKind::Invalid, message))
    }
}

/// The rights that a ticket grants.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(i32)]
pub enum Role {
    /// Read.
    Reader = sys::MESHSYNC_ROLE_READER,
    /// Read, write and delete.
    Writer = sys::MESHSYNC_ROLE_WRITER,
    /// Read, write, delete, tag and invite.
    #[default]
    Member = sys::MESHSYNC_ROLE_MEMBER,
}

/// The settings of a ticket. By default, it admits any number of members for 24 hours.
#[derive(Clone, Copy, Debug, Default)]
pub struct Invite {
    /// The rights of the admitted devices.
    pub role: Role,
    /// The maximum number of devices, or 0 for no limit.
    pub uses: u64,
    /// When the ticket expires, which may be [`Invite::never`]. `None` is 24 hours from now.
    pub expires: Option<SystemTime>,
}

impl Invite {
    /// The expiry time of a ticket that never expires.
    pub fn never() -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(u64::MAX) // MESHSYNC_EXPIRES_NEVER
    }
}

/// A tag or an alias.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Tag {
    /// Its name.
    pub name: String,
    /// The target of an alias.
    pub target: Option<String>,
    /// Its description.
    pub note: String,
    /// When it was created or last moved.
    pub time: SystemTime,
    /// Whether two nodes gave this name to different data, which makes the tag unreadable.
    pub clash: bool,
}

/// The result of creating a tag.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Tagged {
    /// The version that has the tag.
    pub version: Version,
    /// After [`Space::tag_anyway`], names the files whose bytes could not be secured.
    pub warning: Option<String>,
}

/// A replicated dataset. Clones are cheap, and threads may share them.
#[derive(Clone, Debug)]
pub struct Space {
    node: Node,
    raw: *mut sys::meshsync_space,
}

// SAFETY: any thread may use a space.
unsafe impl Send for Space {}
// SAFETY: calls on a space may overlap.
unsafe impl Sync for Space {}

impl Space {
    pub(crate) fn new(node: &Node, raw: *mut sys::meshsync_space) -> Self {
        Self { node: node.clone(), raw }
    }

    /// The handle for the functions in [`sys`].
    pub fn as_raw(&self) -> *mut sys::meshsync_space {
        self.raw
    }

    /// The node that has this space.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// The local name.
    pub fn name(&self) -> String {
        // SAFETY: the name is valid while the node is open.
        unsafe { text_at(sys::meshsync_space_name(self.raw)) }
    }

    /// The names of the collections and tables, in order.
    pub fn collections(&self) -> Result<Vec<String>> {
        // SAFETY: the node is open.
        list(|index| Ok(text(&unsafe { output!(meshsync_collection_at(self.raw, index)) }?.name)))
    }

    /// Creates a ticket with the addresses on which the node listens. Keep it secret.
    pub fn invite(&self, settings: Invite) -> Result<String> {
        self.ticket(settings, if settings.role == Role::Member { 0 } else { settings.role as u64 })
    }

    /// Creates a ticket for pushers, who can read, write, delete and tag, but not invite. `uses`
    /// and `expires` are as in [`Invite`].
    // A new variant of `Role` would break the programs that match on it.
    pub fn invite_pushers(&self, uses: u64, expires: Option<SystemTime>) -> Result<String> {
        let role = Role::Writer;
        self.ticket(Invite { role, uses, expires }, role as u64 | sys::MESHSYNC_ACTION_TAG as u64)
    }

    fn ticket(&self, settings: Invite, rights: u64) -> Result<String> {
        let unix_ms =
            |at: SystemTime| at.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let expiry_ms = |at| u64::try_from(unix_ms(at).max(1)).unwrap_or(u64::MAX);
        let wish = sys::meshsync_invite {
            rights,
            uses: settings.uses,
            expires_ms: settings.expires.map_or(0, expiry_ms),
            ..Default::default()
        };
        let mut ticket = [0; sys::MESHSYNC_TICKET_TEXT_BYTES_MAX];
        // SAFETY: the buffer has the required size.
        unsafe { call!(meshsync_invite_create(self.raw, &wish, ticket.as_mut_ptr())) }?;
        Ok(text(&ticket))
    }

    /// The current version.
    pub fn version(&self) -> Result<Version> {
        // SAFETY: the node is open.
        unsafe { output!(meshsync_space_version(self.raw)) }.map(Version)
    }

    /// The current digest.
    pub fn digest(&self) -> Result<Digest> {
        // SAFETY: the node is open.
        Ok(Digest(unsafe { output!(meshsync_space_digest(self.raw)) }?.digest))
    }

    /// Waits for the first sync after joining.
    pub fn wait_synced(&self, timeout: Duration) -> Result<()> {
        // SAFETY: the node is open.
        unsafe { call!(meshsync_space_wait_synced(self.raw, millis(timeout))) }
    }

    /// Waits until a version is durable on this node and on a number of peers.
    pub fn wait(&self, version: &Version, peers: u32, timeout: Duration) -> Result<()> {
        let token = version.awaited()?;
        // SAFETY: the node is open.
        unsafe { call!(meshsync_wait(self.raw, token, peers, millis(timeout))) }
    }

    /// Waits until a version is durable on this node and on one directly connected peer.
    pub fn wait_peer(&self, version: &Version, peer: NodeId, timeout: Duration) -> Result<()> {
        let token = version.awaited()?;
        // SAFETY: the id has the required size.
        unsafe { call!(meshsync_wait_peer(self.raw, token, peer.0.as_ptr(), millis(timeout))) }
    }

    /// Waits until this node has a version, and a number of peers report the same digest.
    pub fn wait_agreed(&self, version: &Version, peers: u32, timeout: Duration) -> Result<()> {
        let token = version.awaited()?;
        // SAFETY: the node is open.
        unsafe { call!(meshsync_wait_agreed(self.raw, token, peers, millis(timeout))) }
    }

    /// Names the current version, or one that [`Space::begin_read_at`] accepts. Fails if the tag
    /// would lack files.
    pub fn tag(&self, name: &str, at: Option<&str>, note: &str) -> Result<Tagged> {
        let (name, at, note) = (c_string(name)?, at.map(c_string).transpose()?, c_string(note)?);
        let (name, at, note) = (name.as_ptr(), or_null(&at), note.as_ptr());
        // SAFETY: the texts outlive the call.
        let made = unsafe { output!(meshsync_tag_create_checked(self.raw, name, at, note)) }?;
        Ok(Tagged { version: Version(made.token), warning: None })
    }

    /// Like [`Space::tag`], but creates the tag even if it may lack files.
    pub fn tag_anyway(&self, name: &str, at: Option<&str>, note: &str) -> Result<Tagged> {
        let (name, at, note) = (c_string(name)?, at.map(c_string).transpose()?, c_string(note)?);
        let (name, at, note) = (name.as_ptr(), or_null(&at), note.as_ptr());
        // SAFETY: the texts outlive the call.
        let made = unsafe { output!(meshsync_tag_create_anyway(self.raw, name, at, note)) }?;
        let warning = (made.warning[0] != 0).then(|| text(&made.warning));
        Ok(Tagged { version: Version(made.token), warning })
    }

    /// Like [`alias`](Self::alias), but also for a version that has failed in a roll-out.
    pub fn alias_anyway(&self, name: &str, target: &str) -> Result<Version> {
        let (name, target) = (c_string(name)?, c_string(target)?);
        // SAFETY: the texts outlive the call.
        unsafe { output!(meshsync_tag_alias_anyway(self.raw, name.as_ptr(), target.as_ptr())) }
            .map(Version)
    }

    /// Creates or moves an alias of a tag, unless its version has failed in a roll-out.
    pub fn alias(&self, name: &str, target: &str) -> Result<Version> {
        let (name, target) = (c_string(name)?, c_string(target)?);
        // SAFETY: the texts outlive the call.
        unsafe { output!(meshsync_tag_alias(self.raw, name.as_ptr(), target.as_ptr())) }
            .map(Version)
    }

    /// Deletes a tag or an alias.
    pub fn delete_tag(&self, name: &str) -> Result<Version> {
        let name = c_string(name)?;
        // SAFETY: the name outlives the call.
        unsafe { output!(meshsync_tag_delete(self.raw, name.as_ptr())) }.map(Version)
    }

    /// Lists the tags and aliases in order of name.
    pub fn tags(&self) -> Result<Vec<Tag>> {
        let mut tag = sys::meshsync_tag::default();
        list(|_| {
            // SAFETY: the previous name is zero-terminated.
            tag = unsafe { output!(meshsync_tag_next(self.raw, tag.name.as_ptr())) }?;
            Ok(Tag {
                name: text(&tag.name),
                target: (tag.of[0] != 0).then(|| text(&tag.of)),
                note: text(&tag.note),
                time: hlc_time(tag.hlc),
                clash: tag.clash != 0,
            })
        })
    }
}
