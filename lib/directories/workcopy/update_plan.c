/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what a pull does to each path, from the listings alone. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/dynamic_array.h"
#include "files/bulk.h"
#include "files/ignore.h"
#include "folder/names.h"
#include "workcopy/update.h"

enum { PLAN_LOCAL, PLAN_BASE, PLAN_TARGET, PLAN_ANCESTOR, PLAN_ERASED };

enum plan_problem {
    PLAN_EDITED,
    PLAN_CONFLICT,
    PLAN_UNSELECTED,
    PLAN_UNKEPT,
    PLAN_UNSTORED,
    PLAN_PROBLEMS
};
static const char *const plan_texts[PLAN_PROBLEMS][2] = {
    {"has changes that are not pushed",
     "push them, keep them with `merge`, or discard them with `force`"},
    {"has files that both sides changed",
     "copy yours elsewhere, and pull with `merge` `force` to take theirs"},
    {"needs files for the merge that are not selected", "add `only` '**'"},
    {"has files that no kept version has", "copy them elsewhere, or discard them with `force`"},
    {"has files that its node has lost",
     "store them again by pushing with `detach`, or discard them with `force`"}};

struct msy_wc_by_id {
    uint64_t prefix; /* Of the content id. */
    uint32_t local;
};

struct plan {
    struct msy_wc_update *update;
    struct msy_wc_join join;
    struct msy_wc_listing result; /* Of a merge, including the files that are not selected. */
    uint64_t problems[PLAN_PROBLEMS];
    char first[PLAN_PROBLEMS][MSY_WC_SHOWN_BYTES];
    uint32_t unproven; /* The number of steps with needs_copy. */
    bool restores;     /* Missing files do not count as work. */
    bool wants_bytes;
};

const char *msy_wc_blame(const struct msy_wc_update *update, const struct msy_wc_entry *entry,
                         meshsync_workcopy_change change, char shown[MSY_WC_SHOWN_BYTES])
{
    struct msy_wc_entry named = *entry;
    named.path = entry->path[0] != '\0' ? entry->path : update->call->place.name;
    msy_wc_report_file(update->call, &named, change);
    return msy_wc_show(named.path, shown);
}

const char *msy_wc_name_of(const struct msy_wc_update *update, const char *path)
{
    struct msy_wc_entry entry = {.path = path};
    if (path[0] == '\0' && update->named.count > 0) {
        msy_wc_listing_at(&update->named, 0, &entry);
    }
    return entry.path;
}

void msy_wc_step_get(const struct msy_wc_update *update, uint32_t index, struct msy_wc_sides *sides)
{
    const struct msy_wc_step *step = &update->steps[index];
    *sides = (struct msy_wc_sides){.path = ""};
    if (step->local != MSY_WC_NONE) {
        msy_wc_listing_at(&update->scan.files, step->local, &sides->entries[0]);
        sides->local = &sides->entries[0];
        sides->path = sides->local->path;
    }
    if (step->wanted != MSY_WC_NONE) {
        msy_wc_listing_at(step->is_from_base ? &update->base : &update->target, step->wanted,
                          &sides->entries[1]);
        sides->wanted = &sides->entries[1];
        sides->path = sides->wanted->path;
    }
}

static void plan_object(struct plan *plan, enum plan_problem problem,
                        const struct msy_wc_entry *entry, meshsync_workcopy_change change)
{
    char later[MSY_WC_SHOWN_BYTES];
    (void)msy_wc_blame(plan->update, entry, change,
                       plan->problems[problem]++ == 0 ? plan->first[problem] : later);
}

static meshsync_status plan_refuse(const struct plan *plan)
{
    struct msy_wc_call *call = plan->update->call;
    for (size_t i = 0; i < PLAN_PROBLEMS; i++) {
        char more[32] = "";
        if (plan->problems[i] > 1) {
            (void)snprintf(more, sizeof more, " and %" PRIu64 " more", plan->problems[i] - 1);
        }
        if (plan->problems[i] > 0) {
            return msy_fail(
                call->error, MESHSYNC_E_CONFLICT, "'%s' %s ('%s'%s); %s", call->shown,
                plan_texts[i][0], plan->first[i], more,
                i == PLAN_EDITED && call->pin_error.status == MESHSYNC_E_NOT_FOUND &&
                        !call->record.exists
                    ? "name another path, keep them with `merge`, or discard them with `force`"
                : i == PLAN_EDITED && call->place.is_in_git
                    ? "keep them with `merge`, or discard them with `force`"
                    : plan_texts[i][1]);
        }
    }
    return MESHSYNC_OK;
}

