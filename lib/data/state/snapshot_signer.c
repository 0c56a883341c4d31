/* SPDX-License-Identifier: Apache-2.0 */
/* Judges the signer of a snapshot by the access records. */
#include "state/snapshot_signer.h"

#include "access/permissions_signer.h"
#include "leaf/control.h"
#include "state/cut.h"

enum { THEFT_LIST_BYTES_MAX = 1 << 22 };

enum msy_signer_role msy_signer_role(struct msy_rules_answer rights, uint32_t space_version)
{
    if (rights.signer && space_version >= 3) {
        return MSY_SIGNER_NAMED;
    }
    /* Level 0 is the recovery key, which runs no node. */
    return rights.member && rights.level > 0 && rights.level < MSY_RULES_LEVELS
               ? MSY_SIGNER_ADMINISTRATOR
               : MSY_SIGNER_NONE;
}

/* ---- The changes in a certificate's cut ---- */

struct signer_cut {
    const struct msy_checkpoints *in;
    struct msy_vector tips;
    uint64_t until;          /* Every change before this LSN is in the cut. */
    meshsync_status *status; /* Receives any error of signer_has(). */
};

/* The caller frees cut->tips, even on failure. */
static meshsync_status signer_open_cut(struct signer_cut *cut, const struct msy_cert *cert)
{
    const struct msy_checkpoints *in = cut->in;
    uint8_t key[5];
    meshsync_bytes hidden;
    msy_vector_init(&cut->tips, in->alloc);
    meshsync_status status = msy_pins_cert_vector(in->txn, in->space, cert, &cut->tips);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* The version vector of an unfinished copy can omit stored changes, so it gives no bound. */
    cut->until = 0;
    status = msy_store_get(in->txn, MSY_TABLE_SPACES,
                           msy_key_space(key, in->space, MSY_SPACE_ROW_HIDDEN), &hidden);
    return status == MESHSYNC_E_NOT_FOUND
               ? msy_cut_first_lacking(in->txn, in->space, &cut->tips, &cut->until)
               : status;
}

