/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the time and the cut of the snapshots that this node signs. */
#include "replica/snapshot_sign.h"

#include "replica/access_update.h"
#include "replica/common.h"
#include "replica/compact_checkpoint.h"
#include "replica/image_build.h"
#include "replica/image_lease.h"
#include "replica/snapshot_build.h"

/* A named signer signs unasked once the unsealed changes exceed this size and half the image. */
enum { SIGN_UNSEALED_BYTES_MIN = 65536 };
/* Automatic compaction also seals fewer changes once the oldest has waited long enough. A node that
 * can sign alone waits a millisecond for every SIGN_BYTES_PER_MS of the image, which keeps the
 * computing of images far below 1% of the time. No node waits longer than a day. */
enum { SIGN_BYTES_PER_MS = 100, SIGN_WAIT_MS_MAX = 24 * 60 * 60 * 1000 };
/* Named signers wait for different times in this range before they merge snapshots. If they all
 * merged at once, their new snapshots would again be concurrent. */
enum { SIGN_MERGE_MS_MIN = 1000, SIGN_MERGE_SPREAD_MS = 8000 };

meshsync_status msy_sign_role(struct msy_replica *replica, struct msy_space_state *space,
                              enum msy_signer_role *role)
{
    const struct msy_perms *perms = NULL;
    bool known = false;
    bool allowed = false;
    *role = MSY_SIGNER_NONE;
    if (space->row.joining || space->row.left || space->perms_unsure) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_seal_perms(replica, space, &perms);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const enum msy_signer_role found =
        perms == NULL
            ? MSY_SIGNER_MEMBER
            : msy_signer_role(msy_perms_now(perms, msy_identity_public(replica->identity)),
                              space->row.version);
    if (found != MSY_SIGNER_NONE) {
        status = msy_checkpoint_allowed(replica->txn, space->number, &known, &allowed);
    }
    *role = status == MESHSYNC_OK && known && allowed ? found : MSY_SIGNER_NONE;
    return status;
}

meshsync_status msy_sign_sealed_lsn(struct msy_replica *replica, struct msy_space_state *space,
                                    uint64_t *lsn)
{
    struct msy_seal_state *seal = &space->seal;
    meshsync_status status = MESHSYNC_OK;
    if (seal->since.sealed_lsn == 0) {
        status = msy_seal_limit(replica->txn, replica->alloc, space->number, lsn);
        seal->since.sealed_lsn = status == MESHSYNC_OK ? *lsn : 0;
        seal->since.weighed_lsn = seal->since.sealed_lsn;
    }
    *lsn = seal->since.sealed_lsn;
    return status;
}

/* ---- The unsealed changes ---- */

/* Adds up the sizes of the unsealed changes that write data, until they total `enough` bytes. Sets
 * *more if the limiter ended the step first. */
