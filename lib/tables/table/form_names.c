/* SPDX-License-Identifier: Apache-2.0 */
/* Applies renames and drops to a form, and to the metadata in which libraries name columns. */
#include <stdio.h>

#include "table/catalog.h"
#include "table/cell_text.h"
#include "table/form.h"
#include "table/json_reader.h"

enum { RENAMED_PATH_BYTES = 96 };

/* The places in JSON metadata that hold the name of a column. A path starts with the metadata's
 * key. # stands for any item of an array, and * for the names of an object's members. */
static const char *const renamed_paths[] = {
    "huggingface/info/features/*",
    "pandas/columns/#/name",
    "pandas/columns/#/field_name",
    "pandas/index_columns/#",
    "org.apache.spark.sql.parquet.row.metadata/fields/#/name",
    "geo/columns/*",
    "geo/primary_column"};

struct renamer {
    const struct msy_catalog *catalog;
    struct msy_arena *arena;
    struct msy_buf out;
    bool failed;
};

/* Returns true if a listed path consists of `path` and `rest`, or with NULL starts with `path`. */
static bool renamed_lists(const char *path, const char *rest)
{
    const size_t len = strlen(path);
    bool found = false;
    for (size_t i = 0; i < sizeof renamed_paths / sizeof *renamed_paths && !found; i++) {
        found = strncmp(renamed_paths[i], path, len) == 0 &&
                (rest != NULL ? strcmp(renamed_paths[i] + len, rest) == 0
                              : renamed_paths[i][len] == '/');
    }
    return found;
}

static void renamed_append(struct renamer *at, const void *data, size_t len)
{
    at->failed |= msy_buf_append(&at->out, data, len) != MESHSYNC_OK;
}

/* Copies a JSON string with the current name of its column. Returns false if that was dropped. */
static bool renamed_name(struct renamer *at, struct msy_json_span string)
{
    char *stored = msy_arena_take(at->arena, string.len + 1);
    size_t len = 0;
    at->failed |= stored == NULL;
    const char *name = stored != NULL && msy_json_decode(string, stored, &len)
                           ? msy_names_current(at->catalog, stored)
                           : stored;
    if (name == NULL || name == stored) {
        renamed_append(at, string.at, string.len);
    } else {
        const meshsync_cell cell = {.type.kind = MESHSYNC_KIND_STR, .bytes = msy_key_name(name)};
        at->failed |= msy_cell_json(&cell, &at->out) != MESHSYNC_OK;
    }
    return name != NULL;
}

/* Copies a valid JSON value. Returns false if it describes a dropped column. The listed paths limit
 * the recursion. */
static bool renamed_value(struct renamer *at, const char *path, struct msy_json_span json)
{
    const bool object = json.at[0] == '{';
    const bool keyed = object && renamed_lists(path, "/*");
    struct msy_json_span name = {"\"#\"", 3}, value;
    bool remains = true;
    if (json.at[0] == '"' && renamed_lists(path, "")) {
        return renamed_name(at, json);
    }
    if ((!object && json.at[0] != '[') || !renamed_lists(path, NULL)) {
        renamed_append(at, json.at, json.len);
        return true;
    }
    renamed_append(at, json.at, 1);
    for (const size_t start = at->out.len; msy_json_next(&json, object ? &name : NULL, &value);) {
        const size_t mark = at->out.len;
        char below[RENAMED_PATH_BYTES];
        const int len =
            snprintf(below, sizeof below, "%s/%.*s", path, (int)name.len - 2, name.at + 1);
        if (mark > start) {
            renamed_append(at, ",", 1);
        }
        bool keeps_name = true;
        if (keyed) {
            keeps_name = renamed_name(at, name);
        } else if (object) {
            renamed_append(at, name.at, name.len);
        }
        if (object) {
            renamed_append(at, ":", 1);
        }
        const bool keeps_value =
            renamed_value(at, keyed || len >= (int)sizeof below ? "" : below, value);
        if (!keeps_name || !keeps_value) {
            at->out.len = mark;
            /* A list of columns, or an object keyed by them, only loses the entry. Any other object
             * describes the dropped column, and goes as a whole. */
            remains = remains && (keyed || !object);
        }
    }
    renamed_append(at, object ? "}" : "]", 1);
    return remains;
}

meshsync_bytes msy_form_metadata_next(const char **metadata)
{
    uint32_t len = 0;
    memcpy(&len, *metadata, sizeof len);
    *metadata += sizeof len + len;
    return msy_bytes(*metadata - len, len);
}

static const char *renamed_metadata(struct renamer *at, const char *metadata)
{
    uint32_t count = 0;
    memcpy(&count, metadata, sizeof count);
    renamed_append(at, metadata, sizeof count);
    metadata += sizeof count;
    for (uint32_t i = 0; i < count && !at->failed; i++) {
        const char *pair = metadata;
        const char *key = msy_arena_text(at->arena, msy_form_metadata_next(&metadata));
        const meshsync_bytes value = msy_form_metadata_next(&metadata);
        meshsync_bytes json;
        at->failed |= key == NULL;
        renamed_append(at, pair, (size_t)((const char *)value.data - pair));
        const size_t start = at->out.len;
        if (key != NULL && renamed_lists(key, NULL) && msy_json_check(value, &json)) {
            (void)renamed_value(at, key, msy_json_span_of(json));
        } else {
            renamed_append(at, value.data, value.len);
        }
        const uint32_t len = (uint32_t)(at->out.len - start);
        if (!at->failed) {
            memcpy(at->out.data + start - sizeof len, &len, sizeof len);
        }
    }
    return at->failed ? NULL : msy_arena_text(at->arena, msy_buf_bytes(&at->out));
}

meshsync_status msy_form_show(struct msy_form *form, const struct msy_catalog *catalog,
                              struct msy_alloc *alloc)
{
    struct renamer at = {.catalog = catalog, .arena = &form->arena};
    const uint32_t count = form->count, leading = form->leading;
    if (!catalog->translates) {
        return MESHSYNC_OK;
    }
    msy_name_index_fini(&form->index, alloc);
    form->count = form->leading = 0;
    for (uint32_t i = 0; i < count && !at.failed; i++) {
        struct msy_form_column column = form->columns[i];
        const char *name = column.in_key ? column.name : msy_names_current(catalog, column.name);
        if (name != NULL) {
            column.name = msy_arena_text(&form->arena, msy_key_name(name));
            at.failed = column.name == NULL ||
                        msy_name_index_add(&form->index, alloc, msy_key_name(column.name),
                                           form->count) == MESHSYNC_E_NO_MEMORY;
            form->columns[form->count++] = column;
            form->leading += i < leading;
        }
    }
    if (form->metadata != NULL) {
        msy_buf_init(&at.out, alloc, INT32_MAX);
        form->metadata = renamed_metadata(&at, form->metadata);
        at.failed |= form->metadata == NULL;
        msy_buf_fini(&at.out);
    }
    return at.failed ? MESHSYNC_E_NO_MEMORY : MESHSYNC_OK;
}
