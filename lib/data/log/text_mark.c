/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the META rows of text_mark.h. */
#include "log/text_mark.h"

#include "base/text_note.h"
#include "log/schema.h"

#define MARK_NAME "texts"
enum { MARK_NAME_BYTES = sizeof MARK_NAME - 1, MARK_KEY_BYTES = MARK_NAME_BYTES + 4 };

static meshsync_status mark_get(struct msy_store_txn *txn, uint8_t key[MARK_KEY_BYTES],
                                uint32_t collection)
{
    meshsync_bytes value;
    memcpy(key, MARK_NAME, MARK_NAME_BYTES);
    msy_put_be32(key + MARK_NAME_BYTES, collection);
    return msy_store_get(txn, MSY_TABLE_META, msy_bytes(key, MARK_KEY_BYTES), &value);
}

meshsync_status msy_text_mark_begin(struct msy_store_txn *txn, uint32_t collection)
{
    uint8_t value[4];
    msy_put_be32(value, collection);
    return msy_store_put(txn, MSY_TABLE_META, msy_key_name(MARK_NAME),
                         msy_bytes(value, sizeof value), MSY_PUT_ANY);
}

meshsync_status msy_text_mark_put(struct msy_store_txn *txn, meshsync_bytes key,
                                  meshsync_bytes leaf)
{
    const bool note = key.len > MSY_STATE_PREFIX_BYTES + MSY_TEXT_NOTE_NAME_BYTES &&
                      msy_is_text_note_path(msy_bytes(key.data + MSY_STATE_PREFIX_BYTES,
                                                      key.len - MSY_STATE_PREFIX_BYTES));
    const uint32_t collection = note ? msy_get_be32(key.data + 4) : 0; /* The put may move it. */
    uint8_t mark[MARK_KEY_BYTES];
    meshsync_status status = msy_store_put(txn, MSY_TABLE_STATE, key, leaf, MSY_PUT_ANY);
    if (status == MESHSYNC_OK && note &&
        (status = mark_get(txn, mark, collection)) == MESHSYNC_E_NOT_FOUND) {
        status = msy_store_put(txn, MSY_TABLE_META, msy_bytes(mark, sizeof mark),
                               msy_key_name("\1"), MSY_PUT_ANY);
    }
    return status;
}

bool msy_text_mark_is_absent(struct msy_store_txn *txn, uint32_t collection)
{
    uint8_t mark[MARK_KEY_BYTES];
    meshsync_bytes first;
    return msy_store_get(txn, MSY_TABLE_META, msy_key_name(MARK_NAME), &first) == MESHSYNC_OK &&
           first.len == 4 && collection >= msy_get_be32(first.data) &&
           mark_get(txn, mark, collection) == MESHSYNC_E_NOT_FOUND;
}
