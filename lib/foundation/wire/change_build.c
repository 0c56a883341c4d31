/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a change. Each op is encoded as it is added, and the tables, header and signature are
 * written at the end. */
#include <string.h>

#include "base/dynamic_array.h"
#include "base/error.h"
#include "wire/change_ahead.h"
#include "wire/msgpack_check.h"

enum { BODY_ELEMENTS = 6, OP_ELEMENTS = 5, HEADER_BYTES_MAX = 16384 };

void msy_builder_init(struct msy_change_builder *builder, struct msy_alloc *alloc)
{
    memset(builder, 0, sizeof *builder);
    builder->alloc = alloc;
    msy_buf_init(&builder->ops, alloc, MSY_CHANGE_FULL_BYTES_MAX);
    msy_buf_init(&builder->out, alloc, MSY_CHANGE_FULL_BYTES_MAX);
    msy_buf_init(&builder->kills, alloc, (size_t)MSY_CHANGE_KILLS_MAX * 8);
}

void msy_builder_fini(struct msy_change_builder *builder)
{
    msy_ahead_free(builder);
    msy_buf_fini(&builder->ops);
    msy_buf_fini(&builder->out);
    msy_buf_fini(&builder->kills);
    msy_free(builder->alloc, builder->refs, builder->refs_cap * sizeof *builder->refs);
    msy_free(builder->alloc, builder->ref_slots,
             builder->ref_slots_cap * sizeof *builder->ref_slots);
    msy_free(builder->alloc, builder->collections,
             builder->collections_cap * sizeof *builder->collections);
    msy_free(builder->alloc, builder->bounds, builder->bounds_cap * sizeof *builder->bounds);
    memset(builder, 0, sizeof *builder);
}

void msy_builder_reset(struct msy_change_builder *builder)
{
    msy_ahead_free(builder);
    msy_buf_reset(&builder->ops);
    msy_buf_reset(&builder->out);
    msy_buf_reset(&builder->kills);
    if (builder->refs_count > 0) {
        memset(builder->ref_slots, 0, builder->ref_slots_cap * sizeof *builder->ref_slots);
    }
    builder->refs_count = 0;
    builder->collections_count = 0;
    builder->bounds_count = 0;
    builder->ops_count = 0;
    builder->kills_count = 0;
    builder->failed = MESHSYNC_OK;
}

static void builder_failed(struct msy_change_builder *builder, meshsync_status status)
{
    if (builder->failed == MESHSYNC_OK) {
        builder->failed = status;
    }
}

/* Grows one of the builder's arrays to hold another item. */
static bool builder_reserve(struct msy_change_builder *builder, void *array, uint32_t *cap,
                            uint32_t count, size_t item_bytes)
{
    if (!msy_array_grow(builder->alloc, array, cap, count + 1, item_bytes)) {
        builder_failed(builder, MESHSYNC_E_NO_MEMORY);
        return false;
    }
    return true;
}

/* ---- Table of the changes that contain superseded ops ---- */

static uint32_t ref_slot(const struct msy_change_builder *builder, const struct msy_ref *ref)
{
    /* This hash is used only for lookups in the builder's table, so any mix of the fields is good
     * enough. */
    uint64_t mixed = (ref->hash_prefix ^ (ref->seq * UINT64_C(0x9e3779b97f4a7c15))) *
                     UINT64_C(0xd6e8feb86659fd93);
    return (uint32_t)(mixed >> 32) & (builder->ref_slots_cap - 1);
}

static bool ref_same(const struct msy_ref *a, const struct msy_ref *b)
{
    return a->seq == b->seq && a->hash_prefix == b->hash_prefix &&
           msy_actor_equal(&a->actor, &b->actor);
}

static void ref_link(struct msy_change_builder *builder, uint32_t number)
{
    uint32_t at = ref_slot(builder, &builder->refs[number - 1]);
    while (builder->ref_slots[at] != 0) {
        at = (at + 1) & (builder->ref_slots_cap - 1);
    }
    builder->ref_slots[at] = number;
}

