/* SPDX-License-Identifier: Apache-2.0 */
/* The record of damage that recovery has found in the journal of a node's store. It is a row of
 * META, which reaches the B-tree together with the salvaged commits. */
#ifndef MSY_STORE_JOURNAL_DAMAGE_H
#define MSY_STORE_JOURNAL_DAMAGE_H

#include "store/journal.h"
#include "store/store.h"

#define MSY_META_JOURNAL_DAMAGE "journal-damage" /* be64 lost, be64 corrected, u8 is_new */

struct msy_journal_damage {
    uint64_t lost, corrected; /* Numbers of records. */
    bool is_new;              /* The node has not yet reacted to the loss. */
};

/* Gets zeros if there is no record. A read-only store adds the records that it misses itself. */
meshsync_status msy_journal_damage_get(struct msy_store *store, struct msy_journal_damage *damage);
meshsync_status msy_journal_damage_put(struct msy_store_txn *txn,
                                       const struct msy_journal_damage *damage);

struct journaled_store;
/* Replays the records after the checkpoint into a writer's memtable. */
meshsync_status msy_journaled_replay(struct journaled_store *store,
                                     const struct msy_journal_checkpoint *checkpoint,
                                     struct msy_journal_position *end, meshsync_error *error);

#endif