/* ---- One path ---- */

static bool plan_selects(const char *only, const char *path)
{
    return path[0] == '\0' || msy_wc_is_selected(only, path);
}

/* True if the local entry is nothing that the user has made. An empty directory is no work. */
static bool plan_is_disposable(const struct plan *plan)
{
    const struct msy_wc_entry *const *at = plan->join.at;
    return !msy_wc_has_bytes(at[PLAN_LOCAL]) ||
           msy_wc_entry_equal(at[PLAN_LOCAL], at[PLAN_ERASED]) ||
           strcmp(msy_file_name(plan->join.path), MSY_WC_COPY_NAME) == 0;
}

/* True if the node has a content. After a restore from a backup without files, the working copy may
 * hold the only bytes of a version, which a pull must then not replace. */
static bool plan_is_stored(const struct plan *plan, struct msy_content_root root)
{
    bool is_kept = false;
    /* The hash cache does not store the height of a content's tree, so each height is tried. */
    for (root.levels = 0; !is_kept && root.levels <= MSY_CONTENT_LEVELS_MAX; root.levels++) {
        is_kept =
            msy_bulk_is_kept(plan->update->call->space, &root, &is_kept, NULL) == MESHSYNC_OK &&
            is_kept;
    }
    return is_kept;
}

static meshsync_status plan_add(struct plan *plan, const struct msy_wc_entry *wanted,
                                bool needs_copy)
{
    struct msy_wc_update *update = plan->update;
    const struct msy_wc_join *join = &plan->join;
    const bool is_from_base = wanted == join->at[PLAN_BASE];
    if (msy_wc_entry_equal(join->at[PLAN_LOCAL], wanted)) {
        return MESHSYNC_OK;
    }
    if (!msy_array_grow(update->call->alloc, &update->steps, &update->steps_cap,
                        update->steps_count + 1, sizeof *update->steps)) {
        return msy_wc_no_memory(update->call);
    }
    const bool is_guarded = !update->forces && !plan_is_disposable(plan);
    needs_copy = needs_copy && is_guarded;
    if (is_guarded && update->stores_base &&
        msy_wc_entry_equal(join->at[PLAN_LOCAL], join->at[PLAN_BASE]) &&
        !plan_is_stored(plan, join->entries[PLAN_LOCAL].root)) {
        plan_object(plan, PLAN_UNSTORED, &join->entries[PLAN_LOCAL], MESHSYNC_WORKCOPY_MODIFIED);
    }
    update->steps[update->steps_count++] = (struct msy_wc_step){
        .local = join->at[PLAN_LOCAL] != NULL ? join->next[PLAN_LOCAL] - 1 : MSY_WC_NONE,
        .wanted =
            wanted != NULL ? join->next[is_from_base ? PLAN_BASE : PLAN_TARGET] - 1 : MSY_WC_NONE,
        .is_from_base = is_from_base,
        .needs_copy = needs_copy};
    update->deselected +=
        wanted == NULL && join->at[PLAN_TARGET] != NULL && !plan_selects(update->only, join->path);
    plan->unproven += needs_copy;
    plan->wants_bytes = plan->wants_bytes || wanted != NULL;
    return MESHSYNC_OK;
}

/* True if the user has deleted a file that the last pull or push left here. */
static bool plan_is_deleted(const struct plan *plan)
{
    const struct msy_wc_update *update = plan->update;
    const struct msy_wc_join *join = &plan->join;
    return !msy_wc_has_bytes(join->at[PLAN_LOCAL]) && msy_wc_has_bytes(join->at[PLAN_BASE]) &&
           join->at[PLAN_ERASED] == NULL &&
           plan_selects(update->call->record.state.only, join->path) &&
           !msy_ignore_match(msy_buf_bytes(&update->scan.ignore), msy_key_name(join->path), false);
}

