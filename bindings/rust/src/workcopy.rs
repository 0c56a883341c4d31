// SPDX-License-Identifier: Apache-2.0
//! Push and pull: exact versions of a directory or file, pinned in Git.
//!
//! Each function opens the node, or attaches to the process that runs it. Repeating an interrupted
//! call completes it.

use std::any::Any;
use std::collections::BTreeMap;
use std::ffi::{CStr, CString, OsStr, c_char, c_void};
use std::os::unix::ffi::OsStrExt;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fmt, ops::ControlFlow, ptr};

use crate::ffi::{c_path, c_string, millis, or_null, slice, text, text_at};
use crate::{ChangeKind, Error, Node, Phase, Result, remedies, sys};

mod reader;
pub use reader::{Entry, Reader, read};

/// Receives progress about ten times a second. `Break` cancels the call.
pub type Reporter<'a> = &'a dyn Fn(&Progress) -> ControlFlow<()>;

/// The options of a call. One that does not apply causes [`crate::ErrorKind::Invalid`].
#[derive(Clone, Copy, Default)]
pub struct Options<'a> {
    /// An open node to use, which an encrypted one must be.
    pub node: Option<&'a Node>,
    /// The node's folder. The default is `$MESHNODE_DIR`, the node that the path last used, an
    /// existing `./meshnode-data`, or `~/meshnode-data`.
    pub directory: Option<&'a Path>,
    /// A read key or a write key, which needs no node. The default is `$MESHNODE_KEY`.
    pub key: Option<&'a str>,
    /// Addresses to dial besides the known ones.
    pub peers: &'a [&'a str],
    /// `s3://BUCKET/PREFIX` or a directory, in which a push keeps the versions from now on.
    pub to: Option<&'a str>,
    /// Where this machine finds that storage, if it has moved.
    pub storage: Option<&'a str>,
    /// [`prune`] spares newer uploads to the storage. The default is a week.
    pub grace: Option<Duration>,
    /// The version to pull and to pin: an id, a tag, or `main`.
    pub at: Option<&'a str>,
    /// Patterns that select files. A pull remembers them, until `**`.
    pub only: &'a [&'a str],
    /// A permanent name for the pushed version.
    pub tag: Option<&'a str>,
    /// A description of the pushed version.
    pub message: Option<&'a str>,
    /// A push replaces newer versions, and a pull discards local changes.
    pub force: bool,
    /// A push accepts any base, and leaves `main` alone.
    pub detach: bool,
    /// A push records the targets of links that lead out of the path.
    pub copy_links: bool,
    /// A push includes the files that a pull has stopped ignoring.
    pub approve: bool,
    /// A push replaces files that a partial copy has not pulled.
    pub replace_unpulled: bool,
    /// A pull keeps local changes, and merges by file.
    pub merge: bool,
    /// A pull accepts that erased files are missing.
    pub allow_erased: bool,
    /// A pull gets no files, and a later push adds the new ones.
    pub no_files: bool,
    /// A pull only downloads the version into the cache.
    pub fetch: bool,
    /// [`diff`] compares the lines of text files. It needs the program `git`.
    pub lines: bool,
    /// [`prune`] only lists the versions.
    pub dry_run: bool,
    /// The call neither contacts nor waits for other machines.
    pub offline: bool,
    /// The longest wait without progress. The default is 30 seconds.
    pub timeout: Option<Duration>,
    /// It runs on the calling thread.
    pub progress: Option<Reporter<'a>>,
}

/// The progress of one phase.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Progress {
    /// The path that the call is working on.
    pub path: PathBuf,
    /// What the call is doing.
    pub phase: Phase,
    /// The files that are done, and their total or 0.
    pub files: (u64, u64),
    /// The bytes that are done, and their total or 0.
    pub bytes: (u64, u64),
}

/// A file that differs, or that made a call fail.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Change {
    /// It is relative to the pushed path.
    pub path: PathBuf,
    /// How the file differs.
    pub kind: ChangeKind,
    /// Its earlier length, or 0.
    pub bytes_before: u64,
    /// Its length, or 0.
    pub bytes: u64,
}

