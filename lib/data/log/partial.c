/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the rows of partly received payloads. */
#include "log/partial.h"

#include <string.h>

enum { PARTIAL_LIST_KEY_BYTES = 5, PARTIAL_ID_KEY_BYTES = 13, PARTIAL_KEY_BYTES = 17 };
/* Small rows reuse free pages, which a run of megabytes rarely finds. */
enum { PARTIAL_ROW_BYTES = 65536 };

/* Returns the prefix of a payload's rows, or the key of the list if `mark` is NULL. */
static meshsync_bytes partial_key(uint8_t key[PARTIAL_KEY_BYTES], uint32_t space,
                                  const struct msy_resume_mark *mark)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_PARTIAL;
    if (mark != NULL) {
        memcpy(key + PARTIAL_LIST_KEY_BYTES, mark->id, sizeof mark->id);
    }
    return msy_bytes(key, mark != NULL ? PARTIAL_ID_KEY_BYTES : PARTIAL_LIST_KEY_BYTES);
}

static meshsync_status partial_tolerate(meshsync_status status)
{
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                                                : status;
}

meshsync_status msy_partial_list(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_partial **list, uint32_t *count)
{
    uint8_t key[PARTIAL_KEY_BYTES];
    meshsync_bytes value = {NULL, 0};
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_NAMES, partial_key(key, space, NULL), &value);
    *list = (const struct msy_partial *)value.data;
    *count = status == MESHSYNC_OK ? (uint32_t)(value.len / sizeof **list) : 0;
    return partial_tolerate(status);
}

/* Gets the bytes from `at` to the end of their row, or none if no row starts there. */
static meshsync_status partial_row(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_resume_mark *mark, size_t at,
                                   meshsync_bytes *row)
{
    uint8_t key[PARTIAL_KEY_BYTES];
    msy_put_be32(key + partial_key(key, space, mark).len, (uint32_t)at);
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_NAMES, msy_bytes(key, sizeof key), row);
    row->len = status == MESHSYNC_OK ? row->len : 0;
    return partial_tolerate(status);
}

meshsync_status msy_partial_read(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_resume_mark *mark, struct msy_buf *out)
{
    const size_t len = msy_get_be32(mark->len);
    const uint32_t borrowed = msy_store_mark(txn);
    meshsync_bytes row = {NULL, 1};
    meshsync_status status = MESHSYNC_OK;
    for (size_t at = 0; at < len && row.len > 0 && status == MESHSYNC_OK; at += row.len) {
        status = partial_row(txn, space, mark, at, &row);
        if (row.len > 0) {
            status = msy_buf_append(out, row.data, row.len < len - at ? row.len : len - at);
        }
        msy_store_release(txn, borrowed);
    }
    return status;
}

