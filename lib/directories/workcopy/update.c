/* SPDX-License-Identifier: Apache-2.0 */
/* Gathers the listings of an update, and orders its durable steps: stage the files, record the
 * target, install, write the pin, and record the new base. */
#include "workcopy/update.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/tree.h"
#include "node/git_ignore.h"
#include "workcopy/edits.h"
#include "workcopy/erased.h"
#include "workcopy/erased_traces.h"
#include "workcopy/remote.h"
#include "workcopy/session.h"
#include "workcopy/storage.h"
#include "workcopy/summary.h"
#include "workcopy/visits.h"

static bool update_is_live(const struct msy_wc_update *update)
{
    return strcmp(update->manifest->format, MSY_WC_FORMAT) != 0;
}

/* Gives a single file the path "". `named`, which may be NULL, receives the listing as it was. */
static meshsync_status update_unname(struct msy_wc_call *call, struct msy_wc_listing *listing,
                                     struct msy_wc_listing *named)
{
    struct msy_wc_listing before = *listing;
    struct msy_wc_entry entry;
    if (!listing->is_file || listing->count != 1) {
        return MESHSYNC_OK;
    }
    *listing = (struct msy_wc_listing){.is_file = true};
    msy_wc_listing_at(&before, 0, &entry);
    entry.path = "";
    const meshsync_status status = msy_wc_listing_add(call, listing, &entry);
    if (named != NULL) {
        *named = before;
    } else {
        msy_wc_listing_fini(&before);
    }
    return status == MESHSYNC_OK ? msy_wc_listing_finish(call, listing) : status;
}

/* ---- The target ---- */

/* Handles a target whose files do not match its listing hash. That is legitimate only if files are
 * missing, and at least as many were erased. Otherwise the version is forged or damaged. */
static meshsync_status update_excuse(struct msy_wc_update *update)
{
    struct msy_wc_call *call = update->call;
    struct msy_wc_listing keys = {0};
    const uint64_t missing =
        update_is_live(update) ? 1 : update->version.files - update->target.count;
    char shown[MSY_WC_SHOWN_BYTES] = "";
    uint64_t erased = 0;
    const meshsync_status status = msy_wc_erased_keys(call, update->manifest->collection, &keys);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < keys.count; i++) {
        struct msy_wc_entry key;
        msy_wc_listing_at(&keys, i, &key);
        if (!msy_wc_listing_find(&update->target, key.path, NULL)) {
            (void)msy_wc_blame(update, &key, MESHSYNC_WORKCOPY_ERASED, shown);
            erased++;
        }
    }
    msy_wc_listing_fini(&keys);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (missing == 0 || missing > erased) {
        return msy_fail(call->error, MESHSYNC_E_PROTOCOL,
                        "the files of version %s of '%s' are not those that were pinned or pushed; "
                        "choose another version with `at`",
                        update->version.ref.name, call->shown);
    }
    if (!msy_wc_has_flag(call, MESHSYNC_WORKCOPY_ALLOW_ERASED)) {
        return msy_fail(call->error, MESHSYNC_E_REFUSED,
                        "version %s of '%s' is incomplete, because '%s'%s erased; add "
                        "`allow_erased` to get the rest",
                        update->version.ref.name, call->shown, shown,
                        erased > 1 ? " and others were" : " was");
    }
    update->lacks_erased = true;
    return MESHSYNC_OK;
}

/* The tag of a live share has no record, so only a pin knows its listing hash. */
static meshsync_status update_read_tag(struct msy_wc_update *update, const struct msy_wc_goal *goal,
                                       bool *is_exact)
{
    struct msy_wc_call *call = update->call;
    struct msy_wc_version *version = &update->version;
    update->target.is_file = strcmp(update->manifest->format, "file") == 0;
    struct msy_wc_tag tag = {.name = ""};
    meshsync_status status = msy_wc_tag_get(call, goal->name, MSY_WC_TARGET, &tag);
    memcpy(version->ref.name, tag.name, sizeof tag.name);
    if (status == MESHSYNC_OK && !msy_wc_pin_can_name(version->ref.name)) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "a pin cannot hold the name of that tag; give its version another tag");
    }
    if (status == MESHSYNC_OK) {
        status = msy_wc_listing_read(call, update->manifest->collection, version->ref.name,
                                     &update->target);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    version->files = update->target.count;
    version->bytes = update->target.bytes;
    msy_wc_listing_hash(&update->target, version->ref.hash);
    *is_exact =
        goal->hash == NULL || memcmp(goal->hash, version->ref.hash, MESHSYNC_DIGEST_BYTES) == 0;
    if (!*is_exact) {
        memcpy(version->ref.hash, goal->hash, MESHSYNC_DIGEST_BYTES);
    }
    return status;
}

