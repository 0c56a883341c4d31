/* SPDX-License-Identifier: Apache-2.0 */
/* Matches the paths of an erasure against the history, expands directories, and follows the
 * records of branches (docs/internals/branches.md). */
#include "api/erase_targets.h"

#include <meshsync/validator.h>

#include <stdio.h>
#include <stdlib.h>

#include <meshsync/version.h>

#include "api/check_arguments.h"
#include "base/branch_records.h"
#include "base/dynamic_array.h"
#include "base/interrupt.h"
#include "base/path_encoding.h"
#include "base/removed_words.h"
#include "node/table_hooks.h"
#include "wire/value_content.h"

enum {
    TARGETS_SHOWN_BYTES = 48,         /* A message must also hold its remedy. */
    TARGETS_DIRECTORY_BYTES_MAX = 440 /* The key of a long path shows only this much of it. */
};

struct targets {
    meshsync_space *space;
    struct msy_alloc *alloc;
    const meshsync_erasure *erasure;
    meshsync_error *error;
    struct msy_erase_targets *found;
    struct msy_buf below; /* The keys that the last search by prefix has found. */
    struct msy_erase_path next;
    bool has_fields; /* True to put whole paths in `below`. */
    bool is_upward;  /* True while the sources are being followed. */
};

/* What the history of a path shows. */
struct targets_trace {
    bool has_value;  /* At or below the path. An empty directory is none. */
    bool had_value;  /* One that is erased already. */
    bool is_written; /* By any op, which may be a delete. */
    bool is_erased;  /* By its last change. */
};

