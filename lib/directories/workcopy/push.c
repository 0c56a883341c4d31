/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a path may be pushed, and orders the steps so that a repeat completes them. */
#include "workcopy/push.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include <meshsync/storage.h>

#include "api/check_arguments.h"
#include "api/tag_publish.h"
#include "folder/names.h"
#include "folder/secrets.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "node/cold_record.h"
#include "node/node.h"
#include "secure/crypto.h"
#include "workcopy/all_pins.h"
#include "workcopy/key_push.h"
#include "workcopy/manifest.h"
#include "workcopy/merge.h"
#include "workcopy/new_space.h"
#include "workcopy/project.h"
#include "workcopy/project_file.h"
#include "workcopy/recovery_file.h"
#include "workcopy/remote.h"
#include "workcopy/report.h"
#include "workcopy/revive.h"
#include "workcopy/session.h"
#include "workcopy/storage.h"
#include "workcopy/visits.h"

enum { PUSH_RIGHTS = MESHSYNC_ACTION_WRITE | MESHSYNC_ACTION_DELETE | MESHSYNC_ACTION_TAG };

static meshsync_status push_check_options(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    const char *tag = call->options.tag;
    const char *message = call->options.message != NULL ? call->options.message : "";
    if (strlen(message) > MESHSYNC_TAG_NOTE_BYTES_MAX || !msy_utf8_valid(msy_key_name(message))) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "the message must be at most %d bytes of UTF-8",
                        MESHSYNC_TAG_NOTE_BYTES_MAX);
    }
    if (tag != NULL && (strcmp(tag, MSY_WC_MAIN) == 0 ||
                        strncmp(tag, MSY_WC_ID_PREFIX, strlen(MSY_WC_ID_PREFIX)) == 0)) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "a tag cannot be \"%s\" or begin with \"%s\"; choose another name",
                        MSY_WC_MAIN, MSY_WC_ID_PREFIX);
    }
    push->version.is_detached = msy_wc_has_flag(call, MESHSYNC_WORKCOPY_DETACH);
    (void)snprintf(push->version.message, sizeof push->version.message, "%s", message);
    (void)snprintf(push->version.tag, sizeof push->version.tag, "%s", tag != NULL ? tag : "");
    const meshsync_status status = tag != NULL ? msy_tag_check_name(tag, call->error) : MESHSYNC_OK;
    return status == MESHSYNC_OK ? msy_wc_only_format(call, push->edits.only) : status;
}

/* Runs before anything is created, so that a mistyped path leaves no trace. */
static meshsync_status push_check_place(struct msy_wc_call *call, const char *path)
{
    struct msy_wc_place *place = &call->place;
    struct stat about;
    meshsync_status status = msy_wc_place_open(place, call->alloc, path, call->error);
    if (status == MESHSYNC_OK && fstatat(place->parent_fd, place->name, &about, 0) != 0) {
        status = errno == ENOENT
                     ? msy_fail(call->error, MESHSYNC_E_NOT_FOUND,
                                "%s does not exist, so there is nothing to push", place->shown)
                     : msy_fs_fail(place->shown, errno, "reading it", call->error);
    }
    if (status == MESHSYNC_OK && !place->is_in_git &&
        msy_wc_has_flag(call, MESHSYNC_WORKCOPY_DETACH) &&
        msy_wc_has_flag(call, MESHSYNC_WORKCOPY_FORCE)) {
        status = msy_fail(call->error, MESHSYNC_E_INVALID,
                          "`force` replaces main, and `detach` leaves it alone; choose one");
    }
    status = status == MESHSYNC_OK ? msy_wc_refuse_synced(call) : status;
    status = status == MESHSYNC_OK ? msy_wc_refuse_part(place, "push", call->error) : status;
    status = status == MESHSYNC_OK ? msy_wc_refuse_parent(place, call->error) : status;
    status = status == MESHSYNC_OK ? msy_wc_storage_check_target(call) : status;
    if (status == MESHSYNC_OK) {
        bool is_decided = false;
        status = msy_secrets_check_directory(call->alloc, place->parent_fd, place->name, "",
                                             &is_decided, call->error);
    }
    msy_wc_place_close(place);
    place->parent_fd = -1;
    return status;
}

