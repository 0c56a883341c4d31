/* SPDX-License-Identifier: Apache-2.0 */
/* Searches for copies of the values that an erasure will destroy. Erasing cannot be undone, so a
 * collection that merely has the same key is not listed. */
#include "ml/dependents/copies.h"

#include <meshsync/validator.h>

#include <dirent.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include <meshsync/profile.h>
#include <meshsync/workcopy.h>

#include "base/link_walk.h"
#include "ml/dependents/letters.h"
#include "ml/dependents/published.h"
#include "ml/dependents/relatives.h"
#include "ml/dependents/sources.h"

enum {
    COPIES_MAX = 1 << 20,           /* Bounds the memory for results and for hashes of values. */
    COPIES_VALUE_BYTES_MIN = 16,    /* Shorter values are often equal by chance. */
    COPIES_SAMPLE_BYTES = 64 << 10, /* Enough erased rows to contain the names of their columns. */
    COPIES_PROFILE_GAP = 1000,      /* A search for profiles ends after this many other values. */
    COPIES_PATH_SHOWN_BYTES = 1024, /* The end of a path. It exceeds the longest file name. */
    COPIES_HASH_BYTES = 16
};

/* If a path is found twice, the first of these kinds is reported. */
enum copies_kind { COPIES_EQUAL, COPIES_LINKED, COPIES_PROFILE, COPIES_SAME_KEY, COPIES_UNSEEN };

struct copies_hit {
    struct msy_relative *collection;
    meshsync_path path;
    enum copies_kind kind;
};

struct copies {
    struct msy_command call;
    struct msy_ml_arena arena;
    struct msy_relatives relatives;
    meshsync_path *paths; /* The erased ones, sorted. */
    size_t paths_count;
    uint8_t (*hashes)[COPIES_HASH_BYTES]; /* Of the erased values. */
    size_t hashes_count, hashes_capacity;
    struct copies_hit *hits;
    size_t hits_count, hits_capacity;
    bool has_files, has_profile;
    meshsync_table_info table;
    size_t gap;
    size_t sample_len;
    uint8_t sample[COPIES_SAMPLE_BYTES];
};

/* ---- Results ---- */

static int copies_path_order(const void *a, const void *b)
{
    const meshsync_path *left = a, *right = b;
    for (size_t i = 0; i < left->parts_count && i < right->parts_count; i++) {
        const int order = msy_bytes_compare(left->parts[i], right->parts[i]);
        if (order != 0) {
            return order;
        }
    }
    return (int)left->parts_count - (int)right->parts_count;
}

static int copies_hit_order(const void *a, const void *b)
{
    const struct copies_hit *left = a, *right = b;
    if (left->collection != right->collection) {
        return left->collection->order < right->collection->order ? -1 : 1;
    }
    const int order = copies_path_order(&left->path, &right->path);
    return order != 0 ? order : (int)left->kind - (int)right->kind;
}

static meshsync_status copies_grow(const struct copies *search, void *array, size_t *capacity,
                                   size_t count, size_t item_bytes)
{
    return count < COPIES_MAX
               ? msy_ml_reserve(array, capacity, count + 1, item_bytes, search->call.error)
               : msy_fail(search->call.error, MESHSYNC_E_LIMIT,
                          "there are too many values to compare: give fewer keys at a time");
}

/* `bytes` has room for key.len bytes. */
static meshsync_path copies_decode(meshsync_bytes key, meshsync_bytes *parts, uint8_t *bytes)
{
    uint8_t part[MESHSYNC_PATH_BYTES_MAX];
    uint32_t count = 0;
    for (size_t len = 0; count < MESHSYNC_PATH_PARTS_MAX &&
                         meshsync_entry_part(key, count, part, &len) == MESHSYNC_OK;
         bytes += len) {
        parts[count++] = msy_bytes(memcpy(bytes, part, len), len);
    }
    return (meshsync_path){parts, count};
}

