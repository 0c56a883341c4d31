/* SPDX-License-Identifier: Apache-2.0 */
/* Allocates plain files and pack entries, and tracks the ranges of partial contents. */
#include "content_store/placement.h"

#include <errno.h>

#include "content_store/pieces.h"
#include "secure/aead.h"

enum {
    PACK_BYTES_MAX = 64 << 20,
    PACKS_MIN = 32, /* A small budget gets small packs, because compaction copies a whole one. */
    CACHE_ADMITS_ONE_IN = 10 /* Lets a scan of more than the cache still hit what is in it. */
};

bool msy_cs_pack_get(struct msy_cstore *store, uint64_t number, struct msy_cs_pack *pack)
{
    struct msy_cs_key key;
    msy_cs_key_numbered(&key, MSY_CS_PACKS, number);
    return msy_cs_get_numbers(store, msy_cs_bytes(&key), pack, sizeof *pack);
}

void msy_cs_pack_put(struct msy_cstore *store, uint64_t number, const struct msy_cs_pack *pack)
{
    struct msy_cs_key key;
    msy_cs_key_numbered(&key, MSY_CS_PACKS, number);
    msy_cs_put_numbers(store, msy_cs_bytes(&key), pack, sizeof *pack);
}

uint64_t msy_cs_pack_bytes(const struct msy_cstore *store)
{
    return msy_cs_min(PACK_BYTES_MAX, store->options.bytes_max / PACKS_MIN + 1);
}

void msy_cs_pack_truncate(struct msy_cstore *store)
{
    struct msy_cs_pack pack;
    struct msy_cs_file file;
    if (!msy_cs_pack_get(store, store->meta.pack, &pack)) {
        return;
    }
    const int result = msy_cs_file_open(&store->disk, store->meta.pack, MSY_CS_WRITE, &file);
    if (result != ENOENT && msy_cs_check_errno(store, result)) {
        (void)msy_cs_check_errno(store, msy_cs_file_resize(&file, pack.bytes));
    }
    msy_cs_file_close(&file);
}

size_t msy_cs_head_bytes(const struct msy_cstore *store)
{
    return MSY_CS_ENTRY_HEAD_BYTES + (store->key != NULL ? (size_t)MSY_AEAD_EXTRA_BYTES : 0);
}

uint64_t msy_cs_entry_bytes(const struct msy_cstore *store, uint64_t size)
{
    return msy_cs_head_bytes(store) + msy_cs_region_bytes(store->key, size);
}

struct msy_cs_region msy_cs_region_of(const struct msy_cstore *store,
                                      const struct msy_cs_record *record,
                                      const struct msy_cs_file *file)
{
    struct msy_cs_region region = {.file = file,
                                   .base = record->is.offset,
                                   .size = record->root.size,
                                   .key = store->key,
                                   .alloc = store->options.alloc};
    if (msy_cs_is_pack(file->number)) {
        memcpy(region.id, record->root.id, sizeof region.id);
    }
    return region;
}

static meshsync_bytes placement_context(uint64_t pack, uint64_t offset, struct msy_cs_key *context)
{
    msy_cs_key_numbered(context, MSY_CS_ENTRIES, pack);
    msy_cs_key_add_number(context, offset);
    return msy_cs_bytes(context);
}

bool msy_cs_entry_decode(const struct msy_cstore *store, uint64_t pack, uint64_t offset,
                         const uint8_t *head, struct msy_content_root *root)
{
    uint8_t plain[MSY_CS_ENTRY_HEAD_BYTES];
    struct msy_cs_key context;
    if (store->key != NULL) {
        const meshsync_bytes sealed = {head, msy_cs_head_bytes(store)};
        if (msy_cs_is_zero(sealed) ||
            !msy_aead_open(plain, sealed, placement_context(pack, offset, &context), store->key)) {
            return false;
        }
        head = plain;
    }
    msy_cs_root_decode(head, root);
    return root->size > MSY_CONTENT_INLINE_BYTES_MAX && root->size <= MSY_CSTORE_PACKED_BYTES_MAX &&
           msy_get_be32(head + MSY_CS_ROOT_BYTES) == msy_crc32c(0, head, MSY_CS_ROOT_BYTES);
}