/// A version of a pushed path.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Version {
    /// The id, which pins hold.
    pub id: String,
    /// The message of its push.
    pub message: String,
    /// The device that pushed it.
    pub author: String,
    /// Its tags and aliases.
    pub tags: Vec<String>,
    /// The ids of the versions from which it derives.
    pub parents: Vec<String>,
    /// When it was pushed.
    pub time: SystemTime,
    /// The number of files, links and empty directories.
    pub files: u64,
    /// Their total length.
    pub bytes: u64,
    /// It is the only head.
    pub is_main: bool,
    /// No push has replaced it, and it is not detached.
    pub is_head: bool,
    /// It was pushed with `detach`.
    pub is_detached: bool,
    /// It can no longer be pulled.
    pub is_pruned: bool,
}

/// The outcome for one path. Its texts can come from other members, so escape them for display.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Report {
    /// The path, without `.mesh`.
    pub path: PathBuf,
    /// The node's folder.
    pub directory: PathBuf,
    /// The space that holds the versions.
    pub space: String,
    /// The collection of a project's path, or "" for any other path.
    pub collection: String,
    /// The version on which the path is now based.
    pub version: String,
    /// The version in the pin.
    pub pinned: String,
    /// The version `main`. It is empty if there are several heads.
    pub latest: String,
    /// The versions that the call concerns.
    pub versions: Vec<Version>,
    /// All differences for [`status`] and [`diff`]. Otherwise, files that need attention.
    pub files: Vec<Change>,
    /// After [`diff`], the new name of each removed file whose bytes an added one has.
    pub renames: BTreeMap<PathBuf, PathBuf>,
    /// With [`Options::lines`], a unified diff of the text files, which need not be UTF-8.
    pub patch: Vec<u8>,
    /// Sentences for the user, such as that a newer version exists.
    pub notes: Vec<String>,
    /// The number of added files.
    pub added: u64,
    /// The number of modified files.
    pub modified: u64,
    /// The number of removed files.
    pub removed: u64,
    /// The length of the added and modified files, or the bytes that [`prune`] has freed.
    pub bytes: u64,
    /// More than one head needs a merge.
    pub heads: u64,
    /// After a push, 0 if only this machine holds the version.
    pub copies: u64,
    /// A push has made a new version.
    pub created: bool,
    /// [`status`] has found a pull that did not finish.
    pub interrupted: bool,
    /// Why the call failed for this path.
    pub error: Option<Error>,
}

/// An error, with the files or versions at fault. `?` converts it to an [`Error`].
#[derive(Clone, Debug)]
pub struct Failure {
    /// The first error.
    pub error: Error,
    /// The outcome for each path, unless the arguments were invalid.
    pub reports: Vec<Report>,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.error.fmt(f)
    }
}

impl std::error::Error for Failure {}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { error, reports: vec![] }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        failure.error
    }
}

/// Names the fields of [`Options`] in place of the library's options.
fn in_rust(message: String) -> String {
    let names = "force merge at only tag detach copy_links allow_erased approve offline to storage \
                 grace no_files replace_unpulled peers";
    names.split(' ').fold(message, |message, name| {
        message.replace(&format!("`{name}`"), &format!("Options::{name}"))
    })
}

/// The pointer must point to a zero-terminated string.
unsafe fn path_at(text: *const c_char) -> PathBuf {
    // SAFETY: the caller guarantees it.
    OsStr::from_bytes(unsafe { CStr::from_ptr(text) }.to_bytes()).into()
}

