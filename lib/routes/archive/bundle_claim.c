/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the CLAIM message, and decides whether a base may be answered. */
#include "archive/bundle_claim.h"

#include "access/record_history.h"
#include "access/refusal_reasons.h"
#include "access/revoked_key.h"
#include "base/path_encoding.h"
#include "secure/join_proof.h"
#include "wire/message.h"

struct bundle_claim {
    uint8_t invite[32], proof[64]; /* Zeros for a founder. */
    uint8_t links[MSY_SUCCESSION_LINKS_MAX * MSY_SUCCESSION_LINK_BYTES];
    size_t links_len;
    bool has_ticket;
};

/* ---- Writing ---- */

/* The ticket's secret is wiped once the member record, which has the proof, is written. */
static meshsync_status claim_find_ticket(const struct msy_bundle *bundle, struct msy_store_txn *txn,
                                         uint32_t space, struct bundle_claim *claim)
{
    struct msy_space_row_descriptor row;
    uint8_t path[64 + 32];
    size_t len = 0;
    meshsync_bytes payload, array;
    struct msy_leaf leaf;
    meshsync_status status = msy_access_row(txn, space, &row);
    claim->has_ticket = status == MESHSYNC_OK && row.joining;
    if (claim->has_ticket) {
        msy_join_proof_make(row.id, row.invite_seed, bundle->info.maker, claim->invite,
                            claim->proof);
    }
    msy_wipe(&row, sizeof row);
    if (status != MESHSYNC_OK || claim->has_ticket) {
        return status;
    }
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("member"));
    (void)msy_path_append(path, &len, sizeof path, msy_bytes(bundle->info.maker, 32));
    msy_leaf_init(&leaf, bundle->alloc);
    status = msy_control_leaf(txn, space, msy_bytes(path, len), &leaf);
    if (status == MESHSYNC_OK && leaf.entries_count > 0) {
        status = msy_control_payload(txn, &leaf.entries[leaf.entries_count - 1], &payload);
        claim->has_ticket = status == MESHSYNC_OK && msy_control_array(payload, &array) &&
                            msy_access_read_member(array, claim->invite, claim->proof);
    }
    msy_leaf_fini(&leaf);
    return status;
}

/* A damaged node must still be able to ask those members for a repair that know it. */
static meshsync_status claim_optional(meshsync_status status)
{
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                                                : status;
}

meshsync_status msy_bundle_put_claim(struct msy_bundle *bundle, struct msy_store_txn *txn,
                                     uint32_t space)
{
    static const uint8_t head[MSY_MESSAGE_HEAD_BYTES] = {BUNDLE_MESSAGE_CLAIM};
    struct bundle_claim claim = {.has_ticket = false};
    meshsync_bytes links = {NULL, 0};
    meshsync_status status = claim_optional(claim_find_ticket(bundle, txn, space, &claim));
    if (status == MESHSYNC_OK) {
        status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_SUCCESSION), &links);
        links.len = status == MESHSYNC_OK ? links.len : 0;
    }
    if (claim_optional(status) != MESHSYNC_OK || (!claim.has_ticket && links.len == 0)) {
        return claim_optional(status);
    }
    const size_t start = bundle->buf.len;
    (void)msy_buf_append(&bundle->buf, head, sizeof head);
    (void)msy_buf_append(&bundle->buf, claim.invite, sizeof claim.invite);
    (void)msy_buf_append(&bundle->buf, claim.proof, sizeof claim.proof);
    (void)msy_buf_append(&bundle->buf, links.data, links.len);
    return msy_message_finish(&bundle->buf, start);
}

/* ---- Checking ---- */

