/* SPDX-License-Identifier: Apache-2.0 */
/* meshsync_workcopy_pull(): chooses the versions to get or merge, for one pin or for all. */
#include "workcopy/pull.h"

#include <stdio.h>

#include "system/clock.h"
#include "workcopy/all_pins.h"
#include "workcopy/git_name.h"
#include "workcopy/project.h"
#include "workcopy/remote.h"
#include "workcopy/session.h"
#include "workcopy/storage.h"
#include "workcopy/summary.h"
#include "workcopy/update.h"

enum { PULL_RETRY_MS = 50 };

struct pull {
    struct msy_wc_call *call;
    struct msy_wc_goal goal;
    struct msy_wc_heads heads;
    struct msy_wc_conflict conflict;
    char only[MSY_WC_ONLY_BYTES_MAX];
    char sides[MSY_WC_HEADS_MAX][MSY_WC_NAME_BYTES]; /* The versions to merge. */
    uint32_t sides_count;
};

/* True if the pinned version may still arrive. A missing base does not count: the node once had it,
 * so it was lost, and waiting would not help. */
static bool pull_lacks_pinned(struct msy_wc_call *call)
{
    struct msy_wc_version *version = msy_new(call->alloc, sizeof *version);
    const char *id = call->pin.version.name;
    const bool lacks = version != NULL && msy_wc_is_id(msy_key_name(id)) &&
                       strcmp(id, call->record.state.base.name) != 0 &&
                       msy_wc_version_get(call, id, version) == MESHSYNC_E_NOT_FOUND;
    msy_free(call->alloc, version, sizeof *version);
    return lacks;
}

/* A job may start before the sharer listens, and a clone may have to await its admission. */
static meshsync_status pull_await(struct msy_wc_call *call, struct msy_wc_manifest *manifest)
{
    const uint64_t until_ms = msy_clock_mono_ms() + call->options.timeout_ms;
    const bool is_pinned = call->options.at == NULL && call->pin_error.status == MESHSYNC_OK;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        status = msy_wc_sync(call);
        status = status == MESHSYNC_OK ? msy_wc_manifest_read(call, manifest) : status;
        const bool lacks =
            status == MESHSYNC_E_NOT_FOUND ||
            (status == MESHSYNC_OK && is_pinned && !call->has_synced && pull_lacks_pinned(call));
        if (!lacks || !call->is_online || msy_clock_mono_ms() >= until_ms) {
            break;
        }
        status = msy_wc_pause(call, PULL_RETRY_MS);
    }
    return status;
}

meshsync_status msy_wc_pull_begin(struct msy_wc_call *call, struct msy_wc_manifest *manifest)
{
    const meshsync_status status = pull_await(call, manifest);
    if (status == MESHSYNC_E_NOT_FOUND && msy_wc_storage_fail(call) != MESHSYNC_OK) {
        return call->error->status;
    }
    if (status == MESHSYNC_E_NOT_FOUND && !call->has_synced) {
        return msy_fail(
            call->error, MESHSYNC_E_TIMEOUT,
            "cannot reach the sharer%s%.60s; check that the path is being shared and that "
            "no firewall blocks it, or give another address with `peers`",
            call->pin.addresses_count > 0 ? " at " : "", call->pin.addresses[0]);
    }
    if (status == MESHSYNC_OK && strcmp(manifest->format, MSY_WC_FORMAT) != 0 &&
        strcmp(manifest->format, "folder") != 0 && strcmp(manifest->format, "file") != 0) {
        return msy_fail(call->error, MESHSYNC_E_UNSUPPORTED,
                        "this share is no directory or file; clone it without naming a version");
    }
    return status == MESHSYNC_OK ? msy_wc_storage_announce(call) : status;
}

/* Adds a version unless the path has it. An interrupted merge comes first. */
static void pull_add_side(struct pull *pull, const char *id)
{
    const struct msy_wc_state *state = &pull->call->record.state;
    bool has = id[0] == '\0' || strcmp(state->base.name, id) == 0;
    for (size_t i = 0; i < MSY_WC_MERGED_MAX; i++) {
        has = has || strcmp(state->merged[i], id) == 0;
    }
    if (!has) {
        const uint32_t at = strcmp(state->pulling.name, id) == 0 ? 0 : pull->sides_count;
        memmove(pull->sides[pull->sides_count++], pull->sides[at], MSY_WC_NAME_BYTES);
        (void)snprintf(pull->sides[at], MSY_WC_NAME_BYTES, "%s", id);
    }
}

static meshsync_status pull_merge_sides(struct pull *pull)
{
    meshsync_status status = MESHSYNC_OK;
    if (pull->sides_count == 0) {
        memcpy(pull->sides[pull->sides_count++], pull->call->record.state.base.name,
               MSY_WC_NAME_BYTES);
    }
    pull->goal.joins = true;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < pull->sides_count; i++) {
        pull->goal.name = pull->sides[i];
        pull->goal.is_last = i + 1 == pull->sides_count;
        status = msy_wc_update(pull->call, &pull->goal);
    }
    return status;
}