static meshsync_status plan_replace(struct plan *plan)
{
    struct msy_wc_update *update = plan->update;
    const struct msy_wc_entry *local = plan->join.at[PLAN_LOCAL], *base = plan->join.at[PLAN_BASE];
    const struct msy_wc_entry *target = plan->join.at[PLAN_TARGET];
    const struct msy_wc_entry *wanted = plan_selects(update->only, plan->join.path) ? target : NULL;
    const bool is_edited = !plan_is_disposable(plan) && !msy_wc_entry_equal(local, base) &&
                           !msy_wc_entry_equal(local, target);
    /* After an interruption, the files may come from any version. */
    if (!update->forces && !update->resumes) {
        const bool returns = msy_wc_has_bytes(wanted) && plan_is_deleted(plan);
        /* In Git, only a job or a path without a base gets here. Their files may come from a cache,
         * and are no edits if a version has them. */
        if (is_edited && !update->call->place.is_in_git) {
            plan_object(plan, PLAN_EDITED, local,
                        base != NULL || target != NULL ? MESHSYNC_WORKCOPY_MODIFIED
                                                       : MESHSYNC_WORKCOPY_ADDED);
        } else if (returns && !plan->restores) {
            plan_object(plan, PLAN_EDITED, wanted, MESHSYNC_WORKCOPY_REMOVED);
        }
        update->restored += returns;
    }
    return plan_add(plan, wanted, is_edited || !update->is_base_kept);
}

static meshsync_status plan_remove(struct plan *plan)
{
    struct msy_wc_update *update = plan->update;
    const struct msy_wc_entry *const *at = plan->join.at;
    if (!update->was_removed && update->scan.files.count > 0 && plan_is_deleted(plan) &&
        msy_wc_listing_add(update->call, &update->deleted, at[PLAN_BASE]) != MESHSYNC_OK) {
        return update->call->error->status;
    }
    /* Without their patterns, a later pull would take the ignored files for added ones. */
    if (msy_wc_listing_find(&update->removal->tracked, plan->join.path, NULL) ||
        (update->scan.ignored.count > 0 &&
         strcmp(msy_file_name(plan->join.path), MSY_WC_IGNORE_FILE) == 0)) {
        return MESHSYNC_OK;
    }
    if (update->forces || plan_is_disposable(plan) ||
        msy_wc_entry_equal(at[PLAN_LOCAL], at[PLAN_BASE])) {
        return plan_add(plan, NULL, !update->is_base_kept);
    }
    update->removal->kept++;
    return MESHSYNC_OK;
}

/* Returns our side of a merge, which may be a file of the base that was never fetched. */
static const struct msy_wc_entry *plan_ours(const struct plan *plan,
                                            const struct msy_wc_entry *ancestor)
{
    const struct msy_wc_update *update = plan->update;
    const struct msy_wc_entry *const *at = plan->join.at;
    if (!plan_is_disposable(plan)) {
        return at[PLAN_LOCAL];
    }
    if (at[PLAN_ERASED] != NULL || msy_wc_has_bytes(at[PLAN_LOCAL])) {
        return ancestor;
    }
    if (at[PLAN_BASE] != NULL &&
        (update->is_disturbed ||
         (update->was_removed && !msy_wc_listing_find(&update->deleted, plan->join.path, NULL)))) {
        return at[PLAN_BASE];
    }
    /* Like Git, restore a deleted file that has changed. */
    if (update->carries && update->call->place.is_in_git &&
        !msy_wc_entry_equal(at[PLAN_TARGET], ancestor)) {
        return ancestor;
    }
    /* The interrupted pull may have removed the file, or emptied the directory. */
    if (update->resumes &&
        (!msy_wc_entry_equal(at[PLAN_TARGET], ancestor) ||
         !plan_selects(update->only, plan->join.path) ||
         (at[PLAN_LOCAL] != NULL && msy_wc_listing_has_below(&update->base, plan->join.path)))) {
        return ancestor;
    }
    return at[PLAN_LOCAL] != NULL || plan_selects(update->call->record.state.only, plan->join.path)
               ? at[PLAN_LOCAL]
               : at[PLAN_BASE];
}

static meshsync_status plan_merge(struct plan *plan)
{
    struct msy_wc_update *update = plan->update;
    const struct msy_wc_entry *const *at = plan->join.at;
    const struct msy_wc_entry *ancestor = at[update->has_ancestor ? PLAN_ANCESTOR : PLAN_BASE];
    const struct msy_wc_entry *ours = plan_ours(plan, ancestor), *theirs = at[PLAN_TARGET];
    const bool is_changed =
        !msy_wc_entry_equal(ours, ancestor) && !msy_wc_entry_equal(ours, theirs);
    const bool keeps_ours = is_changed && msy_wc_entry_equal(theirs, ancestor);
    /* A push also records the files that the user has put outside the selection. */
    const bool is_selected = plan_selects(update->only, plan->join.path) ||
                             (keeps_ours && ours == at[PLAN_LOCAL] && msy_wc_has_bytes(ours));
    const struct msy_wc_entry *result = keeps_ours ? ours : theirs;
    const struct msy_wc_entry *either = ours != NULL ? ours : theirs;
    if (is_changed && !keeps_ours && !update->forces &&
        (msy_wc_has_bytes(ours) || msy_wc_has_bytes(theirs))) {
        plan_object(plan, PLAN_CONFLICT, either, MESHSYNC_WORKCOPY_CONFLICT);
    } else if (keeps_ours && !is_selected && msy_wc_has_bytes(either)) {
        /* Our change would be lost: outside the selection, a push takes files from its base. */
        plan_object(plan, PLAN_UNSELECTED, either, MESHSYNC_WORKCOPY_CONFLICT);
    }
    /* A directory that the target fills is no change. */
    update->own += keeps_ours && (ours == NULL || msy_wc_has_bytes(ours) ||
                                  !msy_wc_listing_has_below(&update->target, plan->join.path));
    const meshsync_status status =
        result != NULL ? msy_wc_listing_add(update->call, &plan->result, result) : MESHSYNC_OK;
    return status == MESHSYNC_OK
               ? plan_add(plan, is_selected ? result : NULL, !update->is_base_kept)
               : status;
}