static meshsync_status update_read_version(struct msy_wc_update *update,
                                           const struct msy_wc_goal *goal, bool *is_exact)
{
    struct msy_wc_call *call = update->call;
    struct msy_wc_version *version = &update->version;
    const meshsync_status status = msy_wc_version_resolve(call, goal->name, version);
    if (status == MESHSYNC_OK && goal->hash != NULL &&
        memcmp(goal->hash, version->ref.hash, MESHSYNC_DIGEST_BYTES) != 0) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "the hash in the pin '%s.mesh' is not that of version %s; restore the pin "
                        "from Git, or choose a version with `at`",
                        call->shown, version->ref.name);
    }
    return status == MESHSYNC_OK ? msy_wc_version_files(call, version, &update->target, is_exact)
                                 : status;
}

static meshsync_status update_check_selection(struct msy_wc_update *update)
{
    struct msy_wc_call *call = update->call;
    if (msy_wc_selects_none(update->only) && update->target.is_file) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "'%s' is a single file, and `no_files` needs a directory; pull with "
                        "`only` '**' instead",
                        call->shown);
    }
    bool matches = update->only[0] == '\0' || msy_wc_selects_none(update->only);
    for (uint32_t i = 0; i < update->target.count && !matches; i++) {
        struct msy_wc_entry entry;
        msy_wc_listing_at(&update->target, i, &entry);
        matches = msy_wc_is_selected(update->only, entry.path) &&
                  strcmp(entry.path, MSY_WC_IGNORE_FILE) != 0;
    }
    return matches ? MESHSYNC_OK
                   : msy_fail(call->error, MESHSYNC_E_NOT_FOUND,
                              "%s selects no file of version %s; patterns start inside '%s', and "
                              "`only` '**' selects all",
                              call->options.only_count > 0 ? "`only`" : "the remembered `only`",
                              update->version.ref.name, call->shown);
}

static meshsync_status update_read_target(struct msy_wc_update *update,
                                          const struct msy_wc_goal *goal)
{
    struct msy_wc_call *call = update->call;
    char shown[MSY_WC_SHOWN_BYTES];
    bool is_exact = false;
    if (update->summarized != NULL) {
        update->version = update->summarized->version;
        update->target = update->summarized->files;
        update->summarized->files = (struct msy_wc_listing){.count = 0};
        return update_check_selection(update);
    }
    meshsync_status status = update_is_live(update) ? update_read_tag(update, goal, &is_exact)
                                                    : update_read_version(update, goal, &is_exact);
    if (status == MESHSYNC_E_NOT_FOUND && msy_wc_storage_fail(call) != MESHSYNC_OK) {
        return call->error->status;
    }
    if (status == MESHSYNC_E_NOT_FOUND && strcmp(goal->name, call->record.state.base.name) == 0) {
        msy_wc_note(call,
                    "the node has lost the version that the files came from, as after a restore; "
                    "if no other machine has it, record them again by pushing with `force`");
    }
    if (status == MESHSYNC_E_NOT_FOUND && goal->hash != NULL && call->storage.is_read) {
        return msy_fail(
            call->error, status,
            "the pinned version %s of '%s' is not in the storage; push again where it was made",
            msy_wc_show(goal->name, shown), call->shown);
    }
    if (status == MESHSYNC_E_NOT_FOUND && goal->hash != NULL) {
        return msy_fail(call->error, call->has_synced ? status : MESHSYNC_E_TIMEOUT,
                        "the pinned version %s of '%s' is not here, and no other machine %s; share "
                        "the path where it was pushed",
                        msy_wc_show(goal->name, shown), call->shown,
                        call->has_synced ? "offers it" : "has answered");
    }
    status = status == MESHSYNC_OK && !is_exact ? update_excuse(update) : status;
    return status == MESHSYNC_OK ? update_check_selection(update) : status;
}

/* ---- The local side ---- */

/* False if the pin names other data than the record does, as after a Git checkout. */
static bool update_is_same_data(const struct msy_wc_call *call)
{
    return MSY_WC_SAME_DATA(&call->record.state, &call->pin);
}

