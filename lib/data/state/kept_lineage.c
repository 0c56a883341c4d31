/* SPDX-License-Identifier: Apache-2.0 */
/* Reads lineage records, and reports their commits. */
#include "state/kept_lineage.h"

#include <stdlib.h>

#include "access/device_name.h"
#include "base/dynamic_array.h"
#include "base/error.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "state/state.h"
#include "wire/msgpack_check.h"

void msy_kept_init(struct msy_kept *kept, struct msy_alloc *alloc)
{
    memset(kept, 0, sizeof *kept);
    msy_buf_init(&kept->records, alloc, INT32_MAX);
    kept->spans = kept->commits = kept->runs = kept->wanted = kept->records;
    kept->erased = kept->purged = kept->order = kept->records;
    msy_vector_init(&kept->described, alloc);
}

void msy_kept_fini(struct msy_kept *kept)
{
    msy_buf_fini(&kept->records);
    msy_buf_fini(&kept->spans);
    msy_buf_fini(&kept->commits);
    msy_buf_fini(&kept->runs);
    msy_buf_fini(&kept->order);
    msy_buf_fini(&kept->wanted);
    msy_buf_fini(&kept->erased);
    msy_buf_fini(&kept->purged);
    msy_vector_fini(&kept->described);
}

/* Every release requires the right to tag for this path, and none takes it for a tag. */
size_t msy_kept_path(uint8_t path[MESHSYNC_PATH_BYTES_MAX], meshsync_bytes id)
{
    size_t len = msy_tag_path(path, msy_key_name("\xfe"));
    if (id.len > 0) {
        (void)msy_path_append(path, &len, MESHSYNC_PATH_BYTES_MAX, id);
    }
    return len;
}

static int kept_actor_order(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct msy_actor));
}

int msy_kept_key_order(const void *left, const void *right)
{
    const struct msy_kept_key *a = left;
    const struct msy_kept_key *b = right;
    const int order = kept_actor_order(a, b);
    return order != 0 ? order : (a->seq > b->seq) - (a->seq < b->seq);
}

static void kept_sort(struct msy_buf *items, size_t item_bytes)
{
    if (items->len > 0) {
        qsort(items->data, items->len / item_bytes, item_bytes, msy_kept_key_order);
    }
}

static void kept_raise(uint64_t *number, uint64_t to)
{
    *number = to > *number ? to : *number;
}

/* ---- Loading ---- */

bool msy_kept_run(meshsync_bytes runs, size_t at, meshsync_bytes *names, meshsync_bytes *meta)
{
    struct msy_cursor cursor;
    msy_cursor_init(&cursor, runs);
    return at < runs.len && msy_cursor_bytes(&cursor, at, names) && msy_mp_bin(&cursor, names) &&
           msy_mp_bin(&cursor, meta);
}

static bool kept_run_is_valid(meshsync_bytes runs, size_t at)
{
    meshsync_bytes names;
    meshsync_bytes meta;
    if (!msy_kept_run(runs, at, &names, &meta) || meta.len > MSY_CHANGE_META_BYTES_MAX ||
        names.len > UINT16_MAX || (meta.len > 0 && msy_msgpack_check(meta) != meta.len)) {
        return false;
    }
    for (size_t i = 0; i < names.len; i++) {
        const size_t len = strnlen((const char *)names.data + i, names.len - i);
        if (len == 0 || len > MESHSYNC_NAME_BYTES_MAX || i + len == names.len ||
            !msy_utf8_valid(msy_bytes(names.data + i, len))) {
            return false;
        }
        i += len;
    }
    return true;
}

/* Gets the rank of a record's commit, with its flag. */
static uint64_t kept_rank(const struct msy_kept_parts *parts, size_t index)
{
    const uint64_t hlc = msy_get_be64(parts->commits.data + index * MSY_KEPT_COMMIT_BYTES + 12);
    return parts->ranks.len > 0 ? msy_get_be64(parts->ranks.data + index * MSY_KEPT_RANK_BYTES)
                                : msy_kept_after(0, hlc) | MSY_KEPT_BY_TIME;
}