bool msy_cs_entry_find(struct msy_cstore *store, uint64_t file, uint64_t offset,
                       struct msy_cs_record *record)
{
    struct msy_cs_key key;
    struct msy_content_root root;
    msy_cs_key_numbered(&key, MSY_CS_ENTRIES, file);
    const meshsync_bytes prefix = msy_cs_bytes(&key);
    msy_cs_key_add_number(&key, offset - 1);
    struct msy_store_row row = {.key = offset > 0 ? msy_cs_bytes(&key) : prefix};
    if (!msy_cs_next(store, prefix, &row)) {
        return false;
    }
    msy_cs_tail_root(store, row.value, &root);
    msy_cs_load(store, &root, record);
    return msy_cs_check(store, record->is.file == file && record->is.offset >= offset
                                   ? MESHSYNC_OK
                                   : MESHSYNC_E_STORE_CORRUPT);
}

static meshsync_bytes placement_entry_key(const struct msy_cs_record *record,
                                          struct msy_cs_key *key)
{
    return placement_context(record->is.file, record->is.offset, key);
}

void msy_cs_attach(struct msy_cstore *store, struct msy_cs_record *record, uint64_t file,
                   uint64_t offset)
{
    struct msy_cs_key key;
    uint8_t root[MSY_CS_ROOT_BYTES];
    record->is.file = file;
    record->is.offset = offset;
    record->is.flags &= ~(uint64_t)MSY_CS_GIVEN;
    record->is.disk_bytes = msy_cs_is_pack(file) ? msy_cs_entry_bytes(store, record->root.size) : 0;
    msy_cs_root_encode(&record->root, root);
    msy_cs_put(store, placement_entry_key(record, &key), msy_bytes(root, sizeof root));
    if (record->was.file == 0) {
        msy_cs_refresh(store, record);
        if (store->meta.admissions > 0 && store->meta.admissions++ % CACHE_ADMITS_ONE_IN != 0) {
            record->is.flags |= MSY_CS_TRANSIENT;
        }
    }
}

static bool placement_create(struct msy_cstore *store, bool is_pack, struct msy_cs_file *file)
{
    const uint64_t number = 2 * ++store->meta.counter + is_pack;
    msy_cs_mark_dirty(store, 0);
    if (msy_cs_ok(store) &&
        msy_cs_check_errno(store, msy_cs_file_open(&store->disk, number, MSY_CS_CREATE, file))) {
        store->created = number;
    }
    return msy_cs_ok(store);
}

static void placement_append(struct msy_cstore *store, struct msy_cs_record *record,
                             struct msy_cs_file *file)
{
    struct msy_cs_pack pack;
    struct msy_cs_key context;
    uint8_t head[MSY_CS_ENTRY_HEAD_BYTES];
    uint8_t sealed[sizeof head + MSY_AEAD_EXTRA_BYTES];
    const meshsync_bytes stored = {store->key != NULL ? sealed : head, msy_cs_head_bytes(store)};
    if (!msy_cs_pack_get(store, store->meta.pack, &pack) ||
        pack.bytes >= msy_cs_pack_bytes(store) ||
        msy_cs_file_open(&store->disk, store->meta.pack, MSY_CS_WRITE, file) != 0) {
        msy_cs_pack_truncate(store);
        if (!placement_create(store, true, file)) {
            return;
        }
        store->meta.pack = file->number;
        pack = (struct msy_cs_pack){0};
    }
    msy_cs_root_encode(&record->root, head);
    msy_put_be32(head + MSY_CS_ROOT_BYTES, msy_crc32c(0, head, MSY_CS_ROOT_BYTES));
    if (store->key != NULL) {
        msy_aead_seal(sealed, msy_bytes(head, sizeof head),
                      placement_context(file->number, pack.bytes, &context), store->key);
    }
    (void)msy_cs_check_errno(store, msy_cs_file_write(file, pack.bytes, stored));
    msy_cs_attach(store, record, file->number, pack.bytes + stored.len);
    pack.bytes += record->is.disk_bytes;
    msy_cs_pack_put(store, file->number, &pack);
}

bool msy_cs_open_plain(struct msy_cstore *store, struct msy_cs_record *record,
                       struct msy_cs_file *file)
{
    *file = (struct msy_cs_file){.fd = -1};
    if (placement_create(store, false, file)) {
        msy_cs_attach(store, record, file->number, 0);
        msy_cs_mark_dirty(store, file->number);
    }
    return msy_cs_ok(store);
}