static meshsync_status update_read_base(struct msy_wc_update *update)
{
    struct msy_wc_call *call = update->call;
    const struct msy_wc_state *state = &call->record.state;
    meshsync_space *pinned = call->space;
    struct msy_wc_tag tag;
    if (update->summarized != NULL) {
        update->is_base_kept = true;
        return msy_wc_listing_load(call, &state->base, &update->base);
    }
    meshsync_status status = msy_wc_find_space(call, state->space, &call->space);
    memcpy(call->collection, state->collection, sizeof call->collection);
    update->is_base_kept =
        state->base.name[0] == '\0' ||
        (call->space != NULL &&
         msy_wc_tag_get(call, state->base.name, MSY_WC_TARGET, &tag) == MESHSYNC_OK);
    call->space = pinned;
    memcpy(call->collection, call->pin.collection, sizeof call->collection);
    if (status != MESHSYNC_OK) {
        return status;
    }
    update->stores_base = update->is_base_kept && update_is_same_data(call) &&
                          !update_is_live(update) && msy_wc_is_keeper(call);
    status = msy_wc_listing_load(call, &state->base, &update->base);
    if (status != MESHSYNC_OK && update->forces && !update->merges) {
        msy_wc_listing_fini(&update->base);
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_OK && update_is_same_data(call)
               ? msy_wc_erased_files(call, update->manifest->collection, state->base.name,
                                     &update->base, &update->erased)
               : status;
}

static meshsync_status update_scan(struct msy_wc_update *update)
{
    struct msy_wc_call *call = update->call;
    const struct msy_wc_place *place = &call->place;
    struct stat found;
    if (fstatat(place->parent_fd, place->name, &found, AT_SYMLINK_NOFOLLOW) == 0 &&
        S_ISLNK(found.st_mode)) {
        /* A job may run in an unpacked repository, which can bring both the link and the record. */
        update->follows_root =
            call->key.node == NULL && fstatat(place->parent_fd, place->name, &found, 0) == 0 &&
            found.st_ino != 0 && found.st_ino == msy_get_be64(call->record.state.link);
        if (!update->follows_root) {
            return msy_fail(call->error, MESHSYNC_E_REFUSED,
                            "'%s' is a symbolic link, and a pull writes nothing outside its path; "
                            "remove the link, or mount the other directory there",
                            call->shown);
        }
    }
    msy_wc_cache_open(&update->cache, &call->record);
    update->scanned = update->cache.clock.st_ctim;
    update->scan.cache = &update->cache;
    update->scan.base = update->base.count > 0 ? &update->base : NULL;
    update->scan.finds_base = true;
    update->scan.follows_no_links = update->forces && !update->merges;
    return msy_wc_scan(call, &update->scan);
}

/* The new base lacks the erased files, so no later push could recognize what a merge keeps. */
static meshsync_status update_refuse_traces(struct msy_wc_update *update)
{
    struct msy_wc_call *call = update->call;
    struct msy_wc_listing traces = {0};
    struct msy_wc_join join = {.listings = {&traces, &update->erased, &update->target}};
    char first[MSY_WC_SHOWN_BYTES] = "", later[MSY_WC_SHOWN_BYTES];
    const meshsync_status status =
        msy_wc_erased_traces(call, &update->scan, &update->scan.files, &update->erased, &traces);
    while (status == MESHSYNC_OK && msy_wc_join_next(&join)) {
        if (join.at[0] != NULL && !msy_wc_entry_equal(join.at[0], join.at[1]) &&
            !msy_wc_entry_equal(join.at[0], join.at[2])) {
            (void)msy_wc_blame(update, join.at[0], MESHSYNC_WORKCOPY_ERASED,
                               first[0] == '\0' ? first : later);
        }
    }
    msy_wc_listing_fini(&traces);
    return first[0] == '\0'
               ? status
               : msy_fail(call->error, MESHSYNC_E_REFUSED,
                          "'%s' in '%s' may come from a file that was erased for all members; "
                          "delete it or move it away, and merge again",
                          first, call->shown);
}

/* The files equal the base after a failed push, but its changes still count as unpushed. */
static meshsync_status update_protect_push(struct msy_wc_update *update,
                                           const struct msy_wc_goal *goal)
{
    struct msy_wc_call *call = update->call;
    const struct msy_wc_ref *base = &call->record.state.base;
    const char *ours = base->name;
    char ancestor[MSY_WC_ID_BYTES] = "";
    const bool is_same_data = update_is_same_data(call);
    if (!msy_wc_has_unfinished_push(call) || update->scan.files.count == 0 ||
        memcmp(base->hash, update->version.ref.hash, sizeof base->hash) == 0 ||
        (update->merges ? is_same_data && !update->carries : update->forces)) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        is_same_data ? msy_wc_ancestor(call, &ours, 1, update->version.ref.name, ancestor)
                     : MESHSYNC_OK;
    return status != MESHSYNC_OK || strcmp(ancestor, ours) == 0
               ? status
               : msy_fail(call->error, MESHSYNC_E_CONFLICT,
                          "'%s' has changes whose push has not finished; repeat the push, %sor "
                          "discard them with `force`",
                          call->shown,
                          is_same_data && !msy_wc_has_flag(call, MESHSYNC_WORKCOPY_MERGE) &&
                                  goal->conflict == NULL
                              ? "keep them with `merge`, "
                              : "");
}

/* ---- Merging ---- */

static size_t update_count_merged(const struct msy_wc_state *state)
{
    size_t count = 0;
    while (count < MSY_WC_MERGED_MAX && state->merged[count][0] != '\0') {
        count++;
    }
    return count;
}

static meshsync_status update_read_side(struct msy_wc_update *update, const char *id,
                                        struct msy_wc_listing *listing)
{
    struct msy_wc_call *call = update->call;
    bool is_exact = false;
    const meshsync_status status = msy_wc_version_get(call, id, &update->other);
    if (status == MESHSYNC_OK && update->other.is_pruned) {
        return msy_fail(call->error, MESHSYNC_E_FORGOTTEN,
                        "cannot merge '%s' without the pruned version %s; copy your changes "
                        "elsewhere, and pull with `force` instead",
                        call->shown, id);
    }
    msy_wc_listing_fini(listing);
    return status == MESHSYNC_OK ? msy_wc_version_files(call, &update->other, listing, &is_exact)
                                 : status;
}

/* Along one line of versions, a merge carries the unpushed changes over. Between two lines, it
 * also keeps what the base has changed since their common ancestor. */
static meshsync_status update_find_ancestor(struct msy_wc_update *update,
                                            const struct msy_wc_goal *goal)
{
    struct msy_wc_call *call = update->call;
    const struct msy_wc_state *state = &call->record.state;
    const char *ours[1 + MSY_WC_MERGED_MAX] = {state->base.name},
                         *theirs = update->version.ref.name;
    const size_t count = update_count_merged(state);
    char ancestor[MSY_WC_ID_BYTES] = "";
    if (update->carries || update_is_live(update) || !update_is_same_data(call) ||
        msy_wc_version_get(call, ours[0], &update->other) == MESHSYNC_E_NOT_FOUND) {
        return MESHSYNC_OK;
    }
    bool joins = goal->joins || msy_wc_has_unfinished_push(call);
    for (size_t i = 0; i < count; i++) {
        ours[1 + i] = state->merged[i];
        joins = joins || strcmp(state->merged[i], theirs) == 0;
    }
    meshsync_status status = msy_wc_ancestor(call, ours, 1 + count, theirs, ancestor);
    if (status != MESHSYNC_OK || strcmp(ancestor, ours[0]) == 0 ||
        (strcmp(ancestor, theirs) == 0 && !joins)) {
        return status;
    }
    const bool is_emptied = update->scan.files.count == 0 && !msy_wc_selects_none(state->only);
    if (count == MSY_WC_MERGED_MAX || (is_emptied && !update->resumes)) {
        return msy_fail(
            call->error, MESHSYNC_E_STATE, "cannot merge into '%s'; first %s", call->shown,
            count == MSY_WC_MERGED_MAX ? "push the earlier merges with `detach`"
                                       : "restore its files by pulling without `merge`");
    }
    update->has_ancestor = true;
    status = ancestor[0] != '\0' ? update_read_side(update, ancestor, &update->ancestor) : status;
    /* Files of the base may have to be fetched, for which its saved listing is not enough. */
    return status == MESHSYNC_OK &&
                   (state->only[0] != '\0' || update->is_disturbed || update->was_removed)
               ? update_read_side(update, ours[0], &update->base)
               : status;
}

static meshsync_status update_prepare_merge(struct msy_wc_update *update,
                                            const struct msy_wc_goal *goal)
{
    struct msy_wc_call *call = update->call;
    struct msy_wc_state *state = &call->record.state;
    if (update->resumes && strcmp(state->pulling.name, update->version.ref.name) != 0) {
        return msy_fail(call->error, MESHSYNC_E_STATE,
                        "a pull of '%s' was interrupted; finish it first, with `at` %s `merge`",
                        call->shown, state->pulling.name);
    }
    return state->base.name[0] != '\0' ? update_find_ancestor(update, goal) : MESHSYNC_OK;
}

/* In Git, a plain pull keeps the edits. That needs a base, which says what is an edit, and files
 * that an interrupted pull has not taken from a third version. A job with a read key can push no
 * edit, and nobody reads its notes, so it gets exactly the pinned files or an error. */
static void update_follow_git(struct msy_wc_update *update, const struct msy_wc_goal *goal)
{
    const struct msy_wc_call *call = update->call;
    const struct msy_wc_state *state = &call->record.state;
    if (!call->place.is_in_git || !goal->carries) {
        return;
    }
    if (update->merges) {
        update->carries = goal->conflict != NULL || !msy_wc_has_unfinished_push(call);
    } else {
        update->merges =
            !update->forces && !update->is_disturbed && call->key.node == NULL &&
            state->base.name[0] != '\0' &&
            (!update->resumes ||
             (strcmp(state->pulling.name, update->version.ref.name) == 0 &&
              memcmp(state->pulling.hash, update->version.ref.hash, MESHSYNC_DIGEST_BYTES) == 0));
    }
}

/* Replaces the target, which is our side of the pin's conflict, with the merge of both sides. That
 * keeps our name, unless it equals their version. */
static meshsync_status update_merge_conflict(struct msy_wc_update *update,
                                             const struct msy_wc_goal *goal)
{
    struct msy_wc_call *call = update->call;
    const struct msy_wc_conflict *conflict = goal->conflict;
    struct msy_wc_goal other = *goal;
    struct msy_wc_listing base = {.count = 0}, ours = update->target, merged = {.count = 0};
    const struct msy_wc_merge merge = {&base, &ours, &update->target, &update->base,
                                       msy_wc_conflict_is_merged(call, conflict) ? MSY_WC_TAKE_HELD
                                       : update->merges && update->forces        ? MSY_WC_TAKE_OTHER
                                                                                 : MSY_WC_REFUSE};
    uint8_t hash[MESHSYNC_DIGEST_BYTES];
    update->target = (struct msy_wc_listing){.count = 0};
    other.name = conflict->theirs.version.name;
    other.hash = conflict->theirs.version.hash;
    meshsync_status status = update_read_target(update, &other);
    status = status == MESHSYNC_OK ? msy_wc_conflict_base(call, &conflict->base, &base) : status;
    status = status == MESHSYNC_OK ? msy_wc_merge_listings(call, &merge, &merged) : status;
    msy_wc_listing_fini(&base);
    msy_wc_listing_fini(&ours);
    msy_wc_listing_fini(&update->target);
    update->target = merged;
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_wc_listing_hash(&merged, hash);
    if (memcmp(hash, other.hash, sizeof hash) != 0) {
        update->is_unpushed = memcmp(hash, goal->hash, sizeof hash) != 0;
        status = msy_wc_version_get(call, goal->name, &update->version);
        memcpy(update->version.ref.hash, hash, sizeof hash);
    }
    return status;
}

/* A cherry-pick or revert takes only some changes of their side, which is then no parent. */
static meshsync_status update_record_conflict(struct msy_wc_update *update,
                                              const struct msy_wc_conflict *conflict)
{
    struct msy_wc_call *call = update->call;
    const char *ours = conflict->ours.version.name, *theirs = conflict->theirs.version.name;
    char ancestor[MSY_WC_ID_BYTES];
    const meshsync_status status = msy_wc_ancestor(call, &ours, 1, theirs, ancestor);
    if (conflict->base.other[0] != '\0' || strcmp(ancestor, conflict->base.version.name) == 0) {
        memcpy(call->record.state.merged[0], theirs, MSY_WC_NAME_BYTES);
    }
    return status == MESHSYNC_OK
               ? msy_wc_conflict_remember(call, conflict, update->version.ref.hash)
               : status;
}

/* ---- Applying ---- */

static meshsync_status update_record_target(struct msy_wc_update *update)
{
    struct msy_wc_call *call = update->call;
    struct msy_wc_state *state = &call->record.state;
    struct msy_wc_sides sides;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < update->steps_count; i++) {
        msy_wc_step_get(update, i, &sides);
        if (sides.local != NULL && strcmp(msy_file_name(sides.path), MSY_WC_IGNORE_FILE) == 0) {
            status = msy_wc_withhold(call, &update->scan);
            break;
        }
    }
    if (!update->merges &&
        (update->scan.files.count == 0 || (update->resumes && call->place.is_in_git))) {
        /* A later merge must not take missing files, or those of a third version, for edits. */
        state->base = (struct msy_wc_ref){.name = ""};
    }
    if (state->base.name[0] == '\0') {
        MSY_WC_COPY_DATA(state, &call->pin);
        (void)snprintf(state->only, sizeof state->only, "%s", update->only);
        msy_git_hide_path(call->place.parent, call->place.name, false);
    }
    state->pulling = update->version.ref;
    return status == MESHSYNC_OK ? msy_wc_record_save(&call->record, call->error) : status;
}

