// SPDX-License-Identifier: Apache-2.0
//! Files of any size, whose references are values.

use std::io::{self, Read, Seek, SeekFrom, Write};
use std::{path::Path, ptr, time::Duration};

use crate::ffi::{bytes, c_path, millis, slice};
use crate::{Error, ErrorKind, Result, Space, Version, sys};

/// A reference to stored bytes. Insert a new one into a collection of its space within a day.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileRef(pub(crate) Box<[u8]>);

impl FileRef {
    fn made_by(make: impl FnOnce(*mut sys::meshsync_reference) -> Result<()>) -> Result<Self> {
        let mut made = sys::meshsync_reference::default();
        make(&raw mut made)?;
        // SAFETY: the value points into `made`, which has not moved.
        Ok(Self(unsafe { slice(made.value.bytes.data, made.value.bytes.len) }.into()))
    }

    pub(crate) fn raw(&self) -> sys::meshsync_value {
        let type_ = sys::MESHSYNC_VALUE_CONTENT;
        sys::meshsync_value { bytes: bytes(&self.0), type_, ..Default::default() }
    }

    /// The length of the file in bytes.
    pub fn size(&self) -> Result<u64> {
        // SAFETY: the value outlives the call.
        Ok(unsafe { output!(meshsync_content_describe(&self.raw())) }?.bytes)
    }
}

impl Space {
    /// Stores a copy of a regular file.
    pub fn add_file(&self, path: impl AsRef<Path>) -> Result<FileRef> {
        let path = c_path(path.as_ref())?;
        // SAFETY: the path outlives the call.
        FileRef::made_by(|made| unsafe {
            call!(meshsync_content_add(self.as_raw(), path.as_ptr(), ptr::null(), made))
        })
    }

    /// Begins a file of unknown length.
    pub fn create_file(&self) -> Result<FileWriter> {
        // SAFETY: the node is open.
        let raw = unsafe { handle!(meshsync_content_create(self.as_raw(), ptr::null())) }?;
        Ok(FileWriter { raw, _space: self.clone() })
    }

    /// Opens a file. A read fetches missing bytes, and fails after 30 seconds without progress.
    pub fn open_file(&self, file: &FileRef) -> Result<FileReader> {
        let (space, size) = (self.as_raw(), file.size()?);
        // SAFETY: the library copies the value.
        let raw = unsafe { handle!(meshsync_content_open(space, &file.raw(), ptr::null())) }?;
        Ok(FileReader { raw, size, position: 0, _space: self.clone() })
    }

    /// Fetches a file, and atomically creates or replaces `path` with it.
    pub fn save_file(&self, file: &FileRef, path: impl AsRef<Path>) -> Result<()> {
        let (space, path) = (self.as_raw(), c_path(path.as_ref())?);
        // SAFETY: the arguments outlive the call.
        unsafe { call!(meshsync_content_save(space, &file.raw(), path.as_ptr(), ptr::null())) }
    }

    /// Like [`Space::wait`], but also waits for the bytes of the version's files.
    pub fn wait_files(&self, version: &Version, peers: u32, timeout: Duration) -> Result<()> {
        let (token, timeout_ms) = (version.awaited()?, millis(timeout).max(1));
        let options = sys::meshsync_content_options { timeout_ms, ..Default::default() };
        // SAFETY: the node is open.
        unsafe { call!(meshsync_content_wait(self.as_raw(), token, peers, &options)) }
    }
}

/// A file that is being written. Dropping it discards the bytes.
#[derive(Debug)]
#[must_use = "a file is stored only by finish()"]
pub struct FileWriter {
    raw: *mut sys::meshsync_content_writer,
    _space: Space,
}

// SAFETY: a writer is not tied to a thread.
unsafe impl Send for FileWriter {}
// SAFETY: every call needs exclusive access.
unsafe impl Sync for FileWriter {}

impl FileWriter {
    /// Makes the bytes durable.
    pub fn finish(mut self) -> Result<FileRef> {
        let raw = std::mem::replace(&mut self.raw, ptr::null_mut());
        // SAFETY: this closes the writer, whose handle is not used again.
        FileRef::made_by(|made| unsafe { call!(meshsync_content_finish(raw, made)) })
    }
}

impl Write for FileWriter {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        // SAFETY: the library copies the bytes.
        unsafe { call!(meshsync_content_write(self.raw, bytes(data))) }?;
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for FileWriter {
    fn drop(&mut self) {
        // SAFETY: the handle is open, or null after finish().
        unsafe { sys::meshsync_content_discard(self.raw) }
    }
}

/// An open file, whose bytes are verified as they are read.
#[derive(Debug)]
pub struct FileReader {
    raw: *mut sys::meshsync_content,
    size: u64,
    position: u64,
    _space: Space,
}

// SAFETY: a reader is not tied to a thread.
unsafe impl Send for FileReader {}
// SAFETY: every call needs exclusive access.
unsafe impl Sync for FileReader {}

impl Read for FileReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let (at, len, out) = (self.position.min(self.size), out.len(), out.as_mut_ptr().cast());
        // SAFETY: `len` is the size of the buffer.
        let count = unsafe { output!(meshsync_content_read(self.raw, at, out, len)) }?;
        self.position += count as u64;
        Ok(count)
    }
}

impl Seek for FileReader {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.position = match to {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::End(offset) => self.size.checked_add_signed(offset),
            SeekFrom::Current(offset) => self.position.checked_add_signed(offset),
        }
        .ok_or_else(|| Error::new(ErrorKind::Invalid, "the position is negative or too large"))?;
        Ok(self.position)
    }
}

impl Drop for FileReader {
    fn drop(&mut self) {
        // SAFETY: the handle is open.
        unsafe { sys::meshsync_content_close(self.raw) }
    }
}
