// SPDX-License-Identifier: Apache-2.0
//! Reads a version of a pushed path without pulling it.

use std::ffi::c_void;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::ptr;

use super::{Failure, Options, Report, copy_report, in_rust, path_at};
use crate::{Error, Result, ffi::c_path, sys};

/// A file, link or directory of a version.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Entry {
    /// It can come from another member, so escape it for display.
    pub name: PathBuf,
    /// The length, or 0 for a directory.
    pub bytes: u64,
    /// It is a directory.
    pub is_dir: bool,
    /// It is a symbolic link.
    pub is_symlink: bool,
    /// It is an executable file.
    pub is_executable: bool,
}

/// One version of a pushed path, of which only the bytes that are read get fetched. Names are
/// relative to the pushed path, and `""` is its top.
pub struct Reader<'a> {
    raw: *mut sys::meshsync_workcopy_reader,
    report: Report,
    // It keeps two nested calls from swapping readers, which would outlive their options.
    options: PhantomData<&'a mut &'a ()>,
}

unsafe extern "C" fn collect(user: *mut c_void, raw: *const sys::meshsync_workcopy_entry) -> i32 {
    // SAFETY: `list` passes its vector, and the entry is valid during this call.
    let (all, raw, name) =
        unsafe { (&mut *user.cast::<Vec<Entry>>(), &*raw, path_at((*raw).name)) };
    all.push(Entry {
        name,
        bytes: raw.bytes,
        is_dir: raw.kind == sys::MESHSYNC_CONTENT_DIRECTORY,
        is_symlink: raw.kind == sys::MESHSYNC_CONTENT_SYMLINK,
        is_executable: raw.executable != 0,
    });
    0
}

fn restated(error: Error) -> Error {
    Error::new(error.kind(), in_rust(error.to_string())).because(error.reason())
}

impl Reader<'_> {
    /// Its only version is the one that is read.
    pub fn report(&self) -> &Report {
        &self.report
    }

    /// Lists a directory in order of name, or else the one file. If `recursive`, the entries of
    /// each subdirectory take its place.
    pub fn list(&mut self, name: impl AsRef<Path>, recursive: bool) -> Result<Vec<Entry>> {
        let (name, mut all) = (c_path(name.as_ref())?, Vec::<Entry>::new());
        let flags = if recursive { sys::MESHSYNC_WORKCOPY_LIST_RECURSIVE as u64 } else { 0 };
        let user = (&raw mut all).cast();
        // SAFETY: the reader is open, and the name and the vector outlive the call.
        unsafe {
            call!(meshsync_workcopy_list(self.raw, name.as_ptr(), flags, Some(collect), user))
        }
        .map_err(restated)?;
        Ok(all)
    }

    /// Reads verified bytes of a file, and returns their number. They fill the buffer, unless the
    /// file ends.
    pub fn read_at(
        &mut self,
        name: impl AsRef<Path>,
        buffer: &mut [u8],
        offset: u64,
    ) -> Result<usize> {
        let name = c_path(name.as_ref())?;
        let (len, buffer) = (buffer.len(), buffer.as_mut_ptr().cast());
        let mut range = sys::meshsync_workcopy_range { offset, buffer, len, got: 0 };
        // SAFETY: the reader is open, and the name and the buffer outlive the call.
        unsafe { call!(meshsync_workcopy_read(self.raw, name.as_ptr(), &mut range)) }
            .map_err(restated)?;
        Ok(range.got)
    }

    /// Returns the verified bytes of a whole file.
    pub fn read(&mut self, name: impl AsRef<Path>) -> Result<Vec<u8>> {
        const PART_BYTES_MIN: usize = 1 << 18; // Most files then take one request.
        let mut data = Vec::new();
        loop {
            let start = data.len();
            data.resize(start + start.max(PART_BYTES_MIN), 0);
            let end = start + self.read_at(&name, &mut data[start..], start as u64)?;
            if end < data.len() {
                data.truncate(end);
                data.shrink_to_fit();
                return Ok(data);
            }
        }
    }
}

impl Drop for Reader<'_> {
    fn drop(&mut self) {
        // SAFETY: the reader is open, and is not used again.
        unsafe { sys::meshsync_workcopy_close(self.raw) }
    }
}

/// Opens the version [`Options::at`] of a pushed path, or else the pinned one, for the duration of
/// `body`. The path need not exist on disk.
pub fn read<T>(
    path: impl AsRef<Path>,
    options: Options<'_>,
    body: impl FnOnce(&mut Reader<'_>) -> Result<T>,
) -> Result<T, Failure> {
    let (path, mut result) = (c_path(path.as_ref())?, None);
    options.run(|options, report| {
        let mut raw = ptr::null_mut();
        // SAFETY: the options outlive the reader, and a successful call returns a report.
        let mut reader = unsafe {
            call!(meshsync_workcopy_open(path.as_ptr(), options, &mut raw, report))?;
            Reader { raw, report: copy_report(&**report), options: PhantomData }
        };
        result = Some(body(&mut reader)?);
        Ok(())
    })?;
    Ok(result.expect("the body has succeeded"))
}
