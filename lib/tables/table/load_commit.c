/* SPDX-License-Identifier: Apache-2.0 */
/* Marks the transactions of a load with its id, and commits them in the background. */
#include "table/load_commit.h"

#include <meshsync/arrow.h>

#include "api/check_arguments.h"
#include "state/undo_note.h"
#include "wire/change_lineage.h"

void msy_load_new_id(meshsync_node *node, char *id)
{
    uint8_t random[MESHSYNC_LOAD_ID_BYTES / 2];
    node->entropy.fill(node->entropy.user, random, sizeof random);
    msy_hex_encode(id, random, sizeof random);
}

meshsync_txn *msy_load_txn(const meshsync_txn *handle, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    return (meshsync_txn *)msy_handle_get(handle, MSY_HANDLE_TXN, &status, error);
}

bool msy_load_id_of(const meshsync_txn *handle, char *id)
{
    const meshsync_txn *txn = msy_load_txn(handle, NULL);
    meshsync_bytes note;
    const bool found = txn != NULL &&
                       msy_note_find(msy_buf_bytes(&txn->meta), MSY_LOAD_NOTE, &note) &&
                       note.len == MESHSYNC_LOAD_ID_BYTES - 1;
    if (found) {
        memcpy(id, note.data, note.len);
        id[note.len] = '\0';
    }
    return found;
}

static meshsync_status commit_add_note(meshsync_txn *txn, const char *id, meshsync_error *error)
{
    struct msy_lineage_storage storage;
    meshsync_lineage lineage = {.size = sizeof lineage};
    struct msy_buf meta;
    msy_lineage_init(&storage, txn->meta.alloc);
    msy_buf_init(&meta, txn->meta.alloc, txn->meta.max);
    meshsync_status status = msy_lineage_read(&storage, msy_buf_bytes(&txn->meta), &lineage);
    const size_t count = lineage.notes_count + 1;
    meshsync_note *notes = (meshsync_note *)msy_new_array(storage.alloc, count, sizeof *notes);
    if (status != MESHSYNC_OK || notes == NULL) {
        status = msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    } else {
        for (size_t i = 0; i + 1 < count; i++) {
            notes[i] = lineage.notes[i];
        }
        notes[count - 1] = (meshsync_note){MSY_LOAD_NOTE, id};
        lineage.notes = notes;
        lineage.notes_count = count;
        status = msy_lineage_write(&lineage, &meta, error);
    }
    msy_buf_fini(status == MESHSYNC_OK ? &txn->meta : &meta);
    if (status == MESHSYNC_OK) {
        txn->meta = meta;
    }
    msy_free(storage.alloc, notes, count * sizeof *notes);
    msy_lineage_fini(&storage);
    return status;
}

meshsync_status meshsync_txn_set_load(meshsync_txn *txn, char *id, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    txn = (meshsync_txn *)msy_handle_get(txn, MSY_HANDLE_TXN, &status, error);
    status = status == MESHSYNC_OK ? msy_node_check(txn->work.node, error) : status;
    status = status == MESHSYNC_OK ? msy_check_given(id, "id", error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (id[0] == '\0') {
        msy_load_new_id(txn->work.node, id);
    }
    status = msy_check_load_id(id, error);
    if (status == MESHSYNC_OK) {
        status = msy_exclusive_acquire(&txn->exclusive, "transaction", error);
    }
    if (status == MESHSYNC_OK) {
        status = commit_add_note(txn, id, error);
        msy_exclusive_release(&txn->exclusive);
    }
    return status;
}

void msy_load_commit_start(struct msy_load_commit *commit, meshsync_txn *txn, bool mass)
{
    MSY_ASSERT(commit->node == NULL);
    struct msy_answer *answer = &commit->answer;
    commit->node = txn->work.node;
    (void)msy_exclusive_acquire(&txn->exclusive, "transaction", NULL); /* Only the load has it. */
    txn->work.request.mass = mass;
    msy_txn_prepare(txn);
    if (commit->node->simulation != NULL) { /* A simulation has no writer thread. */
        (void)msy_writer_call(&commit->node->writer, &txn->work, answer);
        atomic_store(&answer->done, true);
        return;
    }
    memset(answer, 0, sizeof *answer);
    txn->work.answer = answer;
    const meshsync_status status =
        msy_writer_put(&commit->node->writer, &txn->work, MSY_WRITER_BLOCK);
    if (status != MESHSYNC_OK) {
        msy_txn_end(txn);
        answer->status =
            msy_fail(&answer->error, status, "cannot write: %s", meshsync_strerror(status));
        atomic_store(&answer->done, true);
    }
}

meshsync_status msy_load_commit_wait(struct msy_load_commit *commit, meshsync_token *version,
                                     meshsync_error *error)
{
    struct msy_answer *answer = &commit->answer;
    msy_wakeup_wait(&commit->node->writer.wakeups[answer->wakeup], &answer->done);
    commit->node = NULL;
    if (answer->status != MESHSYNC_OK) {
        *error = answer->error;
    } else if (answer->tip.seq > 0) {
        (void)msy_token_make(&answer->tip, 1, version); /* A token always holds one change. */
    }
    return answer->status;
}
