/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and parses the stamps of edited rows. */
#include "table/row_stamps.h"

#include "table/cell_type.h"
#include "wire/value.h"

int msy_stamp_compare(const struct msy_stamp *a, const struct msy_stamp *b)
{
    if (a->time != b->time) {
        return a->time < b->time ? -1 : 1;
    }
    const int order = msy_actor_compare(&a->actor, &b->actor);
    return order != 0         ? order
           : a->seq != b->seq ? (a->seq < b->seq ? -1 : 1)
                              : (a->index > b->index) - (a->index < b->index);
}

bool msy_stamps_owns_cell(const struct msy_stamps *stamps, uint32_t entry)
{
    bool owns = false;
    for (size_t byte = 0; byte < msy_stamps_bitmap_bytes(stamps->columns) && !owns; byte++) {
        owns = stamps->entries[entry].cells[byte] != 0;
    }
    for (uint32_t k = 0; k < stamps->hidden_count && !owns; k++) {
        owns = stamps->hidden[k].entry == entry;
    }
    return owns;
}

/* Makes entries with empty bitmaps, and a spare one. */
static bool stamps_allocate(struct msy_stamps *stamps, uint32_t count, struct msy_arena *arena)
{
    const size_t width = msy_stamps_bitmap_bytes(stamps->columns);
    const size_t bytes = ((size_t)count + 1) * (sizeof *stamps->entries + width);
    stamps->entries = msy_arena_take(arena, bytes);
    if (stamps->entries == NULL) {
        return false;
    }
    memset(stamps->entries, 0, bytes);
    for (uint32_t i = 0; i <= count; i++) {
        stamps->entries[i].cells = (uint8_t *)(stamps->entries + count + 1) + i * width;
    }
    stamps->count = count;
    return true;
}

static bool stamps_read_entry(struct msy_cursor *cursor, uint64_t floor, struct msy_stamp *stamp)
{
    uint64_t index = 0;
    uint64_t age = 0;
    const bool read = msy_cursor_copy(cursor, stamp->actor.id, sizeof stamp->actor.id) &&
                      msy_cursor_varint(cursor, &stamp->seq) && msy_cursor_varint(cursor, &index) &&
                      msy_cursor_varint(cursor, &age);
    stamp->index = (uint32_t)index;
    stamp->time = floor - age;
    return read && stamp->seq > 0 && index <= UINT32_MAX && age <= floor;
}

/* Returns the bits of one byte of a bitmap that stand for cells. */
static uint8_t stamps_used_bits(const struct msy_stamps *stamps, size_t byte)
{
    const size_t left = stamps->columns + MSY_STAMP_EXTRA_CELLS - byte * 8;
    return (uint8_t)(left >= 8 ? 0xff : (1u << left) - 1);
}

static bool stamps_read_entries(struct msy_cursor *cursor, struct msy_stamps *stamps)
{
    const size_t width = msy_stamps_bitmap_bytes(stamps->columns);
    struct msy_stamp_entry *entries = stamps->entries;
    bool valid = true;
    for (uint32_t i = 0; i < stamps->count && valid; i++) {
        if (i + 1 < stamps->count) {
            valid = stamps_read_entry(cursor, stamps->floor, &entries[i].stamp) &&
                    (i == 0 || msy_stamp_compare(&entries[i - 1].stamp, &entries[i].stamp) < 0);
        }
        valid = valid && msy_cursor_copy(cursor, entries[i].cells, width);
    }
    for (size_t byte = 0; byte < width && valid; byte++) { /* Some write has set each cell. */
        uint8_t set = 0;
        for (uint32_t i = 0; i < stamps->count; i++) {
            set |= entries[i].cells[byte];
        }
        valid = set == stamps_used_bits(stamps, byte);
    }
    return valid;
}

static bool stamps_read_hidden(struct msy_cursor *cursor, struct msy_stamps *stamps)
{
    uint64_t next = 0; /* The least position and entry that may follow. */
    uint32_t visible = 0;
    for (uint32_t i = 0; i < stamps->hidden_count; i++) {
        uint64_t position = 0;
        uint64_t entry = 0;
        if (!msy_cursor_varint(cursor, &position) || !msy_cursor_varint(cursor, &entry) ||
            position > stamps->columns || entry >= stamps->count ||
            (position << 32 | entry) < next ||
            msy_bitmap_has(stamps->entries[entry].cells, (uint32_t)position)) {
            return false;
        }
        if (i == 0 || position != next >> 32) {
            visible = stamps->count - 1;
            while (!msy_bitmap_has(stamps->entries[visible].cells, (uint32_t)position)) {
                visible--;
            }
        }
        next = (position << 32 | entry) + 1;
        stamps->hidden[i] = (struct msy_hidden_cell){(uint32_t)entry, (uint32_t)position,
                                                     msy_prefixed_read(cursor)};
        /* A column shows its latest value, but the expiry time is the earliest. */
        if (cursor->failed || (position < stamps->columns && entry > visible)) {
            return false;
        }
    }
    return true;
}