static meshsync_status push_check_space(struct msy_wc_call *call)
{
    struct msy_wc_manifest manifest;
    meshsync_space_info info = {.size = sizeof info};
    meshsync_status status = msy_wc_manifest_read(call, &manifest);
    if (status == MESHSYNC_OK && strcmp(manifest.format, MSY_WC_FORMAT) != 0) {
        return msy_fail(call->error, MESHSYNC_E_STATE,
                        "%s is a copy of a live share, which takes no pushes; push the files under "
                        "another name",
                        call->shown);
    }
    status = status == MESHSYNC_OK ? msy_wc_manifest_need_path(call, &manifest) : status;
    /* A pin or a project's file must not turn another space of the node into a pushed path. */
    if (status == MESHSYNC_OK ||
        (status == MESHSYNC_E_NOT_FOUND && call->pin_error.status == MESHSYNC_E_NOT_FOUND &&
         call->collection[0] == '\0')) {
        status = meshsync_space_get_info(call->space, &info, call->error);
    }
    if (status == MESHSYNC_OK && (info.rights & PUSH_RIGHTS) != PUSH_RIGHTS) {
        return msy_fail(call->error, MESHSYNC_E_REFUSED,
                        "this machine may read %s, but may not push it; ask its owner to grant it "
                        "the role pusher",
                        call->shown);
    }
    return status;
}

/* A cold tier has neither the list of versions nor a key for the recovery key, so its bucket would
 * only seem to outlast this machine. Other members' tiers hold further copies. */
