/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the draft from which the helper thread hashes a change that is still being built. */
#include "wire/change_ahead.h"

enum {
    AHEAD_OPS_MAX = 16384,   /* Limits the draft to 3 MiB. */
    AHEAD_OP_SLACK_BYTES = 8 /* For the kill references of an overwrite. */
};

static size_t ahead_bytes(size_t ops)
{
    return sizeof(struct msy_ahead) + ops / MSY_CHUNK_OPS * sizeof(struct msy_chunk_root) +
           ops * (sizeof(struct msy_op) + sizeof(struct msy_ref) + sizeof(struct msy_kill) +
                  MSY_OP_SALTS_BYTES + MSY_CHANGE_HASH_BYTES);
}

void msy_ahead_begin(struct msy_change_builder *builder, const struct msy_change_header *header,
                     const struct msy_change_seal *seal, uint32_t ops, size_t bytes)
{
    if (msy_buf_reserve(&builder->ops, bytes + (size_t)ops * AHEAD_OP_SLACK_BYTES) != MESHSYNC_OK) {
        return;
    }
    ops = ops < AHEAD_OPS_MAX ? ops : AHEAD_OPS_MAX;
    struct msy_ahead *ahead = msy_resize(builder->alloc, NULL, 0, ahead_bytes(ops));
    if (ahead == NULL) {
        return;
    }
    struct msy_change *draft = &ahead->draft;
    memset(ahead, 0, sizeof *ahead);
    draft->header.actor = header->actor;
    draft->header.seq = header->seq;
    if (header->seq == 1) {
        msy_change_actor_id(seal->hasher, header, &draft->header.actor);
    }
    draft->secret = memcpy(ahead->secret, seal->secret, sizeof ahead->secret);
    draft->collections = ahead->collections;
    draft->ops_count = ops;
    draft->ops = (void *)(ahead + 1);
    draft->refs = (void *)(draft->ops + ops);
    draft->kills = (void *)(draft->refs + ops);
    uint8_t *salts = (void *)(draft->kills + ops);
    uint8_t *hashes = salts + (size_t)ops * MSY_OP_SALTS_BYTES;
    msy_change_salts(seal->hasher, draft, salts);
    ahead->hashing =
        (struct msy_hashing){.hasher = seal->hasher,
                             .change = draft,
                             .salts = salts,
                             .hashes = hashes,
                             .roots = (void *)(hashes + (size_t)ops * MSY_CHANGE_HASH_BYTES)};
    ahead->job = (struct msy_job){.run = msy_hashing_chunk, .user = &ahead->hashing};
    builder->ahead = ahead;
}

void msy_ahead_end(struct msy_ahead *ahead)
{
    if (ahead != NULL) {
        msy_job_finish(ahead->hashing.hasher->helper, &ahead->job, 0);
        ahead->ops_count = ahead->job.taken * MSY_CHUNK_OPS;
        ahead->ended = true;
    }
}

void msy_ahead_free(struct msy_change_builder *builder)
{
    if (builder->ahead != NULL) {
        msy_ahead_end(builder->ahead);
        msy_free(builder->alloc, builder->ahead, ahead_bytes(builder->ahead->draft.ops_count));
        builder->ahead = NULL;
    }
}
