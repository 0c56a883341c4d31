/* SPDX-License-Identifier: Apache-2.0 */
/* Lists and prunes the versions of a path. */
#include <stdlib.h>

#include "api/check_arguments.h"
#include "api/tag_publish.h"
#include "base/dynamic_array.h"
#include "workcopy/git_pins.h"
#include "workcopy/remote.h"
#include "workcopy/report.h"
#include "workcopy/revive.h"
#include "workcopy/session.h"
#include "workcopy/storage.h"

struct history_row {
    struct msy_wc_tag tag;
    uint64_t hlc, depth;
    bool is_spared, is_detached;
};
struct history_rows {
    struct history_row *at;
    uint32_t count, cap;
};
struct history {
    struct msy_wc_call *call;
    struct msy_wc_heads heads;
    uint64_t seen_lsn; /* The end of the log before the tags were read. */
    struct msy_wc_version version;
    struct history_rows versions; /* Newest first. */
    struct history_rows names;    /* The other tags and aliases, in order of their digests. */
};
struct history_request {
    struct msy_wc_subject subject;
    uint64_t keep;
    bool prunes;
};

static int history_by_age(const void *first, const void *second)
{
    const struct history_row *a = first;
    const struct history_row *b = second;
    return a->hlc != b->hlc ? (a->hlc < b->hlc ? 1 : -1) : strcmp(a->tag.name, b->tag.name);
}

static int history_by_depth(const void *first, const void *second)
{
    const struct history_row *a = first;
    const struct history_row *b = second;
    return a->depth != b->depth ? (a->depth < b->depth ? 1 : -1) : history_by_age(a, b);
}

/* A version from a fast clock must not count as newer than its successors, or a prune would keep
 * it in their place. */
static void history_sort(struct history_rows *versions)
{
    uint64_t successor_hlc = UINT64_MAX;
    qsort(versions->at, versions->count, sizeof *versions->at, history_by_depth);
    for (uint32_t i = 0; i < versions->count; i++) {
        struct history_row *row = &versions->at[i];
        if (!row->is_detached) {
            row->hlc = row->hlc < successor_hlc ? row->hlc : successor_hlc - 1;
            successor_hlc = row->hlc > 0 ? row->hlc : 1;
        }
    }
    qsort(versions->at, versions->count, sizeof *versions->at, history_by_age);
}

static int history_by_digest(const void *row, const void *digest)
{
    return memcmp(((const struct history_row *)row)->tag.digest, digest, MESHSYNC_DIGEST_BYTES);
}

static int history_by_name(const void *first, const void *second)
{
    const struct history_row *a = first;
    const struct history_row *b = second;
    const int order = history_by_digest(a, b->tag.digest);
    return order != 0 ? order : strcmp(a->tag.name, b->tag.name);
}

static meshsync_status history_add(struct history *history, const struct msy_wc_tag *tag)
{
    struct msy_wc_call *call = history->call;
    const bool is_id = msy_wc_is_id(msy_key_name(tag->name));
    struct history_rows *rows = is_id ? &history->versions : &history->names;
    struct history_row row = {.tag = *tag};
    struct msy_wc_version *version = &history->version;
    const meshsync_status status = is_id ? msy_wc_version_get(call, tag->name, version)
                                         : msy_wc_tag_get(call, tag->name, MSY_WC_TARGET, &row.tag);
    if (status != MESHSYNC_OK) {
        if (!msy_wc_is_unusable(status) && status != MESHSYNC_E_CONFLICT &&
            status != MESHSYNC_E_STATE) {
            return status;
        }
        msy_wc_note(call, "%s", call->error->message);
        return MESHSYNC_OK;
    }
    if (!msy_array_grow(call->alloc, &rows->at, &rows->cap, rows->count + 1, sizeof row)) {
        return msy_wc_no_memory(call);
    }
    memcpy(row.tag.name, tag->name, sizeof tag->name);
    row.hlc = version->hlc;
    row.depth = version->depth;
    row.is_detached = version->is_detached;
    /* Only Git can tell whether the branch of a version still exists. */
    const bool follows_git = version->is_on_branch && call->place.is_in_git;
    row.is_spared = (version->is_detached && !follows_git) || version->tag[0] != '\0';
    rows->at[rows->count++] = row;
    return msy_wc_tick(call);
}

