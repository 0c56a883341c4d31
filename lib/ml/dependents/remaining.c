/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the copies that erasures have left, because no search can find them once the values are
 * destroyed. The list is a private file, in which each copy has the zero-terminated texts of enum
 * remaining_field. The kinds that can be found again are stored only once they are dismissed.
 */
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include <meshsync/fleet.h>
#include <meshsync/private.h>

#include "base/erase_pending.h"
#include "ml/dependents/copies.h"
#include "ml/dependents/letters.h"
#include "ml/dependents/published.h"
#include "ml/dependents/versions.h"

enum remaining_field {
    REMAINING_KIND,
    REMAINING_SPACE,
    REMAINING_COLLECTION,
    REMAINING_PATH, /* Each part in hex, followed by a dot. */
    REMAINING_REASON,
    REMAINING_COMMAND,
    REMAINING_HLC, /* Of the path's last change when it was listed, in decimal, or "dismissed". */
    REMAINING_FIELDS
};
#define REMAINING_DISMISSED "dismissed"

struct remaining_list {
    char *text;
    size_t len, capacity;
};

struct remaining_copy {
    const char *fields[REMAINING_FIELDS];
    meshsync_path path;
    meshsync_bytes parts[MESHSYNC_PATH_PARTS_MAX];
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
};

struct remaining {
    meshsync_space *space;
    const meshsync_erasure *erasure; /* Without a collection, for a check. */
    meshsync_dependents_options options;
    meshsync_error *error;
    meshsync_status status; /* Of the last callback. */
    char name[sizeof "meshsync.copies-" + 2 * MESHSYNC_SPACE_ID_BYTES];
    struct remaining_list found, stored, kept;
    struct msy_ml_arena arena;
    meshsync_path *paths;
    size_t paths_count, paths_capacity;
    const char *sought; /* What identifies a copy in its command, until that is found. */
};

/* ---- Lists ---- */

static meshsync_status remaining_append(const struct remaining *at, struct remaining_list *list,
                                        const char *const fields[REMAINING_FIELDS])
{
    const size_t start = list->len;
    for (size_t i = 0; i < REMAINING_FIELDS; i++) {
        const size_t len = strlen(fields[i]) + 1;
        const meshsync_status status =
            msy_ml_reserve(&list->text, &list->capacity, list->len + len, 1, at->error);
        if (status != MESHSYNC_OK) {
            list->len = start;
            return status;
        }
        memcpy(list->text + list->len, fields[i], len);
        list->len += len;
    }
    return MESHSYNC_OK;
}

static bool remaining_next(const struct remaining_list *list, size_t *offset,
                           struct remaining_copy *copy)
{
    for (size_t i = 0; i < REMAINING_FIELDS; i++) {
        if (*offset >= list->len || memchr(list->text + *offset, 0, list->len - *offset) == NULL) {
            return false;
        }
        copy->fields[i] = list->text + *offset;
        *offset += strlen(copy->fields[i]) + 1;
    }
    const char *hex = copy->fields[REMAINING_PATH];
    copy->path = (meshsync_path){copy->parts, 0};
    for (size_t used = 0, len = 0;
         *hex != '\0' && copy->path.parts_count < MESHSYNC_PATH_PARTS_MAX &&
         sodium_hex2bin(copy->bytes + used, sizeof copy->bytes - used, hex, strlen(hex), NULL, &len,
                        &hex) == 0 &&
         *hex++ == '.';
         used += len) {
        copy->parts[copy->path.parts_count++] = msy_bytes(copy->bytes + used, len);
    }
    return true;
}

static bool remaining_is(const struct remaining_copy *copy, enum remaining_field field,
                         const char *text)
{
    return strcmp(copy->fields[field], text) == 0;
}

/* The commands differ with the caller's name for the folder, and a path has several reasons. */
static bool remaining_has(const struct remaining_list *list, const struct remaining_copy *sought)
{
    const size_t last = sought->path.parts_count > 0 ? REMAINING_PATH : REMAINING_REASON;
    struct remaining_copy copy;
    for (size_t offset = 0; remaining_next(list, &offset, &copy);) {
        size_t same = REMAINING_SPACE;
        while (same <= last && strcmp(copy.fields[same], sought->fields[same]) == 0) {
            same++;
        }
        if (same > last) {
            return true;
        }
    }
    return false;
}

