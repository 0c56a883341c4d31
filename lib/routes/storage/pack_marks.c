/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the marks in the local row MSY_STORAGE_ROW_FILES, after the checksum of the URL. */
#include "storage/pack_marks.h"

#include "storage/state.h"

enum { PACK_MARKS_BYTES = sizeof(uint32_t) + sizeof(uint64_t) * MSY_PACKS_MARKS };

static uint32_t pack_url_checksum(const struct msy_storage *storage)
{
    return msy_crc32c(0, storage->url, strlen(storage->url));
}

meshsync_status msy_packs_marks_get(const struct msy_storage *storage,
                                    uint64_t marks[MSY_PACKS_MARKS], meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_bytes value = {NULL, 0};
    struct msy_cursor in;
    uint32_t checksum = 0;
    memset(marks, 0, sizeof *marks * MSY_PACKS_MARKS);
    meshsync_status status = msy_node_begin_read(storage->space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_relay_row_get(txn, storage->space->number, MSY_STORAGE_ROW_FILES, &value);
    msy_cursor_init(&in, value);
    if (status == MESHSYNC_OK && msy_cursor_be32(&in, &checksum) &&
        checksum == pack_url_checksum(storage)) {
        /* Earlier releases wrote fewer marks. */
        for (size_t i = 0; i < MSY_PACKS_MARKS && msy_cursor_left(&in) >= sizeof *marks; i++) {
            (void)msy_cursor_be64(&in, &marks[i]);
        }
    }
    msy_node_end_read(txn);
    return status;
}

meshsync_status msy_packs_marks_put(const struct msy_storage *storage,
                                    const uint64_t marks[MSY_PACKS_MARKS], meshsync_error *error)
{
    uint8_t row[PACK_MARKS_BYTES];
    msy_put_be32(row, pack_url_checksum(storage));
    for (size_t i = 0; i < MSY_PACKS_MARKS; i++) {
        msy_put_be64(row + sizeof(uint32_t) + sizeof *marks * i, marks[i]);
    }
    return msy_storage_put_row(storage->space, MSY_STORAGE_ROW_FILES, msy_bytes(row, sizeof row),
                               error);
}

uint64_t msy_packs_mark_peek(const struct msy_storage *storage, enum msy_packs_mark mark)
{
    uint64_t marks[MSY_PACKS_MARKS];
    (void)msy_packs_marks_get(storage, marks, NULL);
    return marks[mark];
}

meshsync_status msy_packs_mark_get(struct msy_packs *packs, enum msy_packs_mark mark,
                                   uint64_t *value)
{
    uint64_t marks[MSY_PACKS_MARKS];
    const meshsync_status status = msy_packs_marks_get(packs->storage, marks, packs->error);
    *value = marks[mark];
    return status;
}

meshsync_status msy_packs_mark_put(struct msy_packs *packs, enum msy_packs_mark mark,
                                   uint64_t value)
{
    uint64_t marks[MSY_PACKS_MARKS];
    const meshsync_status status = msy_packs_marks_get(packs->storage, marks, packs->error);
    marks[mark] = value;
    return status == MESHSYNC_OK ? msy_packs_marks_put(packs->storage, marks, packs->error)
                                 : status;
}