/* One side may have put a file where the other has filled a directory. */
static meshsync_status plan_check_shape(struct plan *plan)
{
    struct msy_wc_call *call = plan->update->call;
    const meshsync_status status = msy_wc_listing_finish(call, &plan->result);
    for (uint32_t i = 0; status == MESHSYNC_OK && i + 1 < plan->result.count; i++) {
        struct msy_wc_entry entry;
        char shown[MSY_WC_SHOWN_BYTES];
        msy_wc_listing_at(&plan->result, i, &entry);
        if (msy_wc_has_bytes(&entry) &&
            (entry.path[0] == '\0' || msy_wc_listing_is_parent(&plan->result, i))) {
            return msy_fail(call->error, MESHSYNC_E_CONFLICT,
                            "cannot merge '%s': '%s' is a file on one side and a directory on the "
                            "other; rename yours, and merge again",
                            call->shown,
                            msy_wc_blame(plan->update, &entry, MESHSYNC_WORKCOPY_CONFLICT, shown));
        }
    }
    return status;
}

/* ---- Files with equal bytes ---- */

static int plan_order_ids(const void *left, const void *right)
{
    const struct msy_wc_by_id *a = left, *b = right;
    return (a->prefix > b->prefix) - (a->prefix < b->prefix);
}

static meshsync_status plan_index(struct msy_wc_update *update)
{
    const uint32_t count = update->scan.files.count;
    update->by_id = msy_new_array(update->call->alloc, count, sizeof *update->by_id);
    if (update->by_id == NULL) {
        return msy_wc_no_memory(update->call);
    }
    for (uint32_t i = 0; i < count; i++) {
        struct msy_wc_entry entry;
        msy_wc_listing_at(&update->scan.files, i, &entry);
        update->by_id[i] = (struct msy_wc_by_id){msy_get_be64(entry.root.id), i};
    }
    qsort(update->by_id, count, sizeof *update->by_id, plan_order_ids);
    return MESHSYNC_OK;
}

/* Returns the same local entry for all entries with equal bytes, or MSY_WC_NONE. */
static uint32_t plan_find(const struct msy_wc_update *update, const struct msy_wc_entry *entry,
                          struct msy_wc_entry *local)
{
    const struct msy_wc_by_id key = {.prefix = msy_get_be64(entry->root.id)};
    uint32_t at = 0;
    if (update->by_id == NULL || !msy_array_find(update->by_id, update->scan.files.count,
                                                 sizeof key, &key, plan_order_ids, &at)) {
        return MSY_WC_NONE;
    }
    msy_wc_listing_at(&update->scan.files, update->by_id[at].local, local);
    return memcmp(local->root.id, entry->root.id, sizeof entry->root.id) == 0 ? at : MSY_WC_NONE;
}

bool msy_wc_find_copy(const struct msy_wc_update *update, const struct msy_wc_entry *entry,
                      struct msy_wc_entry *local)
{
    return plan_find(update, entry, local) != MSY_WC_NONE && local->kind == MSY_CONTENT_FILE;
}

/* Clears needs_copy for the bytes that a version has. `is_kept` has a flag per local entry. */
static void plan_cross_off(struct plan *plan, const struct msy_wc_listing *version, bool *is_kept)
{
    struct msy_wc_update *update = plan->update;
    struct msy_wc_entry entry, local;
    for (uint32_t i = 0; i < version->count; i++) {
        msy_wc_listing_at(version, i, &entry);
        const uint32_t at = plan_find(update, &entry, &local);
        if (at != MSY_WC_NONE) {
            is_kept[at] = true;
        }
    }
    for (uint32_t i = 0; i < update->steps_count; i++) {
        if (update->steps[i].needs_copy) {
            msy_wc_listing_at(&update->scan.files, update->steps[i].local, &entry);
            const uint32_t at = plan_find(update, &entry, &local);
            update->steps[i].needs_copy = at == MSY_WC_NONE || !is_kept[at];
            plan->unproven -= !update->steps[i].needs_copy;
        }
    }
}