static meshsync_status signer_tip_at(struct msy_store_txn *txn, uint64_t lsn, struct msy_tip *tip)
{
    struct msy_record record;
    struct msy_change_header header;
    meshsync_status status = msy_history_record(txn, lsn, &record);
    if (status == MESHSYNC_OK) {
        status = msy_control_header(&record, &header);
    }
    if (status == MESHSYNC_OK) {
        *tip = (struct msy_tip){.actor = header.actor, .seq = header.seq};
        memcpy(tip->hash, record.hash, sizeof tip->hash);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

static meshsync_status signer_covers(const struct msy_checkpoints *in,
                                     const struct msy_vector *vector, struct msy_tip tip,
                                     bool *covers)
{
    const meshsync_status status = msy_history_resolve_tip(in->txn, in->space, &tip);
    return status == MESHSYNC_OK
               ? msy_history_covers(in->txn, in->space, vector, &tip.actor, tip.seq, covers)
               : status;
}

/* An msy_access_has_fn for a struct signer_cut. */
static bool signer_has(const void *user, uint64_t lsn)
{
    const struct signer_cut *cut = (const struct signer_cut *)user;
    struct msy_tip tip;
    bool has = lsn < cut->until;
    if (!has && *cut->status == MESHSYNC_OK) {
        const meshsync_status status = signer_tip_at(cut->in->txn, lsn, &tip);
        *cut->status =
            status == MESHSYNC_OK ? signer_covers(cut->in, &cut->tips, tip, &has) : status;
    }
    return has;
}

/* ---- The right to sign ---- */

/* Gets the version that the space had at the cut. */
static meshsync_status signer_version(const struct signer_cut *cut, uint32_t *version)
{
    const struct msy_checkpoints *in = cut->in;
    struct msy_space_row_descriptor row;
    struct msy_access_terms terms = {.version = 0};
    meshsync_status status = msy_access_row(in->txn, in->space, &row);
    if (status == MESHSYNC_OK) {
        status = msy_access_upgraded(in->txn, in->space, row.founder, signer_has, cut, version);
    }
    msy_wipe(&row, sizeof row);
    if (status == MESHSYNC_OK) {
        status = msy_access_terms(in->txn, in->space, &terms);
    }
    *version = terms.version > *version ? terms.version : *version;
    return status;
}

meshsync_status msy_signer_valid(const struct msy_checkpoints *in, const struct msy_perms *perms,
                                 const struct msy_cert *cert, bool *valid)
{
    meshsync_status failed = MESHSYNC_OK;
    struct signer_cut cut = {.in = in, .status = &failed};
    struct msy_rules_answer rights = {.member = false};
    uint32_t version = 0;
    bool known = false;
    bool allowed = false;
    *valid = false;
    meshsync_status status = msy_checkpoint_allowed(in->txn, in->space, &known, &allowed);
    if (status != MESHSYNC_OK || !known || !allowed) {
        return status;
    }
    if (perms == NULL) {
        struct msy_access access = {.member = false};
        status = msy_access_may(in->txn, in->space, cert->signer, NULL, &access);
        *valid = status == MESHSYNC_OK && access.member;
        return status;
    }
    status = signer_open_cut(&cut, cert);
    if (status == MESHSYNC_OK) {
        status = signer_version(&cut, &version);
    }
    if (status == MESHSYNC_OK) {
        status = msy_perms_within(perms, signer_has, &cut, cert->signer, &rights);
    }
    msy_vector_fini(&cut.tips);
    status = status == MESHSYNC_OK ? failed : status;
    *valid = status == MESHSYNC_OK &&
             (version == 1 ? rights.member : msy_signer_role(rights, version) != MSY_SIGNER_NONE);
    return status;
}

/* ---- Stolen devices ---- */

static bool theft_lists(const struct msy_perms_theft *theft, const struct msy_cert *cert)
{
    uint8_t id[MSY_CERT_ID_BYTES];
    bool listed = false;
    msy_cert_id(&msy_hasher_default, cert, id);
    for (uint32_t i = 0; i < theft->valid_count && !listed; i++) {
        listed = memcmp(theft->valid[i].hash, id, sizeof id) == 0;
    }
    return listed;
}

/* Sets *saw if the author of the revocation had every change in the certificate's cut. */
static meshsync_status theft_saw(const struct msy_checkpoints *in,
                                 const struct msy_perms_theft *theft, const struct msy_cert *cert,
                                 bool *saw)
{
    struct msy_vector seen;
    meshsync_status status = MESHSYNC_OK;
    msy_vector_init(&seen, in->alloc);
    for (uint32_t i = 0; i < theft->seen_count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = theft->seen[i];
        status = msy_history_resolve_tip(in->txn, in->space, &tip);
        status = status == MESHSYNC_OK ? msy_vector_raise(&seen, &tip) : status;
    }
    *saw = true;
    for (uint32_t i = 0; i < msy_cert_tips_count(cert) && status == MESHSYNC_OK && *saw; i++) {
        status = signer_covers(in, &seen, msy_cert_tip(cert, i), saw);
    }
    msy_vector_fini(&seen);
    return status;
}

static meshsync_status theft_judge_one(const struct msy_checkpoints *in,
                                       const struct msy_perms_theft *theft,
                                       const struct msy_cert *cert, enum msy_theft_verdict *verdict)
{
    meshsync_status failed = MESHSYNC_OK;
    struct signer_cut cut = {.in = in, .status = &failed};
    bool saw = true;
    meshsync_status status = signer_open_cut(&cut, cert);
    /* If the cut includes the revocation, the signer is valid only if it was reinstated. */
    if (status == MESHSYNC_OK && !signer_has(&cut, theft->lsn)) {
        status = theft_saw(in, theft, cert, &saw);
        *verdict = saw ? MSY_THEFT_UNLISTED : MSY_THEFT_VOID;
    }
    msy_vector_fini(&cut.tips);
    return status == MESHSYNC_OK ? failed : status;
}

meshsync_status msy_theft_judge(const struct msy_checkpoints *in, const struct msy_perms *perms,
                                const struct msy_cert *cert, enum msy_theft_verdict *verdict)
{
    struct msy_perms_theft theft;
    meshsync_status status = MESHSYNC_OK;
    *verdict = MSY_THEFT_NONE;
    for (uint32_t at = 0; perms != NULL && status == MESHSYNC_OK && *verdict != MSY_THEFT_VOID &&
                          msy_perms_next_theft(perms, cert->signer, &at, &theft);) {
        status =
            theft_lists(&theft, cert) ? MESHSYNC_OK : theft_judge_one(in, &theft, cert, verdict);
    }
    return status;
}

meshsync_status msy_theft_find_held(const struct msy_checkpoints *in, const struct msy_perms *perms,
                                    uint8_t signer[32], bool *found)
{
    struct msy_pins pins = {in->txn, in->space, 0};
    struct msy_slot slot;
    enum msy_theft_verdict verdict = MSY_THEFT_NONE;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && verdict != MSY_THEFT_VOID) {
        status = msy_pins_next_slot(&pins, &slot);
        if (status == MESHSYNC_OK && msy_slot_seals(&slot)) {
            status = msy_theft_judge(in, perms, &slot.cert, &verdict);
        }
    }
    *found = status == MESHSYNC_OK;
    if (*found) {
        memcpy(signer, slot.cert.signer, sizeof slot.cert.signer);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

void msy_theft_init(struct msy_theft *theft, struct msy_alloc *alloc)
{
    msy_buf_init(&theft->valid, alloc, THEFT_LIST_BYTES_MAX);
    msy_buf_init(&theft->seen, alloc, THEFT_LIST_BYTES_MAX);
}

void msy_theft_fini(struct msy_theft *theft)
{
    msy_buf_fini(&theft->valid);
    msy_buf_fini(&theft->seen);
}

static meshsync_status theft_list_held(struct msy_pins pins, const uint8_t device[32],
                                       struct msy_buf *ids)
{
    struct msy_slot slot;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && (status = msy_pins_next_slot(&pins, &slot)) == MESHSYNC_OK) {
        uint8_t id[MSY_CERT_ID_BYTES];
        if (msy_slot_seals(&slot) && memcmp(slot.cert.signer, device, 32) == 0) {
            msy_cert_id(&msy_hasher_default, &slot.cert, id);
            status = msy_buf_append(ids, id, sizeof id);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_theft_describe(struct msy_theft *theft, struct msy_store_txn *txn,
                                   uint32_t space, const uint8_t device[32],
                                   struct msy_decision *decision)
{
    struct msy_vector now;
    msy_vector_init(&now, theft->seen.alloc);
    meshsync_status status = msy_history_vector(txn, space, &now);
    for (uint32_t i = 0; i < now.count && status == MESHSYNC_OK; i++) {
        status = msy_history_actor(txn, space, &now.tips[i].actor, &now.tips[i].actor);
    }
    if (status == MESHSYNC_OK) {
        status = msy_decision_tips(now.tips, now.count, &theft->seen, &decision->seen);
    }
    if (status == MESHSYNC_OK) {
        status = theft_list_held((struct msy_pins){txn, space, 0}, device, &theft->valid);
    }
    msy_vector_fini(&now);
    decision->stolen = true;
    decision->valid = msy_buf_bytes(&theft->valid);
    return status;
}
