/* SPDX-License-Identifier: Apache-2.0 */
/* The inbox, in which work items wait for the writer. */
#ifndef MSY_NODE_WRITER_INBOX_H
#define MSY_NODE_WRITER_INBOX_H

#include "node/work_item.h"

struct msy_writer;

enum msy_writer_put {
    MSY_WRITER_TRY = 0,   /* Fail with E_BUSY if the inbox is full. */
    MSY_WRITER_BLOCK = 1, /* Wait until the inbox has space. */
    MSY_WRITER_FORCE = 2  /* Ignore the inbox limits. The caller must limit such work by other
                             means. */
};
/* Puts a work item into the inbox. The writer takes ownership only if this returns OK. */
meshsync_status msy_writer_put(struct msy_writer *writer, struct msy_work *work,
                               enum msy_writer_put how);
/* Puts a linked list of items into the inbox at once. Waits until there is space for the first. */
meshsync_status msy_writer_put_all(struct msy_writer *writer, struct msy_work *first);
/* Appends an item without waking the writer. The caller must hold the lock. All callers that wait
 * for the same batch sleep on the same futex. */
void msy_writer_add(struct msy_writer *writer, struct msy_work *work);
/* Returns true while the network must not read from its connections. The pause begins when the
 * inbox exceeds MSY_INBOX_BYTES_HIGH, and ends when the inbox has drained to half of that size.
 * When the pause ends, the writer calls msy_network_wake(). */
bool msy_writer_busy(struct msy_writer *writer);

#endif
