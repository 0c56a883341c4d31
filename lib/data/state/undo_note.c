/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the notes in a change's metadata that identify the change as an undo or a load. */
#include "state/undo_note.h"

#include "leaf/control.h"
#include "wire/msgpack_check.h"

bool msy_note_find(meshsync_bytes meta, const char *key, meshsync_bytes *text)
{
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    meshsync_bytes name;
    msy_cursor_init(&cursor, meta);
    const uint64_t count = msy_mp_read(&cursor, &head) && head.type == MSY_MP_MAP ? head.number : 0;
    for (uint64_t i = 0; i < count && msy_mp_str(&cursor, &name); i++) {
        if (msy_bytes_equal(name, msy_key_name(key))) {
            return msy_mp_str(&cursor, text);
        }
        (void)msy_mp_raw(&cursor, &name); /* On failure, the next read fails too and ends the
                                             loop. */
    }
    return false;
}

bool msy_undo_note(meshsync_bytes meta, meshsync_bytes *text)
{
    return msy_note_find(meta, MSY_UNDO_NOTE, text);
}

meshsync_status msy_undo_note_at(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                 struct msy_change_header *scratch, meshsync_bytes *note)
{
    struct msy_record record;
    meshsync_status status = msy_history_record_head(txn, lsn, &record);
    *note = msy_bytes(NULL, 0);
    if (status != MESHSYNC_OK || record.space != space || msy_record_is_stub(&record)) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_store_suspect(txn, lsn, msy_control_header(&record, scratch));
    if (status == MESHSYNC_OK && !msy_undo_note(scratch->meta, note)) {
        *note = msy_bytes(NULL, 0);
    }
    return status;
}