static bool copies_is_erased(const struct copies *search, meshsync_path path)
{
    while (path.parts_count > 0 && bsearch(&path, search->paths, search->paths_count, sizeof path,
                                           copies_path_order) == NULL) {
        path.parts_count--;
    }
    return path.parts_count > 0;
}

static meshsync_status copies_keep(struct copies *search, struct copies_hit hit)
{
    const meshsync_status status =
        copies_grow(search, &search->hits, &search->hits_capacity, search->hits_count, sizeof hit);
    if (status == MESHSYNC_OK) {
        search->hits[search->hits_count++] = hit;
    }
    return status;
}

/* Records the path that is being visited, or else the path `key`. */
static meshsync_status copies_add(const struct msy_versions *at, meshsync_bytes key,
                                  enum copies_kind kind)
{
    struct copies *search = at->user;
    meshsync_bytes parts[MESHSYNC_PATH_PARTS_MAX];
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
    struct copies_hit hit = {(struct msy_relative *)(uintptr_t)at->collection,
                             at->paths != NULL ? *at->path : copies_decode(key, parts, bytes),
                             kind};
    if ((hit.collection == search->relatives.erased && copies_is_erased(search, hit.path)) ||
        (search->hits_count > 0 &&
         copies_hit_order(&hit, &search->hits[search->hits_count - 1]) == 0)) {
        return MESHSYNC_OK;
    }
    const size_t count = hit.path.parts_count;
    meshsync_bytes *kept = msy_ml_arena_alloc(&search->arena, count * sizeof *kept + key.len);
    if (kept == NULL) {
        return msy_ml_no_memory(search->call.error);
    }
    (void)copies_decode(key, parts, (uint8_t *)(kept + count));
    hit.path.parts = memcpy(kept, parts, count * sizeof *kept);
    return copies_keep(search, hit);
}

/* Returns the public kind of a hit, or NULL if it is no copy. */
static const char *copies_explain(const struct copies *search, const struct copies_hit *hit,
                                  char reason[MSY_REASON_BYTES])
{
    const struct msy_relative *one = hit->collection, *erased = search->relatives.erased;
    const char *kind = NULL, *text = "";
    if (erased == NULL) {
        (void)snprintf(reason, MSY_REASON_BYTES,
                       "\"%s\" seems to have an edit, copy or rename of erased data",
                       one->info.name);
        return "copy";
    }
    const enum msy_relation relation =
        copies_is_erased(search, hit->path) ? one->relation : MSY_RELATION_NONE;
    if (relation == MSY_RELATION_BRANCH) {
        const struct msy_relative *other = one->source != NULL ? one->source : erased;
        (void)snprintf(reason, MSY_REASON_BYTES, "\"%s\" %s of \"%s\"%s", one->info.name,
                       one->source == NULL ? "is the origin"
                       : one->info.dropped ? "was a branch"
                                           : "is a branch",
                       other->info.name,
                       hit->kind == COPIES_UNSEEN ? ", and other nodes' histories may have the key"
                                                  : "");
        return "branch";
    }
    if (hit->kind == COPIES_EQUAL) {
        kind = "copy";
        text = "has or had the same file or value";
    } else if (hit->kind == COPIES_LINKED) {
        kind = "link";
        text = "still has a file to which an erased symbolic link led";
    } else if (hit->kind == COPIES_PROFILE) {
        kind = "profile";
        text = "has or had a profile of the same columns, which may contain the values";
    } else if (relation == MSY_RELATION_REUSED) {
        kind = "dropped";
        text = "may have had the key through a deleted branch, whose name is in use again";
    } else if ((one->info.dropped || erased->info.dropped) && one->info.compacted) {
        kind = "dropped";
        text = "has the same key, and the compacted history cannot rule out a deleted branch";
    }
    (void)snprintf(reason, MSY_REASON_BYTES, "\"%s\" %s%s", one->info.name, text,
                   one->info.type == 0
                       ? " (a revoked device made that collection, so create it again first)"
                       : "");
    return kind;
}