static bool ref_grow_slots(struct msy_change_builder *builder)
{
    if ((builder->refs_count + 1) * 2 <= builder->ref_slots_cap) {
        return true;
    }
    uint32_t cap = builder->ref_slots_cap == 0 ? 64 : builder->ref_slots_cap * 2;
    uint32_t *slots = (uint32_t *)msy_new_array(builder->alloc, cap, sizeof *slots);
    if (slots == NULL) {
        builder_failed(builder, MESHSYNC_E_NO_MEMORY);
        return false;
    }
    msy_free(builder->alloc, builder->ref_slots,
             builder->ref_slots_cap * sizeof *builder->ref_slots);
    builder->ref_slots = slots;
    builder->ref_slots_cap = cap;
    for (uint32_t i = 1; i <= builder->refs_count; i++) {
        ref_link(builder, i);
    }
    return true;
}

/* Looks up a referenced change in builder->refs, adding it if necessary. Returns its 1-based
 * number, or 0 on failure. */
static uint32_t ref_number(struct msy_change_builder *builder, const struct msy_ref *ref)
{
    if (!ref_grow_slots(builder)) {
        return 0;
    }
    for (uint32_t at = ref_slot(builder, ref); builder->ref_slots[at] != 0;
         at = (at + 1) & (builder->ref_slots_cap - 1)) {
        if (ref_same(&builder->refs[builder->ref_slots[at] - 1], ref)) {
            return builder->ref_slots[at];
        }
    }
    if (builder->refs_count >= MSY_CHANGE_REFS_MAX) {
        builder_failed(builder, MESHSYNC_E_LIMIT);
        return 0;
    }
    if (!builder_reserve(builder, &builder->refs, &builder->refs_cap, builder->refs_count,
                         sizeof *builder->refs)) {
        return 0;
    }
    builder->refs[builder->refs_count] = *ref;
    builder->refs_count += 1;
    ref_link(builder, builder->refs_count);
    return builder->refs_count;
}

/* ---- Ops ---- */

static void builder_kill_pair(struct msy_change_builder *builder, uint32_t ref, uint32_t index)
{
    if (builder->kills_count >= MSY_CHANGE_KILLS_MAX) {
        builder_failed(builder, MESHSYNC_E_LIMIT);
        return;
    }
    meshsync_status status = msy_buf_append_be32(&builder->kills, ref);
    if (status == MESHSYNC_OK) {
        status = msy_buf_append_be32(&builder->kills, index);
    }
    if (status != MESHSYNC_OK) {
        builder_failed(builder, status);
    }
    builder->kills_count += 1;
}

void msy_builder_kill(struct msy_change_builder *builder, const struct msy_ref *ref, uint32_t index)
{
    uint32_t number = ref_number(builder, ref);
    if (number != 0) {
        builder_kill_pair(builder, number, index);
    }
}

void msy_builder_kill_own(struct msy_change_builder *builder, uint32_t index)
{
    builder_kill_pair(builder, 0, index);
}

static uint32_t builder_collection(struct msy_change_builder *builder, meshsync_bytes name)
{
    for (uint32_t i = 0; i < builder->collections_count; i++) {
        if (strlen(builder->collections[i]) == name.len &&
            (name.len == 0 || memcmp(builder->collections[i], name.data, name.len) == 0)) {
            return i;
        }
    }
    if (builder->collections_count >= MSY_CHANGE_COLLECTIONS_MAX ||
        name.len > MESHSYNC_NAME_BYTES_MAX) {
        builder_failed(builder, MESHSYNC_E_LIMIT);
        return 0;
    }
    if (builder->collections_count > 0 && builder->collections_count == builder->collections_cap) {
        msy_ahead_end(builder->ahead);
    }
    if (!builder_reserve(builder, &builder->collections, &builder->collections_cap,
                         builder->collections_count, sizeof *builder->collections)) {
        return 0;
    }
    char *slot = builder->collections[builder->collections_count];
    memset(slot, 0, sizeof *builder->collections);
    if (name.len > 0) {
        memcpy(slot, name.data, name.len);
    }
    builder->collections_count += 1;
    return builder->collections_count - 1;
}