/* Deletes the rows of one payload, or all rows if `mark` is NULL. */
static meshsync_status partial_delete(struct msy_store_txn *txn, uint32_t space,
                                      const struct msy_resume_mark *mark)
{
    uint8_t key[PARTIAL_KEY_BYTES];
    const meshsync_bytes prefix = partial_key(key, space, mark);
    const uint32_t borrowed = msy_store_mark(txn);
    meshsync_bytes last = prefix;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        struct msy_store_iter *iter = NULL;
        meshsync_bytes found = {NULL, 0};
        meshsync_bytes value;
        status = msy_store_iter_open(txn, MSY_TABLE_NAMES, &iter);
        if (status != MESHSYNC_OK) {
            return status;
        }
        status = msy_store_seek(iter, last, &found, &value);
        /* A damaged row can be deleted, but an erasure must not skip rows that it cannot find. */
        status = found.len > 0 ? partial_tolerate(status) : status;
        if (status == MESHSYNC_OK && found.len >= prefix.len && found.len <= sizeof key &&
            memcmp(found.data, key, prefix.len) == 0) {
            last = msy_bytes(memmove(key, found.data, found.len), found.len);
        } else if (status == MESHSYNC_OK) {
            status = MESHSYNC_E_END;
        }
        msy_store_iter_close(iter);
        status = status == MESHSYNC_OK ? msy_store_del(txn, MSY_TABLE_NAMES, last) : status;
        msy_store_release(txn, borrowed);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_partial_clear(struct msy_store_txn *txn, uint32_t space)
{
    return partial_delete(txn, space, NULL);
}

/* Clears *same unless the stored bytes from `from` on start with `bytes`. */
static meshsync_status partial_compare(struct msy_store_txn *txn, uint32_t space,
                                       const struct msy_resume_mark *mark, size_t from,
                                       meshsync_bytes bytes, bool *same)
{
    const size_t end = from + bytes.len;
    const uint32_t borrowed = msy_store_mark(txn);
    meshsync_bytes row = {NULL, 0};
    meshsync_status status = MESHSYNC_OK;
    for (size_t at = 0; at < end && *same; at += row.len) {
        status = partial_row(txn, space, mark, at, &row);
        const size_t low = at > from ? at : from;
        const size_t high = at + row.len < end ? at + row.len : end;
        *same = row.len > 0 && (low >= high || memcmp(row.data + (low - at),
                                                      bytes.data + (low - from), high - low) == 0);
        msy_store_release(txn, borrowed);
    }
    return status;
}

/* Extends the `held` bytes of a payload. Two peers may send it at once, so an overlap is normal. If
 * they disagree, the stored bytes go. Returns E_EXISTS if nothing changes, and E_END if no byte is
 * left. */
static meshsync_status partial_extend(struct msy_store_txn *txn, uint32_t space,
                                      const struct msy_resume_mark *mark, size_t held,
                                      meshsync_bytes tail)
{
    uint8_t key[PARTIAL_KEY_BYTES];
    const size_t end = msy_get_be32(mark->len);
    const size_t from = end - tail.len;
    bool same = end > 0;
    meshsync_status status = from > held ? MESHSYNC_E_EXISTS : MESHSYNC_OK;
    if (from < held) {
        const meshsync_bytes overlap = {tail.data, (held < end ? held : end) - from};
        status = partial_compare(txn, space, mark, from, overlap, &same);
    }
    if (status == MESHSYNC_OK && !same) {
        held = 0;
        status = partial_delete(txn, space, mark);
        status = status == MESHSYNC_OK && (from > 0 || end == 0) ? MESHSYNC_E_END : status;
    }
    status = status == MESHSYNC_OK && end <= held ? MESHSYNC_E_EXISTS : status;
    for (size_t at = held; at < end && status == MESHSYNC_OK; at += PARTIAL_ROW_BYTES) {
        const size_t len = end - at < PARTIAL_ROW_BYTES ? end - at : PARTIAL_ROW_BYTES;
        msy_put_be32(key + partial_key(key, space, mark).len, (uint32_t)at);
        status = msy_store_put(txn, MSY_TABLE_NAMES, msy_bytes(key, sizeof key),
                               msy_bytes(tail.data + (at - from), len), MSY_PUT_ANY);
    }
    return status;
}

/* Stores the entries that fit the limits, and deletes the payloads of the others. */
static meshsync_status partial_put_list(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_partial *list, uint32_t count)
{
    uint8_t key[PARTIAL_KEY_BYTES];
    uint64_t bytes = 0;
    uint32_t kept = 0;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        bytes += msy_get_be32(list[i].mark.len);
        if (i < MSY_PARTIALS_MAX && bytes <= MSY_PARTIAL_BYTES_MAX) {
            kept += 1;
        } else {
            status = partial_delete(txn, space, &list[i].mark);
        }
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    return kept == 0 ? msy_partial_clear(txn, space)
                     : msy_store_put(txn, MSY_TABLE_NAMES, partial_key(key, space, NULL),
                                     msy_bytes(list, kept * sizeof *list), MSY_PUT_ANY);
}

meshsync_status msy_partial_write(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                  uint32_t space, const struct msy_partial *entry,
                                  meshsync_bytes tail)
{
    const struct msy_partial *old = NULL;
    uint32_t old_count = 0;
    uint32_t count = 1;
    size_t held = 0;
    meshsync_status status = msy_partial_list(txn, space, &old, &old_count);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_partial *list = msy_new_array(alloc, old_count + 1, sizeof *list);
    if (list == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    list[0] = *entry;
    for (uint32_t i = 0; i < old_count; i++) {
        if (memcmp(old[i].mark.id, entry->mark.id, sizeof entry->mark.id) == 0) {
            held = msy_get_be32(old[i].mark.len);
        } else {
            list[count++] = old[i];
        }
    }
    status = partial_extend(txn, space, &entry->mark, held, tail);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_END) {
        const uint32_t first = status == MESHSYNC_E_END;
        status = partial_put_list(txn, space, list + first, count - first);
    }
    msy_free(alloc, list, (old_count + 1) * sizeof *list);
    return status == MESHSYNC_E_EXISTS ? MESHSYNC_OK : status;
}
