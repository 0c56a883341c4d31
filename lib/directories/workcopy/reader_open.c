/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a reader: chooses its version, and gets the listing. */
#include <stdio.h>

#include "api/check_arguments.h"
#include "workcopy/erased.h"
#include "workcopy/git_name.h"
#include "workcopy/pull.h"
#include "workcopy/reader.h"
#include "workcopy/report.h"
#include "workcopy/storage.h"

typedef meshsync_status (*reader_locate_fn)(meshsync_workcopy_reader *reader, const char *text);

static const char *reader_wanted(const meshsync_workcopy_reader *reader)
{
    const struct msy_wc_call *call = &reader->call;
    return call->options.at != NULL ? call->options.at
           : reader->has_pin        ? call->pin.version.name
                                    : MSY_WC_MAIN;
}

static bool reader_follows_pin(const meshsync_workcopy_reader *reader)
{
    return reader->has_pin && reader->call.options.at == NULL;
}

/* Only the log shows whether another name is behind the pin, or what a peer has made of it. */
static meshsync_status reader_shortcut(void *user, const char *url, meshsync_error *error)
{
    struct msy_wc_call *call = user;
    meshsync_workcopy_reader *reader = call->shortcut_user;
    struct msy_wc_summarized *found = &reader->summarized;
    const char *wanted = reader_wanted(reader);
    if (!msy_wc_is_id(msy_key_name(wanted)) && (call->key.has_peers || reader->has_pin)) {
        return MESHSYNC_E_END;
    }
    call->node = call->key.node;
    call->space = call->key.space;
    meshsync_status status = msy_wc_summarized_open(call, url, found);
    if (status == MESHSYNC_OK) {
        status = msy_wc_summarized_read(call, reader_follows_pin(reader) ? NULL : wanted, found);
    }
    call->node = NULL;
    call->space = NULL;
    if (status != MESHSYNC_OK) {
        msy_wc_summarized_fini(found);
        memset(found, 0, sizeof *found);
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        *error = *call->error;
    }
    return status;
}

void msy_wc_reader_drop_summary(meshsync_workcopy_reader *reader)
{
    struct msy_wc_call *call = &reader->call;
    if (call->key.took_shortcut) {
        msy_wc_summarized_fini(&reader->summarized);
        msy_key_node_close(&call->key);
        call->node = NULL;
        call->space = NULL;
    }
    call->shortcut = NULL;
}

meshsync_status msy_wc_reader_open_space(meshsync_workcopy_reader *reader, uint32_t access)
{
    return reader->call.space != NULL ? MESHSYNC_OK
                                      : msy_wc_open_space(&reader->call, access | MSY_WC_USES_KEY);
}

static bool reader_has_version(meshsync_workcopy_reader *reader, const char *id)
{
    return msy_wc_version_get(&reader->call, id, &reader->version) != MESHSYNC_E_NOT_FOUND;
}

/* An id never changes its meaning, so other machines are asked only about an unknown one. */
static meshsync_status reader_sync(meshsync_workcopy_reader *reader)
{
    struct msy_wc_call *call = &reader->call;
    struct msy_wc_manifest manifest;
    if (msy_wc_manifest_read(call, &manifest) == MESHSYNC_OK &&
        reader_has_version(reader, reader_wanted(reader))) {
        return MESHSYNC_OK;
    }
    if (!msy_wc_has_flag(call, MESHSYNC_WORKCOPY_OFFLINE)) {
        msy_wc_release_node(call);
    }
    meshsync_status status = msy_wc_reader_open_space(reader, MSY_WC_WRITES);
    status = status == MESHSYNC_OK ? msy_wc_pull_begin(call, &manifest) : status;
    if (status == MESHSYNC_OK && strcmp(manifest.format, MSY_WC_FORMAT) != 0) {
        return msy_fail(call->error, MESHSYNC_E_NOT_FOUND,
                        "%s comes from a live share, which has tags instead of pushed versions",
                        call->shown);
    }
    return status;
}