static meshsync_status sign_weigh(struct msy_replica *replica, struct msy_space_state *space,
                                  uint64_t enough, struct msy_replica_limiter *limiter, bool *more)
{
    struct msy_seal_state *seal = &space->seal;
    uint64_t lsn = 0;
    meshsync_status status = msy_sign_sealed_lsn(replica, space, &lsn);
    *more = false;
    const uint32_t mark = msy_store_mark(replica->txn);
    while (status == MESHSYNC_OK && seal->since.unsealed_bytes < enough && !*more &&
           seal->since.weighed_lsn <= replica->lsn_last) {
        msy_store_release(replica->txn, mark);
        struct msy_record record;
        lsn = seal->since.weighed_lsn;
        status = msy_history_peek_from(replica->txn, &lsn, &record);
        if (status != MESHSYNC_OK) {
            break;
        }
        if (record.space == space->number && !msy_record_is_stub(&record) &&
            msy_change_is_worth_sealing(record.change)) {
            seal->since.unsealed_lsn =
                seal->since.unsealed_bytes == 0 ? lsn : seal->since.unsealed_lsn;
            seal->since.unsealed_bytes += record.change.len;
        }
        seal->since.weighed_lsn = lsn + 1;
        *more = seal->since.unsealed_bytes < enough && limiter != NULL && limiter->enough(limiter);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Sets *waited if the oldest unsealed change is at least `wait_ms` old. */
static meshsync_status sign_has_waited(const struct msy_replica *replica,
                                       const struct msy_space_state *space, uint64_t wait_ms,
                                       bool *waited)
{
    uint64_t hlc = 0;
    const meshsync_status status =
        msy_control_timestamp(replica->txn, space->seal.since.unsealed_lsn, &hlc);
    *waited =
        (hlc >> 16) + (wait_ms < SIGN_WAIT_MS_MAX ? wait_ms : SIGN_WAIT_MS_MAX) <= replica->now_ms;
    return status;
}

/* ---- Starting to sign ---- */

/* Gets the LSN before which this device may seal all changes. It is 0 if the device cannot sign. */
static meshsync_status sign_reach(struct msy_replica *replica, struct msy_space_state *space,
                                  enum msy_signer_role role, bool force, uint64_t *until)
{
    const struct msy_checkpoints in = msy_seal_context(replica, space);
    const struct msy_seal_state *seal = &space->seal;
    struct msy_stable stable = {.until = UINT64_MAX};
    bool unreconciled = false;
    *until = 0;
    if (role == MSY_SIGNER_NONE ||
        (seal->failed_ms != 0 && replica->now_ms - seal->failed_ms < MSY_SEAL_RETRY_MS)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_history_unreconciled(replica->txn, space->number, &unreconciled);
    if (status == MESHSYNC_OK && role == MSY_SIGNER_ADMINISTRATOR) {
        /* Its own later decisions cannot exclude a change that it already has. */
        status = msy_checkpoint_stable(&in, space->perms, msy_identity_public(replica->identity),
                                       &stable);
    }
    if (status == MESHSYNC_OK && (force || !unreconciled)) {
        *until = stable.until <= replica->lsn_last ? stable.until : replica->lsn_last + 1;
        *until = *until > seal->signed_lsn ? *until : 0; /* Never sign the same cut again. */
    }
    return status;
}

/* Adds the tips of `from` that `other` does not cover to `cut`. */
static meshsync_status sign_add_tips(const struct msy_checkpoints *in,
                                     const struct msy_vector *from, const struct msy_vector *other,
                                     struct msy_vector *cut)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < from->count && status == MESHSYNC_OK; i++) {
        const struct msy_tip *tip = &from->tips[i];
        bool covered = false;
        status = msy_history_covers(in->txn, in->space, other, &tip->actor, tip->seq, &covered);
        status = status == MESHSYNC_OK && !covered ? msy_vector_raise(cut, tip) : status;
    }
    return status;
}

/* Gets the version vector that the log had at LSN `last`. */
static meshsync_status sign_vector_at(const struct msy_checkpoints *in, uint64_t last,
                                      struct msy_vector *vector)
{
    struct msy_decision_list tips = {.count = 0};
    struct msy_cursor cursor;
    struct msy_tip tip;
    struct msy_buf array;
    msy_buf_init(&array, in->alloc, MSY_CERT_BYTES_MAX);
    meshsync_status status = msy_cut_write(in->txn, in->space, last, &array);
    msy_cursor_init(&cursor, msy_buf_bytes(&array));
    if (status == MESHSYNC_OK && !msy_cut_parse_tips(&cursor, &tips)) {
        status = MESHSYNC_E_FORGOTTEN;
    }
    while (status == MESHSYNC_OK && msy_decision_next_tip(&tips, &tip)) {
        status = msy_history_resolve_tip(in->txn, in->space, &tip);
        status = status == MESHSYNC_OK ? msy_vector_raise(vector, &tip) : status;
    }
    msy_buf_fini(&array);
    return status;
}

/* Removes the tips that a later epoch continues, which the union of several snapshots can have. A
 * node that installs the snapshot would keep them in its version vector. */
static meshsync_status sign_drop_covered(const struct msy_checkpoints *in, struct msy_vector *cut)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = cut->count; i > 0 && status == MESHSYNC_OK; i--) {
        struct msy_tip tip = cut->tips[i - 1];
        const struct msy_vector one = {.tips = &tip, .count = 1};
        msy_vector_drop(cut, &tip.actor);
        status = sign_add_tips(in, &one, cut, cut);
    }
    return status;
}

