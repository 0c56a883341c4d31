/* SPDX-License-Identifier: Apache-2.0 */
/* Rebuilds a space by running the install job without a staged image. The hidden copy takes only
 * the signed changes and snapshots from the current one, as a new member would. Unlike a repair, it
 * relies on no index or path history of the current copy. To adopt a member's state, the job gets
 * that member's image in place of the held snapshots. */
#include "replica/install_rebuild.h"

#include "base/error.h"
#include "log/log.h"
#include "replica/background.h"
#include "replica/common.h"
#include "replica/compact_checkpoint.h"
#include "replica/install_stage.h"
#include "replica/snapshot_sign.h"
#include "state/state.h"

struct msy_space_state *msy_install_rebuilding(struct msy_replica *replica)
{
    const struct msy_install *install = replica->install;
    return install != NULL && install->rebuild.status == MESHSYNC_E_BUSY
               ? msy_replica_current(replica, install->rebuild.space)
               : NULL;
}

static const char *rebuilt_failure(meshsync_status status, bool adopts)
{
    if (status == MESHSYNC_E_CONFLICT) {
        return "its state depends on no snapshot: resync the member instead";
    }
    if (status == MESHSYNC_E_TIMEOUT) {
        return "the member has sent no other snapshot: connect the nodes, compact the space on the "
               "member, and try again";
    }
    if (status == MESHSYNC_E_FORGOTTEN) {
        return adopts ? "the member's snapshot lacks changes that are compacted here: compact the "
                        "space on the member, and try again"
                      : "a void snapshot has replaced its history: run the node, and resync it "
                        "with a member";
    }
    if (status == MESHSYNC_E_EXISTS) {
        return "its state is wrong, but replacing it would delete the version \"previous-copy\": "
               "export what you need from that, drop it, and try again";
    }
    if (status == MESHSYNC_E_STATE) {
        return "it is unreconciled, so only a signed snapshot can correct it: compact the space on "
               "a signer, and sync with that node";
    }
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        return "its log is damaged or incomplete: let it sync and verify it, or rejoin the space";
    }
    return status == MESHSYNC_E_BUSY
               ? "another space is being rebuilt: try again later"
               : "a second copy could not be written: check the disk, its free space and the "
                 "store's size limit";
}

/* Lets a space with a void snapshot sync. The mesh must load it before it hears of the member. */
static meshsync_status rebuilt_resume(struct msy_replica *replica, struct msy_space_state *space)
{
    space->row.left = false;
    msy_replica_space_changed(replica, space);
    return msy_replica_effect(replica, MSY_REPLICA_SPACES) != NULL
               ? msy_replica_put_row(replica, space)
               : MESHSYNC_E_NO_MEMORY;
}

/* Asks the signers for a snapshot of all changes. A signer must not ask, because it would answer
 * with its own state. */
static meshsync_status rebuilt_ask(struct msy_replica *replica, struct msy_space_state *space)
{
    enum msy_signer_role role = MSY_SIGNER_NONE;
    uint64_t sealed = 0;
    meshsync_status status = msy_sign_role(replica, space, &role);
    status = status == MESHSYNC_OK ? msy_sign_sealed_lsn(replica, space, &sealed) : status;
    return status == MESHSYNC_OK && role == MSY_SIGNER_NONE && space->row.version >= 2 &&
                   !space->row.left
               ? msy_checkpoint_request_merge(replica, space, sealed)
               : status;
}

static meshsync_status rebuilt_start(struct msy_replica *replica, struct msy_space_state *space,
                                     const struct msy_replica_event *event)
{
    struct msy_install *install = replica->install;
    const struct msy_checkpoints in = msy_seal_context(replica, space);
    const struct msy_perms *perms = NULL;
    struct msy_seal_slots slots = {.held = 0};
    uint8_t signer[32];
    bool unreconciled = false;
    memset(&install->rebuild, 0, sizeof install->rebuild);
    meshsync_status status = msy_history_unreconciled(replica->txn, space->number, &unreconciled);
    status = status == MESHSYNC_OK ? msy_seal_slots(replica->txn, space->number, &slots) : status;
    if (status == MESHSYNC_OK && slots.held > 0) {
        status = msy_seal_perms(replica, space, &perms);
    }
    if (status == MESHSYNC_OK) {
        status = msy_theft_find_held(&in, perms, signer, &install->rebuild.voided);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    install->rebuild.space = space->first;
    install->rebuild.adopts = event->bytes.len == sizeof install->rebuild.member;
    if (!install->rebuild.adopts) {
        install->rebuild.status = unreconciled ? MESHSYNC_E_STATE : MESHSYNC_E_BUSY;
        msy_background_request(replica, MSY_JOB_INSTALL);
        return MESHSYNC_OK;
    }
    memcpy(install->rebuild.member, event->bytes.data, event->bytes.len);
    install->rebuild.anyway = event->force != 0;
    install->rebuild.active_ms = replica->now_ms;
    install->rebuild.status = slots.held > 0 ? MESHSYNC_E_BUSY : MESHSYNC_E_CONFLICT;
    if (install->rebuild.voided) {
        return rebuilt_resume(replica, space);
    }
    return slots.held > 0 ? rebuilt_ask(replica, space) : MESHSYNC_OK;
}

/* Ends an adoption that makes no progress, and tells the mesh whose snapshots to offer. */
static meshsync_status rebuilt_watch(struct msy_replica *replica, struct msy_space_state *space,
                                     uint64_t timeout_ms)
{
    struct msy_install *install = replica->install;
    struct msy_staging list[MSY_STAGING_IMAGES_MAX];
    uint32_t count = 0;
    const meshsync_status status = msy_staging_list(replica->txn, space->number, list, &count);
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_SNAPSHOTS);
    if (status != MESHSYNC_OK || effect == NULL) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NO_MEMORY : status;
    }
    effect->space = space->first;
    effect->lsn_first = 1; /* See msy_sync_snapshots(). */
    if (msy_install_adopts(replica, space)) {
        uint64_t active_ms = install->rebuild.active_ms;
        for (uint32_t i = 0; i < count; i++) {
            const uint64_t at_ms =
                list[i].state == MSY_STAGING_COMPLETE ? replica->now_ms : list[i].active_ms;
            active_ms = at_ms > active_ms ? at_ms : active_ms;
        }
        install->rebuild.active_ms = active_ms < replica->now_ms ? active_ms : replica->now_ms;
        if (replica->now_ms - install->rebuild.active_ms <= timeout_ms) {
            effect->lsn_last = install->rebuild.voided;
            memcpy(effect->device, install->rebuild.member, sizeof effect->device);
            return MESHSYNC_OK;
        }
        install->rebuild.status =
            install->rebuild.lacking ? MESHSYNC_E_FORGOTTEN : MESHSYNC_E_TIMEOUT;
    }
    return space->row.left ? MESHSYNC_OK : msy_seal_check_void(replica, space);
}