static meshsync_status targets_ended(meshsync_status status)
{
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* An earlier version may lack the collection, have another type for it, or be unreadable. */
static meshsync_status targets_optional(meshsync_status status)
{
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_TYPE ||
                   status == MESHSYNC_E_FORGOTTEN
               ? MESHSYNC_OK
               : targets_ended(status);
}

meshsync_status msy_erase_keys_add(struct msy_buf *keys, meshsync_bytes encoded)
{
    const size_t start = msy_buf_begin(keys);
    (void)msy_buf_append_be16(keys, (uint16_t)encoded.len);
    (void)msy_buf_append(keys, encoded.data, encoded.len);
    return msy_buf_end(keys, start);
}

static void targets_decode(meshsync_bytes encoded, struct msy_erase_path *out)
{
    size_t count = 0;
    out->encoded = encoded;
    for (uint8_t *at = out->bytes;
         count < MESHSYNC_PATH_PARTS_MAX && msy_path_next(&encoded, at, &out->parts[count]);) {
        at += out->parts[count++].len;
    }
    out->path = (meshsync_path){out->parts, count};
}

bool msy_erase_keys_next(struct msy_cursor *keys, struct msy_erase_path *next)
{
    meshsync_bytes encoded;
    uint16_t len = 0;
    if (msy_cursor_left(keys) == 0 || !msy_cursor_be16(keys, &len) ||
        !msy_cursor_bytes(keys, len, &encoded)) {
        return false;
    }
    targets_decode(encoded, next);
    return true;
}

/* ---- Related branches ---- */

static bool targets_has(const struct targets *at, const char *name)
{
    for (uint32_t i = 0; i < at->found->count; i++) {
        if (strcmp(at->found->items[i].collection.name, name) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns E_END unless there is such a register or map. */
static meshsync_status targets_describe(const struct targets *at, const char *name,
                                        meshsync_erasable *info)
{
    struct msy_store_txn *txn = NULL;
    struct msy_schema schema = {.type = 0};
    struct msy_watermark watermark = {.past = 0};
    meshsync_status status = msy_node_begin_read(at->space->node, &txn, at->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t space = msy_space_in(txn, at->space->number);
    status = msy_watermark_read(txn, space, &watermark);
    status =
        status == MESHSYNC_OK ? msy_schema_find(txn, space, msy_key_name(name), &schema) : status;
    status = status == MESHSYNC_OK ? msy_schema_check_exists(txn, space, &schema) : status;
    msy_node_end_read(txn);
    *info = (meshsync_erasable){.size = sizeof *info,
                                .type = schema.type,
                                .dropped = status == MESHSYNC_E_NOT_FOUND,
                                .compacted = watermark.past > 0};
    (void)snprintf(info->name, sizeof info->name, "%s", name);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    return info->type == MESHSYNC_REGISTER || info->type == MESHSYNC_MAP ? MESHSYNC_OK
                                                                         : MESHSYNC_E_END;
}

static meshsync_status targets_add(struct targets *at, const char *name)
{
    struct msy_erase_targets *found = at->found;
    if (!msy_array_grow(at->alloc, &found->items, &found->cap, found->count + 1,
                        sizeof *found->items)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct msy_erase_target *target = &found->items[found->count];
    const meshsync_status status = targets_describe(at, name, &target->collection);
    if (status == MESHSYNC_OK) {
        msy_buf_init(&target->keys, at->alloc, SIZE_MAX / 2);
        found->count++;
    }
    return status;
}

/* Adds the source of a known branch, or the branch of a known source. Any writer can store the
 * record that names the two. */
static meshsync_status targets_relate(struct targets *at, const char *branch, const char *source)
{
    const char *known = at->is_upward ? branch : source, *other = at->is_upward ? source : branch;
    return !targets_has(at, known) || targets_has(at, other) || msy_collection_is_reserved(other) ||
                   msy_check_name(other, "name", NULL) != MESHSYNC_OK
               ? MESHSYNC_OK
               : targets_ended(targets_add(at, other));
}

static meshsync_status targets_follow_tags(struct targets *at)
{
    const size_t note_len = strlen(MSY_BRANCHES_NOTE);
    meshsync_tag tag = {.size = sizeof tag};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && (status = meshsync_tag_next(at->space->handle, tag.name, &tag,
                                                                at->error)) == MESHSYNC_OK) {
        char branch[sizeof tag.name];
        char *suffix = strrchr(memcpy(branch, tag.name, sizeof branch), '.');
        if (suffix != NULL && (strcmp(suffix, ".base") == 0 || strcmp(suffix, ".part") == 0) &&
            strncmp(tag.note, MSY_BRANCHES_NOTE, note_len) == 0) {
            *suffix = '\0';
            status = targets_relate(at, branch, tag.note + note_len);
        }
    }
    return targets_ended(status);
}

/* If the name of a deleted branch is in use again, the same key may be another one there. */
static meshsync_status targets_follow_deletion(struct targets *at, meshsync_bytes key)
{
    char names[2][MESHSYNC_NAME_BYTES_MAX + 1];
    meshsync_erasable branch = {.dropped = 0};
    targets_decode(key, &at->next);
    for (size_t i = 0; i < 2; i++) {
        const meshsync_bytes name = at->next.parts[i + 1];
        if (at->next.path.parts_count != 3 || name.len == 0 || name.len >= sizeof names[i]) {
            return MESHSYNC_OK;
        }
        (void)snprintf(names[i], sizeof names[i], "%.*s", (int)name.len, (const char *)name.data);
    }
    const meshsync_status status = targets_describe(at, names[0], &branch);
    return status == MESHSYNC_OK && branch.dropped ? targets_relate(at, names[0], names[1])
                                                   : targets_ended(status);
}

static meshsync_status targets_follow_deletions(struct targets *at)
{
    const meshsync_bytes part = meshsync_bytes_of(MSY_BRANCHES_DELETED);
    const meshsync_scan_options options = {.size = sizeof options, .below = {&part, 1}, .deep = 1};
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status = meshsync_snapshot_open(at->space->handle, &snapshot, at->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(snapshot, MSY_BRANCHES, &options, &scan, at->error);
    }
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, at->error)) == MESHSYNC_OK) {
        status = targets_follow_deletion(at, entry.key);
    }
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    return targets_optional(status);
}

/* Finds the sources first, and then all their branches. One name can have been a branch of several
 * sources in turn, so a deleted branch never leads to a source. */
static meshsync_status targets_find_branches(struct targets *at, bool is_upward)
{
    meshsync_status status = MESHSYNC_OK;
    at->is_upward = is_upward;
    for (uint32_t known = 0; status == MESHSYNC_OK && known < at->found->count;) {
        known = at->found->count;
        status = targets_follow_tags(at);
        status = status == MESHSYNC_OK && !is_upward ? targets_follow_deletions(at) : status;
    }
    return status;
}

static meshsync_status targets_find_related(struct targets *at)
{
    const meshsync_status status = targets_find_branches(at, true);
    return status == MESHSYNC_OK ? targets_find_branches(at, false) : status;
}

meshsync_status msy_erase_targets_related(meshsync_space *space, const char *collection,
                                          struct msy_erase_targets *targets, meshsync_error *error)
{
    struct targets at = {
        .space = space, .alloc = &space->node->alloc, .error = error, .found = targets};
    const meshsync_status status = targets_add(&at, collection);
    return status == MESHSYNC_OK ? targets_find_related(&at) : targets_ended(status);
}

/* ---- The history of a path ---- */

static void targets_note_op(const meshsync_history_op *op, struct targets_trace *trace)
{
    struct msy_reference file;
    const bool is_directory = op->value.type == MESHSYNC_VALUE_CONTENT &&
                              msy_reference_decode(op->value.bytes, &file) &&
                              file.kind == MSY_CONTENT_DIRECTORY;
    trace->is_written = true;
    trace->has_value = trace->has_value || (op->type == MESHSYNC_EVENT_PUT && !is_directory);
    trace->had_value = trace->had_value || op->type == MESHSYNC_EVENT_ERASED;
}

static meshsync_status targets_trace(const struct targets *at, const meshsync_erasable *collection,
                                     const struct msy_erase_path *path, struct targets_trace *trace)
{
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    meshsync_status status = meshsync_history_open(at->space->handle, collection->name, &path->path,
                                                   &history, at->error);
    *trace = (struct targets_trace){.has_value = status == MESHSYNC_E_LIMIT}; /* Of many fields. */
    for (bool is_last = true;
         status == MESHSYNC_OK && !trace->has_value &&
         (status = meshsync_history_next(history, &change, at->error)) == MESHSYNC_OK;
         is_last = false) {
        trace->is_erased = trace->is_erased || (is_last && change.erasure);
        for (size_t i = 0; i < change.ops_count; i++) {
            if (change.ops[i].key.len >= path->encoded.len) {
                targets_note_op(&change.ops[i], trace);
            }
        }
    }
    meshsync_history_close(history);
    return status == MESHSYNC_E_LIMIT ? MESHSYNC_OK : targets_optional(status);
}

/* ---- Keys with a prefix ---- */

/* Notes the key of an encoded path, if that begins with `prefix`. */
static meshsync_status targets_note_below(struct targets *at, meshsync_bytes prefix,
                                          meshsync_bytes path)
{
    const size_t len = at->has_fields ? path.len : msy_path_first_bytes(path);
    return path.len >= prefix.len && memcmp(path.data, prefix.data, prefix.len) == 0
               ? msy_erase_keys_add(&at->below, msy_bytes(path.data, len))
               : MESHSYNC_OK;
}

/* The state keeps a row for each deleted key, until a compaction. */
static meshsync_status targets_search_state(struct targets *at, const char *collection,
                                            meshsync_bytes prefix)
{
    struct msy_store_txn *txn = NULL;
    struct msy_schema schema = {.collection = 0};
    uint8_t key[MSY_KEY_BYTES_MAX];
    meshsync_status status = msy_node_begin_read(at->space->node, &txn, at->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t space = msy_space_in(txn, at->space->number);
    status = msy_schema_find(txn, space, msy_key_name(collection), &schema);
    struct msy_store_each row = {.txn = txn,
                                 .table = MSY_TABLE_STATE,
                                 .prefix = msy_key_state(key, space, schema.collection, prefix),
                                 .releases = true};
    const size_t head = row.prefix.len - prefix.len;
    while (status == MESHSYNC_OK && schema.collection != 0 && msy_store_each(&row)) {
        row.status =
            targets_note_below(at, prefix, msy_bytes(row.key.data + head, row.key.len - head));
    }
    msy_node_end_read(txn);
    return status == MESHSYNC_OK ? targets_ended(row.status) : status;
}

static meshsync_status targets_search_tag(struct targets *at, const char *collection,
                                          const char *tag, meshsync_bytes start,
                                          meshsync_bytes prefix)
{
    const meshsync_scan_options options = {.size = sizeof options, .prefix = start, .deep = 1};
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status =
        meshsync_snapshot_open_at(at->space->handle, tag, &snapshot, at->error);
    status = status == MESHSYNC_OK
                 ? meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_IGNORE, at->error)
                 : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(snapshot, collection, &options, &scan, at->error);
    }
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, at->error)) == MESHSYNC_OK) {
        status = targets_note_below(at, prefix, entry.key);
        meshsync_snapshot_release(snapshot);
    }
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    return targets_optional(status);
}