/* Computes the cut of the changes before `until` and of all held snapshots. */
static meshsync_status sign_cut(struct msy_replica *replica, const struct msy_space_state *space,
                                uint64_t until, struct msy_vector *cut)
{
    const struct msy_checkpoints in = msy_seal_context(replica, space);
    struct msy_vector stable;
    struct msy_vector held;
    if (until > replica->lsn_last) {
        return msy_history_vector(in.txn, in.space, cut);
    }
    msy_vector_init(&stable, replica->alloc);
    msy_vector_init(&held, replica->alloc);
    meshsync_status status = sign_vector_at(&in, until - 1, &stable);
    status = status == MESHSYNC_OK ? msy_seal_raise(in.txn, in.space, &held) : status;
    status = status == MESHSYNC_OK ? sign_add_tips(&in, &stable, &held, cut) : status;
    status = status == MESHSYNC_OK ? sign_add_tips(&in, &held, cut, cut) : status;
    status = status == MESHSYNC_OK ? sign_drop_covered(&in, cut) : status;
    msy_vector_fini(&held);
    msy_vector_fini(&stable);
    return status;
}

/* Writes an unsigned certificate. The job adds the excluded changes. */
static meshsync_status sign_draft(struct msy_replica *replica, const struct msy_space_state *space,
                                  uint64_t until, struct msy_buf *draft)
{
    struct msy_cert cert = {.flags = 0};
    struct msy_vector cut;
    struct msy_buf tips;
    bool unreconciled = false;
    msy_vector_init(&cut, replica->alloc);
    msy_buf_init(&tips, replica->alloc, MSY_CERT_BYTES_MAX);
    meshsync_status status = msy_history_unreconciled(replica->txn, space->number, &unreconciled);
    if (status == MESHSYNC_OK) {
        status = sign_cut(replica, space, until, &cut);
    }
    if (status == MESHSYNC_OK) {
        status = msy_image_describe_tips(replica->txn, space->number, &cut, &tips);
    }
    if (status == MESHSYNC_OK) {
        cert.flags = unreconciled ? MSY_CERT_FORCED : 0;
        cert.tips = msy_buf_bytes(&tips);
        memcpy(cert.space, space->row.id, sizeof cert.space);
        memcpy(cert.signer, msy_identity_public(replica->identity), sizeof cert.signer);
        status = msy_cert_write(&cert, NULL, NULL, draft);
    }
    msy_buf_fini(&tips);
    msy_vector_fini(&cut);
    return status;
}

/* Starts to compute a snapshot of the changes before `until`. Sets *busy if it must wait. */
static meshsync_status sign_start(struct msy_replica *replica, struct msy_space_state *space,
                                  uint64_t until, bool *busy)
{
    struct msy_buf draft;
    meshsync_status status = msy_build_busy(replica, space, busy);
    if (status != MESHSYNC_OK || *busy) {
        return status;
    }
    msy_buf_init(&draft, replica->alloc, MSY_CERT_BYTES_MAX);
    status = sign_draft(replica, space, until, &draft);
    if (status == MESHSYNC_OK) {
        /* A decision that is being prepared from an older state must not exclude these changes. */
        space->acked_lsn = replica->lsn_last;
        space->seal.signed_lsn = until;
        status = msy_build_start(replica, space, msy_buf_bytes(&draft));
    } else if (status == MESHSYNC_E_LIMIT || status == MESHSYNC_E_FORGOTTEN) {
        msy_replica_log(replica, MSY_LOG_WARN, space->number,
                        "cannot sign a snapshot of space %u: %s", space->first,
                        meshsync_strerror(status));
        space->seal.failed_ms = replica->now_ms;
        status = MESHSYNC_OK;
    }
    msy_buf_fini(&draft);
    return status;
}

/* ---- Signing without a local request ---- */

/* Sets *due if several snapshots have been held for this signer's delay. */
static meshsync_status sign_must_merge(struct msy_replica *replica, struct msy_space_state *space,
                                       bool *due)
{
    const uint64_t delay_ms =
        SIGN_MERGE_MS_MIN +
        msy_get_be32(msy_identity_public(replica->identity)) % SIGN_MERGE_SPREAD_MS;
    struct msy_seal_state *seal = &space->seal;
    struct msy_seal_slots slots;
    const meshsync_status status = msy_seal_slots(replica->txn, space->number, &slots);
    if (status == MESHSYNC_OK && slots.held > 1 && seal->since.merge_ms == 0 &&
        msy_lease_blocker(replica, space) == NULL) {
        seal->since.merge_ms = replica->now_ms;
    }
    *due = seal->since.merge_ms != 0 && replica->now_ms - seal->since.merge_ms >= delay_ms;
    return status;
}

