/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and advances the base of a branch. See base.h. */
#include "ml/branch/base.h"

#include <stdlib.h>
#include <string.h>

/* The offsets in a record. The parts of the path and then the cells follow its head. */
enum {
    RECORD_FORMAT = 0,
    RECORD_KIND = 1,
    RECORD_IS_ROW = 2,
    RECORD_PARTS = 3,
    RECORD_TAG = 4,
    RECORD_DUE = 12,
    RECORD_STORED = 20,
    RECORD_MEANING = 28,
    RECORD_HEAD_BYTES = 36
};
/* A row with more cells is recorded whole, which keeps a record at about 1 MiB. */
enum { RECORD_CELL_BYTES = 16, RECORD_CELLS_MAX = 1 << 16 };
/* The first commit of a merge of release 0.3 covered at least this much. */
enum { OLD_COMMIT_BYTES = 2 << 20, OLD_OP_BYTES = 128 };
enum { HLC_COUNTER_BITS = 16 };
#define BASE_SETTLED "settled"

/* ---- Stored records ---- */

struct record_key {
    struct msy_branches_path at;
    uint8_t last[9]; /* Its length tells it from the other hashes. */
};

static const meshsync_path *record_key(struct record_key *key, const struct msy_base *base,
                                       const meshsync_path *path)
{
    msy_branches_path(&key->at, base->first.name, path);
    key->last[0] = '=';
    msy_put_be64(key->last + 1, msy_side_hash_path(path));
    key->at.parts[key->at.path.parts_count++] = msy_bytes(key->last, sizeof key->last);
    return &key->at.path;
}

static meshsync_status record_parse(const struct msy_base *base, const meshsync_value *value,
                                    struct msy_side_path *path, meshsync_bytes *cells)
{
    const uint8_t *data = value->bytes.data;
    const size_t len = value->bytes.len;
    size_t at = RECORD_HEAD_BYTES, count = 0;
    bool good = value->type == MESHSYNC_VALUE_BYTES && len >= at && data[RECORD_FORMAT] == 1 &&
                data[RECORD_KIND] <= MSY_SIDE_CONTAINER + 1 && data[RECORD_PARTS] > 0 &&
                data[RECORD_PARTS] <= MESHSYNC_PATH_PARTS_MAX;
    for (; good && count < data[RECORD_PARTS]; count++) {
        good = len - at >= 2 && msy_get_be16(data + at) <= len - at - 2;
        path->parts[count] =
            good ? msy_bytes(data + at + 2, msy_get_be16(data + at)) : msy_bytes(NULL, 0);
        at += 2 + path->parts[count].len;
    }
    if (!good || at > sizeof path->bytes || (len - at) % RECORD_CELL_BYTES != 0) {
        (void)msy_fail(base->target->call->error, MESHSYNC_E_UNSUPPORTED,
                       "a record of the merges of \"%s\" has an unknown format: upgrade this node, "
                       "or move your changes to a new branch",
                       base->first.name);
        return MESHSYNC_E_UNSUPPORTED;
    }
    path->path = (meshsync_path){path->parts, count};
    *cells = msy_bytes(data + at, len - at);
    return MESHSYNC_OK;
}

static size_t record_encode(uint8_t *out, const struct msy_side_summary *summary,
                            const struct msy_cells_row *row)
{
    const meshsync_path *path = row->item.path;
    size_t len = RECORD_HEAD_BYTES;
    out[RECORD_FORMAT] = 1;
    out[RECORD_KIND] = (uint8_t)(summary->exists ? summary->kind + 1 : 0);
    out[RECORD_IS_ROW] = row->is_row && row->count <= RECORD_CELLS_MAX;
    out[RECORD_PARTS] = (uint8_t)path->parts_count;
    msy_put_be64(out + RECORD_DUE, summary->due_ms);
    msy_put_be64(out + RECORD_STORED, summary->digest.stored);
    msy_put_be64(out + RECORD_MEANING, summary->digest.meaning);
    for (size_t i = 0; i < path->parts_count; i++) {
        msy_put_be16(out + len, (uint16_t)path->parts[i].len);
        memcpy(out + len + 2, path->parts[i].data, path->parts[i].len);
        len += 2 + path->parts[i].len;
    }
    for (size_t i = 0; out[RECORD_IS_ROW] != 0 && i < row->count; i++) {
        msy_put_be64(out + len, row->cells[i].id);
        msy_put_be64(out + len + 8, row->cells[i].digest);
        len += row->cells[i].digest != 0 ? RECORD_CELL_BYTES : 0;
    }
    return len;
}

