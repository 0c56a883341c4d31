/* SPDX-License-Identifier: Apache-2.0 */
/* Reads lineage records, and places their commits and other versions in the order of timestamps. */
#include "state/kept_lineage.h"

#include <stdlib.h>

#include "access/device_name.h"
#include "base/dynamic_array.h"
#include "base/error.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "state/state.h"
#include "wire/msgpack_check.h"

struct kept_commit {
    struct msy_kept_key key;
    uint64_t hlc;
    size_t run; /* An offset in kept->runs. */
    size_t record;
    bool is_held; /* Used by msy_kept_trim(). */
};

void msy_kept_init(struct msy_kept *kept, struct msy_alloc *alloc)
{
    memset(kept, 0, sizeof *kept);
    msy_buf_init(&kept->records, alloc, INT32_MAX);
    kept->spans = kept->commits = kept->runs = kept->wanted = kept->records;
    kept->erased = kept->purged = kept->records;
    msy_vector_init(&kept->described, alloc);
}

void msy_kept_fini(struct msy_kept *kept)
{
    msy_buf_fini(&kept->records);
    msy_buf_fini(&kept->spans);
    msy_buf_fini(&kept->commits);
    msy_buf_fini(&kept->runs);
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

static int kept_order(const void *left, const void *right)
{
    const struct msy_kept_key *a = left;
    const struct msy_kept_key *b = right;
    const int order = kept_actor_order(a, b);
    return order != 0 ? order : (a->seq > b->seq) - (a->seq < b->seq);
}

static void kept_sort(struct msy_buf *items, size_t item_bytes)
{
    if (items->len > 0) {
        qsort(items->data, items->len / item_bytes, item_bytes, kept_order);
    }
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

static meshsync_status kept_add_commits(struct msy_kept *kept, meshsync_bytes spans,
                                        meshsync_bytes commits, meshsync_bytes runs)
{
    const size_t start = msy_buf_begin(&kept->commits);
    for (size_t i = 0; i < commits.len; i += MSY_KEPT_COMMIT_BYTES) {
        const uint8_t *at = commits.data + i;
        const size_t span = msy_get_be32(at);
        const size_t run = msy_get_be32(at + 20);
        struct kept_commit commit = {.key.seq = msy_get_be64(at + 4),
                                     .hlc = msy_get_be64(at + 12),
                                     .run = kept->runs.len + run,
                                     .record = kept->records.len / sizeof(struct msy_kept_record)};
        memcpy(&commit.key.actor, spans.data + span * MSY_KEPT_SPAN_BYTES, sizeof commit.key.actor);
        (void)msy_buf_append(&kept->commits, &commit, sizeof commit);
    }
    const meshsync_status status = msy_buf_end(&kept->commits, start);
    return status == MESHSYNC_OK ? msy_buf_append(&kept->runs, runs.data, runs.len) : status;
}

bool msy_kept_parse(meshsync_bytes array, bool checks_commits, struct msy_kept_parts *parts)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t format = 0;
    parts->keys = msy_key_name("");
    msy_cursor_init(&cursor, array);
    bool good =
        msy_mp_array(&cursor, &count) && count >= 4 && msy_mp_uint(&cursor, &format) &&
        format == 1 && msy_mp_bin(&cursor, &parts->spans) && msy_mp_bin(&cursor, &parts->commits) &&
        msy_mp_bin(&cursor, &parts->runs) && (count == 4 || msy_mp_bin(&cursor, &parts->keys)) &&
        parts->spans.len % MSY_KEPT_SPAN_BYTES == 0 &&
        parts->commits.len % MSY_KEPT_COMMIT_BYTES == 0 &&
        (parts->keys.len == 0 ||
         parts->keys.len == parts->commits.len / MSY_KEPT_COMMIT_BYTES * MSY_KEPT_KEYS_BYTES);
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
    (void)msy_mp_put_array(array, 5);
    (void)msy_mp_put_uint(array, 1);
    (void)msy_mp_put_bin(array, parts->spans);
    (void)msy_mp_put_bin(array, parts->commits);
    (void)msy_mp_put_bin(array, parts->runs);
    (void)msy_mp_put_bin(array, parts->keys);
    return msy_buf_end(array, start);
}

meshsync_status msy_kept_add(struct msy_kept *kept, meshsync_bytes array)
{
    struct msy_kept_parts parts;
    if (!msy_kept_parse(array, kept->has_commits, &parts)) {
        return MESHSYNC_E_PROTOCOL;
    }
    const meshsync_bytes spans = parts.spans;
    meshsync_status status =
        kept->has_commits ? kept_add_commits(kept, spans, parts.commits, parts.runs) : MESHSYNC_OK;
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
    kept_sort(&kept->commits, sizeof(struct kept_commit));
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
    for (; i < count && kept_order(&spans[i], tip) < 0; i++) {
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
static meshsync_status kept_report(struct msy_kept *kept, const struct kept_commit *commit,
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

meshsync_status msy_kept_next(struct msy_kept *kept, struct msy_keylog *storage,
                              meshsync_history_change *change)
{
    const struct kept_commit *commits = (void *)kept->commits.data;
    const uint32_t mark = msy_store_mark(kept->txn);
    for (size_t i = kept->returned; i < kept->commits.len / sizeof *commits; i++) {
        msy_store_release(kept->txn, mark);
        const meshsync_status status = i > 0 && kept_order(&commits[i - 1], &commits[i]) == 0
                                           ? MESHSYNC_E_NOT_FOUND
                                           : kept_report(kept, &commits[i], storage, change);
        if (status != MESHSYNC_E_NOT_FOUND) {
            kept->returned = status == MESHSYNC_OK ? i + 1 : i;
            return status;
        }
    }
    return MESHSYNC_E_END;
}

/* ---- Versions ---- */

static void kept_raise(uint64_t *hlc, uint64_t to)
{
    *hlc = to > *hlc ? to : *hlc;
}

/* Gets the timestamp of the actor's nearest known change up to `key`, or from it on, or else 0. */
static meshsync_status kept_nearest(const struct msy_kept *kept, struct msy_kept_key key,
                                    bool later, uint64_t *hlc)
{
    const struct kept_commit *commits = (void *)kept->commits.data;
    const uint32_t count = (uint32_t)(kept->commits.len / sizeof *commits);
    uint32_t at = 0;
    uint64_t lsn = 0;
    if (!msy_array_find(commits, count, sizeof *commits, &key, kept_order, &at) && !later) {
        at = at > 0 ? at - 1 : count;
    }
    meshsync_status status =
        later ? msy_history_stored_from(kept->txn, kept->space, &key.actor, &key.seq, &lsn)
              : msy_history_stored_until(kept->txn, kept->space, &key.actor, &key.seq, &lsn);
    *hlc = 0;
    status = status == MESHSYNC_OK ? msy_control_timestamp(kept->txn, lsn, hlc) : status;
    if (at < count && kept_actor_order(&commits[at], &key) == 0 &&
        (*hlc == 0 || (commits[at].hlc < *hlc) == later)) {
        *hlc = commits[at].hlc;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status kept_locate_tip(struct msy_kept *kept, struct msy_tip tip,
                                       struct msy_location *location)
{
    struct msy_epoch epoch = {.has_predecessor = true, .predecessor = tip};
    meshsync_status status = MESHSYNC_OK;
    uint64_t hlc = 0;
    while (status == MESHSYNC_OK && hlc == 0 && epoch.has_predecessor) {
        const struct msy_kept_key key = {epoch.predecessor.actor, epoch.predecessor.seq};
        status = msy_history_epoch(kept->txn, kept->space, &key.actor, &epoch);
        status = status == MESHSYNC_OK ? kept_nearest(kept, key, false, &hlc) : status;
    }
    kept_raise(&location->at.first, hlc);
    for (size_t i = 0; i < location->count; i++) {
        if (memcmp(location->bounds[i].device, epoch.device, sizeof epoch.device) == 0) {
            kept_raise(&location->bounds[i].lsn, hlc);
        }
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status kept_locate_tag(struct msy_kept *kept, const char *name, uint64_t named_lsn,
                                       struct msy_location *location)
{
    struct msy_tag tag;
    struct msy_tip tip;
    msy_buf_reset(&kept->wanted);
    meshsync_status status = msy_tag_resolve(kept->txn, kept->space, name, &tag, NULL);
    if (status == MESHSYNC_OK && location->count == 0) {
        status = msy_kept_want(kept, tag.tips);
        status = status == MESHSYNC_OK ? msy_kept_want_earlier(kept) : status;
        location->at.kept = 1;
    }
    const struct msy_kept_key *keys = (void *)kept->wanted.data;
    for (size_t i = 0; i < kept->wanted.len / sizeof *keys; i++) {
        location->at.kept &= msy_kept_covered(kept, &keys[i], true) >= keys[i].seq;
    }
    while (status == MESHSYNC_OK && msy_decision_next_tip(&tag.tips, &tip)) {
        status = kept_locate_tip(kept, tip, location);
    }
    return status == MESHSYNC_OK ? msy_control_timestamp(kept->txn, named_lsn, &location->at.named)
                                 : status;
}

static meshsync_status kept_locate_token(struct msy_kept *kept, const char *version,
                                         struct msy_location *location)
{
    struct msy_tip tips[MSY_TOKEN_TIPS_MAX];
    struct msy_watermark watermark;
    uint32_t count = 0;
    meshsync_status status = msy_watermark_read(kept->txn, kept->space, &watermark);
    if (!msy_resolve_read_token(version, tips, &count)) {
        return MESHSYNC_E_INVALID;
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        uint64_t next = 0;
        status = kept_nearest(kept, (struct msy_kept_key){tips[i].actor, tips[i].seq}, true, &next);
        kept_raise(&location->at.last, next > 0 ? next - 1 : watermark.hlc);
        status = status == MESHSYNC_OK ? kept_locate_tip(kept, tips[i], location) : status;
    }
    return status;
}

meshsync_status msy_kept_locate(struct msy_kept *kept, const char *version,
                                struct msy_location *location, meshsync_error *error)
{
    const bool is_tag = msy_resolve_is_tag(kept->txn, kept->space, version);
    struct msy_location in_log = {.count = 0};
    uint64_t ms = 0;
    meshsync_status status = msy_resolve_locate(kept->txn, kept->space, version, &in_log, error);
    for (size_t i = 0; i < location->count; i++) {
        location->bounds[i].lsn = 0;
    }
    if (!is_tag && msy_resolve_parse_time(version, &ms)) {
        /* The records reach back before this node joined. */
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        location->at.first = ms >> 48 == 0 ? ms << 16 | UINT16_MAX : UINT64_MAX;
    } else if (status == MESHSYNC_OK) {
        status = is_tag ? kept_locate_tag(kept, version, in_log.at.named, location)
                        : kept_locate_token(kept, version, location);
    }
    kept_raise(&location->at.last, location->at.first);
    for (size_t i = 0; i < location->count && !is_tag; i++) {
        location->bounds[i].lsn = location->at.last;
    }
    return status;
}

/* ---- Trimming ---- */

struct kept_write {
    meshsync_bytes name;
    uint64_t hlc;
    size_t commit;
};

struct kept_trim {
    struct msy_kept *kept;
    struct msy_buf writes; /* By collection, and then newest first. */
    struct msy_buf held;   /* Of size_t: the commits that must stay, in the order of discovery. */
    struct msy_lineage_storage lineage;
};

static int kept_write_order(const void *left, const void *right)
{
    const struct kept_write *a = left;
    const struct kept_write *b = right;
    const int order = msy_bytes_compare(a->name, b->name);
    return order != 0 ? order : (a->hlc < b->hlc) - (a->hlc > b->hlc);
}

static meshsync_status kept_index_writes(struct kept_trim *trim)
{
    const struct kept_commit *commits = (void *)trim->kept->commits.data;
    struct msy_kept_record *records = (void *)trim->kept->records.data;
    const size_t start = msy_buf_begin(&trim->writes);
    for (size_t i = 0; i < trim->kept->commits.len / sizeof *commits; i++) {
        struct kept_write write = {.hlc = commits[i].hlc, .commit = i};
        meshsync_bytes names = {NULL, 0};
        meshsync_bytes meta;
        kept_raise(&records[commits[i].record].hlc, write.hlc);
        (void)msy_kept_run(msy_buf_bytes(&trim->kept->runs), commits[i].run, &names, &meta);
        for (size_t at = 0; at < names.len; at += write.name.len + 1) {
            write.name = msy_key_name((const char *)names.data + at);
            (void)msy_buf_append(&trim->writes, &write, sizeof write);
        }
    }
    if (trim->writes.len > 0) {
        qsort(trim->writes.data, trim->writes.len / sizeof(struct kept_write),
              sizeof(struct kept_write), kept_write_order);
    }
    return msy_buf_end(&trim->writes, start);
}

static uint32_t kept_find_write(const struct kept_trim *trim, meshsync_bytes name, uint64_t hlc)
{
    const struct kept_write key = {.name = name, .hlc = hlc};
    uint32_t at = 0;
    (void)msy_array_find(trim->writes.data, (uint32_t)(trim->writes.len / sizeof key), sizeof key,
                         &key, kept_write_order, &at);
    return at;
}

static void kept_hold(struct kept_trim *trim, size_t commit)
{
    struct kept_commit *commits = (void *)trim->kept->commits.data;
    if (!commits[commit].is_held) {
        commits[commit].is_held = true;
        (void)msy_buf_append(&trim->held, &commit, sizeof commit);
    }
}

/* Holds a collection's newest commit up to a timestamp. */
static void kept_hold_newest(struct kept_trim *trim, meshsync_bytes name, uint64_t hlc)
{
    const struct kept_write *writes = (void *)trim->writes.data;
    const uint32_t at = kept_find_write(trim, name, hlc);
    if (at < trim->writes.len / sizeof *writes && msy_bytes_compare(writes[at].name, name) == 0) {
        kept_hold(trim, writes[at].commit);
    }
}

/* Holds the records in which a tag ends, and its newest commit of each collection. */
static void kept_hold_tag(struct kept_trim *trim, struct msy_decision_list tips)
{
    const struct kept_commit *commits = (void *)trim->kept->commits.data;
    const uint32_t count = (uint32_t)(trim->kept->commits.len / sizeof *commits);
    const struct kept_write *writes = (void *)trim->writes.data;
    struct msy_kept_record *records = (void *)trim->kept->records.data;
    struct msy_tip tip;
    uint64_t hlc = 0;
    while (msy_decision_next_tip(&tips, &tip)) {
        const struct msy_kept_key key = {tip.actor, tip.seq};
        uint32_t at = 0;
        if (!msy_array_find(commits, count, sizeof *commits, &key, kept_order, &at)) {
            at = at > 0 ? at - 1 : count;
        }
        if (at < count && kept_actor_order(&commits[at], &key) == 0) {
            records[commits[at].record].is_held = true;
            kept_raise(&hlc, commits[at].hlc);
        }
    }
    /* No commit has the timestamp 0, so that search finds the next collection. */
    for (size_t i = 0; i < trim->writes.len / sizeof *writes;
         i = kept_find_write(trim, writes[i].name, 0)) {
        kept_hold_newest(trim, writes[i].name, hlc);
        kept_hold(trim, writes[i].commit);
    }
}

/* Nodes may name the space differently, so this tries every collection that the text can mean. */
static meshsync_status kept_hold_input(struct kept_trim *trim, const char *text, uint64_t hlc)
{
    const char *version = strrchr(text, '@');
    const char *slash = strchr(text, '/');
    struct msy_location found = {.count = 0};
    const meshsync_status status = version != NULL
                                       ? msy_kept_locate(trim->kept, version + 1, &found, NULL)
                                       : MESHSYNC_E_NOT_FOUND;
    if (status == MESHSYNC_OK && found.at.named <= hlc && found.at.last < hlc) {
        hlc = found.at.last;
    }
    for (const char *end = text; *end != '\0';) {
        end += 1 + strcspn(end + 1, "/@");
        kept_hold_newest(trim, msy_bytes(text, (size_t)(end - text)), hlc);
        if (slash != NULL && end > slash) {
            kept_hold_newest(trim, msy_bytes(slash + 1, (size_t)(end - slash - 1)), hlc);
        }
    }
    /* Any other failure means an unknown version. */
    return status == MESHSYNC_E_NO_MEMORY || status == MESHSYNC_E_IO ? status : MESHSYNC_OK;
}

static meshsync_status kept_hold_all(struct kept_trim *trim)
{
    struct msy_kept *kept = trim->kept;
    const struct kept_commit *commits = (void *)kept->commits.data;
    struct msy_kept_record *records = (void *)kept->records.data;
    struct msy_tag tag = {.lsn = 0};
    uint8_t id[MSY_TAG_ID_BYTES];
    const uint32_t mark = msy_store_mark(kept->txn);
    const size_t start = msy_buf_begin(&trim->held);
    meshsync_status status = MESHSYNC_OK;
    while ((status = msy_tag_next_version(kept->txn, kept->space, &tag, id)) == MESHSYNC_OK) {
        kept_hold_tag(trim, tag.tips);
        msy_store_release(kept->txn, mark);
    }
    status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    for (size_t i = 0; i < kept->commits.len / sizeof *commits; i++) {
        if (records[commits[i].record].is_held) {
            kept_hold(trim, i);
        }
    }
    size_t depth = 0;
    size_t level_end = trim->held.len / sizeof depth;
    for (size_t i = 0; i < trim->held.len / sizeof i && status == MESHSYNC_OK; i++) {
        if (i == level_end && ++depth > MSY_KEPT_DEPTH_MAX) {
            break;
        }
        level_end = i == level_end ? trim->held.len / sizeof i : level_end;
        const size_t *held = (void *)trim->held.data;
        const struct kept_commit *commit = &commits[held[i]];
        meshsync_lineage lineage = {.size = sizeof lineage};
        meshsync_bytes names;
        meshsync_bytes meta = {NULL, 0};
        records[commit->record].is_held = true;
        (void)msy_kept_run(msy_buf_bytes(&kept->runs), commit->run, &names, &meta);
        status = msy_lineage_read(&trim->lineage, meta, &lineage);
        for (size_t k = 0; status == MESHSYNC_OK && k < lineage.inputs_count; k++) {
            msy_store_release(kept->txn, mark);
            status = kept_hold_input(trim, lineage.inputs[k], commit->hlc - 1);
        }
    }
    return status == MESHSYNC_OK ? msy_buf_end(&trim->held, start) : status;
}

static size_t kept_spare_after(const struct msy_kept *kept, uint64_t hlc)
{
    const struct msy_kept_record *records = (void *)kept->records.data;
    size_t count = 0;
    for (size_t i = 0; i < kept->records.len / sizeof *records; i++) {
        count += records[i].is_needed && !records[i].is_held && records[i].hlc > hlc;
    }
    return count;
}

/* Frees the oldest spare records, and an earlier gap record, whose timestamp is 0. */
static meshsync_status kept_free_oldest(struct msy_kept *kept, struct msy_buf *gaps)
{
    const struct msy_kept_span *spans = (void *)kept->spans.data;
    const size_t count = kept->spans.len / sizeof *spans;
    struct msy_kept_record *records = (void *)kept->records.data;
    uint64_t until = 0;
    uint64_t last = 0;
    for (uint64_t high = UINT64_MAX; until < high;) {
        const uint64_t middle = until + (high - until) / 2;
        if (kept_spare_after(kept, middle) > MSY_KEPT_SPARE_MAX) {
            until = middle + 1;
        } else {
            high = middle;
        }
    }
    const size_t start = msy_buf_begin(gaps);
    for (size_t i = 0; i < count && until > 0; i++) {
        struct msy_kept_record *record = &records[spans[i].record];
        if (!record->is_held && record->hlc <= until) {
            record->is_needed = false;
            kept_raise(&last, spans[i].last);
        }
        if (last > 0 && (i + 1 == count || kept_actor_order(&spans[i], &spans[i + 1]) != 0)) {
            uint8_t span[MSY_KEPT_SPAN_BYTES] = {0};
            memcpy(span, &spans[i].after.actor, sizeof spans[i].after.actor);
            msy_put_be64(span + 24, last);
            (void)msy_buf_append(gaps, span, sizeof span);
            last = 0;
        }
    }
    return msy_buf_end(gaps, start);
}

meshsync_status msy_kept_trim(struct msy_kept *kept, struct msy_buf *array)
{
    struct kept_trim trim = {.kept = kept};
    struct msy_buf gaps;
    msy_buf_init(&gaps, array->alloc, INT32_MAX);
    trim.writes = trim.held = gaps;
    msy_lineage_init(&trim.lineage, array->alloc);
    meshsync_status status = kept_index_writes(&trim);
    status = status == MESHSYNC_OK ? kept_hold_all(&trim) : status;
    status = status == MESHSYNC_OK ? kept_free_oldest(kept, &gaps) : status;
    if (status == MESHSYNC_OK && gaps.len > 0) {
        const meshsync_bytes none = msy_key_name("");
        status = msy_kept_encode(&(struct msy_kept_parts){msy_buf_bytes(&gaps), none, none, none},
                                 array);
    }
    msy_lineage_fini(&trim.lineage);
    msy_buf_fini(&trim.writes);
    msy_buf_fini(&trim.held);
    msy_buf_fini(&gaps);
    return status;
}