static meshsync_status kept_add_commits(struct msy_kept *kept, const struct msy_kept_parts *parts)
{
    const size_t start = msy_buf_begin(&kept->commits);
    for (size_t i = 0; i < parts->commits.len / MSY_KEPT_COMMIT_BYTES; i++) {
        const uint8_t *at = parts->commits.data + i * MSY_KEPT_COMMIT_BYTES;
        const size_t span = msy_get_be32(at);
        const size_t run = msy_get_be32(at + 20);
        const uint64_t rank = kept_rank(parts, i);
        meshsync_bytes names = {NULL, 0};
        meshsync_bytes meta;
        (void)msy_kept_run(parts->runs, run, &names, &meta);
        struct msy_kept_commit commit = {.key.seq = msy_get_be64(at + 4),
                                         .hlc = msy_get_be64(at + 12),
                                         .rank = rank & ~MSY_KEPT_BY_TIME,
                                         .run = kept->runs.len + run,
                                         .record =
                                             kept->records.len / sizeof(struct msy_kept_record),
                                         .has_data = names.len > 0,
                                         .is_unranked = parts->ranks.len == 0,
                                         .by_time = (rank & MSY_KEPT_BY_TIME) != 0};
        memcpy(&commit.key.actor, parts->spans.data + span * MSY_KEPT_SPAN_BYTES,
               sizeof commit.key.actor);
        (void)msy_buf_append(&kept->commits, &commit, sizeof commit);
    }
    const meshsync_status status = msy_buf_end(&kept->commits, start);
    return status == MESHSYNC_OK ? msy_buf_append(&kept->runs, parts->runs.data, parts->runs.len)
                                 : status;
}

bool msy_kept_parse(meshsync_bytes array, bool checks_commits, struct msy_kept_parts *parts)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t format = 0;
    parts->keys = parts->ranks = msy_key_name("");
    msy_cursor_init(&cursor, array);
    bool good =
        msy_mp_array(&cursor, &count) && count >= 4 && msy_mp_uint(&cursor, &format) &&
        format == 1 && msy_mp_bin(&cursor, &parts->spans) && msy_mp_bin(&cursor, &parts->commits) &&
        msy_mp_bin(&cursor, &parts->runs) && (count == 4 || msy_mp_bin(&cursor, &parts->keys)) &&
        (count <= 5 || msy_mp_bin(&cursor, &parts->ranks)) &&
        parts->spans.len % MSY_KEPT_SPAN_BYTES == 0 &&
        parts->commits.len % MSY_KEPT_COMMIT_BYTES == 0 &&
        (parts->keys.len == 0 ||
         parts->keys.len == parts->commits.len / MSY_KEPT_COMMIT_BYTES * MSY_KEPT_KEYS_BYTES) &&
        (parts->ranks.len == 0 ||
         parts->ranks.len == parts->commits.len / MSY_KEPT_COMMIT_BYTES * MSY_KEPT_RANK_BYTES);
    for (size_t i = 0; good && checks_commits && i < parts->commits.len;
         i += MSY_KEPT_COMMIT_BYTES) {
        const uint8_t *at = parts->commits.data + i;
        good = msy_get_be32(at) < parts->spans.len / MSY_KEPT_SPAN_BYTES &&
               msy_get_be64(at + 4) != 0 && msy_get_be64(at + 12) != 0 &&
               kept_run_is_valid(parts->runs, msy_get_be32(at + 20));
    }
    return good;
}

meshsync_status msy_kept_encode(const struct msy_kept_parts *parts, struct msy_buf *array)
{
    const size_t start = msy_buf_begin(array);
    (void)msy_mp_put_array(array, parts->ranks.len > 0 ? 6 : 5);
    (void)msy_mp_put_uint(array, 1);
    (void)msy_mp_put_bin(array, parts->spans);
    (void)msy_mp_put_bin(array, parts->commits);
    (void)msy_mp_put_bin(array, parts->runs);
    (void)msy_mp_put_bin(array, parts->keys);
    if (parts->ranks.len > 0) {
        (void)msy_mp_put_bin(array, parts->ranks);
    }
    return msy_buf_end(array, start);
}