static meshsync_status push_check_tier(struct msy_wc_call *call)
{
    meshsync_storage_info storage = {.size = sizeof storage};
    meshsync_space_info info = {.size = sizeof info};
    meshsync_space *record = NULL;
    meshsync_node *node = NULL;
    meshsync_status status = msy_check_node(call->node, &node, call->error);
    if (status == MESHSYNC_OK) {
        status = msy_spaces_local_by_name(node, MSY_COLD_RECORD, &record, call->error);
    }
    if (status == MESHSYNC_OK && call->space != NULL) {
        status = meshsync_space_get_info(call->space, &info, call->error);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    const bool relies_on_tier =
        call->options.to == NULL &&
        (call->space == NULL ||
         (memcmp(info.founder, node->id, sizeof info.founder) == 0 && msy_wc_is_keeper(call) &&
          meshsync_storage_get(call->space, &storage, NULL) == MESHSYNC_E_NOT_FOUND));
    return !relies_on_tier
               ? MESHSYNC_OK
               : msy_fail(call->error, MESHSYNC_E_REFUSED,
                          "no recovery key could restore %s from this node's cold tier; give it a "
                          "storage with `to` s3://BUCKET/PREFIX, which may be in the same bucket",
                          call->shown);
}

/* Sets *is_new for a new path of a project. Leaves call->space NULL for a new data set. */
static meshsync_status push_open_space(struct msy_wc_call *call, bool *is_new)
{
    const uint32_t access = MSY_WC_WRITES | MSY_WC_PUSHES;
    const struct msy_wc_state *state = &call->record.state;
    const bool has_pin = call->pin_error.status != MESHSYNC_E_NOT_FOUND;
    const bool is_partial = state->only[0] != '\0';
    /* A separate data set stays one on a branch that lacks its pin. */
    meshsync_status status = has_pin || is_partial || call->collection[0] == '\0'
                                 ? msy_wc_open_space(call, access)
                                 : MESHSYNC_E_NOT_FOUND;
    if (status == MESHSYNC_E_NOT_FOUND && (has_pin || is_partial)) {
        if (call->collection[0] == '\0') {
            msy_wc_note(call, "to start a new history of %s instead, delete its pin and push again",
                        call->shown);
        }
        return status;
    }
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    status = msy_wc_push_find_project(call, is_new);
    return status == MESHSYNC_OK && call->collection[0] != '\0'
               ? msy_wc_project_open_space(call, access)
               : status;
}

static meshsync_status push_open(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    const struct msy_wc_state *state = &call->record.state;
    const bool has_pin = call->pin_error.status != MESHSYNC_E_NOT_FOUND;
    if (state->pulling.name[0] != '\0') {
        return msy_fail(call->error, MESHSYNC_E_STATE,
                        "a pull of %s was interrupted; repeat the pull before you push",
                        call->shown);
    }
    /* Other data under a former name must not reach the readers of the renamed path. */
    if (!has_pin && state->base.name[0] != '\0' &&
        msy_wc_refuse_moved(&call->place, &call->pin, call->error) != MESHSYNC_OK) {
        return call->error->status;
    }
    if (has_pin && call->record.exists && !MSY_WC_SAME_DATA(&call->pin, state)) {
        return msy_fail(call->error, MESHSYNC_E_STATE,
                        "the pin of %s names another data set than the one that its files came "
                        "from; pull it, or restore the earlier pin",
                        call->shown);
    }
    meshsync_status status = push_open_space(call, &push->adds_path);
    if (status == MESHSYNC_OK && call->space == NULL) {
        return call->options.storage == NULL
                   ? MESHSYNC_OK
                   : msy_fail(call->error, MESHSYNC_E_INVALID,
                              "%s has no storage yet; give it one with `to`", call->shown);
    }
    status = status == MESHSYNC_OK ? msy_wc_sync(call) : status;
    status = status == MESHSYNC_OK ? push_check_space(call) : status;
    status =
        status == MESHSYNC_OK && push->adds_path ? msy_wc_push_choose_collection(call) : status;
    status = status == MESHSYNC_OK ? msy_wc_job_begin(call) : status;
    status = status == MESHSYNC_OK ? msy_wc_push_check_to(call) : status;
    status = status == MESHSYNC_OK ? push_check_tier(call) : status;
    status = status == MESHSYNC_OK ? msy_wc_storage_attach(call) : status;
    if (status == MESHSYNC_OK && (status = msy_wc_storage_check_latest(call)) != MESHSYNC_OK) {
        msy_wc_note(call, "nothing was pushed; `offline` records a version for a later push");
    }
    return status == MESHSYNC_OK ? msy_wc_revive(call) : status;
}

static meshsync_status push_save_record(struct msy_wc_call *call)
{
    struct msy_wc_state *state = &call->record.state;
    const uint8_t *id = meshsync_space_id(call->space);
    if (id == NULL) {
        return MESHSYNC_E_CANCELLED;
    }
    memcpy(state->space, id, sizeof state->space);
    memcpy(state->collection, call->collection, sizeof state->collection);
    if (call->directory[0] != '\0') {
        memcpy(state->node, call->directory, sizeof state->node);
    }
    return msy_wc_record_save(&call->record, call->error);
}

static meshsync_status push_create(struct msy_wc_call *call)
{
    char name[MSY_WC_NAME_BYTES];
    meshsync_status status = msy_wc_job_refuse_creation(call);
    status =
        status == MESHSYNC_OK ? msy_wc_open_node(call, MSY_WC_WRITES | MSY_WC_CREATES) : status;
    status = status == MESHSYNC_OK ? push_check_tier(call) : status;
    if (status == MESHSYNC_OK) {
        const struct msy_wc_new_space wanted = {
            .path = call->place.path, .stem = name, .push = call};
        msy_wc_space_stem(call->place.name, name);
        status = msy_wc_create_space(call->node, &wanted, &call->space, call->error);
    }
    status = status == MESHSYNC_OK ? push_save_record(call) : status;
    return status == MESHSYNC_OK ? msy_wc_storage_attach(call) : status;
}

static meshsync_status push_advance_base(struct msy_wc_call *call)
{
    struct msy_wc_state *state = &call->record.state;
    state->base = state->pushing;
    memset(state->merged, 0, sizeof state->merged);
    /* An undelivered version ends with a job's node, and must not stay the base of its files. */
    return call->key.writes ? MESHSYNC_OK : push_save_record(call);
}

static meshsync_status push_restock(void *user)
{
    struct msy_wc_push *push = user;
    struct msy_wc_call *call = push->call;
    const size_t notes_count = call->report->notes_count;
    msy_wc_edits_fini(&push->edits);
    msy_wc_listing_fini(&push->files);
    push->trusts_base = false;
    meshsync_status status = msy_wc_listing_load(call, &push->base.ref, &push->edits.base);
    status = status == MESHSYNC_OK ? msy_wc_edits_find(call, &push->edits) : status;
    call->report->notes_count = notes_count;
    return status == MESHSYNC_OK ? msy_wc_push_store(push) : status;
}

static meshsync_status push_deliver(struct msy_wc_push *push, bool is_required)
{
    const struct msy_wc_delivery delivery = {&push->base,       &push->files, is_required,
                                             push->has_backlog, push_restock, push,
                                             &push->others};
    return msy_wc_job_deliver(push, delivery);
}

/* The pin may have changed since the last pull. Adds a note if the push has replaced a pin
 * whose changes the new version lacks. */
static void push_note_unpulled(struct msy_wc_call *call, const char *pinned)
{
    const char *base = call->record.state.base.name;
    char ancestor[MSY_WC_ID_BYTES];
    if (msy_wc_is_id(msy_key_name(pinned)) && strcmp(pinned, base) != 0 &&
        !msy_wc_has_flag(call, MESHSYNC_WORKCOPY_FORCE) &&
        msy_wc_ancestor(call, &base, 1, pinned, ancestor) == MESHSYNC_OK &&
        strcmp(ancestor, pinned) != 0) {
        msy_wc_note(call,
                    "the pin named %s, whose changes are not in this version; to add them, pull "
                    "with `at` %s `merge`, and push again",
                    pinned, pinned);
    }
}

/* Delivers the base, and pins it. */
static meshsync_status push_finish(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    struct msy_wc_state *state = &call->record.state;
    const struct msy_wc_ref pinned = call->pin.version;
    const bool is_keeper = msy_wc_is_keeper(call);
    MSY_ASSERT(state->base.name[0] != '\0' && strcmp(state->base.name, push->base.ref.name) == 0);
    MSY_ASSERT(state->pushing.name[0] == '\0' ||
               strcmp(state->pushing.name, state->base.name) == 0);
    /* A push that ended before creating its version has overwritten `pushing`, which may have
     * named the undelivered base. */
    const bool is_pending = state->pushing.name[0] != '\0' ||
                            (push->resumes && strcmp(pinned.name, state->base.name) != 0);
    meshsync_status status = push_deliver(
        push, is_pending && !is_keeper && !msy_wc_has_flag(call, MESHSYNC_WORKCOPY_OFFLINE));
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (is_keeper && strcmp(pinned.name, state->base.name) != 0) {
        msy_wc_pin_own_addresses(call);
    }
    if (call->options.to != NULL || strcmp(pinned.name, state->base.name) != 0) {
        msy_wc_storage_pin(call);
    }
    MSY_WC_COPY_DATA(&call->pin, state);
    call->pin.version = state->base;
    status = msy_wc_pin_write(&call->record, &call->pin, call->error);
    if (status != MESHSYNC_OK) {
        call->pin.version = pinned;
        return status;
    }
    if (!call->place.is_in_git) {
        push_note_unpulled(call, pinned.name);
        push_note_unpulled(call, call->pin.other);
    }
    msy_wc_push_note_git(push);
    msy_wc_conflict_discard(call);
    msy_wc_visits_forget(call);
    memset(&state->pushing, 0, sizeof state->pushing);
    status = push_save_record(call);
    msy_wc_listing_sweep(call);
    return status;
}

/* ---- The base ---- */

/* An interrupted push has either made its version, which becomes the base, or nothing. */
static meshsync_status push_find_base(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    struct msy_wc_state *state = &call->record.state;
    push->resumes = state->pushing.name[0] != '\0';
    meshsync_status status = msy_wc_version_get(call, state->pushing.name, &push->base);
    if (status == MESHSYNC_OK) {
        status = push_advance_base(call);
    } else if (msy_wc_is_unusable(status)) {
        memset(&state->pushing, 0, sizeof state->pushing);
        status = msy_wc_version_get(call, state->base.name, &push->base);
    }
    if (msy_wc_is_unusable(status)) {
        push->base = (struct msy_wc_version){.is_pruned = true};
        status = MESHSYNC_OK;
    }
    push->has_backlog = msy_wc_has_backlog(call);
    push->trusts_base = !msy_wc_is_keeper(call);
    return status == MESHSYNC_OK ? msy_wc_heads_get(call, &push->heads) : status;
}

/* Lists the base and the merged versions. */
static size_t push_sources(const struct msy_wc_state *state, const char **ids)
{
    size_t count = 0;
    ids[count++] = state->base.name;
    for (size_t i = 0; i < MSY_WC_MERGED_MAX && state->merged[i][0] != '\0'; i++) {
        ids[count++] = state->merged[i];
    }
    return count;
}

/* Finds out whether the working copy derives from all heads, or from a "main" that was moved. */
static meshsync_status push_is_current(struct msy_wc_push *push, bool *is_current)
{
    const struct msy_wc_heads *heads = &push->heads;
    const char *ours[MSY_WC_MERGED_MAX + 1];
    char ancestor[MSY_WC_ID_BYTES];
    const size_t count = push_sources(&push->call->record.state, ours);
    meshsync_status status = MESHSYNC_OK;
    *is_current = true;
    if (heads->count == 1 && !msy_wc_is_head(heads, heads->main)) {
        *is_current = strcmp(ours[0], heads->main) == 0;
        return status;
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && *is_current && i < heads->count; i++) {
        status = msy_wc_ancestor(push->call, ours, count, heads->ids[i], ancestor);
        *is_current = strcmp(ancestor, heads->ids[i]) == 0;
    }
    return status;
}

static meshsync_status push_check_base(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    const struct msy_wc_state *state = &call->record.state;
    bool is_current = push->follows_git ||
                      msy_wc_has_flag(call, MESHSYNC_WORKCOPY_FORCE | MESHSYNC_WORKCOPY_DETACH);
    const meshsync_status status = is_current ? MESHSYNC_OK : push_is_current(push, &is_current);
    if (status != MESHSYNC_OK || is_current) {
        return status;
    }
    /* The push is refused. An earlier version from here is still delivered, so that any member can
     * merge the two lines. */
    if (state->pushing.name[0] != '\0') {
        (void)push_finish(push);
    } else if (push->has_backlog && !push->base.is_pruned) {
        const size_t notes_count = call->report->notes_count;
        (void)push_deliver(push, false);
        call->report->notes_count = notes_count; /* Its notes would seem to be about this push. */
    }
    if (push->heads.count > 1) {
        return msy_wc_refuse_heads(call, &push->heads);
    }
    msy_wc_report_heads(call, &push->heads, "");
    if (state->base.name[0] != '\0' && push->base.ref.name[0] == '\0') {
        return msy_fail(call->error, MESHSYNC_E_CONFLICT,
                        "%s is based on %s, which this machine lacks, as after a restore or a "
                        "revocation: connect to a member that has it, or push with `force`",
                        call->shown, state->base.name);
    }
    return msy_fail(call->error, MESHSYNC_E_CONFLICT,
                    "%s is not based on the latest version, %s: pull with `at` main `merge` and "
                    "push again, or push with `force` to replace it or `detach` to leave it",
                    call->shown, push->heads.main);
}

static meshsync_status push_check_pin(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    bool is_pulled = !call->place.is_in_git || call->pin_error.status == MESHSYNC_E_NOT_FOUND ||
                     msy_wc_has_flag(call, MESHSYNC_WORKCOPY_FORCE);
    const meshsync_status status =
        is_pulled ? MESHSYNC_OK : msy_wc_push_is_pulled(push, &is_pulled);
    push->lacks_pinned = !is_pulled;
    return status;
}

/* ---- The files ---- */

static meshsync_status push_check_links(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    char first[MSY_WC_SHOWN_BYTES] = "";
    char *target = call->scratch;
    struct msy_wc_entry entry;
    for (uint32_t i = 0; i < push->edits.files.count; i++) {
        msy_wc_listing_at(&push->edits.files, i, &entry);
        if (entry.kind != MSY_CONTENT_SYMLINK || entry.stamp == 0) {
            continue;
        }
        memcpy(target, entry.data.data, entry.data.len);
        target[entry.data.len] = '\0';
        if (!msy_file_link_is_inside(entry.path, target)) {
            msy_wc_report_file(call, &entry, MESHSYNC_WORKCOPY_OUTSIDE);
            (void)(first[0] != '\0' || msy_wc_show(entry.path, first) != NULL);
        }
    }
    return first[0] == '\0'
               ? MESHSYNC_OK
               : msy_fail(call->error, MESHSYNC_E_INVALID,
                          "the link %s leads outside %s; push with `copy_links` to record the "
                          "files behind such links, or list them in " MSY_WC_IGNORE_FILE,
                          first, call->shown);
}

/* A partial copy may lack the ignore file of a subdirectory, which could name a new file. */
static meshsync_status push_check_unpulled_patterns(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    const struct msy_wc_edits *edits = &push->edits;
    char shown[MSY_WC_SHOWN_BYTES];
    struct msy_wc_entry entry;
    for (uint32_t i = 0; call->record.state.only[0] != '\0' && i < edits->files.count; i++) {
        msy_wc_listing_at(&edits->files, i, &entry);
        if (msy_wc_listing_find(&edits->base, entry.path, NULL)) {
            continue;
        }
        for (const char *end = entry.path; (end = strchr(end + 1, '/')) != NULL;) {
            (void)snprintf(call->scratch, sizeof call->scratch, "%.*s/" MSY_WC_IGNORE_FILE,
                           (int)(end - entry.path), entry.path);
            if (msy_wc_listing_find(&edits->files, call->scratch, NULL) &&
                msy_fs_access(edits->scan.root_fd, call->scratch, F_OK) != 0) {
                return msy_fail(call->error, MESHSYNC_E_STATE,
                                "%s was not pulled, and may exclude new files of %s; pull with "
                                "`merge`, and add it to `only`",
                                msy_wc_show(call->scratch, shown), call->shown);
            }
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status push_scan(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    struct msy_wc_edits *edits = &push->edits;
    struct msy_wc_entry entry;
    bool has_files = false, is_disturbed = msy_wc_visits_took_files(call);
    edits->scan.guards_secrets = true;
    if (msy_wc_visits_check(call, &is_disturbed) != MESHSYNC_OK) {
        return call->error->status;
    }
    edits->scan.defers_hashes =
        call->record.state.only[0] == '\0' && !push->lacks_pinned && !is_disturbed;
    edits->scan.follows_no_links = !msy_wc_has_flag(call, MESHSYNC_WORKCOPY_COPY_LINKS);
    meshsync_status status = msy_wc_listing_load(call, &call->record.state.base, &edits->base);
    if (edits->only[0] == '\0' && call->record.state.only[0] == '\0') {
        status = msy_wc_is_unusable(status) ? MESHSYNC_OK : status;
    } else if (edits->base.count == 0 && push->heads.count > 0 && !push->adds_path) {
        return msy_fail(call->error, MESHSYNC_E_STATE,
                        "%s has no base for the files outside `only`; pull with `merge` first",
                        call->shown);
    }
    status = status == MESHSYNC_OK ? msy_wc_edits_find(call, edits) : status;
    status = status == MESHSYNC_OK && push->lacks_pinned ? msy_wc_push_adopt_pin(push) : status;
    status = status == MESHSYNC_OK && is_disturbed ? msy_wc_visits_refuse(call, edits) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* Appending a line to a file that was never pulled must not discard the other lines. */
    if (edits->unseen[0] != '\0' && !msy_wc_has_flag(call, MESHSYNC_WORKCOPY_REPLACE_UNPULLED)) {
        return msy_fail(call->error, MESHSYNC_E_CONFLICT,
                        "%s would replace a file of %s that was not pulled; to edit that one, "
                        "move yours away and pull it with `only`, or else push with "
                        "`replace_unpulled`",
                        edits->unseen, call->shown);
    }
    /* An empty path is refused, because it may be the mount point of a missing disk. */
    const struct msy_wc_listing *found =
        edits->scan.files.count > 0 ? &edits->scan.files : &edits->files;
    for (uint32_t i = 0; !has_files && i < found->count; i++) {
        msy_wc_listing_at(found, i, &entry);
        has_files = entry.kind != MSY_CONTENT_DIRECTORY && entry.stamp != 0;
    }
    has_files = has_files || msy_wc_selects_none(call->record.state.only);
    if (!has_files || edits->files.count == 0) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "%s is empty, or all its files are ignored, so there is nothing to push",
                        call->shown);
    }
    if (edits->base.count > 0 && edits->base.is_file != edits->files.is_file) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "%s was pushed as a %s, and must stay one; push it under another name",
                        call->shown, edits->base.is_file ? "file" : "directory");
    }
    status = push_check_unpulled_patterns(push);
    return status == MESHSYNC_OK ? push_check_links(push) : status;
}

