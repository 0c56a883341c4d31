/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the job that computes an image, and then signs, adopts or refuses the snapshot. */
#include "replica/snapshot_build.h"

#include "replica/access_track.h"
#include "replica/access_update.h"
#include "replica/background.h"
#include "replica/common.h"
#include "replica/image_build.h"
#include "replica/step_limit.h"

/* Number of failed adoptions that are remembered. An older one is tried again if it is offered. */
enum { BUILD_FAILURES_MAX = 64 };
/* A compaction that has had no step for this long was abandoned, and delays no image. */
enum { BUILD_COMPACTION_MS = 1000 };
/* Number of pins that are deleted between two questions to the limiter. */
enum { BUILD_RELEASE_ROWS = 16 };
/* Number of excluded changes that are listed between two questions to the limiter. */
enum { BUILD_LIST_CHANGES = 128 };

struct build_failure {
    uint8_t id[MSY_CERT_ID_BYTES];
    uint32_t space;
    enum msy_build_failure why;
};

/* The listing of the changes of the job's cut that this node excludes. */
struct build_list {
    struct msy_image_listing at;
    uint64_t permissions, invalidation; /* The listing starts again if one of these changes. */
    uint64_t unit; /* Changes per slice. Each interruption doubles it, so that the listing ends. */
    meshsync_status status; /* E_BUSY until it is complete, and E_LIMIT if the list is too long. */
    bool drafted;           /* True once the slot's certificate has its excluded changes. */
};

struct msy_sealing {
    struct msy_image_job *job; /* Owned; NULL if no image is being computed. */
    uint32_t space, slot;      /* The copy and the slot of `job`. */
    struct build_list list;
    struct msy_buf excluded; /* The result of `list`. */
    struct build_failure failures[BUILD_FAILURES_MAX];
    uint32_t failures_next;
};