meshsync_status msy_kept_add(struct msy_kept *kept, meshsync_bytes array)
{
    struct msy_kept_parts parts;
    if (!msy_kept_parse(array, kept->has_commits, &parts)) {
        return MESHSYNC_E_PROTOCOL;
    }
    const meshsync_bytes spans = parts.spans;
    meshsync_status status = kept->has_commits ? kept_add_commits(kept, &parts) : MESHSYNC_OK;
    for (size_t i = 0; i < parts.commits.len / MSY_KEPT_COMMIT_BYTES; i++) {
        kept_raise(&kept->last_rank, kept_rank(&parts, i) & ~MSY_KEPT_BY_TIME);
    }
    for (size_t i = 0; i < spans.len && status == MESHSYNC_OK; i += MSY_KEPT_SPAN_BYTES) {
        const uint8_t *at = spans.data + i;
        struct msy_kept_span span = {.after.seq = msy_get_be64(at + 16),
                                     .last = msy_get_be64(at + 24),
                                     .record = kept->records.len / sizeof(struct msy_kept_record),
                                     .is_whole = at[32] == 1};
        memcpy(&span.after.actor, at, sizeof span.after.actor);
        status = msy_buf_append(&kept->spans, &span, sizeof span);
    }
    return status;
}

/* The id is a hash of the record, so concurrent values are equal. */
static meshsync_status kept_load_row(struct msy_kept *kept, const struct msy_store_each *row,
                                     struct msy_leaf *leaf)
{
    struct msy_kept_record record = {.is_needed = false};
    struct msy_kept_parts parts;
    meshsync_bytes payload;
    meshsync_bytes array;
    meshsync_status status =
        msy_store_flag_leaf(kept->txn, row->key, msy_leaf_read(leaf, row->key, row->value));
    if (status != MESHSYNC_OK || leaf->entries_count == 0 ||
        leaf->entries[0].kind != MSY_CONTROL_KIND_VALUE ||
        row->key.len < row->prefix.len + sizeof record.id) {
        return status;
    }
    status = msy_control_payload(kept->txn, &leaf->entries[0], &payload);
    if (status != MESHSYNC_OK || !msy_control_array(payload, &array)) {
        return status;
    }
    memcpy(record.id, row->key.data + row->prefix.len, sizeof record.id);
    record.lsn = leaf->entries[0].lsn;
    record.has_ranks = msy_kept_parse(array, false, &parts) && parts.ranks.len > 0;
    record.purged_at = kept->purged.len;
    status = kept->use != MSY_KEPT_TAG
                 ? msy_kept_purge(kept, array, leaf->entries[0].lsn, &kept->purged)
                 : status;
    record.purged_len = kept->purged.len - record.purged_at;
    if (record.purged_len > 0) {
        array = msy_bytes(kept->purged.data + record.purged_at, record.purged_len);
    }
    status = status == MESHSYNC_OK ? msy_kept_add(kept, array) : status;
    status =
        status == MESHSYNC_OK ? msy_buf_append(&kept->records, &record, sizeof record) : status;
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_OK : status;
}

meshsync_status msy_kept_load_one(struct msy_kept *kept, meshsync_bytes path)
{
    uint8_t key[MSY_KEY_BYTES_MAX];
    struct msy_store_each row = {.prefix = {key, MSY_STATE_PREFIX_BYTES}};
    const size_t before = kept->records.len;
    struct msy_leaf leaf;
    uint32_t control = 0;
    meshsync_status status =
        msy_control_number(kept->txn, kept->space, msy_bytes(NULL, 0), &control);
    row.prefix.len += msy_kept_path(key, msy_bytes(NULL, 0));
    row.key = msy_key_state(key, kept->space, control, path);
    if (status == MESHSYNC_OK) {
        status = msy_store_get(kept->txn, MSY_TABLE_STATE, row.key, &row.value);
    }
    msy_leaf_init(&leaf, kept->runs.alloc);
    status = status == MESHSYNC_OK ? kept_load_row(kept, &row, &leaf) : status;
    msy_leaf_fini(&leaf);
    return status == MESHSYNC_OK && kept->records.len == before ? MESHSYNC_E_NOT_FOUND : status;
}

