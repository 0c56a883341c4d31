/* SPDX-License-Identifier: Apache-2.0 */
/* Explains why changes are not sealed, by the signers, their acknowledgements and their
 * progress. */
#include "state/compact_blocker.h"

#include "access/device_name.h"
#include "leaf/control.h"
#include "state/snapshot_limit.h"
#include "state/snapshot_signer.h"

/* A signer that is at work is not reported as blocking until the changes are this old. Otherwise a
 * node under constant writes would always seem blocked. */
enum { BLOCKER_PATIENCE_MS = 30000 };

/* What the other devices that may sign are able to do. Each pointer is a device, or NULL. */
struct blocker_signers {
    const uint8_t *named;                        /* A connected one, if there is any. */
    const uint8_t *willing, *unreconciled, *old; /* Administrators, by their last record. */
    const uint8_t *lacks_stubs; /* Lacks changes that this node has only as stubs. */
    bool connected;             /* True if `named` is connected. */
    bool has_stubs;             /* True if some signer is known to have those changes. */
};

struct blocker {
    struct msy_blocker_query *query;
    uint32_t version;
    uint64_t sealed;
    uint64_t stubs; /* If the space has stubs and no snapshot, their watermark; otherwise 0. */
    bool unreconciled;
    struct msy_limit *keep;
};

static meshsync_status blocker_open(struct blocker *at)
{
    const struct msy_checkpoints *in = &at->query->in;
    struct msy_space_row_descriptor row;
    struct msy_watermark watermark = {.lsn = 0};
    meshsync_status status = msy_access_row(in->txn, in->space, &row);
    at->version = status == MESHSYNC_OK ? row.version : 0;
    msy_wipe(&row, sizeof row);
    if (status == MESHSYNC_OK) {
        status = msy_seal_limit(in->txn, in->alloc, in->space, &at->sealed);
    }
    if (status == MESHSYNC_OK) {
        status = msy_watermark_read(in->txn, in->space, &watermark);
    }
    at->stubs = at->sealed == 1 && watermark.lsn > 1 ? watermark.lsn : 0;
    return status == MESHSYNC_OK ? msy_history_unreconciled(in->txn, in->space, &at->unreconciled)
                                 : status;
}

static meshsync_status blocker_set(const struct blocker *at, int32_t held_by, const uint8_t *device)
{
    const struct msy_checkpoints *in = &at->query->in;
    at->keep->held_by = held_by;
    memcpy(at->keep->device, device, sizeof at->keep->device);
    return msy_device_name(in->txn, in->space, device, at->keep->name);
}

/* Notes whether a signer has the changes behind this node's stubs, if its progress is known. */
static meshsync_status blocker_note_progress(const struct blocker *at, const uint8_t device[32],
                                             struct blocker_signers *signers)
{
    const struct msy_checkpoints *in = &at->query->in;
    uint8_t key[MSY_PEER_KEY_BYTES];
    meshsync_bytes value;
    struct msy_record record;
    msy_put_be32(key, in->space);
    memcpy(key + 4, device, 32);
    meshsync_status status =
        msy_store_get(in->txn, MSY_TABLE_PEERS, msy_bytes(key, sizeof key), &value);
    if (status != MESHSYNC_OK || value.len < MSY_PEER_BASE_BYTES) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    bool lacks = false;
    for (uint64_t lsn = msy_get_be64(value.data) + 1;
         lsn < at->stubs && status == MESHSYNC_OK && !lacks; lsn++) {
        status = msy_history_record_from(in->txn, &lsn, &record);
        lacks = status == MESHSYNC_OK && record.space == in->space && msy_record_lacks_ops(&record);
    }
    signers->lacks_stubs = lacks ? device : signers->lacks_stubs;
    signers->has_stubs = signers->has_stubs || !lacks;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status blocker_list_signers(const struct blocker *at,
                                            struct blocker_signers *signers)
{
    const struct msy_limit_params *params = at->query->params;
    const uint8_t *device = NULL;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0;
         status == MESHSYNC_OK && (device = msy_perms_device(params->perms, i)) != NULL; i++) {
        const struct msy_rules_answer rights = msy_perms_now(params->perms, device);
        const enum msy_signer_role role = msy_signer_role(rights, at->version);
        uint64_t flags = 0;
        if (role == MSY_SIGNER_NONE || memcmp(device, at->query->self, 32) == 0) {
            continue;
        }
        if (role == MSY_SIGNER_NAMED && !signers->connected) {
            signers->named = device;
            signers->connected =
                params->lag != NULL && params->lag(params->user, device) != UINT64_MAX;
        } else if (role == MSY_SIGNER_ADMINISTRATOR) {
            status = msy_checkpoint_flags(&at->query->in, device, &flags);
            *((flags & MSY_CHECKPOINT_SIGNS) == 0          ? &signers->old
              : (flags & MSY_CHECKPOINT_UNRECONCILED) != 0 ? &signers->unreconciled
                                                           : &signers->willing) = device;
        }
        if (status == MESHSYNC_OK && at->stubs != 0) {
            status = blocker_note_progress(at, device, signers);
        }
    }
    return status;
}

