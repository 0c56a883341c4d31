// SPDX-License-Identifier: Apache-2.0
//! The change feed of a space, and the events of a node.

use std::os::fd::{AsRawFd, RawFd};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant, SystemTime};

use crate::ffi::{bytes, c_string, hlc_time, millis, or_null, text_at, unless};
use crate::{Error, ErrorKind, EventKind, Node, NodeId, Path, Result, Space, Value, Version, sys};

text_type!(
    Cursor(meshsync_cursor),
    meshsync_cursor_format,
    meshsync_cursor_parse,
    "A position in this node's change feed. The default is its beginning."
);

/// The start and the filters of a watch. The default selects all new changes.
#[derive(Clone, Copy, Debug, Default)]
pub struct WatchOptions<'a> {
    /// Resumes at this cursor.
    pub from: Option<Cursor>,
    /// Selects one collection.
    pub collection: Option<&'a str>,
    /// Selects the keys that begin with these bytes.
    pub prefix: &'a [u8],
}

/// One op of a change, or an event of the node.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Event {
    /// What happened. After [`EventKind::Overflow`], read the state again.
    pub kind: EventKind,
    /// The name of the space, if the event concerns one.
    pub space: String,
    /// The collection, or the component that logged a message.
    pub collection: String,
    /// The path that was written.
    pub path: Path,
    /// The written value, which may have lost to a sibling, or the increment or message.
    pub value: Value<'static>,
    /// The severity of a log message, from 1 (error) to 4 (debug).
    pub log_level: Option<i64>,
    /// The device that wrote the change, or the peer that the event concerns.
    pub device: NodeId,
    /// Whether this node wrote the change.
    pub local: bool,
    /// When it happened.
    pub time: SystemTime,
    /// The version that the change created.
    pub version: Version,
    /// Resumes a watch after this event, even after a restart.
    pub cursor: Cursor,
}

#[derive(Debug)]
struct Queue {
    raw: *mut sys::meshsync_queue,
    _node: Node,
}

// SAFETY: a queue is not tied to a thread.
unsafe impl Send for Queue {}
// SAFETY: only its one Watch takes events, through &mut self. Any thread may wake it.
unsafe impl Sync for Queue {}

impl Drop for Queue {
    fn drop(&mut self) {
        // SAFETY: a Stopper holds a strong reference during its call.
        unsafe { sys::meshsync_queue_close(self.raw) }
    }
}

/// A blocking iterator over events. It ends when it is stopped, or after an error.
#[derive(Debug)]
#[must_use = "a watch delivers events only when it is read"]
pub struct Watch {
    queue: Arc<Queue>,
    of_space: bool,
    ended: bool,
}

/// Ends a watch from another thread. It does not keep the node open.
#[derive(Clone, Debug)]
pub struct Stopper(Weak<Queue>);

impl Stopper {
    /// Ends the watch at once, even if events are pending.
    pub fn stop(&self) {
        if let Some(queue) = self.0.upgrade() {
            // SAFETY: the queue is open.
            unsafe { sys::meshsync_queue_wake(queue.raw) };
        }
    }
}

impl Space {
    /// Follows local and remote changes in causal order. A slow reader delays no writer. In a
    /// client, it waits while the folder has no owner, and then continues without missing a change.
    pub fn watch(&self, options: WatchOptions<'_>) -> Result<Watch> {
        let collection = options.collection.map(c_string).transpose()?;
        let options = sys::meshsync_feed_options {
            from: options.from.unwrap_or_default().0,
            from_now: options.from.is_none().into(),
            collection: or_null(&collection),
            prefix: bytes(options.prefix),
            ..Default::default()
        };
        let node = self.node();
        // SAFETY: the library copies the options.
        let raw = unsafe { handle!(meshsync_queue_open(node.as_raw(), self.as_raw(), &options)) }?;
        Ok(Watch::new(node, raw, true))
    }
}

impl Node {
    /// Follows connections, alarms and log messages. A client misses those around a change of owner.
    pub fn events(&self) -> Result<Watch> {
        let options = sys::meshsync_feed_options { log: 1, ..Default::default() };
        let space = std::ptr::null_mut();
        // SAFETY: the node is open.
        let raw = unsafe { handle!(meshsync_queue_open(self.as_raw(), space, &options)) }?;
        Ok(Watch::new(self, raw, false))
    }
}

impl Watch {
    fn new(node: &Node, raw: *mut sys::meshsync_queue, of_space: bool) -> Self {
        Self { queue: Arc::new(Queue { raw, _node: node.clone() }), of_space, ended: false }
    }

    /// Returns a handle that ends this watch.
    pub fn stopper(&self) -> Stopper {
        Stopper(Arc::downgrade(&self.queue))
    }

    fn take_event(&mut self, timeout: Duration) -> Result<Event> {
        // SAFETY: the event is copied before the next call.
        unsafe {
            let raw = output!(meshsync_queue_next(self.queue.raw, millis(timeout)))?;
            Ok(Event {
                kind: raw.type_.into(),
                space: text_at(sys::meshsync_space_name(raw.space)),
                collection: text_at(raw.collection),
                path: Path::decode(raw.key)?,
                value: match raw.type_ {
                    sys::MESHSYNC_EVENT_CLEAR => Value::Nil, // An erasure carries internal data.
                    _ => Value::copy(&raw.value)?,
                },
                log_level: (raw.type_ == sys::MESHSYNC_EVENT_LOG).then_some(raw.value.integer),
                device: NodeId(raw.device),
                local: raw.local != 0,
                time: hlc_time(raw.hlc),
                version: Version(raw.version),
                cursor: Cursor(raw.cursor),
            })
        }
    }

    /// Returns the next event, or `None` after the timeout. A watch that has ended fails with
    /// [`ErrorKind::Cancelled`].
    pub fn next_timeout(&mut self, timeout: Duration) -> Result<Option<Event>> {
        use EventKind::*;
        let start = Instant::now();
        while !self.ended {
            let event = self.take_event(timeout.saturating_sub(start.elapsed()));
            let Some(event) = unless(ErrorKind::Timeout, event)? else { return Ok(None) };
            match event.kind {
                Woken => self.ended = true,
                Put | Delete | Add | Reset | SetAdd | Touch | Clear | Other => {
                    return Ok(Some(event));
                }
                // An overflow without a cursor has dropped only the node's events.
                Overflow if event.cursor != Cursor::default() => return Ok(Some(event)),
                _ if self.of_space => {} // A queue always has the node's events too.
                _ => return Ok(Some(event)),
            }
        }
        Err(Error::new(ErrorKind::Cancelled, "the watch has ended; open another at its cursor"))
    }
}

impl Iterator for Watch {
    type Item = Result<Event>;
    fn next(&mut self) -> Option<Result<Event>> {
        match self.next_timeout(Duration::MAX) {
            Err(error) => (!std::mem::replace(&mut self.ended, true)).then_some(Err(error)),
            event => event.transpose(),
        }
    }
}

/// For event loops: when the descriptor is readable, call [`Watch::next_timeout`] with a zero
/// timeout until it returns `None`.
impl AsRawFd for Watch {
    fn as_raw_fd(&self) -> RawFd {
        // SAFETY: the queue is open.
        unsafe { sys::meshsync_queue_fd(self.queue.raw) }
    }
}
