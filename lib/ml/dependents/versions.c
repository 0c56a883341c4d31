/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the histories of paths, and the tags of a compacted space. */
#include "ml/dependents/versions.h"

#include <meshsync/validator.h>

meshsync_status msy_versions_poll(const struct msy_command *call)
{
    return call->options.interrupt != NULL && call->options.interrupt(call->options.user) != 0
               ? msy_fail(call->error, MESHSYNC_E_CANCELLED, "the search was interrupted")
               : MESHSYNC_OK;
}

/* Visits the siblings of the entry that the snapshot read last. */
static meshsync_status versions_entry(const struct msy_versions *at, meshsync_snapshot *snapshot,
                                      const meshsync_entry *entry)
{
    if (entry->kind != 0 || entry->siblings_count <= 1) {
        return entry->kind == 0 ? at->visit(at, entry->key, &entry->value) : MESHSYNC_OK;
    }
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < entry->siblings_count && status == MESHSYNC_OK; i++) {
        meshsync_sibling sibling;
        status = meshsync_sibling_at(snapshot, i, &sibling, at->call->error);
        status = status == MESHSYNC_OK ? at->visit(at, entry->key, &sibling.value) : status;
    }
    return status;
}

/* At a tag, the collection may be missing or have another type. */
static meshsync_status versions_optional(meshsync_status status)
{
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_TYPE ? MESHSYNC_OK
                                                                       : msy_versions_ended(status);
}

static meshsync_status versions_scan(const struct msy_versions *at, meshsync_snapshot *snapshot,
                                     meshsync_path below)
{
    const meshsync_scan_options options = {.size = sizeof options, .below = below, .deep = 1};
    meshsync_error *error = at->call->error;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status =
        meshsync_scan_open(snapshot, at->collection->name, &options, &scan, error);
    for (uint8_t i = 1; status == MESHSYNC_OK; i++) {
        meshsync_snapshot_release(snapshot);
        status = meshsync_scan_next(scan, &entry, error);
        status = status == MESHSYNC_OK ? versions_entry(at, snapshot, &entry) : status;
        status = status == MESHSYNC_OK && i == 0 ? msy_versions_poll(at->call) : status;
    }
    meshsync_scan_close(scan);
    return versions_optional(status);
}

static meshsync_status versions_read(struct msy_versions *at, meshsync_snapshot *snapshot)
{
    meshsync_status status =
        at->paths == NULL ? versions_scan(at, snapshot, (meshsync_path){NULL, 0}) : MESHSYNC_OK;
    for (size_t i = 0; at->paths != NULL && i < at->paths_count && status == MESHSYNC_OK; i++) {
        meshsync_entry entry;
        at->path = &at->paths[i];
        meshsync_snapshot_release(snapshot);
        status = meshsync_get(snapshot, at->collection->name, at->path, &entry, at->call->error);
        status = status == MESHSYNC_OK ? versions_entry(at, snapshot, &entry) : status;
        if (status == MESHSYNC_OK && (at->collection->type == MESHSYNC_MAP || entry.kind != 0)) {
            status = versions_scan(at, snapshot, *at->path);
        }
        status = versions_optional(status);
    }
    return status;
}

meshsync_status msy_versions_at(struct msy_versions *at, const char *tag)
{
    meshsync_error *error = at->call->error;
    meshsync_snapshot *snapshot = NULL;
    meshsync_status status = tag != NULL
                                 ? meshsync_snapshot_open_at(at->space, tag, &snapshot, error)
                                 : meshsync_snapshot_open(at->space, &snapshot, error);
    if (status != MESHSYNC_OK) { /* A tag that has lost its data has no copies. */
        return tag != NULL && status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
    }
    at->lineage = NULL;
    status = meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_IGNORE, error);
    status = status == MESHSYNC_OK ? versions_read(at, snapshot) : status;
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_OK ? msy_versions_poll(at->call) : status;
}

meshsync_status msy_versions_retained(struct msy_versions *at)
{
    meshsync_tag tag = {.size = sizeof tag};
    meshsync_status status = at->collection->compacted ? msy_versions_at(at, NULL) : MESHSYNC_E_END;
    while (status == MESHSYNC_OK) {
        status = meshsync_tag_next(at->space, tag.name, &tag, at->call->error);
        if (status == MESHSYNC_OK && tag.of[0] == '\0' && tag.clash == 0) {
            status = msy_versions_at(at, tag.name);
        }
    }
    return msy_versions_ended(status);
}

static meshsync_status versions_history(struct msy_versions *at)
{
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    meshsync_status status =
        meshsync_history_open(at->space, at->collection->name, at->path, &history, at->call->error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_history_next(history, &change, at->call->error)) == MESHSYNC_OK) {
        at->lineage = change.lineage;
        for (size_t i = 0; i < change.ops_count && status == MESHSYNC_OK; i++) {
            const meshsync_history_op *op = &change.ops[i];
            status = op->type == MESHSYNC_EVENT_PUT ? at->visit(at, op->key, &op->value) : status;
        }
    }
    meshsync_history_close(history);
    return status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : msy_versions_ended(status);
}

meshsync_status msy_versions_of_feed(struct msy_versions *at, const meshsync_feed_options *options,
                                     meshsync_status (*visit_event)(struct msy_versions *at,
                                                                    const meshsync_event *event))
{
    meshsync_event event = {.size = sizeof event};
    meshsync_feed *feed = NULL;
    meshsync_status status = meshsync_feed_open(at->space, options, &feed, at->call->error);
    for (uint8_t i = 1; status == MESHSYNC_OK; i++) {
        status = meshsync_feed_next(feed, 0, &event, at->call->error);
        if (status == MESHSYNC_OK && event.type == MESHSYNC_EVENT_PUT) {
            status = visit_event(at, &event);
        }
        status = status == MESHSYNC_OK && i == 0 ? msy_versions_poll(at->call) : status;
    }
    meshsync_feed_close(feed);
    return status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : msy_versions_ended(status);
}

meshsync_status msy_versions_of_paths(struct msy_versions *at)
{
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < at->paths_count && status == MESHSYNC_OK; i++) {
        at->path = &at->paths[i];
        status = (uint8_t)i == 0 ? msy_versions_poll(at->call) : MESHSYNC_OK;
        status = status == MESHSYNC_OK ? versions_history(at) : status;
    }
    return status == MESHSYNC_OK ? msy_versions_retained(at) : status;
}