/* Outside Git, only the markers are known. Merges their two versions since the common ancestor,
 * and nothing of a third version in the path. */
static meshsync_status pull_merge_markers(struct pull *pull)
{
    struct msy_wc_call *call = pull->call;
    const char *base = call->record.state.base.name, *ours = call->pin.version.name;
    meshsync_status status = MESHSYNC_OK;
    if (!msy_wc_has_flag(call, MESHSYNC_WORKCOPY_MERGE)) {
        return msy_fail(call->error, MESHSYNC_E_CONFLICT,
                        "the pin '%s.mesh' has a Git conflict; keep one side, or combine both by "
                        "pulling with `merge`, and then push",
                        call->shown);
    }
    if (strcmp(base, call->pin.other) != 0 && strcmp(base, ours) != 0) {
        struct msy_wc_goal start = pull->goal;
        start.name = ours;
        start.carries = true;
        status = msy_wc_update(call, &start);
    }
    pull_add_side(pull, ours);
    pull_add_side(pull, call->pin.other);
    return status == MESHSYNC_OK ? pull_merge_sides(pull) : status;
}

/* The tags of a live share have no listings that could be merged into a version. */
static meshsync_status pull_resolve_pin(struct pull *pull)
{
    struct msy_wc_call *call = pull->call;
    if (!call->place.is_in_git || strcmp(pull->goal.manifest->format, MSY_WC_FORMAT) != 0) {
        return pull_merge_markers(pull);
    }
    pull->goal.name = call->pin.version.name;
    pull->goal.carries = pull->goal.is_last = true;
    meshsync_status status = MESHSYNC_OK;
    /* Otherwise only the addresses or the storage are in conflict. */
    if (call->pin.other[0] != '\0') {
        status = msy_wc_conflict_read(call, &pull->conflict);
        pull->goal.conflict = &pull->conflict;
        pull->goal.hash = pull->conflict.ours.version.hash;
    }
    return status == MESHSYNC_OK ? msy_wc_update(call, &pull->goal) : status;
}

/* Refuses "main" while there are several heads. A new clone has nothing to merge into, so its
 * message suggests choosing one head. */
static meshsync_status pull_refuse_heads(struct msy_wc_call *call, const struct msy_wc_heads *heads)
{
    const meshsync_status status = msy_wc_refuse_heads(call, heads);
    return call->record.exists || call->pin_error.status != MESHSYNC_E_NOT_FOUND
               ? status
               : msy_fail(call->error, status,
                          "'%s' has several latest versions that nobody has merged yet; choose "
                          "one, with `at` %s or `at` %s",
                          call->shown, heads->ids[0], heads->ids[1]);
}

/* An alias such as "main" may have moved, and an unknown name may be a new tag. */
static meshsync_status pull_check_latest(struct msy_wc_call *call, const char *at)
{
    static const uint8_t alias[MESHSYNC_DIGEST_BYTES] = {0};
    struct msy_wc_tag tag;
    const meshsync_status status = msy_wc_storage_check_latest(call);
    if (status != MESHSYNC_OK || !msy_wc_may_be_behind(call) ||
        (strcmp(at, MSY_WC_MAIN) != 0 &&
         msy_wc_tag_get(call, at, MSY_WC_EXACT, &tag) == MESHSYNC_OK &&
         memcmp(tag.digest, alias, sizeof alias) != 0)) {
        return status;
    }
    char shown[MSY_WC_SHOWN_BYTES];
    return msy_fail(call->error, MESHSYNC_E_TIMEOUT,
                    "no other machine has answered, so \"%s\" of '%s' may be unknown or outdated "
                    "here; check that the path is being shared, or give an address with `peers`",
                    msy_wc_show(at, shown), call->shown);
}