static meshsync_status claim_read(struct msy_bundle *base, struct bundle_claim *claim)
{
    meshsync_bytes content = {NULL, 0};
    meshsync_status status = MESHSYNC_OK;
    uint8_t type = MSY_MESSAGE_VECTOR;
    struct msy_cursor in;
    base->at = BUNDLE_HEADER_BYTES;
    while (status == MESHSYNC_OK && (type == MSY_MESSAGE_VECTOR || type == MSY_MESSAGE_TAG)) {
        status = msy_bundle_next(base, &type, &content);
    }
    if (status != MESHSYNC_OK || type != BUNDLE_MESSAGE_CLAIM) {
        return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    msy_cursor_init(&in, content);
    claim->has_ticket = msy_cursor_copy(&in, claim->invite, sizeof claim->invite) &&
                        msy_cursor_copy(&in, claim->proof, sizeof claim->proof);
    claim->links_len = msy_cursor_left(&in);
    return claim->has_ticket && claim->links_len <= sizeof claim->links &&
                   claim->links_len % MSY_SUCCESSION_LINK_BYTES == 0 &&
                   msy_cursor_copy(&in, claim->links, claim->links_len)
               ? MESHSYNC_OK
               : msy_bundle_malformed(base);
}

struct claim_check {
    struct bundle_claim claim;
    struct msy_perms_cache cache;
    struct msy_key_source keys;
    const uint8_t *maker;
    uint8_t key[MESHSYNC_NODE_ID_BYTES]; /* The revoked one. */
    int32_t reason;                      /* An enum meshsync_refusal. */
};

/* The newest known key decides, so that a revoked key cannot rely on a still older one. */
static meshsync_status claim_check_keys(struct claim_check *check)
{
    const struct msy_key_source *keys = &check->keys;
    const meshsync_bytes links = msy_bytes(check->claim.links, check->claim.links_len);
    struct msy_access access = {.member = false};
    bool is_revoked = false;
    meshsync_status status = MESHSYNC_OK;
    for (size_t at = 0; status == MESHSYNC_OK && at <= links.len && !is_revoked && !access.member;
         at += MSY_SUCCESSION_LINK_BYTES) {
        memcpy(check->key, at == 0 ? check->maker : links.data + at - MSY_SUCCESSION_LINK_BYTES,
               sizeof check->key);
        status = msy_perms_cache_may(&check->cache, keys->txn, keys->space, check->key, &access);
        status = status == MESHSYNC_OK && !access.member
                     ? msy_revoked_key_find(keys, check->key, &is_revoked)
                     : status;
    }
    check->reason = is_revoked ? MESHSYNC_REFUSAL_REMOVED
                    : access.member && msy_succession_proves(links, check->maker, check->key)
                        ? MESHSYNC_REFUSAL_NONE
                        : MESHSYNC_REFUSAL_UNKNOWN_DEVICE;
    return status;
}

static meshsync_status claim_check_ticket(struct claim_check *check, uint64_t now_ms)
{
    const struct msy_key_source *keys = &check->keys;
    const struct bundle_claim *claim = &check->claim;
    const struct msy_join_claim join = {check->maker, claim->invite, claim->proof, now_ms};
    struct msy_query_invite invite = {.uses = 0};
    uint64_t genesis = 0;
    meshsync_status status = msy_access_genesis(keys->txn, keys->space, &genesis);
    if (status == MESHSYNC_OK && genesis == 0) { /* It knows no member, and has no one's data. */
        check->reason = MESHSYNC_REFUSAL_NONE;
    } else if (status == MESHSYNC_OK && claim->has_ticket) {
        status =
            msy_refusal_of(&check->cache, keys->txn, keys->space, &join, &invite, &check->reason);
    }
    return status;
}

static meshsync_status claim_check(struct claim_check *check, const meshsync_space *space,
                                   struct msy_store_txn *txn)
{
    check->keys = (struct msy_key_source){txn, msy_space_in(txn, space->number), NULL};
    meshsync_status status =
        msy_perms_cache_get(&check->cache, txn, check->keys.space, &check->keys.perms);
    status = status == MESHSYNC_OK ? claim_check_keys(check) : status;
    return status == MESHSYNC_OK && check->reason == MESHSYNC_REFUSAL_UNKNOWN_DEVICE
               ? claim_check_ticket(check, msy_node_unix_ms(space->node))
               : status;
}

meshsync_status msy_bundle_check_maker(struct msy_bundle *base, const meshsync_space *space,
                                       bool is_for_auditor)
{
    struct msy_store_txn *txn = NULL;
    struct claim_check check = {.maker = base->info.maker};
    meshsync_status status = claim_read(base, &check.claim);
    status = status == MESHSYNC_OK ? msy_node_begin_read(space->node, &txn, base->error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_perms_cache_init(&check.cache, base->alloc, NULL);
    status = claim_check(&check, space, txn);
    msy_perms_cache_fini(&check.cache);
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK) {
        return msy_fail(base->error, status, "cannot check the creator of the base: %s",
                        meshsync_strerror(status));
    }
    if (check.reason == MESHSYNC_REFUSAL_REMOVED) {
        return msy_fail(base->error, MESHSYNC_E_REFUSED,
                        "the base was made by %016llx, which was removed from \"%s\": use a "
                        "member's request, or have an administrator grant that device a role",
                        (unsigned long long)msy_get_be64(check.key), space->name);
    }
    /* A device with a limited ticket is admitted only after it has applied the answer. */
    return is_for_auditor || check.reason == MESHSYNC_REFUSAL_NONE ||
                   check.reason == MESHSYNC_REFUSAL_PENDING
               ? MESHSYNC_OK
               : msy_fail(base->error, MESHSYNC_E_REFUSED,
                          "the base was made by %016llx: %s; if it has joined, first apply a "
                          "bundle from it",
                          (unsigned long long)msy_get_be64(check.maker),
                          msy_refusal_text(check.reason));
}
