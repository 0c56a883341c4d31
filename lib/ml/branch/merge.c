/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements meshsync_branch_merge(), a three-way merge along the branch's diff from its base.
 *
 * The unit of comparison is a key of a register, or an element of a set. In a map it is the
 * shortest part of a changed path that is not a map on both sides, with all that lies below it. A
 * row that one side deleted and the other edited is therefore one conflict.
 *
 * The branch's state at its previous merge is a second base. Without it, a merged edit could be
 * neither corrected nor reverted.
 *
 * A rehearsal finds conflicts and refusals. If its writes fit in one transaction, that transaction
 * is committed. Otherwise a second pass over the same snapshots writes.
 */
#include <inttypes.h>
#include <string.h>

#include "ml/branch/batch.h"
#include "ml/branch/definition.h"
#include "ml/branch/registry.h"

struct merge {
    struct msy_branch_call call;
    meshsync_branch_merge_options options;
    meshsync_branch_report report;
    struct msy_branch_tags tags;
    struct msy_side base, branch, target;
    struct msy_side previous; /* The branch at its previous merge. Not open if there is none. */
    char previous_version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    struct msy_branch_batch batch;
    struct msy_side_path unit; /* The unit that was merged last. */
    bool unit_is_whole;        /* True if it covers the paths below it. */
    bool replaces;             /* True if the transaction has deleted the target's unit. */

    uint8_t cleared[2 * MESHSYNC_PATH_BYTES_MAX]; /* The key that clash_at() deleted last. */
    size_t cleared_len;
};

/* What one side has at a unit. */
struct summary {
    struct msy_side *reader;
    bool own;
    struct msy_side_digest digest;
    uint64_t due_ms; /* The sum of the expiry times. */
};

static meshsync_status summary_add(void *user, const struct msy_side_item *item)
{
    struct summary *summary = user;
    summary->due_ms += item->due_ms;
    const meshsync_status status =
        msy_side_digest(summary->reader, item, summary->own, &summary->digest);
    if (item->entry.siblings_count > 1 && item->entry.value.reserved == MESHSYNC_MERGE_MISSING) {
        summary->digest.bytes[0] ^= summary->own ? 1 : 2; /* An unknown value equals no other. */
    }
    return status;
}

/* Visits the items that a side has in a unit. */
static meshsync_status merge_visit(struct msy_side *side, const meshsync_path *path,
                                   msy_side_visit_fn visit, void *user)
{
    struct msy_side_item item;
    if (side->type == MESHSYNC_MAP) {
        return msy_side_walk(side, path, visit, user);
    }
    const meshsync_status status = msy_side_get(side, path, &item);
    return status == MESHSYNC_OK && item.entry.kind != MSY_SIDE_ABSENT ? visit(user, &item)
                                                                       : status;
}

/* `difference` is NULL if it is not relative to the base. */
static meshsync_status merge_read_base(struct merge *merge, const meshsync_path *path,
                                       const meshsync_difference *difference, struct summary *base)
{
    if (difference == NULL || merge->base.type == MESHSYNC_MAP) {
        return merge_visit(&merge->base, path, summary_add, base);
    }
    const struct msy_side_item item = {
        .path = path,
        .entry = {.value = difference->before, .kind = difference->before_kind},
        .due_ms = difference->before_due_ms};
    /* A copy that expired is not a deletion: the target may have renewed the value. */
    const bool absent = difference->type == MESHSYNC_DIFFERENCE_ADDED ||
                        (item.due_ms != 0 && item.due_ms <= merge->base.now_ms);
    return absent ? MESHSYNC_OK : summary_add(base, &item);
}

/* ---- Writing a unit ---- */

static meshsync_status merge_delete(void *user, const struct msy_side_item *item)
{
    struct merge *merge = user;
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
    const meshsync_condition unchanged = {.context = old.entry.context,
                                          .kind = merge->replaces ? MESHSYNC_WITH_CONTEXT
                                                                  : MESHSYNC_IF_CONTEXT};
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
        status = merge_visit(&merge->target, &merge->unit.path, merge_delete, merge);
    }
    return status == MESHSYNC_OK ? merge_visit(&merge->branch, &merge->unit.path, merge_put, merge)
                                 : status;
}

/* ---- Deciding ---- */

static meshsync_status merge_conflict(struct merge *merge)
{
    const meshsync_branch_merge_options *options = &merge->options;
    merge->report.conflicts += 1;
    if (merge->batch.rehearses && options->conflict != NULL &&
        options->conflict(options->user, &merge->unit.path) != 0) {
        return msy_fail(merge->call.error, MESHSYNC_E_CANCELLED, "cancelled: nothing was written");
    }
    return options->prefer == MESHSYNC_PREFER_BRANCH ? merge_write(merge) : MESHSYNC_OK;
}

