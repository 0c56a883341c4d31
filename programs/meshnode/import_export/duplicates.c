/* SPDX-License-Identifier: Apache-2.0 */
/* Detects rows of an import that overwrite earlier rows, using a hash set, a Bloom filter and
 * lookups in the store. */
#include "import_export/duplicates.h"

#include <meshsync/validator.h>

#include <stdlib.h>
#include <string.h>

enum {
    DUPLICATES_FILTER_BITS = 1 << 21, /* Size of the Bloom filter, which has few false positives for
                                         up to half a million paths. */
    DUPLICATES_FILTER_PROBES = 3
};

void duplicates_init(struct duplicates *seen, meshsync_space *space, const char *collection)
{
    *seen = (struct duplicates){.space = space, .collection = collection};
}

void duplicates_fini(struct duplicates *seen)
{
    free(seen->open.slots);
    free(seen->filter);
    free(seen->lsns);
    seen->lsns = NULL;
    seen->open.slots = NULL;
    seen->filter = NULL;
}

/* Encodes a path with a length before each part, so that numeric keys also sort in numeric
 * order. */
static size_t duplicates_encode_path(const meshsync_path *path,
                                     uint8_t encoded[DUPLICATES_PATH_BYTES_MAX])
{
    size_t len = 0;
    for (size_t i = 0; i < path->parts_count; i++) {
        const meshsync_bytes part = path->parts[i];
        if (len + 2 + part.len > DUPLICATES_PATH_BYTES_MAX) {
            break; /* Cannot happen: the write would already have rejected a path this long. */
        }
        encoded[len++] = (uint8_t)(part.len >> 8);
        encoded[len++] = (uint8_t)part.len;
        if (part.len > 0) {
            memcpy(encoded + len, part.data, part.len);
        }
        len += part.len;
    }
    return len;
}

/* FNV-1a with a final mixing step. Never returns 0. */
static uint64_t duplicates_hash(const uint8_t *encoded, size_t len)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    for (size_t i = 0; i < len; i++) {
        hash = (hash ^ encoded[i]) * UINT64_C(0x100000001b3);
    }
    hash ^= hash >> 32;
    return hash != 0 ? hash : 1;
}

/* Locates the Bloom filter bit for probe number `index` of the hash. Returns the word that contains
 * the bit, and sets *bit to its mask. */
static uint64_t *duplicates_bit(const struct duplicates *seen, uint64_t hash, int index,
                                uint64_t *bit)
{
    uint64_t at = (hash >> (21 * index)) % DUPLICATES_FILTER_BITS;
    *bit = UINT64_C(1) << (at % 64);
    return &seen->filter[at / 64];
}

/* Tests a path's hash against the Bloom filter. A false result means that this import has certainly
 * not committed the path. */
static bool duplicates_in_filter(const struct duplicates *seen, uint64_t hash)
{
    bool maybe = seen->lsns_count > 0;
    for (int i = 0; i < DUPLICATES_FILTER_PROBES && maybe && seen->filter != NULL; i++) {
        uint64_t bit = 0;
        maybe = (*duplicates_bit(seen, hash, i, &bit) & bit) != 0;
    }
    return maybe;
}

static int duplicates_order(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a;
    uint64_t right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

/* Sets *before to true if this import wrote one of the current values at the path. Sets *lsn to the
 * LSN of the last value examined. */
static meshsync_status duplicates_in_store(const struct duplicates *seen, const meshsync_path *path,
                                           bool *before, uint64_t *lsn, meshsync_error *error)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_sibling sibling;
    meshsync_status status = meshsync_snapshot_open(seen->space, &snapshot, error);
    status = status == MESHSYNC_OK
                 ? meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_UNMERGED, error)
                 : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_get(snapshot, seen->collection, path, &entry, error);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && !*before; i++) {
        status = meshsync_sibling_at(snapshot, i, &sibling, error);
        if (status == MESHSYNC_OK) {
            *lsn = sibling.lsn;
            *before = seen->lsns_count > 0 && bsearch(lsn, seen->lsns, seen->lsns_count,
                                                      sizeof *lsn, duplicates_order) != NULL;
        }
    }
    meshsync_snapshot_close(snapshot);
    bool nothing = status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_END;
    return nothing ? MESHSYNC_OK : status;
}

/* Sets *before to true if this import wrote a value at an ancestor of the path. Writing the path
 * would replace the ancestor's value. */