static meshsync_status copies_report(struct copies *search)
{
    meshsync_status status = MESHSYNC_OK;
    if (search->hits_count > 1) {
        qsort(search->hits, search->hits_count, sizeof *search->hits, copies_hit_order);
    }
    for (size_t i = 0; i < search->hits_count && status == MESHSYNC_OK; i++) {
        const struct copies_hit *hit = &search->hits[i];
        char reason[MSY_REASON_BYTES];
        const meshsync_dependent copy = {.kind = copies_explain(search, hit, reason),
                                         .space = meshsync_space_name(hit->collection->space),
                                         .collection = hit->collection->info.name,
                                         .path = hit->path,
                                         .reason = reason};
        if (copy.kind != NULL && copy.space != NULL &&
            (i == 0 || hit[-1].collection != hit->collection ||
             copies_path_order(&hit[-1].path, &hit->path) != 0)) {
            msy_command_erase(&search->call, hit->collection->space, &copy,
                              hit->kind == COPIES_UNSEEN);
            status = msy_command_report(&search->call, copy);
        }
    }
    return status;
}

/* ---- Equal keys and equal values ---- */

static struct msy_versions copies_walk(struct copies *search, const struct msy_relative *one)
{
    return (struct msy_versions){
        .call = &search->call, .space = one->space, .collection = &one->info, .user = search};
}

static bool copies_is_profile(const meshsync_value *value)
{
    return value->type == MESHSYNC_VALUE_BYTES && value->bytes.len > 4 &&
           memcmp(value->bytes.data, "\x89MSP", 4) == 0;
}

/* Small files that fsspec wrote are plain bytes. */
static bool copies_is_file(const meshsync_value *value)
{
    return value->type == MESHSYNC_VALUE_CONTENT || value->type == MESHSYNC_VALUE_BYTES;
}

/* Returns false for a value that is too common to identify a copy. */
static bool copies_hash(const meshsync_value *value, uint8_t hash[COPIES_HASH_BYTES])
{
    meshsync_content_description file = {.size = sizeof file};
    if (value->type == MESHSYNC_VALUE_CONTENT &&
        meshsync_content_describe(value, &file, NULL) == MESHSYNC_OK) {
        memcpy(hash, file.id, COPIES_HASH_BYTES);
        return file.bytes > 0;
    }
    return value->bytes.len >= COPIES_VALUE_BYTES_MIN &&
           crypto_generichash(hash, COPIES_HASH_BYTES, value->bytes.data, value->bytes.len, NULL,
                              0) == 0;
}

static int copies_hash_order(const void *a, const void *b)
{
    return memcmp(a, b, COPIES_HASH_BYTES);
}

static bool copies_is_equal(const struct copies *search, const meshsync_value *value)
{
    uint8_t hash[COPIES_HASH_BYTES];
    return search->hashes_count > 0 && copies_hash(value, hash) &&
           bsearch(hash, search->hashes, search->hashes_count, sizeof hash, copies_hash_order) !=
               NULL;
}

static void copies_sample(struct copies *search, meshsync_bytes bytes)
{
    const size_t room = sizeof search->sample - search->sample_len;
    const size_t len = bytes.len < room ? bytes.len : room;
    if (len > 0) {
        memcpy(search->sample + search->sample_len, bytes.data, len);
        search->sample_len += len;
    }
}

static meshsync_status copies_visit_key(const struct msy_versions *at, meshsync_bytes key,
                                        const meshsync_value *value)
{
    struct copies *search = at->user;
    meshsync_status status =
        msy_relatives_read_lineage(&search->relatives, at->collection->name, at->lineage);
    if (status != MESHSYNC_OK) {
        return status;
    }
    search->relatives.has_dropped = search->relatives.has_dropped || at->collection->dropped;
    if (at->collection != &search->relatives.erased->info) {
        return copies_add(at, key, copies_is_equal(search, value) ? COPIES_EQUAL : COPIES_SAME_KEY);
    }
    if (value->type != MESHSYNC_VALUE_CONTENT && !copies_is_profile(value)) {
        copies_sample(search, at->collection->type == MESHSYNC_MAP ? key : value->bytes);
    }
    status = copies_grow(search, &search->hashes, &search->hashes_capacity, search->hashes_count,
                         COPIES_HASH_BYTES);
    if (status == MESHSYNC_OK && copies_hash(value, search->hashes[search->hashes_count])) {
        search->hashes_count++;
        search->has_files = search->has_files || copies_is_file(value);
    }
    return status;
}

