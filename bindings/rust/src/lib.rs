// SPDX-License-Identifier: Apache-2.0
//! An embedded, peer-to-peer replicated key-value store. Start with [`Node::open`].
//!
//! ```no_run
#![doc = include_str!("../examples/guide.rs")]
//! ```
#![warn(missing_docs, clippy::undocumented_unsafe_blocks)]

// Soundness rests on four rules. The SAFETY comments state only what they add to these.
// 1. Every handle keeps its node open, so closing overlaps no call. Leaking one leaks the node.
// 2. A handle that allows one call at a time is not Sync, or takes &mut self.
// 3. Only a held snapshot lends bytes. All others are copied before any of the user's code runs.
// 4. The library calls the user's code only for the progress of a push or a pull. That callback
//    catches panics, and the call borrows no handle but a node.

#[macro_use]
mod ffi;
mod buffered;
mod cell;
mod collection;
mod decode;
mod error;
mod exact;
mod extension;
mod field_types;
mod file;
mod forms;
mod key_fields;
mod members;
mod missing;
mod node;
mod nulls;
mod omitted;
mod padding;
mod range;
mod remedies;
mod reshape;
mod skipped;
mod space;
mod table;
mod transaction;
mod value;
mod verify;
mod watch;
pub mod workcopy;

pub use collection::{Collection, CollectionDefinition, Condition, Context, Entry, Sibling, View};
pub use error::{Error, Result};
pub use extension::Timestamp;
pub use file::{FileReader, FileRef, FileWriter};
pub use meshsync_sys as sys;
pub use node::{Builder, Node, NodeId, Peer};
pub use range::Range;
pub use space::{Digest, Invite, Role, Space, Tag, Tagged, Version};
pub use table::{Table, TableDefinition};
pub use transaction::{ReadTransaction, WriteTransaction};
pub use value::{Array, AsPath, Path, Value};
pub use watch::{Cursor, Event, Stopper, Watch, WatchOptions};

include!("generated.rs");
