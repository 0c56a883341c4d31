/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements meshsync_branch_merge(), a three-way merge along the branch's diff from its base.
 *
 * The unit of comparison is a key of a register, or an element of a set. In a map it is the
 * shortest part of a changed path that is not a map on both sides, with all that lies below it. A
 * row that one side deleted and the other edited is therefore one conflict.
 *
 * Each path that has changed becomes part of the base in the commit that merges it, whichever side
 * wins. An interrupted merge therefore leaves a valid base.
 *
 * A rehearsal finds conflicts and refusals. If its writes fit in one transaction, that transaction
 * is committed. Otherwise a second pass over the same snapshots writes. If the rehearsal succeeds
 * with rows that hide concurrent edits, those are merged on their side, and all begins again.
 */
#include <inttypes.h>
#include <string.h>

#include "ml/branch/definition.h"
#include "ml/branch/listing.h"
#include "ml/branch/losses.h"
#include "ml/branch/texts.h"

struct merge {
    struct msy_branch_call call;
    meshsync_branch_merge_options options;
    meshsync_branch_report report;
    struct msy_branch_tags tags;
    struct msy_side branch, target;
    struct msy_base base;
    struct msy_losses losses;
    struct msy_contests contests;
    struct msy_branch_listing listing;
    meshsync_policy policy; /* Of the target. */
    struct msy_branch_batch batch;
    struct msy_texts_merge text; /* Of the key that is being merged. */
    struct msy_side_path unit;   /* The unit that was merged last. */
    bool unit_is_whole;          /* True if it covers the paths below it. */
    bool unit_is_unknown;        /* True if its base is unknown, so that any write is a conflict. */
    struct msy_contest contest;  /* The flags of the unit. */
    bool replaces;               /* True if the transaction has deleted the target's unit. */

    uint8_t cleared[2 * MESHSYNC_PATH_BYTES_MAX]; /* The key that clash_at() deleted last. */
    size_t cleared_len;
};

/* ---- Writing a unit ---- */

static meshsync_status merge_delete(void *user, const struct msy_side_item *item)
{
    struct merge *merge = user;
    merge->losses.deleted += 1;
    merge->losses.files_deleted += item->entry.value.type == MESHSYNC_VALUE_CONTENT;
    /* In a map, any other condition would also clear fields that were added meanwhile. */
    return msy_branch_batch_delete(&merge->batch, item,
                                   merge->target.type == MESHSYNC_REGISTER ? MESHSYNC_IF_CONTEXT
                                                                           : MESHSYNC_WITH_CONTEXT);
}

static meshsync_status merge_put(void *user, const struct msy_side_item *item)
{
    struct merge *merge = user;
    struct msy_side_item old = {.due_ms = 0};
    meshsync_table_row row;
    meshsync_status status = msy_side_check(&merge->branch, item);
    status = status == MESHSYNC_OK ? msy_side_row(&merge->target, item, false, &row) : status;
    status = status == MESHSYNC_OK ? msy_side_get(&merge->target, item->path, &old) : status;
    merge->losses.files_added +=
        old.entry.kind == MSY_SIDE_ABSENT && item->entry.value.type == MESHSYNC_VALUE_CONTENT;
    const meshsync_condition unchanged = {.context = old.entry.context,
                                          .kind = merge->replaces ? MESHSYNC_WITH_CONTEXT
                                                                  : MESHSYNC_IF_CONTEXT};
    if (status == MESHSYNC_OK && merge->target.has_stamps && !merge->replaces &&
        old.entry.kind == MSY_SIDE_VALUE && msy_cells_is_map(&item->entry.value)) {
        /* The table sets only the members that differ, so concurrent edits of others merge. */
        const meshsync_table_write write = {.size = sizeof write,
                                            .key = item->path->parts[0],
                                            .condition = unchanged,
                                            .object = item->entry.value.bytes};
        status = msy_branch_batch_prepare(&merge->batch, item);
        return status == MESHSYNC_OK ? meshsync_table_put(merge->target.table, merge->batch.txn,
                                                          &write, merge->call.error)
                                     : status;
    }
    return status == MESHSYNC_OK ? msy_branch_batch_put(&merge->batch, item, &unchanged) : status;
}

static meshsync_status merge_get_both(struct merge *merge, struct msy_side_item *ours,
                                      struct msy_side_item *theirs)
{
    const meshsync_status status = msy_side_get(&merge->branch, &merge->unit.path, ours);
    return status == MESHSYNC_OK ? msy_side_get(&merge->target, &merge->unit.path, theirs) : status;
}