/* After a compaction, tags and the remaining changes may have keys that the state lacks. */
static meshsync_status targets_search_retained(struct targets *at, const char *collection,
                                               meshsync_bytes start, meshsync_bytes prefix)
{
    const meshsync_feed_options options = {.size = sizeof options,
                                           .collection = collection,
                                           .prefix = start,
                                           .rules = MESHSYNC_RULES_IGNORE};
    meshsync_event event = {.size = sizeof event};
    meshsync_tag tag = {.size = sizeof tag};
    meshsync_feed *feed = NULL;
    meshsync_status status = meshsync_feed_open(at->space->handle, &options, &feed, at->error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_feed_next(feed, 0, &event, at->error)) == MESHSYNC_OK) {
        status = event.type != MESHSYNC_EVENT_OVERFLOW ? targets_note_below(at, prefix, event.key)
                                                       : status;
    }
    meshsync_feed_close(feed);
    status = status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : targets_ended(status);
    while (status == MESHSYNC_OK && (status = meshsync_tag_next(at->space->handle, tag.name, &tag,
                                                                at->error)) == MESHSYNC_OK) {
        if (tag.of[0] == '\0' && tag.clash == 0) {
            status = targets_search_tag(at, collection, tag.name, start, prefix);
        }
    }
    return targets_ended(status);
}