/* Sets the reason why changes are not sealed. `late` is an administrator that has not acknowledged
 * them all, or NULL. */
static meshsync_status blocker_explain(const struct blocker *at, const uint8_t *late)
{
    struct blocker_signers signers = {.named = NULL};
    const meshsync_status status =
        at->query->params->perms != NULL ? blocker_list_signers(at, &signers) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (at->unreconciled && !at->query->force) {
        return blocker_set(at, MESHSYNC_HELD_BY_UNRECONCILED, at->query->self);
    }
    if (signers.lacks_stubs != NULL && !signers.has_stubs) {
        return blocker_set(at, MESHSYNC_HELD_BY_STUBS, signers.lacks_stubs);
    }
    if (signers.named != NULL) {
        at->query->expected = signers.connected;
        return blocker_set(at, MESHSYNC_HELD_BY_SIGNER, signers.named);
    }
    if (late != NULL) {
        return blocker_set(at, MESHSYNC_HELD_BY_ADMINISTRATOR, late);
    }
    at->query->expected = signers.willing != NULL;
    if (signers.willing != NULL) {
        return blocker_set(at, MESHSYNC_HELD_BY_ADMINISTRATOR, signers.willing);
    }
    return signers.unreconciled != NULL
               ? blocker_set(at, MESHSYNC_HELD_BY_UNRECONCILED, signers.unreconciled)
               : blocker_set(at, MESHSYNC_HELD_BY_OLD_RELEASE,
                             signers.old != NULL ? signers.old : at->query->self);
}

static meshsync_status blocker_limit(const struct blocker *at, uint64_t wanted)
{
    const struct msy_blocker_query *query = at->query;
    const struct msy_perms *perms = query->params->perms;
    const enum msy_signer_role role =
        perms != NULL ? msy_signer_role(msy_perms_now(perms, query->self), at->version)
                      : MSY_SIGNER_MEMBER;
    struct msy_stable stable = {.until = UINT64_MAX};
    uint64_t hlc = 0;
    meshsync_status status = perms != NULL && role != MSY_SIGNER_NAMED
                                 ? msy_checkpoint_stable(&query->in, perms, query->self, &stable)
                                 : MESHSYNC_OK;
    const bool signs = role != MSY_SIGNER_NONE && (!at->unreconciled || query->force);
    const uint64_t until = signs && stable.until > at->sealed ? stable.until : at->sealed;
    uint64_t first = until;
    if (status != MESHSYNC_OK || until >= wanted) {
        return status;
    }
    at->keep->lsn = until < at->keep->lsn ? until : at->keep->lsn;
    /* Control records alone are not worth a snapshot, so they block nothing. */
    status = msy_checkpoint_weigh(&query->in, wanted, 1, &first);
    if (status != MESHSYNC_OK || first == 0) {
        return status;
    }
    status = msy_control_timestamp(query->in.txn, first, &hlc);
    at->keep->held_ms = hlc >> 16;
    uint64_t unanswered = stable.until > first ? stable.until : first;
    if (status == MESHSYNC_OK) {
        status = msy_checkpoint_weigh(&query->in, wanted, 1, &unanswered);
    }
    return status == MESHSYNC_OK ? blocker_explain(at, unanswered != 0 ? stable.device : NULL)
                                 : status;
}

meshsync_status msy_blocker_limit(struct msy_blocker_query *query, uint64_t wanted,
                                  struct msy_limit *keep)
{
    struct blocker at = {.query = query, .keep = keep};
    const meshsync_status status = blocker_open(&at);
    return status == MESHSYNC_OK ? blocker_limit(&at, wanted) : status;
}

meshsync_status msy_blocker_current(struct msy_blocker_query *query, struct msy_limit *keep)
{
    struct blocker at = {.query = query, .keep = keep};
    uint8_t signer[32];
    uint64_t checkpoint = 0;
    bool voided = false;
    *keep = (struct msy_limit){.lsn = UINT64_MAX};
    meshsync_status status = blocker_open(&at);
    if (status == MESHSYNC_OK) {
        status = msy_theft_find_held(&query->in, query->params->perms, signer, &voided);
    }
    if (status == MESHSYNC_OK && (voided || at.unreconciled)) {
        return voided ? blocker_set(&at, MESHSYNC_HELD_BY_STOLEN, signer)
                      : blocker_set(&at, MESHSYNC_HELD_BY_UNRECONCILED, query->self);
    }
    if (status == MESHSYNC_OK) {
        status = msy_checkpoint_last(&query->in, &checkpoint, NULL);
    }
    if (status == MESHSYNC_OK) {
        status = blocker_limit(&at, checkpoint > at.stubs ? checkpoint : at.stubs);
    }
    if (status == MESHSYNC_OK && query->expected &&
        keep->held_ms + BLOCKER_PATIENCE_MS > query->params->now_ms) {
        *keep = (struct msy_limit){.lsn = UINT64_MAX};
    }
    return status;
}