static meshsync_status copies_find_keys(struct copies *search)
{
    struct msy_versions at = copies_walk(search, search->relatives.erased);
    at.paths = search->paths;
    at.paths_count = search->paths_count;
    at.visit = copies_visit_key;
    meshsync_status status = msy_versions_of_paths(&at);
    if (search->hashes_count > 1) {
        qsort(search->hashes, search->hashes_count, COPIES_HASH_BYTES, copies_hash_order);
    }
    if (status == MESHSYNC_OK) { /* Reading the histories has validated the paths. */
        qsort(search->paths, search->paths_count, sizeof *search->paths, copies_path_order);
    }
    for (const struct msy_relative *one = search->relatives.all;
         one != NULL && status == MESHSYNC_OK; one = one->next) {
        at.collection = &one->info;
        status = one != search->relatives.erased ? msy_versions_of_paths(&at) : MESHSYNC_OK;
    }
    return status;
}

/* Adds a path unless its last change was an erasure. */
static meshsync_status copies_add_unseen(struct copies *search, struct msy_relative *one,
                                         const meshsync_path *path)
{
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    meshsync_error *error = search->call.error;
    meshsync_status status =
        meshsync_history_open(one->space, one->info.name, path, &history, error);
    status = status == MESHSYNC_OK ? meshsync_history_next(history, &change, error) : status;
    meshsync_history_close(history);
    status = status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : msy_versions_ended(status);
    return status == MESHSYNC_OK && !change.erasure
               ? copies_keep(search, (struct copies_hit){one, *path, COPIES_UNSEEN})
               : status;
}

/* Compaction may have discarded every trace of a key here, while other nodes keep its values. */
static meshsync_status copies_find_unseen(struct copies *search)
{
    meshsync_status status = MESHSYNC_OK;
    for (struct msy_relative *one = search->relatives.all; one != NULL; one = one->next) {
        if (one == search->relatives.erased || one->relation == MSY_RELATION_NONE ||
            !one->info.compacted) {
            continue;
        }
        for (size_t i = 0; i < search->paths_count && status == MESHSYNC_OK; i++) {
            status = (uint8_t)i == 0 ? msy_versions_poll(&search->call) : MESHSYNC_OK;
            if (status == MESHSYNC_OK &&
                (one->info.type == MESHSYNC_MAP || search->paths[i].parts_count == 1)) {
                status = copies_add_unseen(search, one, &search->paths[i]);
            }
        }
    }
    return status;
}

static meshsync_status copies_visit_file(const struct msy_versions *at, meshsync_bytes key,
                                         const meshsync_value *value)
{
    return copies_is_file(value) && copies_is_equal(at->user, value)
               ? copies_add(at, key, COPIES_EQUAL)
               : MESHSYNC_OK;
}

static meshsync_status copies_visit_event(struct msy_versions *at, const meshsync_event *event)
{
    const struct copies *search = at->user;
    const struct msy_relative *one =
        msy_relatives_named(&search->relatives, at->space, event->collection);
    at->collection = one != NULL ? &one->info : NULL;
    return one != NULL ? at->visit(at, event->key, &event->value) : MESHSYNC_OK;
}

