/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and validates a change from untrusted bytes. Every field is checked before it is used. */
#include <string.h>

#include "base/dynamic_array.h"
#include "base/error.h"
#include "base/path_encoding.h"
#include "wire/change.h"
#include "wire/change_slice.h"
#include "wire/counter_ranges.h"
#include "wire/msgpack_check.h"

enum { PARSE_SLICE_OPS = 4096 }; /* About half a millisecond. */

#define SEQ_MAX (UINT64_C(1) << 53)

void msy_change_init(struct msy_change *change, struct msy_alloc *alloc)
{
    memset(change, 0, sizeof *change);
    change->alloc = alloc;
}

void msy_change_fini(struct msy_change *change)
{
    msy_free(change->alloc, change->bounds, change->bounds_cap * sizeof *change->bounds);
    msy_free(change->alloc, change->collections,
             change->collections_cap * sizeof *change->collections);
    msy_free(change->alloc, change->refs, change->refs_cap * sizeof *change->refs);
    msy_free(change->alloc, change->ops, change->ops_cap * sizeof *change->ops);
    msy_free(change->alloc, change->kills, change->kills_cap * sizeof *change->kills);
    msy_change_init(change, change->alloc);
}

/* ---- Header ---- */

/* Parses the array [actor, seq, hash], where the hash has `hash_len` bytes. */
static bool parse_tip(struct msy_cursor *cursor, struct msy_tip *tip, size_t hash_len)
{
    uint32_t count = 0;
    memset(tip, 0, sizeof *tip);
    return msy_mp_array(cursor, &count) && count == 3 &&
           msy_mp_bin_copy(cursor, tip->actor.id, sizeof tip->actor.id) &&
           msy_mp_uint(cursor, &tip->seq) && tip->seq >= 1 && tip->seq <= SEQ_MAX &&
           msy_mp_bin_copy(cursor, tip->hash, hash_len);
}

static bool parse_heads(struct msy_cursor *cursor, struct msy_change_header *header)
{
    uint32_t count = 0;
    if (!msy_mp_array(cursor, &count) || count > MSY_CHANGE_HEADS_MAX) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!parse_tip(cursor, &header->heads[i], MSY_HEAD_HASH_BYTES)) {
            return false;
        }
        if (i > 0) {
            const struct msy_tip *before = &header->heads[i - 1];
            if (msy_head_compare(before, &header->heads[i]) >= 0) {
                return false;
            }
        }
    }
    header->heads_count = count;
    return true;
}

static bool parse_epoch(struct msy_cursor *cursor, struct msy_change_header *header)
{
    uint32_t count = 0;
    if (header->seq > 1) {
        return msy_mp_nil(cursor);
    }
    if (!msy_mp_array(cursor, &count) || count != 4 ||
        !msy_mp_bin_copy(cursor, header->device, sizeof header->device) ||
        !msy_mp_uint(cursor, &header->ordinal) ||
        !msy_mp_bin_copy(cursor, header->tag, sizeof header->tag)) {
        return false;
    }
    if (msy_mp_nil(cursor)) {
        return true;
    }
    header->has_predecessor = true;
    return parse_tip(cursor, &header->predecessor, MSY_CHANGE_HASH_BYTES);
}

static bool parse_meta(struct msy_cursor *cursor, struct msy_change_header *header)
{
    struct msy_cursor peek;
    struct msy_msgpack_head head;
    if (msy_mp_nil(cursor)) {
        return true;
    }
    peek = *cursor;
    return msy_mp_read(&peek, &head) && head.type == MSY_MP_MAP &&
           msy_mp_raw(cursor, &header->meta) && header->meta.len <= MSY_CHANGE_META_BYTES_MAX;
}

static bool parse_header(struct msy_cursor *cursor, struct msy_change_header *header)
{
    uint32_t control_heads = 0;
    uint64_t flags = 0;
    if (!msy_mp_bin_copy(cursor, header->space, sizeof header->space) ||
        !msy_mp_bin_copy(cursor, header->actor.id, sizeof header->actor.id) ||
        !msy_mp_uint(cursor, &header->seq) || header->seq < 1 || header->seq > SEQ_MAX) {
        return false;
    }
    if (header->seq == 1 ? !msy_mp_nil(cursor)
                         : !msy_mp_bin_copy(cursor, header->prev, sizeof header->prev)) {
        return false;
    }
    if (!msy_mp_uint(cursor, &header->hlc) || !parse_heads(cursor, header) ||
        !msy_mp_array(cursor, &control_heads) || control_heads != 0 ||
        !msy_mp_bin_copy(cursor, header->root, sizeof header->root) ||
        !msy_mp_uint(cursor, &flags) || flags > MSY_CHANGE_EXPLICIT) {
        return false;
    }
    header->flags = (uint32_t)flags;
    return parse_meta(cursor, header) && parse_epoch(cursor, header);
}