static meshsync_status update_record_base(struct msy_wc_update *update,
                                          const struct msy_wc_goal *goal)
{
    struct msy_wc_call *call = update->call;
    struct msy_wc_state *state = &call->record.state;
    const bool is_new =
        strcmp(state->base.name, update->version.ref.name) != 0 ||
        memcmp(state->base.hash, update->version.ref.hash, sizeof state->base.hash) != 0;
    size_t at = 0;
    while (at < update_count_merged(state) &&
           strcmp(state->merged[at], update->version.ref.name) != 0) {
        at++;
    }
    if (update->has_ancestor && at < MSY_WC_MERGED_MAX) {
        memcpy(state->merged[at], state->base.name, sizeof state->base.name);
    } else if (!update_is_same_data(call) || (call->place.is_in_git && update->carries && is_new) ||
               (!update->merges && (is_new || update->forces || state->pulling.name[0] != '\0'))) {
        memset(state->merged, 0, sizeof state->merged);
    }
    if (!update->is_unpushed) {
        msy_wc_conflict_discard(call);
    } else if (update_record_conflict(update, goal->conflict) != MESHSYNC_OK) {
        return call->error->status;
    }
    MSY_WC_COPY_DATA(state, &call->pin);
    (void)snprintf(state->only, sizeof state->only, "%s", update->only);
    state->base = update->version.ref;
    state->pulling = (struct msy_wc_ref){.name = ""};
    /* `pushing` stays only if it names the new base, which then still awaits its delivery.
     * Otherwise the next push would adopt it as the base, and forget this pull. */
    if (strcmp(state->pushing.name, state->base.name) != 0 || state->merged[0][0] != '\0' ||
        update->is_unpushed) {
        state->pushing = state->pulling;
    }
    return msy_wc_record_save(&call->record, call->error);
}

