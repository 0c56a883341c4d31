/* SPDX-License-Identifier: Apache-2.0 */
/* Bounds of the threads and queues of a node, each with its unit and its reason. */
#ifndef MSY_NODE_BOUNDS_H
#define MSY_NODE_BOUNDS_H

#include "base/limits.h"

/* Writer: most bytes and most pieces of work that wait for it. Over either limit asynchronous
 * commits get E_BUSY, and blocking commits wait. */
#define MSY_INBOX_BYTES_MAX (64u << 20)
#define MSY_INBOX_COUNT_MAX 65536u
/* Writer: with more waiting bytes than this the node stops reading its links, until half of them
 * are left. */
#define MSY_INBOX_BYTES_HIGH (16u << 20)
/* Writer: most pieces of work and bytes in one store transaction, which also has at most
 * MSY_BATCH_OPS_MAX ops. Writing a megabyte takes longer than a sync, and much larger transactions
 * do not use the journal. */
#define MSY_BATCH_COUNT_MAX 4096u
#define MSY_BATCH_BYTES_MAX (1u << 20)
/* Writer: after a batch of at least this many commits, the next batch waits until half as many have
 * come, because the callers just answered will soon commit again. It waits at most an eighth of the
 * time that the last batch took, and at most this many us. */
#define MSY_GATHER_COUNT_MIN 8u
#define MSY_GATHER_US_MAX 2000
/* Writer: between ticks of the replica machine, and between sweeps of dead readers, in ms. */
#define MSY_WRITER_TICK_MS 1000
#define MSY_WRITER_SWEEP_MS 10000
/* Transactions kept for reuse, and the largest buffer that one of them keeps, in bytes. */
#define MSY_TXN_IDLE_MAX 4096u
#define MSY_TXN_KEEP_BYTES_MAX (256u << 10)
/* Collections whose type a transaction remembers. */
#define MSY_TXN_TYPES_MAX 8u
/* Asynchronous commits that wait for peers. */
#define MSY_WAITS_MAX 65536u
/* Watches: most events that one watch gets in one turn of the loop. */
#define MSY_WATCH_EVENTS_MAX 256
/* Bundles: usual bytes of one message of changes, and of one piece of work for the writer. */
#define MSY_BUNDLE_MESSAGE_BYTES_GOOD (256u << 10)
#define MSY_BUNDLE_BATCH_BYTES_GOOD (4u << 20)
/* Bundles: most earlier epochs that are listed beside the tips. */
#define MSY_BUNDLE_EPOCHS_MAX 4096u
/* Opening a store that was not closed properly: with more records and leaves than this, the node
 * checks only the pages and does not replay the log. */
#define MSY_CHECK_ENTRIES_MAX 20000u
/* How often a node opened for reading looks for new changes, in ms. */
#define MSY_READER_POLL_MS 20

#endif