static void parse_header_clear(struct msy_change_header *header)
{
    /* Skip the large heads array: only the first heads_count entries are ever read. */
    memset(header, 0, offsetof(struct msy_change_header, heads));
    memset((uint8_t *)header + offsetof(struct msy_change_header, root), 0,
           sizeof *header - offsetof(struct msy_change_header, root));
}

meshsync_status msy_change_parse_header(meshsync_bytes bytes, struct msy_change_header *header,
                                        meshsync_bytes *header_bytes, const uint8_t **signature,
                                        meshsync_bytes *body_bytes)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t version = 0;
    meshsync_bytes signed_bytes;
    parse_header_clear(header);
    msy_cursor_init(&cursor, bytes);
    if (!msy_mp_array(&cursor, &count) || count < 1 || !msy_mp_uint(&cursor, &version)) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (version < MSY_CHANGE_VERSION || version > MSY_CHANGE_VERSION_MAX) {
        return version > MSY_CHANGE_VERSION ? MESHSYNC_E_UNSUPPORTED : MESHSYNC_E_PROTOCOL;
    }
    header->version = (uint32_t)version;
    if (count != MSY_CHANGE_HEADER_ELEMENTS || !parse_header(&cursor, header)) {
        return MESHSYNC_E_PROTOCOL;
    }
    *header_bytes = (meshsync_bytes){bytes.data, (size_t)(cursor.at - bytes.data)};
    if (!msy_mp_bin(&cursor, &signed_bytes) || signed_bytes.len != MSY_CHANGE_SIGNATURE_BYTES) {
        return MESHSYNC_E_PROTOCOL;
    }
    *signature = signed_bytes.data;
    *body_bytes = (meshsync_bytes){cursor.at, msy_cursor_left(&cursor)};
    return MESHSYNC_OK;
}

/* ---- Body ---- */

static meshsync_status parse_bounds(struct msy_change *change, struct msy_cursor *cursor)
{
    uint32_t count = 0;
    if (!msy_mp_array(cursor, &count) || count > MSY_CHANGE_OPS_MAX || count == 1) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (!msy_array_grow(change->alloc, &change->bounds, &change->bounds_cap, count,
                        sizeof *change->bounds)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < count; i++) {
        uint64_t bound = 0;
        if (!msy_mp_uint(cursor, &bound) || bound > MSY_CHANGE_OPS_MAX ||
            bound <= (i == 0 ? 0 : change->bounds[i - 1])) {
            return MESHSYNC_E_PROTOCOL;
        }
        change->bounds[i] = (uint32_t)bound;
    }
    change->bounds_count = count;
    return MESHSYNC_OK;
}

static meshsync_status parse_collections(struct msy_change *change, struct msy_cursor *cursor)
{
    uint32_t count = 0;
    if (!msy_mp_array(cursor, &count) || count < 1 || count > MSY_CHANGE_COLLECTIONS_MAX) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (!msy_array_grow(change->alloc, &change->collections, &change->collections_cap, count,
                        sizeof *change->collections)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < count; i++) {
        meshsync_bytes name;
        if (!msy_mp_str(cursor, &name) || name.len > MESHSYNC_NAME_BYTES_MAX ||
            (name.len > 0 && memchr(name.data, 0, name.len) != NULL)) {
            return MESHSYNC_E_PROTOCOL;
        }
        for (uint32_t k = 0; k < i; k++) {
            if (msy_bytes_equal(change->collections[k], name)) {
                return MESHSYNC_E_PROTOCOL;
            }
        }
        change->collections[i] = name;
    }
    change->collections_count = count;
    return MESHSYNC_OK;
}