static meshsync_status pull_choose(struct pull *pull, const char *at)
{
    struct msy_wc_call *call = pull->call;
    const bool is_main = at != NULL && strcmp(at, MSY_WC_MAIN) == 0;
    if (at != NULL && !msy_wc_is_id(msy_key_name(at)) && pull->goal.summarized == NULL &&
        pull_check_latest(call, at) != MESHSYNC_OK) {
        msy_wc_note(
            call, "`offline` looks for \"%.100s\" among the versions that this machine knows", at);
        return call->error->status;
    }
    if (is_main && pull->heads.count > 1) {
        for (uint32_t i = 0; i < pull->heads.count; i++) {
            pull_add_side(pull, pull->heads.ids[i]);
        }
        return msy_wc_has_flag(call, MESHSYNC_WORKCOPY_MERGE)
                   ? pull_merge_sides(pull)
                   : pull_refuse_heads(call, &pull->heads);
    }
    if (at == NULL && call->pin_error.status == MESHSYNC_E_CONFLICT) {
        return pull_resolve_pin(pull);
    }
    pull->goal.name = at != NULL ? at : call->pin.version.name;
    pull->goal.hash = at != NULL ? NULL : call->pin.version.hash;
    pull->goal.joins = is_main || (at != NULL && msy_wc_is_head(&pull->heads, at));
    pull->goal.carries =
        call->place.is_in_git && (at == NULL || !msy_wc_has_flag(call, MESHSYNC_WORKCOPY_MERGE));
    pull->goal.is_last = true;
    return msy_wc_update(call, &pull->goal);
}

static void pull_mention_others(struct pull *pull, const char *at)
{
    struct msy_wc_call *call = pull->call;
    const struct msy_wc_heads *heads = &pull->heads;
    const char *base = call->record.state.base.name;
    char ancestor[MSY_WC_ID_BYTES];
    if (heads->count > 1 && pull->sides_count == 0) {
        msy_wc_note(call, "%s and %s were pushed independently; `at` main `merge` combines them",
                    heads->ids[0], heads->ids[1]);
    } else if (heads->count == 1 && at == NULL && pull->sides_count == 0 &&
               strcmp(heads->main, base) != 0 &&
               (pull->goal.summarized != NULL
                    ? pull->goal.summarized->is_behind
                    : msy_wc_ancestor(call, &base, 1, heads->main, ancestor) != MESHSYNC_OK ||
                          strcmp(ancestor, heads->main) != 0)) {
        msy_wc_note(call, "the newer version %s exists; pull with `at` main to get and pin it",
                    heads->main);
    }
}

static meshsync_status pull_run(struct msy_wc_call *call, const struct msy_wc_manifest *manifest,
                                const char *at, struct msy_wc_summarized *summarized)
{
    struct pull *pull = msy_new(call->alloc, sizeof *pull);
    if (pull == NULL) {
        return msy_wc_no_memory(call);
    }
    pull->call = call;
    if (call->pin_error.status == MESHSYNC_E_NOT_FOUND && summarized != NULL) {
        (void)msy_wc_pin_set_storage(&call->pin, summarized->summary.url);
    } else if (call->pin_error.status == MESHSYNC_E_NOT_FOUND) {
        msy_wc_storage_pin(call);
    }
    pull->goal = (struct msy_wc_goal){
        .manifest = manifest, .heads = &pull->heads, .summarized = summarized, .only = pull->only};
    meshsync_status status = msy_wc_manifest_need_path(call, manifest);
    status = status == MESHSYNC_OK ? msy_wc_refuse_synced(call) : status;
    if (status == MESHSYNC_OK && call->options.only_count > 0) {
        status = msy_wc_only_format(call, pull->only);
    } else if (msy_wc_has_flag(call, MESHSYNC_WORKCOPY_NO_FILES)) {
        memcpy(pull->only, MSY_WC_ONLY_NONE, sizeof MSY_WC_ONLY_NONE);
    } else {
        memcpy(pull->only, call->record.state.only, sizeof pull->only);
    }
    if (summarized != NULL) {
        pull->heads = summarized->summary.heads;
    } else if (status == MESHSYNC_OK && strcmp(manifest->format, MSY_WC_FORMAT) == 0) {
        status = msy_wc_heads_get(call, &pull->heads);
    }
    if (status == MESHSYNC_OK && call->options.at != NULL && summarized == NULL) {
        status = msy_wc_name_translate(call, &at);
    }
    status = status == MESHSYNC_OK ? pull_choose(pull, at) : status;
    if (status == MESHSYNC_OK && !call->place.is_in_git) {
        pull_mention_others(pull, at);
    }
    msy_free(call->alloc, pull, sizeof *pull);
    return status;
}

meshsync_status msy_wc_pull_to(struct msy_wc_call *call, const struct msy_wc_manifest *manifest,
                               const char *at)
{
    return pull_run(call, manifest, at, NULL);
}

/* True if the pull needs to know no more of the history than one version and the base. A peer may
 * know a later meaning of a name than the storage does. */
static bool pull_is_plain(const struct msy_wc_call *call, const char *at)
{
    const struct msy_wc_state *state = &call->record.state;
    return (at != NULL ? !call->key.has_peers || msy_wc_is_id(msy_key_name(at))
                       : call->pin_error.status == MESHSYNC_OK &&
                             msy_wc_is_id(msy_key_name(call->pin.version.name))) &&
           !msy_wc_has_flag(call, MESHSYNC_WORKCOPY_MERGE) && state->pushing.name[0] == '\0' &&
           (state->base.name[0] == '\0' || MSY_WC_SAME_DATA(state, &call->pin)) &&
           (call->options.at == NULL || !msy_wc_name_is_git(call, at));
}

