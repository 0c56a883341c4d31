/* SPDX-License-Identifier: Apache-2.0 */
/* Tells a review of the tags what has changed, and caches which history each unpinned tag needs. */
#include "base/dynamic_array.h"
#include "replica/tag_job.h"

/* About 1.5 MB. A full cache is emptied, which also drops the deleted tags. */
enum { KNOWN_TAGS_MAX = MSY_PINNED_TAGS_MAX };

static int known_order(const void *a, const void *b)
{
    const struct msy_tag_known *left = (const struct msy_tag_known *)a;
    const struct msy_tag_known *right = (const struct msy_tag_known *)b;
    if (left->lsn != right->lsn) {
        return left->lsn < right->lsn ? -1 : 1;
    }
    return memcmp(left->id, right->id, sizeof left->id);
}

void msy_tag_known_get(const struct msy_tag_job *job, struct msy_tag_known *tag)
{
    uint32_t at = 0;
    /* In a store with a fork, any change may rename chains. */
    const bool valid =
        tag->basis.forked == 0 &&
        msy_array_find(job->known, job->known_count, sizeof *tag, tag, known_order, &at) &&
        memcmp(&job->known[at].basis, &tag->basis, sizeof tag->basis) == 0;
    tag->from = valid ? job->known[at].from : 0;
}

meshsync_status msy_tag_known_put(struct msy_tag_job *job, const struct msy_tag_known *tag)
{
    uint32_t at = 0;
    job->known_count = job->known_count < KNOWN_TAGS_MAX ? job->known_count : 0;
    if (!msy_array_find(job->known, job->known_count, sizeof *tag, tag, known_order, &at)) {
        if (!msy_array_grow(job->replica->alloc, &job->known, &job->known_cap, job->known_count + 1,
                            sizeof *tag)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        msy_array_open_gap(job->known, job->known_count, at, sizeof *tag);
        job->known_count += 1;
    }
    job->known[at] = *tag;
    return MESHSYNC_OK;
}

bool msy_tag_release_can_wait(struct msy_store_txn *txn, const struct msy_space_state *space)
{
    meshsync_bytes table;
    uint32_t held = 0;
    if (msy_tag_table_get(txn, space->number, &table) != MESHSYNC_OK) {
        return false;
    }
    for (uint32_t i = 0; i < msy_tag_table_count(table); i++) {
        const enum msy_pin_state state = msy_tag_table_at(table, i).state;
        if (state > MSY_PIN_RELEASING && state != MSY_PIN_HELD) {
            return false; /* A wait may depend on the deleted tag. */
        }
        held += state == MSY_PIN_HELD ? 1 : 0;
    }
    /* A full table would leave a new tag without an entry. */
    return held == 0 || (held >= msy_tags_to_defer(space->tags.deleted) &&
                         held + MSY_TAG_NOTES_MAX <= MSY_PINNED_TAGS_MAX);
}

meshsync_status msy_tag_records_mark(struct msy_store_txn *txn, uint32_t space, uint64_t *out)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_STATE};
    uint32_t control = 0;
    const meshsync_status status = msy_control_number(txn, space, msy_bytes(NULL, 0), &control);
    *out = 0;
    row.prefix = msy_key_state(prefix, space, control,
                               msy_bytes(path, msy_tag_path(path, msy_bytes(NULL, 0))));
    while (status == MESHSYNC_OK && msy_store_each(&row)) { /* A leaf starts with its checksum. */
        *out = *out * 0x100000001b3U + (row.value.len >= 4 ? msy_get_be32(row.value.data) : 0);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? row.status : status;
}

meshsync_status msy_tag_next_since(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                   char name[MESHSYNC_NAME_BYTES_MAX + 1])
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t from[MSY_KEY_BYTES_MAX] = {0};
    struct msy_store_each row = {.txn = replica->txn, .table = MSY_TABLE_STATE, .releases = true};
    struct msy_leaf leaf;
    uint32_t control = 0;
    bool found = false;
    const meshsync_status status = msy_control_number(row.txn, space, msy_bytes(NULL, 0), &control);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
    }
    row.prefix = msy_bytes(from, MSY_STATE_PREFIX_BYTES + msy_tag_path(path, msy_bytes(NULL, 0)));
    row.from = msy_key_state(from, space, control,
                             msy_bytes(path, msy_tag_path(path, msy_key_name(name))));
    row.from.len += 1;
    msy_leaf_init(&leaf, replica->alloc);
    while (msy_store_each(&row)) {
        row.status = msy_leaf_read(&leaf, row.key, row.value);
        found = row.status == MESHSYNC_OK && leaf.last_lsn >= lsn &&
                msy_tag_name_in(msy_bytes(row.key.data + MSY_STATE_PREFIX_BYTES,
                                          row.key.len - MSY_STATE_PREFIX_BYTES),
                                name);
        row.status = found ? MESHSYNC_E_END : row.status;
    }
    msy_leaf_fini(&leaf);
    return row.status == MESHSYNC_OK && !found ? MESHSYNC_E_END : row.status;
}

meshsync_status msy_tag_history_is_intact(struct msy_store_txn *txn, uint32_t space, bool *intact)
{
    struct msy_watermark watermark = {.lsn = 0};
    meshsync_bytes table = {NULL, 0};
    meshsync_status status = msy_watermarks_read(txn, space, MSY_WATERMARKS_HIGHEST, &watermark);
    status = status == MESHSYNC_OK ? msy_tag_table_get(txn, space, &table) : status;
    *intact = watermark.lsn == 0 && watermark.past == 0 && table.len == 0;
    return status;
}

meshsync_status msy_tag_history_mark(struct msy_store_txn *txn, uint32_t space, uint64_t *out)
{
    struct msy_invalidation marked = {.at = 0};
    struct msy_watermark watermark = {.lsn = 0};
    meshsync_status status = msy_history_invalidation(txn, space, &marked);
    status = status == MESHSYNC_OK ? msy_watermark_read(txn, space, &watermark) : status;
    *out = marked.at + (watermark.past > watermark.lsn + 1 ? watermark.past : 0);
    return status;
}
