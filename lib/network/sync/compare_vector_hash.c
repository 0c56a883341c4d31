/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the hashes of version vectors for the CLOCK, SINCE and DIGEST messages. */
#include "sync/compare_vector_hash.h"

#include "peer/peer.h"
#include "sync/compare.h"

static const char clock_tips_label[] = "meshsync tips 1";
static const char clock_label[] = "meshsync clock 1";
static const char digest_label[] = "meshsync vector 1";

/* Hashes a label and a vector, using the first hash_bytes of each change hash. */
static meshsync_status hash_tips(struct msy_mesh *mesh, const struct msy_vector *vector,
                                 meshsync_bytes label, size_t hash_bytes, uint8_t hash[32])
{
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(&mesh->scratch);
    for (uint32_t i = 0; i < vector->count && status == MESHSYNC_OK; i++) {
        const struct msy_tip *tip = &vector->tips[i];
        status = msy_buf_append(&mesh->scratch, tip->actor.id, sizeof tip->actor.id);
        if (status == MESHSYNC_OK) {
            status = msy_buf_append_be64(&mesh->scratch, tip->seq);
        }
        if (status == MESHSYNC_OK) {
            status = msy_buf_append(&mesh->scratch, tip->hash, hash_bytes);
        }
    }
    const meshsync_bytes parts[2] = {label, msy_buf_bytes(&mesh->scratch)};
    msy_hash(hash, 32, parts, 2);
    return status;
}

meshsync_status msy_digest_vector(struct msy_mesh *mesh, const struct msy_vector *vector,
                                  uint8_t hash[32])
{
    return hash_tips(mesh, vector, msy_bytes(digest_label, sizeof digest_label - 1),
                     MSY_CHANGE_HASH_BYTES, hash);
}

meshsync_status msy_digest_base(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t space,
                                struct msy_base *base)
{
    meshsync_status status = msy_history_vector(txn, space, &mesh->tips);
    if (status == MESHSYNC_OK) {
        status = msy_digest_vector(mesh, &mesh->tips, base->hash);
    }
    return status == MESHSYNC_OK ? msy_history_last_lsn(txn, &base->lsn) : status;
}

/* --- per-session digests ---------------------------------------------------------------------- */

/* Hashes a vector in its wire form, which has only the prefix of each change hash. */
static meshsync_status clock_hash(struct msy_mesh *mesh, const struct msy_vector *vector,
                                  uint8_t hash[32])
{
    return hash_tips(mesh, vector, msy_bytes(clock_tips_label, sizeof clock_tips_label - 1),
                     MSY_TIP_PREFIX_BYTES, hash);
}

/* Mixes the session's handshake hash into a vector's digest. Both sides contributed to the
 * handshake hash, so an attacker cannot precompute two vectors with the same digest. */
static void clock_bind(const struct msy_mesh_link *link, const uint8_t hash[32],
                       uint8_t digest[MSY_CLOCK_BYTES])
{
    const meshsync_bytes parts[3] = {{(const uint8_t *)clock_label, sizeof clock_label - 1},
                                     {link->hash, sizeof link->hash},
                                     {hash, 32}};
    msy_hash(digest, MSY_CLOCK_BYTES, parts, 3);
}

meshsync_status msy_clock_digest(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                 const struct msy_vector *vector, uint8_t digest[MSY_CLOCK_BYTES])
{
    uint8_t hash[32] = {0};
    meshsync_status status = clock_hash(mesh, vector, hash);
    clock_bind(link, hash, digest);
    return status;
}

meshsync_status msy_clock_own(struct msy_mesh *mesh, struct msy_store_txn *txn,
                              const struct msy_mesh_link *link, struct msy_mesh_space *space,
                              uint8_t digest[MSY_CLOCK_BYTES])
{
    meshsync_status status = msy_space_vector(mesh, txn, space);
    if (status == MESHSYNC_OK && !space->has_clock) {
        status = clock_hash(mesh, &space->vector, space->clock);
        space->has_clock = status == MESHSYNC_OK;
    }
    clock_bind(link, space->clock, digest);
    return status;
}