/* Adds the op that was just encoded to the draft, with the pending kill references. */
static void builder_draft_op(struct msy_change_builder *builder, const struct msy_op *op)
{
    enum { OFFER_OPS = 4 * MSY_CHUNK_OPS }; /* Each offer may cost a system call. */
    struct msy_ahead *ahead = builder->ahead;
    const struct msy_change *draft = &ahead->draft;
    if (ahead->ended || ahead->ops_count == draft->ops_count ||
        op->kills_count > draft->ops_count - ahead->kills_count) {
        ahead->ended = true;
        return;
    }
    if (ahead->collections[op->collection].data == NULL) {
        ahead->collections[op->collection] = msy_key_name(builder->collections[op->collection]);
    }
    /* Copying the whole struct would wait for all earlier stores, which often miss the cache. */
    draft->ops[ahead->ops_count++] = (struct msy_op){.collection = op->collection,
                                                     .kind = op->kind,
                                                     .path = {op->path.data, op->path.len},
                                                     .payload = {op->payload.data, op->payload.len},
                                                     .kills_first = ahead->kills_count,
                                                     .kills_count = op->kills_count};
    for (size_t k = 0; k < op->kills_count; k++) {
        const uint8_t *pair = builder->kills.data + k * 8;
        const uint32_t ref = msy_get_be32(pair);
        const uint32_t at = ahead->kills_count++;
        if (ref != 0) { /* The builder's table moves as it grows. */
            draft->refs[at] = builder->refs[ref - 1];
        }
        draft->kills[at] = (struct msy_kill){ref != 0 ? at + 1 : 0, msy_get_be32(pair + 4)};
    }
    if (ahead->ops_count % OFFER_OPS == 0 || ahead->ops_count == draft->ops_count) {
        msy_job_offer(ahead->hashing.hasher->helper, &ahead->job, ahead->ops_count / MSY_CHUNK_OPS);
    }
}

/* Appends an op without its kill references. */
static void builder_pack_content(struct msy_buf *out, const struct msy_op *op, bool fits)
{
    if (fits && (op->collection | op->kind) < 0x80 && op->path.len > 0 &&
        op->path.len <= UINT8_MAX && op->payload.len > 0) {
        uint8_t *at = out->data + out->len; /* Nearly every op has this head. */
        *at++ = 0x90 | OP_ELEMENTS;
        *at++ = (uint8_t)op->collection;
        *at++ = (uint8_t)op->kind;
        *at++ = 0xc4;
        *at++ = (uint8_t)op->path.len;
        out->len = (size_t)(at - out->data) + op->path.len + op->payload.len;
        memcpy(at, op->path.data, op->path.len);
        memcpy(at + op->path.len, op->payload.data, op->payload.len);
        return;
    }
    (void)msy_mp_put_array(out, OP_ELEMENTS);
    (void)msy_mp_put_uint(out, op->collection);
    (void)msy_mp_put_uint(out, op->kind);
    (void)msy_mp_put_bin(out, op->path);
    (void)msy_buf_append(out, op->payload.data, op->payload.len);
}

static meshsync_status builder_pack_op(struct msy_change_builder *builder, uint32_t collection,
                                       uint32_t kind, meshsync_bytes path, meshsync_bytes payload)
{
    enum { NUMBER_BYTES_MAX = 5 }; /* Of a 32-bit integer or length in msgpack. */
    struct msy_buf *out = &builder->ops;
    const uint32_t numbers = (uint32_t)(builder->kills.len / 4);
    struct msy_op op = {.collection = collection,
                        .kind = kind,
                        .path = path,
                        .payload = payload,
                        .kills_count = numbers / 2};
    const bool fits = out->cap - out->len >=
                      path.len + payload.len + (size_t)(OP_ELEMENTS + numbers) * NUMBER_BYTES_MAX;
    if (!fits) {
        msy_ahead_end(builder->ahead);
    }
    const size_t start = msy_buf_begin(out);
    builder_pack_content(out, &op, fits);
    if (fits && builder->ahead != NULL) {
        op.payload.data = out->data + out->len - payload.len;
        op.path.data = op.payload.data - path.len;
        builder_draft_op(builder, &op);
    }
    (void)msy_mp_put_array(out, numbers);
    for (uint32_t i = 0; i < numbers; i++) {
        (void)msy_mp_put_uint(out, msy_get_be32(builder->kills.data + (size_t)i * 4));
    }
    return msy_buf_end(out, start);
}

meshsync_status msy_builder_op(struct msy_change_builder *builder, meshsync_bytes collection,
                               uint32_t kind, meshsync_bytes path, meshsync_bytes payload,
                               uint32_t *index)
{
    uint32_t number = builder_collection(builder, collection);
    *index = builder->ops_count;
    if (builder->ops_count >= MSY_CHANGE_OPS_MAX) {
        builder_failed(builder, MESHSYNC_E_LIMIT);
    }
    if (builder->failed == MESHSYNC_OK) {
        builder_failed(builder, builder_pack_op(builder, number, kind, path, payload));
    }
    msy_buf_reset(&builder->kills);
    builder->ops_count += builder->failed == MESHSYNC_OK ? 1 : 0;
    return builder->failed;
}