/* Creates the directory for --no-files, where no step does so. */
static meshsync_status update_make_root(struct msy_wc_call *call)
{
    return mkdirat(call->place.parent_fd, call->place.name, 0777) == 0 || errno == EEXIST
               ? MESHSYNC_OK
               : msy_fs_fail(call->shown, errno, "creating it", call->error);
}

static meshsync_status update_apply(struct msy_wc_update *update, const struct msy_wc_goal *goal)
{
    struct msy_wc_call *call = update->call;
    struct msy_wc_state *state = &call->record.state;
    const struct msy_wc_ref *ref = &update->version.ref;
    const bool has_steps = update->steps_count > 0;
    meshsync_status status = MESHSYNC_OK;
    if (call->directory[0] != '\0') {
        memcpy(state->node, call->directory, sizeof state->node);
    }
    if (has_steps) {
        /* The steps remove the files outside the selection, which this file lists. */
        (void)unlinkat(call->record.dir_fd, MSY_WC_OWN_NAME, 0);
        status = msy_wc_check_steps(update);
        status = status == MESHSYNC_OK ? msy_wc_stage(update) : status;
        status = status == MESHSYNC_OK ? msy_wc_check_steps(update) : status;
        status = status == MESHSYNC_OK ? update_record_target(update) : status;
        status = status == MESHSYNC_OK ? msy_wc_install(update) : status;
    }
    if (status == MESHSYNC_OK && msy_wc_selects_none(update->only)) {
        status = update_make_root(call);
    }
    /* The listing is saved only now. It may replace that of the base, which a repeated pull would
     * need in order to recognize the erased files that are still on disk. */
    if (status == MESHSYNC_OK && (has_steps || update->erased.count > 0 ||
                                  memcmp(state->base.hash, ref->hash, sizeof ref->hash) != 0)) {
        status = msy_wc_listing_save(
            call, update->named.count > 0 ? &update->named : &update->target, ref->hash);
    }
    /* The markers stay until a push, so that Git cannot commit one side as the merge. */
    if (status == MESHSYNC_OK && goal->is_last && !update->is_unpushed) {
        call->pin.version = *ref;
        status = msy_wc_pin_write(&call->record, &call->pin, call->error);
        call->pin_error.status = status == MESHSYNC_OK ? status : call->pin_error.status;
    }
    status = status == MESHSYNC_OK ? update_record_base(update, goal) : status;
    if (status == MESHSYNC_OK) {
        (void)msy_fs_remove_tree(call->record.dir_fd, MSY_WC_STAGED); /* The next pull retries. */
        msy_wc_listing_sweep(call);
        msy_wc_visits_forget(call);
    }
    return status;
}

