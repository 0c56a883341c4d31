/* SPDX-License-Identifier: Apache-2.0 */
/* Limits and intervals for the threads and queues of a node. */
#ifndef MSY_NODE_BOUNDS_H
#define MSY_NODE_BOUNDS_H

#include "base/limits.h"

/* Maximum bytes and work items in the writer's inbox. Above either limit, asynchronous commits fail
 * with E_BUSY and blocking commits wait. */
#define MSY_INBOX_BYTES_MAX (64u << 20)
#define MSY_INBOX_COUNT_MAX 65536u
/* When the writer's inbox holds more bytes than this, the node stops reading from its connections
 * until the inbox has drained to half of this size. */
#define MSY_INBOX_BYTES_HIGH (16u << 20)
/* Maximum work items and bytes in one store transaction, which is also limited to MSY_BATCH_OPS_MAX
 * ops. Writing a megabyte takes longer than a disk sync, and much larger transactions bypass the
 * journal. */
#define MSY_BATCH_COUNT_MAX 4096u
#define MSY_BATCH_BYTES_MAX (1u << 20)
/*
 * Group commit. After a batch of at least MSY_GATHER_COUNT_MIN commits, the writer waits until half
 * as many new commits have arrived, because the same callers will soon commit again. The wait is
 * limited to an eighth of the last batch's duration, and to MSY_GATHER_US_MAX microseconds.
 */
#define MSY_GATHER_COUNT_MIN 8u
#define MSY_GATHER_US_MAX 2000
/* Intervals in ms between ticks of the replica state machine, and between sweeps for the reader
 * slots of dead processes. */
#define MSY_WRITER_TICK_MS 1000
#define MSY_WRITER_SWEEP_MS 10000
/* Maximum number of transaction objects kept for reuse, and the largest buffer that such an object
 * keeps, in bytes. */
#define MSY_TXN_IDLE_MAX 4096u
#define MSY_TXN_KEEP_BYTES_MAX (256u << 10)
/* Number of collections whose type a transaction caches. */
#define MSY_TXN_TYPES_MAX 8u
/* Maximum number of asynchronous commits and waits that are waiting for peers. */
#define MSY_WAITS_MAX 65536u
/* Maximum number of events delivered to one watch per iteration of the event loop. */
#define MSY_WATCH_EVENTS_MAX 256
/* Target sizes in bytes of a CHANGES message in a bundle, and of a work item for the writer when a
 * bundle is applied. */
#define MSY_BUNDLE_MESSAGE_BYTES_GOOD (256u << 10)
#define MSY_BUNDLE_BATCH_BYTES_GOOD (4u << 20)
/* Maximum number of earlier epochs that a bundle lists in addition to the tips. */
#define MSY_BUNDLE_EPOCHS_MAX 4096u
/* When a store is opened after an unclean shutdown and has more records and leaves than this, the
 * node checks only the pages and does not replay the log. */
#define MSY_CHECK_ENTRIES_MAX 20000u
/* Interval in ms at which a read-only node polls for new changes. */
#define MSY_READER_POLL_MS 20

#endif