static meshsync_status build_open(struct msy_replica *replica)
{
    if (replica->sealing == NULL) {
        replica->sealing = (struct msy_sealing *)msy_new(replica->alloc, sizeof *replica->sealing);
        if (replica->sealing != NULL) {
            msy_buf_init(&replica->sealing->excluded, replica->alloc, MSY_CERT_BYTES_MAX);
        }
    }
    return replica->sealing != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

void msy_build_close(struct msy_replica *replica)
{
    if (replica->sealing != NULL) {
        msy_image_job_free(replica->sealing->job);
        msy_buf_fini(&replica->sealing->excluded);
        msy_free(replica->alloc, replica->sealing, sizeof *replica->sealing);
        replica->sealing = NULL;
    }
}

static void build_end_job(struct msy_sealing *own)
{
    msy_image_job_free(own->job);
    own->job = NULL;
}

/* The snapshots of a space must not change while a new copy of it is being built. */
static bool build_is_installing(const struct msy_replica *replica,
                                const struct msy_space_state *space)
{
    return replica->hidden != NULL && replica->hidden->first == space->first;
}

/* Returns the space whose image is being computed, or NULL. Ends the job if that copy is gone or
 * is about to be replaced. */
static struct msy_space_state *build_running(struct msy_replica *replica)
{
    struct msy_sealing *own = replica->sealing;
    if (own == NULL || own->job == NULL) {
        return NULL;
    }
    struct msy_space_state *space = msy_replica_space(replica, own->space);
    if (space == NULL || space->erased || build_is_installing(replica, space)) {
        build_end_job(own);
        return NULL;
    }
    return space;
}

/* ---- Failures ---- */

enum msy_build_failure msy_build_failure(const struct msy_replica *replica,
                                         const struct msy_space_state *space,
                                         const struct msy_cert *cert)
{
    uint8_t id[MSY_CERT_ID_BYTES];
    msy_cert_id(&replica->hasher, cert, id);
    for (uint32_t i = 0; replica->sealing != NULL && i < BUILD_FAILURES_MAX; i++) {
        const struct build_failure *failure = &replica->sealing->failures[i];
        if (failure->space == space->number && memcmp(failure->id, id, sizeof id) == 0) {
            return failure->why;
        }
    }
    return MSY_BUILD_UNTRIED;
}

static meshsync_status build_remember(struct msy_replica *replica,
                                      const struct msy_space_state *space,
                                      const struct msy_cert *cert, enum msy_build_failure why)
{
    const meshsync_status status = build_open(replica);
    if (status == MESHSYNC_OK) {
        struct msy_sealing *own = replica->sealing;
        struct build_failure *failure = &own->failures[own->failures_next++ % BUILD_FAILURES_MAX];
        *failure = (struct build_failure){.space = space->number, .why = why};
        msy_cert_id(&replica->hasher, cert, failure->id);
    }
    return status;
}

meshsync_status msy_build_refuse(struct msy_replica *replica, const struct msy_space_state *space,
                                 const struct msy_cert *cert, const char *why)
{
    const meshsync_status status = build_remember(replica, space, cert, MSY_BUILD_REFUSED);
    return status == MESHSYNC_OK ? msy_seal_alarm(replica, space, cert->signer, why) : status;
}

/* ---- Adopting ---- */

/* Sets *accepted if the result confirms the certificate. */
static meshsync_status build_compare(struct msy_replica *replica, struct msy_space_state *space,
                                     const struct msy_cert *cert,
                                     const struct msy_image_result *result, bool *accepted)
{
    const struct msy_checkpoints in = msy_seal_context(replica, space);
    enum msy_theft_verdict theft = MSY_THEFT_NONE;
    if (result->outcome == MSY_IMAGE_CANNOT_COMPUTE) {
        return build_remember(replica, space, cert, MSY_BUILD_CANNOT_COMPUTE);
    }
    if (result->outcome == MSY_IMAGE_INVALID) {
        return msy_build_refuse(replica, space, cert,
                                "was refused: it omits a cause of one of its changes");
    }
    if (memcmp(result->digest, cert->digest, sizeof cert->digest) != 0) {
        return result->exact ? msy_build_refuse(replica, space, cert,
                                                "was refused: its changes give other data on this "
                                                "node. Verify both nodes, and revoke a false one")
                             : build_remember(replica, space, cert, MSY_BUILD_DIFFERS);
    }
    /* The signer may have been reported as stolen while the image was computed. */
    const meshsync_status status =
        msy_theft_judge(&in, msy_track_latest_perms(space), cert, &theft);
    *accepted = theft == MSY_THEFT_NONE;
    return status;
}

/* ---- Signing ---- */

static bool build_is_unsigned(const struct msy_cert *cert)
{
    static const uint8_t none[MSY_CHANGE_SIGNATURE_BYTES];
    return memcmp(cert->bytes.data + cert->bytes.len - sizeof none, none, sizeof none) == 0;
}

static void build_sign(void *user, meshsync_bytes message,
                       uint8_t signature[MSY_CHANGE_SIGNATURE_BYTES])
{
    msy_identity_sign(((const struct msy_replica *)user)->identity, message, signature);
}

/* Returns true if this device may still sign, and no access decision since the start of the job
 * has changed which changes of the cut are excluded. */
static bool build_is_current(struct msy_replica *replica, struct msy_space_state *space,
                             const struct msy_cert *cert)
{
    const struct msy_sealing *own = replica->sealing;
    const uint8_t *self = msy_identity_public(replica->identity);
    const struct msy_perms *perms = msy_track_latest_perms(space);
    return own->list.status == MESHSYNC_OK && !space->perms_unsure &&
           memcmp(cert->signer, self, sizeof cert->signer) == 0 &&
           msy_bytes_equal(msy_buf_bytes(&own->excluded), cert->excluded) &&
           (perms == NULL ||
            msy_signer_role(msy_perms_now(perms, self), space->row.version) != MSY_SIGNER_NONE);
}

/* Completes and signs the certificate of the slot. Sets *accepted if it did. */
static meshsync_status build_certify(struct msy_replica *replica, struct msy_space_state *space,
                                     struct msy_pins *pins, struct msy_cert cert,
                                     const struct msy_image_result *result, bool *accepted)
{
    struct msy_buf bytes;
    if (result->outcome != MSY_IMAGE_DONE) {
        space->seal.failed_ms = replica->now_ms;
        msy_replica_log(replica, MSY_LOG_WARN, space->number,
                        "cannot sign a snapshot of space %u: %s", space->first,
                        replica->sealing->list.drafted ? "changes that it needs are discarded"
                                                       : meshsync_strerror(MESHSYNC_E_LIMIT));
        return MESHSYNC_OK;
    }
    *accepted = build_is_current(replica, space, &cert);
    if (!*accepted) {
        space->seal.signed_lsn = 0;
        space->seal.controls = 0; /* Consider signing again. */
        return MESHSYNC_OK;
    }
    cert.hlc = result->hlc;
    cert.image_bytes = result->image_bytes;
    memcpy(cert.digest, result->digest, sizeof cert.digest);
    msy_buf_init(&bytes, replica->alloc, MSY_CERT_BYTES_MAX);
    meshsync_status status = msy_cert_write(&cert, build_sign, replica, &bytes);
    if (status == MESHSYNC_OK) {
        status = msy_pins_put_slot(pins, MSY_SLOT_SNAPSHOT, MSY_SLOT_BUILDING,
                                   msy_buf_bytes(&bytes), replica->alloc);
    }
    msy_buf_fini(&bytes);
    /* A forced snapshot defines the state, which is therefore reconciled. */
    return status == MESHSYNC_OK && (cert.flags & MSY_CERT_FORCED) != 0
               ? msy_unreconciled_clear(replica->txn, space->number)
               : status;
}

/* ---- Excluded changes ---- */

/* Adds the list to the certificate, if this node is to sign it. */
static meshsync_status build_draft(struct msy_replica *replica, struct msy_pins *pins,
                                   struct msy_cert cert)
{
    struct msy_sealing *own = replica->sealing;
    struct msy_buf bytes;
    own->list.drafted = own->list.status == MESHSYNC_OK || !build_is_unsigned(&cert);
    if (!own->list.drafted || !build_is_unsigned(&cert) ||
        msy_bytes_equal(cert.excluded, msy_buf_bytes(&own->excluded))) {
        return MESHSYNC_OK;
    }
    cert.excluded = msy_buf_bytes(&own->excluded);
    msy_buf_init(&bytes, replica->alloc, MSY_CERT_BYTES_MAX);
    meshsync_status status = msy_cert_write(&cert, NULL, NULL, &bytes);
    if (status == MESHSYNC_OK) {
        status = msy_pins_put_slot(pins, MSY_SLOT_SNAPSHOT, MSY_SLOT_BUILDING,
                                   msy_buf_bytes(&bytes), replica->alloc);
    }
    msy_buf_fini(&bytes);
    return status;
}

static meshsync_status build_list_some(struct msy_replica *replica,
                                       struct msy_replica_limiter *limiter)
{
    struct msy_sealing *own = replica->sealing;
    struct build_list *list = &own->list;
    struct msy_pins pins = {replica->txn, own->space, own->slot};
    struct msy_slot slot;
    struct msy_vector cut;
    meshsync_status status = msy_pins_get_slot(&pins, &slot);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_vector_init(&cut, replica->alloc);
    status = msy_pins_cert_vector(pins.txn, pins.space, &slot.cert, &cut);
    for (bool more = status == MESHSYNC_OK; more;) {
        status = msy_image_describe_excluded(pins.txn, pins.space, &cut, list->unit, &list->at,
                                             &own->excluded);
        more = status == MESHSYNC_E_BUSY && !msy_step_enough(limiter, replica->txn);
    }
    msy_vector_fini(&cut);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_LIMIT) {
        return status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
    }
    list->status = status;
    return list->drafted ? MESHSYNC_OK : build_draft(replica, &pins, slot.cert);
}