/* ---- The version ---- */

/* Sets *is_free if no version has the requested tag. A tag that exists is an error, unless it names
 * the base and the push creates no new version. */
static meshsync_status push_check_tag(struct msy_wc_push *push, bool is_new, bool *is_free)
{
    struct msy_wc_call *call = push->call;
    struct msy_wc_tag tag;
    const char *name = call->options.tag;
    if (name != NULL && !msy_wc_qualify(call->collection, name, tag.name)) {
        return msy_fail(call->error, MESHSYNC_E_INVALID, "a tag of %s can have at most %zu bytes",
                        call->shown, MESHSYNC_NAME_BYTES_MAX - 1 - strlen(call->collection));
    }
    const meshsync_status status =
        name != NULL ? msy_wc_tag_get(call, name, MSY_WC_EXACT, &tag) : MESHSYNC_OK;
    *is_free = status == MESHSYNC_E_NOT_FOUND;
    if (name == NULL || status != MESHSYNC_OK) {
        return *is_free ? MESHSYNC_OK : status;
    }
    return !is_new && !tag.is_ambiguous && msy_wc_tag_names(&tag, &push->base)
               ? MESHSYNC_OK
               : msy_fail(call->error, MESHSYNC_E_EXISTS,
                          "another version of %s already has the tag \"%s\", and tags never move; "
                          "choose another name",
                          call->shown, name);
}

