/* SPDX-License-Identifier: Apache-2.0 */
/* Builds, sorts, searches and hashes listings. */
#include "workcopy/listing.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/dynamic_array.h"
#include "content/content.h"
#include "folder/names.h"
#include "fs/fs.h"
#include "secure/crypto.h"

enum { LISTING_HEAP_BYTES_MAX = 4000000, LISTING_ENTRIES_MAX = 1 << 28 };

/* In memory, an entry is its path with a zero, this struct, and its data. */
struct listing_fields {
    uint8_t id[MSY_CONTENT_ID_BYTES];
    uint64_t size, stamp;
    uint32_t data_len;
    uint16_t kind;
    uint8_t levels, is_executable;
};

/* Without a writable .meshwork, the listing stays on the heap. */
static void listing_open_spill(struct msy_wc_call *call, struct msy_wc_listing *listing)
{
    const struct msy_entropy entropy = msy_crypto_entropy();
    char name[NAME_MAX];
    uint64_t unique = 0;
    entropy.fill(entropy.user, &unique, sizeof unique);
    (void)snprintf(name, sizeof name, MSY_WC_LISTING_PREFIX "%" PRIx64, unique);
    listing->spill_fd =
        openat(call->record.dir_fd, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    listing->has_tried_spill = true;
    (void)unlinkat(call->record.dir_fd, name, 0);
}

static meshsync_status listing_spill(struct msy_wc_call *call, struct msy_wc_listing *listing)
{
    if (!listing->has_tried_spill) {
        listing_open_spill(call, listing);
    }
    if (listing->spill_fd < 0) {
        return MESHSYNC_OK;
    }
    const int failure = msy_fs_write(listing->spill_fd, msy_buf_bytes(&listing->buffer));
    listing->spilled_bytes += listing->buffer.len;
    msy_buf_reset(&listing->buffer);
    return failure == 0 ? MESHSYNC_OK
                        : msy_fs_fail(call->shown, failure, "listing its files", call->error);
}

meshsync_status msy_wc_listing_add(struct msy_wc_call *call, struct msy_wc_listing *listing,
                                   const struct msy_wc_entry *entry)
{
    struct msy_buf *buffer = &listing->buffer;
    struct listing_fields fields = {.size = entry->root.size,
                                    .stamp = entry->stamp,
                                    .data_len = (uint32_t)entry->data.len,
                                    .kind = (uint16_t)entry->kind,
                                    .levels = entry->root.levels,
                                    .is_executable = entry->is_executable};
    if (listing->count == LISTING_ENTRIES_MAX) {
        return msy_fail(call->error, MESHSYNC_E_LIMIT, "%s has too many files", call->shown);
    }
    if (buffer->alloc == NULL) {
        msy_buf_init(buffer, call->alloc, SIZE_MAX / 2);
    }
    memcpy(fields.id, entry->root.id, sizeof fields.id);
    const size_t start = msy_buf_begin(buffer);
    (void)msy_buf_append(buffer, entry->path, strlen(entry->path) + 1);
    (void)msy_buf_append(buffer, &fields, sizeof fields);
    (void)msy_buf_append(buffer, entry->data.data, entry->data.len);
    if (msy_buf_end(buffer, start) != MESHSYNC_OK ||
        !msy_array_grow(call->alloc, &listing->slots, &listing->slots_cap, listing->count + 1,
                        sizeof *listing->slots)) {
        return msy_wc_no_memory(call);
    }
    listing->slots[listing->count++].offset = listing->spilled_bytes + start;
    listing->bytes += entry->root.size;
    return buffer->len > LISTING_HEAP_BYTES_MAX ? listing_spill(call, listing) : MESHSYNC_OK;
}

static int listing_order(const void *a, const void *b)
{
    return strcmp(((const union msy_wc_slot *)a)->path, ((const union msy_wc_slot *)b)->path);
}

meshsync_status msy_wc_listing_finish(struct msy_wc_call *call, struct msy_wc_listing *listing)
{
    const char *first = (const char *)listing->buffer.data;
    bool is_sorted = true;
    if (listing->spilled_bytes > 0) {
        const meshsync_status status = listing_spill(call, listing);
        if (status != MESHSYNC_OK) {
            return status;
        }
        void *map = mmap(NULL, listing->spilled_bytes, PROT_READ, MAP_SHARED, listing->spill_fd, 0);
        if (map == MAP_FAILED) {
            return msy_fs_fail(call->shown, errno, "mapping the list of its files", call->error);
        }
        first = listing->map = map;
        msy_buf_fini(&listing->buffer);
        msy_buf_init(&listing->buffer, call->alloc, 0);
    }
    for (uint32_t i = 0; i < listing->count; i++) {
        union msy_wc_slot *slot = &listing->slots[i];
        slot->path = first + slot->offset;
        is_sorted = is_sorted && (i == 0 || listing_order(slot - 1, slot) < 0);
    }
    if (!is_sorted) {
        qsort(listing->slots, listing->count, sizeof *listing->slots, listing_order);
    }
    return MESHSYNC_OK;
}

void msy_wc_listing_fini(struct msy_wc_listing *listing)
{
    if (listing->map != NULL) {
        (void)munmap(listing->map, listing->spilled_bytes);
    }
    if (listing->has_tried_spill && listing->spill_fd >= 0) {
        (void)close(listing->spill_fd);
    }
    if (listing->buffer.alloc != NULL) {
        msy_free(listing->buffer.alloc, listing->slots,
                 listing->slots_cap * sizeof *listing->slots);
        msy_buf_fini(&listing->buffer);
    }
    memset(listing, 0, sizeof *listing);
}

void msy_wc_listing_at(const struct msy_wc_listing *listing, uint32_t index,
                       struct msy_wc_entry *entry)
{
    struct listing_fields fields;
    const char *path = listing->slots[index].path;
    const char *rest = path + strlen(path) + 1;
    memcpy(&fields, rest, sizeof fields);
    *entry = (struct msy_wc_entry){.path = path,
                                   .kind = (enum msy_content_kind)fields.kind,
                                   .is_executable = fields.is_executable != 0,
                                   .root = {.size = fields.size, .levels = fields.levels},
                                   .data = msy_bytes(rest + sizeof fields, fields.data_len),
                                   .stamp = fields.stamp};
    memcpy(entry->root.id, fields.id, sizeof fields.id);
}

static bool listing_seek(const struct msy_wc_listing *listing, const char *path, uint32_t *index)
{
    const union msy_wc_slot key = {.path = path};
    return msy_array_find(listing->slots, listing->count, sizeof key, &key, listing_order, index);
}

bool msy_wc_listing_find(const struct msy_wc_listing *listing, const char *path,
                         struct msy_wc_entry *entry)
{
    uint32_t index = 0;
    const bool is_found = listing_seek(listing, path, &index);
    if (is_found && entry != NULL) {
        msy_wc_listing_at(listing, index, entry);
    }
    return is_found;
}

static int listing_order_below(const void *slot, const void *directory)
{
    const char *path = ((const union msy_wc_slot *)slot)->path;
    const size_t len = strlen(directory);
    const int order = strncmp(path, directory, len);
    return order != 0 ? order : (uint8_t)path[len] - '/';
}

bool msy_wc_listing_has_below(const struct msy_wc_listing *listing, const char *directory)
{
    uint32_t index = 0;
    return msy_array_find(listing->slots, listing->count, sizeof *listing->slots, directory,
                          listing_order_below, &index);
}

bool msy_wc_listing_is_parent(const struct msy_wc_listing *listing, uint32_t index)
{
    const char *path = listing->slots[index].path;
    return index + 1 < listing->count &&
           strncmp(listing->slots[index + 1].path, path, strlen(path)) == 0 &&
           msy_wc_listing_has_below(listing, path);
}

void msy_wc_entry_summary(const struct msy_wc_entry *entry, uint8_t out[MSY_WC_SUMMARY_BYTES])
{
    out[0] = (uint8_t)entry->kind;
    out[1] = entry->is_executable;
    msy_put_be64(out + 2, entry->root.size);
    memcpy(out + 2 + sizeof(uint64_t), entry->root.id, sizeof entry->root.id);
}

void msy_wc_listing_hash(const struct msy_wc_listing *listing, uint8_t hash[MESHSYNC_DIGEST_BYTES])
{
    const meshsync_bytes label =
        msy_key_name(listing->is_file ? "meshsync listing 1 file" : "meshsync listing 1 directory");
    uint8_t chain[MESHSYNC_DIGEST_BYTES + MSY_WC_SUMMARY_BYTES];
    struct msy_wc_entry entry;
    msy_hash(hash, MESHSYNC_DIGEST_BYTES, &label, 1);
    for (uint32_t i = 0; i < listing->count; i++) {
        msy_wc_listing_at(listing, i, &entry);
        memcpy(chain, hash, MESHSYNC_DIGEST_BYTES);
        msy_wc_entry_summary(&entry, chain + MESHSYNC_DIGEST_BYTES);
        const meshsync_bytes parts[] = {{chain, sizeof chain}, msy_key_name(entry.path)};
        msy_hash(hash, MESHSYNC_DIGEST_BYTES, parts, 2);
    }
}

bool msy_wc_entry_equal(const struct msy_wc_entry *a, const struct msy_wc_entry *b)
{
    return a == NULL || b == NULL ? a == b
                                  : a->kind == b->kind && a->is_executable == b->is_executable &&
                                        a->root.size == b->root.size &&
                                        memcmp(a->root.id, b->root.id, sizeof a->root.id) == 0;
}

void msy_wc_entry_set_data(struct msy_wc_entry *entry, meshsync_bytes data)
{
    entry->data = data.len > 0 ? data : msy_key_name("");
    entry->root = (struct msy_content_root){.size = data.len};
    msy_chunks_hash(&entry->data, 1, &entry->root.id);
}

void msy_wc_entry_reference(const struct msy_wc_entry *entry, struct msy_reference *reference)
{
    *reference = (struct msy_reference){.root = entry->root, .kind = entry->kind};
    if (entry->kind == MSY_CONTENT_FILE) {
        reference->has_mode = true;
        reference->mode = entry->is_executable ? 0755 : 0644;
    }
    if (msy_reference_is_inline(reference)) {
        memset(reference->root.id, 0, sizeof reference->root.id);
        reference->data = entry->data;
    }
    if (strlen(entry->path) > MESHSYNC_FILE_KEY_BYTES_MAX) {
        reference->path = msy_key_name(entry->path);
    }
}

static const char *listing_peek(const struct msy_wc_join *join, size_t side)
{
    const struct msy_wc_listing *listing = join->listings[side];
    return listing != NULL && join->next[side] < listing->count
               ? listing->slots[join->next[side]].path
               : NULL;
}

bool msy_wc_join_next(struct msy_wc_join *join)
{
    const char *first = NULL;
    for (size_t i = 0; i < MSY_WC_JOIN_MAX; i++) {
        const char *path = listing_peek(join, i);
        first = path != NULL && (first == NULL || strcmp(path, first) < 0) ? path : first;
    }
    for (size_t i = 0; first != NULL && i < MSY_WC_JOIN_MAX; i++) {
        const char *path = listing_peek(join, i);
        join->at[i] = NULL;
        if (path != NULL && strcmp(path, first) == 0) {
            msy_wc_listing_at(join->listings[i], join->next[i]++, &join->entries[i]);
            join->at[i] = &join->entries[i];
        }
    }
    join->path = first;
    return first != NULL;
}
