/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file meshsync.h
 * @brief The C interface of meshsync, an embedded, peer-to-peer replicated key-value store.
 *
 * This header includes the other C headers, except arrow.h, basis.h, loop.h, private.h, sim.h,
 * validator.h, workcopy_read.h and those of libmeshsync-ml. It also states the conventions that
 * they share. core.h has only the headers for keys and values. docs/reference/glossary.md defines
 * the terms.
 *
 * Data model. A node is one replica with its own folder and device key. It holds spaces, which are
 * the unit of sharing and access control. A space holds collections of CRDTs: registers, counters,
 * sets or maps. A path, which is a key followed by any map fields, addresses data within a
 * collection. A commit produces a signed change, which consists of ops and is replicated to the
 * other members of the space. Concurrent writes to one path are all kept as siblings until a later
 * write supersedes them.
 *
 * Errors. Most functions return a meshsync_status and take a meshsync_error as their last argument.
 * That argument may be NULL, and it is written only on failure. The list of statuses at each
 * function is not exhaustive: an invalid handle or argument, a lack of memory and a storage error
 * can occur in many calls.
 *
 * Sized structs. If the first member of a struct is `size`, the caller must set it to the sizeof of
 * the struct before passing the struct to the library, whether as input or as output. Set unused
 * members of an input struct to zero. The size lets later releases add members without breaking
 * compiled programs. If a program sets a member that the loaded library does not know, the call
 * fails with MESHSYNC_E_UNSUPPORTED. The library fills in `size` for meshsync_options and
 * meshsync_event.
 *
 * Threads: each header and each function states its own rules.
 */
#ifndef MESHSYNC_MESHSYNC_H
#define MESHSYNC_MESHSYNC_H

#include <meshsync/access.h>
#include <meshsync/array.h>
#include <meshsync/bundle.h>
#include <meshsync/catch_up.h>
#include <meshsync/cell.h>
#include <meshsync/cold.h>
#include <meshsync/compact.h>
#include <meshsync/contact.h>
#include <meshsync/content.h>
#include <meshsync/diff.h>
#include <meshsync/encryption.h>
#include <meshsync/erase.h>
#include <meshsync/export.h>
#include <meshsync/folder.h>
#include <meshsync/interrupt.h>
#include <meshsync/merge.h>
#include <meshsync/node.h>
#include <meshsync/options.h>
#include <meshsync/outlook.h>
#include <meshsync/queue.h>
#include <meshsync/read.h>
#include <meshsync/read_key.h>
#include <meshsync/relay.h>
#include <meshsync/roles.h>
#include <meshsync/rotation.h>
#include <meshsync/salvage.h>
#include <meshsync/secret.h>
#include <meshsync/space.h>
#include <meshsync/space_relay.h>
#include <meshsync/spool.h>
#include <meshsync/stats.h>
#include <meshsync/status.h>
#include <meshsync/storage.h>
#include <meshsync/sync.h>
#include <meshsync/table.h>
#include <meshsync/types.h>
#include <meshsync/undo.h>
#include <meshsync/version.h>
#include <meshsync/watch.h>
#include <meshsync/workcopy.h>
#include <meshsync/write.h>

#endif