/* Brings the list up to date, as far as the limiter allows. */
static meshsync_status build_list(struct msy_replica *replica, struct msy_space_state *space,
                                  struct msy_replica_limiter *limiter)
{
    struct build_list *list = &replica->sealing->list;
    struct msy_invalidation marked = {.at = 0};
    const meshsync_status status = msy_history_invalidation(replica->txn, space->number, &marked);
    if (list->unit == 0 || list->permissions != space->perms_generation ||
        list->invalidation != marked.at) {
        *list = (struct build_list){.permissions = space->perms_generation,
                                    .invalidation = marked.at,
                                    .unit = list->status == MESHSYNC_E_BUSY ? 2 * list->unit
                                                                            : BUILD_LIST_CHANGES,
                                    .status = MESHSYNC_E_BUSY,
                                    .drafted = list->drafted};
        msy_buf_reset(&replica->sealing->excluded);
    }
    return status == MESHSYNC_OK && list->status == MESHSYNC_E_BUSY
               ? build_list_some(replica, limiter)
               : status;
}

/* Returns false if the snapshot certainly seals no change that this node excludes. */
static bool build_may_reinstate(const struct msy_replica *replica, const struct msy_cert *cert)
{
    const struct msy_sealing *own = replica->sealing;
    return own->list.status != MESHSYNC_OK || own->list.at.omits ||
           msy_store_forked(replica->txn) ||
           (own->excluded.len > 0 &&
            !msy_bytes_equal(msy_buf_bytes(&own->excluded), cert->excluded));
}

/* ---- The job ---- */