meshsync_status msy_wc_pull_summarized(struct msy_wc_call *call, struct msy_wc_summarized *found,
                                       const char *at)
{
    meshsync_workcopy_report *report = call->report;
    const size_t notes = report->notes_count;
    meshsync_status status =
        pull_is_plain(call, at) ? msy_wc_summarized_read(call, at, found) : MESHSYNC_E_END;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = pull_run(call, &found->manifest, at, found);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_CANCELLED) {
        return status;
    }
    /* Only the log can explain a failure, so the pull is repeated with it, and reported again. */
    report->notes_count = notes;
    report->files_count = 0;
    report->added = report->modified = report->removed = report->bytes = 0;
    msy_wc_phase(call, MESHSYNC_WORKCOPY_CONNECTING);
    return MESHSYNC_E_END;
}

meshsync_status msy_wc_pull_shortcut(struct msy_wc_call *call, const char *url,
                                     msy_wc_summarized_fn use, meshsync_error *error)
{
    struct msy_wc_summarized *found = msy_new(call->alloc, sizeof *found);
    if (found == NULL) {
        return MESHSYNC_E_END;
    }
    call->node = call->key.node;
    call->space = call->key.space;
    meshsync_status status = msy_wc_summarized_open(call, url, found);
    status = status == MESHSYNC_OK ? use(call, found) : status;
    msy_wc_summarized_fini(found);
    msy_free(call->alloc, found, sizeof *found);
    call->node = NULL;
    call->space = NULL;
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        *error = *call->error;
    }
    return status;
}

static meshsync_status pull_use_summary(struct msy_wc_call *call, struct msy_wc_summarized *found)
{
    return msy_wc_pull_summarized(call, found, call->options.at);
}

static meshsync_status pull_shortcut(void *user, const char *url, meshsync_error *error)
{
    struct msy_wc_call *call = user;
    return pull_is_plain(call, call->options.at)
               ? msy_wc_pull_shortcut(call, url, pull_use_summary, error)
               : MESHSYNC_E_END;
}

/* A mistyped path must not get a record. */
static bool pull_is_known(struct msy_wc_call *call, const char *path)
{
    struct msy_wc_place *place = &call->place;
    char record[NAME_MAX + sizeof MSY_WC_WORK_NAME "/"];
    struct stat found;
    const bool is_open = msy_wc_place_open(place, call->alloc, path, NULL) == MESHSYNC_OK;
    (void)snprintf(record, sizeof record, MSY_WC_WORK_NAME "/%s", place->name);
    const bool is_known = !is_open || fstatat(place->parent_fd, record, &found, 0) == 0 ||
                          msy_wc_pin_read(place, &call->pin, call->error) != MESHSYNC_E_NOT_FOUND;
    if (!is_known) {
        (void)msy_wc_refuse_part(place, "pull", call->error);
    }
    msy_wc_place_close(place);
    return is_known;
}

static meshsync_status pull_path(struct msy_wc_call *call, const void *path)
{
    const struct msy_wc_state *state = &call->record.state;
    const char *at = call->options.at;
    struct msy_wc_manifest manifest;
    if (!pull_is_known(call, path)) {
        call->report->path = msy_wc_report_text(call, path);
        return call->error->status;
    }
    meshsync_status status = msy_wc_open_path(call, path, true);
    if (status == MESHSYNC_OK && call->pin_error.status == MESHSYNC_E_NOT_FOUND) {
        if (!call->record.exists || (at == NULL && state->pulling.name[0] == '\0')) {
            *call->error = call->pin_error;
            return MESHSYNC_E_NOT_FOUND;
        }
        call->pin.version = state->pulling; /* An interrupted clone has written no pin yet. */
    }
    call->shortcut = pull_shortcut;
    status =
        status == MESHSYNC_OK ? msy_wc_open_space(call, MSY_WC_WRITES | MSY_WC_USES_KEY) : status;
    if (call->key.took_shortcut) {
        return status;
    }
    status = status == MESHSYNC_OK ? msy_wc_pull_begin(call, &manifest) : status;
    return status == MESHSYNC_OK ? msy_wc_pull_to(call, &manifest, at) : status;
}

const struct msy_wc_command msy_wc_pull_command = {"pull", MSY_WC_PULL_TAKES, pull_path};

meshsync_status meshsync_workcopy_pull(const char *path, const meshsync_workcopy_options *options,
                                       meshsync_workcopy_report **report, meshsync_error *error)
{
    return path != NULL ? msy_wc_run(&msy_wc_pull_command, path, options, report, error)
                        : msy_wc_run_all(&msy_wc_pull_command, false, options, report, error);
}
