/* SPDX-License-Identifier: Apache-2.0 */
/* Converts arbitrary msgpack to the canonical form. A single pass writes each value in its shortest
 * encoding, in input order. When a map ends, its entries are sorted in place. */
#include "wire/msgpack_canonicalize.h"

#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/limits.h"

/* An entry of a map that is still being read. */
struct pack_entry {
    meshsync_bytes key; /* The key's text; set only when the map is sorted. */
    size_t key_at;      /* Offset of the key's text in the output. */
    size_t key_len;
    size_t start; /* Offset of the whole entry in the output. */
    size_t end;
};

struct pack_level {
    uint64_t left; /* Remaining values; for a map, keys and values. */
    size_t first;  /* Index of the map's first entry in pack.entries. */
    bool map;
};

struct pack {
    struct msy_cursor in;
    struct msy_buf *out;
    struct msy_buf moved;       /* Sorted entries, before they are copied back. */
    struct pack_entry *entries; /* Entries of all open maps; owned. */
    size_t entries_count, entries_cap;
    struct pack_level levels[MSY_MSGPACK_DEPTH_MAX];
    uint32_t depth;
    const char *fault; /* Why the input has no canonical form. */
};

static meshsync_status pack_fail(struct pack *pack, const char *fault)
{
    pack->fault = fault;
    return MESHSYNC_E_INVALID;
}

/* ---- Reading any encoding ---- */

/* For each format byte from 0xc0 to 0xdf: the type, and the width of the number or length that
 * follows. */
static const struct {
    uint8_t type;
    uint8_t width;
} pack_forms[32] = {
    {MSY_MP_NIL, 0},    {UINT8_MAX, 0},     {MSY_MP_BOOL, 0},   {MSY_MP_BOOL, 0},
    {MSY_MP_BIN, 1},    {MSY_MP_BIN, 2},    {MSY_MP_BIN, 4},    {MSY_MP_EXT, 1},
    {MSY_MP_EXT, 2},    {MSY_MP_EXT, 4},    {MSY_MP_FLOAT, 4},  {MSY_MP_FLOAT, 8},
    {MSY_MP_UINT, 1},   {MSY_MP_UINT, 2},   {MSY_MP_UINT, 4},   {MSY_MP_UINT, 8},
    {MSY_MP_NEGINT, 1}, {MSY_MP_NEGINT, 2}, {MSY_MP_NEGINT, 4}, {MSY_MP_NEGINT, 8},
    {MSY_MP_EXT, 0},    {MSY_MP_EXT, 0},    {MSY_MP_EXT, 0},    {MSY_MP_EXT, 0},
    {MSY_MP_EXT, 0},    {MSY_MP_STR, 1},    {MSY_MP_STR, 2},    {MSY_MP_STR, 4},
    {MSY_MP_ARRAY, 2},  {MSY_MP_ARRAY, 4},  {MSY_MP_MAP, 2},    {MSY_MP_MAP, 4},
};

/* Reads a format byte and the number or length that follows it. */
static bool pack_read_number(struct msy_cursor *in, struct msy_msgpack_head *head, size_t *width)
{
    uint8_t byte = 0;
    meshsync_bytes bytes = {NULL, 0};
    *width = 0;
    if (!msy_cursor_u8(in, &byte)) {
        return false;
    }
    if (byte < 0x80 || byte >= 0xe0) {
        head->type = byte < 0x80 ? MSY_MP_UINT : MSY_MP_NEGINT;
        head->number = byte;
        *width = 1;
        return true;
    }
    if (byte < 0xc0) {
        head->type = byte < 0x90 ? MSY_MP_MAP : byte < 0xa0 ? MSY_MP_ARRAY : MSY_MP_STR;
        head->number = byte & (byte < 0xa0 ? 0x0fu : 0x1fu);
        return true;
    }
    if (pack_forms[byte - 0xc0].type == UINT8_MAX) {
        return false;
    }
    head->type = (enum msy_msgpack_type)pack_forms[byte - 0xc0].type;
    *width = pack_forms[byte - 0xc0].width;
    head->number = byte == 0xc3 ? 1 : 0;
    if (byte >= 0xd4 && byte <= 0xd8) { /* EXT of 1, 2, 4, 8 or 16 bytes. */
        head->number = UINT64_C(1) << (byte - 0xd4);
    }
    if (*width > 0 && !msy_cursor_bytes(in, *width, &bytes)) {
        return false;
    }
    for (size_t i = 0; i < *width; i++) {
        head->number = head->number << 8 | bytes.data[i];
    }
    return true;
}

