// SPDX-License-Identifier: Apache-2.0
//! Opening and closing a node, its connections, and its list of spaces.

use std::sync::Arc;
use std::{ffi::c_void, path::Path, ptr, time::Duration};

use crate::error::checked;
use crate::ffi::{c_path, c_string, list, millis, or_null, text, unless};
use crate::{Error, ErrorKind, PeerState, Result, Space, sys};

hex_type!(NodeId, "The public key of a device.");

/// The options with which to open a node.
#[derive(Clone, Default)]
#[must_use]
pub struct Builder<'a> {
    options: Vec<(String, String)>,
    secret: Option<&'a [u8]>,
    mode: sys::meshsync_mode,
    offline: bool,
}

unsafe extern "C" fn supply_secret(
    user: *mut c_void,
    _purpose: i32,
    out: *mut u8,
    len: *mut usize,
    _error: *mut sys::meshsync_error,
) -> i32 {
    // SAFETY: Builder::open passes its secret as `user`, and has checked that it fits.
    unsafe {
        let secret = *user.cast::<&[u8]>();
        out.copy_from(secret.as_ptr(), secret.len());
        *len = secret.len();
    }
    sys::MESHSYNC_OK
}

impl<'a> Builder<'a> {
    /// Sets an option of the C library by name, as in `option("store_bytes_max", "10GiB")`.
    pub fn option(mut self, name: &str, value: impl ToString) -> Self {
        self.options.push((name.into(), value.to_string()));
        self
    }

    /// Encrypts a new node with this secret, or unlocks an encrypted one. An unencrypted node is
    /// refused, unless the option `encrypt` is 0.
    pub fn secret(self, secret: &'a [u8]) -> Self {
        Self { secret: Some(secret), ..self }
    }

    /// Opens the node for reading, which works while another process writes.
    pub fn read_only(self) -> Self {
        Self { mode: sys::MESHSYNC_MODE_READ, ..self }
    }

    /// Writes through the process that owns the folder; see [`Node::share`].
    pub fn client(self) -> Self {
        Self { mode: sys::MESHSYNC_MODE_CLIENT, ..self }
    }

    /// Leaves networking off until [`Node::start`].
    pub fn offline(self) -> Self {
        Self { offline: true, ..self }
    }

    /// Opens the node in a folder, and creates it if necessary.
    pub fn open(&self, folder: impl AsRef<Path>) -> Result<Node> {
        let folder = c_path(folder.as_ref())?;
        let texts = (self.options.iter().cloned())
            .map(|(name, value)| Ok((c_string(name)?, c_string(value)?)))
            .collect::<Result<Vec<_>>>()?;
        let mut options = sys::meshsync_options::default();
        // SAFETY: the size is that of the struct.
        unsafe { sys::meshsync_options_init(&mut options, size_of::<sys::meshsync_options>()) };
        options.path = folder.as_ptr();
        options.mode = self.mode;
        if let Some(secret) = &self.secret {
            let max = sys::MESHSYNC_SECRET_BYTES_MAX;
            if secret.len() > max {
                return Err(Error::new(
                    ErrorKind::Limit,
                    format!("a secret has up to {max} bytes"),
                ));
            }
            options.secret = Some(supply_secret);
            options.secret_user = ptr::from_ref(secret).cast_mut().cast();
            options.encrypt = 1;
        }
        // SAFETY: the texts and the secret outlive the opening, after which they are not used.
        let raw = unsafe {
            for (name, value) in &texts {
                call!(meshsync_options_set(&mut options, name.as_ptr(), value.as_ptr()))?;
            }
            handle!(meshsync_node_open(&options)).map_err(with_remedy)?
        };
        let mut open = Open { raw, encrypted: true };
        // SAFETY: the node is open.
        let keys = unsafe { output!(meshsync_node_key_info(raw)) };
        // A reader may lack access to the key file. Assuming encryption only costs copies.
        open.encrypted = keys.map_or(true, |keys| keys.is_encrypted != 0);
        let node = Node(Arc::new(open));
        // SAFETY: the node is open.
        unsafe { call!(meshsync_rules_enable(raw)) }?;
        if !self.offline && options.mode != sys::MESHSYNC_MODE_READ {
            node.start()?;
        }
        Ok(node)
    }
}