static meshsync_status parse_refs(struct msy_change *change, struct msy_cursor *cursor)
{
    uint32_t count = 0;
    if (!msy_mp_array(cursor, &count) || count > MSY_CHANGE_REFS_MAX) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (!msy_array_grow(change->alloc, &change->refs, &change->refs_cap, count,
                        sizeof *change->refs)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct msy_ref *ref = &change->refs[i];
        uint32_t parts = 0;
        if (!msy_mp_array(cursor, &parts) || parts != 3 ||
            !msy_mp_bin_copy(cursor, ref->actor.id, sizeof ref->actor.id) ||
            !msy_mp_uint(cursor, &ref->seq) || ref->seq < 1 || ref->seq > SEQ_MAX ||
            !msy_mp_uint(cursor, &ref->hash_prefix)) {
            return MESHSYNC_E_PROTOCOL;
        }
    }
    change->refs_count = count;
    return MESHSYNC_OK;
}

/* Checks the payload of a RESET or CLEAR op, which is a list of rows sorted by actor. Each row
 * holds an actor id followed by integers. `numbers` is the count of integers per row. */
static bool parse_actor_rows(meshsync_bytes payload, uint32_t numbers)
{
    struct msy_cursor cursor;
    struct msy_actor before;
    uint32_t count = 0;
    msy_cursor_init(&cursor, payload);
    if (!msy_mp_array(&cursor, &count)) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct msy_actor actor;
        uint32_t parts = 0;
        if (!msy_mp_array(&cursor, &parts) || parts != 1 + numbers ||
            !msy_mp_bin_copy(&cursor, actor.id, sizeof actor.id) ||
            (i > 0 && msy_actor_compare(&before, &actor) >= 0)) {
            return false;
        }
        for (uint32_t k = 0; k < numbers; k++) {
            uint64_t number = 0;
            if (!msy_mp_uint(&cursor, &number) || (k == 0 && (number < 1 || number > SEQ_MAX))) {
                return false;
            }
        }
        before = actor;
    }
    return msy_cursor_left(&cursor) == 0;
}

bool msy_change_payload_fits(uint32_t kind, meshsync_bytes payload)
{
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    msy_cursor_init(&cursor, payload);
    if (payload.len > MESHSYNC_VALUE_BYTES_MAX + 16 || !msy_mp_read(&cursor, &head)) {
        return false;
    }
    switch (kind) {
    case MSY_OP_ERASE:
    case MSY_OP_MEMBER:
    case MSY_OP_MARKER: return head.type == MSY_MP_NIL;
    case MSY_OP_ADD:
        return head.type == MSY_MP_NEGINT || (head.type == MSY_MP_UINT && head.number <= INT64_MAX);
    case MSY_OP_RESET:
        return msy_ranges_listed(kind, payload) ? msy_ranges_valid(payload)
                                                : parse_actor_rows(payload, 3);
    case MSY_OP_CLEAR: return parse_actor_rows(payload, 1);
    default: return true;
    }
}

