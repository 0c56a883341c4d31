/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes the intents (requested writes) of a commit request, and their causal
 * contexts. */
#include "leaf/commit_request.h"

#include <string.h>

/* An intent starts with a type byte and a condition byte. The latter also has these flags. With
 * INTENT_HAS_ORIGIN, the intent ends with its ttl_origin (be64). */
enum { INTENT_HEAD_BYTES = 2 };
enum {
    INTENT_EXACT = 0x80,
    INTENT_ORIGIN_NOW = 0x40,
    INTENT_HAS_ORIGIN = 0x20,
    INTENT_FLAGS = 0xe0
};
enum { REQUEST_LEAD_BYTES = 2048 }; /* How far ahead a request is prefetched. */

void msy_request_init(struct msy_request *request, struct msy_alloc *alloc)
{
    memset(request, 0, sizeof *request);
    msy_buf_init(&request->bytes, alloc, MESHSYNC_TXN_BYTES_MAX);
}

void msy_request_fini(struct msy_request *request)
{
    msy_buf_fini(&request->bytes);
}

void msy_request_reset(struct msy_request *request)
{
    msy_buf_reset(&request->bytes);
    request->intents_count = 0;
    request->explicit_txn = false;
    request->mass = false;
    request->bulk = false;
    request->dry_run = false;
    request->removals = (meshsync_bytes){NULL, 0};
    request->meta = (meshsync_bytes){NULL, 0};
    request->checks = (meshsync_bytes){NULL, 0};
}

static inline uint8_t request_condition_byte(const struct msy_intent *intent)
{
    return (uint8_t)(intent->condition | (intent->exact ? INTENT_EXACT : 0) |
                     (intent->ttl_origin == MSY_ORIGIN_NOW     ? INTENT_ORIGIN_NOW
                      : intent->ttl_origin != MSY_ORIGIN_NEVER ? INTENT_HAS_ORIGIN
                                                               : 0));
}

meshsync_status msy_request_add(struct msy_request *request, const struct msy_intent *intent)
{
    enum { PARTS = 4 };
    const meshsync_bytes parts[PARTS] = {intent->collection, intent->path, intent->payload,
                                         intent->context};
    uint8_t varint[MSY_VARINT_BYTES_MAX];
    const uint8_t condition = request_condition_byte(intent);
    size_t len = INTENT_HEAD_BYTES + ((condition & INTENT_HAS_ORIGIN) != 0 ? 8 : 0);
#pragma GCC unroll 4
    for (size_t i = 0; i < PARTS; i++) {
        if (parts[i].len > request->bytes.max) {
            return MESHSYNC_E_LIMIT;
        }
        len += msy_put_varint(varint, parts[i].len) + parts[i].len;
    }
    const meshsync_status status = request->intents_count < MESHSYNC_TXN_OPS_MAX
                                       ? msy_buf_reserve(&request->bytes, len)
                                       : MESHSYNC_E_LIMIT;
    if (status != MESHSYNC_OK) {
        return status;
    }
    uint8_t *at = request->bytes.data + request->bytes.len;
    *at++ = (uint8_t)intent->type;
    *at++ = condition;
#pragma GCC unroll 4
    for (size_t i = 0; i < PARTS; i++) {
        at += msy_put_varint(at, parts[i].len);
        if (parts[i].len > 0) {
            memcpy(at, parts[i].data, parts[i].len);
            at += parts[i].len;
        }
    }
    if ((condition & INTENT_HAS_ORIGIN) != 0) {
        msy_put_be64(at, intent->ttl_origin);
    }
    request->bytes.len += len;
    request->intents_count += 1;
    return MESHSYNC_OK;
}

static inline bool request_read_part(struct msy_cursor *cursor, meshsync_bytes *part)
{
    uint64_t len = 0;
    if (cursor->at != cursor->end && *cursor->at < 0x80) {
        len = *cursor->at++;
    } else { /* The copy lets the caller's cursor stay in registers. */
        struct msy_cursor copy = *cursor;
        uint64_t long_len = 0;
        if (!msy_cursor_varint_long(&copy, &long_len)) {
            return false;
        }
        cursor->at = copy.at;
        len = long_len;
    }
    if (len > (uint64_t)(cursor->end - cursor->at)) {
        return false;
    }
    *part = (meshsync_bytes){cursor->at, (size_t)len};
    cursor->at += len;
    return true;
}