/// Names the remedies of this crate and `meshnode` in place of those of the C API.
fn with_remedy(error: Error) -> Error {
    let mut message = error.to_string();
    if error.kind() == ErrorKind::StoreLocked {
        message += "; to use it meanwhile, open it with Builder::client or Builder::read_only";
    }
    Error::new(error.kind(), message)
}

#[derive(Debug)]
struct Open {
    raw: *mut sys::meshsync_node,
    encrypted: bool,
}

// SAFETY: any thread may use or close a node.
unsafe impl Send for Open {}
// SAFETY: all calls except closing may overlap.
unsafe impl Sync for Open {}

impl Drop for Open {
    fn drop(&mut self) {
        // SAFETY: no other handle of this node is left.
        unsafe { sys::meshsync_node_close(self.raw) };
    }
}

/// The status of a peer.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Peer {
    /// Its id, once it is known.
    pub id: Option<NodeId>,
    /// Its address.
    pub address: String,
    /// The state of the connection.
    pub state: PeerState,
    /// The number of this node's changes that the peer lacks, if known.
    pub lag: Option<u64>,
    /// Why the last attempt or session ended, or why nothing is synced. May be empty.
    pub problem: String,
}

/// One replica. It closes when its last clone, space, transaction, file and watch is dropped.
#[derive(Clone, Debug)]
pub struct Node(Arc<Open>);

impl Node {
    /// Opens or creates the node in a folder, and dials the peers that it knows.
    pub fn open(folder: impl AsRef<Path>) -> Result<Self> {
        Self::builder().open(folder)
    }

    /// Prepares to open a node with options.
    pub fn builder<'a>() -> Builder<'a> {
        Builder::default()
    }

    /// Drops this handle, and fails with [`ErrorKind::Busy`] if that did not close the node.
    ///
    /// Like a drop, it waits up to 20 seconds for uploads. If a storage still lacks changes, the
    /// node is closed, and the error gives the cause.
    pub fn close(self) -> Result<()> {
        let message =
            "the node is in use; drop its clones, spaces, transactions, files and watches";
        let open = Arc::into_inner(self.0).ok_or_else(|| Error::new(ErrorKind::Busy, message))?;
        // SAFETY: the node is open until `open` is dropped.
        unsafe { call!(meshsync_storage_drain(open.raw)) }
    }

    /// The handle for the functions in [`sys`]. Do not close it.
    pub fn as_raw(&self) -> *mut sys::meshsync_node {
        self.0.raw
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.0.encrypted
    }

    /// The id of this device.
    pub fn id(&self) -> Result<NodeId> {
        let mut id = [0; sys::MESHSYNC_NODE_ID_BYTES];
        // SAFETY: the buffer has the required size.
        checked(|_| unsafe { sys::meshsync_node_id(self.as_raw(), id.as_mut_ptr()) })?;
        Ok(NodeId(id))
    }

    /// Starts networking on a node that was opened offline.
    pub fn start(&self) -> Result<()> {
        // SAFETY: the node is open.
        unsafe { call!(meshsync_node_start(self.as_raw())) }
    }

    /// Waits until the buckets and directories of all spaces have this node's changes.
    ///
    /// Dropping a started node does so for up to 20 seconds, but only [`Node::close`] can report a
    /// failure.
    pub fn wait_storage(&self, timeout: Duration) -> Result<()> {
        // SAFETY: the node is open.
        unsafe { call!(meshsync_storage_wait(self.as_raw(), millis(timeout))) }
    }