static meshsync_status history_note_end(struct history *history)
{
    struct msy_wc_call *call = history->call;
    meshsync_space *space = NULL;
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_check_space(call->space, &space, call->error);
    status = status == MESHSYNC_OK ? msy_node_begin_read(space->node, &txn, call->error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_history_last_lsn(txn, &history->seen_lsn);
        msy_node_end_read(txn);
    }
    return status;
}

static meshsync_status history_read(struct history *history)
{
    struct msy_wc_tag tag = {.name = ""};
    meshsync_status status = history_note_end(history);
    while (status == MESHSYNC_OK &&
           (status = msy_wc_tag_get(history->call, tag.name, MSY_WC_NEXT, &tag)) == MESHSYNC_OK) {
        status = history_add(history, &tag);
    }
    if (history->versions.count > 0) {
        history_sort(&history->versions);
    }
    if (history->names.count > 0) {
        qsort(history->names.at, history->names.count, sizeof(struct history_row), history_by_name);
    }
    return status == MESHSYNC_E_END ? msy_wc_heads_get(history->call, &history->heads) : status;
}

static bool history_find_names(const struct history *history, const struct history_row *row,
                               uint32_t *first)
{
    return msy_array_find(history->names.at, history->names.count, sizeof *row, row->tag.digest,
                          history_by_digest, first);
}

/* After `has_pruned`, it omits the versions that a simultaneous tag has saved. */
static meshsync_status history_report(struct history *history, bool has_pruned)
{
    const struct history_rows *names = &history->names;
    struct msy_wc_version *version = &history->version;
    for (uint32_t i = 0, at = 0; i < history->versions.count; i++) {
        const struct history_row *row = &history->versions.at[i];
        const meshsync_status status = msy_wc_version_get(history->call, row->tag.name, version);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (has_pruned && !version->is_pruned) {
            continue;
        }
        meshsync_workcopy_version *shown =
            msy_wc_report_version(history->call, version, &history->heads);
        (void)history_find_names(history, row, &at);
        for (; at < names->count && history_by_digest(&names->at[at], row->tag.digest) == 0; at++) {
            if (strcmp(names->at[at].tag.name, MSY_WC_MAIN) != 0) {
                msy_wc_report_tag(history->call, shown, names->at[at].tag.name);
            }
        }
    }
    msy_wc_note_heads(history->call, &history->heads);
    return MESHSYNC_OK;
}

/* ---- Pruning ---- */

static void history_spare(struct history *history, const char *id)
{
    for (uint32_t i = 0; i < history->versions.count; i++) {
        history->versions.at[i].is_spared |= strcmp(history->versions.at[i].tag.name, id) == 0;
    }
}

static void history_spare_pinned(void *user, meshsync_bytes id)
{
    const struct history_rows *versions = user;
    for (uint32_t i = 0; i < versions->count; i++) {
        versions->at[i].is_spared |= memcmp(versions->at[i].tag.name, id.data, id.len) == 0;
    }
}

static meshsync_status history_spare_git(struct history *history)
{
    struct msy_wc_call *call = history->call;
    const meshsync_status status =
        call->place.is_in_git
            ? msy_wc_git_each_pinned(call, history_spare_pinned, &history->versions)
            : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        msy_wc_note(call, "nothing was pruned, because it is unknown which versions Git pins");
    }
    return status;
}

/* A merge needs the files of the common ancestor. */
static meshsync_status history_spare_ancestors(struct history *history, const char *id)
{
    char ancestor[MSY_WC_ID_BYTES];
    meshsync_status status = MESHSYNC_OK;
    history_spare(history, id);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < history->heads.count; i++) {
        status = msy_wc_ancestor(history->call, &id, 1, history->heads.ids[i], ancestor);
        history_spare(history, ancestor);
    }
    return status;
}

/* Leaves only the versions to prune. */
static meshsync_status history_select(struct history *history, uint64_t keep)
{
    struct history_rows *versions = &history->versions;
    uint32_t count = 0;
    history_spare(history, history->call->pin.version.name);
    meshsync_status status =
        history_spare_ancestors(history, history->call->record.state.base.name);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < history->heads.count; i++) {
        status = history_spare_ancestors(history, history->heads.ids[i]);
    }
    status = status == MESHSYNC_OK ? history_spare_git(history) : status;
    for (uint32_t i = 0, at = 0; i < versions->count; i++) {
        const struct history_row row = versions->at[i];
        if (i >= keep && !row.is_spared && !history_find_names(history, &row, &at)) {
            versions->at[count++] = row;
        }
    }
    versions->count = count;
    return status;
}