/* In Git, a replaced head is no parent, but the log still orders it by its depth. */
static meshsync_status push_add_earlier(struct msy_wc_push *push, const char *id, bool is_parent)
{
    struct msy_wc_version *version = &push->version;
    for (uint32_t i = 0; i < version->parents_count; i++) {
        if (strcmp(version->parents[i], id) == 0) {
            return MESHSYNC_OK;
        }
    }
    const meshsync_status status = msy_wc_version_get(push->call, id, &push->parent);
    if (status == MESHSYNC_OK && push->parent.depth < MSY_WC_DEPTH_MAX) {
        if (is_parent) {
            memcpy(version->parents[version->parents_count++], id, MSY_WC_ID_BYTES);
        }
        version->depth =
            push->parent.depth < version->depth ? version->depth : push->parent.depth + 1;
    }
    return msy_wc_is_unusable(status) ? MESHSYNC_OK : status;
}

static meshsync_status push_describe(struct msy_wc_push *push)
{
    const struct msy_entropy entropy = msy_crypto_entropy();
    struct msy_wc_version *version = &push->version;
    const char *parents[MSY_WC_PARENTS_MAX];
    uint8_t unique[MSY_WC_ID_RANDOM_BYTES];
    const size_t sources = push_sources(&push->call->record.state, parents);
    size_t count = sources;
    for (uint32_t i = 0; !version->is_detached && i < push->heads.count; i++) {
        parents[count++] = push->heads.ids[i];
    }
    entropy.fill(entropy.user, unique, sizeof unique);
    memcpy(version->ref.name, MSY_WC_ID_PREFIX, sizeof MSY_WC_ID_PREFIX);
    msy_hex_encode(version->ref.name + strlen(MSY_WC_ID_PREFIX), unique, sizeof unique);
    version->is_file = push->files.is_file;
    version->files = push->files.count;
    version->bytes = push->files.bytes;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; status == MESHSYNC_OK && i < count; i++) {
        status = push_add_earlier(push, parents[i], i < sources || !push->follows_git);
    }
    return status;
}

