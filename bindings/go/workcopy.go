// SPDX-License-Identifier: Apache-2.0

// Push and pull: exact versions of a directory or file, pinned in Git.

package meshsync

import (
	"cmp"
	"context"
	"runtime/cgo"
	"strings"
	"time"
	"unsafe"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// PathOptions are the settings of [Push], [Pull] and the other functions on a pushed path. They may
// be nil. An option that does not apply to a function gives [ErrInvalid].
type PathOptions struct {
	Node *Node // An open node to use, which an encrypted one must be.
	// Directory is the node's folder. The default is $MESHNODE_DIR, the node that the path last
	// used, an existing ./meshnode-data, or ~/meshnode-data.
	Directory   string
	Key         string        // A read or write key, which needs no node. The default is $MESHNODE_KEY.
	Peers       []string      // Addresses to dial besides the known ones.
	To          string        // The s3:// URL or directory in which Push keeps the versions.
	Storage     string        // Where this machine finds that storage, if it has moved.
	At          string        // The version to pull and to pin: an id, a tag, or "main".
	Only        []string      // Patterns that select files. A pull remembers them, until "**".
	Tag         string        // A permanent name for the pushed version.
	Message     string        // A description of the pushed version.
	Force       bool          // Push replaces newer versions, and Pull discards local changes.
	Detach      bool          // Push accepts any base, and leaves "main" alone.
	CopyLinks   bool          // Push records the targets of links that lead out of the path.
	Approve     bool          // Push includes the files that a pull has stopped ignoring.
	Merge       bool          // Pull keeps local changes, and merges by file.
	AllowErased bool          // Pull accepts that erased files are missing.
	NoFiles     bool          // Pull gets no files, and a later Push adds the new ones.
	Fetch       bool          // Pull only downloads the version into the cache.
	Lines       bool          // Diff compares the lines of text files. It needs git.
	DryRun      bool          // Prune only lists the versions.
	Offline     bool          // Neither contact nor wait for other machines.
	Timeout     time.Duration // The longest wait without progress. The default is 30 seconds.
	Grace       time.Duration // Prune spares newer uploads to the storage. The default is a week.
	// ReplaceUnpulled lets Push replace files that a partial copy has not pulled.
	ReplaceUnpulled bool
	// Progress is called about ten times a second. It must not use Node.
	Progress func(PathProgress)
}

// A Phase is what a push or a pull is doing.
type Phase int32

// PathProgress is the progress of one phase. An unknown total is 0.
type PathProgress struct {
	Path                  string
	Phase                 Phase
	DoneFiles, TotalFiles uint64
	DoneBytes, TotalBytes uint64
}

// A ChangeKind tells how a file differs, or why it made a call fail.
type ChangeKind int32

// A PathChange is a file in a [PathReport].
type PathChange struct {
	Path               string
	Kind               ChangeKind
	BytesBefore, Bytes uint64
}

// A PathVersion is a version of a pushed path.
type PathVersion struct {
	ID, Message, Author          string
	Tags, Parents                []string
	Time                         time.Time
	Files, Bytes                 uint64
	Main, Head, Detached, Pruned bool
}

// A PathReport is the outcome of a call for one path. After an error, it lists the files or
// versions at fault. Its texts can come from other members, so escape them for display.
type PathReport struct {
	Path                     string
	Directory                string // The node's folder.
	Space                    string // The space that holds the versions.
	Collection               string // That of a project's path, or empty for any other path.
	Version                  string // The version on which the path is now based.
	Pinned                   string
	Latest                   string // The version "main", or empty if there are several heads.
	Versions                 []PathVersion
	Files                    []PathChange
	Notes                    []string // Sentences for the user, such as that a newer version exists.
	Added, Modified, Removed uint64
	Bytes                    uint64 // Of the added and modified files, or freed by Prune.
	Heads                    int    // More than one needs a merge.
	Copies                   int    // After Push, 0 if only this machine holds the version.
	Created                  bool   // Push has made a new version.
	Interrupted              bool   // Status has found a pull that did not finish.
	Err                      error
	// Renames has, after Diff, the new name of each removed file whose bytes an added one has.
	Renames map[string]string
	Patch   string // After Diff with Lines, a unified diff of the text files.
}

// pathRemedies names the fields of PathOptions in place of the library's options.
var pathRemedies = strings.NewReplacer("`force`", "Force", "`merge`", "Merge", "`at`", "At",
	"`only`", "Only", "`tag`", "Tag", "`detach`", "Detach", "`copy_links`", "CopyLinks",
	"`allow_erased`", "AllowErased", "`approve`", "Approve", "`offline`", "Offline",
	"`peers`", "Peers", "`to`", "To", "`storage`", "Storage", "`grace`", "Grace",
	"`no_files`", "NoFiles", "`replace_unpulled`", "ReplaceUnpulled")

func copyItems[From, To any](items *From, count int, convert func(From) To) (all []To) {
	for _, item := range unsafe.Slice(items, count) {
		all = append(all, convert(item))
	}
	return all
}

func copyPathVersion(v *raw.WorkcopyVersion) PathVersion {
	return PathVersion{ID: raw.GoString(v.Id), Message: raw.GoString(v.Message),
		Author: raw.GoString(v.Author), Tags: copyItems(v.Tags, v.TagsCount, raw.GoString),
		Parents: copyItems(v.Parents, v.ParentsCount, raw.GoString),
		Time:    time.UnixMilli(int64(v.TimeMs)).UTC(), Files: v.Files, Bytes: v.Bytes,
		Main: v.Marks&raw.WORKCOPY_IS_MAIN != 0, Head: v.Marks&raw.WORKCOPY_IS_HEAD != 0,
		Detached: v.Marks&raw.WORKCOPY_IS_DETACHED != 0,
		Pruned:   v.Marks&raw.WORKCOPY_IS_PRUNED != 0}
}

func copyRenames(r *raw.WorkcopyReport) map[string]string {
	if r.Renames == nil {
		return nil
	}
	renames, others := map[string]string{}, unsafe.Slice(r.Renames, r.FilesCount)
	for i, file := range unsafe.Slice(r.Files, r.FilesCount) {
		if *others[i] != 0 && ChangeKind(file.Change) == ChangeRemoved {
			renames[raw.GoString(file.Path)] = raw.GoString(others[i])
		}
	}
	return renames
}

func copyPathReport(r *raw.WorkcopyReport) PathReport {
	sentence := func(text *byte) string { return pathRemedies.Replace(raw.GoString(text)) }
	file := func(f raw.WorkcopyFile) PathChange {
		return PathChange{raw.GoString(f.Path), ChangeKind(f.Change), f.BytesBefore, f.Bytes}
	}
	outcome := raw.Call{Status: r.Error.Status, Errno: r.Error.SystemErrno,
		Reason: r.Error.Reason(), Message: sentence(&r.Error.Message[0])}
	return PathReport{Path: raw.GoString(r.Path), Directory: raw.GoString(r.Directory),
		Space: raw.GoString(r.Space), Version: raw.GoString(r.Version),
		Collection: raw.GoString(r.Collection),
		Pinned:     raw.GoString(r.Pinned), Latest: raw.GoString(r.Latest),
		Versions: copyItems(r.Versions, r.VersionsCount, copyPathVersion),
		Files:    copyItems(r.Files, r.FilesCount, file),
		Notes:    copyItems(r.Notes, r.NotesCount, sentence),
		Added:    r.Added, Modified: r.Modified, Removed: r.Removed, Bytes: r.Bytes,
		Heads: int(r.Heads), Copies: int(r.Copies), Created: r.Created != 0,
		Interrupted: r.Interrupted != 0, Err: failure(&outcome),
		Renames: copyRenames(r), Patch: raw.GoString(r.Patch)}
}

func cStrings(c *raw.Call, texts []string) **byte {
	all := raw.Make[*byte](c, len(texts))
	for i, text := range texts {
		all[i] = c.CString(text)
	}
	return unsafe.SliceData(all)
}

func (o *PathOptions) raw(c *raw.Call) *raw.WorkcopyOptions {
	if o.Timeout < 0 || o.Grace < 0 {
		c.Failf(raw.E_INVALID, "Timeout or Grace is negative; use 0 for the default")
	}
	flags := bit(o.Force)*raw.WORKCOPY_FORCE | bit(o.Detach)*raw.WORKCOPY_DETACH |
		bit(o.CopyLinks)*raw.WORKCOPY_COPY_LINKS | bit(o.Approve)*raw.WORKCOPY_APPROVE |
		bit(o.Merge)*raw.WORKCOPY_MERGE | bit(o.AllowErased)*raw.WORKCOPY_ALLOW_ERASED |
		bit(o.Fetch)*raw.WORKCOPY_FETCH | bit(o.Lines)*raw.WORKCOPY_LINES |
		bit(o.DryRun)*raw.WORKCOPY_DRY_RUN | bit(o.Offline)*raw.WORKCOPY_OFFLINE |
		bit(o.NoFiles)*raw.WORKCOPY_NO_FILES | bit(o.ReplaceUnpulled)*raw.WORKCOPY_REPLACE_UNPULLED
	return &raw.WorkcopyOptions{Directory: c.OrNull(o.Directory), Key: c.OrNull(o.Key),
		Peers: cStrings(c, o.Peers), PeersCount: len(o.Peers), At: c.OrNull(o.At),
		Only: cStrings(c, o.Only), OnlyCount: len(o.Only), Tag: c.OrNull(o.Tag),
		Message: c.OrNull(o.Message), Flags: uint64(flags),
		To: c.OrNull(o.To), Storage: c.OrNull(o.Storage),
		GraceMs:   uint64(max(o.Grace.Milliseconds(), bit(o.Grace > 0))),
		TimeoutMs: uint64(max(o.Timeout.Milliseconds(), bit(o.Timeout > 0)))}
}

type pathCommand func(*raw.Call, *raw.WorkcopyOptions, **raw.WorkcopyReport)

func (o *PathOptions) all(ctx context.Context, fn pathCommand) (reports []PathReport, err error) {
	o = cmp.Or(o, &PathOptions{})
	do, owner := unlocked, &node{life: context.Background()}
	if o.Node != nil {
		do, owner = o.Node.do, o.Node.node
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	var panicked any // Unwinding the C frames would leave the path locked.
	progress := cgo.NewHandle(func(p *raw.WorkcopyProgress) (cancel bool) {
		defer func() {
			if cause := recover(); cause != nil {
				panicked = cause
			}
			cancel = panicked != nil || ctx.Err() != nil
		}()
		if o.Progress != nil && panicked == nil {
			o.Progress(PathProgress{raw.GoString(p.Path), Phase(p.Phase), p.DoneFiles, p.TotalFiles,
				p.DoneBytes, p.TotalBytes})
		}
		return
	})
	defer progress.Delete()
	flag, release := owner.cancelFlag(ctx)
	defer release()
	err = do(func(c *raw.Call) {
		defer interruptWith(c, flag)()
		var first *raw.WorkcopyReport
		options := o.raw(c)
		options.Progress = raw.OnWorkcopy
		options.User = (*byte)(unsafe.Pointer(raw.New(c, progress)))
		if o.Node != nil {
			options.Node = o.Node.handle
		}
		fn(c, options, &first)
		for one := first; one != nil; one = one.Next {
			reports = append(reports, copyPathReport(one))
		}
		c.WorkcopyReportFree(first)
		c.Message = pathRemedies.Replace(c.Message)
	})
	if panicked != nil {
		panic(panicked)
	}
	return reports, owner.cause(ctx, err)
}

func (o *PathOptions) one(ctx context.Context, fn pathCommand) (PathReport, error) {
	reports, err := o.all(ctx, fn)
	return append(reports, PathReport{Err: err})[0], err
}

// CreateProject gives all paths of the Git work tree around a directory one team, one ticket and
// one key, and writes .meshproject. The option To gives the project a storage. The last note of the
// report names the file with the recovery key.
func CreateProject(ctx context.Context, directory string, options *PathOptions) (PathReport, error) {
	return options.one(ctx, func(c *raw.Call, o *raw.WorkcopyOptions, out **raw.WorkcopyReport) {
		c.WorkcopyProjectCreate(c.CString(directory), o, out)
	})
}

// Push records exactly what is in a directory or file, and writes its pin PATH.mesh. It gives
// [ErrConflict] if somebody has pushed meanwhile. Repeating an interrupted call completes it.
func Push(ctx context.Context, path string, options *PathOptions) (PathReport, error) {
	return options.one(ctx, func(c *raw.Call, o *raw.WorkcopyOptions, out **raw.WorkcopyReport) {
		c.WorkcopyPush(c.CString(path), o, out)
	})
}

// Pull makes a path equal to its pinned version, or to the version At. It gives [ErrConflict] if
// unpushed work would be lost.
func Pull(ctx context.Context, path string, options *PathOptions) (PathReport, error) {
	return options.one(ctx, func(c *raw.Call, o *raw.WorkcopyOptions, out **raw.WorkcopyReport) {
		c.WorkcopyPull(c.CString(path), o, out)
	})
}

// PullAll pulls all pins of the Git work tree, or outside one those in and below the working
// directory. It returns the first error.
func PullAll(ctx context.Context, options *PathOptions) ([]PathReport, error) {
	return options.all(ctx, func(c *raw.Call, o *raw.WorkcopyOptions, out **raw.WorkcopyReport) {
		c.WorkcopyPull(nil, o, out)
	})
}

// PushAll pushes those paths of [PullAll] that are here.
func PushAll(ctx context.Context, options *PathOptions) ([]PathReport, error) {
	return options.all(ctx, func(c *raw.Call, o *raw.WorkcopyOptions, out **raw.WorkcopyReport) {
		c.WorkcopyPush(nil, o, out)
	})
}

// StatusAll calls [Status] for the paths of [PullAll].
func StatusAll(ctx context.Context, options *PathOptions) ([]PathReport, error) {
	return options.all(ctx, func(c *raw.Call, o *raw.WorkcopyOptions, out **raw.WorkcopyReport) {
		c.WorkcopyStatus(nil, o, out)
	})
}

// Clone joins a pushed path, and pulls "main" or At. With an empty path, it keeps its name.
func Clone(ctx context.Context, ticket, path string, options *PathOptions) (PathReport, error) {
	return options.one(ctx, func(c *raw.Call, o *raw.WorkcopyOptions, out **raw.WorkcopyReport) {
		c.WorkcopyClone(c.CString(ticket), c.OrNull(path), o, out)
	})
}

// Status lists the files that have changed since the last push or pull. It contacts no peer.
func Status(ctx context.Context, path string, options *PathOptions) (PathReport, error) {
	return options.one(ctx, func(c *raw.Call, o *raw.WorkcopyOptions, out **raw.WorkcopyReport) {
		c.WorkcopyStatus(c.CString(path), o, out)
	})
}

// Log lists the versions of a pushed path, newest first.
func Log(ctx context.Context, path string, options *PathOptions) (PathReport, error) {
	return options.one(ctx, func(c *raw.Call, o *raw.WorkcopyOptions, out **raw.WorkcopyReport) {
		c.WorkcopyLog(c.CString(path), o, out)
	})
}

// Diff lists the files that differ between two versions or Git revisions. An empty before is the
// version of the last push or pull, and an empty after stands for the local files.
func Diff(
	ctx context.Context, path, before, after string, options *PathOptions,
) (PathReport, error) {
	return options.one(ctx, func(c *raw.Call, o *raw.WorkcopyOptions, out **raw.WorkcopyReport) {
		c.WorkcopyDiff(c.CString(path), c.OrNull(before), c.OrNull(after), o, out)
	})
}

// Prune deletes old versions for all members, and lists them. Their pins stop working. The newest
// keep versions stay, as do tagged and detached ones, the heads, and the path's own.
func Prune(ctx context.Context, path string, keep uint, options *PathOptions) (PathReport, error) {
	return options.one(ctx, func(c *raw.Call, o *raw.WorkcopyOptions, out **raw.WorkcopyReport) {
		c.WorkcopyPrune(c.CString(path), uint64(keep), o, out)
	})
}