/* Another core usually wrote the request. */
__attribute__((always_inline)) static inline void request_prefetch(const uint8_t *at,
                                                                   const uint8_t *end)
{
    if (end - at > REQUEST_LEAD_BYTES) {
        __builtin_prefetch(at + REQUEST_LEAD_BYTES);
        __builtin_prefetch(at + REQUEST_LEAD_BYTES - 64);
    }
}

bool msy_request_next(const struct msy_request *request, size_t *at, struct msy_intent *intent)
{
    if (*at + INTENT_HEAD_BYTES > request->bytes.len) {
        return false;
    }
    const uint8_t *start = request->bytes.data + *at;
    struct msy_cursor cursor = {start + INTENT_HEAD_BYTES, request->bytes.data + request->bytes.len,
                                false};
    request_prefetch(start, cursor.end);
    intent->type = (enum msy_intent_type)start[0];
    intent->condition = (enum meshsync_condition_kind)(start[1] & ~INTENT_FLAGS);
    intent->exact = (start[1] & INTENT_EXACT) != 0;
    if (!request_read_part(&cursor, &intent->collection) ||
        !request_read_part(&cursor, &intent->path) ||
        !request_read_part(&cursor, &intent->payload) ||
        !request_read_part(&cursor, &intent->context)) {
        return false;
    }
    intent->ttl_origin = (start[1] & INTENT_ORIGIN_NOW) != 0 ? MSY_ORIGIN_NOW : MSY_ORIGIN_NEVER;
    if ((start[1] & INTENT_HAS_ORIGIN) != 0) {
        if (cursor.end - cursor.at < 8) {
            return false;
        }
        intent->ttl_origin = msy_get_be64(cursor.at);
        cursor.at += 8;
    }
    *at = (size_t)(cursor.at - request->bytes.data);
    return true;
}

void msy_request_skip_alike(const struct msy_request *request, size_t *at,
                            const struct msy_intent *intent)
{
    const uint8_t head[] = {(uint8_t)intent->type, request_condition_byte(intent),
                            (uint8_t)intent->collection.len};
    const meshsync_bytes name = intent->collection;
    const uint8_t *next = request->bytes.data + *at;
    const uint8_t *end = request->bytes.data + request->bytes.len;
    while (name.len < 0x80 && (head[1] & INTENT_HAS_ORIGIN) == 0 &&
           (size_t)(end - next) > sizeof head + name.len && next[0] == head[0] &&
           next[1] == head[1] && next[2] == head[2] &&
           msy_bytes_equal(msy_bytes(next + sizeof head, name.len), name)) {
        struct msy_cursor cursor = {next + sizeof head + name.len, end, false};
        meshsync_bytes path, payload, context;
        if (!request_read_part(&cursor, &path) || !request_read_part(&cursor, &payload) ||
            !request_read_part(&cursor, &context)) {
            break;
        }
        next = cursor.at;
        request_prefetch(next, end);
    }
    *at = (size_t)(next - request->bytes.data);
}

bool msy_exact_read(meshsync_bytes context, struct msy_exact *exact)
{
    uint64_t kind = 0;
    msy_cursor_init(&exact->dots, context);
    bool good =
        msy_cursor_varint(&exact->dots, &kind) && msy_cursor_varint(&exact->dots, &exact->read_lsn);
    exact->kind = (uint32_t)kind;
    return good;
}

bool msy_exact_dot(struct msy_exact *exact, uint64_t *lsn, uint32_t *index)
{
    uint64_t number = 0;
    if (msy_cursor_left(&exact->dots) == 0 || !msy_cursor_varint(&exact->dots, lsn) ||
        !msy_cursor_varint(&exact->dots, &number)) {
        return false;
    }
    *index = (uint32_t)number;
    return true;
}

bool msy_context_has(meshsync_bytes context, uint64_t lsn, uint32_t index)
{
    struct msy_cursor cursor;
    meshsync_bytes head;
    msy_cursor_init(&cursor, context);
    if (!msy_cursor_bytes(&cursor, MSY_CONTEXT_HEAD_BYTES, &head)) {
        return false;
    }
    while (msy_cursor_left(&cursor) > 0) {
        uint64_t dot_lsn = 0;
        uint64_t dot_index = 0;
        if (!msy_cursor_varint(&cursor, &dot_lsn) || !msy_cursor_varint(&cursor, &dot_index)) {
            return false;
        }
        if (dot_lsn == lsn && dot_index == index) {
            return true;
        }
    }
    return false;
}
