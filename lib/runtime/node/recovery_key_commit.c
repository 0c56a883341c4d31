/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a change signed by the recovery key, and submits it to the writer as if a peer had sent
 * it. */
#include "node/recovery_key_commit.h"

#include "base/path_encoding.h"
#include "clock/hlc.h"
#include "secure/crypto.h"

enum { RECOVERY_CHANGE_BYTES_MAX = 1 << 24 };

/* The change under construction. It is too large for the stack. */
struct recovery_draft {
    struct msy_change_builder builder;
    struct msy_change_header header;
    struct msy_change parsed;
    struct msy_buf hashes;
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
};

static void recovery_sign(void *user, meshsync_bytes message,
                          uint8_t signature[MSY_CHANGE_SIGNATURE_BYTES])
{
    msy_sign(signature, message, (const uint8_t *)user);
}

/* ---- Header ---- */

/* Starts a new epoch (a run of consecutively numbered changes) for the recovery key. If the key has
 * signed changes before, the header names the key's last epoch as its predecessor. */
static meshsync_status recovery_epoch(const struct msy_recovery_change *foreign,
                                      struct msy_change_header *header)
{
    meshsync_node *node = foreign->space->node;
    struct msy_query query;
    struct msy_epoch epoch;
    msy_sign_public(header->device, foreign->seed);
    node->entropy.fill(node->entropy.user, header->tag, sizeof header->tag);
    header->seq = 1;
    header->ordinal = MSY_EPOCH_ORDINAL_STEP;
    msy_query_init(&query, &node->alloc);
    meshsync_status status =
        msy_query_cutoff(&query, foreign->txn, msy_space_in(foreign->txn, foreign->space->number),
                         NULL, header->device);
    if (status == MESHSYNC_OK && query.from_count > 0) {
        header->has_predecessor = true;
        header->predecessor = query.from[0];
        status = msy_history_epoch(foreign->txn, msy_space_in(foreign->txn, foreign->space->number),
                                   &header->predecessor.actor, &epoch);
        header->ordinal += status == MESHSYNC_OK ? epoch.ordinal : 0;
    }
    msy_query_fini(&query);
    return status;
}

/* Makes the change depend on all of this node's current heads. */
static meshsync_status recovery_heads(const struct msy_recovery_change *foreign,
                                      struct msy_change_header *header)
{
    const uint32_t space = msy_space_in(foreign->txn, foreign->space->number);
    struct msy_vector heads;
    msy_vector_init(&heads, &foreign->space->node->alloc);
    meshsync_status status = msy_history_heads(foreign->txn, space, &heads);
    if (status == MESHSYNC_OK && heads.count > MSY_CHANGE_HEADS_MAX) {
        status = MESHSYNC_E_BUSY;
    }
    for (uint32_t i = 0; i < heads.count && status == MESHSYNC_OK; i++) {
        struct msy_tip head = heads.tips[i];
        uint32_t at = header->heads_count;
        status = msy_history_actor(foreign->txn, space, &head.actor, &head.actor);
        if (header->has_predecessor &&
            memcmp(head.hash, header->predecessor.hash, sizeof head.hash) == 0) {
            continue;
        }
        while (at > 0 && msy_head_compare(&header->heads[at - 1], &head) > 0) {
            header->heads[at] = header->heads[at - 1];
            at--;
        }
        header->heads[at] = head;
        header->heads_count += 1;
    }
    msy_vector_fini(&heads);
    return status;
}

/* Picks a timestamp later than any that this node has seen. */
static meshsync_status recovery_timestamp(const struct msy_recovery_change *foreign, uint64_t *hlc)
{
    const meshsync_node *node = foreign->space->node;
    struct msy_hlc last = {0};
    meshsync_bytes value;
    meshsync_status status =
        msy_store_get(foreign->txn, MSY_TABLE_META, msy_key_name(MSY_META_HLC), &value);
    if (status == MESHSYNC_OK && value.len == 8) {
        last.last = msy_get_be64(value.data);
        *hlc = msy_hlc_next(&last, msy_node_unix_ms(node));
    }
    return status;
}

static meshsync_status recovery_header(const struct msy_recovery_change *foreign,
                                       struct msy_change_header *header)
{
    struct msy_space_row_descriptor row;
    meshsync_status status =
        msy_access_row(foreign->txn, msy_space_in(foreign->txn, foreign->space->number), &row);
    memcpy(header->space, row.id, sizeof header->space);
    msy_wipe(&row, sizeof row);
    header->version = foreign->version != 0 ? foreign->version : 2;
    header->flags = MSY_CHANGE_EXPLICIT;
    if (status == MESHSYNC_OK) {
        status = recovery_epoch(foreign, header);
    }
    if (status == MESHSYNC_OK) {
        status = recovery_heads(foreign, header);
    }
    return status == MESHSYNC_OK ? recovery_timestamp(foreign, &header->hlc) : status;
}