static void update_report(struct msy_wc_update *update, const struct msy_wc_heads *heads)
{
    struct msy_wc_call *call = update->call;
    (void)msy_wc_report_version(call, &update->version, heads);
    if (update->lacks_erased) {
        msy_wc_note(call, "'%s' lacks the erased files of this version", call->shown);
    }
    if (update->restored > 0 && update->scan.files.count > 0) {
        msy_wc_note(call, "restored %" PRIu64 " deleted file%s", update->restored,
                    update->restored > 1 ? "s" : "");
    }
    if (msy_wc_selects_none(update->only)) {
        msy_wc_note(call,
                    "no files of '%s' are downloaded, and a push adds those that you put there; "
                    "pull with `only` '**' to get all of them",
                    call->shown);
    } else if (update->deselected > 0 ||
               (update->only[0] != '\0' && call->options.only_count == 0)) {
        msy_wc_note(call, "'%s' has only the selected files; `only` '**' gets all of them",
                    call->shown);
    }
    if (update->own > 0 && update->carries && !update->is_unpushed) {
        msy_wc_note(call, "kept %" PRIu64 " local change%s of '%s'; `force` discards local changes",
                    update->own, update->own > 1 ? "s" : "", call->shown);
    } else if (update->own > 0 || update->is_unpushed || call->record.state.merged[0][0] != '\0') {
        msy_wc_note(call, "'%s' now has merged changes that the pin lacks; push to record them",
                    call->shown);
    }
}