bool msy_cs_open_for_writing(struct msy_cstore *store, struct msy_cs_record *record,
                             struct msy_cs_file *file)
{
    *file = (struct msy_cs_file){.fd = -1};
    if (record->is.file != 0) {
        const int result = msy_cs_file_open(&store->disk, record->is.file, MSY_CS_WRITE, file);
        if (result == ENOENT) {
            msy_cs_drop_bytes(store, record);
        } else {
            (void)msy_cs_check_errno(store, result);
        }
    }
    if (record->is.file == 0 && record->root.size <= MSY_CSTORE_PACKED_BYTES_MAX) {
        placement_append(store, record, file);
    } else if (record->is.file == 0 && msy_cs_open_plain(store, record, file)) {
        (void)msy_cs_check_errno(
            store, msy_cs_file_resize(file, msy_cs_region_bytes(store->key, record->root.size)));
    }
    msy_cs_mark_dirty(store, record->is.file);
    return msy_cs_ok(store);
}

void msy_cs_detach(struct msy_cstore *store, struct msy_cs_record *record)
{
    struct msy_cs_key key;
    struct msy_cs_pack pack;
    msy_cs_delete(store, placement_entry_key(record, &key));
    if (!msy_cs_is_pack(record->is.file)) {
        (void)msy_cs_check(store, msy_buf_append_be64(&store->obsolete, record->is.file));
    } else if (msy_cs_pack_get(store, record->is.file, &pack)) {
        pack.garbage_bytes += record->is.disk_bytes;
        store->meta.garbage_bytes += record->is.disk_bytes;
        msy_cs_pack_put(store, record->is.file, &pack);
    }
    record->is.file = 0;
    record->is.offset = 0;
    record->is.disk_bytes = 0;
}

void msy_cs_drop_pieces(struct msy_cstore *store, struct msy_cs_record *record)
{
    if ((record->is.flags & MSY_CS_HAS_PIECES) != 0) {
        msy_cs_pieces_release(store, &record->root);
        record->is.flags &= ~(uint64_t)(MSY_CS_HAS_PIECES | MSY_CS_SPLIT);
    }
}

void msy_cs_drop_bytes(struct msy_cstore *store, struct msy_cs_record *record)
{
    if (msy_cs_has_bytes(&record->is)) {
        msy_cs_remnant_set(store, record, (struct msy_cstore_range){0});
        (void)msy_cs_range_set(store, record, (struct msy_cstore_range){0, record->root.size},
                               false);
        record->is.flags &=
            ~(uint64_t)(MSY_CS_WAS_READ | MSY_CS_TRANSIENT | MSY_CS_DAMAGED | MSY_CS_WINDOW);
    }
    if (record->is.file != 0) {
        msy_cs_detach(store, record);
    }
    msy_cs_drop_pieces(store, record);
    record->is.flags &= ~(uint64_t)MSY_CS_PATCHED;
}

void msy_cs_forget_link_ranges(struct msy_cstore *store, struct msy_cs_record *record)
{
    (void)msy_cs_range_set(store, record, (struct msy_cstore_range){0, record->root.size}, false);
    record->is.flags |= MSY_CS_DAMAGED;
}

meshsync_bytes msy_cs_list_key(const struct msy_cs_record *record,
                               const uint8_t hash[MSY_CONTENT_ID_BYTES], struct msy_cs_key *key)
{
    msy_cs_key_numbered(key, MSY_CS_LISTS, record->is.lists);
    msy_cs_key_add(key, hash, MSY_CONTENT_ID_BYTES);
    return msy_cs_bytes(key);
}

void msy_cs_put_list(struct msy_cstore *store, struct msy_cs_record *record,
                     const uint8_t hash[MSY_CONTENT_ID_BYTES], meshsync_bytes node)
{
    struct msy_cs_key key;
    if (record->is.lists == 0) {
        record->is.lists = ++store->meta.counter;
        msy_cs_refresh(store, record);
    }
    if (!msy_cs_get(store, msy_cs_list_key(record, hash, &key), NULL)) {
        msy_cs_put(store, msy_cs_bytes(&key), node);
        record->is.list_bytes += node.len;
    }
}