meshsync_status msy_sign_unsealed_stubs(struct msy_replica *replica, struct msy_space_state *space,
                                        uint64_t *lsn)
{
    struct msy_watermark watermark = {.lsn = 0};
    uint64_t sealed = 0;
    *lsn = 0;
    meshsync_status status = msy_watermark_read(replica->txn, space->number, &watermark);
    if (status != MESHSYNC_OK || watermark.past == 0) {
        return status;
    }
    status = msy_sign_sealed_lsn(replica, space, &sealed);
    /* Stubs from a peer raised only `past`, which installing a snapshot does too. */
    if (status == MESHSYNC_OK && (sealed == 1 || sealed < watermark.lsn)) {
        *lsn = sealed == 1 ? watermark.past : watermark.lsn - 1;
    }
    return status;
}

/* Asks the administrators to seal stubs. Only stubs from before an upgrade lack a checkpoint. */
static meshsync_status sign_request_for_stubs(struct msy_replica *replica,
                                              struct msy_space_state *space)
{
    const struct msy_checkpoints in = msy_seal_context(replica, space);
    uint64_t stubs = 0;
    uint64_t checkpoint = 0;
    meshsync_status status = msy_sign_unsealed_stubs(replica, space, &stubs);
    if (status != MESHSYNC_OK || stubs == 0 || space->row.left || space->seal.signed_lsn != 0) {
        return status;
    }
    status = msy_checkpoint_last(&in, &checkpoint, NULL);
    return status == MESHSYNC_OK && checkpoint == 0
               ? msy_checkpoint_request(replica, space, 1, replica->lsn_last + 1, 1)
               : status;
}

meshsync_status msy_sign_is_requested(struct msy_replica *replica, struct msy_space_state *space,
                                      enum msy_signer_role role, bool *due)
{
    const struct msy_checkpoints in = msy_seal_context(replica, space);
    uint64_t checkpoint = 0;
    uint64_t sealed = 0;
    uint64_t until = 0;
    uint64_t stubs = 0;
    *due = false;
    meshsync_status status = msy_checkpoint_last(&in, &checkpoint, NULL);
    status = status == MESHSYNC_OK ? msy_sign_unsealed_stubs(replica, space, &stubs) : status;
    checkpoint = stubs > checkpoint ? stubs : checkpoint;
    if (role == MSY_SIGNER_NAMED && space->erasure_lsn > checkpoint) {
        checkpoint = space->erasure_lsn;
    }
    if (status == MESHSYNC_OK && role == MSY_SIGNER_NAMED) {
        status = sign_must_merge(replica, space, due);
    }
    if (status != MESHSYNC_OK || (checkpoint == 0 && !*due)) {
        return status;
    }
    status = msy_sign_sealed_lsn(replica, space, &sealed);
    if (status == MESHSYNC_OK && (*due || sealed <= checkpoint)) {
        status = sign_reach(replica, space, role, false, &until);
    }
    *due = *due ? until != 0 : until > sealed;
    if (status == MESHSYNC_OK && *due && until <= checkpoint) {
        /* The newest checkpoint is not stable, or this log has changes before it that another
         * administrator lacked. Sign the stable part if it has any data. */
        status = msy_checkpoint_weigh(&in, until, 1, &sealed);
        *due = sealed != 0;
    }
    return status;
}

