/* SPDX-License-Identifier: Apache-2.0 */
/* Removes the metadata of erased commits from lineage records. */
#include "state/kept_lineage.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "state/erasure_list.h"
#include "wire/msgpack_check.h"

/* An erasure of a key, or of any key of a collection. */
struct purge_key {
    uint32_t hash;
    uint64_t hlc;
    uint64_t lsn; /* Once sorted, the highest of this hash so far. */
};

uint32_t msy_kept_hash(meshsync_bytes collection, meshsync_bytes path)
{
    uint32_t hash = msy_crc32c((uint32_t)collection.len, collection.data, collection.len);
    hash = path.len > 0 ? msy_crc32c(hash, path.data, msy_path_first_bytes(path)) : hash;
    return hash != 0 ? hash : 1;
}

static int purge_order(const void *left, const void *right)
{
    const struct purge_key *a = left;
    const struct purge_key *b = right;
    return a->hash != b->hash ? (a->hash > b->hash) - (a->hash < b->hash)
                              : (a->hlc > b->hlc) - (a->hlc < b->hlc);
}

static meshsync_status purge_list_keys(struct msy_kept *kept,
                                       const struct msy_pathlog_change *change)
{
    uint64_t hlc = 0;
    meshsync_status status = msy_control_timestamp(kept->txn, change->lsn, &hlc);
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        const meshsync_bytes name = change->collections[change->ops[i].collection];
        struct msy_pathlog_decoded op;
        msy_pathlog_read(change, &change->ops[i], &op);
        if (name.len > 0) {
            const struct purge_key keys[] = {
                {msy_kept_hash(name, op.path), hlc, change->lsn},
                {msy_kept_hash(name, msy_bytes(NULL, 0)), hlc, change->lsn}};
            status = msy_buf_append(&kept->erased, keys, sizeof keys);
        }
    }
    return status;
}