static meshsync_status build_finish(struct msy_replica *replica, struct msy_space_state *space,
                                    uint32_t number, const struct msy_image_result *result)
{
    struct msy_pins pins = {replica->txn, space->number, number};
    struct msy_slot slot;
    bool accepted = false;
    bool own = false;
    bool reinstates = false;
    space->seal.announce = true;
    meshsync_status status = msy_pins_get_slot(&pins, &slot);
    if (status == MESHSYNC_OK) {
        reinstates = build_may_reinstate(replica, &slot.cert);
        own = build_is_unsigned(&slot.cert);
        status = own ? build_certify(replica, space, &pins, slot.cert, result, &accepted)
                     : build_compare(replica, space, &slot.cert, result, &accepted);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    space->seal.signed_lsn = accepted && !own ? 0 : space->seal.signed_lsn;
    status =
        accepted ? msy_seal_hold(replica, space, number) : msy_seal_release(replica, space, number);
    return status == MESHSYNC_OK && accepted && reinstates ? msy_authz_seal(replica, space)
                                                           : status;
}

static meshsync_status build_advance(struct msy_replica *replica, struct msy_space_state *space,
                                     struct msy_replica_limiter *limiter)
{
    struct msy_sealing *own = replica->sealing;
    struct msy_image_result result = {.outcome = MSY_IMAGE_MORE};
    replica->worked = true;
    meshsync_status status = msy_authz_update(replica, space);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = build_list(replica, space, limiter);
    if (status == MESHSYNC_OK && own->list.status != MESHSYNC_E_BUSY) {
        if (own->list.drafted) {
            status = msy_image_job_step(own->job, replica->txn, limiter, &result);
        } else {
            result.outcome = MSY_IMAGE_CANNOT_COMPUTE;
        }
    }
    if (status == MESHSYNC_OK && result.outcome == MSY_IMAGE_MORE) {
        return MESHSYNC_OK;
    }
    build_end_job(own);
    if (status == MESHSYNC_E_STORE_CORRUPT) { /* Give up until the repair has had some time. */
        msy_replica_log(replica, MSY_LOG_WARN, space->number,
                        "cannot compute a snapshot of space %u: a record is damaged", space->first);
        space->seal.signed_lsn = 0;
        space->seal.retry = true;
        space->seal.failed_ms = replica->now_ms;
        space->seal.damaged = true;
        space->seal.deferred = true;
        return msy_seal_release(replica, space, own->slot);
    }
    return status == MESHSYNC_OK ? build_finish(replica, space, own->slot, &result) : status;
}

static meshsync_status build_new_job(struct msy_replica *replica, struct msy_space_state *space,
                                     uint32_t slot)
{
    const meshsync_status status = build_open(replica);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_sealing *own = replica->sealing;
    own->space = space->number;
    own->slot = slot;
    own->list = (struct build_list){.unit = 0};
    own->job = msy_image_job_new(replica->alloc, space->number, slot, replica->set.hash_key);
    return own->job != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

meshsync_status msy_build_busy(struct msy_replica *replica, const struct msy_space_state *space,
                               bool *busy)
{
    const uint64_t now_ms = replica->now_ms;
    *busy = build_running(replica) != NULL || build_is_installing(replica, space) ||
            msy_store_flagged_space(replica->store) == space->number ||
            (space->seal.damaged && now_ms - space->seal.failed_ms < MSY_SEAL_RETRY_MS) ||
            (replica->compaction != NULL && now_ms - space->seal.compact_ms < BUILD_COMPACTION_MS);
    return *busy ? MESHSYNC_OK : msy_pins_building(replica->txn, space->number, busy);
}

meshsync_status msy_build_start(struct msy_replica *replica, struct msy_space_state *space,
                                meshsync_bytes cert)
{
    struct msy_pins pins = {replica->txn, space->number, 0};
    replica->worked = true;
    space->seal.has_work = true;
    space->seal.damaged = false;
    msy_background_request(replica, MSY_JOB_SNAPSHOT);
    const meshsync_status status =
        msy_pins_put_slot(&pins, MSY_SLOT_SNAPSHOT, MSY_SLOT_BUILDING, cert, replica->alloc);
    return status == MESHSYNC_OK ? build_new_job(replica, space, pins.slot) : status;
}

static meshsync_status build_release(struct msy_replica *replica, const struct msy_pins *pins,
                                     struct msy_replica_limiter *limiter)
{
    bool more = true;
    meshsync_status status = MESHSYNC_OK;
    replica->worked = true;
    do {
        status = msy_pins_drop(pins, BUILD_RELEASE_ROWS, &more);
    } while (status == MESHSYNC_OK && more && !msy_step_enough(limiter, replica->txn));
    return status;
}

meshsync_status msy_build_step(struct msy_replica *replica, struct msy_space_state *space,
                               struct msy_replica_limiter *limiter, bool *idle)
{
    struct msy_space_state *running = build_running(replica);
    struct msy_seal_slots slots = {0};
    *idle = false;
    if (running != NULL) {
        return build_advance(replica, running, limiter);
    }
    meshsync_status status = build_is_installing(replica, space)
                                 ? MESHSYNC_OK
                                 : msy_seal_slots(replica->txn, space->number, &slots);
    if (status == MESHSYNC_OK && slots.releasing != 0) {
        const struct msy_pins pins = {replica->txn, space->number, slots.releasing};
        return build_release(replica, &pins, limiter);
    }
    if (status == MESHSYNC_OK && slots.building != 0) { /* The node was restarted. */
        status = build_new_job(replica, space, slots.building);
        return status == MESHSYNC_OK ? build_advance(replica, space, limiter) : status;
    }
    *idle = true;
    return status;
}