static bool pack_read(struct msy_cursor *in, struct msy_msgpack_head *head)
{
    size_t width = 0;
    uint8_t type = 0;
    memset(head, 0, sizeof *head);
    if (!pack_read_number(in, head, &width)) {
        return false;
    }
    if (head->type == MSY_MP_NEGINT && width > 0 && width < 8 &&
        head->number >> (width * 8 - 1) != 0) {
        head->number |= ~UINT64_C(0) << (width * 8);
    }
    if (head->type == MSY_MP_FLOAT && width == 4) {
        uint32_t bits = (uint32_t)head->number;
        float narrow = 0;
        memcpy(&narrow, &bits, sizeof narrow);
        double number = (double)narrow;
        memcpy(&head->number, &number, sizeof number);
    }
    if (head->type == MSY_MP_EXT) {
        if (!msy_cursor_u8(in, &type)) {
            return false;
        }
        head->ext_type = (int8_t)type;
    }
    if (head->type == MSY_MP_STR || head->type == MSY_MP_BIN || head->type == MSY_MP_EXT) {
        return head->number <= msy_cursor_left(in) &&
               (head->number == 0 || msy_cursor_bytes(in, (size_t)head->number, &head->data));
    }
    /* Each element takes at least one byte, so refuse a count that exceeds the remaining input. */
    return (head->type != MSY_MP_ARRAY && head->type != MSY_MP_MAP) ||
           head->number <= msy_cursor_left(in);
}

/* ---- Writing ---- */

static meshsync_status pack_write(struct pack *pack, const struct msy_msgpack_head *head)
{
    int64_t integer = 0;
    double number = 0;
    memcpy(&integer, &head->number, sizeof integer);
    memcpy(&number, &head->number, sizeof number);
    switch (head->type) {
    case MSY_MP_NIL: return msy_mp_put_nil(pack->out);
    case MSY_MP_BOOL: return msy_mp_put_bool(pack->out, head->number != 0);
    case MSY_MP_UINT: return msy_mp_put_uint(pack->out, head->number);
    case MSY_MP_NEGINT: return msy_mp_put_int(pack->out, integer);
    case MSY_MP_FLOAT: return msy_mp_put_float(pack->out, number);
    case MSY_MP_STR:
        return msy_utf8_valid(head->data)
                   ? msy_mp_put_str(pack->out, head->data)
                   : pack_fail(pack, "a str is not UTF-8; write bytes as bin");
    case MSY_MP_BIN: return msy_mp_put_bin(pack->out, head->data);
    case MSY_MP_EXT: return msy_mp_put_ext(pack->out, head->ext_type, head->data);
    case MSY_MP_ARRAY: return msy_mp_put_array(pack->out, (uint32_t)head->number);
    case MSY_MP_MAP: return msy_mp_put_map(pack->out, (uint32_t)head->number);
    }
    return MESHSYNC_E_INTERNAL;
}

/* ---- Maps ---- */

static struct pack_entry *pack_add_entry(struct pack *pack)
{
    if (pack->entries_count == pack->entries_cap) {
        size_t cap = pack->entries_cap == 0 ? 16 : pack->entries_cap * 2;
        struct pack_entry *grown =
            (struct pack_entry *)msy_resize(pack->out->alloc, pack->entries,
                                            pack->entries_cap * sizeof *grown, cap * sizeof *grown);
        if (grown == NULL) {
            return NULL;
        }
        pack->entries = grown;
        pack->entries_cap = cap;
    }
    pack->entries_count += 1;
    return &pack->entries[pack->entries_count - 1];
}

static meshsync_status pack_key(struct pack *pack)
{
    struct msy_msgpack_head head;
    struct pack_entry entry = {.start = pack->out->len};
    if (!pack_read(&pack->in, &head)) {
        return pack_fail(pack, "it is malformed");
    }
    if (head.type != MSY_MP_STR) {
        return pack_fail(pack, "a map key is not a str");
    }
    meshsync_status status = pack_write(pack, &head);
    struct pack_entry *added = status == MESHSYNC_OK ? pack_add_entry(pack) : NULL;
    if (added == NULL) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NO_MEMORY : status;
    }
    entry.key_len = head.data.len;
    entry.key_at = pack->out->len - entry.key_len;
    *added = entry;
    return MESHSYNC_OK;
}