meshsync_status msy_kept_load(struct msy_kept *kept, struct msy_store_txn *txn, uint32_t space)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_STATE, .releases = true};
    struct msy_leaf leaf;
    uint32_t control = 0;
    kept->txn = txn;
    kept->space = space;
    const meshsync_status status = msy_control_number(txn, space, msy_bytes(NULL, 0), &control);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    const size_t len = msy_kept_path(path, msy_bytes(NULL, 0));
    row.prefix = msy_key_state(prefix, space, control, msy_bytes(path, len));
    msy_leaf_init(&leaf, kept->runs.alloc);
    /* Searches of the log take turns with the records, so that the shorter way decides. */
    enum { FEW_RECORDS = 8, RECORD_CHANGES = 32 };
    for (size_t count = FEW_RECORDS; msy_each_live_leaf(&row);) {
        row.status = kept_load_row(kept, &row, &leaf);
        if (row.status == MESHSYNC_OK && kept->use == MSY_KEPT_TAG &&
            kept->records.len == count * sizeof(struct msy_kept_record)) {
            row.status = msy_kept_cover_last_tag(kept, count * RECORD_CHANGES);
            count *= 4;
        }
    }
    msy_leaf_fini(&leaf);
    kept_sort(&kept->spans, sizeof(struct msy_kept_span));
    kept_sort(&kept->commits, sizeof(struct msy_kept_commit));
    return row.status;
}

/* ---- Coverage ---- */

meshsync_status msy_kept_want(struct msy_kept *kept, struct msy_decision_list tips)
{
    struct msy_tip tip;
    const size_t start = msy_buf_begin(&kept->wanted);
    while (msy_decision_next_tip(&tips, &tip)) {
        const struct msy_kept_key key = {tip.actor, tip.seq};
        (void)msy_buf_append(&kept->wanted, &key, sizeof key);
    }
    return msy_buf_end(&kept->wanted, start);
}

/* Leaves the last wanted change of each actor, and returns their number. */
static uint32_t kept_merge_wanted(struct msy_kept *kept)
{
    struct msy_kept_key *keys = (void *)kept->wanted.data;
    const size_t count = kept->wanted.len / sizeof *keys;
    uint32_t left = 0;
    kept_sort(&kept->wanted, sizeof *keys);
    for (size_t i = 0; i < count; i++) {
        if (i + 1 == count || kept_actor_order(&keys[i], &keys[i + 1]) != 0) {
            keys[left++] = keys[i];
        }
    }
    kept->wanted.len = left * sizeof *keys;
    return left;
}