meshsync_status msy_base_advance(const struct msy_base *base, struct msy_side *branch,
                                 const meshsync_path *path, const struct msy_side_summary *summary,
                                 struct msy_branch_batch *batch)
{
    struct msy_cells_row row = {.count = 0};
    struct record_key key;
    meshsync_status status = msy_side_get(branch, path, &row.item);
    status = status == MESHSYNC_OK ? msy_cells_split(&row, base->target, false) : status;
    uint8_t *out = msy_ml_arena_alloc(&row.arena, (size_t)2 * MESHSYNC_PATH_BYTES_MAX +
                                                      row.count * RECORD_CELL_BYTES);
    status = out != NULL ? status : msy_ml_no_memory(branch->call->error);
    if (status == MESHSYNC_OK) {
        msy_put_be64(out + RECORD_TAG, base->tags->hlc);
        status = msy_branch_batch_record(batch, record_key(&key, base, path),
                                         msy_bytes(out, record_encode(out, summary, &row)));
    }
    msy_ml_arena_fini(&row.arena);
    return status;
}

/* ---- Records in memory ---- */

static int base_order(const void *a, const void *b)
{
    const struct msy_base_record *left = a, *right = b;
    return msy_side_path_order(&left->path, &right->path);
}

static void base_sort(struct msy_base *base)
{
    if (base->count > 1) {
        qsort(base->records, base->count, sizeof *base->records, base_order);
    }
}

/* Returns the index of the first of `count` records that is not before the path. */
static size_t base_seek(const struct msy_base *base, size_t count, const meshsync_path *path)
{
    size_t low = 0;
    while (low < count) {
        const size_t middle = low + (count - low) / 2;
        if (msy_side_path_order(&base->records[middle].path, path) < 0) {
            low = middle + 1;
        } else {
            count = middle;
        }
    }
    return low;
}

static const struct msy_base_record *base_find(const struct msy_base *base, size_t count,
                                               const meshsync_path *path)
{
    const size_t at = base_seek(base, count, path);
    return at < count && msy_side_path_order(&base->records[at].path, path) == 0
               ? &base->records[at]
               : NULL;
}

static meshsync_status base_append(struct msy_base *base, struct msy_base_record record)
{
    meshsync_error *error = base->target->call->error;
    const meshsync_path path = record.path;
    size_t bytes = 0;
    for (size_t i = 0; i < path.parts_count; i++) {
        bytes += sizeof *path.parts + path.parts[i].len;
    }
    meshsync_bytes *parts = msy_ml_arena_alloc(&base->arena, bytes);
    if (parts == NULL || msy_ml_reserve(&base->records, &base->capacity, base->count + 1,
                                        sizeof record, error) != MESHSYNC_OK) {
        return msy_ml_no_memory(error);
    }
    uint8_t *at = (uint8_t *)(parts + path.parts_count);
    for (size_t i = 0; i < path.parts_count; at += path.parts[i++].len) {
        parts[i] = msy_bytes(memcpy(at, path.parts[i].data, path.parts[i].len), path.parts[i].len);
    }
    record.path.parts = parts;
    base->records[base->count++] = record;
    return MESHSYNC_OK;
}

struct loading {
    struct msy_base *base;
    struct msy_side *branch;
    struct msy_branch_old old;
    struct msy_side merged; /* The target just after old.last. */
    uint64_t settled_hlc;   /* Merges have accounted for earlier releases up to this time. */
    size_t sorted;          /* The number of records before those that a walk appends. */
};