static meshsync_status history_delete(const struct history *history)
{
    struct msy_wc_call *call = history->call;
    const meshsync_content_options options = {.size = sizeof options,
                                              .flags = MESHSYNC_CONTENT_DROP_REPLACED};
    meshsync_content_report freed = {.size = sizeof freed};
    const size_t count = history->versions.count;
    const char **ids = msy_new_array(call->alloc, count + 1, sizeof *ids);
    if (ids == NULL) {
        return msy_wc_no_memory(call);
    }
    for (size_t i = 0; i < count; i++) {
        ids[i] = history->versions.at[i].tag.name;
    }
    meshsync_status status =
        count > 0 ? msy_tags_delete(call->space, ids, count, history->seen_lsn, call->error)
                  : MESHSYNC_OK;
    msy_free(call->alloc, ids, (count + 1) * sizeof *ids);
    if (status == MESHSYNC_E_REFUSED) {
        return msy_fail(call->error, status,
                        "this machine may read %s, but may not prune it; ask its owner",
                        call->shown);
    }
    if (status == MESHSYNC_OK) {
        msy_wc_announce(call);
        status = msy_wc_revive(call);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_content_clean(call->space, &options, &freed, call->error);
    }
    call->report->bytes = freed.bytes;
    return status == MESHSYNC_OK && call->storage.packs != NULL ? msy_wc_storage_prune(call)
                                                                : status;
}

static meshsync_status history_run(struct msy_wc_call *call, const void *arguments)
{
    const struct history_request *request = arguments;
    struct history *history = msy_new(call->alloc, sizeof *history);
    if (history == NULL) {
        return msy_wc_no_memory(call);
    }
    history->call = call;
    meshsync_status status = msy_wc_open_subject(call, &request->subject,
                                                 request->prunes ? MSY_WC_WRITES : MSY_WC_BROWSES);
    status = status == MESHSYNC_OK ? msy_wc_sync(call) : status;
    if (status == MESHSYNC_OK && request->prunes) {
        status = call->storage.packs != NULL ? MESHSYNC_OK : msy_wc_storage_fail(call);
    }
    const bool deletes = request->prunes && !msy_wc_has_flag(call, MESHSYNC_WORKCOPY_DRY_RUN);
    status = status == MESHSYNC_OK && deletes ? msy_wc_revive(call) : status;
    status = status == MESHSYNC_OK ? history_read(history) : status;
    if (status == MESHSYNC_OK && call->node != NULL && msy_wc_may_be_behind(call)) {
        msy_wc_note(call, "no other machine was reached, so newer versions may exist");
    }
    if (status == MESHSYNC_OK && request->prunes) {
        status = history_select(history, request->keep);
        status = status == MESHSYNC_OK && deletes ? history_delete(history) : status;
    }
    status = status == MESHSYNC_OK ? history_report(history, deletes) : status;
    msy_free(call->alloc, history->versions.at, history->versions.cap * sizeof(struct history_row));
    msy_free(call->alloc, history->names.at, history->names.cap * sizeof(struct history_row));
    msy_free(call->alloc, history, sizeof *history);
    return status;
}

static const struct msy_wc_command history_log = {"log", 0, history_run};

meshsync_status meshsync_workcopy_log(const char *path, const meshsync_workcopy_options *options,
                                      meshsync_workcopy_report **report, meshsync_error *error)
{
    const struct history_request request = {.subject.path = path};
    return msy_wc_run(&history_log, &request, options, report, error);
}

meshsync_status meshsync_workcopy_collection_log(meshsync_space *space, const char *collection,
                                                 meshsync_workcopy_report **report,
                                                 meshsync_error *error)
{
    const struct history_request request = {
        .subject = {.space = space, .collection = collection, .is_space = true}};
    return msy_wc_run(&history_log, &request, NULL, report, error);
}

meshsync_status meshsync_workcopy_space_log(meshsync_space *space,
                                            meshsync_workcopy_report **report,
                                            meshsync_error *error)
{
    return meshsync_workcopy_collection_log(space, NULL, report, error);
}

meshsync_status meshsync_workcopy_prune(const char *path, uint64_t keep,
                                        const meshsync_workcopy_options *options,
                                        meshsync_workcopy_report **report, meshsync_error *error)
{
    static const struct msy_wc_command command = {
        "prune", MSY_WC_TAKES_GRACE | MESHSYNC_WORKCOPY_DRY_RUN, history_run};
    const struct history_request request = {.subject.path = path, .keep = keep, .prunes = true};
    return msy_wc_run(&command, &request, options, report, error);
}