/* The definition of the collection may be excluded too. */
static meshsync_status copies_visit_excluded(struct msy_versions *at, const meshsync_event *event)
{
    struct copies *search = at->user;
    if (msy_relatives_named(&search->relatives, at->space, event->collection) == NULL) {
        meshsync_erasable info = {.size = sizeof info};
        (void)snprintf(info.name, sizeof info.name, "%s", event->collection);
        const meshsync_status status = msy_relatives_add(&search->relatives, at->space, &info);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return copies_visit_event(at, event);
}

/* Visits the values in the history of one collection, or of the whole space if `only` is NULL. The
 * writes of revoked devices count too, because the nodes keep them for a reinstatement. */
static meshsync_status copies_read_history(struct msy_versions at, const char *only)
{
    const meshsync_feed_options from_start = {
        .size = sizeof from_start, .collection = only, .rules = MESHSYNC_RULES_IGNORE};
    const meshsync_feed_options excluded = {.size = sizeof excluded, .excluded = 1};
    const meshsync_status status = msy_versions_of_feed(&at, &from_start, copies_visit_event);
    return status == MESHSYNC_OK ? msy_versions_of_feed(&at, &excluded, copies_visit_excluded)
                                 : status;
}

static meshsync_status copies_find_files(struct copies *search)
{
    struct msy_versions at = copies_walk(search, search->relatives.erased);
    at.visit = copies_visit_file;
    meshsync_status status = copies_read_history(at, NULL);
    for (const struct msy_relative *one = search->relatives.all;
         one != NULL && status == MESHSYNC_OK; one = one->next) {
        at.collection = &one->info;
        status = msy_versions_retained(&at);
    }
    return status;
}

/* ---- Profiles ---- */

static bool copies_has_column(const struct copies *search, const char *name)
{
    const meshsync_table_info *table = &search->table;
    for (size_t i = 0; i < table->columns_count; i++) {
        if (strcmp(table->columns[i].name, name) == 0) {
            return true;
        }
    }
    if (search->relatives.erased->info.dropped) { /* The names of its columns are gone. */
        return search->sample_len > 0;
    }
    return table->columns_count == 0 &&
           memmem(search->sample, search->sample_len, name, strlen(name)) != NULL;
}

/* A profile does not record its source, so a column in common counts. */
static meshsync_status copies_visit_profile(const struct msy_versions *at, meshsync_bytes key,
                                            const meshsync_value *value)
{
    struct copies *search = at->user;
    meshsync_profile *profile = NULL;
    const char *name = NULL;
    if (!copies_is_profile(value)) {
        return MESHSYNC_OK;
    }
    search->has_profile = true;
    const meshsync_status status = meshsync_profile_unpack(value->bytes, &profile, NULL);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NO_MEMORY ? msy_ml_no_memory(search->call.error) : MESHSYNC_OK;
    }
    bool shares = false;
    for (size_t i = 0; !shares && (name = meshsync_profile_name_at(profile, i)) != NULL; i++) {
        shares = copies_has_column(search, name);
    }
    meshsync_profile_free(profile);
    return shares ? copies_add(at, key, COPIES_PROFILE) : MESHSYNC_OK;
}

static meshsync_status copies_visit_current(const struct msy_versions *at, meshsync_bytes key,
                                            const meshsync_value *value)
{
    struct copies *search = at->user;
    search->gap = copies_is_profile(value) ? 0 : search->gap + 1;
    return search->gap < COPIES_PROFILE_GAP ? copies_visit_profile(at, key, value) : MESHSYNC_E_END;
}

/* Reading the history is slow, so it takes a collection that has a profile, or no value at all. */
static meshsync_status copies_find_profiles_in(struct copies *search, meshsync_space *space)
{
    struct msy_versions at = {.call = &search->call, .space = space, .user = search};
    const char *suspect = NULL;
    size_t suspects_count = 0;
    meshsync_status status = MESHSYNC_OK;
    for (const struct msy_relative *one = search->relatives.all;
         one != NULL && status == MESHSYNC_OK; one = one->next) {
        if (one->space != space || one->info.type == 0) {
            continue;
        }
        at.collection = &one->info;
        at.visit = copies_visit_current;
        search->gap = 0;
        search->has_profile = false;
        status = one->info.dropped ? MESHSYNC_OK : msy_versions_at(&at, NULL);
        if (status == MESHSYNC_OK && (search->has_profile || search->gap == 0)) {
            suspect = one->info.name;
            suspects_count++;
            search->gap = 0;
            status = msy_versions_retained(&at);
        }
    }
    at.visit = copies_visit_profile;
    return status == MESHSYNC_OK && suspects_count > 0
               ? copies_read_history(at, suspects_count == 1 ? suspect : NULL)
               : status;
}