static meshsync_status base_load_one(void *user, const struct msy_side_item *item)
{
    const struct loading *loading = user;
    struct msy_base *base = loading->base;
    const uint8_t *data = item->entry.value.bytes.data;
    struct msy_side_path path;
    meshsync_bytes cells;
    meshsync_sibling written = {.lsn = 0};
    meshsync_status status = record_parse(base, &item->entry.value, &path, &cells);
    if (status != MESHSYNC_OK || msy_get_be64(data + RECORD_TAG) != base->tags->hlc) {
        return status; /* It may belong to an earlier branch of this name. */
    }
    if (loading->old.last.lsn != 0 || base->old_changes != 0) {
        status = meshsync_sibling_at(base->target->snapshot, item->entry.siblings_count - 1,
                                     &written, base->target->call->error);
    }
    struct msy_base_record record = {
        .path = path.path, .hlc = written.hlc, .is_recent = written.hlc >= loading->old.last.hlc};
    const uint64_t due_ms = msy_get_be64(data + RECORD_DUE);
    if (data[RECORD_KIND] != 0 && (due_ms == 0 || due_ms > base->first.now_ms)) {
        record.summary = (struct msy_side_summary){
            .digest = {msy_get_be64(data + RECORD_STORED), msy_get_be64(data + RECORD_MEANING)},
            .due_ms = due_ms,
            .kind = data[RECORD_KIND] - 1,
            .exists = true};
    }
    return status == MESHSYNC_OK ? base_append(base, record) : status;
}

/* ---- Merges of release 0.3 ---- */

/* Such a merge may have been interrupted, or its node may have lacked an edit. Unless it is known
 * to have `seen` the path, it counts only if both sides agreed afterwards. */
static meshsync_status base_adopt(struct loading *loading, struct msy_base_record *record,
                                  bool seen)
{
    struct msy_base *base = loading->base;
    struct msy_side_summary ours = {.reader = base->target}, theirs = ours, first = ours;
    meshsync_status status = msy_side_leaf(&base->old, &record->path, &ours);
    status =
        status == MESHSYNC_OK ? msy_side_leaf(&loading->merged, &record->path, &theirs) : status;
    status = status == MESHSYNC_OK ? msy_side_leaf(&base->first, &record->path, &first) : status;
    record->is_adopted = msy_side_same(&ours.digest, &theirs.digest) ||
                         (seen && !msy_side_same(&first.digest, &theirs.digest));
    record->summary = record->is_adopted ? ours : record->summary;
    record->hlc = record->is_adopted ? loading->old.last.hlc : record->hlc;
    return status == MESHSYNC_OK ? msy_branch_step(base->target->call) : status;
}

static meshsync_status base_adopt_all(struct loading *loading)
{
    struct msy_base *base = loading->base;
    struct msy_branch_call *call = base->target->call;
    const meshsync_diff_options options = {.size = sizeof options,
                                           .collection = base->first.name,
                                           .expiry = 1,
                                           .rules = MESHSYNC_RULES_IGNORE};
    const size_t stored = base->count;
    meshsync_difference next = {.size = sizeof next};
    meshsync_diff *diff = NULL;
    uint64_t bytes = 0;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token_format(&loading->old.last.version, version);
    meshsync_status status = msy_side_open(&base->old, call, base->first.name, version);
    status = status == MESHSYNC_OK
                 ? msy_side_open(&loading->merged, call, base->target->name, version)
                 : status;
    base->old.now_ms = loading->merged.now_ms = base->first.now_ms;
    for (size_t i = 0; i < stored && status == MESHSYNC_OK; i++) {
        status =
            base->records[i].is_recent ? status : base_adopt(loading, &base->records[i], false);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_diff_open(call->space, base->tags->base, version, &options, &diff,
                                    call->error);
    }
    while (status == MESHSYNC_OK &&
           (status = meshsync_diff_next(diff, &next, call->error)) == MESHSYNC_OK) {
        struct msy_side_path path;
        msy_side_path_decode(&path, next.key);
        struct msy_base_record record = {.path = path.path};
        bytes += OLD_OP_BYTES + 2 * next.key.len + next.after.bytes.len;
        if (base_find(base, stored, &path.path) == NULL) {
            status = base_adopt(loading, &record,
                                loading->old.last.local != 0 && bytes < OLD_COMMIT_BYTES);
        }
        status = status == MESHSYNC_OK && record.is_adopted ? base_append(base, record) : status;
    }
    meshsync_diff_close(diff);
    msy_side_close(&loading->merged);
    base_sort(base);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* The first and the last write of a unit's values. Their `hlc` is 0 if there are none. */
struct writes {
    struct msy_side *side;
    meshsync_sibling first, last;
};

static meshsync_status base_note_writes(void *user, const struct msy_side_item *item)
{
    struct writes *writes = user;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < item->entry.siblings_count && status == MESHSYNC_OK; i++) {
        meshsync_sibling one = {.hlc = 0};
        status = meshsync_sibling_at(writes->side->snapshot, i, &one, writes->side->call->error);
        writes->first = writes->first.hlc == 0 || one.hlc < writes->first.hlc ? one : writes->first;
        writes->last = one.hlc > writes->last.hlc ? one : writes->last;
    }
    return status;
}

