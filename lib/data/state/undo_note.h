/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes the changes that an undo or a load wrote. */
#ifndef MSY_STATE_UNDO_NOTE_H
#define MSY_STATE_UNDO_NOTE_H

#include "log/log.h"
#include "wire/change.h"

/* An undo adds a note with this key to the metadata of each change that it writes. The note
 * describes what was undone. */
#define MSY_UNDO_NOTE "undo"

/* A load adds a note with this key to each of its commits. The note is the load's id. */
#define MSY_LOAD_NOTE "meshsync.load"

/* Finds the note with this key in a change's metadata. Returns false if there is none. */
bool msy_note_find(meshsync_bytes meta, const char *key, meshsync_bytes *text);
/* Finds the MSY_UNDO_NOTE entry in a change's metadata. Returns false if there is none. */
bool msy_undo_note(meshsync_bytes meta, meshsync_bytes *text);
/* Like msy_undo_note(), for the change at an LSN. note->data is NULL unless the change is an undo
 * in this space. */
meshsync_status msy_undo_note_at(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                 struct msy_change_header *scratch, meshsync_bytes *note);

#endif
