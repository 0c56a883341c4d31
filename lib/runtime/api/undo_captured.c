/* SPDX-License-Identifier: Apache-2.0 */
/* Warns of an undo of captured data. The lineage tells which commits a source made, on any node. */
#include "api/undo_captured.h"

#include <meshsync/read.h>
#include <meshsync/version.h>

#include <stdio.h>
#include <string.h>

#include "api/check_arguments.h"
#include "base/internal_collections.h"

#define CAPTURED_JOB "source/"

enum { CAPTURED_LIST_BYTES = 280 /* Leaves space for the rest of the warning. */ };

struct captured_collection {
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    char source[MESHSYNC_NAME_BYTES_MAX + 1]; /* Empty unless a source's write was reverted. */
};

/* Returns NULL after the last. */
static struct captured_collection *captured_at(const struct msy_buf *changed, size_t index)
{
    struct captured_collection *all = (struct captured_collection *)changed->data;
    return index < changed->len / sizeof *all ? &all[index] : NULL;
}

/* Searches backwards, because an undo finishes one collection before it starts the next. */
static struct captured_collection *captured_find(const struct msy_buf *changed, meshsync_bytes name)
{
    struct captured_collection *all = (struct captured_collection *)changed->data;
    for (size_t i = changed->len / sizeof *all; i > 0; i--) {
        if (msy_bytes_equal(msy_key_name(all[i - 1].name), name)) {
            return &all[i - 1];
        }
    }
    return NULL;
}

meshsync_status msy_captured_note(struct msy_buf *changed, const struct msy_request *request)
{
    struct msy_intent intent;
    meshsync_status status = MESHSYNC_OK;
    for (size_t at = 0; status == MESHSYNC_OK && msy_request_next(request, &at, &intent);) {
        if (intent.collection.len > 0 && captured_find(changed, intent.collection) == NULL) {
            struct captured_collection added = {.name = ""};
            (void)snprintf(added.name, sizeof added.name, "%.*s", (int)intent.collection.len,
                           (const char *)intent.collection.data);
            status = msy_buf_append(changed, &added, sizeof added);
        }
    }
    return status;
}

/* Takes the source's name from text that has it after `prefix`. Any member can write that text, and
 * the name goes into a command, so it ends at the first character that a name cannot have. */
static void captured_name_source(struct captured_collection *collection, meshsync_bytes text,
                                 const char *prefix)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.";
    const size_t skip = strlen(prefix);
    if (collection != NULL && text.len > skip && memcmp(text.data, prefix, skip) == 0) {
        (void)snprintf(collection->source, sizeof collection->source, "%.*s",
                       (int)(text.len - skip), (const char *)text.data + skip);
        collection->source[strspn(collection->source, allowed)] = '\0';
    }
}

static meshsync_status captured_read_history(const struct msy_undone *undone, uint64_t first_lsn,
                                             struct msy_buf *changed, meshsync_error *error)
{
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    meshsync_status status =
        meshsync_history_open((meshsync_space *)undone->space->handle, NULL, NULL, &history, error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_history_next(history, &change, error)) == MESHSYNC_OK &&
           change.lsn >= first_lsn) {
        if (change.lineage == NULL || change.lineage->job == NULL ||
            !undone->includes(undone->user, change.lsn)) {
            continue;
        }
        for (size_t i = 0; i < change.collections_count; i++) {
            captured_name_source(captured_find(changed, msy_key_name(change.collections[i])),
                                 msy_key_name(change.lineage->job), CAPTURED_JOB);
        }
    }
    meshsync_history_close(history);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* The commits since a pinned tag may be compacted, so the sources' claims stand in for them. */
static meshsync_status captured_read_claims(meshsync_space *space, struct msy_buf *changed,
                                            meshsync_error *error)
{
    meshsync_snapshot *snapshot = NULL;
    struct captured_collection *at = NULL;
    meshsync_status status = meshsync_snapshot_open(space, &snapshot, error);
    for (size_t i = 0; status == MESHSYNC_OK && (at = captured_at(changed, i / 2)) != NULL; i++) {
        char key[sizeof "collection/" + sizeof at->name];
        meshsync_entry entry;
        (void)snprintf(key, sizeof key, "%s/%s", i % 2 == 0 ? "collection" : "replaced", at->name);
        const meshsync_bytes part = msy_key_name(key);
        status =
            meshsync_get(snapshot, MSY_SOURCE_CLAIMS, &(meshsync_path){&part, 1}, &entry, error);
        if (status == MESHSYNC_OK) {
            captured_name_source(at, entry.value.bytes, "{\"source\":\"" CAPTURED_JOB);
        }
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    meshsync_snapshot_close(snapshot);
    return status;
}

static void captured_describe(const struct msy_buf *changed, meshsync_undo_report *report)
{
    char list[CAPTURED_LIST_BYTES] = "";
    const struct captured_collection *at = NULL;
    const char *source = NULL;
    bool omitted = false;
    for (size_t i = 0; (at = captured_at(changed, i)) != NULL; i++) {
        if (at->source[0] == '\0') {
            continue;
        }
        const size_t len = strlen(list);
        if ((size_t)snprintf(list + len, sizeof list - len, "%s\"%s\" (source %s)",
                             len > 0 ? ", " : "", at->name, at->source) >= sizeof list - len) {
            list[len] = '\0';
            omitted = true;
        }
        source = source == NULL || strcmp(source, at->source) == 0 ? at->source : "NAME";
    }
    if (source != NULL) {
        (void)snprintf(report->warning, sizeof report->warning,
                       "this undo makes captured rows differ from their upstream system, in %s%s; "
                       "to read them again, run 'meshnode connector resync " CAPTURED_JOB "%s'",
                       list, omitted ? " and more" : "", source);
    }
}

meshsync_status msy_captured_warn(const struct msy_undone *undone, const struct msy_undo *undo,
                                  struct msy_buf *changed, meshsync_undo_report *report,
                                  meshsync_error *error)
{
    meshsync_space *space = (meshsync_space *)undone->space->handle;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_error inner;
    (void)msy_check_inner(&inner);
    meshsync_status status =
        changed->len > 0 ? meshsync_collection_find(space, MSY_CONNECTOR_RECORDS, &info, &inner)
                         : MESHSYNC_E_NOT_FOUND;
    if (status == MESHSYNC_E_NOT_FOUND) {
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK && undo->pinned != NULL) {
        status = captured_read_claims(space, changed, &inner);
    }
    if (status == MESHSYNC_OK) {
        status = captured_read_history(undone, undo->pinned != NULL ? undo->last : undo->from,
                                       changed, &inner);
    }
    captured_describe(changed, report);
    return msy_check_forward(status, &inner, "looking for captured rows", error);
}
