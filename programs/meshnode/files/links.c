/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves paths through symbolic links, as the kernel would in the collection's synced folder. */
#include "files/links.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/link_walk.h"
#include "commit.h"

enum {
    LINKS_PATH_BYTES = MESHSYNC_FILE_PATH_BYTES_MAX,
    LINKS_INLINE_BYTES_MAX = 128, /* A reference holds a target of up to this size itself. */
    LINKS_KEY_HEAD_BYTES = 440    /* The part of a long path that its key starts with. */
};

struct links_walk {
    struct reading *reading;
    const char *collection, *pin;
    uint64_t *hlc; /* Gets the newest write on the way, unless it is NULL. */
    meshsync_status status;
    const char *problem; /* Why the last resolution returned MESHSYNC_E_NOT_FOUND. */
    bool is_file;        /* Otherwise at.path is empty or ends with a slash. */
    bool is_link;        /* The last name of the path is a link. */
    meshsync_entry entry;
    struct msy_link_walk at;
};

static meshsync_content_description links_describe(const meshsync_value *value)
{
    meshsync_content_description about = {.size = sizeof about};
    if (value->type == MESHSYNC_VALUE_CONTENT &&
        meshsync_content_describe(value, &about, NULL) != MESHSYNC_OK) {
        about.kind = MESHSYNC_CONTENT_BYTES; /* Reading it reports the error. */
    }
    return about;
}

static bool links_is_link(const meshsync_entry *entry)
{
    return links_describe(&entry->value).kind == MESHSYNC_CONTENT_SYMLINK;
}

static bool links_starts_with(meshsync_bytes path, meshsync_bytes prefix)
{
    return prefix.len == 0 ||
           (path.len >= prefix.len && memcmp(path.data, prefix.data, prefix.len) == 0);
}

static meshsync_bytes links_path(const struct links_walk *walk)
{
    return (meshsync_bytes){(const uint8_t *)walk->at.path, walk->at.len};
}

typedef meshsync_status (*links_visit_fn)(void *user, meshsync_bytes path,
                                          const meshsync_entry *entry);

/* Visits the entries whose paths have a prefix, and returns MESHSYNC_E_END after the last. Without
 * `visit`, returns MESHSYNC_OK at the first. */
static meshsync_status links_scan(const struct links_walk *walk, meshsync_bytes prefix,
                                  links_visit_fn visit, void *user)
{
    struct reading *reading = walk->reading;
    const size_t head = prefix.len < LINKS_KEY_HEAD_BYTES ? prefix.len : LINKS_KEY_HEAD_BYTES;
    const meshsync_scan_options options = {
        .size = sizeof options, .prefix = {prefix.data, head}, .deep = 1};
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status =
        meshsync_scan_open(reading->snapshot, walk->collection, &options, &scan, &reading->error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, &reading->error)) == MESHSYNC_OK) {
        uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
        meshsync_bytes path = links_describe(&entry.value).path;
        if (path.len == 0) {
            path.data = scratch;
            status = meshsync_entry_part(entry.key, 0, scratch, &path.len);
        }
        if (status == MESHSYNC_OK && (head == prefix.len || links_starts_with(path, prefix))) {
            if (visit == NULL) {
                break;
            }
            status = visit(user, path, &entry);
        }
        meshsync_snapshot_release(reading->snapshot);
    }
    meshsync_scan_close(scan);
    return status;
}