static meshsync_status parse_kills(struct msy_change *change, struct msy_cursor *cursor,
                                   uint32_t op_index, struct msy_op *op)
{
    uint32_t count = 0;
    if (!msy_mp_array(cursor, &count) || count % 2 != 0 ||
        change->kills_count + count / 2 > MSY_CHANGE_KILLS_MAX) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (!msy_array_grow(change->alloc, &change->kills, &change->kills_cap,
                        change->kills_count + count / 2, sizeof *change->kills)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    op->kills_first = change->kills_count;
    op->kills_count = count / 2;
    for (uint32_t i = 0; i < count / 2; i++) {
        uint64_t ref = 0;
        uint64_t index = 0;
        if (!msy_mp_uint(cursor, &ref) || !msy_mp_uint(cursor, &index) ||
            ref > change->refs_count || index >= MSY_CHANGE_OPS_MAX ||
            (ref == 0 && index >= op_index)) {
            return MESHSYNC_E_PROTOCOL;
        }
        change->kills[change->kills_count] =
            (struct msy_kill){.ref = (uint32_t)ref, .index = (uint32_t)index};
        change->kills_count += 1;
    }
    return MESHSYNC_OK;
}

static bool parse_collection(const struct msy_change *change, struct msy_cursor *cursor,
                             struct msy_op *op, uint32_t *collections_seen)
{
    uint64_t collection = 0;
    if (!msy_mp_uint(cursor, &collection) || collection >= change->collections_count ||
        collection > *collections_seen) {
        return false;
    }
    op->collection = (uint32_t)collection;
    if (op->collection == *collections_seen) {
        *collections_seen += 1; /* Collections are listed in the order of first use. */
    }
    return true;
}

/* True if the op may be dropped or redacted. Control records must stay intact, because all nodes
 * must evaluate permissions from the same records. */
static bool parse_may_trim(const struct msy_change *change, const struct msy_op *op)
{
    return change->collections[op->collection].len > 0;
}

static bool parse_dropped(const struct msy_change *change, struct msy_cursor *cursor,
                          struct msy_op *op, uint32_t *collections_seen)
{
    static const uint8_t nil[1] = {0xc0};
    op->form = MSY_OP_DROPPED;
    op->kind = MSY_OP_ERASE;
    op->path = msy_bytes(nil, 0);
    op->payload = msy_bytes(nil, sizeof nil);
    op->kills_first = change->kills_count;
    op->kills_count = 0;
    return parse_collection(change, cursor, op, collections_seen) && parse_may_trim(change, op);
}

/* Parses an op's two salts. A redacted op has the path salt and the payload hash instead. */
static bool parse_salts(const struct msy_change *change, struct msy_cursor *cursor,
                        struct msy_op *op)
{
    meshsync_bytes salts;
    if (!msy_mp_bin(cursor, &salts)) {
        return false;
    }
    op->salts_at = (uint32_t)(salts.data - change->bytes.data);
    if (salts.len == MSY_SALT_BYTES + MSY_CHANGE_HASH_BYTES) {
        op->form = MSY_OP_REDACTED;
        return op->kind == MSY_OP_ERASE && parse_may_trim(change, op);
    }
    return salts.len == 2 * MSY_SALT_BYTES;
}

/* Parses an op up to its kill references, if it stores a value at a short path. Nearly all ops do.
 * For any other op, including a malformed one, returns false without moving the cursor. */
static inline bool parse_plain_put(struct msy_cursor *cursor, struct msy_op *op,
                                   uint32_t collections_seen)
{
    enum { HEAD_BYTES = 5, BIN8 = 0xc4 };
    const uint8_t *at = cursor->at;
    const size_t left = msy_cursor_left(cursor);
    if (left < HEAD_BYTES || at[0] != (0x90 | MSY_OP_ELEMENTS) || at[1] > 0x7f ||
        at[1] >= collections_seen || at[2] != MSY_OP_VALUE || at[3] != BIN8 ||
        left < (size_t)HEAD_BYTES + at[4] + 2) {
        return false;
    }
    op->collection = at[1];
    op->kind = MSY_OP_VALUE;
    op->path = msy_bytes(at + HEAD_BYTES, at[4]);
    at += HEAD_BYTES + at[4];
    op->payload = msy_bytes(at, 2 + (size_t)at[1]);
    if (at[0] != BIN8 || op->payload.len > (size_t)(cursor->end - at)) {
        struct msy_cursor rest = {at, cursor->end, false};
        if (!msy_mp_raw(&rest, &op->payload) || op->payload.len > MESHSYNC_VALUE_BYTES_MAX) {
            return false;
        }
    }
    if (!msy_path_valid(op->path)) {
        return false;
    }
    cursor->at = at + op->payload.len;
    return true;
}

/* Parses the op at the cursor into `op`. `index` is the op's index in the change. */
static meshsync_status parse_op(struct msy_change *change, struct msy_cursor *cursor,
                                uint32_t index, struct msy_op *op, uint32_t *collections_seen)
{
    const bool salted = change->secret == NULL;
    uint32_t parts = 0;
    uint64_t kind = 0;
    op->at = (uint32_t)(cursor->at - change->bytes.data);
    op->salts_at = 0;
    op->form = MSY_OP_INTACT;
    if (!salted && parse_plain_put(cursor, op, *collections_seen)) {
        if (cursor->at == cursor->end || *cursor->at != 0x90) {
            return parse_kills(change, cursor, index, op);
        }
        cursor->at += 1; /* The empty list. */
        op->kills_first = change->kills_count;
        op->kills_count = 0;
        return MESHSYNC_OK;
    }
    if (change->form == MSY_FORM_PARTIAL && msy_change_at_dropped(cursor)) {
        return parse_dropped(change, cursor, op, collections_seen) ? MESHSYNC_OK
                                                                   : MESHSYNC_E_PROTOCOL;
    }
    if (!msy_mp_array(cursor, &parts) ||
        parts != (salted ? MSY_OP_ELEMENTS + 1 : MSY_OP_ELEMENTS) ||
        !parse_collection(change, cursor, op, collections_seen) || !msy_mp_uint(cursor, &kind) ||
        kind > UINT32_MAX || !msy_mp_bin(cursor, &op->path) || !msy_path_valid(op->path) ||
        !msy_mp_raw(cursor, &op->payload) ||
        !msy_change_payload_fits((uint32_t)kind, op->payload)) {
        return MESHSYNC_E_PROTOCOL;
    }
    op->kind = (uint32_t)kind;
    meshsync_status status = parse_kills(change, cursor, index, op);
    return status == MESHSYNC_OK && salted && !parse_salts(change, cursor, op) ? MESHSYNC_E_PROTOCOL
                                                                               : status;
}

/* Parses up to `most` further ops. Returns E_BUSY if more remain. */
static meshsync_status parse_ops(struct msy_change *change, struct msy_parsing *at, uint32_t most)
{
    const uint32_t end = at->count - at->next > most ? at->next + most : at->count;
    for (uint32_t i = at->next; i < end; i++) {
        meshsync_status status =
            parse_op(change, &at->cursor, i, &change->ops[i], &at->collections_seen);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    at->next = end;
    if (end < at->count) {
        return MESHSYNC_E_BUSY;
    }
    change->ops_count = end;
    bool whole = at->collections_seen == change->collections_count &&
                 (change->bounds_count == 0 || change->bounds[change->bounds_count - 1] == end);
    return whole && msy_cursor_left(&at->cursor) == 0 ? MESHSYNC_OK : MESHSYNC_E_PROTOCOL;
}

/* Parses the part of the body before the ops. */
static meshsync_status parse_tables(struct msy_change *change, struct msy_cursor *cursor)
{
    struct msy_body_head head;
    msy_cursor_init(cursor, change->body_bytes);
    if (!msy_change_read_head(cursor, &head) ||
        (head.form == MSY_FORM_FULL && change->bytes.len > MSY_CHANGE_FULL_BYTES_MAX)) {
        return MESHSYNC_E_PROTOCOL;
    }
    change->form = head.form;
    change->secret = head.secret.len > 0 ? head.secret.data : NULL;
    change->subtrees = head.subtrees;
    meshsync_status status = parse_bounds(change, cursor);
    if (status == MESHSYNC_OK) {
        status = parse_collections(change, cursor);
    }
    return status == MESHSYNC_OK ? parse_refs(change, cursor) : status;
}

static meshsync_status parse_body(struct msy_change *change, struct msy_parsing *at, uint32_t most)
{
    const meshsync_status status = parse_tables(change, &at->cursor);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!msy_mp_array(&at->cursor, &at->count) || at->count < 1 || at->count > MSY_CHANGE_OPS_MAX) {
        return MESHSYNC_E_PROTOCOL;
    }
    return msy_array_grow(change->alloc, &change->ops, &change->ops_cap, at->count,
                          sizeof *change->ops)
               ? parse_ops(change, at, most)
               : MESHSYNC_E_NO_MEMORY;
}

static meshsync_status parse_begin(struct msy_change *change, meshsync_bytes bytes,
                                   struct msy_parsing *at, uint32_t most, meshsync_error *error)
{
    change->bytes = bytes;
    change->ops_count = 0;
    change->kills_count = 0;
    if (bytes.len > MSY_CHANGE_BYTES_MAX) {
        return msy_fail(error, MESHSYNC_E_PROTOCOL, "a change of %zu bytes exceeds the limit",
                        bytes.len);
    }
    meshsync_status status = msy_change_parse_header(bytes, &change->header, &change->header_bytes,
                                                     &change->signature, &change->body_bytes);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the change's header is malformed or too new");
    }
    status = parse_body(change, at, most);
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "the change's body is malformed");
}