/* Fills at->below with the keys of the paths that begin with `prefix`, whose first part begins
 * with `start`. Without `is_thorough`, the search reads only the state. */
static meshsync_status targets_search(struct targets *at, meshsync_bytes start,
                                      meshsync_bytes prefix, bool is_thorough)
{
    meshsync_status status = MESHSYNC_OK;
    msy_buf_reset(&at->below);
    for (uint32_t i = 0; i < at->found->count && status == MESHSYNC_OK; i++) {
        const meshsync_erasable *collection = &at->found->items[i].collection;
        status = targets_search_state(at, collection->name, prefix);
        if (status == MESHSYNC_OK && collection->compacted && is_thorough) {
            status = targets_search_retained(at, collection->name, start, prefix);
        }
    }
    return status;
}

/* ---- Matching ---- */

/* A branch gets only the paths that it has, so that its history shows no others. */
static meshsync_status targets_take(struct targets *at, const struct msy_erase_path *path)
{
    meshsync_status status = msy_erase_keys_add(&at->found->items[0].keys, path->encoded);
    for (uint32_t i = 1; i < at->found->count && status == MESHSYNC_OK; i++) {
        struct msy_erase_target *branch = &at->found->items[i];
        struct targets_trace trace;
        if (branch->collection.type != MESHSYNC_MAP && path->path.parts_count > 1) {
            continue;
        }
        status = targets_trace(at, &branch->collection, path, &trace);
        /* After a compaction, other nodes may have values of which this one has no trace. */
        if (status == MESHSYNC_OK &&
            (trace.has_value ||
             (!trace.is_erased && (trace.is_written || branch->collection.compacted)))) {
            status = msy_erase_keys_add(&branch->keys, path->encoded);
        }
    }
    return status;
}

static int targets_order(const void *a, const void *b)
{
    return msy_bytes_compare(*(const meshsync_bytes *)a, *(const meshsync_bytes *)b);
}

/* Takes each key of at->below once. */
static meshsync_status targets_take_below(struct targets *at)
{
    struct msy_cursor cursor;
    meshsync_bytes *keys = NULL;
    uint32_t count = 0, cap = 0;
    meshsync_status status = MESHSYNC_OK;
    msy_cursor_init(&cursor, msy_buf_bytes(&at->below));
    while (status == MESHSYNC_OK && msy_erase_keys_next(&cursor, &at->next)) {
        if (msy_array_grow(at->alloc, &keys, &cap, count + 1, sizeof *keys)) {
            keys[count++] = at->next.encoded;
        } else {
            status = MESHSYNC_E_NO_MEMORY;
        }
    }
    if (count > 1) {
        qsort(keys, count, sizeof *keys, targets_order);
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        targets_decode(keys[i], &at->next);
        status =
            i == 0 || !msy_bytes_equal(keys[i - 1], keys[i]) ? targets_take(at, &at->next) : status;
    }
    msy_free(at->alloc, keys, cap * sizeof *keys);
    return status;
}