void msy_builder_bound(struct msy_change_builder *builder)
{
    if (builder->bounds_count > 0 &&
        builder->bounds[builder->bounds_count - 1] == builder->ops_count) {
        return;
    }
    if (builder_reserve(builder, &builder->bounds, &builder->bounds_cap, builder->bounds_count,
                        sizeof *builder->bounds)) {
        builder->bounds[builder->bounds_count] = builder->ops_count;
        builder->bounds_count += 1;
    }
}

/* ---- The finished change ---- */

/* These helpers ignore append errors, which msy_buf_end() reports afterwards. */

static void put_hash(struct msy_buf *out, const uint8_t *hash, size_t len)
{
    (void)msy_mp_put_bin(out, (meshsync_bytes){hash, len});
}

static void put_tip(struct msy_buf *out, const struct msy_tip *tip, size_t hash_len)
{
    (void)msy_mp_put_array(out, 3);
    put_hash(out, tip->actor.id, sizeof tip->actor.id);
    (void)msy_mp_put_uint(out, tip->seq);
    put_hash(out, tip->hash, hash_len);
}

static void put_epoch(struct msy_buf *out, const struct msy_change_header *header)
{
    if (header->seq > 1) {
        (void)msy_mp_put_nil(out);
        return;
    }
    (void)msy_mp_put_array(out, 4);
    put_hash(out, header->device, sizeof header->device);
    (void)msy_mp_put_uint(out, header->ordinal);
    put_hash(out, header->tag, sizeof header->tag);
    if (header->has_predecessor) {
        put_tip(out, &header->predecessor, MSY_CHANGE_HASH_BYTES);
    } else {
        (void)msy_mp_put_nil(out);
    }
}

static void put_causes(struct msy_buf *out, const struct msy_change_header *header)
{
    if (header->seq == 1) {
        (void)msy_mp_put_nil(out);
    } else {
        put_hash(out, header->prev, sizeof header->prev);
    }
    (void)msy_mp_put_uint(out, header->hlc);
    (void)msy_mp_put_array(out, header->heads_count);
    for (uint32_t i = 0; i < header->heads_count; i++) {
        put_tip(out, &header->heads[i], MSY_HEAD_HASH_BYTES);
    }
    (void)msy_mp_put_array(out, 0);
}

static void put_header(struct msy_buf *out, const struct msy_change_header *header)
{
    (void)msy_mp_put_array(out, MSY_CHANGE_HEADER_ELEMENTS);
    (void)msy_mp_put_uint(out, header->version == 0 ? MSY_CHANGE_VERSION : header->version);
    put_hash(out, header->space, sizeof header->space);
    put_hash(out, header->actor.id, sizeof header->actor.id);
    (void)msy_mp_put_uint(out, header->seq);
    put_causes(out, header);
    put_hash(out, header->root, sizeof header->root);
    (void)msy_mp_put_uint(out, header->flags);
    if (header->meta.len == 0) {
        (void)msy_mp_put_nil(out);
    } else {
        (void)msy_buf_append(out, header->meta.data, header->meta.len);
    }
    put_epoch(out, header);
}

static void put_tables(const struct msy_change_builder *builder, struct msy_buf *out)
{
    uint32_t bounds = builder->bounds_count > 1 ? builder->bounds_count : 0;
    (void)msy_mp_put_array(out, bounds);
    for (uint32_t i = 0; i < bounds; i++) {
        (void)msy_mp_put_uint(out, builder->bounds[i]);
    }
    (void)msy_mp_put_array(out, builder->collections_count);
    for (uint32_t i = 0; i < builder->collections_count; i++) {
        const char *name = builder->collections[i];
        (void)msy_mp_put_str(out, (meshsync_bytes){(const uint8_t *)name, strlen(name)});
    }
    (void)msy_mp_put_array(out, builder->refs_count);
    for (uint32_t i = 0; i < builder->refs_count; i++) {
        const struct msy_ref *ref = &builder->refs[i];
        (void)msy_mp_put_array(out, 3);
        put_hash(out, ref->actor.id, sizeof ref->actor.id);
        (void)msy_mp_put_uint(out, ref->seq);
        (void)msy_mp_put_uint(out, ref->hash_prefix);
    }
}