static meshsync_status update_fetch(struct msy_wc_update *update, const struct msy_wc_goal *goal)
{
    struct msy_wc_call *call = update->call;
    meshsync_status status = update_unname(call, &update->target, &update->named);
    status = status == MESHSYNC_OK ? update_unname(call, &update->base, NULL) : status;
    status = status == MESHSYNC_OK ? update_unname(call, &update->scan.files, NULL) : status;
    status = status == MESHSYNC_OK ? msy_wc_fetch(update) : status;
    msy_wc_cache_save(&update->cache);
    if (status == MESHSYNC_OK) {
        (void)msy_wc_report_version(call, &update->version, goal->heads);
    }
    return status;
}

static meshsync_status update_read_visits(struct msy_wc_update *update)
{
    struct msy_wc_call *call = update->call;
    update->was_removed = msy_wc_visits_took_files(call);
    const meshsync_status status = msy_wc_visits_check(call, &update->is_disturbed);
    return status == MESHSYNC_OK && update->was_removed
               ? msy_wc_listing_read_file(call, MSY_WC_DELETED_NAME, &update->deleted)
               : status;
}

/* Notes the removal first, so that no missing file is ever taken for a deleted one. */
static meshsync_status update_remove(struct msy_wc_update *update)
{
    struct msy_wc_call *call = update->call;
    update->merges = false;
    update->forces = update->removal->forces;
    update->version.ref = call->record.state.pulling;
    update->was_removed = msy_wc_visits_took_files(call);
    meshsync_status status = msy_wc_reuse_open(update);
    status = status == MESHSYNC_OK ? update_read_base(update) : status;
    status = status == MESHSYNC_OK ? update_scan(update) : status;
    status = status == MESHSYNC_OK ? update_unname(call, &update->base, NULL) : status;
    status = status == MESHSYNC_OK ? update_unname(call, &update->erased, NULL) : status;
    status = status == MESHSYNC_OK ? update_unname(call, &update->scan.files, NULL) : status;
    status = status == MESHSYNC_OK ? msy_wc_plan(update) : status;
    if (status != MESHSYNC_OK || update->steps_count == 0) {
        return status;
    }
    status = msy_wc_check_steps(update);
    if (status == MESHSYNC_OK && !update->was_removed) {
        status = msy_wc_listing_finish(call, &update->deleted);
        status = status == MESHSYNC_OK
                     ? msy_wc_listing_write_file(call, MSY_WC_DELETED_NAME, &update->deleted)
                     : status;
    }
    status = status == MESHSYNC_OK ? msy_wc_stage(update) : status;
    status = status == MESHSYNC_OK ? msy_wc_install(update) : status;
    (void)unlinkat(call->place.parent_fd, call->place.name, AT_REMOVEDIR); /* If it is empty. */
    return status;
}