meshsync_status msy_change_parse(struct msy_change *change, meshsync_bytes bytes,
                                 meshsync_error *error)
{
    struct msy_parsing at = {.next = 0};
    return parse_begin(change, bytes, &at, MSY_CHANGE_OPS_MAX, error);
}

meshsync_status msy_change_parse_slice(struct msy_change *change, meshsync_bytes bytes,
                                       struct msy_parsing *at)
{
    const meshsync_status status = at->next == 0
                                       ? parse_begin(change, bytes, at, PARSE_SLICE_OPS, NULL)
                                       : parse_ops(change, at, PARSE_SLICE_OPS);
    if (status != MESHSYNC_E_BUSY) {
        *at = (struct msy_parsing){.next = 0};
    }
    return status;
}

meshsync_status msy_change_parse_some(struct msy_change *change, meshsync_bytes bytes,
                                      const struct msy_op_place *places, uint32_t count)
{
    struct msy_cursor cursor;
    change->bytes = bytes;
    change->ops_count = 0;
    change->kills_count = 0;
    meshsync_status status = msy_change_parse_header(bytes, &change->header, &change->header_bytes,
                                                     &change->signature, &change->body_bytes);
    if (status == MESHSYNC_OK) {
        status = parse_tables(change, &cursor);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!msy_array_grow(change->alloc, &change->ops, &change->ops_cap, count,
                        sizeof *change->ops)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        uint32_t seen = change->collections_count;
        if (places[i].at >= bytes.len) {
            return MESHSYNC_E_PROTOCOL;
        }
        const meshsync_bytes rest = {bytes.data + places[i].at, bytes.len - places[i].at};
        msy_cursor_init(&cursor, rest);
        status = parse_op(change, &cursor, places[i].index, &change->ops[i], &seen);
        change->ops_count = i + 1;
    }
    return status;
}

