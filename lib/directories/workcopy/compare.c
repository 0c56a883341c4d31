/* SPDX-License-Identifier: Apache-2.0 */
/* Compares versions with each other and with the working copy: status and diff. */
#include "workcopy/all_pins.h"
#include "workcopy/differences.h"
#include "workcopy/edits.h"
#include "workcopy/git_name.h"
#include "workcopy/remote.h"
#include "workcopy/report.h"
#include "workcopy/session.h"

struct compare_request {
    struct msy_wc_subject subject;
    const char *names[2];
    bool is_status;
};

struct comparison {
    struct msy_wc_call *call;
    struct msy_wc_heads heads;
    struct msy_wc_version version;
    struct msy_wc_edits edits;
    struct msy_wc_listing named[2];
    char only[MSY_WC_ONLY_BYTES_MAX];
};

/* The saved listing makes the node optional, as in a job whose node was temporary. */
static meshsync_status compare_open_locally(struct msy_wc_call *call, const char *path)
{
    meshsync_status status = msy_wc_open_path(call, path, false);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool has_base = call->record.state.base.name[0] != '\0';
    status = msy_wc_open_space(call, MSY_WC_READS);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return has_base || call->pin_error.status != MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (status != MESHSYNC_OK && has_base) {
        msy_wc_note(call, "the other versions are unknown: %s", call->error->message);
        return MESHSYNC_OK;
    }
    return status;
}

static meshsync_status compare_read(struct comparison *comparison, const char *name,
                                    struct msy_wc_listing *listing)
{
    struct msy_wc_call *call = comparison->call;
    struct msy_wc_version *version = &comparison->version;
    bool is_exact = false;
    meshsync_status status = msy_wc_name_resolve(call, name, version);
    if (status == MESHSYNC_OK) {
        (void)msy_wc_report_version(call, version, &comparison->heads);
        status = msy_wc_version_files(call, version, listing, &is_exact);
    }
    if (status == MESHSYNC_OK && !is_exact) {
        msy_wc_note(call, "version %s no longer has exactly the pushed files, as after an erasure",
                    version->ref.name);
    }
    return status;
}

/* The saved listing is not enough to fetch a file. */
static meshsync_status compare_read_base(struct comparison *comparison, bool fetches)
{
    struct msy_wc_call *call = comparison->call;
    const struct msy_wc_ref *base = &call->record.state.base;
    bool is_exact = false;
    if (!fetches || base->name[0] == '\0') {
        return msy_wc_listing_load(call, base, &comparison->edits.base);
    }
    const meshsync_status status = msy_wc_version_resolve(call, base->name, &comparison->version);
    return status == MESHSYNC_OK ? msy_wc_version_files(call, &comparison->version,
                                                        &comparison->edits.base, &is_exact)
                                 : status;
}

/* Says what stands between the working copy, its pin and the latest version. */
static void compare_advise(const struct comparison *comparison, bool is_detached)
{
    struct msy_wc_call *call = comparison->call;
    const struct msy_wc_state *state = &call->record.state;
    const char *latest = comparison->heads.main;
    call->report->interrupted = state->pulling.name[0] != '\0';
    if (call->report->interrupted != 0) {
        msy_wc_note(call, "a pull of %s was interrupted; repeat it", state->pulling.name);
    } else if (state->pushing.name[0] != '\0') {
        msy_wc_note(call, "a push has not finished; repeat it");
    } else if (state->merged[0][0] != '\0') {
        msy_wc_note(call, "a merge with %s is not pushed yet", state->merged[0]);
    } else if (call->pin_error.status == MESHSYNC_E_CONFLICT) {
        msy_wc_note(call, "%s", call->pin_error.message);
    } else if (call->pin_error.status != MESHSYNC_OK) {
        msy_wc_note(call, "the pin is missing; a push writes it again");
    } else if (strcmp(call->pin.version.name, state->base.name) != 0 ||
               memcmp(call->pin.version.hash, state->base.hash, sizeof state->base.hash) != 0) {
        msy_wc_note(call, "the pin names %s, which is not pulled; pull to get it",
                    call->pin.version.name);
    } else if (latest[0] != '\0' && call->report->versions_count == 0) {
        msy_wc_note(call, "the node lacks this version, as after a restore; a pull looks for it");
    } else if (latest[0] != '\0' && strcmp(latest, state->base.name) != 0 && !is_detached &&
               !call->place.is_in_git) {
        msy_wc_note(call, "a newer version exists, %s; pull with `at` main to get it", latest);
    }
    if (call->space != NULL && msy_wc_has_backlog(call) && !msy_wc_is_keeper(call)) {
        msy_wc_note(call,
                    "the last pushed version may be only on this machine; a push delivers it");
    }
    if (state->merged[0][0] == '\0') {
        msy_wc_note_heads(call, &comparison->heads);
    }
    msy_wc_report_heads(call, &comparison->heads, state->base.name);
}

