/* SPDX-License-Identifier: Apache-2.0 */
/* The two containers of the transfer state machine: intrusive queues, and sets of byte offsets. */
#ifndef MSY_TRANSFER_CONTAINERS_H
#define MSY_TRANSFER_CONTAINERS_H

#include "wire/message_content.h"

/* Zeroed queues and links are valid. A link is in at most one queue. */
struct xfer_link {
    struct xfer_link *previous, *next;
    struct xfer_queue *queue;
    void *owner;
};
struct xfer_queue {
    struct xfer_link *first, *last;
    uint32_t count;
};
/* Moves a link to before `next`, or to the end if that is NULL. */
void msy_xfer_insert(struct xfer_queue *queue, struct xfer_link *next, struct xfer_link *link,
                     void *owner);
void msy_xfer_append(struct xfer_queue *queue, struct xfer_link *link, void *owner);
/* Does nothing if the link is in no queue. */
void msy_xfer_unlink(struct xfer_link *link);
/* These return the owner of a link, or NULL at the end. */
void *msy_xfer_first(const struct xfer_queue *queue);
void *msy_xfer_next(const struct xfer_link *link);
/* Visits each `struct type` in a queue. The body may remove the current item, but no other. */
#define XFER_EACH(type, item, queue, member)                                                       \
    for (struct type * (item) = msy_xfer_first(queue), *next_##item = NULL;                        \
         (item) != NULL && (next_##item = msy_xfer_next(&(item)->member), true);                   \
         (item) = next_##item)

/* Ascending spans that do not touch. A zeroed set is empty. */
struct xfer_spans {
    struct msy_byte_span *items;
    uint32_t count, cap;
};
void msy_spans_clear(struct msy_alloc *alloc, struct xfer_spans *set);
/* These return false and change nothing if memory runs out. */
bool msy_spans_add(struct msy_alloc *alloc, struct xfer_spans *set, struct msy_byte_span span);
bool msy_spans_remove(struct msy_alloc *alloc, struct xfer_spans *set, struct msy_byte_span span);
/* Narrows `range` to its first run of offsets that are in `set` and in `also`, but not in `except`.
 * The last two may be NULL. Returns false and leaves the range unchanged if there is none. */
bool msy_spans_find(const struct xfer_spans *set, const struct xfer_spans *also,
                    const struct xfer_spans *except, struct msy_byte_span *range);
bool msy_spans_overlap(const struct xfer_spans *set, struct msy_byte_span range);

static inline uint64_t xfer_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}
static inline uint64_t xfer_max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}
static inline struct msy_byte_span xfer_span(uint64_t first, uint64_t end)
{
    return (struct msy_byte_span){first, end};
}
static inline uint64_t xfer_length(struct msy_byte_span span)
{
    return span.end - span.first;
}
static inline bool xfer_overlap(struct msy_byte_span a, struct msy_byte_span b)
{
    return a.first < b.end && b.first < a.end;
}
static inline bool xfer_contains(struct msy_byte_span span, uint64_t offset)
{
    return span.first <= offset && offset < span.end;
}

#endif