static meshsync_status push_record(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    const struct msy_wc_ref *ref = &push->version.ref;
    msy_wc_report_changes(call, &push->edits.base, &push->files, "", false);
    meshsync_status status = msy_wc_edits_remember(call, &push->edits);
    msy_wc_edits_fini(&push->edits);
    status = status == MESHSYNC_OK ? push_describe(push) : status;
    status = status == MESHSYNC_OK ? msy_wc_listing_save(call, &push->files, ref->hash) : status;
    status = status == MESHSYNC_OK ? msy_wc_push_record_path(call) : status;
    status = status == MESHSYNC_OK ? msy_wc_push_commit(push) : status;
    if (status == MESHSYNC_OK) {
        const int mark = openat(call->record.dir_fd, MSY_WC_UNDELIVERED_NAME,
                                O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0666);
        const int failure =
            mark >= 0 ? msy_fs_write(mark, msy_bytes(ref->name, MSY_WC_ID_BYTES)) : errno;
        msy_fs_close(mark);
        call->record.state.pushing = *ref;
        status = failure == 0
                     ? push_save_record(call)
                     : msy_fs_fail(call->shown, failure, "recording the push", call->error);
    }
    status = status == MESHSYNC_OK ? msy_wc_push_publish(push) : status;
    call->report->created = status == MESHSYNC_OK;
    msy_wc_push_remember_main(push);
    status = status == MESHSYNC_OK ? push_advance_base(call) : status;
    return status == MESHSYNC_OK ? msy_wc_version_get(call, ref->name, &push->base) : status;
}