/* ---- Ops ---- */

static meshsync_status recovery_ops(const struct msy_recovery_change *foreign,
                                    struct msy_change_builder *builder)
{
    struct msy_intent intent;
    size_t position = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && msy_request_next(foreign->request, &position, &intent)) {
        uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
        meshsync_bytes rest = intent.path;
        meshsync_bytes device = {NULL, 0};
        uint32_t index = 0;
        if (foreign->version != 0) { /* Such records apply whether or not they supersede others. */
            status = msy_builder_op(builder, msy_bytes(NULL, 0), MSY_OP_VALUE, intent.path,
                                    intent.payload, &index);
            continue;
        }
        bool good = msy_path_next(&rest, scratch, &device); /* The path has two components: "access"
                                                               and the device id. */
        good = good && msy_path_next(&rest, scratch, &device);
        if (!good || device.len != MESHSYNC_NODE_ID_BYTES) {
            return MESHSYNC_E_INTERNAL; /* Cannot happen, because the library built this request
                                           itself. */
        }
        status = msy_query_supersede(
            foreign->txn, msy_space_in(foreign->txn, foreign->space->number), device.data, builder);
        if (status == MESHSYNC_OK) {
            status = msy_builder_op(builder, msy_bytes(NULL, 0), MSY_OP_VALUE, intent.path,
                                    intent.payload, &index);
        }
    }
    return status;
}

static meshsync_status recovery_build(const struct msy_recovery_change *foreign,
                                      struct recovery_draft *change, meshsync_error *error)
{
    meshsync_node *node = foreign->space->node;
    uint8_t secret[MSY_CHANGE_SECRET_BYTES];
    uint8_t seed[MSY_SIGN_SEED_BYTES];
    const struct msy_change_seal seal = {
        .secret = secret, .hasher = &msy_hasher_default, .sign = recovery_sign, .user = seed};
    const struct msy_built built = {
        .change = &change->parsed, .hashes = &change->hashes, .hash = change->hash};
    meshsync_status status = recovery_header(foreign, &change->header);
    if (status == MESHSYNC_OK) {
        status = recovery_ops(foreign, &change->builder);
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "recovery failed: %s", meshsync_strerror(status));
    }
    node->entropy.fill(node->entropy.user, secret, sizeof secret);
    memcpy(seed, foreign->seed, sizeof seed);
    status = msy_builder_finish(&change->builder, &change->header, &seal, &built, error);
    msy_wipe(seed, sizeof seed);
    return status;
}

/* ---- Submitting ---- */

static meshsync_status recovery_submit(const struct msy_recovery_change *foreign,
                                       meshsync_bytes bytes, meshsync_error *error)
{
    meshsync_node *node = foreign->space->node;
    struct msy_answer answer;
    struct msy_work *work = msy_work_new(node);
    if (work == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    meshsync_status status = msy_buf_append_be32(&work->bytes, (uint32_t)bytes.len);
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(&work->bytes, bytes.data, bytes.len);
    }
    if (status != MESHSYNC_OK) {
        work->release(work);
        return msy_fail(error, status, "out of memory");
    }
    work->event.type = MSY_REPLICA_CHANGES;
    work->event.space = foreign->space->number;
    work->event.bytes = msy_buf_bytes(&work->bytes);
    status = msy_writer_call(&node->writer, work, &answer);
    if (status != MESHSYNC_OK) {
        return msy_fail_from(error, status, &answer.error, "%s", answer.error.message);
    }
    return answer.received.accepted == 1
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_STATE, "the recovery key's change was not accepted");
}

meshsync_status msy_recovery_commit(const struct msy_recovery_change *foreign,
                                    meshsync_error *error)
{
    struct msy_alloc *alloc = &foreign->space->node->alloc;
    struct recovery_draft *change = (struct recovery_draft *)msy_new(alloc, sizeof *change);
    if (change == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    msy_builder_init(&change->builder, alloc);
    msy_builder_reset(&change->builder);
    msy_change_init(&change->parsed, alloc);
    msy_buf_init(&change->hashes, alloc, RECOVERY_CHANGE_BYTES_MAX);
    meshsync_status status = recovery_build(foreign, change, error);
    if (status == MESHSYNC_OK) {
        status = recovery_submit(foreign, change->parsed.bytes, error);
    }
    msy_buf_fini(&change->hashes);
    msy_change_fini(&change->parsed);
    msy_builder_fini(&change->builder);
    msy_free(alloc, change, sizeof *change);
    return status;
}
