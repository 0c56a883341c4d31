/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes the per-pass lists of op positions. */
#include "verify/passes.h"

#include "base/dynamic_array.h"

/* Maximum size of one list. No real pass comes close to it. */
enum { PASS_LIST_BYTES_MAX = 256 << 20 };

meshsync_status msy_passes_open(struct msy_passes *passes, struct msy_alloc *alloc, uint32_t first,
                                uint32_t end, size_t bytes_max)
{
    const uint32_t lists = end - first;
    memset(passes, 0, sizeof *passes);
    passes->alloc = alloc;
    passes->lists =
        (struct msy_passes_list *)msy_new_array(alloc, lists, sizeof(struct msy_passes_list));
    if (passes->lists == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    passes->lists_count = lists;
    passes->lists_cap = lists;
    passes->first = first;
    passes->bytes_max = bytes_max;
    for (uint32_t i = 0; i < lists; i++) {
        msy_buf_init(&passes->lists[i].bytes, alloc, PASS_LIST_BYTES_MAX);
    }
    return MESHSYNC_OK;
}

void msy_passes_close(struct msy_passes *passes)
{
    for (uint32_t i = 0; i < passes->lists_count; i++) {
        msy_buf_fini(&passes->lists[i].bytes);
    }
    msy_free(passes->alloc, passes->lists, passes->lists_cap * sizeof *passes->lists);
    msy_free(passes->alloc, passes->places, passes->places_cap * sizeof *passes->places);
    msy_free(passes->alloc, passes->lens, passes->lens_cap * sizeof *passes->lens);
    *passes = (struct msy_passes){.alloc = passes->alloc};
}

meshsync_status msy_passes_add(struct msy_passes *passes, uint32_t pass, uint64_t lsn,
                               struct msy_op_place place, meshsync_bytes part)
{
    if (!msy_passes_has(passes, pass)) {
        return MESHSYNC_OK;
    }
    struct msy_passes_list *to = msy_passes_list(passes, pass);
    const size_t cap = to->bytes.cap;
    const struct msy_op_place none = {.index = 0};
    const struct msy_op_place before = lsn == to->lsn ? to->last : none;
    meshsync_status status = msy_buf_append_varint(&to->bytes, lsn - to->lsn);
    if (status == MESHSYNC_OK) {
        status = msy_buf_append_varint(&to->bytes, place.index - before.index);
    }
    if (status == MESHSYNC_OK) {
        status = msy_buf_append_varint(&to->bytes, place.at - before.at);
    }
    if (status == MESHSYNC_OK) {
        status = msy_buf_append_varint(&to->bytes, part.len);
    }
    to->crc = part.len > 0 ? msy_crc32c(to->crc, part.data, part.len) : to->crc;
    to->lsn = lsn;
    to->last = place;
    passes->bytes += to->bytes.cap - cap;
    while (passes->bytes > passes->bytes_max && passes->lists_count > 1) {
        struct msy_buf *last = &passes->lists[--passes->lists_count].bytes;
        passes->bytes -= last->cap;
        msy_buf_fini(last);
    }
    return status;
}

void msy_passes_begin(struct msy_passes *passes, uint32_t pass)
{
    msy_cursor_init(&passes->cursor, msy_buf_bytes(&msy_passes_list(passes, pass)->bytes));
    passes->lsn = 0;
    passes->step = 0;
    if (msy_cursor_left(&passes->cursor) > 0) {
        (void)msy_cursor_varint(&passes->cursor, &passes->step);
    }
}

meshsync_status msy_passes_next(struct msy_passes *passes, uint64_t *lsn, uint32_t *count)
{
    struct msy_op_place place = {.index = 0};
    *count = 0;
    if (msy_cursor_left(&passes->cursor) == 0) {
        return MESHSYNC_E_END;
    }
    passes->lsn += passes->step;
    *lsn = passes->lsn;
    do {
        uint64_t index = 0;
        uint64_t at = 0;
        uint64_t len = 0;
        if (!msy_array_grow(passes->alloc, &passes->places, &passes->places_cap, *count + 1,
                            sizeof *passes->places) ||
            !msy_array_grow(passes->alloc, &passes->lens, &passes->lens_cap, *count + 1,
                            sizeof *passes->lens)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        (void)msy_cursor_varint(&passes->cursor, &index);
        (void)msy_cursor_varint(&passes->cursor, &at);
        (void)msy_cursor_varint(&passes->cursor, &len);
        passes->lens[*count] = (uint32_t)len;
        place.index += (uint32_t)index;
        place.at += (uint32_t)at;
        passes->places[*count] = place;
        *count += 1;
        passes->step = 0;
        if (msy_cursor_left(&passes->cursor) > 0) {
            (void)msy_cursor_varint(&passes->cursor, &passes->step);
        }
    } while (passes->step == 0 && msy_cursor_left(&passes->cursor) > 0);
    return passes->cursor.failed ? MESHSYNC_E_INTERNAL : MESHSYNC_OK;
}
