/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the files of a collection in order of path. That differs from the order of keys in two
 * ways: the files behind the link "d" follow "d.txt", and the key of a long path ends in a hash.
 * Each entry therefore waits in a queue until no later key can precede it. */
#include "files/listing.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "files/links.h"
#include "folder/names.h"

enum {
    LISTING_PAGE_BYTES_MAX = 2 << 20,   /* Of names. A page with long ones has fewer items. */
    LISTING_QUEUE_BYTES_MAX = 16 << 20, /* Only paths with a long common prefix accumulate. */
    LISTING_DEPTH_MAX = 40,             /* Nested links, as in the kernel. */
    LISTING_LINKS_MAX = 100000          /* For one page, since links can multiply directories. */
};

/* The walk through the whole collection, or through the directory behind one link. */
struct listing_walk {
    struct file_listing *listing;
    struct reading *reading;
    const char *collection;
    const struct listing_walk *outer;
    const char *root;   /* The directory's name in the listing. */
    const char *stored; /* Its path in the collection. Both are empty or end with a slash. */
    uint64_t hlc;       /* Of the newest link on the way. */
    uint32_t depth;
    struct listed_array queue;         /* In descending order. */
    char path[2 * LISTING_NAME_BYTES]; /* Of the current entry, in the collection. */
    char name[2 * LISTING_NAME_BYTES];
    struct links_target target;
};

bool listing_is_file(const meshsync_entry *entry)
{
    const meshsync_value *value = &entry->value;
    meshsync_content_description about = {.size = sizeof about};
    if (entry->kind != ENTRY_VALUE) {
        return false;
    }
    if (value->type == MESHSYNC_VALUE_CONTENT) {
        return meshsync_content_describe(value, &about, NULL) == MESHSYNC_OK &&
               about.kind != MESHSYNC_CONTENT_DIRECTORY && about.kind != MESHSYNC_CONTENT_SYMLINK;
    }
    return value->type == MESHSYNC_VALUE_BYTES || value->type == MESHSYNC_VALUE_STRING ||
           value->type == MESHSYNC_VALUE_JSON || value->type == MESHSYNC_VALUE_MSGPACK;
}

void listing_file_id(const meshsync_value *value, char id[LISTING_ID_BYTES])
{
    meshsync_content_description about = {.size = sizeof about};
    if (meshsync_content_describe(value, &about, NULL) != MESHSYNC_OK) {
        (void)crypto_generichash(about.id, sizeof about.id, value->bytes.data, value->bytes.len,
                                 NULL, 0);
    }
    (void)sodium_bin2hex(id, LISTING_ID_BYTES, about.id, sizeof about.id);
}

/* ---- Arrays ---- */

static bool listed_insert(struct listed_array *array, size_t index, const struct listed *model,
                          const char *name)
{
    if (array->count == array->capacity) {
        const size_t capacity = 2 * array->capacity + 16;
        struct listed **more = realloc(array->at, capacity * sizeof(struct listed *));
        if (more == NULL) {
            return false;
        }
        array->at = more;
        array->capacity = capacity;
    }
    const size_t len = strlen(name);
    const size_t extra = model->target != NULL ? strlen(model->target) + 1 : 0;
    struct listed *item = malloc(sizeof *item + len + 1 + extra);
    if (item == NULL) {
        return false;
    }
    *item = *model;
    memcpy(item->name, name, len + 1);
    item->target = extra > 0 ? memcpy(item->name + len + 1, model->target, extra) : NULL;
    memmove(array->at + index + 1, array->at + index,
            (array->count++ - index) * sizeof(struct listed *));
    array->at[index] = item;
    array->bytes += len;
    return true;
}

bool listed_append(struct listed_array *array, const char *name)
{
    return listed_insert(array, array->count, &(struct listed){.is_prefix = true}, name);
}

static int listed_compare(const void *a, const void *b)
{
    return strcmp((*(struct listed *const *)a)->name, (*(struct listed *const *)b)->name);
}

void listed_sort(struct listed_array *array)
{
    if (array->count > 1) {
        qsort(array->at, array->count, sizeof(struct listed *), listed_compare);
    }
}

void listed_fini(struct listed_array *array)
{
    for (size_t i = 0; i < array->count; i++) {
        free(array->at[i]);
    }
    free(array->at);
    *array = (struct listed_array){.count = 0};
}

/* ---- The page ---- */