static meshsync_status purge_list(struct msy_kept *kept)
{
    struct msy_erased erased;
    meshsync_status status = msy_erased_init(&erased, kept->erased.alloc, kept->txn, kept->space);
    while (status == MESHSYNC_OK && (status = msy_erased_next(&erased)) == MESHSYNC_OK) {
        /* A revocation may still cancel an unfinished erasure, so it only hides. */
        if (erased.change->authorized && (erased.done || kept->use == MSY_KEPT_QUERY)) {
            status = purge_list_keys(kept, erased.change);
        }
    }
    msy_erased_fini(&erased);
    struct purge_key *keys = (void *)kept->erased.data;
    const size_t count = kept->erased.len / sizeof *keys;
    if (count > 0) {
        qsort(keys, count, sizeof *keys, purge_order);
    }
    for (size_t i = 1; i < count; i++) {
        if (keys[i].hash == keys[i - 1].hash && keys[i].lsn < keys[i - 1].lsn) {
            keys[i].lsn = keys[i - 1].lsn;
        }
    }
    kept->has_erasures = true;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

enum purge_extent { PURGE_NOTHING, PURGE_NOTES, PURGE_COMMIT, PURGE_EXTENTS };

struct purge {
    struct msy_kept *kept;
    struct msy_kept_parts old;
    uint64_t lsn; /* That of the record, which follows all its commits. */
    struct msy_buf spans, commits, runs, meta;
    uint32_t *moved; /* By old offset and extent: the run's new offset plus 1, or 0. */
    struct msy_lineage_storage lineage;
};

/* Sets *follows if an erasure of the hash is later than the commit, by its timestamp or in the log.
 * The timestamps alone would spare the commits of a fast clock. */
static meshsync_status purge_follows(const struct purge *at, uint32_t hash, const uint8_t *commit,
                                     bool *follows)
{
    const struct msy_kept *kept = at->kept;
    const struct purge_key *keys = (void *)kept->erased.data;
    const uint32_t count = (uint32_t)(kept->erased.len / sizeof *keys);
    const struct purge_key sought = {.hash = hash, .hlc = msy_get_be64(commit + 12) + 1};
    uint32_t next = 0;
    (void)msy_array_find(keys, count, sizeof *keys, &sought, purge_order, &next);
    *follows = next < count && keys[next].hash == hash;
    if (*follows || next == 0 || keys[next - 1].hash != hash) {
        return MESHSYNC_OK;
    }
    struct msy_actor actor;
    uint64_t lsn = 0;
    memcpy(&actor, at->old.spans.data + (size_t)msy_get_be32(commit) * MSY_KEPT_SPAN_BYTES,
           sizeof actor);
    const meshsync_status status =
        msy_history_find(kept->txn, kept->space, &actor, msy_get_be64(commit + 4), NULL, &lsn);
    *follows = (status == MESHSYNC_OK ? lsn : at->lsn) < keys[next - 1].lsn;
    return status == MESHSYNC_E_FORGOTTEN || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status purge_judge(struct purge *at, size_t index, meshsync_lineage *lineage,
                                   enum purge_extent *extent)
{
    const uint8_t *commit = at->old.commits.data + index * MSY_KEPT_COMMIT_BYTES;
    meshsync_bytes names = {NULL, 0};
    meshsync_bytes meta = {NULL, 0};
    bool has_keys = false;
    bool is_erased = false;
    meshsync_status status = MESHSYNC_OK;
    (void)msy_kept_run(at->old.runs, msy_get_be32(commit + 20), &names, &meta);
    for (size_t i = 0;
         i < MSY_KEPT_KEYS_BYTES && at->old.keys.len > 0 && !is_erased && status == MESHSYNC_OK;
         i += 4) {
        const uint32_t hash = msy_get_be32(at->old.keys.data + index * MSY_KEPT_KEYS_BYTES + i);
        has_keys = has_keys || hash != 0;
        status = purge_follows(at, hash, commit, &is_erased);
    }
    for (size_t i = 0; i < names.len && !has_keys && !is_erased && status == MESHSYNC_OK;) {
        const meshsync_bytes name = msy_key_name((const char *)names.data + i);
        status = purge_follows(at, msy_kept_hash(name, msy_bytes(NULL, 0)), commit, &is_erased);
        i += name.len + 1;
    }
    *extent = is_erased && has_keys && meta.len > 0 ? PURGE_COMMIT : PURGE_NOTHING;
    if (status != MESHSYNC_OK || !is_erased || has_keys) {
        return status;
    }
    /* One erased row must not cut a whole data set from its sources. */
    status = msy_lineage_read(&at->lineage, meta, lineage);
    *extent = lineage->why != NULL || lineage->notes_count > 0 ? PURGE_NOTES : PURGE_NOTHING;
    lineage->why = NULL;
    lineage->notes_count = 0;
    return status;
}

static meshsync_status purge_commit(struct purge *at, size_t index)
{
    uint8_t *commit = at->commits.data + index * MSY_KEPT_COMMIT_BYTES;
    const size_t run = msy_get_be32(commit + 20);
    meshsync_lineage lineage = {.size = sizeof lineage};
    meshsync_bytes names = msy_key_name("");
    meshsync_bytes meta = names;
    enum purge_extent extent = PURGE_NOTHING;
    meshsync_status status = purge_judge(at, index, &lineage, &extent);
    if (status == MESHSYNC_OK && extent == PURGE_NOTES) {
        status = msy_lineage_write(&lineage, &at->meta, NULL);
        /* Another implementation may have declared what this one refuses to encode. */
        extent = status == MESHSYNC_OK ? extent : PURGE_COMMIT;
        status = status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
    }
    if (extent == PURGE_COMMIT) {
        at->spans.data[(size_t)msy_get_be32(commit) * MSY_KEPT_SPAN_BYTES + 32] = 0;
    } else {
        (void)msy_kept_run(at->old.runs, run, &names, &meta);
    }
    uint32_t *moved = &at->moved[run * PURGE_EXTENTS + extent];
    if (status == MESHSYNC_OK && *moved == 0) {
        const size_t start = msy_buf_begin(&at->runs);
        *moved = (uint32_t)start + 1;
        (void)msy_mp_put_bin(&at->runs, names);
        (void)msy_mp_put_bin(&at->runs, extent == PURGE_NOTES ? msy_buf_bytes(&at->meta) : meta);
        status = msy_buf_end(&at->runs, start);
    }
    msy_put_be32(commit + 20, *moved - 1);
    return status;
}

static meshsync_status purge_record(struct purge *at, struct msy_buf *out)
{
    const size_t count = at->old.commits.len / MSY_KEPT_COMMIT_BYTES;
    enum purge_extent extent = PURGE_NOTHING;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < count && status == MESHSYNC_OK && extent == PURGE_NOTHING; i++) {
        meshsync_lineage lineage = {.size = sizeof lineage};
        status = purge_judge(at, i, &lineage, &extent);
    }
    if (status != MESHSYNC_OK || extent == PURGE_NOTHING) {
        return status;
    }
    const size_t moved_bytes = at->old.runs.len * PURGE_EXTENTS * sizeof *at->moved;
    at->moved = msy_new(out->alloc, moved_bytes);
    if (at->moved == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    status = msy_buf_append(&at->spans, at->old.spans.data, at->old.spans.len);
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(&at->commits, at->old.commits.data, at->old.commits.len);
    }
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = purge_commit(at, i);
    }
    msy_free(out->alloc, at->moved, moved_bytes);
    const struct msy_kept_parts parts = {msy_buf_bytes(&at->spans), msy_buf_bytes(&at->commits),
                                         msy_buf_bytes(&at->runs), at->old.keys, at->old.ranks};
    return status == MESHSYNC_OK ? msy_kept_encode(&parts, out) : status;
}

meshsync_status msy_kept_purge(struct msy_kept *kept, meshsync_bytes array, uint64_t lsn,
                               struct msy_buf *out)
{
    struct purge at = {.kept = kept, .lsn = lsn};
    meshsync_status status = kept->has_erasures ? MESHSYNC_OK : purge_list(kept);
    if (status != MESHSYNC_OK || kept->erased.len == 0 || !msy_kept_parse(array, true, &at.old)) {
        return status;
    }
    msy_buf_init(&at.spans, out->alloc, INT32_MAX);
    at.commits = at.runs = at.meta = at.spans;
    msy_lineage_init(&at.lineage, out->alloc);
    status = purge_record(&at, out);
    msy_lineage_fini(&at.lineage);
    msy_buf_fini(&at.spans);
    msy_buf_fini(&at.commits);
    msy_buf_fini(&at.runs);
    msy_buf_fini(&at.meta);
    return status;
}
