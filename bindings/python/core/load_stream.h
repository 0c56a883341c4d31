/* SPDX-License-Identifier: Apache-2.0 */
/* An Arrow stream whose schema and batches come from Python. */
#ifndef CORE_LOAD_STREAM_H
#define CORE_LOAD_STREAM_H

#include "core.h"

#include <meshsync/arrow.h>

/*
 * The schema and each batch are an Arrow capsule, or a tuple whose contents are copied:
 *   schema: (format, name, metadata or None, children)
 *   array:  (length, null count, buffers, children), where a buffer is bytes or None
 */
struct core_load_stream {
    PyObject *schema;
    PyObject *batches;     /* An iterator. */
    PyThreadState **state; /* The callbacks take the GIL with this state. A failure leaves its
                             exception set. */
};
struct ArrowArrayStream core_load_stream(struct core_load_stream *source);

#endif