static meshsync_status base_writes(const meshsync_path *path, struct writes *ours,
                                   struct writes *theirs)
{
    const meshsync_status status = msy_side_unit(ours->side, path, base_note_writes, ours);
    return status == MESHSYNC_OK ? msy_side_unit(theirs->side, path, base_note_writes, theirs)
                                 : status;
}

static int base_newest_first(const void *a, const void *b)
{
    const uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;
    return (left < right) - (left > right);
}

static meshsync_status base_replace(const struct loading *loading, struct msy_base_record record)
{
    struct msy_base *base = loading->base;
    const struct msy_base_record *known = base_find(base, loading->sorted, &record.path);
    if (known != NULL && known->hlc < record.hlc) {
        record.path = known->path;
        base->records[known - base->records] = record;
    }
    return known == NULL ? base_append(base, record) : MESHSYNC_OK;
}

/* A value that such a merge wrote is the base, even if the branch has returned to its tag. */
static meshsync_status base_note_merged(void *user, const struct msy_side_item *item)
{
    const struct loading *loading = user;
    struct writes theirs = {.side = loading->base->target};
    struct msy_base_record record = {
        .path = *item->path, .summary = {.reader = theirs.side, .own = true}, .is_adopted = true};
    meshsync_status status = base_note_writes(&theirs, item);
    if (status != MESHSYNC_OK || item->entry.siblings_count != 1 ||
        bsearch(&theirs.last.lsn, loading->old.merges, loading->old.count,
                sizeof *loading->old.merges, base_newest_first) == NULL) {
        return status;
    }
    struct msy_side_summary ours = {.reader = theirs.side};
    record.hlc = theirs.last.hlc;
    status = msy_side_summarize(&record.summary, item);
    status = status == MESHSYNC_OK ? msy_side_leaf(loading->branch, item->path, &ours) : status;
    /* The target's policy may have given the value its expiry time. */
    record.summary.due_ms = ours.due_ms != 0 ? record.summary.due_ms : 0;
    return status == MESHSYNC_OK ? base_replace(loading, record) : status;
}

/* The branch may have restored a value whose deletion was merged. That is a conflict. */
static meshsync_status base_note_restored(const struct loading *loading, const meshsync_path *path,
                                          uint64_t hlc)
{
    const struct msy_base_record *known = base_find(loading->base, loading->sorted, path);
    struct msy_side_summary first = {.reader = loading->base->target};
    const meshsync_status status = msy_side_leaf(&loading->base->first, path, &first);
    return status == MESHSYNC_OK && first.exists && first.kind != MSY_SIDE_CONTAINER &&
                   (known == NULL || known->summary.exists)
               ? base_replace(
                     loading,
                     (struct msy_base_record){.path = *path, .summary.digest = {1, 1}, .hlc = hlc})
               : status;
}

/* An edit was never merged if the target still has the very value that was copied. */
static meshsync_status base_note_unmerged(void *user, const struct msy_side_item *item)
{
    const struct loading *loading = user;
    struct msy_base *base = loading->base;
    struct writes ours = {.side = loading->branch}, theirs = {.side = base->target};
    struct msy_side_summary edited = {.reader = base->target}, first = edited, kept = edited;
    meshsync_status status = base_note_writes(&ours, item);
    const uint64_t hlc = ours.last.hlc;
    if (status != MESHSYNC_OK || hlc <= base->tags->hlc) {
        return status;
    }
    status = msy_side_summarize(&edited, item);
    status = status == MESHSYNC_OK ? msy_side_leaf(&base->first, item->path, &first) : status;
    status = status == MESHSYNC_OK ? msy_side_leaf(base->target, item->path, &kept) : status;
    status = status == MESHSYNC_OK
                 ? msy_side_unit(base->target, item->path, base_note_writes, &theirs)
                 : status;
    if (hlc > loading->old.last.hlc && hlc < base->unmerged.hlc && kept.exists &&
        theirs.last.hlc < base->tags->hlc && msy_side_same(&first.digest, &kept.digest) &&
        !msy_side_same(&first.digest, &edited.digest)) {
        base->unmerged = ours.last;
    }
    return status == MESHSYNC_OK && !kept.exists ? base_note_restored(loading, item->path, hlc)
                                                 : status;
}