static meshsync_status reader_check_pin(meshsync_workcopy_reader *reader)
{
    struct msy_wc_call *call = &reader->call;
    const char *pinned = call->pin.version.name;
    char shown[MSY_WC_SHOWN_BYTES];
    const bool matters =
        reader_follows_pin(reader) ||
        (reader->has_pin && !call->has_synced && strcmp(reader_wanted(reader), MSY_WC_MAIN) == 0);
    if (!matters || reader_has_version(reader, pinned)) {
        return MESHSYNC_OK;
    }
    if (msy_wc_storage_fail(call) != MESHSYNC_OK) {
        return call->error->status;
    }
    return msy_fail(call->error, call->has_synced ? MESHSYNC_E_NOT_FOUND : MESHSYNC_E_TIMEOUT,
                    "the pinned version %s of '%s' is not here, and no other machine %s; push it "
                    "again, or share it, where it was made",
                    msy_wc_show(pinned, shown), call->shown,
                    call->has_synced ? "offers it" : "has answered");
}

/* As for a pull, only erasures excuse files that differ from those that were pushed. */
static meshsync_status reader_excuse(meshsync_workcopy_reader *reader)
{
    struct msy_wc_call *call = &reader->call;
    struct msy_wc_listing keys = {0};
    const uint64_t missing = reader->version.files - reader->files.count;
    uint64_t erased = 0;
    const meshsync_status status =
        msy_wc_erased_keys(call, msy_wc_files_of(call->collection), &keys);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < keys.count; i++) {
        struct msy_wc_entry key;
        msy_wc_listing_at(&keys, i, &key);
        erased += !msy_wc_listing_find(&reader->files, key.path, NULL);
    }
    msy_wc_listing_fini(&keys);
    if (status == MESHSYNC_OK && (missing == 0 || missing > erased)) {
        return msy_fail(call->error, MESHSYNC_E_PROTOCOL,
                        "the files of version %s of '%s' are not those that were pushed; choose "
                        "another version",
                        reader->version.ref.name, call->shown);
    }
    msy_wc_note(call, "version %s of '%s' lacks files that were erased", reader->version.ref.name,
                call->shown);
    return status;
}

static meshsync_status reader_read_log(meshsync_workcopy_reader *reader)
{
    struct msy_wc_call *call = &reader->call;
    struct msy_wc_version *version = &reader->version;
    const char *wanted = reader_wanted(reader);
    bool is_exact = false;
    struct msy_wc_manifest manifest;
    meshsync_status status = reader_sync(reader);
    status = status == MESHSYNC_OK ? msy_wc_manifest_read(call, &manifest) : status;
    if (status == MESHSYNC_OK && manifest.is_project && call->collection[0] == '\0' &&
        !reader->has_pin) {
        status = msy_wc_reader_select_namesake(reader);
    }
    status = status == MESHSYNC_OK ? msy_wc_manifest_need_path(call, &manifest) : status;
    status = status == MESHSYNC_OK ? reader_check_pin(reader) : status;
    if (status == MESHSYNC_OK && reader->has_pin && call->options.at != NULL) {
        status = msy_wc_name_translate(call, &wanted);
    }
    status = status == MESHSYNC_OK ? msy_wc_version_resolve(call, wanted, version) : status;
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND && msy_wc_storage_fail(call) != MESHSYNC_OK
                   ? call->error->status
                   : status;
    }
    if (reader_follows_pin(reader) &&
        memcmp(call->pin.version.hash, version->ref.hash, sizeof version->ref.hash) != 0) {
        return msy_fail(call->error, MESHSYNC_E_INVALID,
                        "the hash in the pin '%s.mesh' is not that of version %s; restore the pin "
                        "from Git",
                        call->shown, version->ref.name);
    }
    if (strcmp(wanted, MSY_WC_MAIN) == 0 && msy_wc_may_be_behind(call)) {
        msy_wc_note(call, "no other machine was reached, so newer versions may exist");
    }
    status = msy_wc_version_files(call, version, &reader->files, &is_exact);
    status = status == MESHSYNC_OK && !is_exact ? reader_excuse(reader) : status;
    return status == MESHSYNC_OK ? msy_wc_heads_get(call, &reader->summarized.summary.heads)
                                 : status;
}