static meshsync_status remaining_load(struct remaining *at)
{
    struct remaining_list *list = &at->stored;
    meshsync_status status = MESHSYNC_E_LIMIT;
    for (size_t len = 1; status == MESHSYNC_E_LIMIT && len <= MESHSYNC_PRIVATE_BYTES_MAX;) {
        status = msy_ml_reserve(&list->text, &list->capacity, len, 1, at->error);
        if (status == MESHSYNC_OK) {
            status = meshsync_private_read(meshsync_space_node(at->space), at->name,
                                           (uint8_t *)list->text, list->capacity, &len, at->error);
        }
        list->len = status == MESHSYNC_OK ? len : 0;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* ---- The state of a copy ---- */

/* Gets the timestamp of a path's last change, or of its last erasure. It is 0 if there is none. */
static meshsync_status remaining_last(const struct remaining *at, const meshsync_dependent *copy,
                                      bool of_erasure, uint64_t *hlc)
{
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    meshsync_space *space = NULL;
    meshsync_status status =
        meshsync_space_find(meshsync_space_node(at->space), copy->space, &space, at->error);
    *hlc = status == MESHSYNC_E_NOT_FOUND ? UINT64_MAX : 0; /* Leaving it has erased everything. */
    if (status == MESHSYNC_OK) {
        status = meshsync_history_open(space, copy->collection, &copy->path, &history, at->error);
    }
    while (status == MESHSYNC_OK && *hlc == 0 &&
           (status = meshsync_history_next(history, &change, at->error)) == MESHSYNC_OK) {
        *hlc = change.erasure || !of_erasure ? change.hlc : 0;
    }
    meshsync_history_close(history);
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN
               ? MESHSYNC_OK
               : msy_versions_ended(status);
}

static meshsync_dependent remaining_public(const struct remaining_copy *copy)
{
    return (meshsync_dependent){.kind = copy->fields[REMAINING_KIND],
                                .space = copy->fields[REMAINING_SPACE],
                                .collection = copy->fields[REMAINING_COLLECTION],
                                .path = copy->path,
                                .reason = copy->fields[REMAINING_REASON],
                                .command = copy->fields[REMAINING_COMMAND]};
}

static int32_t remaining_see_publication(void *user, const meshsync_dependent *one)
{
    struct remaining *at = user;
    /* The first command names the place. The second depends on the caller's folder. */
    const char *second = strstr(one->command, " && meshnode ");
    const size_t len = second != NULL ? (size_t)(second - one->command) : strlen(one->command);
    if (at->sought != NULL && strncmp(at->sought, one->command, len) == 0) {
        at->sought = NULL;
    }
    return 0;
}

static int32_t remaining_see_letters(void *user, const meshsync_dependent *one)
{
    struct remaining *at = user;
    /* The last word names the connector. The others depend on the caller's folder. */
    if (at->sought != NULL && strcmp(at->sought, strrchr(one->command, ' ')) == 0) {
        at->sought = NULL;
    }
    return 0;
}

static meshsync_status remaining_check(struct remaining *at, const struct remaining_copy *copy,
                                       bool *remains)
{
    const meshsync_dependent one = remaining_public(copy);
    meshsync_status status = MESHSYNC_OK;
    uint64_t hlc = 0;
    *remains = true;
    if (copy->path.parts_count > 0) {
        status = remaining_last(at, &one, true, &hlc);
        *remains = hlc <= strtoull(copy->fields[REMAINING_HLC], NULL, 10);
    } else if (remaining_is(copy, REMAINING_KIND, "published")) {
        struct msy_command call = {.options = {.found = remaining_see_publication, .user = at},
                                   .error = at->error};
        at->sought = one.command;
        status = msy_published_report(&call, at->space, one.collection);
        *remains = at->sought == NULL;
        free(call.text);
    } else if (remaining_is(copy, REMAINING_KIND, "letter")) {
        struct msy_command call = {.options = {.found = remaining_see_letters, .user = at},
                                   .error = at->error};
        at->sought = strrchr(one.command, ' ');
        status = msy_letters_report(&call, at->space, one.collection);
        *remains = at->sought == NULL;
        free(call.text);
    }
    return status;
}

/* ---- Searching ---- */

static int32_t remaining_collect(void *user, const meshsync_dependent *one)
{
    struct remaining *at = user;
    char path[2 * MESHSYNC_PATH_BYTES_MAX + MESHSYNC_PATH_PARTS_MAX + 1], time[24];
    size_t len = 0;
    uint64_t hlc = 0;
    for (size_t i = 0; i < one->path.parts_count; i++) {
        meshsync_hex_format(one->path.parts[i].data, one->path.parts[i].len, path + len);
        len += 2 * one->path.parts[i].len;
        path[len++] = '.';
    }
    path[len] = '\0';
    at->status = len > 0 ? remaining_last(at, one, false, &hlc) : MESHSYNC_OK;
    (void)snprintf(time, sizeof time, "%" PRIu64, hlc);
    if (at->status == MESHSYNC_OK) {
        at->status = remaining_append(at, &at->found,
                                      (const char *[]){one->kind, one->space, one->collection, path,
                                                       one->reason, one->command, time});
    }
    return at->status != MESHSYNC_OK;
}

static int32_t remaining_poll(void *user)
{
    const struct remaining *at = user;
    return at->options.interrupt != NULL ? at->options.interrupt(at->options.user) : 0;
}

/* A failed search must not prevent an erasure, so it counts as a copy. */
static meshsync_status remaining_note_failure(struct remaining *at, meshsync_status status)
{
    char reason[MSY_REASON_BYTES];
    if (status == MESHSYNC_OK || (status == MESHSYNC_E_CANCELLED && at->status == MESHSYNC_OK)) {
        return status;
    }
    (void)snprintf(reason, sizeof reason, "more may remain, because the search failed: %.250s",
                   at->error->message);
    const char *space = meshsync_space_name(at->space), *collection = at->erasure->collection;
    return remaining_append(at, &at->found,
                            (const char *[]){"unsearched", space != NULL ? space : "",
                                             collection != NULL ? collection : "", "", reason, "",
                                             "0"});
}

static meshsync_status remaining_search(struct remaining *at, const meshsync_erasure *erasure)
{
    const meshsync_dependents_options options = {.size = sizeof options,
                                                 .folder = at->options.folder,
                                                 .found = remaining_collect,
                                                 .interrupt = remaining_poll,
                                                 .user = at};
    if (erasure != NULL) {
        return remaining_note_failure(
            at, meshsync_erasure_copies(at->space, erasure, &options, at->error));
    }
    meshsync_status status =
        remaining_note_failure(at, msy_copies_of_pushed(at->space, &options, at->error));
    if (status == MESHSYNC_OK) {
        status = remaining_note_failure(at, msy_copies_of_shared(at->space, &options, at->error));
    }
    return status == MESHSYNC_OK
               ? remaining_note_failure(at, msy_copies_of_folders(at->space, &options, at->error))
               : status;
}

/* A reader reports in a control record, which cannot be redacted. */
static meshsync_status remaining_search_reports(struct remaining *at, meshsync_bytes alias)
{
    char topic[MESHSYNC_TOPIC_BYTES_MAX], text[MESHSYNC_REPORT_BYTES_MAX], reason[MSY_REASON_BYTES];
    meshsync_access access = {.size = sizeof access};
    meshsync_status status = MESHSYNC_OK;
    (void)snprintf(topic, sizeof topic, MSY_ROLLOUTS "/%.*s", (int)alias.len,
                   (const char *)alias.data);
    while ((status = meshsync_access_next(at->space, &access, at->error)) == MESHSYNC_OK &&
           (status = meshsync_report_at(at->space, access.device, topic, 0, text, at->error)) ==
               MESHSYNC_E_END) {
    }
    if (status != MESHSYNC_OK) {
        return remaining_note_failure(at, msy_versions_ended(status));
    }
    (void)snprintf(reason, sizeof reason,
                   "the logs keep readers' reports on %.100s until each reader has reported again "
                   "and each node has run 'space compact'; dismiss this copy then",
                   topic);
    const char *space = meshsync_space_name(at->space);
    return remaining_append(
        at, &at->found,
        (const char *[]){"report", space != NULL ? space : "", MSY_ROLLOUTS, "", reason, "", "0"});
}

static int32_t remaining_add_path(void *user, const char *collection, const meshsync_path *path)
{
    struct remaining *at = user;
    size_t len = path->parts_count * sizeof *path->parts;
    for (size_t i = 0; i < path->parts_count; i++) {
        len += path->parts[i].len;
    }
    if (strcmp(collection, at->erasure->collection) != 0) {
        return 0;
    }
    meshsync_bytes *parts = msy_ml_arena_alloc(&at->arena, len);
    if (parts == NULL || msy_ml_reserve(&at->paths, &at->paths_capacity, at->paths_count + 1,
                                        sizeof *path, NULL) != MESHSYNC_OK) {
        at->status = MESHSYNC_E_NO_MEMORY;
        return 1;
    }
    uint8_t *bytes = (uint8_t *)(parts + path->parts_count);
    for (size_t i = 0; i < path->parts_count; bytes += parts[i++].len) {
        parts[i] =
            msy_bytes(memcpy(bytes, path->parts[i].data, path->parts[i].len), path->parts[i].len);
    }
    at->paths[at->paths_count++] = (meshsync_path){parts, path->parts_count};
    return 0;
}

/* ---- Updating the stored list ---- */

static meshsync_status remaining_save(const struct remaining *at)
{
    const meshsync_bytes bytes = msy_bytes(at->kept.text, at->kept.len);
    return msy_bytes_equal(bytes, msy_bytes(at->stored.text, at->stored.len))
               ? MESHSYNC_OK
               : meshsync_private_write(meshsync_space_node(at->space), at->name, bytes, at->error);
}

/* The other kinds are found again, were spared on purpose, or are not this node's to check. */
static bool remaining_is_tracked(const struct remaining *at, const struct remaining_copy *copy)
{
    if (remaining_is(copy, REMAINING_KIND, "branch")) {
        return (at->erasure->flags & MESHSYNC_ERASE_ONLY_HERE) == 0;
    }
    return remaining_is(copy, REMAINING_KIND, "published") ||
           remaining_is(copy, REMAINING_KIND, "letter") ||
           remaining_is(copy, REMAINING_KIND, "unsearched") ||
           remaining_is(copy, REMAINING_KIND, "report") ||
           (copy->path.parts_count > 0 && !remaining_is(copy, REMAINING_KIND, "source"));
}

/* True if the node's store has the copy, or may have it. The erasure is then incomplete. */
static bool remaining_is_in_store(const struct remaining *at, const struct remaining_copy *copy)
{
    return remaining_is_tracked(at, copy) && !remaining_is(copy, REMAINING_KIND, "published") &&
           !remaining_is(copy, REMAINING_KIND, "letter");
}

static bool remaining_has_tracked(const struct remaining *at)
{
    struct remaining_copy copy;
    for (size_t offset = 0; remaining_next(&at->found, &offset, &copy);) {
        if (remaining_is_tracked(at, &copy)) {
            return true;
        }
    }
    return false;
}

static void remaining_store_found(void *user)
{
    struct remaining *at = user;
    struct remaining_copy copy;
    meshsync_status status = remaining_load(at);
    at->kept.len = 0;
    for (size_t offset = 0; status == MESHSYNC_OK && remaining_next(&at->found, &offset, &copy);) {
        status =
            remaining_is_tracked(at, &copy) ? remaining_append(at, &at->kept, copy.fields) : status;
    }
    for (size_t offset = 0; status == MESHSYNC_OK && remaining_next(&at->stored, &offset, &copy);) {
        status = remaining_has(&at->found, &copy) && remaining_is_tracked(at, &copy)
                     ? status
                     : remaining_append(at, &at->kept, copy.fields);
    }
    at->status = status == MESHSYNC_OK ? remaining_save(at) : status;
}

/* Drops the stored copies that are gone or dismissed. at->found has those that were found again. */
static void remaining_settle(void *user)
{
    struct remaining *at = user;
    struct remaining_copy copy;
    meshsync_status status = remaining_load(at);
    at->kept.len = 0;
    for (size_t offset = 0; status == MESHSYNC_OK && remaining_next(&at->stored, &offset, &copy);) {
        bool remains = !at->options.dismiss;
        if (remains && remaining_is(&copy, REMAINING_HLC, REMAINING_DISMISSED)) {
            remains = remaining_has(&at->found, &copy);
        } else if (remains) {
            status = remaining_check(at, &copy, &remains);
        }
        status = status == MESHSYNC_OK && remains ? remaining_append(at, &at->kept, copy.fields)
                                                  : status;
    }
    for (size_t offset = 0; status == MESHSYNC_OK && at->options.dismiss &&
                            remaining_next(&at->found, &offset, &copy);) {
        copy.fields[REMAINING_HLC] = REMAINING_DISMISSED;
        status = remaining_append(at, &at->kept, copy.fields);
    }
    at->status = status == MESHSYNC_OK ? remaining_save(at) : status;
}

static meshsync_status remaining_update(struct remaining *at, meshsync_private_fn update)
{
    const meshsync_status status =
        meshsync_private_locked(meshsync_space_node(at->space), at->name, update, at, at->error);
    return status == MESHSYNC_OK ? at->status : status;
}

/* ---- Erasing and checking ---- */

static meshsync_status remaining_report(const struct remaining *at,
                                        const struct remaining_copy *copy)
{
    const meshsync_dependent one = remaining_public(copy);
    return at->options.found(at->options.user, &one) == 0
               ? MESHSYNC_OK
               : msy_fail(at->error, MESHSYNC_E_CANCELLED, "the callback cancelled the list");
}

static meshsync_status remaining_erase(struct remaining *at, meshsync_erase_report *report)
{
    meshsync_erasure expanded = *at->erasure;
    struct remaining_copy copy;
    meshsync_status status =
        meshsync_erasure_paths(at->space, at->erasure, remaining_add_path, at, at->error);
    expanded.paths = at->paths;
    expanded.paths_count = at->paths_count;
    status = at->status != MESHSYNC_OK ? msy_ml_no_memory(at->error) : status;
    if (status == MESHSYNC_OK && !msy_collection_is_reserved(expanded.collection)) {
        status = remaining_search(at, &expanded);
    }
    const bool of_rollouts = strcmp(expanded.collection, MSY_ROLLOUTS) == 0;
    for (size_t i = 0; status == MESHSYNC_OK && of_rollouts && i < at->paths_count; i++) {
        status = remaining_search_reports(at, at->paths[i].parts[0]);
    }
    if (status == MESHSYNC_OK && remaining_has_tracked(at)) {
        status = remaining_update(at, remaining_store_found);
        /* An erasure is one way to free a full disk. The caller still gets the list. */
        status = status == MESHSYNC_E_DISK_FULL ? MESHSYNC_OK : status;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_error failure = {.status = MESHSYNC_OK};
    meshsync_erasure searched = *at->erasure;
    searched.flags |= MSY_ERASE_SEARCHED;
    const meshsync_status erased =
        msy_erase_allow_pending(meshsync_erase(at->space, &searched, report, &failure), &failure);
    at->status = MESHSYNC_OK;
    status = erased == MESHSYNC_OK ? remaining_search(at, NULL) : MESHSYNC_OK;
    /* A failed erasure may have destroyed the values, so the copies are reported all the same. */
    for (size_t offset = 0; status == MESHSYNC_OK && remaining_next(&at->found, &offset, &copy);) {
        bool remains = true;
        if (erased == MESHSYNC_OK && remaining_is(&copy, REMAINING_KIND, "branch")) {
            status = remaining_check(at, &copy, &remains);
        }
        status = status == MESHSYNC_OK && remains ? remaining_report(at, &copy) : status;
        if (remains && remaining_is_in_store(at, &copy) &&
            report->held_by == MESHSYNC_HELD_BY_NOTHING) {
            report->held_by = MESHSYNC_HELD_BY_COPY;
        }
    }
    *at->error = erased != MESHSYNC_OK ? failure : *at->error;
    return erased != MESHSYNC_OK ? erased : status;
}

/* Lists, or dismisses, the note that a plain meshsync_erase() leaves. */
static meshsync_status remaining_check_unsearched(struct remaining *at)
{
    meshsync_node *node = meshsync_space_node(at->space);
    const char *space = meshsync_space_name(at->space);
    const uint8_t *id = meshsync_space_id(at->space);
    char name[MSY_ERASE_UNSEARCHED_NAME_BYTES];
    uint8_t byte = 0;
    size_t len = 0;
    if (space == NULL || id == NULL) {
        return meshsync_erase(at->space, NULL, NULL, at->error); /* It names the cause. */
    }
    msy_erase_unsearched_name(id, name);
    const meshsync_status status = meshsync_private_read(node, name, &byte, 1, &len, at->error);
    if (status != MESHSYNC_OK || len == 0) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (at->options.dismiss) {
        return meshsync_private_write(node, name, msy_bytes(NULL, 0), at->error);
    }
    const char *note =
        "a program erased values with meshsync_erase(), which does not search for "
        "copies under other keys; look for them yourself, and then dismiss this note";
    return remaining_append(at, &at->found,
                            (const char *[]){"unsearched", space, "", "", note, "", "0"});
}

static meshsync_status remaining_check_all(struct remaining *at, meshsync_erase_report *report)
{
    struct remaining_copy copy;
    bool has_any = false;
    meshsync_status status =
        msy_erase_allow_pending(meshsync_erase(at->space, NULL, report, at->error), at->error);
    status = status == MESHSYNC_OK ? remaining_search(at, at->erasure) : status;
    status = status == MESHSYNC_OK ? remaining_search(at, NULL) : status;
    status = status == MESHSYNC_OK ? remaining_check_unsearched(at) : status;
    status = status == MESHSYNC_OK ? remaining_load(at) : status;
    if (status == MESHSYNC_OK &&
        (at->stored.len > 0 || (at->options.dismiss && at->found.len > 0))) {
        status = remaining_update(at, remaining_settle);
    }
    for (size_t offset = 0; status == MESHSYNC_OK && remaining_next(&at->found, &offset, &copy);) {
        if (!remaining_has(&at->kept, &copy)) {
            has_any = true;
            status = remaining_report(at, &copy);
        }
    }
    for (size_t offset = 0; status == MESHSYNC_OK && remaining_next(&at->kept, &offset, &copy);) {
        if (!remaining_is(&copy, REMAINING_HLC, REMAINING_DISMISSED)) {
            has_any = true;
            status = remaining_report(at, &copy);
        }
    }
    if (status == MESHSYNC_OK && report->held_by == MESHSYNC_HELD_BY_DAMAGED_FILE &&
        at->options.folder != NULL) {
        struct msy_command call = {.options = at->options, .error = at->error};
        status = msy_copies_report_damaged(&call, meshsync_space_name(at->space), "");
        free(call.text);
    }
    if (has_any && report->held_by == MESHSYNC_HELD_BY_NOTHING) {
        report->held_by = MESHSYNC_HELD_BY_COPY;
    }
    return status;
}

meshsync_status meshsync_erase_with_copies(meshsync_space *space, const meshsync_erasure *erasure,
                                           const meshsync_dependents_options *options,
                                           meshsync_erase_report *report, meshsync_error *error)
{
    meshsync_erasure full = {.size = sizeof full};
    meshsync_erase_report done = {.size = sizeof done};
    meshsync_error inner = {.status = MESHSYNC_OK};
    struct msy_command call;
    struct remaining at = {.space = space, .erasure = &full, .error = &inner};
    const uint8_t *id = meshsync_space_id(space);
    if (id == NULL) {
        return meshsync_erase(space, NULL, NULL, error); /* It names what is wrong with `space`. */
    }
    meshsync_status status = msy_command_init(&call, options, &inner);
    if (status == MESHSYNC_OK && erasure != NULL) {
        status = msy_check_read_sized(erasure, &full, sizeof full, "erasure", &inner);
        status =
            status == MESHSYNC_OK ? msy_ml_given(full.collection, "collection", &inner) : status;
    }
    if (status == MESHSYNC_OK && erasure != NULL && call.options.dismiss) {
        status = msy_fail(&inner, MESHSYNC_E_INVALID, "copies are dismissed without keys to erase");
    }
    if (status == MESHSYNC_OK) {
        at.options = call.options;
        meshsync_hex_format(id, MESHSYNC_SPACE_ID_BYTES, stpcpy(at.name, "meshsync.copies-"));
        status = erasure != NULL ? remaining_erase(&at, &done) : remaining_check_all(&at, &done);
    }
    msy_ml_arena_fini(&at.arena);
    free(at.paths);
    free(at.found.text);
    free(at.stored.text);
    free(at.kept.text);
    if (status != MESHSYNC_OK && error != NULL) {
        *error = inner;
    }
    return status == MESHSYNC_OK ? msy_erase_conclude(&done, report, error) : status;
}