static meshsync_status base_find_hidden(struct loading *loading)
{
    struct msy_base *base = loading->base;
    const struct msy_branch_call *call = base->target->call;
    meshsync_space_info info = {.size = sizeof info};
    for (size_t i = 0; i < base->count && base->old_changes == 0; i++) {
        if (base->records[i].is_recent) {
            return MESHSYNC_OK; /* A later merge has settled the base. */
        }
    }
    const meshsync_status status = meshsync_space_get_info(call->space, &info, call->error);
    if (status != MESHSYNC_OK || info.readable_ms < loading->settled_hlc >> HLC_COUNTER_BITS) {
        return status;
    }
    base->hidden_hlc = base->unmerged.hlc = (info.readable_ms + 1) << HLC_COUNTER_BITS;
    loading->sorted = base->count;
    return msy_side_walk(loading->branch, NULL, base_note_unmerged, loading);
}

meshsync_status msy_base_is_unknown(const struct msy_base *base, struct msy_side *branch,
                                    const meshsync_path *path, bool *unknown)
{
    struct writes ours = {.side = branch}, theirs = {.side = base->target};
    *unknown = false;
    if (base->hidden_hlc == 0) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = base_writes(path, &ours, &theirs);
    uint64_t merged_hlc = base->tags->hlc;
    for (size_t i = base_seek(base, base->count, path);
         i < base->count && msy_side_path_starts(&base->records[i].path, path); i++) {
        merged_hlc = base->records[i].hlc > merged_hlc ? base->records[i].hlc : merged_hlc;
    }
    /* A merge that saw a device's write also saw its earlier ones. */
    const bool ordered =
        memcmp(ours.first.device, base->unmerged.device, sizeof ours.first.device) == 0;
    *unknown = theirs.last.hlc != 0
                   ? theirs.last.hlc > merged_hlc
                   : ours.first.hlc < (ordered ? base->unmerged.hlc : base->hidden_hlc);
    return status;
}

/* ---- Reading ---- */

static meshsync_status base_note_mark(void *base, const struct msy_side_item *item)
{
    (void)item;
    ((struct msy_base *)base)->has_marks = true;
    return MESHSYNC_E_END;
}

meshsync_status msy_base_settle(const struct msy_base *base, struct msy_branch_batch *batch)
{
    uint8_t record[16];
    const meshsync_bytes parts[] = {meshsync_bytes_of(base->first.name),
                                    meshsync_bytes_of(BASE_SETTLED)};
    msy_put_be64(record, base->tags->hlc);
    msy_put_be64(record + 8, base->old_changes);
    return base->old_changes != 0 ? msy_branch_batch_record(batch, &(meshsync_path){parts, 2},
                                                            msy_bytes(record, sizeof record))
                                  : MESHSYNC_OK;
}

static meshsync_status base_note_settled(void *user, const struct msy_side_item *item)
{
    struct loading *loading = user;
    struct msy_base *base = loading->base;
    const meshsync_bytes record = item->entry.value.bytes;
    struct writes writes = {.side = base->target};
    if (item->entry.value.type != MESHSYNC_VALUE_BYTES || record.len != 16 ||
        msy_get_be64(record.data) != base->tags->hlc) {
        return MESHSYNC_OK;
    }
    base->old_changes = msy_get_be64(record.data + 8) != base->old_changes ? base->old_changes : 0;
    const meshsync_status status = base_note_writes(&writes, item);
    loading->settled_hlc = writes.first.hlc;
    return status;
}

