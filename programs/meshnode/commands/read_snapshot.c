/* SPDX-License-Identifier: Apache-2.0 */
/* Opens the snapshot for a read command, and formats entries, siblings and nested maps. */
#include "commands/read_snapshot.h"
#include "lookup.h"
#include "print.h"
#include "values/values.h"
#include "versions/project_route.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int reading_open(struct reading *reading, struct cli_context *ctx, const char *space)
{
    *reading = (struct reading){.ctx = ctx};
    int code = find_space(ctx, space, &reading->space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const meshsync_status status = reading_snapshot(reading);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : reading_fail(reading, status);
}

meshsync_status reading_snapshot(struct reading *reading)
{
    const char *at = cli_text(&reading->ctx->args, CLI_OPT_AT);
    struct msy_revision revision;
    meshsync_status status = at != NULL ? project_route_version(reading->ctx, reading->space, &at,
                                                                &revision, &reading->error)
                                        : MESHSYNC_OK;
    status =
        status != MESHSYNC_OK ? status
        : at == NULL
            ? meshsync_snapshot_open(reading->space, &reading->snapshot, &reading->error)
            : meshsync_snapshot_open_at(reading->space, at, &reading->snapshot, &reading->error);
    reading->tables.space = reading->space;
    reading->tables.snapshot = reading->snapshot;
    return status;
}

void reading_close(struct reading *reading)
{
    tables_close(&reading->tables);
    meshsync_snapshot_close(reading->snapshot);
    reading->snapshot = NULL;
}

int reading_fail(struct reading *reading, meshsync_status status)
{
    return cli_error(reading->ctx, status, &reading->error);
}

int reading_collection(struct reading *reading, const char *name, meshsync_collection_info *info)
{
    const struct open_table *table = tables_find(&reading->tables, name);
    meshsync_table_info columns;
    if (table != NULL && table->typed &&
        meshsync_collection_find(reading->space, name, info, NULL) == MESHSYNC_E_NOT_FOUND &&
        tables_info(&reading->tables, table, &columns) == MESHSYNC_OK) {
        info->type = columns.by_column != 0 ? MESHSYNC_MAP : MESHSYNC_REGISTER;
        return CLI_EXIT_DONE;
    }
    return find_collection(reading->ctx, reading->space, name, info);
}

int reading_key(struct reading *reading, const char *collection, const char *text, enum key_use use,
                struct table_key *key)
{
    const meshsync_bytes given = cli_bytes(&reading->ctx->args, text);
    meshsync_status status = key_from_text(&reading->tables, collection, given, use, key);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE
                                 : cli_error(reading->ctx, status, &reading->tables.error);
}

uint64_t reading_expiry(struct reading *reading)
{
    uint64_t due_ms = 0;
    return meshsync_entry_due(reading->snapshot, &due_ms, NULL) == MESHSYNC_OK ? due_ms : 0;
}

bool reading_set_expiry(struct reading *reading, json_t *line)
{
    const uint64_t due_ms = reading_expiry(reading);
    return due_ms == 0 || json_put(line, "due_ms", json_of_u64(due_ms));
}

/* The siblings of an entry. They are copied, because reading one as a row uses the snapshot. */
struct siblings {
    meshsync_sibling *items; /* Owned. */
    uint32_t count;
    meshsync_bytes path;
    uint8_t room[MESHSYNC_PATH_BYTES_MAX];
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
};

static meshsync_status siblings_copy(struct reading *reading, const char *collection,
                                     const meshsync_entry *entry, struct siblings *siblings)
{
    *siblings = (struct siblings){.path = {siblings->room, entry->key.len}};
    memcpy(siblings->room, entry->key.data, entry->key.len);
    (void)snprintf(siblings->collection, sizeof siblings->collection, "%s", collection);
    siblings->items = calloc((size_t)entry->siblings_count + 1, sizeof *siblings->items);
    meshsync_status status = siblings->items != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    while (status == MESHSYNC_OK && siblings->count < entry->siblings_count) {
        status = meshsync_sibling_at(reading->snapshot, siblings->count,
                                     &siblings->items[siblings->count], &reading->error);
        siblings->count += status == MESHSYNC_OK;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static json_t *sibling_json(struct reading *reading, const struct siblings *siblings, uint32_t i)
{
    const meshsync_sibling *sibling = &siblings->items[i];
    struct shown_row shown;
    json_t *item = json_object();
    bool good = json_set_value(item, &sibling->value);
    show_written(&reading->tables, siblings->collection, siblings->path, sibling, &shown);
    good = shown_set(item, &shown) && good &&
           json_put(item, "actor", json_of_hex(sibling->actor, sizeof sibling->actor)) &&
           json_put(item, "device", json_of_hex(sibling->device, sizeof sibling->device)) &&
           json_put(item, "hlc", json_of_hlc(sibling->hlc));
    if (!good) {
        json_decref(item);
        return NULL;
    }
    return item;
}

json_t *reading_siblings(struct reading *reading, const char *collection,
                         const meshsync_entry *entry, meshsync_status *status)
{
    struct siblings siblings;
    json_t *array = json_array();
    *status = siblings_copy(reading, collection, entry, &siblings);
    for (uint32_t i = 0; *status == MESHSYNC_OK && i < siblings.count; i++) {
        if (json_array_append_new(array, sibling_json(reading, &siblings, i)) != 0) {
            *status = MESHSYNC_E_NO_MEMORY;
        }
    }
    free(siblings.items);
    if (*status != MESHSYNC_OK) {
        json_decref(array);
        return NULL;
    }
    return array;
}

bool reading_set_entry(struct reading *reading, const char *collection, json_t *line,
                       const meshsync_entry *entry, meshsync_status *status)
{
    /* The value and context are valid only until the next call on the snapshot, so convert them
     * before reading the siblings. */
    const bool conflict = entry->siblings_count > 1;
    json_t *context = json_of_b64(entry->context.data, entry->context.len);
    json_t *unpacked = entry->value.type == MESHSYNC_VALUE_MSGPACK
                           ? json_of_msgpack(entry->value.bytes, TIMES_AS_EXT)
                           : NULL;
    bool good = json_set_value(line, &entry->value) &&
                (unpacked == NULL || json_put(line, "unpacked", unpacked)) &&
                reading_set_expiry(reading, line) &&
                json_put(line, "conflict", json_boolean(conflict && entry->kind == ENTRY_VALUE));
    good = json_put(line, "siblings", reading_siblings(reading, collection, entry, status)) && good;
    good = json_put(line, "context", context) && good;
    *status = good || *status != MESHSYNC_OK ? *status : MESHSYNC_E_NO_MEMORY;
    return *status == MESHSYNC_OK;
}

meshsync_status reading_print_siblings(struct reading *reading, const char *collection,
                                       const meshsync_entry *entry)
{
    struct cli_context *ctx = reading->ctx;
    struct siblings siblings;
    meshsync_status status = siblings_copy(reading, collection, entry, &siblings);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < siblings.count; i++) {
        const meshsync_sibling *sibling = &siblings.items[i];
        struct shown_row shown;
        show_written(&reading->tables, siblings.collection, siblings.path, sibling, &shown);
        io_text(&ctx->io, "    ");
        shown_print(ctx, &shown, &sibling->value, false);
        io_text(&ctx->io, "   (");
        print_timestamp(ctx, sibling->hlc);
        io_text(&ctx->io, ", device ");
        print_hex(ctx, sibling->device, 4);
        io_text(&ctx->io, ")\n");
    }
    free(siblings.items);
    return status;
}

/* Stack of nested JSON objects, from the outermost object down to the parent of the map field being
 * added. */
struct nest {
    json_t *objects[MESHSYNC_PATH_PARTS_MAX]; /* Borrowed from their parents; [0] is the root. */
    char *names[MESHSYNC_PATH_PARTS_MAX];     /* Each object's name in its parent; owned. */
    size_t depth;                             /* Number of objects on the stack. */
};

/* Returns a path part as a JSON member name: its text, or "b64:..." if it is binary. The caller
 * frees the name. */
static char *nest_name(meshsync_bytes key, uint32_t index)
{
    uint8_t part[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    if (meshsync_entry_part(key, index, part, &len) != MESHSYNC_OK) {
        return NULL;
    }
    if (utf8_valid(part, len) && memchr(part, 0, len) == NULL) {
        return strndup((const char *)part, len);
    }
    char *text = base64_text(part, len);
    char *name = NULL;
    if (text != NULL && asprintf(&name, "b64:%s", text) < 0) {
        name = NULL;
    }
    free(text);
    return name;
}

static void nest_close_to(struct nest *nest, size_t depth)
{
    while (nest->depth > depth) {
        nest->depth--;
        free(nest->names[nest->depth]);
        nest->names[nest->depth] = NULL;
    }
}

/* Pushes a new object with the given name. Takes ownership of name. */
static bool nest_open(struct nest *nest, char *name)
{
    json_t *parent = nest->objects[nest->depth - 1];
    json_t *object = json_object();
    json_t *leaf = json_object_get(parent, name);
    bool good = object != NULL && (leaf == NULL || json_object_set(object, "", leaf) == 0) &&
                json_object_set(parent, name, object) == 0;
    json_decref(object); /* The parent holds a reference. */
    if (!good) {
        free(name);
        return false;
    }
    nest->objects[nest->depth] = object;
    nest->names[nest->depth] = name;
    nest->depth++;
    return true;
}

/* Pops and pushes objects until the top of the stack is the parent of the field at path `key`.
 * Missing objects are created. The caller frees *leaf_name. */
static bool nest_walk(struct nest *nest, meshsync_bytes key, uint32_t base, uint32_t parts,
                      char **leaf_name)
{
    bool shared = true;
    for (uint32_t i = base; i < parts; i++) {
        char *name = nest_name(key, i);
        size_t depth = i - base + 1;
        if (name == NULL) {
            return false;
        }
        if (i + 1 == parts) {
            nest_close_to(nest, depth);
            *leaf_name = name;
            return true;
        }
        shared = shared && depth < nest->depth && strcmp(nest->names[depth], name) == 0;
        if (shared) {
            free(name);
            continue;
        }
        nest_close_to(nest, depth);
        if (!nest_open(nest, name)) {
            return false;
        }
    }
    return true;
}

static bool nest_add(const struct reading *reading, struct nest *nest, const meshsync_entry *entry,
                     uint32_t base)
{
    uint8_t part[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    uint32_t parts = base;
    while (parts < MESHSYNC_PATH_PARTS_MAX &&
           meshsync_entry_part(entry->key, parts, part, &len) == MESHSYNC_OK) {
        parts++;
    }
    if (parts == base) {
        return true; /* This entry only marks the requested path as a map, and has no value to
                        add. */
    }
    char *name = NULL;
    if (!nest_walk(nest, entry->key, base, parts, &name) || name == NULL) {
        return false;
    }
    if (entry->kind == ENTRY_CONTAINER) {
        return nest_open(nest, name);
    }
    const char *type = NULL;
    json_t *value = reading->convert != NULL ? reading->convert(&entry->value)
                                             : json_of_value(&entry->value, &type);
    bool good = json_put(nest->objects[nest->depth - 1], name, value);
    free(name);
    return good;
}

json_t *reading_nested(struct reading *reading, const char *collection, const meshsync_path *path,
                       uint64_t *conflicts, meshsync_status *status)
{
    const meshsync_scan_options options = {.size = sizeof options, .below = *path, .deep = 1};
    meshsync_scan *scan = NULL;
    json_t *root = json_object();
    struct nest nest = {.depth = 1};
    nest.objects[0] = root;
    *conflicts = 0;
    *status = meshsync_scan_open(reading->snapshot, collection, &options, &scan, &reading->error);
    while (*status == MESHSYNC_OK) {
        meshsync_entry entry;
        meshsync_snapshot_release(reading->snapshot);
        *status = meshsync_scan_next(scan, &entry, &reading->error);
        if (*status != MESHSYNC_OK) {
            break;
        }
        *conflicts += entry.siblings_count > 1 && entry.kind == ENTRY_VALUE ? 1 : 0;
        if (!nest_add(reading, &nest, &entry, (uint32_t)path->parts_count)) {
            *status = MESHSYNC_E_NO_MEMORY;
        }
    }
    meshsync_scan_close(scan);
    nest_close_to(&nest, 1);
    if (*status == MESHSYNC_E_END && root != NULL) {
        *status = MESHSYNC_OK;
        return root;
    }
    json_decref(root);
    return NULL;
}
