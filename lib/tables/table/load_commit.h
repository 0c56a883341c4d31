/* SPDX-License-Identifier: Apache-2.0 */
/* Commits the transactions of a load in the background, one at a time, so that the load can encode
 * the next transaction while the writer thread applies the previous one. */
#ifndef MSY_TABLE_LOAD_COMMIT_H
#define MSY_TABLE_LOAD_COMMIT_H

#include <meshsync/write.h>

#include "node/txn.h"

/* All zeros means that no commit is running. */
struct msy_load_commit {
    meshsync_node *node; /* NULL unless a commit is running. */
    struct msy_answer answer;
};

/* Writes a random id to a buffer of MESHSYNC_LOAD_ID_BYTES bytes. */
void msy_load_new_id(meshsync_node *node, char *id);
/* Returns the object behind the handle of an open transaction, or NULL. */
meshsync_txn *msy_load_txn(const meshsync_txn *handle, meshsync_error *error);
/* Gets the id of the load that a transaction is marked with. Returns false if there is none. */
bool msy_load_id_of(const meshsync_txn *handle, char *id);
/* Starts to commit a transaction that is not empty, and ends it. The caller must have called
 * msy_check_enter(), and must call msy_load_commit_wait() before it leaves or starts another. */
void msy_load_commit_start(struct msy_load_commit *commit, meshsync_txn *txn, bool mass);
/* Waits for the running commit. *version is unchanged if the commit fails or writes nothing. */
meshsync_status msy_load_commit_wait(struct msy_load_commit *commit, meshsync_token *version,
                                     meshsync_error *error);

#endif