static int pack_compare(const void *a, const void *b)
{
    return msy_bytes_compare(((const struct pack_entry *)a)->key,
                             ((const struct pack_entry *)b)->key);
}

/* Sorts the entries of the map that has just ended, and pops them from pack->entries. */
static meshsync_status pack_end_map(struct pack *pack, size_t first)
{
    size_t count = pack->entries_count - first;
    if (count == 0) {
        return MESHSYNC_OK;
    }
    struct pack_entry *entries = pack->entries + first;
    size_t start = entries[0].start;
    bool sorted = true;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < count; i++) {
        entries[i].end = i + 1 < count ? entries[i + 1].start : pack->out->len;
        entries[i].key = msy_bytes(pack->out->data + entries[i].key_at, entries[i].key_len);
        sorted = sorted && (i == 0 || pack_compare(&entries[i - 1], &entries[i]) < 0);
    }
    pack->entries_count = first;
    if (sorted) {
        return MESHSYNC_OK;
    }
    qsort(entries, count, sizeof *entries, pack_compare);
    msy_buf_reset(&pack->moved);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        if (i > 0 && pack_compare(&entries[i - 1], &entries[i]) == 0) {
            return pack_fail(pack, "duplicate map key");
        }
        status = msy_buf_append(&pack->moved, pack->out->data + entries[i].start,
                                entries[i].end - entries[i].start);
    }
    if (status == MESHSYNC_OK) {
        memcpy(pack->out->data + start, pack->moved.data, pack->moved.len);
    }
    return status;
}

/* ---- The value ---- */

static meshsync_status pack_begin(struct pack *pack, const struct msy_msgpack_head *head)
{
    bool map = head->type == MSY_MP_MAP;
    if (pack->depth == MSY_MSGPACK_DEPTH_MAX) {
        return pack_fail(pack, "it is nested more than 32 deep");
    }
    pack->levels[pack->depth] = (struct pack_level){
        .left = map ? head->number * 2 : head->number, .first = pack->entries_count, .map = map};
    pack->depth += 1;
    return MESHSYNC_OK;
}

static meshsync_status pack_one(struct pack *pack)
{
    struct msy_msgpack_head head;
    struct pack_level *level = pack->depth > 0 ? &pack->levels[pack->depth - 1] : NULL;
    meshsync_status status = MESHSYNC_OK;
    if (level != NULL && level->map) {
        status = pack_key(pack);
        level->left -= 1;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!pack_read(&pack->in, &head)) {
        status = pack_fail(pack, "it is malformed");
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = pack_write(pack, &head);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (level != NULL) {
        level->left -= 1;
    }
    if (head.type == MSY_MP_ARRAY || head.type == MSY_MP_MAP) {
        status = pack_begin(pack, &head);
    }
    while (status == MESHSYNC_OK && pack->depth > 0 && pack->levels[pack->depth - 1].left == 0) {
        pack->depth -= 1;
        if (pack->levels[pack->depth].map) {
            status = pack_end_map(pack, pack->levels[pack->depth].first);
        }
    }
    return status;
}

meshsync_status msy_msgpack_pack(meshsync_bytes bytes, struct msy_buf *out, meshsync_error *error)
{
    struct pack pack = {.out = out};
    meshsync_status status = MESHSYNC_OK;
    msy_cursor_init(&pack.in, bytes);
    msy_buf_init(&pack.moved, out->alloc, out->max);
    do {
        status = pack_one(&pack);
    } while (status == MESHSYNC_OK && pack.depth > 0);
    if (status == MESHSYNC_OK && msy_cursor_left(&pack.in) > 0) {
        status = pack_fail(&pack, "more bytes follow the value");
    }
    msy_buf_fini(&pack.moved);
    msy_free(out->alloc, pack.entries, pack.entries_cap * sizeof *pack.entries);
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "msgpack: %s",
                          pack.fault != NULL ? pack.fault : meshsync_strerror(status));
}
