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
};

void msy_kept_init(struct msy_kept *kept, struct msy_alloc *alloc)
{
    memset(kept, 0, sizeof *kept);
    msy_buf_init(&kept->records, alloc, INT32_MAX);
    kept->spans = kept->commits = kept->runs = kept->wanted = kept->records;
}

void msy_kept_fini(struct msy_kept *kept)
{
    msy_buf_fini(&kept->records);
    msy_buf_fini(&kept->spans);
    msy_buf_fini(&kept->commits);
    msy_buf_fini(&kept->runs);
    msy_buf_fini(&kept->wanted);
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

static bool kept_run(meshsync_bytes runs, size_t at, meshsync_bytes *names, meshsync_bytes *meta)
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
    if (!kept_run(runs, at, &names, &meta) || meta.len > MSY_CHANGE_META_BYTES_MAX ||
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
                                     .run = kept->runs.len + run};
        if (span >= spans.len / MSY_KEPT_SPAN_BYTES || commit.key.seq == 0 || commit.hlc == 0 ||
            !kept_run_is_valid(runs, run)) {
            kept->commits.len = start;
            return MESHSYNC_E_PROTOCOL;
        }
        memcpy(&commit.key.actor, spans.data + span * MSY_KEPT_SPAN_BYTES, sizeof commit.key.actor);
        (void)msy_buf_append(&kept->commits, &commit, sizeof commit);
    }
    const meshsync_status status = msy_buf_end(&kept->commits, start);
    return status == MESHSYNC_OK ? msy_buf_append(&kept->runs, runs.data, runs.len) : status;
}

meshsync_status msy_kept_add(struct msy_kept *kept, meshsync_bytes array)
{
    struct msy_cursor cursor;
    meshsync_bytes spans;
    meshsync_bytes commits;
    meshsync_bytes runs;
    uint32_t count = 0;
    uint64_t format = 0;
    msy_cursor_init(&cursor, array);
    if (!msy_mp_array(&cursor, &count) || count < 4 || !msy_mp_uint(&cursor, &format) ||
        format != 1 || !msy_mp_bin(&cursor, &spans) || !msy_mp_bin(&cursor, &commits) ||
        !msy_mp_bin(&cursor, &runs) || spans.len % MSY_KEPT_SPAN_BYTES != 0 ||
        commits.len % MSY_KEPT_COMMIT_BYTES != 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status =
        kept->has_commits ? kept_add_commits(kept, spans, commits, runs) : MESHSYNC_OK;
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
    status = msy_kept_add(kept, array);
    status =
        status == MESHSYNC_OK ? msy_buf_append(&kept->records, &record, sizeof record) : status;
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_OK : status;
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
    while (msy_store_each(&row)) {
        row.status = kept_load_row(kept, &row, &leaf);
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
    if (stored_hlc != 0 || !kept_run(msy_buf_bytes(&kept->runs), commit->run, &names, &meta) ||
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