static meshsync_status merge_write(struct merge *merge)
{
    struct msy_side_item ours = {.due_ms = 0}, theirs = {.due_ms = 0};
    meshsync_status status = merge_get_both(merge, &ours, &theirs);
    merge->replaces = theirs.entry.kind != MSY_SIDE_ABSENT && theirs.entry.kind != ours.entry.kind;
    if (status == MESHSYNC_OK && merge->replaces) {
        status = msy_side_unit(&merge->target, &merge->unit.path, merge_delete, merge);
    }
    if (status == MESHSYNC_OK && merge->replaces && ours.entry.kind == MSY_SIDE_ABSENT &&
        (merge->unit.path.parts_count == 1 || merge->target.type == MESHSYNC_SET ||
         merge->base.hidden_hlc != 0) &&
        merge->batch.rehearses && merge->options.mass == 0) {
        status = msy_losses_key(&merge->losses, &merge->unit.path);
    }
    return status == MESHSYNC_OK
               ? msy_side_unit(&merge->branch, &merge->unit.path, merge_put, merge)
               : status;
}

/* ---- Deciding ---- */

static meshsync_status merge_conflict(struct merge *merge, const meshsync_path *path)
{
    if (path->parts_count == 2) { /* The contests have those of dropped columns. */
        const uint64_t column = msy_side_hash(0, path->parts[1]);
        if (msy_side_has_dropped(&merge->target, column) ||
            msy_side_has_dropped(&merge->branch, column)) {
            return MESHSYNC_OK;
        }
    }
    return msy_branch_list(&merge->listing, path, NULL);
}

enum verdict { VERDICT_SKIP, VERDICT_WRITE, VERDICT_CONFLICT };

/* What the base and the branch have at exactly one path. */
struct leaf {
    const meshsync_path *path;
    struct msy_side_summary base, ours;
};