    /// Lets this user's other processes, such as `meshnode`, write through this node.
    pub fn share(&self) -> Result<()> {
        // SAFETY: the node is open.
        unsafe { call!(meshsync_node_share(self.as_raw(), 0)) }
    }

    /// Listens for peers, and returns the address with its actual port.
    pub fn listen(&self, address: &str) -> Result<String> {
        let (address, mut bound) = (c_string(address)?, [0; sys::MESHSYNC_ADDRESS_BYTES_MAX]);
        // SAFETY: the buffer has the required size.
        unsafe {
            call!(meshsync_node_listen(self.as_raw(), address.as_ptr(), bound.as_mut_ptr()))
        }?;
        Ok(text(&bound))
    }

    /// Dials a peer now, and again whenever the session ends.
    pub fn add_peer(&self, address: &str) -> Result<()> {
        let address = c_string(address)?;
        // SAFETY: the address outlives the call.
        unsafe { call!(meshsync_peer_add(self.as_raw(), address.as_ptr())) }
    }

    /// Stops dialling an address, and closes its session.
    pub fn remove_peer(&self, address: &str) -> Result<()> {
        let address = c_string(address)?;
        // SAFETY: the address outlives the call.
        unsafe { call!(meshsync_peer_remove(self.as_raw(), address.as_ptr())) }
    }

    /// Lists the peers.
    pub fn peers(&self) -> Result<Vec<Peer>> {
        list(|index| {
            let mut peer = sys::meshsync_peer_info::default();
            // SAFETY: the struct has its size set.
            checked(|_| unsafe { sys::meshsync_peer_at(self.as_raw(), index, &mut peer) })?;
            Ok(Peer {
                id: (peer.has_id != 0).then_some(NodeId(peer.id)),
                address: text(&peer.address),
                state: peer.state.into(),
                lag: (peer.lag_changes != u64::MAX).then_some(peer.lag_changes),
                problem: text(&peer.last_error_text),
            })
        })
    }

    /// Returns the space with this local name, if the node has one.
    pub fn find_space(&self, name: &str) -> Result<Option<Space>> {
        let name = c_string(name)?;
        // SAFETY: the name outlives the call.
        let raw = unsafe { handle!(meshsync_space_find(self.as_raw(), name.as_ptr())) };
        Ok(unless(ErrorKind::NotFound, raw)?.map(|raw| Space::new(self, raw)))
    }

    /// Returns a space, and creates it if necessary. Other nodes get it through [`Node::join`].
    pub fn space(&self, name: &str) -> Result<Space> {
        if let Some(space) = self.find_space(name)? {
            return Ok(space);
        }
        let text = c_string(name)?;
        // SAFETY: the name outlives the call.
        match unsafe { handle!(meshsync_space_create(self.as_raw(), text.as_ptr())) } {
            Err(error) if error.kind() == ErrorKind::Exists => self.find_space(name)?.ok_or(error),
            raw => Ok(Space::new(self, raw?)),
        }
    }

    /// Lists the spaces in order of creation.
    pub fn spaces(&self) -> Result<Vec<Space>> {
        list(|index| {
            let mut raw = ptr::null_mut();
            // SAFETY: the node is open.
            checked(|_| unsafe { sys::meshsync_space_at(self.as_raw(), index, &mut raw) })?;
            Ok(Space::new(self, raw))
        })
    }

    /// Joins a space, under its own name or another. Its data arrives in the background; see
    /// [`Space::wait_synced`]. A node that already has the space gets [`ErrorKind::Exists`].
    pub fn join(&self, ticket: &str, name: Option<&str>) -> Result<Space> {
        let (node, ticket) = (self.as_raw(), c_string(ticket)?);
        let name = name.map(c_string).transpose()?;
        // SAFETY: the texts outlive the call.
        let raw = unsafe { handle!(meshsync_space_join(node, ticket.as_ptr(), or_null(&name))) }?;
        Ok(Space::new(self, raw))
    }
}