/* Reads the target of the link in walk->entry. An impossible one counts as empty. */
static meshsync_status links_read_target(struct links_walk *walk)
{
    struct reading *reading = walk->reading;
    const meshsync_value *value = &walk->entry.value;
    const uint64_t size = links_describe(value).bytes;
    meshsync_content_options options = {.size = sizeof options};
    meshsync_content *content = NULL;
    meshsync_status status = MESHSYNC_OK;
    walk->at.target_len = 0;
    if (size == 0 || size >= LINKS_PATH_BYTES) {
        return MESHSYNC_OK;
    }
    if (size > LINKS_INLINE_BYTES_MAX) {
        (void)read_timeout(reading->ctx, 30000, &options.stall_ms); /* The command checks it. */
        options.stall_ms += options.stall_ms == 0 ? 1 : 0;          /* 0 selects the default. */
        if (walk->pin != NULL) {
            status = meshsync_content_pin(reading->space, walk->pin, value, 1, &reading->error);
        }
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_content_open(reading->space, value, &options, &content, &reading->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_content_read(content, 0, walk->at.target, (size_t)size,
                                       &walk->at.target_len, &reading->error);
    }
    meshsync_content_close(content);
    return status;
}

meshsync_status links_raise_time(struct reading *reading, const meshsync_entry *entry,
                                 uint64_t *hlc)
{
    meshsync_sibling last = {.hlc = 0};
    const meshsync_status status =
        entry->kind == ENTRY_VALUE && entry->siblings_count > 0
            ? meshsync_sibling_at(reading->snapshot, entry->siblings_count - 1, &last,
                                  &reading->error)
            : MESHSYNC_OK;
    *hlc = last.hlc > *hlc ? last.hlc : *hlc;
    return status;
}

static enum msy_walk_step links_look(void *user, struct msy_link_walk *at)
{
    struct links_walk *walk = user;
    uint8_t bytes[MESHSYNC_FILE_KEY_BYTES_MAX];
    meshsync_bytes key = {bytes, 0};
    const meshsync_path path = {&key, 1};
    walk->status = MESHSYNC_E_NOT_FOUND;
    if (meshsync_file_key(at->path, bytes, &key.len, NULL) != MESHSYNC_OK) {
        return MSY_WALK_STOP;
    }
    meshsync_snapshot_release(walk->reading->snapshot);
    meshsync_status status = meshsync_get(walk->reading->snapshot, walk->collection, &path,
                                          &walk->entry, &walk->reading->error);
    if (status == MESHSYNC_OK && walk->hlc != NULL &&
        links_describe(&walk->entry.value).kind != MESHSYNC_CONTENT_DIRECTORY) {
        status = links_raise_time(walk->reading, &walk->entry, walk->hlc);
    }
    if (status == MESHSYNC_OK && links_is_link(&walk->entry)) {
        walk->is_link = walk->is_link || at->rest[0] == '\0';
        walk->status = links_read_target(walk);
        return walk->status == MESHSYNC_OK ? MSY_WALK_FOLLOW : MSY_WALK_STOP;
    }
    walk->is_file = status == MESHSYNC_OK &&
                    links_describe(&walk->entry.value).kind != MESHSYNC_CONTENT_DIRECTORY;
    if (walk->is_file) {
        walk->status = at->rest[0] == '\0' ? status : MESHSYNC_E_NOT_FOUND;
        return MSY_WALK_STOP;
    }
    if (status == MESHSYNC_E_NOT_FOUND) {
        at->path[at->len] = '/';
        status =
            links_scan(walk, (meshsync_bytes){(const uint8_t *)at->path, at->len + 1}, NULL, NULL);
    }
    walk->status = status == MESHSYNC_E_END ? MESHSYNC_E_NOT_FOUND : status;
    return status == MESHSYNC_OK ? MSY_WALK_ENTER : MSY_WALK_STOP;
}

/* Ends the validity of everything that was borrowed from the snapshot. */
static meshsync_status links_resolve(struct links_walk *walk, meshsync_bytes path)
{
    uint8_t key[MESHSYNC_FILE_KEY_BYTES_MAX];
    char text[LINKS_PATH_BYTES] = "";
    size_t len = 0;
    walk->at.len = 0;
    walk->is_file = false;
    walk->is_link = false;
    walk->status = MESHSYNC_E_NOT_FOUND;
    if (path.len > 0 && path.len < sizeof text) {
        memcpy(text, path.data, path.len);
    }
    const enum msy_walk_end end = meshsync_file_key(text, key, &len, NULL) == MESHSYNC_OK
                                      ? msy_walk_links(&walk->at, text, path.len, links_look, walk)
                                      : MSY_WALK_NO_PATH;
    walk->problem = end == MSY_WALK_OUTSIDE ? "leads outside the collection"
                    : end == MSY_WALK_LOOP  ? "leads through a loop or more than 40 links"
                                            : "leads to a missing file";
    return end == MSY_WALK_DONE || end == MSY_WALK_STOPPED ? walk->status : MESHSYNC_E_NOT_FOUND;
}

static struct links_walk *links_new(struct reading *reading, const char *collection,
                                    const char *pin)
{
    struct links_walk *walk = malloc(sizeof *walk);
    if (walk != NULL) {
        walk->reading = reading;
        walk->collection = collection;
        walk->pin = pin;
        walk->hlc = NULL;
    }
    return walk;
}

meshsync_status links_get(struct reading *reading, const char *collection, meshsync_bytes key,
                          meshsync_entry *entry)
{
    const meshsync_path path = {&key, 1};
    meshsync_error *error = &reading->error;
    meshsync_status status = meshsync_get(reading->snapshot, collection, &path, entry, error);
    const bool is_link = status == MESHSYNC_OK && links_is_link(entry);
    if (!is_link && (status != MESHSYNC_E_NOT_FOUND || key.len == 0 ||
                     memchr(key.data, '/', key.len) == NULL)) {
        return status;
    }
    struct links_walk *walk = links_new(reading, collection, NULL);
    if (walk == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    status = links_resolve(walk, key);
    if (status == MESHSYNC_OK && walk->is_file) {
        *entry = walk->entry;
    } else if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        *error = (meshsync_error){.status = is_link ? MESHSYNC_E_TYPE : MESHSYNC_E_NOT_FOUND};
        (void)snprintf(error->message, sizeof error->message, "the symbolic link %s",
                       status == MESHSYNC_OK ? "leads to a directory; name a file in it"
                                             : walk->problem);
        status = error->status;
    }
    free(walk);
    return status;
}

meshsync_status links_follow(struct reading *reading, const char *collection, const char *path,
                             struct links_target *target)
{
    uint8_t bytes[MESHSYNC_FILE_KEY_BYTES_MAX];
    meshsync_bytes key = {bytes, 0};
    memset(target, 0, offsetof(struct links_target, directory));
    if (meshsync_file_key(path, bytes, &key.len, NULL) != MESHSYNC_OK) {
        return MESHSYNC_E_NOT_FOUND;
    }
    meshsync_status status = meshsync_get(reading->snapshot, collection, &(meshsync_path){&key, 1},
                                          &target->entry, &reading->error);
    if (status == MESHSYNC_OK && !links_is_link(&target->entry) &&
        links_describe(&target->entry.value).kind != MESHSYNC_CONTENT_DIRECTORY) {
        return links_raise_time(reading, &target->entry, &target->hlc);
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    struct links_walk *walk = links_new(reading, collection, NULL);
    if (walk == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    walk->hlc = &target->hlc;
    status = links_resolve(walk, meshsync_bytes_of(path));
    target->is_link = walk->is_link;
    if (status == MESHSYNC_OK) {
        target->entry = walk->entry;
        target->is_directory = !walk->is_file;
        target->has_links = walk->at.links > 0;
        memcpy(target->directory, walk->at.path, walk->at.len);
        target->directory[walk->at.len] = '\0';
    }
    free(walk);
    return status;
}

/* ---- Selecting ---- */

struct links_search {
    struct links_selection *selection;
    struct links_walk *walk;
    json_t *prefixes; /* An array of the prefixes to scan. */
    json_t *taken;    /* An object whose keys are the targets so far, so that each is used once. */
};

static meshsync_status links_queue(struct links_search *search, meshsync_bytes prefix)
{
    json_t *text =
        json_stringn_nocheck(prefix.len > 0 ? (const char *)prefix.data : "", prefix.len);
    return json_array_append_new(search->prefixes, text) == 0 ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

static meshsync_bytes links_prefix(const struct links_search *search, size_t index)
{
    const json_t *text = json_array_get(search->prefixes, index);
    return (meshsync_bytes){(const uint8_t *)json_string_value(text), json_string_length(text)};
}

static meshsync_status links_add(struct links_search *search, const meshsync_entry *entry)
{
    return entry->value.type == MESHSYNC_VALUE_CONTENT && search->selection->add != NULL
               ? search->selection->add(search->selection->user, &entry->value)
               : MESHSYNC_OK;
}

/* Adds the file, or queues the directory, that a path leads to. */
static meshsync_status links_take(struct links_search *search, meshsync_bytes path)
{
    struct links_walk *walk = search->walk;
    const meshsync_status status = links_resolve(walk, path);
    walk->at.path[walk->at.len] = '\0';
    if (status != MESHSYNC_OK || json_object_get(search->taken, walk->at.path) != NULL ||
        (json_array_size(search->prefixes) > 0 &&
         links_starts_with(links_path(walk), links_prefix(search, 0)))) {
        return status;
    }
    if (json_object_set_new_nocheck(search->taken, walk->at.path, json_true()) != 0) {
        return MESHSYNC_E_NO_MEMORY;
    }
    return walk->is_file ? links_add(search, &walk->entry) : links_queue(search, links_path(walk));
}

static meshsync_status links_visit(void *user, meshsync_bytes path, const meshsync_entry *entry)
{
    struct links_search *search = user;
    if (!links_is_link(entry)) {
        return links_add(search, entry);
    }
    const meshsync_status status =
        io_alive(&search->walk->reading->ctx->io) ? links_take(search, path) : MESHSYNC_E_CANCELLED;
    search->selection->broken += status == MESHSYNC_E_NOT_FOUND ? 1 : 0;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Queues a prefix, after following the links among its directories. */
static meshsync_status links_take_prefix(struct links_search *search, meshsync_bytes prefix)
{
    struct links_walk *walk = search->walk;
    const uint8_t *slash = prefix.len > 0 ? memrchr(prefix.data, '/', prefix.len) : NULL;
    if (slash == NULL) {
        return links_queue(search, prefix);
    }
    const meshsync_bytes directory = {prefix.data, (size_t)(slash - prefix.data)};
    const size_t tail = prefix.len - directory.len - 1;
    const meshsync_status status = links_resolve(walk, directory);
    if (status == MESHSYNC_OK && !walk->is_file && walk->at.len + tail < LINKS_PATH_BYTES) {
        walk->at.path[walk->at.len] = '\0';
        if (walk->at.links > 0 && search->selection->targets != NULL &&
            json_object_set_new_nocheck(search->selection->targets, walk->at.path, json_true()) !=
                0) {
            return MESHSYNC_E_NO_MEMORY;
        }
        memcpy(walk->at.path + walk->at.len, slash + 1, tail);
        walk->at.len += tail;
        prefix = links_path(walk);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? links_queue(search, prefix)
                                                                   : status;
}

meshsync_status links_select(struct reading *reading, struct links_selection *selection,
                             meshsync_bytes key, enum key_use use)
{
    struct links_search search = {selection,
                                  links_new(reading, selection->collection, selection->pin),
                                  json_array(), json_object()};
    meshsync_status status = MESHSYNC_E_NO_MEMORY;
    if (search.walk != NULL && search.prefixes != NULL && search.taken != NULL) {
        status = use == KEY_PREFIX ? links_take_prefix(&search, key) : links_take(&search, key);
    }
    for (size_t i = 0; status == MESHSYNC_OK && i < json_array_size(search.prefixes); i++) {
        status = links_scan(search.walk, links_prefix(&search, i), links_visit, &search);
        status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    if (selection->targets != NULL && json_object_update(selection->targets, search.taken) != 0) {
        status = MESHSYNC_E_NO_MEMORY;
    }
    json_decref(search.prefixes);
    json_decref(search.taken);
    free(search.walk);
    return status;
}

bool links_has_target(const json_t *targets, const char *path)
{
    if (json_object_size(targets) == 0) {
        return false;
    }
    char *rest = strdup(path);
    bool found = rest == NULL || json_object_get(targets, path) != NULL;
    for (size_t len = strlen(path); !found && len-- > 0;) {
        rest[len] = '\0';
        found = (len == 0 || rest[len - 1] == '/') && json_object_get(targets, rest) != NULL;
    }
    free(rest);
    return found;
}