static meshsync_status compare_steps(struct comparison *comparison,
                                     const struct compare_request *request)
{
    struct msy_wc_call *call = comparison->call;
    const char *const *names = request->names;
    const struct msy_wc_ref *base = &call->record.state.base;
    const struct msy_wc_listing *sides[] = {&comparison->edits.base, &comparison->edits.files};
    const bool has_lines = msy_wc_has_flag(call, MESHSYNC_WORKCOPY_LINES);
    meshsync_status status = msy_wc_only_format(call, comparison->only);
    if (status == MESHSYNC_OK && names[0] == NULL && names[1] == NULL && !has_lines) {
        status = compare_open_locally(call, request->subject.path);
    } else if (status == MESHSYNC_OK) {
        status = msy_wc_open_subject(call, &request->subject, MSY_WC_BROWSES);
        status = status == MESHSYNC_OK ? msy_wc_sync(call) : status;
    }
    if (status == MESHSYNC_OK && call->space != NULL) {
        status = msy_wc_heads_get(call, &comparison->heads);
        if (status == MESHSYNC_OK && names[0] == NULL &&
            msy_wc_version_get(call, base->name, &comparison->version) == MESHSYNC_OK) {
            (void)msy_wc_report_version(call, &comparison->version, &comparison->heads);
        }
    }
    for (size_t i = 0; status == MESHSYNC_OK && i < 2; i++) {
        sides[i] = names[i] != NULL ? &comparison->named[i] : sides[i];
        if (names[i] != NULL && (i > 0 || names[i][0] != '\0')) {
            status = compare_read(comparison, names[i], &comparison->named[i]);
        }
    }
    if (status == MESHSYNC_OK && (names[0] == NULL || names[1] == NULL)) {
        status = compare_read_base(comparison, has_lines);
    }
    if (status == MESHSYNC_OK && names[1] == NULL) {
        status = msy_wc_edits_find(call, &comparison->edits);
    }
    if (status == MESHSYNC_OK) {
        msy_wc_report_changes(call, sides[0], sides[1], comparison->only, true);
    }
    status =
        status == MESHSYNC_OK && !request->is_status ? msy_wc_report_renames(call, sides) : status;
    status = status == MESHSYNC_OK && has_lines ? msy_wc_report_patch(call, sides) : status;
    if (status == MESHSYNC_OK && request->is_status) {
        compare_advise(comparison, comparison->version.is_detached);
    }
    return status;
}

static meshsync_status compare_run(struct msy_wc_call *call, const void *arguments)
{
    const struct compare_request *request = arguments;
    if (request->subject.is_space && (request->names[0] == NULL || request->names[1] == NULL)) {
        return msy_fail(call->error, MESHSYNC_E_INVALID, "before or after is NULL");
    }
    struct comparison *comparison = msy_new(call->alloc, sizeof *comparison);
    if (comparison == NULL) {
        return msy_wc_no_memory(call);
    }
    comparison->call = call;
    const meshsync_status status = compare_steps(comparison, request);
    msy_wc_edits_fini(&comparison->edits);
    msy_wc_listing_fini(&comparison->named[0]);
    msy_wc_listing_fini(&comparison->named[1]);
    msy_free(call->alloc, comparison, sizeof *comparison);
    return status;
}

static meshsync_status compare_status(struct msy_wc_call *call, const void *path)
{
    return compare_run(call, &(struct compare_request){.subject.path = path, .is_status = true});
}

meshsync_status meshsync_workcopy_status(const char *path, const meshsync_workcopy_options *options,
                                         meshsync_workcopy_report **report, meshsync_error *error)
{
    static const struct msy_wc_command command = {"status", 0, compare_status};
    return path != NULL ? msy_wc_run(&command, path, options, report, error)
                        : msy_wc_run_all(&command, false, options, report, error);
}

static const struct msy_wc_command compare_diff = {
    "diff", MSY_WC_TAKES_ONLY | MESHSYNC_WORKCOPY_LINES, compare_run};

meshsync_status meshsync_workcopy_diff(const char *path, const char *before, const char *after,
                                       const meshsync_workcopy_options *options,
                                       meshsync_workcopy_report **report, meshsync_error *error)
{
    const struct compare_request request = {.subject.path = path, .names = {before, after}};
    return msy_wc_run(&compare_diff, &request, options, report, error);
}

meshsync_status meshsync_workcopy_collection_diff(meshsync_space *space, const char *collection,
                                                  const char *before, const char *after,
                                                  meshsync_workcopy_report **report,
                                                  meshsync_error *error)
{
    const struct compare_request request = {
        .subject = {.space = space, .collection = collection, .is_space = true},
        .names = {before, after}};
    return msy_wc_run(&compare_diff, &request, NULL, report, error);
}

meshsync_status meshsync_workcopy_space_diff(meshsync_space *space, const char *before,
                                             const char *after, meshsync_workcopy_report **report,
                                             meshsync_error *error)
{
    return meshsync_workcopy_collection_diff(space, NULL, before, after, report, error);
}