static uint8_t stamps_flags(const struct msy_stamps *stamps)
{
    return stamps->hidden_count > 0 && stamps->hidden[0].position < stamps->columns
               ? MSY_STAMPS_CONFLICT
               : 0;
}

meshsync_status msy_stamps_parse(meshsync_bytes bytes, uint32_t columns, struct msy_arena *arena,
                                 struct msy_stamps *stamps)
{
    const size_t width = msy_stamps_bitmap_bytes(columns);
    struct msy_cursor cursor;
    uint8_t flags = 0;
    uint64_t count = 0;
    *stamps = (struct msy_stamps){.columns = columns};
    msy_cursor_init(&cursor, bytes);
    if (bytes.len > 0 &&
        (!msy_cursor_u8(&cursor, &flags) || !msy_cursor_be64(&cursor, &stamps->floor) ||
         !msy_cursor_varint(&cursor, &count) || stamps->floor == UINT64_MAX ||
         count >= MSY_STAMPS_MAX || count > bytes.len / (sizeof(struct msy_actor) + width))) {
        return MESHSYNC_E_TYPE;
    }
    if (!stamps_allocate(stamps, (uint32_t)count + 1, arena)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (bytes.len == 0) {
        for (size_t byte = 0; byte < width; byte++) {
            stamps->entries[0].cells[byte] = stamps_used_bits(stamps, byte);
        }
        return MESHSYNC_OK;
    }
    if (!stamps_read_entries(&cursor, stamps) || !msy_cursor_varint(&cursor, &count) ||
        count > msy_cursor_left(&cursor) / 3) {
        return MESHSYNC_E_TYPE;
    }
    stamps->hidden_count = (uint32_t)count;
    if (count > 0 &&
        (stamps->hidden = msy_arena_take(arena, (size_t)count * sizeof *stamps->hidden)) == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    return stamps_read_hidden(&cursor, stamps) && msy_cursor_left(&cursor) == 0 &&
                   flags == stamps_flags(stamps)
               ? MESHSYNC_OK
               : MESHSYNC_E_TYPE;
}

meshsync_status msy_stamps_write(const struct msy_stamps *stamps, struct msy_buf *out)
{
    const size_t width = msy_stamps_bitmap_bytes(stamps->columns);
    uint32_t count = 0;
    for (uint32_t i = 0; i < stamps->count; i++) {
        stamps->entries[i].number = count;
        count += !stamps->entries[i].omitted;
    }
    if (count > MSY_STAMPS_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    msy_buf_reset(out);
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, stamps_flags(stamps));
    (void)msy_buf_append_be64(out, stamps->floor);
    (void)msy_buf_append_varint(out, count - 1);
    for (uint32_t i = 0; i < stamps->count; i++) {
        const struct msy_stamp_entry *entry = &stamps->entries[i];
        if (entry->omitted) {
            continue;
        }
        if (i + 1 < stamps->count) {
            (void)msy_buf_append(out, entry->stamp.actor.id, sizeof entry->stamp.actor.id);
            (void)msy_buf_append_varint(out, entry->stamp.seq);
            (void)msy_buf_append_varint(out, entry->stamp.index);
            (void)msy_buf_append_varint(out, stamps->floor - entry->stamp.time);
        }
        (void)msy_buf_append(out, entry->cells, width);
    }
    (void)msy_buf_append_varint(out, stamps->hidden_count);
    for (uint32_t i = 0; i < stamps->hidden_count; i++) {
        const struct msy_hidden_cell *hidden = &stamps->hidden[i];
        (void)msy_buf_append_varint(out, hidden->position);
        (void)msy_buf_append_varint(out, stamps->entries[hidden->entry].number);
        (void)msy_buf_append_varint(out, hidden->bytes.len);
        (void)msy_buf_append(out, hidden->bytes.data, hidden->bytes.len);
    }
    return msy_buf_end(out, start);
}
