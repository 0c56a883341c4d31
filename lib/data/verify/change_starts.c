/* SPDX-License-Identifier: Apache-2.0 */
/* Implements verify/change_starts.h. */
#include "verify/change_starts.h"

#include "base/dynamic_array.h"

/* Enough for 60 million rows in changes of 1,000. The starts of later changes are not kept. */
enum { STARTS_BYTES_MAX = 16 << 20 };

struct msy_start {
    uint64_t lsn;
    size_t record_len;
    uint32_t at, len; /* In `bytes`, the hash of the change precedes its first `len` bytes. */
};

void msy_starts_init(struct msy_starts *starts, struct msy_alloc *alloc)
{
    *starts = (struct msy_starts){.count = 0};
    msy_buf_init(&starts->bytes, alloc, STARTS_BYTES_MAX);
}

void msy_starts_fini(struct msy_starts *starts)
{
    msy_free(starts->bytes.alloc, starts->items, starts->cap * sizeof *starts->items);
    msy_buf_fini(&starts->bytes);
}

static int starts_order(const void *item, const void *lsn)
{
    const uint64_t own = ((const struct msy_start *)item)->lsn;
    const uint64_t sought = *(const uint64_t *)lsn;
    return own < sought ? -1 : own > sought;
}

/* The replay also works without the copy, so a lack of memory is no error. */
static void starts_append(struct msy_starts *starts, uint64_t lsn, uint32_t len,
                          const struct msy_record *record)
{
    struct msy_buf *bytes = &starts->bytes;
    if (msy_array_grow(bytes->alloc, &starts->items, &starts->cap, starts->count + 1,
                       sizeof *starts->items) &&
        msy_buf_reserve(bytes, MSY_CHANGE_HASH_BYTES + (size_t)len) == MESHSYNC_OK) {
        starts->items[starts->count++] =
            (struct msy_start){lsn, record->all.len, (uint32_t)bytes->len, len};
        (void)msy_buf_append(bytes, record->hash, MSY_CHANGE_HASH_BYTES);
        (void)msy_buf_append(bytes, record->change.data, len);
    }
}

meshsync_status msy_starts_read(struct msy_starts *starts, struct msy_store_txn *txn, uint64_t lsn,
                                uint32_t len, struct msy_record *record)
{
    uint32_t index = 0;
    if (msy_array_find(starts->items, starts->count, sizeof *starts->items, &lsn, starts_order,
                       &index) &&
        starts->items[index].len == len) {
        const uint8_t *hash = starts->bytes.data + starts->items[index].at;
        *record = (struct msy_record){.all = {NULL, starts->items[index].record_len},
                                      .hash = hash,
                                      .change = {hash + MSY_CHANGE_HASH_BYTES, len}};
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_history_record_head(txn, lsn, record);
    /* Only a long record of an encrypted store is cut short. */
    if (status == MESHSYNC_OK && index == starts->count && record->change.len >= len &&
        record->change.len < record->all.len / 2 && msy_store_decrypts(txn)) {
        starts_append(starts, lsn, len, record);
    }
    return status;
}