/* Skips one op and gets its path, if the op has a short payload and supersedes no other op. For any
 * other op, returns false without moving the cursor. */
static bool pick_fast(struct msy_cursor *cursor, meshsync_bytes *path)
{
    enum { HEAD_BYTES = 5, TAIL_BYTES = 3 };
    const uint8_t *at = cursor->at;
    const size_t left = (size_t)(cursor->end - at);
    if (left < HEAD_BYTES || at[0] != (0x90 | MSY_OP_ELEMENTS) || at[1] > 0x7f || at[2] > 0x7f ||
        at[3] != 0xc4 || left < (size_t)HEAD_BYTES + at[4] + TAIL_BYTES) {
        return false;
    }
    *path = msy_bytes(at + HEAD_BYTES, at[4]);
    const uint8_t *payload = at + HEAD_BYTES + at[4];
    const size_t payload_len = payload[0] == 0xc4                         ? 2 + (size_t)payload[1]
                               : payload[0] == 0xc0 || payload[0] <= 0x7f ? 1
                               : (payload[0] & 0xe0) == 0xa0 ? 1 + (size_t)(payload[0] & 0x1f)
                                                             : 0;
    if (payload_len == 0 || (size_t)(cursor->end - payload) <= payload_len ||
        payload[payload_len] != 0x90) {
        return false;
    }
    cursor->at = payload + payload_len + 1;
    return true;
}

static bool pick_any(struct msy_cursor *cursor, meshsync_bytes *path)
{
    uint32_t parts = 0;
    uint64_t number = 0;
    meshsync_bytes raw;
    if (msy_change_at_dropped(cursor)) {
        *path = msy_bytes(NULL, 0);
        return msy_mp_uint(cursor, &number);
    }
    return msy_mp_array(cursor, &parts) && msy_mp_uint(cursor, &number) &&
           msy_mp_uint(cursor, &number) && msy_mp_bin(cursor, path) && msy_mp_raw(cursor, &raw) &&
           msy_mp_raw(cursor, &raw) && (parts == MSY_OP_ELEMENTS || msy_mp_raw(cursor, &raw));
}

meshsync_status msy_change_pick(struct msy_change *change, meshsync_bytes bytes,
                                msy_change_wants_fn wants, const void *user, struct msy_buf *places)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    change->bytes = bytes;
    meshsync_status status = msy_change_parse_header(bytes, &change->header, &change->header_bytes,
                                                     &change->signature, &change->body_bytes);
    if (status == MESHSYNC_OK) {
        status = parse_tables(change, &cursor);
    }
    if (status == MESHSYNC_OK && !msy_mp_array(&cursor, &count)) {
        status = MESHSYNC_E_PROTOCOL;
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const struct msy_op_place place = {.index = i, .at = (uint32_t)(cursor.at - bytes.data)};
        meshsync_bytes path;
        if (!pick_fast(&cursor, &path) && !pick_any(&cursor, &path)) {
            return MESHSYNC_E_PROTOCOL;
        }
        if (path.len > 0 && wants(user, path)) {
            status = msy_buf_append(places, &place, sizeof place);
        }
    }
    return status;
}