static void put_body(const struct msy_change_builder *builder, const uint8_t *secret,
                     struct msy_buf *out)
{
    (void)msy_mp_put_array(out, BODY_ELEMENTS);
    (void)msy_mp_put_uint(out, 0);
    put_hash(out, secret, MSY_CHANGE_SECRET_BYTES);
    put_tables(builder, out);
    (void)msy_mp_put_array(out, builder->ops_count);
    (void)msy_buf_append(out, builder->ops.data, builder->ops.len);
}

/* Writes the header, the signature and the body, with zeros in place of the Merkle root and the
 * signature. Both are filled in later. Their lengths are fixed, so the result can already be
 * parsed. */
static meshsync_status builder_assemble(struct msy_change_builder *builder,
                                        const struct msy_change_header *header,
                                        const uint8_t *secret, size_t *header_len)
{
    static const uint8_t no_signature[MSY_CHANGE_SIGNATURE_BYTES];
    struct msy_buf *out = &builder->out;
    msy_buf_reset(out);
    size_t start = msy_buf_begin(out);
    put_header(out, header);
    *header_len = out->len;
    put_hash(out, no_signature, sizeof no_signature);
    put_body(builder, secret, out);
    return msy_buf_end(out, start);
}

static meshsync_status builder_seal(struct msy_change_builder *builder,
                                    struct msy_change_header *header, size_t header_len,
                                    const struct msy_change_seal *seal, struct msy_change *change)
{
    struct msy_buf head;
    struct msy_buf message;
    uint8_t *out = builder->out.data;
    msy_buf_init(&head, builder->alloc, HEADER_BYTES_MAX);
    msy_buf_init(&message, builder->alloc, HEADER_BYTES_MAX + 64);
    size_t start = msy_buf_begin(&head);
    put_header(&head, header);
    meshsync_status status = msy_buf_end(&head, start);
    if (status == MESHSYNC_OK && head.len != header_len) {
        status = MESHSYNC_E_INTERNAL;
    }
    if (status == MESHSYNC_OK) {
        memcpy(out, head.data, head.len);
        status = msy_change_signed_bytes((meshsync_bytes){out, header_len}, &message);
    }
    if (status == MESHSYNC_OK) {
        seal->sign(seal->user, msy_buf_bytes(&message), out + header_len + 2);
        memcpy(change->header.root, header->root, sizeof header->root);
    }
    msy_buf_fini(&message);
    msy_buf_fini(&head);
    return status;
}

meshsync_status msy_builder_finish(struct msy_change_builder *builder,
                                   struct msy_change_header *header,
                                   const struct msy_change_seal *seal,
                                   const struct msy_built *built, meshsync_error *error)
{
    const struct msy_hasher *hasher = seal->hasher;
    struct msy_change *change = built->change;
    struct msy_buf *hashes = built->hashes;
    size_t header_len = 0;
    meshsync_status status = builder->failed;
    memset(header->root, 0, sizeof header->root);
    if (header->seq == 1) {
        msy_change_actor_id(hasher, header, &header->actor);
    }
    if (status == MESHSYNC_OK) {
        const uint8_t *secret = builder->ahead != NULL ? builder->ahead->secret : seal->secret;
        status = builder_assemble(builder, header, secret, &header_len);
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "the change exceeds a limit or memory ran out");
    }
    /* Peers would refuse a malformed change, and with it all later ones. The check is cheap. */
    status = msy_change_parse(change, msy_buf_bytes(&builder->out), error);
    if (status != MESHSYNC_OK) {
        /* A change built here must pass the parser, so any other failure is a bug. */
        return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_E_INTERNAL;
    }
    status = msy_buf_reserve(hashes, (size_t)change->ops_count * MSY_CHANGE_HASH_BYTES);
    if (status == MESHSYNC_OK) {
        status = msy_hashing_complete(hasher, change, builder->ahead, hashes->data, header->root);
    }
    msy_ahead_free(builder);
    if (status == MESHSYNC_OK) {
        hashes->len = (size_t)change->ops_count * MSY_CHANGE_HASH_BYTES;
        status = builder_seal(builder, header, header_len, seal, change);
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "out of memory for the change");
    }
    msy_change_hash(hasher, change->header_bytes, change->signature, built->hash);
    return MESHSYNC_OK;
}