/* In Git, a push without changes never rewrites the version, even after a merge. */
static meshsync_status push_keep_base(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    struct msy_wc_state *state = &call->record.state;
    const struct msy_wc_ref *ref = &push->base.ref;
    const meshsync_status status = memcmp(state->base.hash, ref->hash, sizeof ref->hash) != 0
                                       ? msy_wc_listing_save(call, &push->files, ref->hash)
                                       : MESHSYNC_OK;
    state->base = *ref;
    memset(state->merged, 0, sizeof state->merged);
    return status == MESHSYNC_OK ? msy_wc_push_move_main(push) : status;
}

static meshsync_status push_record_if_changed(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    const struct msy_wc_version *base = &push->base;
    struct msy_wc_version *version = &push->version;
    bool adds_tag = false;
    msy_wc_listing_hash(&push->files, version->ref.hash);
    const bool is_new = base->is_pruned ||
                        memcmp(version->ref.hash, base->ref.hash, sizeof base->ref.hash) != 0 ||
                        (!version->is_detached && !push->follows_git &&
                         strcmp(base->ref.name, push->heads.main) != 0);
    const char *ours[MSY_WC_MERGED_MAX + 1];
    const size_t count = push_sources(&call->record.state, ours);
    meshsync_status status = push_check_tag(push, is_new, &adds_tag);
    status = status == MESHSYNC_OK ? msy_wc_push_spare_main(push, ours, count, NULL) : status;
    status = status == MESHSYNC_OK ? msy_wc_push_record_branch(push) : status;
    if (status != MESHSYNC_OK || is_new) {
        return status == MESHSYNC_OK ? push_record(push) : status;
    }
    if (push->follows_git && (status = push_keep_base(push)) != MESHSYNC_OK) {
        return status;
    }
    if (version->message[0] != '\0' && strcmp(version->message, base->message) != 0) {
        msy_wc_note(call, "nothing has changed, so the version keeps its message");
    }
    if (call->record.state.only[0] != '\0' && !adds_tag) {
        msy_wc_note(call, "%s is a partial copy; to delete a file, first pull it with `only`",
                    call->shown);
    }
    char name[MSY_WC_NAME_BYTES];
    (void)msy_wc_qualify(call->collection, version->tag, name);
    const struct msy_tag_publication tag = {
        .name = name, .version = base->ref.name, .note = version->message};
    return adds_tag ? msy_tag_publish(call->space, &tag, NULL, call->error) : MESHSYNC_OK;
}