/* `leaf` is NULL unless it is all of the unit. */
static meshsync_status merge_judge(struct merge *merge, const meshsync_path *path,
                                   const struct leaf *leaf, enum verdict *verdict)
{
    struct msy_side_summary base = {.reader = &merge->target}, ours = base, theirs = base;
    theirs.own = true;
    meshsync_status status = msy_side_unit(&merge->target, path, msy_side_summarize, &theirs);
    if (leaf != NULL) {
        base = leaf->base;
        ours = leaf->ours;
    } else if (status == MESHSYNC_OK) {
        status = msy_base_summarize(&merge->base, path, &base);
        status = status == MESHSYNC_OK
                     ? msy_side_unit(&merge->branch, path, msy_side_summarize, &ours)
                     : status;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool agree = msy_side_same(&ours.digest, &theirs.digest);
    const bool renews = ours.due_ms != base.due_ms && theirs.due_ms == base.due_ms;
    if (msy_side_same(&base.digest, &theirs.digest) && (!agree || renews)) {
        *verdict = VERDICT_WRITE;
    } else {
        *verdict =
            agree || msy_side_same(&base.digest, &ours.digest) ? VERDICT_SKIP : VERDICT_CONFLICT;
    }
    return MESHSYNC_OK;
}

/* Reads a key of a side as cells. Its value and context must outlast other reads. */
static meshsync_status merge_split(struct merge *merge, struct msy_side *side,
                                   struct msy_cells_row *row)
{
    meshsync_bytes *const kept[] = {&row->item.entry.context, &row->item.entry.value.bytes};
    const meshsync_status status = msy_side_get(side, &merge->unit.path, &row->item);
    for (size_t i = 0; i < 2 && status == MESHSYNC_OK; i++) {
        uint8_t *copy = msy_ml_arena_alloc(&row->arena, kept[i]->len + 1);
        if (copy == NULL) {
            return msy_ml_no_memory(merge->call.error);
        }
        kept[i]->data = kept[i]->len > 0 ? memcpy(copy, kept[i]->data, kept[i]->len) : copy;
    }
    return status == MESHSYNC_OK ? msy_cells_split(row, &merge->target, side == &merge->target)
                                 : status;
}

/* Merges a key cell by cell, and sets `done`, if its values are rows. Where only the branch has
 * changed it, that is needed just for stamps, so that concurrent edits of the target merge. */
static meshsync_status merge_cells(struct merge *merge, const struct leaf *leaf, bool both,
                                   bool *done)
{
    struct msy_cells_merge rows = {.branch = &merge->branch,
                                   .target = &merge->target,
                                   .prefers_branch =
                                       merge->options.prefer == MESHSYNC_PREFER_BRANCH};
    meshsync_status status = msy_base_cells(&merge->base, leaf->path, &rows.base);
    status = status == MESHSYNC_OK ? merge_split(merge, &merge->branch, &rows.ours) : status;
    status = status == MESHSYNC_OK ? merge_split(merge, &merge->target, &rows.theirs) : status;
    /* merge_put() keeps the exact members of an object, but would settle the target's conflicts. */
    const bool contested = rows.theirs.item.entry.siblings_count > 1 && !merge->contest.in_target;
    *done = status == MESHSYNC_OK && (both || !rows.ours.is_object || contested) &&
            msy_cells_choose(&rows);
    if (*done && !rows.prefers_branch) {
        msy_contests_spare(&merge->contests, &rows);
    }
    rows.takes |= !both && leaf->ours.due_ms != leaf->base.due_ms &&
                  rows.theirs.item.due_ms == leaf->base.due_ms;
    if (merge->unit_is_unknown && rows.takes) {
        rows.conflicts = true;
        rows.takes = rows.prefers_branch;
    }
    if (*done && rows.conflicts) {
        status = msy_branch_list(&merge->listing, &merge->unit.path, &rows);
    } else if (*done && !merge->contest.conflicts) {
        *(rows.takes ? &merge->report.changes : &merge->report.skipped) += 1;
    }
    if (status == MESHSYNC_OK && *done && rows.takes &&
        (!rows.conflicts || merge->options.prefer != MESHSYNC_PREFER_NONE)) {
        const uint64_t due_ms = rows.theirs.item.due_ms;
        status = msy_cells_write(&rows, &merge->batch,
                                 due_ms == leaf->base.due_ms ? leaf->ours.due_ms : due_ms);
    }
    msy_ml_arena_fini(&rows.base.arena);
    msy_ml_arena_fini(&rows.ours.arena);
    msy_ml_arena_fini(&rows.theirs.arena);
    return status;
}

/* ---- Paths that would be both a file and a directory ---- */

/* The part of a long path that meshsync_file_key() keeps. */
enum { FILE_PREFIX_BYTES = 440 };

struct file {
    char path[MESHSYNC_FILE_PATH_BYTES_MAX];
    size_t len; /* 0 if the value is no file. */
    bool is_content, is_directory;
};

static meshsync_status file_read(struct msy_side *side, const meshsync_path *key, struct file *file)
{
    struct msy_side_item item;
    meshsync_content_description about = {.size = sizeof about};
    const meshsync_value *value = &item.entry.value;
    const meshsync_status status = msy_side_get(side, key, &item);
    file->len = 0;
    if (status != MESHSYNC_OK || item.entry.kind != MSY_SIDE_VALUE) {
        return status;
    }
    file->is_content = value->type == MESHSYNC_VALUE_CONTENT &&
                       meshsync_content_describe(value, &about, NULL) == MESHSYNC_OK;
    file->is_directory = about.kind == MESHSYNC_CONTENT_DIRECTORY;
    const meshsync_bytes path =
        about.path.len > 0 && key->parts[0].len > FILE_PREFIX_BYTES ? about.path : key->parts[0];
    if ((file->is_content || value->type == MESHSYNC_VALUE_BYTES ||
         value->type == MESHSYNC_VALUE_STRING) &&
        path.len > 0 && path.len < sizeof file->path && memchr(path.data, 0, path.len) == NULL) {
        memcpy(file->path, path.data, path.len);
        file->len = path.len;
    }
    return MESHSYNC_OK;
}

/* Two plain values never clash, because ordinary keys have slashes too. */
static bool files_clash(const struct file *a, const struct file *b)
{
    const struct file *upper = a->len < b->len ? a : b, *lower = upper == a ? b : a;
    return upper->len > 0 && upper->len < lower->len && !upper->is_directory &&
           (a->is_content || b->is_content) && lower->path[upper->len] == '/' &&
           memcmp(upper->path, lower->path, upper->len) == 0;
}

/* Sets `found` if the target's file at `key` is in the way, and deletes it if the branch wins. */
static meshsync_status clash_at(struct merge *merge, const struct file *ours, meshsync_bytes key,
                                bool *found)
{
    const meshsync_path path = {&key, 1};
    struct file other;
    struct msy_side_item item;
    enum verdict verdict = VERDICT_WRITE;
    meshsync_status status = file_read(&merge->target, &path, &other);
    if (status != MESHSYNC_OK || !files_clash(ours, &other)) {
        return status;
    }
    /* A branch that has both paths is merged as it is. */
    status = file_read(&merge->branch, &path, &other);
    if (status == MESHSYNC_OK && !files_clash(ours, &other)) {
        status = merge_judge(merge, &path, NULL, &verdict);
    }
    *found = *found || verdict != VERDICT_WRITE;
    /* With another verdict, the file is replaced as a unit of its own. */
    if (verdict != VERDICT_SKIP || merge->options.prefer != MESHSYNC_PREFER_BRANCH ||
        msy_bytes_equal(key, msy_bytes(merge->cleared, merge->cleared_len))) {
        return status;
    }
    memcpy(merge->cleared, key.data, key.len);
    merge->cleared_len = key.len;
    merge->losses.deleted += 1;
    status = msy_branch_batch_between(&merge->batch);
    status = status == MESHSYNC_OK ? msy_side_get(&merge->target, &path, &item) : status;
    return status == MESHSYNC_OK
               ? msy_branch_batch_delete(&merge->batch, &item, MESHSYNC_WITH_CONTEXT)
               : status;
}

static meshsync_status clash_above(struct merge *merge, struct file *ours, bool *found)
{
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 1; i < ours->len && status == MESHSYNC_OK; i++) {
        if (ours->path[i] == '/') {
            uint8_t key[MESHSYNC_FILE_KEY_BYTES_MAX];
            size_t len = 0;
            ours->path[i] = '\0';
            const bool valid = meshsync_file_key(ours->path, key, &len, NULL) == MESHSYNC_OK;
            ours->path[i] = '/';
            status = valid ? clash_at(merge, ours, msy_bytes(key, len), found) : MESHSYNC_OK;
        }
    }
    return status;
}

