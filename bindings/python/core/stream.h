/* SPDX-License-Identifier: Apache-2.0 */
/* Streams of table rows, which Python and Arrow consumers on any thread can read. */
#ifndef CORE_STREAM_H
#define CORE_STREAM_H

#include "core.h"

/* Reorders the columns of a schema and an array, either of which may be NULL: for each i in turn,
 * it exchanges the columns i and swaps[i]. It needs no GIL. */
void core_arrange(const int64_t *swaps, struct ArrowSchema *schema, struct ArrowArray *array);
/* Returns an "arrow_array_stream" capsule. Even if it fails, it takes over `rows`, which is from
 * meshsync_table_stream(), and `swaps`, which is from malloc(). */
PyObject *core_stream_new(const struct core_node *node, struct ArrowArrayStream *rows,
                          int64_t *swaps);
/* Reads the schema of such a capsule, and if `next` is set, also its next batch. At the end of the
 * stream, the array stays released. */
int core_stream_read(PyObject *capsule, bool next, struct core_batch *batch);
/* stream_keep(capsule): makes the closing of the node read the rest of the stream into memory, and
 * returns the capsule. None cancels this for all streams. */
PyObject *core_stream_keep(PyObject *module, PyObject *capsule);
/* Releases the pages that idle streams may no longer hold. */
void core_streams_sweep(void);
/* Makes the readers of a node's streams wait while it is being closed. Call it without the GIL. */
void core_streams_pause(const struct core_node *node, bool paused);
/* Drops the parent's streams in a forked child, where a thread that is gone may hold the lock. */
void core_streams_after_fork(void);

#endif
