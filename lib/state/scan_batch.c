/* SPDX-License-Identifier: Apache-2.0 */
/* Many entries of a scan at once. What the store does not lend for long enough is copied into
 * rooms, which never move and are freed before the next batch. */
#include <string.h>

#include "base/error.h"
#include "base/path.h"
#include "state/view.h"

/* A batch ends early when it has copied this much. */
enum { TAKE_BYTES_MAX = 1 << 20, TAKE_ROOM_BYTES = 16 << 10 };

struct msy_walk_room {
    struct msy_walk_room *next;
    size_t size; /* Of bytes. */
    size_t used;
    uint8_t bytes[];
};

static void batch_free(struct msy_walk *walk, struct msy_walk_room **rooms)
{
    while (*rooms != NULL) {
        struct msy_walk_room *room = *rooms;
        *rooms = room->next;
        msy_free(walk->view->alloc, room, sizeof *room + room->size);
    }
}

void msy_walk_empty(struct msy_walk *walk)
{
    batch_free(walk, &walk->rooms);
}

/* Begins a batch. One room stays, because most batches need one. */
static void batch_begin(struct msy_walk *walk)
{
    if (walk->rooms != NULL) {
        batch_free(walk, &walk->rooms->next);
        walk->rooms->used = 0;
    }
    walk->view->brief = true;
}

/* Room for bytes that stay where they are. NULL: no memory. */
static uint8_t *batch_room(struct msy_walk *walk, size_t bytes)
{
    struct msy_walk_room *room = walk->rooms;
    if (room == NULL || room->size - room->used < bytes) {
        size_t size = bytes < TAKE_ROOM_BYTES ? TAKE_ROOM_BYTES : bytes;
        room = (struct msy_walk_room *)msy_new(walk->view->alloc, sizeof *room + size);
        if (room == NULL) {
            return NULL;
        }
        room->size = size;
        room->next = walk->rooms;
        walk->rooms = room;
    }
    return room->bytes + room->used;
}

/* Copies the next part of the path of the walk's entry, decoded. */
static void batch_key(struct msy_walk *walk, uint8_t *room, meshsync_bytes *key)
{
    const struct msy_view *view = walk->view;
    meshsync_bytes path = msy_bytes(view->key + walk->base_len, view->key_len - walk->base_len);
    const uint8_t *end = memchr(path.data, 0, path.len);
    if (end != NULL && end[1] == 1) { /* The usual case: no byte of the part was escaped. */
        *key = msy_bytes(room, (size_t)(end - path.data));
        memcpy(room, path.data, key->len);
    } else {
        (void)msy_path_next(&path, room, key); /* The walk has checked the path. */
    }
    walk->rooms->used += key->len;
}

/* Copies the bytes of a value that the next entry, or a write of the transaction, would change. */
static meshsync_status batch_value(struct msy_walk *walk, meshsync_bytes *bytes)
{
    const struct msy_buf *scratch = &walk->view->scratch;
    uintptr_t at = (uintptr_t)bytes->data - (uintptr_t)scratch->data;
    if (bytes->len == 0 || (walk->view->over == NULL && at >= scratch->cap)) {
        return MESHSYNC_OK;
    }
    uint8_t *copy = batch_room(walk, bytes->len);
    if (copy == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memcpy(copy, bytes->data, bytes->len);
    bytes->data = copy;
    walk->rooms->used += bytes->len;
    return MESHSYNC_OK;
}

meshsync_status msy_walk_take(struct msy_walk *walk, meshsync_entry *entries, size_t count_max,
                              size_t *count, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    size_t copied = 0;
    if (walk->conflicts || walk->deep) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "entries of deep scans and of conflicts come one by one: their keys have "
                        "several parts");
    }
    batch_begin(walk);
    while (status == MESHSYNC_OK && *count < count_max && copied < TAKE_BYTES_MAX) {
        meshsync_entry *entry = &entries[*count];
        uint8_t *room = batch_room(walk, MSY_KEY_BYTES_MAX); /* Before the step, which is final. */
        status = room == NULL ? msy_fail(error, MESHSYNC_E_NO_MEMORY, "scan: no memory")
                              : msy_walk_next(walk, entry, error);
        if (status == MESHSYNC_OK) {
            batch_key(walk, room, &entry->key);
            status = batch_value(walk, &entry->value.bytes);
        }
        if (status == MESHSYNC_OK) {
            copied += entry->key.len + entry->value.bytes.len;
            *count += 1;
        }
    }
    walk->view->brief = false;
    return status == MESHSYNC_E_END && *count > 0 ? MESHSYNC_OK : status;
}
