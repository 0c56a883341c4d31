/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out how far a directory has come, but only while a peer or a trigger waits for it. */
#include "folder/peers.h"

#include <sys/eventfd.h>

#include "folder/outcome.h"
#include "folder/step.h"

/* Gets the LSN of the change in `id`, or the last one without `id`. Returns false on failure. */
static bool peers_find_lsn(meshsync_space *space, const uint8_t *id, uint64_t *lsn)
{
    struct msy_store_txn *txn = NULL;
    struct msy_actor actor;
    if (msy_node_begin_read(space->node, &txn, NULL) != MESHSYNC_OK) {
        return false;
    }
    meshsync_status status = MESHSYNC_OK;
    if (id == NULL) {
        status = msy_history_last_lsn(txn, lsn);
    } else {
        memcpy(&actor, id, sizeof actor);
        status = msy_history_find(txn, msy_space_in(txn, space->number), &actor,
                                  msy_get_be64(id + MSY_QUESTION_SEQ_AT), NULL, lsn);
    }
    msy_node_end_read(txn);
    *lsn = status == MESHSYNC_E_FORGOTTEN ? 1 : *lsn; /* A compacted change is old. */
    return status == MESHSYNC_OK || status == MESHSYNC_E_FORGOTTEN;
}

uint64_t msy_folder_peers_step(struct msy_folders *folders, struct msy_folder_slot *slot)
{
    uint64_t lsn = 0;
    const bool is_asked =
        atomic_exchange(&slot->is_asked, false) && peers_find_lsn(slot->folder->space, NULL, &lsn);
    const uint64_t due_ms = msy_folder_step(slot->folder, &folders->entry);
    if (is_asked) {
        meshsync_error behind = {0};
        if (msy_folder_has_installed(slot->folder, &folders->entry, &behind)) {
            atomic_store(&slot->installed_lsn, lsn);
        }
        (void)pthread_mutex_lock(&folders->lock);
        slot->behind = behind;
        (void)pthread_mutex_unlock(&folders->lock);
    }
    return due_ms;
}

static bool peers_decide(struct msy_folders *folders, struct msy_folder_slot *slot,
                         enum msy_folder_question question, uint64_t lsn)
{
    if (question != MSY_QUESTION_HAS_INSTALLED) {
        return question == MSY_QUESTION_HAS_FOLDER ||
               (question == MSY_QUESTION_IS_WORKING &&
                slot->info.state == MESHSYNC_FOLDER_SYNCING && slot->info.reason[0] == 0);
    }
    if (atomic_load(&slot->installed_lsn) >= lsn) {
        return true;
    }
    atomic_store(&slot->is_asked, true);
    (void)eventfd_write(folders->wake_fd, 1);
    return false;
}

bool msy_folder_peers_answer(meshsync_space *space, const uint8_t *id)
{
    const enum msy_folder_question question = (enum msy_folder_question)id[MSY_QUESTION_AT];
    struct msy_folders *folders = msy_folders_of(space->node);
    uint8_t own[MSY_CONTENT_ID_BYTES];
    uint64_t lsn = 0;
    bool answer = false;
    if (folders == NULL ||
        (question == MSY_QUESTION_HAS_INSTALLED && !peers_find_lsn(space, id, &lsn))) {
        return false;
    }
    memcpy(own, id, sizeof own);
    (void)pthread_mutex_lock(&folders->lock);
    for (uint32_t i = 0; i < folders->count && !answer; i++) {
        struct msy_folder_slot *slot = folders->slots[i];
        msy_folder_question_encode(question, slot->folder->collection, own);
        answer = slot->folder->space == space && memcmp(own, id, sizeof own) == 0 &&
                 peers_decide(folders, slot, question, lsn);
    }
    (void)pthread_mutex_unlock(&folders->lock);
    return answer;
}

meshsync_status msy_folder_peers_check(meshsync_space *space, const char *collection, uint64_t *lsn,
                                       meshsync_error *error)
{
    struct msy_folders *folders = msy_folders_of(space->node);
    meshsync_status status = MESHSYNC_OK;
    if (*lsn == 0 && !peers_find_lsn(space, NULL, lsn)) {
        return msy_fail(error, MESHSYNC_E_IO, "cannot read the node's last change");
    }
    (void)pthread_mutex_lock(&folders->lock);
    struct msy_folder_slot *slot = msy_folders_find(folders, space, collection, error);
    if (slot != NULL && !peers_decide(folders, slot, MSY_QUESTION_HAS_INSTALLED, *lsn)) {
        const char *cause =
            slot->info.state >= MESHSYNC_FOLDER_WAITING ? slot->info.reason : slot->behind.message;
        status = msy_fail(error, MESHSYNC_E_TIMEOUT, "the folder of \"%s\" is behind: %s",
                          collection, cause[0] != 0 ? cause : "files are being synced");
    }
    (void)pthread_mutex_unlock(&folders->lock);
    return status;
}