/* Clears needs_copy for the files that a tag has. An unreadable tag is skipped, which can only make
 * the pull refuse. */
static meshsync_status plan_search_tag(struct plan *plan, const char *name, bool *is_kept)
{
    struct msy_wc_call *call = plan->update->call;
    struct msy_wc_listing files = {0};
    const meshsync_status status =
        msy_wc_listing_read(call, plan->update->manifest->collection, name, &files);
    if (status == MESHSYNC_OK) {
        plan_cross_off(plan, &files, is_kept);
    }
    msy_wc_listing_fini(&files);
    return status == MESHSYNC_E_CANCELLED || status == MESHSYNC_E_NO_MEMORY ? status
                                                                            : msy_wc_tick(call);
}

static meshsync_status plan_prove_copies(struct plan *plan)
{
    struct msy_wc_update *update = plan->update;
    struct msy_wc_call *call = update->call;
    meshsync_tag tag = {.size = sizeof tag};
    struct msy_wc_tag own;
    char after[MSY_WC_NAME_BYTES] = "";
    bool *is_kept = msy_new(call->alloc, update->scan.files.count);
    if (is_kept == NULL) {
        return msy_wc_no_memory(call);
    }
    plan_cross_off(plan, &update->target, is_kept);
    meshsync_status status = update->resumes
                                 ? plan_search_tag(plan, call->record.state.pulling.name, is_kept)
                                 : MESHSYNC_OK;
    while (status == MESHSYNC_OK && plan->unproven > 0 &&
           (status = meshsync_tag_next(call->space, after, &tag, call->error)) == MESHSYNC_OK) {
        memcpy(after, tag.name, sizeof after);
        /* Another path's version sees this collection too, but does not keep its bytes. */
        const bool keeps = call->collection[0] == '\0' ||
                           msy_wc_tag_get(call, tag.name, MSY_WC_EXACT, &own) == MESHSYNC_OK;
        status = keeps && tag.of[0] == '\0' ? plan_search_tag(plan, tag.name, is_kept) : status;
    }
    msy_free(call->alloc, is_kept, update->scan.files.count);
    for (uint32_t i = 0; status == MESHSYNC_E_END && i < update->steps_count; i++) {
        struct msy_wc_entry local;
        if (update->steps[i].needs_copy) {
            msy_wc_listing_at(&update->scan.files, update->steps[i].local, &local);
            plan_object(plan, update->is_base_kept ? PLAN_EDITED : PLAN_UNKEPT, &local,
                        MESHSYNC_WORKCOPY_MODIFIED);
        }
    }
    return status == MESHSYNC_E_END ? plan_refuse(plan) : status;
}

meshsync_status msy_wc_plan(struct msy_wc_update *update)
{
    const struct msy_wc_ref *base = &update->call->record.state.base;
    const bool is_empty = update->scan.files.count == 0;
    struct plan plan = {.update = update,
                        .join.listings = {&update->scan.files, &update->base, &update->target,
                                          &update->ancestor, &update->erased},
                        .restores = is_empty || update->is_disturbed || update->was_removed ||
                                    strcmp(base->name, update->version.ref.name) == 0};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && msy_wc_join_next(&plan.join)) {
        status = update->removal != NULL ? plan_remove(&plan)
                 : update->merges        ? plan_merge(&plan)
                                         : plan_replace(&plan);
    }
    status = status == MESHSYNC_OK ? plan_refuse(&plan) : status;
    status = status == MESHSYNC_OK && update->own > 0 ? plan_check_shape(&plan) : status;
    msy_wc_listing_fini(&plan.result);
    if (status == MESHSYNC_OK && !is_empty && (plan.wants_bytes || plan.unproven > 0)) {
        status = plan_index(update);
    }
    return status == MESHSYNC_OK && plan.unproven > 0 ? plan_prove_copies(&plan) : status;
}

void msy_wc_plan_fini(struct msy_wc_update *update)
{
    msy_free(update->call->alloc, update->steps, update->steps_cap * sizeof *update->steps);
    msy_free(update->call->alloc, update->by_id, update->scan.files.count * sizeof *update->by_id);
}