void msy_cs_drop_lists(struct msy_cstore *store, struct msy_cs_record *record)
{
    struct msy_cs_key prefix;
    if (record->is.lists != 0) {
        msy_cs_key_numbered(&prefix, MSY_CS_LISTS, record->is.lists);
        msy_cs_delete_all(store, msy_cs_bytes(&prefix));
        record->is.lists = 0;
        record->is.list_bytes = 0;
    }
}

/* ---- Ranges. A row maps the end of a range to its start. A whole content has no row. ---- */

static meshsync_bytes range_key(const struct msy_cs_record *record, uint64_t end,
                                struct msy_cs_key *key)
{
    msy_cs_key_content(key, &record->root, MSY_CS_RANGE);
    msy_cs_key_add_number(key, end);
    return msy_cs_bytes(key);
}

bool msy_cs_range_find(struct msy_cstore *store, const struct msy_cs_record *record,
                       uint64_t offset, struct msy_cstore_range *range)
{
    struct msy_cs_key key;
    if (record->is.stored_bytes == 0 || record->is.stored_bytes == record->root.size) {
        *range = (struct msy_cstore_range){0, record->is.stored_bytes};
        return offset < range->end;
    }
    struct msy_store_row row = {.key = range_key(record, offset, &key)};
    if (!msy_cs_next(store, msy_bytes(key.data, key.len - 8), &row)) {
        return false;
    }
    range->first = msy_get_be64(msy_cs_tail(store, row.value, 8));
    range->end = msy_get_be64(msy_cs_tail(store, row.key, 8));
    return msy_cs_ok(store);
}

static void range_put(struct msy_cstore *store, const struct msy_cs_record *record, uint64_t first,
                      uint64_t end)
{
    struct msy_cs_key key;
    uint8_t value[8];
    if (first < end && end - first < record->root.size) {
        msy_put_be64(value, first);
        msy_cs_put(store, range_key(record, end, &key), msy_bytes(value, sizeof value));
    }
}

uint64_t msy_cs_range_set(struct msy_cstore *store, struct msy_cs_record *record,
                          struct msy_cstore_range range, bool is_stored)
{
    struct msy_cstore_range merged = range;
    struct msy_cstore_range old = {.end = range.first > 0 ? range.first - 1 : 0};
    struct msy_cs_key key;
    uint64_t overlap = 0;
    while (msy_cs_range_find(store, record, old.end, &old) && old.first <= range.end) {
        overlap += msy_cs_min(old.end, range.end) - msy_cs_max(old.first, range.first);
        merged.first = msy_cs_min(merged.first, old.first);
        merged.end = msy_cs_max(merged.end, old.end);
        if (old.end - old.first < record->root.size) {
            msy_cs_delete(store, range_key(record, old.end, &key));
        }
    }
    if (is_stored) {
        range_put(store, record, merged.first, merged.end);
        record->is.stored_bytes += range.end - range.first - overlap;
        return range.end - range.first - overlap;
    }
    range_put(store, record, merged.first, range.first);
    range_put(store, record, range.end, merged.end);
    record->is.stored_bytes -= overlap;
    return overlap;
}

bool msy_cs_remnant_find(struct msy_cstore *store, const struct msy_cs_record *record,
                         struct msy_cstore_range *range)
{
    struct msy_cs_key key;
    return (record->is.flags & MSY_CS_DAMAGED) != 0 && record->is.file != 0 &&
           msy_cs_get_numbers(store, msy_cs_key_rooted(&key, MSY_CS_REMNANTS, &record->root), range,
                              sizeof *range) &&
           range->first < range->end && range->end <= record->root.size;
}

void msy_cs_remnant_set(struct msy_cstore *store, struct msy_cs_record *record,
                        struct msy_cstore_range range)
{
    struct msy_cs_key buffer;
    struct msy_cstore_range old;
    const meshsync_bytes key = msy_cs_key_rooted(&buffer, MSY_CS_REMNANTS, &record->root);
    const bool is_plain = !msy_cs_is_pack(record->is.file);
    if (msy_cs_remnant_find(store, record, &old)) {
        record->is.disk_bytes -=
            is_plain ? msy_cs_min(old.end - old.first, record->is.disk_bytes) : 0;
        msy_cs_delete(store, key);
    }
    if (range.first < range.end) {
        record->is.flags |= MSY_CS_DAMAGED;
        record->is.disk_bytes += is_plain ? range.end - range.first : 0;
        msy_cs_put_numbers(store, key, &range, sizeof range);
    }
}