static meshsync_status update_run(struct msy_wc_update *update, const struct msy_wc_goal *goal)
{
    struct msy_wc_listing *listings[] = {&update->target, &update->base, &update->ancestor,
                                         &update->erased, &update->scan.files};
    meshsync_status status = msy_wc_reuse_open(update);
    status = status == MESHSYNC_OK ? update_read_target(update, goal) : status;
    status = status == MESHSYNC_OK ? update_read_base(update) : status;
    if (status == MESHSYNC_OK && goal->conflict != NULL) {
        status = update_merge_conflict(update, goal);
    }
    status = status == MESHSYNC_OK ? update_read_visits(update) : status;
    update_follow_git(update, goal);
    status = status == MESHSYNC_OK ? update_scan(update) : status;
    if (status == MESHSYNC_OK && msy_wc_has_flag(update->call, MESHSYNC_WORKCOPY_FETCH)) {
        return update_fetch(update, goal);
    }
    status = status == MESHSYNC_OK ? update_protect_push(update, goal) : status;
    status = status == MESHSYNC_OK && update->merges ? update_refuse_traces(update) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = update->merges ? update_prepare_merge(update, goal) : status;
    update->merges = update->merges && (update->scan.files.count > 0 || update->has_ancestor ||
                                        (update->deleted.count > 0 && !update->is_disturbed));
    for (size_t i = 0; status == MESHSYNC_OK && i < sizeof listings / sizeof listings[0]; i++) {
        status = update_unname(update->call, listings[i], i == 0 ? &update->named : NULL);
    }
    status = status == MESHSYNC_OK ? msy_wc_plan(update) : status;
    if (status == MESHSYNC_E_CONFLICT && update->is_disturbed && !update->merges) {
        msy_wc_note(update->call, "these files may be those of another commit, which Git or DVC "
                                  "has checked out since the last pull");
    }
    status = status == MESHSYNC_OK ? update_apply(update, goal) : status;
    msy_wc_cache_save(&update->cache);
    if (status == MESHSYNC_OK && goal->is_last) {
        update_report(update, goal->heads);
        msy_wc_reuse_finish(update);
    }
    return status;
}

meshsync_status msy_wc_update(struct msy_wc_call *call, const struct msy_wc_goal *goal)
{
    MSY_ASSERT(call->record.lock_fd >= 0);
    struct msy_wc_update *update = msy_new(call->alloc, sizeof *update);
    if (update == NULL) {
        return msy_wc_no_memory(call);
    }
    update->call = call;
    update->manifest = goal->manifest;
    update->summarized = goal->summarized;
    update->only = goal->only;
    update->merges = msy_wc_has_flag(call, MESHSYNC_WORKCOPY_MERGE);
    update->forces = msy_wc_has_flag(call, MESHSYNC_WORKCOPY_FORCE);
    update->carries = goal->carries;
    update->resumes = call->record.state.pulling.name[0] != '\0';
    update->staged_fd = -1;
    update->removal = goal->removal;
    const meshsync_status status =
        goal->removal != NULL ? update_remove(update) : update_run(update, goal);
    msy_fs_close(update->staged_fd);
    msy_wc_reuse_close(update);
    msy_wc_plan_fini(update);
    msy_wc_scan_fini(&update->scan);
    msy_wc_cache_close(&update->cache);
    msy_wc_listing_fini(&update->target);
    msy_wc_listing_fini(&update->named);
    msy_wc_listing_fini(&update->base);
    msy_wc_listing_fini(&update->ancestor);
    msy_wc_listing_fini(&update->erased);
    msy_wc_listing_fini(&update->deleted);
    msy_free(call->alloc, update, sizeof *update);
    return status;
}