meshsync_status msy_install_rebuild(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct msy_replica_event *event)
{
    meshsync_error error;
    const bool adopts = event->bytes.len > 0;
    const bool starts = event->erase == MSY_COPY_REBUILD;
    const bool busy = msy_install_rebuilding(replica) != NULL;
    if (starts && busy && (adopts || replica->install->rebuild.adopts)) {
        (void)msy_fail(&error, MESHSYNC_E_BUSY, "another resync is running: try again later");
        return msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, 0, NULL, &error);
    }
    meshsync_status status = msy_install_state(replica);
    status =
        status == MESHSYNC_OK && starts && !busy ? rebuilt_start(replica, space, event) : status;
    status = status == MESHSYNC_OK && adopts ? rebuilt_watch(replica, space, event->lsn) : status;
    const struct msy_install *install = replica->install;
    if (status != MESHSYNC_OK || install == NULL) {
        return status;
    }
    if (install->rebuild.space == space->first && install->rebuild.status == MESHSYNC_E_BUSY) {
        return msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, space->number, NULL, NULL);
    }
    /* A failed write restarts the replica, which loses the request. */
    status = install->rebuild.space == space->first ? install->rebuild.status
             : install->rebuild.space != 0          ? MESHSYNC_E_BUSY
                                                    : MESHSYNC_E_IO;
    if (status != MESHSYNC_OK) {
        (void)msy_fail(&error, status, "cannot rebuild \"%s\", because %s", space->row.name,
                       rebuilt_failure(status, adopts));
    }
    return msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, 0, NULL,
                              status != MESHSYNC_OK ? &error : NULL);
}

void msy_install_claim(struct msy_install_job *job)
{
    const struct msy_install *install = job->replica->install;
    job->rebuilds = job->staged_count == 0;
    for (uint32_t i = 0; i < job->staged_count && msy_install_adopts(job->replica, &job->copy);
         i++) {
        if (memcmp(job->staged[i].sender, install->rebuild.member,
                   sizeof install->rebuild.member) == 0) {
            job->staged[0] = job->staged[i];
            job->staged_count = 1;
            job->rebuilds = true;
        }
    }
    job->distrusts = job->rebuilds && (install->rebuild.adopts || install->rebuild.voided);
}

/* A swap makes earlier versions unreadable, so a correct copy is never replaced. */
meshsync_status msy_install_rebuilt(struct msy_install_job *job)
{
    struct msy_replica *replica = job->replica;
    struct msy_install_note note = {0};
    uint8_t before[32] = {0}, after[32] = {0};
    uint64_t entries = 0;
    meshsync_status status = msy_writeset_flush(&replica->set);
    status = status == MESHSYNC_OK ? msy_install_note_get(replica->txn, job->old, &note) : status;
    if (status == MESHSYNC_OK) {
        status = msy_collections_digest(replica->txn, job->copy.number, after, &entries);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_collections_digest(replica->txn, job->old, before, &entries);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_STORE_CORRUPT) {
        return status;
    }
    struct msy_install *install = replica->install;
    const bool same = status == MESHSYNC_OK && memcmp(before, after, sizeof after) == 0 &&
                      !install->rebuild.voided;
    const meshsync_status loss = job->distrusts ? MESHSYNC_E_FORGOTTEN : MESHSYNC_E_STORE_CORRUPT;
    status = job->lost && !install->rebuild.anyway ? loss
             : !same && note.kept != 0             ? MESHSYNC_E_EXISTS
                                                   : MESHSYNC_OK;
    /* The member may yet receive a later snapshot. */
    install->rebuild.lacking = install->rebuild.adopts && status == MESHSYNC_E_FORGOTTEN;
    install->rebuild.status = install->rebuild.lacking ? MESHSYNC_E_BUSY : status;
    if (!same && status == MESHSYNC_OK) {
        return MESHSYNC_OK;
    }
    install->lean = 0;
    (void)msy_install_problem(job, MSY_INSTALL_UNWANTED, 0, NULL);
    if (job->staged_count == 0) {
        return MESHSYNC_OK;
    }
    status = msy_staged_drop(replica, job->old, &job->staged[0]);
    return status == MESHSYNC_OK
               ? msy_staged_report(replica, job->old, &job->staged[0], MSY_STAGED_HELD, 0)
               : status;
}
