/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes the changes that an undo wrote. */
#ifndef MSY_STATE_UNDO_NOTE_H
#define MSY_STATE_UNDO_NOTE_H

#include "log/log.h"
#include "wire/change.h"

/* The note in the lineage of an undo's changes, which says what they undid. */
#define MSY_UNDO_NOTE "undo"

/* Finds the note MSY_UNDO_NOTE in the lineage of a change. */
bool msy_undo_note(meshsync_bytes meta, meshsync_bytes *text);
/* The same for the change at an LSN. note->data NULL: it is no undo in this space. */
meshsync_status msy_undo_note_at(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                 struct msy_change_header *scratch, meshsync_bytes *note);

#endif
