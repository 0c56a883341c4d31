// SPDX-License-Identifier: Apache-2.0

// Package meshsync is an embedded, peer-to-peer replicated store in the style of bbolt.
//
// Goroutines may share nodes, spaces, transactions, files and watches. A call on a closed one
// returns [ErrClosed]. All results are copies, which stay valid. Keys are strings of any bytes.
package meshsync

import (
	"cmp"
	"context"
	"encoding/hex"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

// Options are the settings of [Open].
type Options struct {
	ReadOnly bool   // Only read, which works while another process writes.
	Client   bool   // Write through the process that owns the folder; see [Node.Share].
	Offline  bool   // Leave networking off until [Node.Start].
	Secret   []byte // If not nil, encrypts a new node or unlocks an encrypted one.
	// Settings are the C library's options by name, such as "store_bytes_max": "10GiB".
	Settings map[string]string
}

// A Node is one replica, with its folder, identity and connections.
type Node struct{ *node }

// node is separate so that a copy of a Node shares its lock.
type node struct {
	mu        sync.RWMutex
	handle    raw.Node // 0 after Close.
	id        NodeID
	encrypted bool
	life      context.Context
	cancel    context.CancelCauseFunc
	spaces    sync.Map // From raw.Space to *Space.
	warnings  sync.Map // The messages that warnOnce has logged.

	closing  atomic.Bool
	guardsMu sync.Mutex
	guards   map[*sync.Mutex]struct{} // The locks of the open guards.
}

// A NodeID is the public key of a device, in hexadecimal.
type NodeID string

func nodeID(key [raw.NODE_ID_BYTES]byte) NodeID {
	if key == [len(key)]byte{} {
		return ""
	}
	return NodeID(hex.EncodeToString(key[:]))
}

func (o *Options) open(c *raw.Call, folder string) (handle raw.Node, mode int32) {
	var options raw.Options
	c.OptionsInit(&options, int(unsafe.Sizeof(options)))
	options.Path = c.CString(folder)
	switch {
	case len(o.Secret) > raw.SECRET_BYTES_MAX:
		c.Failf(raw.E_LIMIT, "a secret has up to %d bytes", raw.SECRET_BYTES_MAX)
	case o.ReadOnly && o.Client:
		c.Failf(raw.E_INVALID, "ReadOnly and Client exclude each other; set only one")
	case o.ReadOnly:
		options.Mode = raw.MODE_READ
	case o.Client:
		options.Mode = raw.MODE_CLIENT
	}
	if o.Secret != nil {
		secret := raw.New(c, raw.Copy(c, o.Secret))
		defer clear(secret.Borrow())
		options.Secret, options.SecretUser = raw.OnSecret, (*byte)(unsafe.Pointer(secret))
		options.Encrypt = 1
	}
	for name, value := range o.Settings {
		c.OptionsSet(&options, c.CString(name), c.CString(value))
	}
	c.NodeOpen(&options, &handle)
	if Code(c.Status) == ErrStoreLocked {
		c.Message += "; to use it meanwhile, set Options.Client or Options.ReadOnly"
	}
	return handle, options.Mode
}

// Open opens or creates the node in a folder, and dials the peers that it knows. The options may be
// nil. The node runs until [Node.Close].
func Open(folder string, options *Options) (*Node, error) {
	n, options := &Node{&node{guards: map[*sync.Mutex]struct{}{}}}, cmp.Or(options, &Options{})
	n.life, n.cancel = context.WithCancelCause(context.Background())
	err := unlocked(func(c *raw.Call) {
		var id [raw.NODE_ID_BYTES]byte
		var keys raw.KeyInfo
		handle, mode := options.open(c, folder)
		c.NodeId(handle, &id[0])
		// A reader may lack access to the key file. Assuming encryption only costs time.
		unknown := unlocked(func(c *raw.Call) { c.NodeKeyInfo(handle, &keys) }) != nil
		n.handle, n.id, n.encrypted = handle, nodeID(id), unknown || keys.IsEncrypted != 0
		if c.RulesEnable(handle) && !options.Offline && mode != raw.MODE_READ {
			c.NodeStart(handle)
		}
	})
	if err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}

// Close cancels waits, lets running commits finish, and closes the node with its transactions,
// files and watches. Closing it again does nothing.
//
// A started node first gives uploads to a bucket or directory up to 20 seconds. If changes remain,
// it closes anyway and returns an error. They are uploaded when it runs again.
func (n *Node) Close() error {
	n.cancel(ErrClosed)
	n.stopGuards()
	n.mu.Lock()
	defer n.mu.Unlock()
	handle := n.handle
	n.handle = 0
	if handle == 0 {
		return nil
	}
	unsent := unlocked(func(c *raw.Call) { c.StorageDrain(handle) })
	if err := unlocked(func(c *raw.Call) { c.NodeClose(handle) }); err != nil {
		return err
	}
	return unsent
}

// ID returns the id of this device.
func (n *Node) ID() NodeID { return n.id }

// Start starts networking on a node that was opened offline.
func (n *Node) Start() error { return n.do(func(c *raw.Call) { c.NodeStart(n.handle) }) }

// Share lets this user's other processes, such as meshnode, write through this node.
func (n *Node) Share() error { return n.do(func(c *raw.Call) { c.NodeShare(n.handle, 0) }) }

// Listen listens for peers, and returns the address with its actual port.
func (n *Node) Listen(address string) (string, error) {
	var bound [raw.ADDRESS_BYTES_MAX]byte
	err := n.do(func(c *raw.Call) { c.NodeListen(n.handle, c.CString(address), &bound[0]) })
	return raw.GoString(&bound[0]), err
}

// AddPeer dials a peer now, and again whenever the session ends.
func (n *Node) AddPeer(address string) error {
	return n.do(func(c *raw.Call) { c.PeerAdd(n.handle, c.CString(address)) })
}

// RemovePeer stops dialling an address, and closes its session.
func (n *Node) RemovePeer(address string) error {
	return n.do(func(c *raw.Call) { c.PeerRemove(n.handle, c.CString(address)) })
}

// A PeerState is the state of a connection.
type PeerState int32

// A Peer is the status of another node.
type Peer struct {
	ID      NodeID // Empty until it is known.
	Address string
	State   PeerState
	Lag     int64  // The number of this node's changes that the peer lacks, or -1 if unknown.
	Problem string // Why the last attempt or session ended, or why nothing is synced.
}

// Peers lists the peers.
func (n *Node) Peers() ([]Peer, error) {
	return list(n.node, func(c *raw.Call, index uint32) Peer {
		var peer raw.PeerInfo
		c.PeerAt(n.handle, index, &peer)
		return Peer{nodeID(peer.Id), raw.GoString(&peer.Address[0]), PeerState(peer.State),
			int64(peer.LagChanges), raw.GoString(&peer.LastErrorText[0])}
	})
}

// intern returns the one Space of a handle, or nil after a failure.
func (n *Node) intern(c *raw.Call, handle raw.Space) *Space {
	if !c.OK() {
		return nil
	}
	fresh := &Space{n.node, handle, c.SpaceName(handle), make(chan struct{}, 1)}
	space, _ := n.spaces.LoadOrStore(handle, fresh)
	return space.(*Space)
}

func (n *Node) space(find func(*raw.Call, *raw.Space)) (space *Space, err error) {
	err = n.do(func(c *raw.Call) {
		var handle raw.Space
		find(c, &handle)
		space = n.intern(c, handle)
	})
	return space, err
}

// Space returns the space with this local name, or [ErrNotFound].
func (n *Node) Space(name string) (*Space, error) {
	return n.space(func(c *raw.Call, out *raw.Space) {
		c.SpaceFind(n.handle, c.CString(name), out)
	})
}

// EnsureSpace returns a space, and creates it if necessary. Other nodes get it with [Node.Join].
func (n *Node) EnsureSpace(name string) (*Space, error) {
	return n.space(func(c *raw.Call, out *raw.Space) {
		text := c.CString(name)
		if c.SpaceFind(n.handle, text, out); c.Catch(raw.E_NOT_FOUND) {
			if c.SpaceCreate(n.handle, text, out); c.Catch(raw.E_EXISTS) {
				c.SpaceFind(n.handle, text, out)
			}
		}
	})
}

// Join joins a space under a local name, or under its own if name is empty. Its data arrives in the
// background; see [Space.WaitSynced]. A node that already has the space gets [ErrExists].
func (n *Node) Join(ticket, name string) (*Space, error) {
	return n.space(func(c *raw.Call, out *raw.Space) {
		c.SpaceJoin(n.handle, c.CString(ticket), c.OrNull(name), out)
	})
}

// Spaces lists the spaces in order of creation.
func (n *Node) Spaces() ([]*Space, error) {
	return list(n.node, func(c *raw.Call, index uint32) *Space {
		var handle raw.Space
		c.SpaceAt(n.handle, index, &handle)
		return n.intern(c, handle)
	})
}

// warnOnce logs a warning, unless this node has logged it before.
func (n *node) warnOnce(message string) {
	if _, known := n.warnings.LoadOrStore(message, true); !known {
		message = strings.ToValidUTF8(message[:min(len(message), raw.ERROR_MESSAGE_BYTES_MAX-1)], "")
		_ = n.do(func(c *raw.Call) { c.NodeAlarm(n.handle, c.CString(message)) })
	}
}
