/* SPDX-License-Identifier: Apache-2.0 */
/* Returns the entries of a scan in batches. Keys are copied into chunks of memory. A value is
 * copied too if it would otherwise become invalid during the batch. A chunk never moves, and its
 * contents stay valid until the next batch. */
#include <string.h>

#include "base/error.h"
#include "base/path_encoding.h"
#include "state/merge_missing.h"
#include "state/point_read.h"

/* A batch ends early once its keys and values reach BATCH_BYTES_MAX. */
enum { BATCH_BYTES_MAX = 1 << 20, BATCH_CHUNK_BYTES = 16 << 10 };

struct msy_scanner_chunk {
    struct msy_scanner_chunk *next;
    size_t size; /* Capacity of `bytes`. */
    size_t used;
    uint8_t bytes[];
};

static void batch_free(struct msy_scanner *walk, struct msy_scanner_chunk **chunks)
{
    while (*chunks != NULL) {
        struct msy_scanner_chunk *chunk = *chunks;
        *chunks = chunk->next;
        msy_free(walk->view->alloc, chunk, sizeof *chunk + chunk->size);
    }
}

void msy_scanner_free_batch(struct msy_scanner *walk)
{
    batch_free(walk, &walk->chunks);
}

/* Starts a batch by releasing the previous batch's memory. One chunk of memory is kept for reuse,
 * because most batches need only one. */
static void batch_begin(struct msy_scanner *walk)
{
    if (walk->chunks != NULL) {
        batch_free(walk, &walk->chunks->next);
        walk->chunks->used = 0;
    }
    walk->view->brief = true;
}

/* Returns space for `bytes` bytes at a stable address, or NULL if allocation fails. */
static uint8_t *batch_reserve(struct msy_scanner *walk, size_t bytes)
{
    struct msy_scanner_chunk *chunk = walk->chunks;
    if (chunk == NULL || chunk->size - chunk->used < bytes) {
        size_t size = bytes < BATCH_CHUNK_BYTES ? BATCH_CHUNK_BYTES : bytes;
        chunk = (struct msy_scanner_chunk *)msy_new(walk->view->alloc, sizeof *chunk + size);
        if (chunk == NULL) {
            return NULL;
        }
        chunk->size = size;
        chunk->next = walk->chunks;
        walk->chunks = chunk;
    }
    return chunk->bytes + chunk->used;
}

/* Decodes the key of the current entry into the buffer `chunk`. The key is the path component that
 * follows the scan's base path. */
static void batch_key(struct msy_scanner *walk, uint8_t *chunk, meshsync_bytes *key)
{
    const struct msy_view *view = walk->view;
    meshsync_bytes path = msy_bytes(view->key + walk->base_len, view->key_len - walk->base_len);
    const uint8_t *end = memchr(path.data, 0, path.len);
    if (end != NULL && end[1] == 1) { /* The usual case: no byte is escaped. */
        *key = msy_bytes(chunk, (size_t)(end - path.data));
        memcpy(chunk, path.data, key->len);
    } else {
        (void)msy_path_next(&path, chunk, key); /* The scan has validated the path. */
    }
    walk->chunks->used += key->len;
}

/* Copies a value's bytes if they could change before the batch ends. Reading the next entry or
 * writing in the transaction can change them. */
static meshsync_status batch_value(struct msy_scanner *walk, meshsync_bytes *bytes)
{
    const struct msy_buf *scratch = &walk->view->scratch;
    uintptr_t at = (uintptr_t)bytes->data - (uintptr_t)scratch->data;
    if (bytes->len == 0 ||
        (walk->view->over == NULL && !walk->view->merged && at >= scratch->cap)) {
        return MESHSYNC_OK;
    }
    uint8_t *copy = batch_reserve(walk, bytes->len);
    if (copy == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memcpy(copy, bytes->data, bytes->len);
    bytes->data = copy;
    walk->chunks->used += bytes->len;
    return MESHSYNC_OK;
}

meshsync_status msy_scanner_next_batch(struct msy_scanner *walk, meshsync_entry *entries,
                                       size_t count_max, size_t *count, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    size_t copied = 0;
    if (walk->conflicts || walk->deep) {
        return msy_fail(
            error, MESHSYNC_E_INVALID,
            "deep scans and conflict scans return multi-part keys; read them one by one");
    }
    batch_begin(walk);
    walk->view->fleeting = true; /* batch_value() copies merged rows. */
    while (status == MESHSYNC_OK && *count < count_max && copied < BATCH_BYTES_MAX) {
        meshsync_entry *entry = &entries[*count];
        uint8_t *chunk =
            batch_reserve(walk, MSY_KEY_BYTES_MAX); /* Reserve memory before reading the entry,
                                                       because a scan cannot step back if allocation
                                                       fails. */
        status = chunk == NULL ? msy_fail(error, MESHSYNC_E_NO_MEMORY, "scan: no memory")
                               : msy_scanner_next(walk, entry, error);
        status = status == MESHSYNC_OK ? msy_scanner_check_merged(walk, entry, error) : status;
        if (status == MESHSYNC_OK) {
            batch_key(walk, chunk, &entry->key);
            status = batch_value(walk, &entry->value.bytes);
        }
        if (status == MESHSYNC_OK) {
            copied += entry->key.len + entry->value.bytes.len;
            *count += 1;
        }
    }
    walk->view->brief = walk->view->fleeting = false;
    return status == MESHSYNC_E_END && *count > 0 ? MESHSYNC_OK : status;
}