/* Profiles are usually published in another space. */
static meshsync_status copies_find_profiles(struct copies *search)
{
    meshsync_space *own = search->relatives.erased->space, *space = NULL;
    meshsync_error *error = search->call.error;
    meshsync_table *table = NULL;
    search->table.size = sizeof search->table;
    meshsync_status status = msy_dependents_columns(own, search->relatives.erased->info.name,
                                                    &table, &search->table, error);
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        status = meshsync_space_at(meshsync_space_node(own), i, &space);
        status = status == MESHSYNC_OK && space != own
                     ? msy_relatives_list(&search->relatives, space)
                     : status;
        status = status == MESHSYNC_OK ? copies_find_profiles_in(search, space) : status;
    }
    meshsync_table_close(table);
    return msy_versions_ended(status);
}

/* ---- Stores that a repair set aside ---- */

meshsync_status msy_copies_report_damaged(struct msy_command *call, const char *space,
                                          const char *collection)
{
    meshsync_status status = MESHSYNC_OK;
    DIR *folder = opendir(call->options.folder);
    if (folder == NULL) {
        return msy_fail(call->error, MESHSYNC_E_IO, "cannot list the node's folder \"%.120s\"",
                        call->options.folder);
    }
    for (const struct dirent *file; status == MESHSYNC_OK && (file = readdir(folder)) != NULL;) {
        if (strstr(file->d_name, ".damaged-") != NULL) {
            msy_command_raw(call, "(cd");
            msy_command_option(call, "-- ", call->options.folder);
            msy_command_option(call, "&& rm -f -- ", file->d_name);
            msy_command_raw(call, ")");
            status = msy_command_report(
                call, (meshsync_dependent){
                          .kind = "damaged",
                          .space = space,
                          .collection = collection,
                          .reason = "a file that a repair set aside may hold the values, and also "
                                    "data that no peer has"});
        }
    }
    (void)closedir(folder);
    return status;
}

/* ---- The targets of links ---- */

struct copies_links {
    struct msy_versions at;
    meshsync_snapshot *snapshot;
    meshsync_status status;
    struct msy_link_walk walk;
};

static enum msy_walk_step copies_look(void *user, struct msy_link_walk *walk)
{
    struct copies_links *links = user;
    meshsync_error *error = links->at.call->error;
    const meshsync_content_options local = {.size = sizeof local, .flags = MESHSYNC_CONTENT_LOCAL};
    meshsync_content_description file = {.size = sizeof file};
    meshsync_content *content = NULL;
    meshsync_entry entry;
    uint8_t bytes[MESHSYNC_FILE_KEY_BYTES_MAX];
    meshsync_bytes key = {bytes, 0};
    if (meshsync_file_key(walk->path, bytes, &key.len, NULL) != MESHSYNC_OK) {
        return MSY_WALK_STOP;
    }
    meshsync_snapshot_release(links->snapshot);
    if (meshsync_get(links->snapshot, links->at.collection->name, &(meshsync_path){&key, 1}, &entry,
                     NULL) != MESHSYNC_OK ||
        (meshsync_content_describe(&entry.value, &file, NULL) == MESHSYNC_OK &&
         file.kind == MESHSYNC_CONTENT_DIRECTORY)) {
        return MSY_WALK_ENTER;
    }
    if (file.kind != MESHSYNC_CONTENT_SYMLINK) {
        links->status =
            walk->links > 0 ? copies_add(&links->at, entry.key, COPIES_LINKED) : MESHSYNC_OK;
        return MSY_WALK_STOP;
    }
    links->status = meshsync_content_open(links->at.space, &entry.value, &local, &content, error);
    if (links->status == MESHSYNC_OK) {
        links->status = meshsync_content_read(content, 0, walk->target, sizeof walk->target,
                                              &walk->target_len, error);
    }
    meshsync_content_close(content);
    return links->status == MESHSYNC_OK ? MSY_WALK_FOLLOW : MSY_WALK_STOP;
}

