/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the image builder's priority queue with two binary heaps and sorted scratch rows. */
#include "replica/image_queue.h"

#include "base/dynamic_array.h"

enum {
    QUEUE_RUN_ENTRIES = 16384, /* Writing this many takes about a millisecond. */
    QUEUE_ROW_ENTRIES = 120,   /* Two such rows fit in one page of the store. */
    QUEUE_KEY_BYTES = 17       /* MSY_PIN_SCRATCH, be64 least order, be64 row number */
};

void msy_image_queue_init(struct msy_image_queue *queue, struct msy_alloc *alloc,
                          const struct msy_pins *pins)
{
    *queue =
        (struct msy_image_queue){.alloc = alloc, .pins = pins, .stored_min = MSY_IMAGE_QUEUE_EMPTY};
}

void msy_image_queue_fini(struct msy_image_queue *queue)
{
    msy_free(queue->alloc, queue->fresh.entries, queue->fresh.cap * sizeof(struct msy_image_entry));
    msy_free(queue->alloc, queue->merged.entries,
             queue->merged.cap * sizeof(struct msy_image_entry));
    msy_image_queue_init(queue, queue->alloc, queue->pins);
}

static uint64_t heap_min(const struct msy_image_heap *heap)
{
    return heap->count > 0 ? heap->entries[0].order : MSY_IMAGE_QUEUE_EMPTY;
}

static meshsync_status heap_push(struct msy_alloc *alloc, struct msy_image_heap *heap,
                                 struct msy_image_entry entry)
{
    if (!msy_array_grow(alloc, &heap->entries, &heap->cap, heap->count + 1, sizeof entry)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    uint32_t at = heap->count++;
    for (; at > 0 && heap->entries[(at - 1) / 2].order > entry.order; at = (at - 1) / 2) {
        heap->entries[at] = heap->entries[(at - 1) / 2];
    }
    heap->entries[at] = entry;
    return MESHSYNC_OK;
}

static struct msy_image_entry heap_pop(struct msy_image_heap *heap)
{
    struct msy_image_entry *entries = heap->entries;
    const struct msy_image_entry least = entries[0];
    const struct msy_image_entry last = entries[--heap->count];
    uint32_t at = 0;
    for (uint32_t child = 1; child < heap->count; child = 2 * at + 1) {
        child += child + 1 < heap->count && entries[child + 1].order < entries[child].order ? 1 : 0;
        if (entries[child].order >= last.order) {
            break;
        }
        entries[at] = entries[child];
        at = child;
    }
    entries[at] = last;
    return least;
}

meshsync_status msy_image_queue_push(struct msy_image_queue *queue, uint64_t order, uint64_t data)
{
    return heap_push(queue->alloc, &queue->fresh, (struct msy_image_entry){order, data});
}

meshsync_status msy_image_queue_spill(struct msy_image_queue *queue)
{
    struct msy_image_entry row[QUEUE_ROW_ENTRIES];
    uint8_t key[QUEUE_KEY_BYTES] = {MSY_PIN_SCRATCH};
    meshsync_status status = MESHSYNC_OK;
    if (queue->fresh.count < QUEUE_RUN_ENTRIES) {
        return MESHSYNC_OK;
    }
    if (heap_min(&queue->fresh) < queue->stored_min) {
        queue->stored_min = heap_min(&queue->fresh);
    }
    while (queue->fresh.count > 0 && status == MESHSYNC_OK) {
        size_t count = 0;
        msy_put_be64(key + 1, heap_min(&queue->fresh));
        msy_put_be64(key + 9, queue->rows_written++);
        while (count < QUEUE_ROW_ENTRIES && queue->fresh.count > 0) {
            row[count++] = heap_pop(&queue->fresh);
        }
        /* The host's byte order will do, because only this job reads the row. */
        status = msy_pins_put(queue->pins, msy_bytes(key, sizeof key),
                              msy_bytes(row, count * sizeof *row));
    }
    return status;
}

/* Finds the first scratch row and updates stored_min. */
static meshsync_status queue_first_row(struct msy_image_queue *queue, struct msy_store_row *row)
{
    const uint8_t type = MSY_PIN_SCRATCH;
    const meshsync_status status = msy_pins_seek(queue->pins, msy_bytes(&type, 1), row);
    const bool found =
        status == MESHSYNC_OK && row->key.len == QUEUE_KEY_BYTES && row->key.data[0] == type;
    queue->stored_min = found ? msy_get_be64(row->key.data + 1) : MSY_IMAGE_QUEUE_EMPTY;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Moves the first scratch row to memory. */
static meshsync_status queue_load(struct msy_image_queue *queue)
{
    struct msy_store_row row;
    struct msy_image_entry entry;
    meshsync_status status = queue_first_row(queue, &row);
    if (status != MESHSYNC_OK || queue->stored_min == MSY_IMAGE_QUEUE_EMPTY) {
        return status == MESHSYNC_OK ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    for (size_t at = 0; at + sizeof entry <= row.value.len && status == MESHSYNC_OK;
         at += sizeof entry) {
        memcpy(&entry, row.value.data + at, sizeof entry);
        status = heap_push(queue->alloc, &queue->merged, entry);
    }
    status = status == MESHSYNC_OK ? msy_pins_del(queue->pins, row.key) : status;
    return status == MESHSYNC_OK ? queue_first_row(queue, &row) : status;
}

static struct msy_image_heap *queue_front(struct msy_image_queue *queue)
{
    return heap_min(&queue->merged) < heap_min(&queue->fresh) ? &queue->merged : &queue->fresh;
}

meshsync_status msy_image_queue_peek(struct msy_image_queue *queue, uint64_t *order)
{
    const meshsync_status status =
        queue->stored_min < heap_min(queue_front(queue)) ? queue_load(queue) : MESHSYNC_OK;
    *order = heap_min(queue_front(queue));
    return status;
}

uint64_t msy_image_queue_pop(struct msy_image_queue *queue)
{
    return heap_pop(queue_front(queue)).data;
}