static meshsync_status duplicates_ancestor(struct duplicates *seen, const meshsync_path *path,
                                           bool *before, meshsync_error *error)
{
    uint8_t encoded[DUPLICATES_PATH_BYTES_MAX];
    meshsync_status status = MESHSYNC_OK;
    uint64_t lsn = 0;
    for (size_t count = 2; count < path->parts_count && status == MESHSYNC_OK && !*before;
         count++) {
        const meshsync_path ancestor = {path->parts, count};
        uint64_t hash = duplicates_hash(encoded, duplicates_encode_path(&ancestor, encoded));
        *before = hash_set_has(&seen->open, hash);
        if (!*before && duplicates_in_filter(seen, hash)) {
            status = duplicates_in_store(seen, &ancestor, before, &lsn, error);
        }
    }
    return status;
}

meshsync_status duplicates_add(struct duplicates *seen, const meshsync_path *path, bool *before,
                               meshsync_error *error)
{
    uint8_t encoded[DUPLICATES_PATH_BYTES_MAX];
    size_t len = duplicates_encode_path(path, encoded);
    uint64_t hash = duplicates_hash(encoded, len);
    bool repeated = false;
    *before = false;
    if (!hash_set_add(&seen->open, hash, &repeated)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    size_t shorter = len < seen->highest_len ? len : seen->highest_len;
    int order = memcmp(encoded, seen->highest, shorter);
    meshsync_status status = MESHSYNC_OK;
    uint64_t lsn = 0;
    memcpy(seen->last, encoded, len);
    seen->last_len = len;
    if (order > 0 || (order == 0 && len > seen->highest_len)) {
        memcpy(seen->highest, encoded, len);
        seen->highest_len = len;
    } else if (repeated) {
        *before = true;
    } else if (duplicates_in_filter(seen, hash)) {
        status = duplicates_in_store(seen, path, before, &lsn, error);
    }
    if (status == MESHSYNC_OK && !*before) {
        status = duplicates_ancestor(seen, path, before, error);
    }
    return status;
}

/* Finds the LSN of the transaction that was just committed. It reads the last path that the
 * transaction wrote. That write replaced all earlier values, so the remaining value carries the
 * transaction's LSN. */
static meshsync_status duplicates_last_lsn(const struct duplicates *seen, uint64_t *lsn,
                                           meshsync_error *error)
{
    meshsync_bytes parts[MESHSYNC_PATH_PARTS_MAX];
    meshsync_path path = {parts, 0};
    bool before = false;
    for (size_t at = 0; at < seen->last_len; path.parts_count++) {
        size_t len = (size_t)seen->last[at] << 8 | seen->last[at + 1];
        parts[path.parts_count] = (meshsync_bytes){seen->last + at + 2, len};
        at += 2 + len;
    }
    return duplicates_in_store(seen, &path, &before, lsn, error);
}

meshsync_status duplicates_commit(struct duplicates *seen, meshsync_error *error)
{
    uint64_t lsn = 0;
    meshsync_status status =
        seen->open.count > 0 ? duplicates_last_lsn(seen, &lsn, error) : MESHSYNC_OK;
    if (status != MESHSYNC_OK || lsn == 0) {
        return status; /* The transaction wrote nothing, or another command has already deleted the
                          path. */
    }
    if (seen->lsns_count == seen->lsns_cap) {
        size_t cap = seen->lsns_cap == 0 ? 64 : seen->lsns_cap * 2;
        uint64_t *lsns = realloc(seen->lsns, cap * sizeof *lsns);
        if (lsns == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        seen->lsns = lsns;
        seen->lsns_cap = cap;
    }
    if (seen->filter == NULL && seen->lsns_count == 0) {
        seen->filter = calloc(DUPLICATES_FILTER_BITS / 64, sizeof *seen->filter);
    }
    seen->lsns[seen->lsns_count++] = lsn;
    for (size_t i = 0; i < seen->open.cap; i++) {
        for (int k = 0;
             k < DUPLICATES_FILTER_PROBES && seen->filter != NULL && seen->open.slots[i] != 0;
             k++) {
            uint64_t bit = 0;
            uint64_t *word = duplicates_bit(seen, seen->open.slots[i], k, &bit);
            *word |= bit;
        }
        seen->open.slots[i] = 0;
    }
    seen->open.count = 0;
    return MESHSYNC_OK;
}
