/* SPDX-License-Identifier: Apache-2.0 */
/* Intrusive queues, and sets of byte offsets. */
#include "transfer/containers.h"

#include "base/dynamic_array.h"

void msy_xfer_unlink(struct xfer_link *link)
{
    struct xfer_queue *queue = link->queue;
    if (queue != NULL) {
        *(link->previous != NULL ? &link->previous->next : &queue->first) = link->next;
        *(link->next != NULL ? &link->next->previous : &queue->last) = link->previous;
        queue->count--;
        *link = (struct xfer_link){0};
    }
}

void msy_xfer_insert(struct xfer_queue *queue, struct xfer_link *next, struct xfer_link *link,
                     void *owner)
{
    msy_xfer_unlink(link);
    *link = (struct xfer_link){next != NULL ? next->previous : queue->last, next, queue, owner};
    *(link->previous != NULL ? &link->previous->next : &queue->first) = link;
    *(next != NULL ? &next->previous : &queue->last) = link;
    queue->count++;
}

void msy_xfer_append(struct xfer_queue *queue, struct xfer_link *link, void *owner)
{
    msy_xfer_insert(queue, NULL, link, owner);
}

void *msy_xfer_first(const struct xfer_queue *queue)
{
    return queue->first != NULL ? queue->first->owner : NULL;
}

void *msy_xfer_next(const struct xfer_link *link)
{
    return link->next != NULL ? link->next->owner : NULL;
}

void msy_spans_clear(struct msy_alloc *alloc, struct xfer_spans *set)
{
    msy_free(alloc, set->items, set->cap * sizeof *set->items);
    *set = (struct xfer_spans){0};
}

static int spans_order(const void *item, const void *offset)
{
    return ((const struct msy_byte_span *)item)->end <= *(const uint64_t *)offset ? -1 : 1;
}

/* Returns the index of the first span that ends after `offset`. */
static uint32_t spans_index(const struct xfer_spans *set, uint64_t offset)
{
    uint32_t at = 0;
    (void)msy_array_find(set->items, set->count, sizeof *set->items, &offset, spans_order, &at);
    return at;
}

/* Returns the first run of the set from `offset` on. A missing run starts at UINT64_MAX. */
static struct msy_byte_span spans_from(const struct xfer_spans *set, uint64_t offset)
{
    uint32_t at = spans_index(set, offset);
    return at == set->count ? xfer_span(UINT64_MAX, UINT64_MAX)
                            : xfer_span(xfer_max(offset, set->items[at].first), set->items[at].end);
}

static bool spans_replace(struct msy_alloc *alloc, struct xfer_spans *set, uint32_t low,
                          uint32_t high, const struct msy_byte_span *with, uint32_t count)
{
    uint32_t total = set->count - (high - low) + count;
    if (!msy_array_grow(alloc, &set->items, &set->cap, total, sizeof *with)) {
        return false;
    }
    memmove(set->items + low + count, set->items + high, (set->count - high) * sizeof *with);
    memcpy(set->items + low, with, count * sizeof *with);
    set->count = total;
    return true;
}

bool msy_spans_add(struct msy_alloc *alloc, struct xfer_spans *set, struct msy_byte_span span)
{
    if (span.first >= span.end) {
        return true;
    }
    uint32_t low = span.first == 0 ? 0 : spans_index(set, span.first - 1);
    uint32_t high = low;
    for (; high < set->count && set->items[high].first <= span.end; high++) {
        span.first = xfer_min(span.first, set->items[high].first);
        span.end = xfer_max(span.end, set->items[high].end);
    }
    return spans_replace(alloc, set, low, high, &span, 1);
}

bool msy_spans_remove(struct msy_alloc *alloc, struct xfer_spans *set, struct msy_byte_span span)
{
    uint32_t low = spans_index(set, span.first);
    uint32_t high = low;
    while (high < set->count && set->items[high].first < span.end) {
        high++;
    }
    if (low == high || span.first >= span.end) {
        return true;
    }
    struct msy_byte_span rest[2] = {{0, 0}, {0, 0}};
    uint32_t count = 0;
    if (set->items[low].first < span.first) {
        rest[count++] = xfer_span(set->items[low].first, span.first);
    }
    if (set->items[high - 1].end > span.end) {
        rest[count++] = xfer_span(span.end, set->items[high - 1].end);
    }
    return spans_replace(alloc, set, low, high, rest, count);
}

bool msy_spans_find(const struct xfer_spans *set, const struct xfer_spans *also,
                    const struct xfer_spans *except, struct msy_byte_span *range)
{
    for (uint64_t at = range->first; at < range->end;) {
        struct msy_byte_span a = spans_from(set, at);
        struct msy_byte_span b = also != NULL ? spans_from(also, at) : a;
        struct msy_byte_span gap =
            except != NULL ? spans_from(except, at) : xfer_span(UINT64_MAX, UINT64_MAX);
        if (a.first > at || b.first > at) {
            at = xfer_max(a.first, b.first);
        } else if (gap.first == at) {
            at = gap.end;
        } else {
            *range =
                xfer_span(at, xfer_min(xfer_min(a.end, b.end), xfer_min(gap.first, range->end)));
            return true;
        }
    }
    return false;
}

bool msy_spans_overlap(const struct xfer_spans *set, struct msy_byte_span range)
{
    return msy_spans_find(set, NULL, NULL, &range);
}