static meshsync_status reader_load(meshsync_workcopy_reader *reader)
{
    struct msy_wc_call *call = &reader->call;
    struct msy_wc_summarized *found = &reader->summarized;
    if (call->options.at == NULL && call->pin_error.status == MESHSYNC_E_CONFLICT) {
        *call->error = call->pin_error;
        return MESHSYNC_E_CONFLICT;
    }
    call->shortcut = reader_shortcut;
    call->shortcut_user = reader;
    meshsync_status status = msy_wc_reader_open_space(reader, MSY_WC_READS);
    call->shortcut = NULL;
    if (status == MESHSYNC_OK && call->key.took_shortcut) {
        reader->version = found->version;
        reader->files = found->files;
        found->files = (struct msy_wc_listing){.count = 0};
    } else if (status == MESHSYNC_OK) {
        status = reader_read_log(reader);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    (void)msy_wc_report_version(call, &reader->version, &found->summary.heads);
    if (reader->files.is_file && reader->files.count == 1 && reader->start[0] == '\0') {
        struct msy_wc_entry entry;
        msy_wc_listing_at(&reader->files, 0, &entry);
        (void)snprintf(reader->start, sizeof reader->start, "%s", entry.path);
    }
    return MESHSYNC_OK;
}

/* The caller gets the report of the opening. The reader's next one only collects later notes. */
static meshsync_status reader_start(meshsync_workcopy_reader *reader, const char *text,
                                    reader_locate_fn locate, meshsync_workcopy_report **report)
{
    struct msy_wc_call *call = &reader->call;
    meshsync_workcopy_report *later = msy_wc_report_new();
    call->report = later != NULL ? msy_wc_report_new() : NULL;
    if (call->report == NULL) {
        meshsync_workcopy_report_free(later);
        return msy_wc_no_memory(call);
    }
    msy_wc_phase(call, MESHSYNC_WORKCOPY_CONNECTING);
    meshsync_status status = locate(reader, text);
    status = status == MESHSYNC_OK ? reader_load(reader) : status;
    msy_wc_storage_close(call, status);
    msy_wc_describe(call);
    msy_wc_release_node(call);
    status = status == MESHSYNC_OK ? msy_wc_report_status(call->report) : status;
    (void)msy_check_forward(status, call->error, "opening a version", &call->report->error);
    *call->error = call->report->error;
    if (report != NULL) {
        *report = call->report;
    } else {
        meshsync_workcopy_report_free(call->report);
    }
    call->report = later;
    call->progress.path = later->path = call->shown;
    return status;
}

static meshsync_status reader_open(const char *text, reader_locate_fn locate,
                                   const meshsync_workcopy_options *options,
                                   meshsync_workcopy_reader **out,
                                   meshsync_workcopy_report **report, meshsync_error *error)
{
    static const struct msy_wc_command command = {"reading", MSY_WC_TAKES_AT, NULL};
    meshsync_workcopy_options full = {.size = sizeof full};
    struct msy_alloc alloc;
    if (report != NULL) {
        *report = NULL;
    }
    if (out != NULL) {
        *out = NULL;
    }
    if (out == NULL || text == NULL) {
        return msy_check_given(NULL, out == NULL ? "reader" : "the path or name", error);
    }
    meshsync_status status = msy_wc_read_options(&command, options, &full, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    meshsync_workcopy_reader *reader = msy_new(&alloc, sizeof *reader);
    if (reader == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    reader->alloc = alloc;
    reader->call.options = full;
    reader->call.alloc = &reader->alloc;
    reader->call.error = &reader->error;
    msy_wc_begin(&reader->call);
    status = msy_check_forward(reader_start(reader, text, locate, report), &reader->error,
                               "opening a version", error);
    if (status == MESHSYNC_OK) {
        *out = reader;
    } else {
        meshsync_workcopy_close(reader);
    }
    return status;
}

meshsync_status meshsync_workcopy_open(const char *path, const meshsync_workcopy_options *options,
                                       meshsync_workcopy_reader **reader,
                                       meshsync_workcopy_report **report, meshsync_error *error)
{
    return reader_open(path, msy_wc_reader_locate, options, reader, report, error);
}

meshsync_status meshsync_workcopy_open_named(const char *name,
                                             const meshsync_workcopy_options *options,
                                             meshsync_workcopy_reader **reader,
                                             meshsync_workcopy_report **report,
                                             meshsync_error *error)
{
    return reader_open(name, msy_wc_reader_locate_named, options, reader, report, error);
}

void meshsync_workcopy_close(meshsync_workcopy_reader *reader)
{
    if (reader == NULL) {
        return;
    }
    msy_wc_listing_fini(&reader->files);
    msy_wc_reader_drop_summary(reader);
    msy_wc_end(&reader->call);
    meshsync_workcopy_report_free(reader->call.report);
    struct msy_alloc alloc = reader->alloc;
    msy_free(&alloc, reader, sizeof *reader);
}