/* Returns the end of a key as text for a message, or the start of one that is not plain ASCII. */
static const char *targets_show(meshsync_bytes key, char out[TARGETS_SHOWN_BYTES])
{
    const size_t len = key.len < TARGETS_SHOWN_BYTES - 8 ? key.len : TARGETS_SHOWN_BYTES - 8;
    const char *text = (const char *)key.data + key.len - len;
    for (size_t i = 0; i < len; i++) {
        if (text[i] < ' ' || text[i] > '~' || key.data[0] > '~') {
            char described[64];
            (void)snprintf(out, TARGETS_SHOWN_BYTES, " (%.44s)",
                           msy_table_hooks.describe_key(key, described));
            return out;
        }
    }
    (void)snprintf(out, TARGETS_SHOWN_BYTES, " (%s%.*s)", len < key.len ? "..." : "", (int)len,
                   text);
    return out;
}

/* Searches the keys below a directory. */
static meshsync_status targets_search_directory(struct targets *at, meshsync_bytes name,
                                                bool has_slash)
{
    uint8_t start[MESHSYNC_PATH_BYTES_MAX + 1], prefix[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    memcpy(start, name.data, name.len);
    start[name.len] = '/';
    name = msy_bytes(start, name.len + (has_slash ? 0 : 1));
    msy_buf_reset(&at->below);
    return msy_path_append_prefix(prefix, &len, sizeof prefix, name)
               ? targets_search(at, name, msy_bytes(prefix, len),
                                has_slash || (at->erasure->flags & MESHSYNC_ERASE_IF_PRESENT) == 0)
               : MESHSYNC_OK;
}

/* Takes the records of removed words of the text that has this field. Any of them may repeat it. */
static meshsync_status targets_take_removed_words(struct targets *at,
                                                  const struct msy_erase_path *word)
{
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
    const meshsync_bytes prefix = msy_removed_words_prefix(word->encoded, bytes);
    if (prefix.len == 0) {
        return MESHSYNC_OK;
    }
    at->has_fields = true;
    const meshsync_status status = targets_search(at, word->parts[0], prefix, true);
    at->has_fields = false;
    return status == MESHSYNC_OK ? targets_take_below(at) : status;
}

static meshsync_status targets_refuse(const struct targets *at, size_t index, bool is_directory)
{
    const meshsync_erasable *collection = &at->found->items[0].collection;
    char shown[TARGETS_SHOWN_BYTES];
    const char *key = targets_show(at->erasure->paths[index].parts[0], shown);
    if (is_directory) {
        return msy_fail_because(
            at->error, MESHSYNC_E_INVALID, MESHSYNC_REASON_DIRECTORY,
            "key %zu%s is a directory, and nothing was erased: add a / to it to "
            "erase every file that it has ever held",
            index + 1, key);
    }
    return msy_fail_because(
        at->error, MESHSYNC_E_NOT_FOUND, MESHSYNC_REASON_NO_MATCH,
        "%s %zu%s is nowhere in this node's %shistory of \"%s\", and nothing was erased: %s",
        at->erasure->paths[index].parts_count > 1 ? "the field of key" : "key", index + 1, key,
        collection->compacted ? "compacted " : "", collection->name,
        collection->compacted && collection->dropped ? "if it had a typed key, create it again"
                                                     : "check it, or sync first");
}

static meshsync_status targets_match(struct targets *at, size_t index,
                                     const struct msy_erase_path *path)
{
    const meshsync_bytes key = path->parts[0];
    const bool has_slash = key.len > 0 && key.data[key.len - 1] == '/';
    bool is_known = (at->erasure->flags & MESHSYNC_ERASE_IF_PRESENT) != 0;
    bool is_erased = false;
    meshsync_status status = msy_interrupt_poll(at->error);
    for (uint32_t i = 0; i < at->found->count && status == MESHSYNC_OK; i++) {
        struct targets_trace trace;
        status = targets_trace(at, &at->found->items[i].collection, path, &trace);
        if (status == MESHSYNC_OK && (trace.has_value || trace.had_value)) {
            return targets_take(at, path);
        }
        is_known = is_known || trace.is_written || trace.is_erased;
        is_erased = is_erased || trace.is_erased;
    }
    /* The histories of other nodes may have records of the word whose names this node lacks. */
    if (status == MESHSYNC_OK && !is_erased && at->found->items[0].collection.compacted &&
        msy_is_text_word_path(path->encoded)) {
        return msy_fail(at->error, MESHSYNC_E_FORGOTTEN,
                        "the field of key %zu is a word whose history is compacted, and nothing "
                        "was erased: erase the whole text, or use a node with a longer history",
                        index + 1);
    }
    if (status == MESHSYNC_OK && has_slash && key.len > TARGETS_DIRECTORY_BYTES_MAX) {
        return msy_fail(at->error, MESHSYNC_E_LIMIT,
                        "the path of directory %zu is too long: erase each of its files",
                        index + 1);
    }
    if (status == MESHSYNC_OK && path->path.parts_count == 1 && key.len > 0) {
        status = targets_search_directory(at, key, has_slash);
        if (status == MESHSYNC_OK && at->below.len > 0) {
            return has_slash ? targets_take_below(at) : targets_refuse(at, index, true);
        }
    }
    if (status == MESHSYNC_OK && !is_known && path->path.parts_count == 1) {
        status = msy_table_hooks.find_letter(at->space, at->erasure->collection, key, &is_known,
                                             at->error);
    }
    if (status == MESHSYNC_OK && !is_known) {
        status = targets_search(at, key, path->encoded, true);
        status =
            status == MESHSYNC_OK && at->below.len == 0 ? targets_refuse(at, index, false) : status;
    }
    return status == MESHSYNC_OK ? targets_take(at, path) : status;
}

static meshsync_status targets_run(struct targets *at)
{
    const meshsync_erasure *erasure = at->erasure;
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
    struct msy_erase_path path;
    const meshsync_bytes *text = NULL; /* The last key whose removed words were taken. */
    int32_t type = 0;
    meshsync_status status = msy_check_name(erasure->collection, "collection name", at->error);
    if (status == MESHSYNC_OK && erasure->paths_count > 0) {
        status = msy_check_given(erasure->paths, "paths", at->error);
    }
    if (status == MESHSYNC_OK &&
        (erasure->flags & ~(uint64_t)(MESHSYNC_ERASE_IF_PRESENT | MESHSYNC_ERASE_ONLY_HERE)) != 0) {
        status = msy_fail(at->error, MESHSYNC_E_INVALID, "erasure.flags has an unknown bit");
    }
    if (status == MESHSYNC_OK) {
        status = msy_erasure_type(at->space, erasure->collection, &type, at->error);
    }
    status = status == MESHSYNC_OK ? targets_add(at, erasure->collection) : status;
    if (status == MESHSYNC_OK && (erasure->flags & MESHSYNC_ERASE_ONLY_HERE) == 0) {
        status = targets_find_related(at);
    }
    for (size_t i = 0; i < erasure->paths_count && status == MESHSYNC_OK; i++) {
        status = msy_check_path(&erasure->paths[i], bytes, &path.encoded, at->error);
        if (status == MESHSYNC_OK && type != MESHSYNC_MAP && erasure->paths[i].parts_count > 1) {
            status = msy_fail(at->error, MESHSYNC_E_TYPE,
                              "\"%s\" is a register: only maps have fields", erasure->collection);
        }
        if (status == MESHSYNC_OK) {
            targets_decode(path.encoded, &path);
            status = targets_match(at, i, &path);
        }
        if (status == MESHSYNC_OK && msy_is_text_word_path(path.encoded) &&
            (text == NULL || !msy_bytes_equal(*text, path.parts[0]))) {
            text = erasure->paths[i].parts;
            status = targets_take_removed_words(at, &path);
        }
    }
    return status;
}

meshsync_status msy_erase_targets_find(meshsync_space *space, const meshsync_erasure *erasure,
                                       struct msy_erase_targets *targets, meshsync_error *error)
{
    struct targets at = {.space = space,
                         .alloc = &space->node->alloc,
                         .erasure = erasure,
                         .error = error,
                         .found = targets};
    msy_buf_init(&at.below, at.alloc, SIZE_MAX / 2);
    const meshsync_status status = targets_run(&at);
    msy_buf_fini(&at.below);
    return status;
}

void msy_erase_targets_fini(meshsync_space *space, struct msy_erase_targets *targets)
{
    for (uint32_t i = 0; i < targets->count; i++) {
        msy_buf_fini(&targets->items[i].keys);
    }
    msy_free(&space->node->alloc, targets->items, targets->cap * sizeof *targets->items);
}