static meshsync_status clash_below(struct merge *merge, struct file *ours, bool *found)
{
    const size_t len = ours->len < FILE_PREFIX_BYTES ? ours->len + 1 : FILE_PREFIX_BYTES;
    ours->path[ours->len] = '/';
    const meshsync_scan_options range = {
        .size = sizeof range, .prefix = msy_bytes(ours->path, len), .deep = 1};
    meshsync_scan *scan = NULL;
    meshsync_status status = meshsync_scan_open(merge->target.snapshot, merge->target.name, &range,
                                                &scan, merge->call.error);
    while (status == MESHSYNC_OK && (status = msy_branch_step(&merge->call)) == MESHSYNC_OK) {
        meshsync_entry entry;
        struct msy_side_path key;
        status = meshsync_scan_next(scan, &entry, merge->call.error);
        if (status == MESHSYNC_OK) {
            msy_side_path_decode(&key, entry.key);
            status = clash_at(merge, ours, key.parts[0], found);
        }
    }
    meshsync_scan_close(scan);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* If the unit is a new file, applies clash_at() to the paths above and below it. */
static meshsync_status merge_clashes(struct merge *merge, bool *found)
{
    struct file ours, theirs;
    if (merge->target.type != MESHSYNC_REGISTER || merge->target.has_columns) {
        return MESHSYNC_OK;
    }
    meshsync_status status = file_read(&merge->target, &merge->unit.path, &theirs);
    if (status != MESHSYNC_OK || (theirs.len > 0 && !theirs.is_directory)) {
        return status;
    }
    status = file_read(&merge->branch, &merge->unit.path, &ours);
    if (status != MESHSYNC_OK || ours.len == 0) {
        return status;
    }
    status = clash_above(merge, &ours, found);
    return status == MESHSYNC_OK && !ours.is_directory ? clash_below(merge, &ours, found) : status;
}

/* ---- Following the differences ---- */

static meshsync_status merge_unit(struct merge *merge, const struct leaf *leaf)
{
    enum verdict verdict = VERDICT_SKIP;
    bool clashes = false, done = false, takes = false;
    merge->contest = msy_contests_at(&merge->contests, &merge->unit.path);
    if (merge->contest.awaits ||
        (merge->contest.in_target && merge->options.prefer != MESHSYNC_PREFER_BRANCH)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = merge_judge(
        merge, &merge->unit.path, merge->target.type == MESHSYNC_MAP ? NULL : leaf, &verdict);
    if (verdict != VERDICT_WRITE) {
        msy_texts_note_both(&merge->text, &merge->unit.path);
    }
    if (status == MESHSYNC_OK && verdict == VERDICT_SKIP) {
        merge->report.skipped += !merge->contest.conflicts;
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK) {
        status = msy_base_is_unknown(&merge->base, &merge->branch, &merge->unit.path,
                                     &merge->unit_is_unknown);
    }
    if (status == MESHSYNC_OK && merge->target.type == MESHSYNC_REGISTER &&
        (verdict == VERDICT_CONFLICT || merge->target.has_stamps)) {
        status = merge_cells(merge, leaf, verdict == VERDICT_CONFLICT, &done);
    }
    status = status == MESHSYNC_OK && !done ? merge_clashes(merge, &clashes) : status;
    if (status != MESHSYNC_OK || done) {
        return status;
    }
    if (verdict == VERDICT_CONFLICT && !merge->unit_is_unknown &&
        msy_texts_cover(&merge->text, &merge->unit.path, &takes)) {
        return takes ? merge_write(merge) : MESHSYNC_OK;
    }
    if (clashes || merge->unit_is_unknown || verdict == VERDICT_CONFLICT) {
        status = merge_conflict(merge, &merge->unit.path);
        return status == MESHSYNC_OK && merge->options.prefer == MESHSYNC_PREFER_BRANCH
                   ? merge_write(merge)
                   : status;
    }
    merge->report.changes += !merge->contest.conflicts;
    return merge_write(merge);
}

static meshsync_status merge_first_depth(void *depth, const struct msy_side_item *item)
{
    *(size_t *)depth = item->path->parts_count;
    return MESHSYNC_E_END;
}

/* Takes over the marker that lets a set or a map exist while it is empty. */
static meshsync_status merge_marker(struct merge *merge, const struct leaf *leaf)
{
    const meshsync_path *path = &merge->unit.path;
    struct msy_side_item ours = {.due_ms = 0}, theirs = {.due_ms = 0};
    size_t our_depth = 0, their_depth = 0;
    meshsync_status status = msy_side_walk(&merge->branch, path, merge_first_depth, &our_depth);
    status = status == MESHSYNC_OK
                 ? msy_side_walk(&merge->target, path, merge_first_depth, &their_depth)
                 : status;
    status = status == MESHSYNC_OK ? merge_get_both(merge, &ours, &theirs) : status;
    const bool wanted = our_depth == path->parts_count;
    if (status != MESHSYNC_OK || wanted == (their_depth == path->parts_count) ||
        wanted == (leaf->base.kind == MSY_SIDE_CONTAINER)) {
        return status;
    }
    merge->report.changes += ours.entry.kind != theirs.entry.kind;
    return wanted ? msy_branch_batch_put(&merge->batch, &ours, NULL) : merge_delete(merge, &theirs);
}

/* Shortens merge->unit from a changed path to its unit. */
static meshsync_status merge_find_unit(struct merge *merge)
{
    meshsync_path *unit = &merge->unit.path;
    const size_t depth = unit->parts_count;
    meshsync_status status = MESHSYNC_OK;
    merge->unit_is_whole = merge->branch.type == MESHSYNC_REGISTER ||
                           (merge->branch.type == MESHSYNC_SET && depth > 1);
    for (size_t i = 1; i <= depth && merge->branch.type == MESHSYNC_MAP && !merge->unit_is_whole &&
                       status == MESHSYNC_OK;
         i++) {
        struct msy_side_item ours = {.due_ms = 0}, theirs = {.due_ms = 0};
        unit->parts_count = i;
        status = merge_get_both(merge, &ours, &theirs);
        merge->unit_is_whole =
            ours.entry.kind != MSY_SIDE_CONTAINER || theirs.entry.kind != MSY_SIDE_CONTAINER;
    }
    return status;
}

static meshsync_status merge_end_key(struct merge *merge)
{
    struct msy_texts_merge *text = &merge->text;
    meshsync_status status = msy_texts_settle(text, &merge->batch, merge->options.prefer);
    if (status == MESHSYNC_OK && text->conflicts) {
        status = merge_conflict(merge, &(meshsync_path){&text->key, 1});
    }
    msy_texts_close(text);
    return status;
}

static meshsync_status merge_change(struct merge *merge, const struct leaf *leaf)
{
    uint8_t *at = merge->unit.bytes;
    if (merge->unit_is_whole && msy_side_path_starts(leaf->path, &merge->unit.path)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = MESHSYNC_OK;
    if (!msy_side_path_starts(leaf->path, &(meshsync_path){merge->unit.parts, 1})) {
        status = merge_end_key(merge);
        status = status == MESHSYNC_OK ? msy_branch_batch_between(&merge->batch) : status;
    }
    if (status == MESHSYNC_OK) {
        status =
            msy_texts_open(&merge->text, &merge->branch, &merge->target, leaf->path, &merge->batch);
    }
    for (size_t i = 0; i < leaf->path->parts_count; i++) {
        const meshsync_bytes part = leaf->path->parts[i];
        merge->unit.parts[i] = msy_bytes(memcpy(at, part.data, part.len), part.len);
        at += part.len;
    }
    merge->unit.path = (meshsync_path){merge->unit.parts, leaf->path->parts_count};
    status = status == MESHSYNC_OK ? merge_find_unit(merge) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    return merge->unit_is_whole ? merge_unit(merge, leaf) : merge_marker(merge, leaf);
}

/* Merges a path if the branch has changed it, and advances its base. */
static meshsync_status merge_path(struct merge *merge, const struct msy_base_record *base)
{
    struct leaf leaf = {&base->path, base->summary, {.reader = &merge->target}};
    meshsync_status status = msy_branch_step(&merge->call);
    status = status == MESHSYNC_OK ? msy_side_leaf(&merge->branch, leaf.path, &leaf.ours) : status;
    const bool changed = !msy_side_same(&leaf.base.digest, &leaf.ours.digest) ||
                         leaf.base.due_ms != leaf.ours.due_ms;
    merge->report.skipped += !changed;
    status = status == MESHSYNC_OK && changed ? merge_change(merge, &leaf) : status;
    return status == MESHSYNC_OK && (changed || base->is_adopted)
               ? msy_base_advance(&merge->base, &merge->branch, leaf.path, &leaf.ours,
                                  &merge->batch)
               : status;
}

/* Merges the recorded paths from index `next` up to a difference from the tag, and then that. */
static meshsync_status merge_difference(struct merge *merge, const meshsync_difference *difference,
                                        size_t *next)
{
    const struct msy_base *base = &merge->base;
    struct msy_side_path changed;
    meshsync_status status = MESHSYNC_OK;
    msy_side_path_decode(&changed, difference->key);
    for (int order; *next < base->count && (order = msy_side_path_order(&base->records[*next].path,
                                                                        &changed.path)) <= 0;) {
        status = merge_path(merge, &base->records[(*next)++]);
        if (status != MESHSYNC_OK || order == 0) {
            return status;
        }
    }
    struct msy_base_record first = {.path = changed.path, .summary.reader = &merge->target};
    const struct msy_side_item item = {
        .path = &changed.path,
        .entry = {.value = difference->before, .kind = difference->before_kind},
        .due_ms = difference->before_due_ms};
    /* A copy that expired is not a deletion: the target may have renewed the value. */
    if (difference->type != MESHSYNC_DIFFERENCE_ADDED &&
        (item.due_ms == 0 || item.due_ms > base->first.now_ms)) {
        status = msy_side_summarize(&first.summary, &item);
    }
    return status == MESHSYNC_OK ? merge_path(merge, &first) : status;
}

/* Visits, in key order, each path that differs from the tag or has been merged before. */
static meshsync_status merge_changes(struct merge *merge)
{
    const meshsync_diff_options options = {.size = sizeof options,
                                           .collection = merge->branch.name,
                                           .expiry = 1,
                                           .rules = MESHSYNC_RULES_IGNORE};
    meshsync_difference difference = {.size = sizeof difference};
    meshsync_diff *diff = NULL;
    size_t next = 0;
    meshsync_status status = meshsync_diff_open(merge->call.space, merge->tags.base, NULL, &options,
                                                &diff, merge->call.error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_diff_next(diff, &difference, merge->call.error)) == MESHSYNC_OK) {
        status = merge_difference(merge, &difference, &next);
    }
    meshsync_diff_close(diff);
    status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    while (status == MESHSYNC_OK && next < merge->base.count) {
        status = merge_path(merge, &merge->base.records[next++]);
    }
    status = status == MESHSYNC_OK ? merge_end_key(merge) : status;
    status = status == MESHSYNC_OK ? msy_branch_list(&merge->listing, NULL, NULL) : status;
    status = status == MESHSYNC_OK ? msy_contests_settle(&merge->contests, &merge->batch) : status;
    status = status == MESHSYNC_OK ? msy_base_settle(&merge->base, &merge->batch) : status;
    return status == MESHSYNC_OK ? msy_losses_marks(&merge->losses) : status;
}

static bool merge_awaits(const struct merge *merge)
{
    return merge->options.dry_run == 0 &&
           (merge->contests.merges_branch || merge->contests.merges_target);
}

static meshsync_status merge_pass(struct merge *merge)
{
    /* With a preference, conflicts do not stop the call, so only its last rehearsal lists them. */
    const bool lists = merge->batch.rehearses &&
                       (!merge_awaits(merge) || merge->options.prefer == MESHSYNC_PREFER_NONE);
    merge->listing = (struct msy_branch_listing){.contests = &merge->contests,
                                                 .options = lists ? &merge->options : NULL};
    merge->report =
        (meshsync_branch_report){.size = sizeof merge->report, .changes = merge->contests.changes};
    merge->unit_is_whole = false;
    merge->cleared_len = 0;
    merge->losses = (struct msy_losses){.base = &merge->base, .batch = &merge->batch};
    const meshsync_status status = merge_changes(merge);
    const uint64_t conflicts = merge->report.conflicts = merge->listing.count;
    if (status == MESHSYNC_OK && conflicts > 0 && merge->options.prefer == MESHSYNC_PREFER_NONE) {
        return merge->batch.rehearses
                   ? msy_fail(merge->call.error, MESHSYNC_E_CONFLICT,
                              "\"%s\" has %" PRIu64
                              " conflict%s with \"%s\"%s, so nothing was written: make the values "
                              "equal, or prefer one side",
                              merge->branch.name, conflicts, conflicts == 1 ? "" : "s",
                              merge->target.name,
                              merge->base.hidden_hlc != 0
                                  ? " (compaction may hide a merge by release 0.3)"
                                  : "")
                   : msy_fail(merge->call.error, MESHSYNC_E_BUSY,
                              "\"%s\" was written at the same time: repeat the merge",
                              merge->branch.name);
    }
    return status;
}

/* ---- The call ---- */

static meshsync_status merge_open(struct merge *merge, const char *name)
{
    struct msy_branch_call *call = &merge->call;
    const char *target = merge->tags.source;
    meshsync_policy ours = {.size = sizeof ours}, theirs = {.size = sizeof theirs};
    meshsync_status status = msy_branch_tags_find(call, name, &merge->tags);
    if (status == MESHSYNC_OK && !merge->tags.has_base) {
        return msy_fail(call->error, MESHSYNC_E_STATE,
                        "the branch \"%s\" is incomplete: repeat its creation or its deletion",
                        name);
    }
    /* The target's snapshot has the base, which must not be newer than the branch. */
    status = status == MESHSYNC_OK ? msy_side_open(&merge->target, call, target, NULL) : status;
    status = status == MESHSYNC_OK ? msy_side_open(&merge->branch, call, name, NULL) : status;
    status = status == MESHSYNC_OK ? msy_side_open(&merge->base.first, call, name, merge->tags.base)
                                   : status;
    if (status == MESHSYNC_E_CONFLICT) {
        return msy_fail(call->error, MESHSYNC_E_STATE,
                        "two nodes created \"%s\" at the same time, so it has no single base: move "
                        "your changes to a new branch",
                        name);
    }
    status = status == MESHSYNC_OK
                 ? meshsync_collection_get_policy(call->space, name, &ours, call->error)
                 : status;
    status = status == MESHSYNC_OK
                 ? meshsync_collection_get_policy(call->space, target, &theirs, call->error)
                 : status;
    merge->branch.now_ms = merge->target.now_ms = merge->base.first.now_ms;
    merge->base.tags = &merge->tags;
    merge->base.target = &merge->target;
    merge->policy = theirs;
    merge->batch = (struct msy_branch_batch){.call = call,
                                             .name = target,
                                             .job = "merge",
                                             .why = merge->options.why,
                                             .source = name,
                                             .mass = merge->options.mass != 0,
                                             .default_ttl = ours.ttl_ms == 0 && theirs.ttl_ms != 0,
                                             .rehearses = true};
    return status == MESHSYNC_OK
               ? msy_definition_combine(&merge->branch, &merge->base.first, &merge->target)
               : status;
}

static void merge_close(struct merge *merge)
{
    msy_branch_batch_abort(&merge->batch);
    msy_texts_close(&merge->text);
    msy_contests_close(&merge->contests);
    msy_base_close(&merge->base);
    msy_side_close(&merge->target);
    msy_side_close(&merge->branch);
    merge->base = (struct msy_base){.count = 0};
    merge->unit.path.parts_count = 0;
}

static meshsync_status merge_rehearse(struct merge *merge, const char *name, bool has_merged)
{
    const meshsync_branch_merge_options *options = &merge->options;
    merge->contests = (struct msy_contests){.base = &merge->base,
                                            .branch = &merge->branch,
                                            .prefer = options->prefer,
                                            .has_merged = has_merged};
    meshsync_status status = merge_open(merge, name);
    status = status == MESHSYNC_OK ? msy_base_load(&merge->base, &merge->branch) : status;
    status = status == MESHSYNC_OK ? msy_contests_find(&merge->contests) : status;
    status = status == MESHSYNC_OK ? merge_pass(merge) : status;
    if (status == MESHSYNC_OK && options->mass == 0) {
        /* The node itself applies the guard to a single commit. */
        const bool in_parts = merge->batch.discarded && options->dry_run == 0;
        status = msy_losses_check(&merge->losses, in_parts ? &merge->policy : NULL);
    }
    return status;
}

/* Merges the concurrent edits of rows on each side that needs it, and rehearses again. */
static meshsync_status merge_siblings(struct merge *merge, const char *name)
{
    const meshsync_branch_merge_options options = {.size = sizeof options,
                                                   .why = merge->options.why,
                                                   .interrupt = merge->options.interrupt,
                                                   .user = merge->options.user};
    const char *const sides[] = {merge->contests.merges_branch ? name : NULL,
                                 merge->contests.merges_target ? merge->tags.source : NULL};
    meshsync_status status = MESHSYNC_OK;
    merge_close(merge);
    for (size_t i = 0; i < 2 && status == MESHSYNC_OK; i++) {
        meshsync_branch_report unused = {.size = sizeof unused};
        status = sides[i] != NULL ? meshsync_conflicts_merge(merge->call.space, sides[i], &options,
                                                             &unused, merge->call.error)
                                  : MESHSYNC_OK;
    }
    return status == MESHSYNC_OK ? merge_rehearse(merge, name, true) : status;
}

static meshsync_status merge_run(struct merge *merge, const char *name)
{
    const meshsync_branch_merge_options *options = &merge->options;
    if ((uint32_t)options->prefer > MESHSYNC_PREFER_TARGET ||
        ((uint32_t)options->dry_run | options->mass) > 1) {
        return msy_fail(
            merge->call.error, MESHSYNC_E_INVALID,
            "options: prefer must be an enum meshsync_prefer, and dry_run and mass 0 or 1");
    }
    meshsync_status status = merge_rehearse(merge, name, false);
    status = status == MESHSYNC_OK && merge_awaits(merge) ? merge_siblings(merge, name) : status;
    if (status != MESHSYNC_OK || options->dry_run != 0) {
        return status;
    }
    status = msy_definition_merge(&merge->branch, &merge->target);
    merge->batch.rehearses = false;
    if (status == MESHSYNC_OK && merge->batch.discarded) {
        msy_branch_batch_abort(&merge->batch);
        status = msy_branch_batch_start(&merge->batch);
        status = status == MESHSYNC_OK ? merge_pass(merge) : status;
    }
    return status == MESHSYNC_OK ? msy_branch_batch_flush(&merge->batch) : status;
}

meshsync_status meshsync_branch_merge(meshsync_space *space, const char *name,
                                      const meshsync_branch_merge_options *options,
                                      meshsync_branch_report *report, meshsync_error *error)
{
    struct merge merge = {.options.size = sizeof merge.options};
    meshsync_status status = report == NULL ? msy_fail(error, MESHSYNC_E_INVALID, "report is NULL")
                                            : msy_check_result(report, "report", error);
    if (status == MESHSYNC_OK && options != NULL) {
        status =
            msy_check_read_sized(options, &merge.options, sizeof merge.options, "options", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    merge.call = (struct msy_branch_call){.space = space,
                                          .error = error,
                                          .interrupt = merge.options.interrupt,
                                          .user = merge.options.user};
    status = merge_run(&merge, name);
    merge_close(&merge);
    merge.report.version = merge.batch.version;
    (void)msy_check_write_sized(report, &merge.report, sizeof merge.report, "report", NULL);
    return status;
}