static bool listing_starts(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Returns the length of the common prefix that stands for a name, or 0. */
static size_t listing_cut(const struct file_listing *listing, const char *name)
{
    const char *at = listing->delimiter[0] != '\0' && listing_starts(name, listing->prefix)
                         ? strstr(name + strlen(listing->prefix), listing->delimiter)
                         : NULL;
    return at != NULL ? (size_t)(at - name) + strlen(listing->delimiter) : 0;
}

/* Moves past a name, and past all others with its common prefix. */
static void listing_pass(struct file_listing *listing, const char *name)
{
    const size_t cut = listing_cut(listing, name);
    (void)stpcpy(stpcpy(listing->from, name), "\x01");
    if (cut > 0) {
        listing->from[cut - 1] = (char)((uint8_t)name[cut - 1] + 1); /* UTF-8 has no byte 255. */
        listing->from[cut] = '\0';
    }
}

bool listing_wants(struct file_listing *listing, const char *root)
{
    if (listing->from[0] == '\0' && strcmp(listing->after, listing->prefix) < 0) {
        (void)stpcpy(listing->from, listing->prefix);
    } else if (listing->from[0] == '\0') {
        listing_pass(listing, listing->after);
    }
    return !listing->has_more && strncmp(listing->from, root, strlen(root)) <= 0 &&
           (listing_starts(root, listing->prefix) || listing_starts(listing->prefix, root));
}

meshsync_status listing_offer(struct file_listing *listing, const struct listed *item,
                              const char *name)
{
    struct listed_array *page = &listing->page;
    const size_t cut = listing_cut(listing, name);
    if (strcmp(name, listing->from) < 0 || !listing_starts(name, listing->prefix) ||
        (item->is_prefix && cut == 0)) {
        return MESHSYNC_OK;
    }
    if (page->count == listing->count_max || page->bytes > LISTING_PAGE_BYTES_MAX) {
        listing->has_more = true;
        return MESHSYNC_OK;
    }
    if (!(cut > 0 ? listed_append(page, name) : listed_insert(page, page->count, item, name))) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (cut > 0) {
        page->at[page->count - 1]->name[cut] = '\0';
    }
    listing_pass(listing, name);
    return MESHSYNC_OK;
}

meshsync_status listing_add_directory(struct file_listing *listing, const char *name)
{
    return listing_offer(listing, &(struct listed){.is_prefix = true}, name);
}

/* ---- The walk ---- */

static meshsync_status listing_refuse(const struct listing_walk *walk, const char *problem)
{
    return msy_fail(&walk->reading->error, MESHSYNC_E_STATE,
                    "the collection '%s' cannot be listed, because it has %s; list a part of it",
                    walk->collection, problem);
}

static meshsync_status listing_enqueue(struct listing_walk *walk, const struct listed *item)
{
    struct listed_array *queue = &walk->queue;
    size_t low = 0;
    char *end = stpcpy(stpcpy(walk->name, walk->root), walk->path + strlen(walk->stored));
    end = stpcpy(end, item->is_prefix ? "/" : "");
    if (!listing_wants(walk->listing, walk->name)) {
        return MESHSYNC_OK;
    }
    if (end - walk->name >= LISTING_NAME_BYTES || queue->bytes > LISTING_QUEUE_BYTES_MAX) {
        return listing_refuse(walk, "paths that are too long");
    }
    for (size_t high = queue->count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (strcmp(queue->at[middle]->name, walk->name) > 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return listed_insert(queue, low, item, walk->name) ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

/* A link to a directory around itself, or around a link that led here, would never end. */
static bool listing_is_cycle(const struct listing_walk *walk, const char *directory)
{
    while (walk != NULL && !listing_starts(walk->path, directory)) {
        walk = walk->outer;
    }
    return walk != NULL;
}

/* A client could store a key such as "../a" outside its copy, and a copy without it would look
 * complete. It therefore fails the listing, unless a valid common prefix stands for it. */
static meshsync_status listing_take_invalid(struct listing_walk *walk)
{
    const size_t root = strlen(walk->root);
    (void)stpcpy(stpcpy(walk->name, walk->root), walk->path + strlen(walk->stored));
    const size_t cut = listing_cut(walk->listing, walk->name);
    if (!listing_starts(walk->name, walk->listing->prefix)) {
        return MESHSYNC_OK;
    }
    if (cut > root && msy_file_path_is_valid(
                          (meshsync_bytes){(const uint8_t *)walk->name + root, cut - root - 1})) {
        return listing_enqueue(walk, &(struct listed){.is_prefix = false});
    }
    return msy_fail(&walk->reading->error, MESHSYNC_E_STATE,
                    "the key '%.80s' in '%s' is not a relative path; rename it, or list a "
                    "directory without it",
                    walk->path, walk->collection);
}

/* Queues the entry that the snapshot has read last, unless it is no file, link or directory. */
static meshsync_status listing_take(struct listing_walk *walk, meshsync_bytes key,
                                    const meshsync_entry *entry)
{
    struct links_target *target = &walk->target;
    meshsync_status status = MESHSYNC_OK;
    meshsync_bytes path = key;
    const bool is_file = listing_is_file(entry);
    if (!is_file && entry->value.type != MESHSYNC_VALUE_CONTENT) {
        return MESHSYNC_OK;
    }
    const bool is_valid = msy_file_path_of(key, &entry->value, &path);
    path = is_valid ? path : key;
    memcpy(walk->path, path.data, path.len);
    walk->path[path.len] = '\0';
    if (!listing_starts(walk->path, walk->stored)) {
        return MESHSYNC_OK;
    }
    if (!is_valid) {
        return listing_take_invalid(walk);
    }
    /* A broken link keeps this size and id, so that clients ask for it and get its error. */
    struct listed item = {.hlc = walk->hlc, .bytes = value_length(&entry->value)};
    listing_file_id(&entry->value, item.id);
    if (!is_file) {
        status = links_follow(walk->reading, walk->collection, walk->path, target);
        if (status != MESHSYNC_OK
                ? status != MESHSYNC_E_NOT_FOUND
                : target->is_directory && listing_is_cycle(walk, target->directory)) {
            return status;
        }
        if (status == MESHSYNC_OK && !target->is_directory && listing_is_file(&target->entry)) {
            item.bytes = value_length(&target->entry.value);
            listing_file_id(&target->entry.value, item.id);
        }
        status = MESHSYNC_OK;
        item.hlc = target->hlc > item.hlc ? target->hlc : item.hlc;
        item.is_prefix = target->is_directory;
        item.target = target->is_directory && target->has_links ? target->directory : NULL;
    }
    if (walk->listing->hlc != 0) {
        item.hlc = walk->listing->hlc;
    } else if (is_file) {
        status = links_raise_time(walk->reading, entry, &item.hlc);
    }
    return status == MESHSYNC_OK ? listing_enqueue(walk, &item) : status;
}

static meshsync_status listing_run(struct listing_walk *walk);

static meshsync_status listing_enter(struct listing_walk *walk, const struct listed *link)
{
    if (walk->depth == LISTING_DEPTH_MAX || ++walk->listing->links > LISTING_LINKS_MAX) {
        return listing_refuse(walk, "too many nested links");
    }
    struct listing_walk *inner = malloc(sizeof *inner);
    if (inner == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)stpcpy(stpcpy(walk->path, walk->stored), link->name + strlen(walk->root));
    memcpy(inner, walk, offsetof(struct listing_walk, queue));
    inner->outer = walk;
    inner->root = link->name;
    inner->stored = link->target;
    inner->hlc = link->hlc;
    inner->depth++;
    return listing_run(inner);
}

/* Moves the queued items before a key to the page, or all of them if the key is NULL. */
static meshsync_status listing_flush(struct listing_walk *walk, const char *key)
{
    struct listed_array *queue = &walk->queue;
    const size_t skip = strlen(walk->stored);
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && queue->count > 0) {
        struct listed *item = queue->at[queue->count - 1];
        if (key != NULL &&
            (strlen(key) < skip || strcmp(item->name + strlen(walk->root), key + skip) > 0)) {
            break;
        }
        queue->count--;
        queue->bytes -= strlen(item->name);
        status = listing_offer(walk->listing, item, item->name);
        if (status == MESHSYNC_OK && item->target != NULL &&
            listing_wants(walk->listing, item->name)) {
            status = listing_enter(walk, item);
        }
        free(item);
    }
    return status;
}

/* Gets the start of the key for a name, or for the walk's directory if the name is outside it. */
static meshsync_bytes listing_key(const struct listing_walk *walk, const char *name,
                                  char key[MSY_FILE_KEY_PREFIX_BYTES + 1])
{
    const char *rest = listing_starts(name, walk->root) ? name + strlen(walk->root) : "";
    const size_t head = strnlen(walk->stored, MSY_FILE_KEY_PREFIX_BYTES);
    const size_t tail = strnlen(rest, MSY_FILE_KEY_PREFIX_BYTES - head);
    memcpy(key, walk->stored, head);
    memcpy(key + head, rest, tail);
    key[head + tail] = '\0';
    return meshsync_bytes_of(key);
}

/* Queues the directories whose keys precede the first scan, but whose files may not. */
static meshsync_status listing_seed(struct listing_walk *walk)
{
    char text[MSY_FILE_KEY_PREFIX_BYTES + 1];
    const meshsync_bytes from = listing_key(walk, walk->listing->from, text);
    meshsync_status status = MESHSYNC_OK;
    for (size_t len = strlen(walk->stored) + 1; status == MESHSYNC_OK && len < from.len; len++) {
        const meshsync_bytes key = {from.data, len};
        meshsync_entry entry;
        if (from.data[len] <= '/') {
            status = meshsync_get(walk->reading->snapshot, walk->collection,
                                  &(meshsync_path){&key, 1}, &entry, &walk->reading->error);
            status = status == MESHSYNC_OK            ? listing_take(walk, key, &entry)
                     : status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                                      : status;
        }
    }
    return status;
}

/* Returns E_END once nothing more is wanted, or OK if a new scan should skip a common prefix. */
static meshsync_status listing_scan(struct listing_walk *walk)
{
    struct file_listing *listing = walk->listing;
    struct reading *reading = walk->reading;
    char prefix[MSY_FILE_KEY_PREFIX_BYTES + 1];
    char from[MSY_FILE_KEY_PREFIX_BYTES + 1];
    char key[MESHSYNC_PATH_BYTES_MAX + 1];
    const meshsync_scan_options options = {.size = sizeof options,
                                           .prefix = listing_key(walk, listing->prefix, prefix),
                                           .from = listing_key(walk, listing->from, from)};
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status =
        meshsync_scan_open(reading->snapshot, walk->collection, &options, &scan, &reading->error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, &reading->error)) == MESHSYNC_OK) {
        meshsync_bytes whole = {(const uint8_t *)key, 0};
        status = meshsync_entry_part(entry.key, 0, (uint8_t *)key, &whole.len);
        status = status == MESHSYNC_OK ? listing_take(walk, whole, &entry) : status;
        key[whole.len < MSY_FILE_KEY_PREFIX_BYTES ? whole.len : MSY_FILE_KEY_PREFIX_BYTES] = '\0';
        status = status == MESHSYNC_OK ? listing_flush(walk, key) : status;
        meshsync_snapshot_release(reading->snapshot);
        if (status == MESHSYNC_OK) {
            status = !io_alive(&reading->ctx->io)          ? MESHSYNC_E_CANCELLED
                     : !listing_wants(listing, walk->root) ? MESHSYNC_E_END
                                                           : MESHSYNC_OK;
        }
        (void)listing_key(walk, listing->from, from);
        if (strncmp(from, key, strlen(key)) > 0) {
            break;
        }
    }
    meshsync_scan_close(scan);
    return status;
}

/* Frees the walk. */
static meshsync_status listing_run(struct listing_walk *walk)
{
    walk->queue = (struct listed_array){.count = 0};
    meshsync_status status = listing_seed(walk);
    while (status == MESHSYNC_OK) {
        status = listing_scan(walk);
    }
    status = status == MESHSYNC_E_END ? listing_flush(walk, NULL) : status;
    listed_fini(&walk->queue);
    free(walk);
    return status;
}

meshsync_status listing_add_files(struct file_listing *listing, struct reading *reading,
                                  const char *collection, const char *root)
{
    if (!listing_wants(listing, root)) {
        return MESHSYNC_OK;
    }
    struct listing_walk *walk = calloc(1, sizeof *walk);
    if (walk == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    walk->listing = listing;
    walk->reading = reading;
    walk->collection = collection;
    walk->root = root;
    walk->stored = "";
    return listing_run(walk);
}

meshsync_status listing_probe(struct reading *reading, const char *collection)
{
    const uint8_t typed = KEY_MARK;
    const meshsync_scan_options options = {.size = sizeof options, .until = {&typed, 1}};
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status =
        meshsync_scan_open(reading->snapshot, collection, &options, &scan, &reading->error);
    status = status == MESHSYNC_OK ? meshsync_scan_next(scan, &entry, &reading->error) : status;
    meshsync_scan_close(scan);
    return status == MESHSYNC_E_END || status == MESHSYNC_E_INVALID ? MESHSYNC_E_NOT_FOUND : status;
}