/// Copies a report that the library has returned.
unsafe fn copy_report(raw: &sys::meshsync_workcopy_report) -> Report {
    // SAFETY: a report owns its arrays and strings, and only those of a diff can be null.
    unsafe {
        let texts = |all, count| slice(all, count).iter().map(|&one| text_at(one));
        let version = |raw: &sys::meshsync_workcopy_version| Version {
            id: text_at(raw.id),
            message: text_at(raw.message),
            author: text_at(raw.author),
            tags: texts(raw.tags, raw.tags_count).collect(),
            parents: texts(raw.parents, raw.parents_count).collect(),
            time: UNIX_EPOCH + Duration::from_millis(raw.time_ms),
            files: raw.files,
            bytes: raw.bytes,
            is_main: raw.marks & sys::MESHSYNC_WORKCOPY_IS_MAIN as u64 != 0,
            is_head: raw.marks & sys::MESHSYNC_WORKCOPY_IS_HEAD as u64 != 0,
            is_detached: raw.marks & sys::MESHSYNC_WORKCOPY_IS_DETACHED as u64 != 0,
            is_pruned: raw.marks & sys::MESHSYNC_WORKCOPY_IS_PRUNED as u64 != 0,
        };
        let change = |raw: &sys::meshsync_workcopy_file| Change {
            path: path_at(raw.path),
            kind: raw.change.into(),
            bytes_before: raw.bytes_before,
            bytes: raw.bytes,
        };
        let files = Vec::from_iter(slice(raw.files, raw.files_count).iter().map(change));
        let others = if raw.renames.is_null() { &[] } else { slice(raw.renames, files.len()) };
        let renames = (files.iter().zip(others))
            .filter(|(file, other)| file.kind == ChangeKind::Removed && ***other != 0)
            .map(|(file, &other)| (file.path.clone(), path_at(other)))
            .collect();
        let patch = if raw.patch.is_null() { c"" } else { CStr::from_ptr(raw.patch) };
        let message = in_rust(remedies::in_rust(text(&raw.error.message)));
        let reason = sys::meshsync_error_reason(&raw.error).into();
        Report {
            path: path_at(raw.path),
            directory: path_at(raw.directory),
            space: text_at(raw.space),
            collection: text_at(raw.collection),
            version: text_at(raw.version),
            pinned: text_at(raw.pinned),
            latest: text_at(raw.latest),
            versions: slice(raw.versions, raw.versions_count)
                .iter()
                .map(|&one| version(&*one))
                .collect(),
            files,
            renames,
            patch: patch.to_bytes().into(),
            notes: texts(raw.notes, raw.notes_count).map(in_rust).collect(),
            added: raw.added,
            modified: raw.modified,
            removed: raw.removed,
            bytes: raw.bytes,
            heads: raw.heads,
            copies: raw.copies,
            created: raw.created != 0,
            interrupted: raw.interrupted != 0,
            error: (raw.error.status != sys::MESHSYNC_OK)
                .then(|| Error::new(raw.error.status.into(), message).because(reason)),
        }
    }
}

struct Observer<'a> {
    reporter: Option<Reporter<'a>>,
    panic: Option<Box<dyn Any + Send>>,
}

