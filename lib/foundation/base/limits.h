/* SPDX-License-Identifier: Apache-2.0 */
/* Internal limits that several modules share. The public limits are in meshsync/types.h and
 * meshsync/options.h. The comment of each constant here becomes its row in the docs. */
#ifndef MSY_BASE_LIMITS_H
#define MSY_BASE_LIMITS_H

#if __SIZEOF_POINTER__ < 8
#error "meshsync needs a 64-bit system: 32-bit LMDB has a different file format and small maps"
#endif

#include <meshsync/types.h>

/* ---- Changes and control records ---- */

/* Maximum size of a full change, in bytes: the transaction limit plus headers and tables. */
#define MSY_CHANGE_FULL_BYTES_MAX (MESHSYNC_TXN_BYTES_MAX + (1u << 20))
/* Maximum size of any change, in bytes. Redacting or dropping ops can make a change larger, by up
 * to 50 bytes of salts and hashes per op. */
#define MSY_CHANGE_BYTES_MAX (MSY_CHANGE_FULL_BYTES_MAX + 50u * MESHSYNC_TXN_OPS_MAX + 16u)
/* Maximum number of dependencies of one change. If a space has more concurrent latest changes
 * (heads), a change that only merges them is written first. */
#define MSY_CHANGE_HEADS_MAX 64
/* Maximum number of collections that one change writes to. */
#define MSY_CHANGE_COLLECTIONS_MAX 256
/* Maximum number of other changes whose ops one change supersedes. */
#define MSY_CHANGE_REFS_MAX 65536
/* Maximum number of ops in one change. */
#define MSY_CHANGE_OPS_MAX MESHSYNC_TXN_OPS_MAX
/* Maximum number of earlier ops that one change supersedes. */
#define MSY_CHANGE_KILLS_MAX (1u << 18)
/* Largest sequence number of a change. */
#define MSY_SEQ_MAX (UINT64_C(1) << 53)
/* Maximum nesting depth of a MessagePack value. Empty containers count as a level. */
#define MSY_MSGPACK_DEPTH_MAX 32
/* Maximum size of the lineage in one change, in bytes. */
#define MSY_CHANGE_META_BYTES_MAX MESHSYNC_LINEAGE_BYTES_MAX
/* Maximum number of version vector entries in a tag. Each device needs one entry, and so does each
 * fork of its history. */
#define MSY_CUT_TIPS_MAX 65536
/* Maximum length of a chain of aliases that leads to a tag. */
#define MSY_TAG_ALIASES_MAX 8

/* ---- Committing and applying changes ---- */

/* Maximum number of joining devices that are queued for admission. Further devices are queued after
 * these have been admitted. */
#define MSY_GUESTS_MAX 64

/* ---- Storage and queries ---- */

/* Maximum size of a value that is copied into the state table, in bytes. Larger values are stored
 * only in the log. */
#define MSY_LEAF_INLINE_BYTES_MAX 256

/* ---- Network ---- */

/* Maximum size of one network message, in bytes. The largest is an image row with a change and its
 * bitmap of live ops. */
#define MSY_MESSAGE_BYTES_MAX (MSY_CHANGE_BYTES_MAX + MESHSYNC_TXN_OPS_MAX / 8u + 256u)
/* Maximum send backlog of one session, in bytes. One further message may exceed the limit. */
#define MSY_SESSION_OUT_BYTES_MAX (4u << 20)
/* Maximum number of sessions of one node. */
#define MSY_SESSIONS_MAX 2048
/* Maximum number of spaces in one session. */
#define MSY_SESSION_SPACES_MAX 4096
/* Maximum number of peer addresses that a node tracks. */
#define MSY_ADDRESSES_MAX 1024
/* Size of a buffer for an address, in bytes, including the terminating zero. */
#define MSY_ADDRESS_BYTES_MAX 300
/* Timeout of a handshake, in milliseconds. */
#define MSY_HANDSHAKE_MS_MAX 5000
/* Default heartbeat interval, in milliseconds. */
#define MSY_KEEPALIVE_MS 2000
/* Time without data after which a peer is disconnected, in milliseconds. This value applies at the
 * default heartbeat interval. */
#define MSY_PEER_SILENT_MS_MAX 8000
/* Initial backoff between attempts to dial a peer, in milliseconds. */
#define MSY_DIAL_BACKOFF_MS_MIN 100
/* Default maximum backoff between attempts to dial a peer, in milliseconds. */
#define MSY_DIAL_BACKOFF_MS_MAX 15000

#endif