meshsync_status msy_kept_want_earlier(struct msy_kept *kept)
{
    const uint32_t tips = kept_merge_wanted(kept);
    meshsync_status status = MESHSYNC_OK;
    struct msy_kept_key key;
    for (size_t i = 0; i < kept->wanted.len / sizeof key && status == MESHSYNC_OK; i++) {
        struct msy_epoch epoch;
        uint32_t at = 0;
        memcpy(&key, kept->wanted.data + i * sizeof key, sizeof key);
        if (i >= tips &&
            msy_array_find(kept->wanted.data, tips, sizeof key, &key, kept_actor_order, &at)) {
            continue;
        }
        bool is_described = false;
        if (kept->described.count > 0) {
            status = msy_history_covers(kept->txn, kept->space, &kept->described, &key.actor,
                                        key.seq, &is_described);
        }
        if (status != MESHSYNC_OK || is_described ||
            msy_vector_get(&kept->described, &key.actor) != NULL) {
            key.seq = is_described ? 0 : key.seq;
            memcpy(kept->wanted.data + i * sizeof key, &key, sizeof key);
            continue;
        }
        status = msy_history_epoch(kept->txn, kept->space, &key.actor, &epoch);
        if (status == MESHSYNC_OK && epoch.has_predecessor) {
            key = (struct msy_kept_key){epoch.predecessor.actor, epoch.predecessor.seq};
            status = msy_buf_append(&kept->wanted, &key, sizeof key);
        }
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    (void)kept_merge_wanted(kept);
    return status;
}

uint64_t msy_kept_covered(struct msy_kept *kept, const struct msy_kept_key *tip, bool only_whole)
{
    const struct msy_kept_span *spans = (void *)kept->spans.data;
    struct msy_kept_record *records = (void *)kept->records.data;
    const uint32_t count = (uint32_t)(kept->spans.len / sizeof *spans);
    uint64_t covered = 0;
    uint32_t i = 0;
    (void)msy_array_find(spans, count, sizeof *spans, tip, kept_actor_order, &i);
    for (; i < count && msy_kept_key_order(&spans[i], tip) < 0; i++) {
        records[spans[i].record].is_needed = true;
        if (spans[i].after.seq <= covered && spans[i].last > covered &&
            (spans[i].is_whole || !only_whole)) {
            covered = spans[i].last;
        }
    }
    return covered;
}

/* ---- Commits ---- */

/* Returns E_NOT_FOUND for a commit that is not to be reported. */
static meshsync_status kept_report(struct msy_kept *kept, const struct msy_kept_commit *commit,
                                   struct msy_keylog *storage, meshsync_history_change *change)
{
    const struct msy_tip tip = {.actor = commit->key.actor, .seq = commit->key.seq};
    struct msy_epoch epoch;
    meshsync_bytes names;
    meshsync_bytes meta;
    uint64_t lsn = 0;
    uint64_t stored_hlc = 0;
    meshsync_status status =
        msy_history_find(kept->txn, kept->space, &tip.actor, tip.seq, NULL, &lsn);
    status = status == MESHSYNC_OK ? msy_control_timestamp(kept->txn, lsn, &stored_hlc) : status;
    if (status != MESHSYNC_OK && status != MESHSYNC_E_FORGOTTEN) {
        return status;
    }
    if (stored_hlc != 0 || !msy_kept_run(msy_buf_bytes(&kept->runs), commit->run, &names, &meta) ||
        names.len == 0) {
        return MESHSYNC_E_NOT_FOUND;
    }
    status = msy_history_epoch(kept->txn, kept->space, &tip.actor, &epoch);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!msy_array_grow(storage->alloc, (void *)&storage->names, &storage->names_cap,
                        (uint32_t)names.len, sizeof *storage->names)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *change = (meshsync_history_change){.size = sizeof *change,
                                        .hlc = commit->hlc,
                                        .device_name = storage->device_name,
                                        .lineage = &storage->lineage,
                                        .collections = storage->names};
    for (size_t i = 0; i < names.len; i += strlen((const char *)names.data + i) + 1) {
        storage->names[change->collections_count++] = (const char *)names.data + i;
    }
    memcpy(change->actor, tip.actor.id, sizeof change->actor);
    memcpy(change->device, epoch.device, sizeof change->device);
    (void)msy_token_make(&tip, 1, &change->version);
    status = msy_device_name(kept->txn, kept->space, epoch.device, storage->device_name);
    return status == MESHSYNC_OK ? msy_lineage_read(&storage->lineage_buf, meta, &storage->lineage)
                                 : status;
}

/* Like kept_report(), but prefers the log, which a compaction may have changed meanwhile. */
static meshsync_status kept_read(struct msy_kept *kept, const struct msy_kept_commit *commit,
                                 struct msy_keylog *storage, meshsync_history_change *change,
                                 meshsync_error *error)
{
    if (commit->lsn != 0) {
        storage->unread = commit->lsn;
        const meshsync_status status = msy_keylog_next(storage, kept->txn, change, error);
        if (status == MESHSYNC_OK ? change->lsn == commit->lsn : status != MESHSYNC_E_END) {
            return status;
        }
    }
    return commit->record != MSY_KEPT_NO_RECORD ? kept_report(kept, commit, storage, change)
                                                : MESHSYNC_E_NOT_FOUND;
}

meshsync_status msy_kept_next(struct msy_kept *kept, struct msy_keylog *storage,
                              meshsync_history_change *change, meshsync_error *error)
{
    const struct msy_kept_commit *commits = (void *)kept->commits.data;
    const size_t *order = (void *)kept->order.data;
    const size_t count = kept->order.len / sizeof *order;
    const uint32_t mark = msy_store_mark(kept->txn);
    for (size_t i = kept->returned; i < count; i++) {
        const struct msy_kept_commit *commit = &commits[order[count - 1 - i]];
        msy_store_release(kept->txn, mark);
        const meshsync_status status = commit->has_data
                                           ? kept_read(kept, commit, storage, change, error)
                                           : MESHSYNC_E_NOT_FOUND;
        if (status == MESHSYNC_OK) {
            change->lsn = commit->is_guessed ? 0 : commit->position;
        }
        if (status != MESHSYNC_E_NOT_FOUND) {
            kept->returned = status == MESHSYNC_OK ? i + 1 : i;
            return status;
        }
    }
    return MESHSYNC_E_END;
}