meshsync_status msy_sign_unasked(struct msy_replica *replica, struct msy_space_state *space,
                                 struct msy_replica_limiter *limiter, bool *more)
{
    enum msy_signer_role role = MSY_SIGNER_NONE;
    struct msy_seal_slots slots = {0};
    uint64_t until = 0;
    bool due = false;
    bool busy = false;
    *more = false;
    meshsync_status status = msy_sign_role(replica, space, &role);
    if (status == MESHSYNC_OK && role != MSY_SIGNER_NONE) {
        status = msy_sign_is_requested(replica, space, role, &due);
    }
    if (status == MESHSYNC_OK && !due && role == MSY_SIGNER_NAMED) {
        status = msy_seal_slots(replica->txn, space->number, &slots);
        const uint64_t half = slots.image_bytes / 2;
        const uint64_t enough =
            1 + (half > SIGN_UNSEALED_BYTES_MIN ? half : SIGN_UNSEALED_BYTES_MIN);
        status = status == MESHSYNC_OK ? sign_weigh(replica, space, enough, limiter, more) : status;
        due = space->seal.since.unsealed_bytes >= enough;
    }
    if (status == MESHSYNC_OK && due) {
        status = sign_reach(replica, space, role, false, &until);
    }
    if (status == MESHSYNC_OK && until != 0) {
        status = sign_start(replica, space, until, &busy);
    } else if (status == MESHSYNC_OK) {
        status = sign_request_for_stubs(replica, space);
    }
    space->seal.retry = busy;
    return status;
}

/* ---- Signing for a compaction ---- */

static uint64_t sign_wanted(const struct msy_replica_event *event)
{
    return event->seal_lsn > event->lsn ? event->seal_lsn : event->lsn;
}

static bool sign_wants_unsealed(const struct msy_seal_state *seal,
                                const struct msy_replica_event *event)
{
    return seal->since.unsealed_bytes != 0 && seal->since.unsealed_lsn < sign_wanted(event);
}

/* Sets *due if the unsealed changes that the event wants are worth a snapshot, or if an
 * application compacts while several snapshots are held. `alone` is true if this node can sign
 * without asking anybody. */
static meshsync_status sign_is_worthwhile(struct msy_replica *replica,
                                          struct msy_space_state *space,
                                          const struct msy_replica_event *event, bool alone,
                                          bool *more, bool *due)
{
    const struct msy_seal_state *seal = &space->seal;
    struct msy_seal_slots slots;
    meshsync_status status = msy_seal_slots(replica->txn, space->number, &slots);
    const uint64_t enough = event->ask_bytes == 1 ? 1 : 1 + slots.image_bytes / 2;
    if (status == MESHSYNC_OK) {
        status = sign_weigh(replica, space, enough, event->limiter, more);
    }
    if (status != MESHSYNC_OK || *more) {
        return status;
    }
    if (!sign_wants_unsealed(seal, event)) {
        *due = event->ask_bytes == 1 && slots.held > 1 && msy_lease_blocker(replica, space) == NULL;
        return MESHSYNC_OK;
    }
    *due = seal->since.unsealed_bytes >= enough;
    return *due ? MESHSYNC_OK
                : sign_has_waited(replica, space,
                                  alone ? slots.image_bytes / SIGN_BYTES_PER_MS : UINT64_MAX, due);
}

meshsync_status msy_sign_for_compaction(struct msy_replica *replica, struct msy_space_state *space,
                                        const struct msy_replica_event *event, bool *more)
{
    const struct msy_seal_state *seal = &space->seal;
    enum msy_signer_role role = MSY_SIGNER_NONE;
    uint64_t until = 0;
    bool due = false;
    bool busy = false;
    *more = false;
    meshsync_status status = msy_authz_update(replica, space);
    if (status == MESHSYNC_OK) {
        status = msy_sign_role(replica, space, &role);
    }
    if (status == MESHSYNC_OK) {
        status = sign_reach(replica, space, role, event->force != 0, &until);
    }
    const bool alone = until > replica->lsn_last;
    if (status == MESHSYNC_OK) {
        status = sign_is_worthwhile(replica, space, event, alone, more, &due);
    }
    if (status != MESHSYNC_OK || !due) {
        return status;
    }
    if (!alone && !sign_wants_unsealed(seal, event)) {
        return msy_checkpoint_request_merge(replica, space, seal->since.sealed_lsn);
    }
    if (alone || until > seal->since.unsealed_lsn) {
        status = sign_start(replica, space, until, &busy);
        *more = !busy;
        return status;
    }
    return msy_checkpoint_request(replica, space, seal->since.unsealed_lsn, sign_wanted(event),
                                  event->ask_bytes);
}
