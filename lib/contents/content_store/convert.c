/* SPDX-License-Identifier: Apache-2.0 */
/* Copies a store into one with another key. Partial downloads, uses, pins and the order of eviction
 * are kept, and the garbage in packs is left behind. */
#include "content_store/format.h"
#include "content_store/pieces.h"
#include "content_store/placement.h"
#include "system/thread.h"

/* A multiple of the block size, so that each block is written once. */
enum { CONVERT_STEP_BYTES = 4 * MSY_CHUNK_BYTES_MIN };

struct convert {
    struct msy_cstore *from, *to;
    struct msy_buf key;
    uint8_t *buffer;
};

static int convert_range(const struct msy_cs_region *from, const struct msy_cs_region *to,
                         struct msy_cstore_range range, uint8_t *buffer)
{
    int result = 0;
    while (range.first < range.end && result == 0) {
        const uint64_t at = range.first;
        range.first = msy_cs_min(range.end, at - at % CONVERT_STEP_BYTES + CONVERT_STEP_BYTES);
        const meshsync_bytes bytes = {buffer, range.first - at};
        memset(buffer, 0, bytes.len);
        result = msy_cs_region_read(from, at, buffer, bytes.len);
        if (result != 0 && result != ENODATA && result != MSY_CS_EFORGED) {
            break; /* Damage, by contrast, is copied, and the hashes still reveal it. */
        }
        result = 0;
        if (msy_cs_is_pack(to->file->number) || !msy_cs_is_zero(bytes)) {
            result = msy_cs_region_write(to, at, bytes);
        } else {
            const uint64_t end = msy_cs_region_hole_end(from, range.first);
            range.first = msy_cs_max(range.first, end - end % CONVERT_STEP_BYTES);
        }
    }
    return result;
}

/* Gives a record, which still names its place in the old store, a place in the new one. */
static void convert_bytes(struct convert *convert, meshsync_bytes entry)
{
    struct msy_cstore *store = convert->to;
    struct msy_content_root root;
    struct msy_cs_record record;
    struct msy_cs_file in;
    struct msy_cs_file out = {.fd = -1};
    struct msy_cstore_range range = {0};
    msy_cs_tail_root(store, entry, &root);
    msy_cs_load(store, &root, &record);
    const int result = msy_cs_file_open(&convert->from->disk, record.is.file, MSY_CS_READ, &in);
    const struct msy_cs_region from = msy_cs_region_of(convert->from, &record, &in);
    record.is.file = 0;
    if (msy_cs_check_errno(store, result) && msy_cs_open_for_writing(store, &record, &out)) {
        const struct msy_cs_region to = msy_cs_region_of(store, &record, &out);
        if ((record.is.flags & MSY_CS_DAMAGED) != 0 &&
            convert_range(&from, &to, (struct msy_cstore_range){0, root.size}, convert->buffer) ==
                0) {
            range.end = root.size; /* The dropped chunks may yet be salvaged. */
        }
        while (msy_cs_ok(store) && msy_cs_range_find(store, &record, range.end, &range)) {
            (void)msy_cs_check_errno(store, convert_range(&from, &to, range, convert->buffer));
        }
        record.is.disk_bytes += msy_cs_is_pack(out.number) ? 0 : record.was.disk_bytes;
        msy_cs_save(store, &record);
    }
    msy_cs_file_close(&in);
    msy_cs_file_close(&out);
}

/* Copies the row after convert->key, or the bytes of an entry. */
static meshsync_status convert_row(struct convert *convert, uint8_t table)
{
    struct msy_store_row row = {.key = msy_buf_bytes(&convert->key)};
    meshsync_status status = MESHSYNC_E_END;
    msy_cs_begin(convert->from);
    if (msy_cs_next(convert->from, msy_bytes(&table, 1), &row)) {
        msy_cs_begin_update(convert->to);
        if (table == MSY_CS_ENTRIES) {
            convert_bytes(convert, row.value);
        } else {
            msy_cs_put(convert->to, row.key, row.value);
        }
        if (table == MSY_CS_PIECES) {
            msy_cs_piece_convert(convert->from, convert->to, row.key);
        }
        msy_buf_reset(&convert->key);
        (void)msy_cs_check(convert->to, msy_buf_append(&convert->key, row.key.data, row.key.len));
        status = msy_cs_end(convert->to);
    }
    const meshsync_status read = msy_cs_end(convert->from);
    return read != MESHSYNC_OK ? read : status;
}

static meshsync_status convert_table(struct convert *convert, uint8_t table)
{
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(&convert->key);
    while (status == MESHSYNC_OK) {
        status = convert_row(convert, table);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_cstore_convert(struct msy_cstore *from, struct msy_cstore *to,
                                   meshsync_error *error)
{
    static const uint8_t rebuilt[] = {MSY_CS_CLUSTERS, MSY_CS_ENTRIES, MSY_CS_PACKS, MSY_CS_META};
    struct msy_alloc *alloc = to->options.alloc;
    struct convert convert = {.from = from, .to = to, .buffer = msy_new(alloc, CONVERT_STEP_BYTES)};
    struct msy_thread_guard guard;
    meshsync_status status = convert.buffer != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    msy_buf_init(&convert.key, alloc, MSY_CSTORE_KEY_BYTES_MAX);
    msy_thread_guard_files(&guard);
    to->meta = from->meta;
    to->meta.pack = 0;
    to->meta.garbage_bytes = 0;
    to->has_updates = true;
    for (int table = 0; table <= UINT8_MAX && status == MESHSYNC_OK; table++) {
        if (memchr(rebuilt, table, sizeof rebuilt) == NULL) {
            status = convert_table(&convert, (uint8_t)table);
        }
    }
    status = status == MESHSYNC_OK ? convert_table(&convert, MSY_CS_ENTRIES) : status;
    if (status == MESHSYNC_OK && from->has_cold_format) {
        status = msy_cs_status(msy_cs_format_mark_cold(to));
    }
    if (status == MESHSYNC_OK && from->has_patch_format) {
        status = msy_cs_status(msy_cs_format_mark_patches(to));
    }
    status = status == MESHSYNC_OK ? msy_cstore_sync(to, NULL) : status;
    msy_thread_unguard(&guard);
    msy_buf_fini(&convert.key);
    msy_free(alloc, convert.buffer, CONVERT_STEP_BYTES);
    return msy_cs_explain(from, status, error);
}
