/* SPDX-License-Identifier: Apache-2.0 */
/* Rebuilds a space by running the install job without a staged image. The hidden copy takes only
 * the signed changes and snapshots from the current one, as a new member would. Unlike a repair, it
 * relies on no index or path history of the current copy. */
#include "replica/install_rebuild.h"

#include "base/error.h"
#include "log/log.h"
#include "replica/background.h"
#include "replica/common.h"
#include "state/state.h"

struct msy_space_state *msy_install_rebuilding(struct msy_replica *replica)
{
    const struct msy_install *install = replica->install;
    return install != NULL && install->rebuild.status == MESHSYNC_E_BUSY
               ? msy_replica_current(replica, install->rebuild.space)
               : NULL;
}

static const char *rebuilt_failure(meshsync_status status)
{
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

meshsync_status msy_install_rebuild(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct msy_replica_event *event)
{
    meshsync_error error;
    bool unreconciled = false;
    meshsync_status status = msy_install_state(replica);
    if (status == MESHSYNC_OK) {
        status = msy_history_unreconciled(replica->txn, space->number, &unreconciled);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_install *install = replica->install;
    if (event->erase == MSY_COPY_REBUILD && msy_install_rebuilding(replica) == NULL) {
        install->rebuild.space = space->first;
        install->rebuild.status = unreconciled ? MESHSYNC_E_STATE : MESHSYNC_E_BUSY;
        msy_background_request(replica, MSY_JOB_INSTALL);
    }
    if (msy_install_rebuilding(replica) == space) {
        return msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, space->number, NULL, NULL);
    }
    /* A failed write restarts the replica, which loses the request. */
    status = install->rebuild.space == space->first ? install->rebuild.status
             : install->rebuild.space != 0          ? MESHSYNC_E_BUSY
                                                    : MESHSYNC_E_IO;
    if (status != MESHSYNC_OK) {
        (void)msy_fail(&error, status, "cannot rebuild \"%s\", because %s", space->row.name,
                       rebuilt_failure(status));
    }
    return msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, 0, NULL,
                              status != MESHSYNC_OK ? &error : NULL);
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
    const bool same = status == MESHSYNC_OK && memcmp(before, after, sizeof after) == 0;
    status = job->lost                 ? MESHSYNC_E_STORE_CORRUPT
             : !same && note.kept != 0 ? MESHSYNC_E_EXISTS
                                       : MESHSYNC_OK;
    replica->install->rebuild.status = status;
    return same || status != MESHSYNC_OK ? msy_install_problem(job, MSY_INSTALL_UNWANTED, 0, NULL)
                                         : MESHSYNC_OK;
}