meshsync_status msy_base_load(struct msy_base *base, struct msy_side *branch)
{
    struct loading loading = {.base = base, .branch = branch, .settled_hlc = base->tags->hlc};
    const char *name = base->first.name;
    meshsync_status status =
        msy_branch_old_merge(base->target->call, name, base->tags, &loading.old);
    base->old_changes = loading.old.changes;
    if (status == MESHSYNC_OK) {
        status = msy_side_records(base->target, name, BASE_SETTLED, base_note_settled, &loading);
    }
    if (status == MESHSYNC_OK) {
        status = msy_side_records(base->target, name, MSY_BRANCHES_BASE, base_load_one, &loading);
    }
    base_sort(base);
    loading.sorted = base->count;
    if (status == MESHSYNC_OK) {
        status = msy_side_records(&base->first, name, MSY_BRANCHES_COPY, base_note_mark, base);
    }
    if (status == MESHSYNC_OK && loading.old.last.lsn != 0) {
        status = base_adopt_all(&loading);
        status = status == MESHSYNC_E_FORGOTTEN ? base_find_hidden(&loading) : status;
    } else if (status == MESHSYNC_OK && (!base->has_marks || base->old_changes != 0)) {
        status = base_find_hidden(&loading);
    }
    if (status == MESHSYNC_OK && loading.old.count > 0) {
        base_sort(base);
        loading.sorted = base->count;
        status = msy_side_walk(base->target, NULL, base_note_merged, &loading);
    }
    if (base->count > loading.sorted) {
        base_sort(base);
    }
    free(loading.old.merges);
    return status;
}

void msy_base_close(struct msy_base *base)
{
    msy_side_close(&base->old);
    msy_side_close(&base->first);
    msy_ml_arena_fini(&base->arena);
    free(base->records);
}

struct summing {
    const struct msy_base *base;
    struct msy_side_summary *summary;
};

static meshsync_status base_add_first(void *user, const struct msy_side_item *item)
{
    const struct summing *summing = user;
    return base_find(summing->base, summing->base->count, item->path) == NULL
               ? msy_side_summarize(summing->summary, item)
               : MESHSYNC_OK;
}

meshsync_status msy_base_summarize(struct msy_base *base, const meshsync_path *path,
                                   struct msy_side_summary *summary)
{
    for (size_t i = base_seek(base, base->count, path);
         i < base->count && msy_side_path_starts(&base->records[i].path, path); i++) {
        const struct msy_side_summary *one = &base->records[i].summary;
        summary->digest.stored += one->digest.stored;
        summary->digest.meaning += one->digest.meaning;
        summary->due_ms += one->due_ms;
    }
    return msy_side_unit(&base->first, path, base_add_first, &(struct summing){base, summary});
}

static meshsync_status base_stored_cells(const struct msy_base *base, const meshsync_path *path,
                                         struct msy_cells_row *row)
{
    meshsync_error *error = base->target->call->error;
    struct record_key key;
    struct msy_side_path recorded;
    meshsync_entry entry;
    meshsync_bytes cells;
    meshsync_status status = meshsync_get(base->target->snapshot, MSY_BRANCHES,
                                          record_key(&key, base, path), &entry, error);
    status = status == MESHSYNC_OK ? record_parse(base, &entry.value, &recorded, &cells) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    row->is_row = entry.value.bytes.data[RECORD_IS_ROW] != 0;
    row->count = cells.len / RECORD_CELL_BYTES;
    row->cells = msy_ml_arena_alloc(&row->arena, (row->count + 1) * sizeof *row->cells);
    for (size_t i = 0; row->cells != NULL && i < row->count; i++) {
        row->cells[i].id = msy_get_be64(cells.data + i * RECORD_CELL_BYTES);
        row->cells[i].digest = msy_get_be64(cells.data + i * RECORD_CELL_BYTES + 8);
    }
    return row->cells != NULL ? MESHSYNC_OK : msy_ml_no_memory(error);
}

meshsync_status msy_base_cells(struct msy_base *base, const meshsync_path *path,
                               struct msy_cells_row *row)
{
    const struct msy_base_record *record = base_find(base, base->count, path);
    if (record != NULL && !record->is_adopted) {
        row->is_row = true;
        return record->summary.exists ? base_stored_cells(base, path, row) : MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_side_get(record != NULL ? &base->old : &base->first, path, &row->item);
    row->is_row = row->item.entry.kind == MSY_SIDE_ABSENT;
    return status == MESHSYNC_OK ? msy_cells_split(row, base->target, false) : status;
}