unsafe extern "C" fn observe(
    user: *mut c_void,
    raw: *const sys::meshsync_workcopy_progress,
) -> i32 {
    // SAFETY: `run` passes its observer, and the library calls this on the same thread.
    let (observer, raw, path) =
        unsafe { (&mut *user.cast::<Observer<'_>>(), &*raw, path_at((*raw).path)) };
    if let (Some(reporter), None) = (observer.reporter, &observer.panic) {
        let progress = Progress {
            path,
            phase: (raw.phase as i32).into(),
            files: (raw.done_files, raw.total_files),
            bytes: (raw.done_bytes, raw.total_bytes),
        };
        match catch_unwind(AssertUnwindSafe(|| reporter(&progress))) {
            Ok(flow) => return flow.is_break().into(),
            Err(panic) => observer.panic = Some(panic),
        }
    }
    observer.panic.is_some().into()
}

fn optional(text: Option<&str>) -> Result<Option<CString>> {
    text.map(c_string).transpose()
}

impl Options<'_> {
    fn flags(&self) -> u64 {
        let flags = [
            (self.force, sys::MESHSYNC_WORKCOPY_FORCE),
            (self.detach, sys::MESHSYNC_WORKCOPY_DETACH),
            (self.copy_links, sys::MESHSYNC_WORKCOPY_COPY_LINKS),
            (self.approve, sys::MESHSYNC_WORKCOPY_APPROVE),
            (self.merge, sys::MESHSYNC_WORKCOPY_MERGE),
            (self.allow_erased, sys::MESHSYNC_WORKCOPY_ALLOW_ERASED),
            (self.no_files, sys::MESHSYNC_WORKCOPY_NO_FILES),
            (self.replace_unpulled, sys::MESHSYNC_WORKCOPY_REPLACE_UNPULLED),
            (self.fetch, sys::MESHSYNC_WORKCOPY_FETCH),
            (self.lines, sys::MESHSYNC_WORKCOPY_LINES),
            (self.dry_run, sys::MESHSYNC_WORKCOPY_DRY_RUN),
            (self.offline, sys::MESHSYNC_WORKCOPY_OFFLINE),
        ];
        flags.iter().filter(|flag| flag.0).map(|flag| flag.1 as u64).sum()
    }

    fn run(
        &self,
        call: impl FnOnce(
            &sys::meshsync_workcopy_options,
            &mut *mut sys::meshsync_workcopy_report,
        ) -> Result<()>,
    ) -> Result<Vec<Report>, Failure> {
        let list = |all: &[&str]| all.iter().copied().map(c_string).collect::<Result<Vec<_>>>();
        let lists = [list(self.peers)?, list(self.only)?];
        let [peers, only] =
            lists.each_ref().map(|all| Vec::from_iter(all.iter().map(|one| one.as_ptr())));
        let directory = self.directory.map(c_path).transpose()?;
        let (key, at) = (optional(self.key)?, optional(self.at)?);
        let (tag, message) = (optional(self.tag)?, optional(self.message)?);
        let (to, storage) = (optional(self.to)?, optional(self.storage)?);
        let mut observer = Observer { reporter: self.progress, panic: None };
        let options = sys::meshsync_workcopy_options {
            node: self.node.map_or(ptr::null_mut(), Node::as_raw),
            directory: or_null(&directory),
            key: or_null(&key),
            peers: peers.as_ptr(),
            peers_count: peers.len(),
            at: or_null(&at),
            only: only.as_ptr(),
            only_count: only.len(),
            tag: or_null(&tag),
            message: or_null(&message),
            to: or_null(&to),
            storage: or_null(&storage),
            grace_ms: self.grace.map_or(0, |grace| millis(grace).max(1)),
            flags: self.flags(),
            timeout_ms: self.timeout.map_or(0, |timeout| millis(timeout).max(1)),
            progress: Some(observe),
            user: (&raw mut observer).cast(),
            ..Default::default()
        };
        let mut first = ptr::null_mut();
        let outcome = call(&options, &mut first);
        // SAFETY: the reports are copied before they are freed.
        let reports = unsafe {
            let all = std::iter::successors(first.as_ref(), |one| one.next.as_ref());
            let reports = all.map(|one| copy_report(one)).collect();
            sys::meshsync_workcopy_report_free(first);
            reports
        };
        match (observer.panic, outcome) {
            (Some(panic), _) => resume_unwind(panic),
            (None, Ok(())) => Ok(reports),
            (None, Err(error)) => Err(Failure {
                error: Error::new(error.kind(), in_rust(error.to_string())).because(error.reason()),
                reports,
            }),
        }
    }
}

/// Calls a function whose last arguments are the options, the report and the error.
macro_rules! run {
    ($options:ident, $function:ident($($argument:expr),*)) => {
        // SAFETY: the arguments and the options outlive the call.
        $options.run(|raw, report| unsafe { call!($function($($argument,)* raw, report)) })
    };
}

/// Gives all paths of the Git work tree around a directory one team, one ticket and one key, and
/// writes `.meshproject`. [`Options::to`] gives the project a storage. The last note of the report
/// names the file with the recovery key.
pub fn create_project(
    directory: impl AsRef<Path>,
    options: Options<'_>,
) -> Result<Report, Failure> {
    let directory = c_path(directory.as_ref())?;
    Ok(run!(options, meshsync_workcopy_project_create(directory.as_ptr()))?.remove(0))
}

/// Records exactly what is in a directory or file, and writes its pin `PATH.mesh`. It fails with
/// [`crate::ErrorKind::Conflict`] if somebody has pushed meanwhile.
pub fn push(path: impl AsRef<Path>, options: Options<'_>) -> Result<Report, Failure> {
    let path = c_path(path.as_ref())?;
    Ok(run!(options, meshsync_workcopy_push(path.as_ptr()))?.remove(0))
}

/// Makes a path equal to its pinned version, or to [`Options::at`]. It fails with
/// [`crate::ErrorKind::Conflict`] if unpushed work would be lost.
pub fn pull(path: impl AsRef<Path>, options: Options<'_>) -> Result<Report, Failure> {
    let path = c_path(path.as_ref())?;
    Ok(run!(options, meshsync_workcopy_pull(path.as_ptr()))?.remove(0))
}

/// Pulls all pins of the Git work tree, or outside one those in and below the working directory.
pub fn pull_all(options: Options<'_>) -> Result<Vec<Report>, Failure> {
    run!(options, meshsync_workcopy_pull(ptr::null()))
}

/// Pushes those paths of [`pull_all`] that are here.
pub fn push_all(options: Options<'_>) -> Result<Vec<Report>, Failure> {
    run!(options, meshsync_workcopy_push(ptr::null()))
}

/// Calls [`status`] for the paths of [`pull_all`].
pub fn status_all(options: Options<'_>) -> Result<Vec<Report>, Failure> {
    run!(options, meshsync_workcopy_status(ptr::null()))
}

/// Joins a pushed path, and pulls `main` or [`Options::at`]. By default, the path keeps its name.
pub fn clone(ticket: &str, path: Option<&Path>, options: Options<'_>) -> Result<Report, Failure> {
    let (ticket, path) = (c_string(ticket)?, path.map(c_path).transpose()?);
    Ok(run!(options, meshsync_workcopy_clone(ticket.as_ptr(), or_null(&path)))?.remove(0))
}

/// Lists the files that have changed since the last push or pull. It contacts no peer.
pub fn status(path: impl AsRef<Path>, options: Options<'_>) -> Result<Report, Failure> {
    let path = c_path(path.as_ref())?;
    Ok(run!(options, meshsync_workcopy_status(path.as_ptr()))?.remove(0))
}

/// Lists the versions, newest first.
pub fn log(path: impl AsRef<Path>, options: Options<'_>) -> Result<Report, Failure> {
    let path = c_path(path.as_ref())?;
    Ok(run!(options, meshsync_workcopy_log(path.as_ptr()))?.remove(0))
}

/// Lists the files that differ between two versions or Git revisions. `before` defaults to the
/// version of the last push or pull, and `after` to the local files.
pub fn diff(
    path: impl AsRef<Path>,
    before: Option<&str>,
    after: Option<&str>,
    options: Options<'_>,
) -> Result<Report, Failure> {
    let path = c_path(path.as_ref())?;
    let (before, after) = (optional(before)?, optional(after)?);
    Ok(run!(options, meshsync_workcopy_diff(path.as_ptr(), or_null(&before), or_null(&after)))?
        .remove(0))
}

/// Deletes old versions for all members, and lists them. Their pins stop working. The newest `keep`
/// versions stay, as do tagged and detached ones, the heads, and the path's own.
pub fn prune(path: impl AsRef<Path>, keep: u64, options: Options<'_>) -> Result<Report, Failure> {
    let path = c_path(path.as_ref())?;
    Ok(run!(options, meshsync_workcopy_prune(path.as_ptr(), keep))?.remove(0))
}