enum verdict { VERDICT_SKIP, VERDICT_WRITE, VERDICT_CONFLICT };

static meshsync_status merge_judge(struct merge *merge, const meshsync_path *path,
                                   const meshsync_difference *difference, enum verdict *verdict)
{
    struct summary base = {.reader = &merge->target}, ours = base, theirs = base;
    theirs.own = true;
    meshsync_status status = merge_read_base(merge, path, difference, &base);
    status = status == MESHSYNC_OK ? merge_visit(&merge->branch, path, summary_add, &ours) : status;
    status =
        status == MESHSYNC_OK ? merge_visit(&merge->target, path, summary_add, &theirs) : status;
    if (status == MESHSYNC_OK && merge->previous.snapshot != NULL) {
        struct summary previous = {.reader = &merge->target};
        status = merge_visit(&merge->previous, path, summary_add, &previous);
        if (msy_side_same(&previous.digest, &theirs.digest) &&
            !msy_side_same(&base.digest, &theirs.digest)) {
            base = previous;
        }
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

static meshsync_status merge_unit(struct merge *merge, const meshsync_difference *difference)
{
    enum verdict verdict = VERDICT_SKIP;
    bool clashes = false;
    meshsync_status status = merge_judge(merge, &merge->unit.path, difference, &verdict);
    if (status == MESHSYNC_OK && verdict == VERDICT_SKIP) {
        merge->report.skipped += 1;
        return MESHSYNC_OK;
    }
    status = status == MESHSYNC_OK ? merge_clashes(merge, &clashes) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (clashes || verdict == VERDICT_CONFLICT) {
        return merge_conflict(merge);
    }
    merge->report.changes += 1;
    return merge_write(merge);
}

static meshsync_status merge_first_depth(void *depth, const struct msy_side_item *item)
{
    *(size_t *)depth = item->path->parts_count;
    return MESHSYNC_E_END;
}

/* Takes over the marker that lets a set or a map exist while it is empty. */
static meshsync_status merge_marker(struct merge *merge, const meshsync_difference *difference)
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
        wanted == (difference->before_kind == MSY_SIDE_CONTAINER)) {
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

static meshsync_status merge_difference(struct merge *merge, const meshsync_difference *difference,
                                        bool from_base)
{
    struct msy_side_path changed;
    meshsync_status status = msy_branch_step(&merge->call);
    msy_side_path_decode(&changed, difference->key);
    if (status != MESHSYNC_OK ||
        (merge->unit_is_whole && msy_side_path_starts(&changed.path, &merge->unit.path))) {
        return status;
    }
    if (!msy_side_path_starts(&changed.path, &(meshsync_path){merge->unit.parts, 1})) {
        status = msy_branch_batch_between(&merge->batch);
    }
    msy_side_path_decode(&merge->unit, difference->key);
    status = status == MESHSYNC_OK ? merge_find_unit(merge) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    return merge->unit_is_whole ? merge_unit(merge, from_base ? difference : NULL)
                                : merge_marker(merge, difference);
}

/* The branch's differences from one version. `diff` is NULL after the last. */
struct changes {
    meshsync_diff *diff;
    meshsync_difference next;
};

static meshsync_status changes_advance(struct merge *merge, struct changes *changes)
{
    changes->next.size = sizeof changes->next;
    const meshsync_status status =
        meshsync_diff_next(changes->diff, &changes->next, merge->call.error);
    if (status != MESHSYNC_E_END) {
        return status;
    }
    meshsync_diff_close(changes->diff);
    changes->diff = NULL;
    return MESHSYNC_OK;
}

static meshsync_status changes_open(struct merge *merge, const char *since, struct changes *changes)
{
    const meshsync_diff_options options = {
        .size = sizeof options, .collection = merge->branch.name, .expiry = 1};
    const meshsync_status status = meshsync_diff_open(merge->call.space, since, NULL, &options,
                                                      &changes->diff, merge->call.error);
    return status == MESHSYNC_OK ? changes_advance(merge, changes) : status;
}

static int changes_order(const struct changes *a, const struct changes *b)
{
    if (a->diff == NULL || b->diff == NULL) {
        return a->diff == NULL ? 1 : -1;
    }
    const meshsync_bytes x = a->next.key, y = b->next.key;
    const int order = memcmp(x.data, y.data, x.len < y.len ? x.len : y.len);
    return order != 0 ? order : (x.len > y.len) - (x.len < y.len);
}

/* Merges, in key order, each path that differs from either base. */
static meshsync_status merge_changes(struct merge *merge)
{
    struct changes all = {.diff = NULL}, recent = {.diff = NULL};
    meshsync_status status = changes_open(merge, merge->tags.base, &all);
    if (status == MESHSYNC_OK && merge->previous.snapshot != NULL) {
        status = changes_open(merge, merge->previous_version, &recent);
    }
    while (status == MESHSYNC_OK && (all.diff != NULL || recent.diff != NULL)) {
        const int order = changes_order(&all, &recent);
        status = merge_difference(merge, order <= 0 ? &all.next : &recent.next, order <= 0);
        status = status == MESHSYNC_OK && order <= 0 ? changes_advance(merge, &all) : status;
        status = status == MESHSYNC_OK && order >= 0 ? changes_advance(merge, &recent) : status;
    }
    meshsync_diff_close(recent.diff);
    meshsync_diff_close(all.diff);
    return status;
}

static meshsync_status merge_pass(struct merge *merge)
{
    merge->report = (meshsync_branch_report){.size = sizeof merge->report};
    merge->unit_is_whole = false;
    merge->cleared_len = 0;
    const meshsync_status status = merge_changes(merge);
    const uint64_t conflicts = merge->report.conflicts;
    if (status == MESHSYNC_OK && conflicts > 0 && merge->options.prefer == MESHSYNC_PREFER_NONE) {
        return merge->batch.rehearses
                   ? msy_fail(merge->call.error, MESHSYNC_E_CONFLICT,
                              "\"%s\" has %" PRIu64
                              " conflict%s with \"%s\", so nothing was written: make the values "
                              "equal, or prefer one side",
                              merge->branch.name, conflicts, conflicts == 1 ? "" : "s",
                              merge->target.name)
                   : msy_fail(merge->call.error, MESHSYNC_E_BUSY,
                              "\"%s\" was written at the same time: repeat the merge",
                              merge->branch.name);
    }
    return status;
}

/* ---- The call ---- */

static meshsync_status merge_open_previous(struct merge *merge, const char *name)
{
    meshsync_token version;
    meshsync_status status = msy_branch_last_merge(&merge->call, name, &merge->tags, &version);
    if (status != MESHSYNC_OK || version.len == 0) {
        return status;
    }
    meshsync_token_format(&version, merge->previous_version);
    status = msy_side_open(&merge->previous, &merge->call, name, merge->previous_version);
    merge->previous.now_ms = merge->base.now_ms;
    if (status == MESHSYNC_E_FORGOTTEN) {
        msy_side_close(&merge->previous);
        return MESHSYNC_OK;
    }
    return status;
}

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
    status = status == MESHSYNC_OK ? msy_side_open(&merge->branch, call, name, NULL) : status;
    status = status == MESHSYNC_OK ? msy_side_open(&merge->target, call, target, NULL) : status;
    status =
        status == MESHSYNC_OK ? msy_side_open(&merge->base, call, name, merge->tags.base) : status;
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
    merge->branch.now_ms = merge->target.now_ms = merge->base.now_ms;
    merge->batch = (struct msy_branch_batch){.call = call,
                                             .name = target,
                                             .job = "merge",
                                             .why = merge->options.why,
                                             .source = name,
                                             .mass = merge->options.mass != 0,
                                             .default_ttl = ours.ttl_ms == 0 && theirs.ttl_ms != 0,
                                             .rehearses = true};
    return status == MESHSYNC_OK ? msy_definition_combine(&merge->branch, &merge->target) : status;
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
    meshsync_status status = merge_open(merge, name);
    status = status == MESHSYNC_OK ? merge_open_previous(merge, name) : status;
    status = status == MESHSYNC_OK ? merge_pass(merge) : status;
    if (status != MESHSYNC_OK || options->dry_run != 0) {
        return status;
    }
    status = msy_definition_merge(&merge->branch, &merge->target);
    merge->batch.rehearses = false;
    if (status == MESHSYNC_OK && merge->batch.discarded) {
        msy_branch_batch_abort(&merge->batch);
        status = merge_pass(merge);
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
    msy_branch_batch_abort(&merge.batch);
    msy_side_close(&merge.previous);
    msy_side_close(&merge.base);
    msy_side_close(&merge.target);
    msy_side_close(&merge.branch);
    merge.report.version = merge.batch.version;
    (void)msy_check_write_sized(report, &merge.report, sizeof merge.report, "report", NULL);
    return status;
}
