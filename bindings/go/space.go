// SPDX-License-Identifier: Apache-2.0

// Spaces, with their tickets, versions, waits and tags.

package meshsync

import (
	"context"
	"math"
	"time"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// A Space is a replicated dataset.
type Space struct {
	node   *node
	handle raw.Space
	name   string
	writer chan struct{} // Full during an exclusive transaction.
}

// Name returns the local name.
func (s *Space) Name() string { return s.name }

// A Role is the set of rights that a ticket grants.
type Role uint64

// The roles.
const (
	RoleMember Role = 0               // Read, write, delete, tag and invite.
	RoleWriter Role = raw.ROLE_WRITER // Read, write and delete.
	RoleReader Role = raw.ROLE_READER

	// RolePusher can read, write, delete and tag, which [Push] needs.
	RolePusher Role = raw.ROLE_WRITER | raw.ACTION_TAG
)

// Never is the value of [InviteOptions.Expires] for a ticket that never expires.
var Never = time.UnixMilli(math.MaxInt64)

// InviteOptions limit a ticket. The zero value admits any number of members for 24 hours.
type InviteOptions struct {
	Role    Role
	Uses    uint64
	Expires time.Time
}

// Invite creates a ticket with the addresses on which the node listens. Keep it secret.
func (s *Space) Invite(options InviteOptions) (string, error) {
	invite := raw.Invite{Rights: uint64(options.Role), Uses: options.Uses}
	if options.Expires.Equal(Never) {
		invite.ExpiresMs = math.MaxUint64 // MESHSYNC_EXPIRES_NEVER
	} else if !options.Expires.IsZero() {
		invite.ExpiresMs = uint64(max(options.Expires.UnixMilli(), 1))
	}
	var ticket [raw.TICKET_TEXT_BYTES_MAX]byte
	err := s.node.do(func(c *raw.Call) { c.InviteCreate(s.handle, &invite, &ticket[0]) })
	return raw.GoString(&ticket[0]), err
}

// A Version identifies a state of a space, on any node and in any language.
type Version string

func versionOf(c *raw.Call, token *raw.Token) Version {
	text := &raw.Make[byte](c, 2*raw.TOKEN_BYTES_MAX)[0]
	c.TokenFormat(token, text)
	return Version(raw.GoString(text))
}

func (v Version) token(c *raw.Call) *raw.Token {
	if v == "" {
		c.Failf(raw.E_INVALID, "the version is empty; pass that of a commit, or of Space.Version")
	}
	var token raw.Token
	c.TokenParse(c.CString(string(v)), &token)
	return &token
}

func (s *Space) versioned(fn func(*raw.Call, *raw.Token)) (version Version, err error) {
	err = s.node.do(func(c *raw.Call) {
		var token raw.Token
		fn(c, &token)
		version = versionOf(c, &token)
	})
	return version, err
}

// Version returns the current version.
func (s *Space) Version() (Version, error) {
	return s.versioned(func(c *raw.Call, out *raw.Token) { c.SpaceVersion(s.handle, out) })
}

// WaitSynced waits for the first sync after joining. If it does not come, see [Node.Peers].
func (s *Space) WaitSynced(ctx context.Context) error {
	return poll(ctx, s.node.do, func(c *raw.Call) { c.SpaceWaitSynced(s.handle, waitSliceMs) })
}

// Wait waits until a version is durable on this node and on a number of peers, and as many other
// nodes keep each of its files that this node keeps.
func (s *Space) Wait(ctx context.Context, v Version, peers uint32) error {
	return s.await(ctx, v, peers, func(c *raw.Call, token *raw.Token) {
		c.Wait(s.handle, token, peers, waitSliceMs)
	})
}

// WaitChanges is like [Space.Wait], but omits the bytes of files, which may then exist only on this
// node. Use it if the peers fetch files only on demand.
func (s *Space) WaitChanges(ctx context.Context, v Version, peers uint32) error {
	return s.await(ctx, v, peers, func(c *raw.Call, token *raw.Token) {
		c.WaitChanges(s.handle, token, peers, nil, waitSliceMs)
	})
}

// WaitPeer waits until a version is durable on this node and on one directly connected peer, and
// another node keeps its files.
func (s *Space) WaitPeer(ctx context.Context, v Version, peer NodeID) error {
	return s.await(ctx, v, 1, func(c *raw.Call, token *raw.Token) {
		var id [raw.NODE_ID_BYTES]byte
		c.HexParse(c.CString(string(peer)), &id[0], len(id))
		c.WaitPeer(s.handle, token, &id[0], waitSliceMs)
	})
}

// WaitAgreed is like [Space.Wait], but the peers must also report the same digest.
func (s *Space) WaitAgreed(ctx context.Context, v Version, peers uint32) error {
	return s.await(ctx, v, peers, func(c *raw.Call, token *raw.Token) {
		c.WaitAgreed(s.handle, token, peers, waitSliceMs)
	})
}

// await fixes the version, because a wait for a later one would begin with the first file again.
func (s *Space) await(ctx context.Context, v Version, peers uint32,
	slice func(*raw.Call, *raw.Token)) (err error) {
	if v == "" && peers > 0 {
		if v, err = s.Version(); err != nil {
			return err
		}
	}
	return poll(ctx, s.node.do, func(c *raw.Call) { slice(c, v.token(c)) })
}

// WaitFiles is like [Space.Wait], but also waits for this node's downloads, and counts only peers
// that keep all files.
func (s *Space) WaitFiles(ctx context.Context, v Version, peers uint32) error {
	err := s.node.interruptible(ctx, func(c *raw.Call, options *raw.ContentOptions) {
		options.StallMs = math.MaxUint64
		c.ContentWait(s.handle, v.token(c), peers, options)
	})
	if err != context.DeadlineExceeded {
		return err
	}
	// The library gives a reason only when its own timeout expires.
	return explain(err, s.node.do(func(c *raw.Call) {
		c.ContentWait(s.handle, v.token(c), peers, &raw.ContentOptions{TimeoutMs: waitSliceMs})
	}))
}

// TagOptions are the settings of [Space.Tag].
type TagOptions struct {
	At   string // What to tag, as for [Space.BeginAt]. The default is the current version.
	Note string

	// Anyway creates the tag even if it may lack files.
	Anyway bool
}

// Tag names a version, and returns the version that has the tag. It fails if the tag would lack
// files. With [TagOptions.Anyway], the warning names them instead.
func (s *Space) Tag(
	ctx context.Context, name string, options TagOptions,
) (version Version, warning string, err error) {
	err = s.node.interruptible(ctx, func(c *raw.Call, _ *raw.ContentOptions) {
		var made raw.TagResult
		at, note := c.OrNull(options.At), c.CString(options.Note)
		if options.Anyway {
			c.TagCreateAnyway(s.handle, c.CString(name), at, note, &made)
		} else {
			c.TagCreateChecked(s.handle, c.CString(name), at, note, &made)
		}
		version, warning = versionOf(c, &made.Token), raw.GoString(&made.Warning[0])
	})
	return version, warning, err
}

// Alias creates or moves an alias of a tag.
func (s *Space) Alias(name, target string) (Version, error) {
	return s.versioned(func(c *raw.Call, out *raw.Token) {
		c.TagAlias(s.handle, c.CString(name), c.CString(target), out)
	})
}

// DeleteTag deletes a tag or an alias.
func (s *Space) DeleteTag(name string) (Version, error) {
	return s.versioned(func(c *raw.Call, out *raw.Token) {
		c.TagDelete(s.handle, c.CString(name), out)
	})
}

// A Tag is a tag or an alias.
type Tag struct {
	Name   string
	Target string // Of an alias.
	Note   string
	Time   time.Time
	Clash  bool // Two nodes gave this name to different data, which makes the tag unreadable.
}

// Tags lists the tags and aliases in order of name.
func (s *Space) Tags() ([]Tag, error) {
	var name string
	return list(s.node, func(c *raw.Call, _ uint32) Tag {
		var tag raw.Tag
		c.TagNext(s.handle, c.CString(name), &tag)
		name = raw.GoString(&tag.Name[0])
		target, note := raw.GoString(&tag.Of[0]), raw.GoString(&tag.Note[0])
		return Tag{name, target, note, hlcTime(tag.Hlc), tag.Clash != 0}
	})
}

func hlcTime(hlc uint64) time.Time { return time.UnixMilli(int64(hlc >> 16)) }