static meshsync_status copies_add_directory(struct copies_links *links)
{
    meshsync_error *error = links->at.call->error;
    const meshsync_scan_options below = {.size = sizeof below,
                                         .prefix = msy_bytes(links->walk.path, links->walk.len)};
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status =
        meshsync_scan_open(links->snapshot, links->at.collection->name, &below, &scan, error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, error)) == MESHSYNC_OK) {
        status = copies_add(&links->at, entry.key, COPIES_LINKED);
    }
    meshsync_scan_close(scan);
    return msy_versions_ended(status);
}

/* Other paths may share a target, so it is listed and not erased. */
static meshsync_status copies_find_targets(struct copies *search)
{
    const struct msy_relative *erased = search->relatives.erased;
    if (erased->info.type != MESHSYNC_REGISTER || erased->info.dropped) {
        return MESHSYNC_OK;
    }
    struct copies_links *links = calloc(1, sizeof *links);
    if (links == NULL) {
        return msy_ml_no_memory(search->call.error);
    }
    links->at = copies_walk(search, erased);
    meshsync_status status =
        meshsync_snapshot_open(erased->space, &links->snapshot, search->call.error);
    status = status == MESHSYNC_OK ? meshsync_snapshot_use_rules(
                                         links->snapshot, MESHSYNC_RULES_IGNORE, search->call.error)
                                   : status;
    for (size_t i = 0; i < search->paths_count && status == MESHSYNC_OK; i++) {
        const meshsync_bytes key = search->paths[i].parts[0];
        const enum msy_walk_end end =
            key.len > 0 ? msy_walk_links(&links->walk, key.data, key.len, copies_look, links)
                        : MSY_WALK_NO_PATH;
        status = end == MSY_WALK_DONE && links->walk.links > 0 ? copies_add_directory(links)
                                                               : links->status;
    }
    meshsync_snapshot_close(links->snapshot);
    free(links);
    return status;
}

/* ---- Pushed paths ---- */

struct copies_pushed {
    struct msy_command call;
    const char *space;
};

static int32_t copies_visit_pushed(void *user, const char *path)
{
    struct copies_pushed *at = user;
    char reason[MSY_REASON_BYTES + COPIES_PATH_SHOWN_BYTES];
    const size_t len = strlen(path);
    (void)snprintf(reason, sizeof reason, "a pushed path still has the erased file %s",
                   len > COPIES_PATH_SHOWN_BYTES ? strchr(path + len - COPIES_PATH_SHOWN_BYTES, '/')
                                                 : path);
    msy_command_raw(&at->call, "rm -f");
    msy_command_option(&at->call, "-- ", path);
    return msy_command_report(&at->call, (meshsync_dependent){.kind = "file",
                                                              .space = at->space,
                                                              .collection = "files",
                                                              .reason = reason}) != MESHSYNC_OK;
}

meshsync_status msy_copies_of_pushed(meshsync_space *space,
                                     const meshsync_dependents_options *options,
                                     meshsync_error *error)
{
    struct copies_pushed at = {{.options = *options, .error = error}, meshsync_space_name(space)};
    const meshsync_status status =
        meshsync_workcopy_erased_files(space, copies_visit_pushed, &at, error);
    free(at.call.text);
    return at.call.status != MESHSYNC_OK ? at.call.status : status;
}

/* ---- The search ---- */

static int32_t copies_visit_survivor(void *user, const char *collection, meshsync_bytes key)
{
    struct copies *search = user;
    const struct msy_relative *one =
        msy_relatives_named(&search->relatives, search->relatives.all->space, collection);
    if (one != NULL) {
        const struct msy_versions at = copies_walk(search, one);
        search->call.status = copies_add(&at, key, COPIES_EQUAL);
    }
    return search->call.status != MESHSYNC_OK;
}