static meshsync_status push_conclude(struct msy_wc_push *push)
{
    struct msy_wc_call *call = push->call;
    if (msy_wc_has_flag(call, MESHSYNC_WORKCOPY_APPROVE) && push->edits.only[0] == '\0' &&
        call->record.state.only[0] == '\0') {
        (void)unlinkat(call->record.dir_fd, MSY_WC_WITHHELD_NAME, 0);
    }
    const meshsync_status status = push_finish(push);
    const meshsync_error outcome = *call->error;
    (void)msy_wc_heads_get(call, &push->heads);
    meshsync_workcopy_version *shown = msy_wc_report_version(call, &push->base, &push->heads);
    if (call->options.tag != NULL) {
        msy_wc_report_tag(call, shown, call->options.tag);
    }
    msy_wc_note_heads(call, &push->heads);
    *call->error = outcome;
    return status == MESHSYNC_OK && push->others.status != MESHSYNC_OK
               ? msy_fail_because(call->error, MESHSYNC_E_STATE, MESHSYNC_REASON_SYNC_INCOMPLETE,
                                  "%s", push->others.message)
               : status;
}

static meshsync_status push_steps(struct msy_wc_push *push, const char *path)
{
    struct msy_wc_call *call = push->call;
    struct msy_wc_entry entry;
    bool is_free = false;
    push->base.is_pruned = true;
    meshsync_status status = push_check_options(push);
    status = status == MESHSYNC_OK && path != NULL ? push_check_place(call, path) : status;
    status = status == MESHSYNC_OK ? msy_wc_open_path(call, path, true) : status;
    status = status == MESHSYNC_OK ? push_open(push) : status;
    status = status == MESHSYNC_OK && call->space != NULL ? push_find_base(push) : status;
    status = status == MESHSYNC_OK ? msy_wc_push_ask_git(push) : status;
    if (status == MESHSYNC_OK && call->space != NULL) {
        status = push_check_pin(push);
        status = status == MESHSYNC_OK ? push_check_base(push) : status;
    }
    if (status == MESHSYNC_OK && call->space != NULL && !push->lacks_pinned) {
        status = push_check_tag(push, false, &is_free);
    }
    status = status == MESHSYNC_OK ? push_scan(push) : status;
    /* A refusal then leaves no space or collection behind. */
    if (status == MESHSYNC_OK && (call->space == NULL || push->adds_path)) {
        status = msy_wc_scan_search(call, &push->edits.scan, &push->edits.files);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_wc_record_trust_link(&call->record);
    status = call->space == NULL ? push_create(call) : status;
    push->is_first = status == MESHSYNC_OK && call->pin_error.status == MESHSYNC_E_NOT_FOUND &&
                     call->collection[0] == '\0';
    status = status == MESHSYNC_OK ? msy_wc_manifest_ensure(call, NULL) : status;
    status = status == MESHSYNC_OK ? msy_wc_push_store(push) : status;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < push->edits.scan.withheld.count; i++) {
        msy_wc_listing_at(&push->edits.scan.withheld, i, &entry);
        msy_wc_report_file(call, &entry, MESHSYNC_WORKCOPY_WITHHELD);
    }
    status = status == MESHSYNC_OK ? push_record_if_changed(push) : status;
    return status == MESHSYNC_OK ? push_conclude(push) : status;
}

static meshsync_status push_run(struct msy_wc_call *call, const void *path)
{
    struct msy_wc_push *push = msy_new(call->alloc, sizeof *push);
    if (push == NULL) {
        return msy_wc_no_memory(call);
    }
    push->call = call;
    const meshsync_status status = push_steps(push, path);
    /* An earlier attempt may have ended before it could name the file. */
    if (push->is_first && msy_wc_recovery_find(call->space, call->scratch)) {
        msy_wc_note_recovery_file(call, call->scratch);
    }
    msy_wc_edits_fini(&push->edits);
    msy_wc_listing_fini(&push->files);
    msy_free(call->alloc, push, sizeof *push);
    return status;
}

meshsync_status meshsync_workcopy_push(const char *path, const meshsync_workcopy_options *options,
                                       meshsync_workcopy_report **report, meshsync_error *error)
{
    static const struct msy_wc_command command = {
        "push",
        MSY_WC_TAKES_ONLY | MSY_WC_TAKES_TAG | MSY_WC_TAKES_TO | MESHSYNC_WORKCOPY_FORCE |
            MESHSYNC_WORKCOPY_DETACH | MESHSYNC_WORKCOPY_COPY_LINKS | MESHSYNC_WORKCOPY_APPROVE |
            MESHSYNC_WORKCOPY_REPLACE_UNPULLED,
        push_run};
    return path != NULL ? msy_wc_run(&command, path, options, report, error)
                        : msy_wc_run_all(&command, true, options, report, error);
}