static meshsync_status copies_search_survivors(struct copies *search, meshsync_space *space)
{
    meshsync_status status =
        search->relatives.all != NULL
            ? meshsync_erasure_survivors(space, copies_visit_survivor, search, search->call.error)
            : MESHSYNC_OK;
    if (search->call.status != MESHSYNC_OK) {
        status =
            msy_fail(search->call.error, search->call.status, "the copies do not fit in memory");
    }
    return status == MESHSYNC_OK ? copies_report(search) : status;
}

static meshsync_status copies_search(struct copies *search, const meshsync_space *space,
                                     const meshsync_erasure *erasure)
{
    meshsync_error *error = search->call.error;
    search->relatives.erased = msy_relatives_named(&search->relatives, space, erasure->collection);
    if (search->relatives.erased == NULL) {
        return msy_fail(error, MESHSYNC_E_NOT_FOUND, "there is no register or map \"%s\"",
                        erasure->collection);
    }
    if (erasure->paths_count == 0 || erasure->paths == NULL) {
        return erasure->paths_count == 0 ? MESHSYNC_OK : msy_ml_given(NULL, "paths", error);
    }
    search->paths_count = erasure->paths_count;
    search->paths = calloc(search->paths_count, sizeof *search->paths);
    if (search->paths == NULL) {
        return msy_ml_no_memory(error);
    }
    memcpy(search->paths, erasure->paths, search->paths_count * sizeof *search->paths);
    meshsync_status status = copies_find_keys(search);
    status = status == MESHSYNC_OK ? msy_relatives_mark(&search->relatives) : status;
    status = status == MESHSYNC_OK ? copies_find_unseen(search) : status;
    status = status == MESHSYNC_OK && search->has_files ? copies_find_files(search) : status;
    status = status == MESHSYNC_OK ? copies_find_profiles(search) : status;
    status = status == MESHSYNC_OK ? copies_find_targets(search) : status;
    /* After a failure, the copies that were found are still worth knowing. */
    const meshsync_status reported =
        status != MESHSYNC_E_CANCELLED ? copies_report(search) : status;
    return reported != MESHSYNC_OK ? reported : status;
}

meshsync_status meshsync_erasure_copies(meshsync_space *space, const meshsync_erasure *erasure,
                                        const meshsync_dependents_options *options,
                                        meshsync_error *error)
{
    meshsync_erasure full = {.size = sizeof full};
    struct copies *search = calloc(1, sizeof *search);
    if (search == NULL) {
        return msy_ml_no_memory(error);
    }
    search->call.error = error;
    search->relatives = (struct msy_relatives){.call = &search->call, .arena = &search->arena};
    meshsync_status status = msy_relatives_list(&search->relatives, space);
    status = status == MESHSYNC_OK ? msy_command_init(&search->call, options, error) : status;
    status = status == MESHSYNC_OK ? msy_ml_given(erasure, "erasure", error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_check_read_sized(erasure, &full, sizeof full, "erasure", error);
    }
    if (status == MESHSYNC_OK && full.collection == NULL && full.paths_count == 0) {
        status = copies_search_survivors(search, space);
    } else if (status == MESHSYNC_OK) {
        status = msy_ml_check_name(full.collection, "collection", error);
        status = status == MESHSYNC_OK ? copies_search(search, space, &full) : status;
        if (status == MESHSYNC_OK && search->call.options.folder != NULL) {
            status = msy_copies_report_damaged(&search->call, meshsync_space_name(space),
                                               full.collection);
        }
        if (status == MESHSYNC_OK) {
            status = msy_letters_report(&search->call, space, full.collection);
        }
        if (status == MESHSYNC_OK) {
            status = msy_published_report(&search->call, space, full.collection);
        }
        if (status == MESHSYNC_OK && full.paths_count > 0) {
            status = msy_sources_report(&search->call, space, full.collection, &full);
        }
    }
    msy_ml_arena_fini(&search->arena);
    free(search->call.text);
    free(search->paths);
    free(search->hashes);
    free(search->hits);
    free(search);
    return status;
}
