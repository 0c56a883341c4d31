/* SPDX-License-Identifier: Apache-2.0 */
/* Profiles a stored collection. */
#include "ml/profile/profile.h"

#include <stdlib.h>

/* Rows between two polls of the interrupt handler, which may need a system call. */
enum { TAKE_POLL_ROWS = 1024 };

static const char take_value_name[] = "value";

struct take {
    meshsync_profile *profile;
    meshsync_profile_options options;
    meshsync_snapshot *snapshot;
    const char *collection;
    meshsync_table *table; /* NULL for counters. */
    meshsync_scan *scan;
    uint64_t revision; /* Of the previous row, if `after_row`. */
    bool after_row;
    const char *key_names[MESHSYNC_KEY_COLUMNS_MAX]; /* NULL unless the key column is selected. */
    bool with_key;
    bool all_values;      /* The view chooses none of a key's siblings. */
    bool may_repeat_key;  /* Some column has repeated the key in every row so far. */
    bool may_nest;        /* The collection holds maps, and has no declared columns. */
    meshsync_cell *cells; /* A row together with its key, or a map's fields. */
    size_t cells_capacity;
};

/* Adds the declared columns, which exist even without rows. */
static meshsync_status take_columns(struct take *take, meshsync_error *error)
{
    meshsync_profile *profile = take->profile;
    meshsync_table_info info = {.size = sizeof info};
    meshsync_status status = meshsync_table_get_info(take->table, take->snapshot, &info, error);
    take->may_nest = take->may_nest && info.columns_count == 0;
    for (size_t i = 0; status == MESHSYNC_OK && i < info.columns_count; i++) {
        int32_t at = 0;
        status = msy_profile_ensure(profile, info.columns[i].name, &at, error);
    }
    for (size_t i = 0; status == MESHSYNC_OK && i < info.key_count && profile->selected.count > 0;
         i++) {
        const size_t before = profile->columns_count;
        int32_t at = 0;
        status = msy_profile_ensure(profile, info.key[i].name, &at, error);
        if (profile->columns_count > before) {
            take->key_names[i] = profile->columns[at].name;
            take->with_key = true;
        }
    }
    profile->keyed = true;
    profile->declared = info.columns_count > 0;
    take->may_repeat_key = profile->selected.count == 0;
    if (status == MESHSYNC_OK && profile->selected.count == 0) {
        const char *names[MESHSYNC_KEY_COLUMNS_MAX] = {NULL};
        for (size_t i = 0; i < info.key_count; i++) {
            names[i] = info.key[i].name;
        }
        status = msy_profile_names_set(&profile->keys, names, info.key_count, error);
    }
    return status;
}

/* An import without types leaves the key among the fields. `cells` is the row just added. */
static void take_note_key(struct take *take, meshsync_bytes key, const meshsync_cell *cells,
                          size_t count)
{
    const meshsync_profile *profile = take->profile;
    bool found = false;
    for (size_t i = 0; take->may_repeat_key && i < count; i++) {
        struct msy_profile_column *column = &profile->columns[profile->places[i].column];
        char text[MESHSYNC_PATH_BYTES_MAX];
        size_t len = sizeof text;
        if (column->key_cells + 1 == profile->rows &&
            meshsync_cell_text(&cells[i], text, &len, NULL) == MESHSYNC_OK && len == key.len &&
            (len == 0 || memcmp(text, key.data, len) == 0)) {
            column->key_cells++;
            found = true;
        }
    }
    take->may_repeat_key = found;
}

/* Lets the row reader decode a JSON or MessagePack value, which may be a number or a time. */
static meshsync_status take_decode(struct take *take, const meshsync_value *value,
                                   meshsync_cell *cell, meshsync_error *error)
{
    const meshsync_bytes parts[2] = {msy_key_name(take_value_name), msy_key_name(take_value_name)};
    const meshsync_path path = {parts, 2};
    const meshsync_sibling sibling = {.value = *value};
    meshsync_table_row row = {.size = sizeof row};
    meshsync_error inner;
    const meshsync_status status =
        meshsync_table_decode(take->table, take->snapshot, &path, &sibling, &row, &inner);
    if (status == MESHSYNC_OK && row.cells_count == 1) {
        *cell = row.cells[0];
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_TYPE
               ? MESHSYNC_OK
               : msy_fail_from(error, status, &inner, "%s", inner.message);
}

static meshsync_status take_cell(struct take *take, const meshsync_value *value,
                                 meshsync_cell *cell, meshsync_error *error)
{
    *cell =
        (meshsync_cell){.name = take_value_name, .integer = value->integer, .real = value->real};
    cell->bytes = value->bytes;
    cell->type.kind = MESHSYNC_KIND_BYTES;
    switch (value->type) {
    case MESHSYNC_VALUE_NIL: cell->type.kind = MESHSYNC_KIND_NULL; break;
    case MESHSYNC_VALUE_BOOL: cell->type.kind = MESHSYNC_KIND_BOOL; break;
    case MESHSYNC_VALUE_INT: cell->type.kind = MESHSYNC_KIND_I8; break;
    case MESHSYNC_VALUE_FLOAT: cell->type.kind = MESHSYNC_KIND_F8; break;
    case MESHSYNC_VALUE_STRING: cell->type.kind = MESHSYNC_KIND_STR; break;
    case MESHSYNC_VALUE_JSON:
    case MESHSYNC_VALUE_MSGPACK: return take_decode(take, value, cell, error);
    default: break;
    }
    return MESHSYNC_OK;
}

static meshsync_status take_value(struct take *take, const meshsync_value *value,
                                  meshsync_error *error)
{
    meshsync_cell cell;
    const meshsync_status status = take_cell(take, value, &cell, error);
    take->after_row = false;
    return status == MESHSYNC_OK ? meshsync_profile_add_row(take->profile, &cell, 1, error)
                                 : status;
}

/* Appends a field to take->cells. The cell's name owns one block with the name and the bytes. */
static meshsync_status take_field(struct take *take, const meshsync_entry *field, size_t *count,
                                  meshsync_error *error)
{
    const meshsync_bytes name = field->key;
    meshsync_cell cell = {.type.kind = MESHSYNC_KIND_JSON}; /* For a nested map or set. */
    if (!msy_utf8_valid(name) || (name.len > 0 && memchr(name.data, 0, name.len) != NULL)) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "%s cannot be profiled, because the name of a field is not text",
                        take->collection);
    }
    meshsync_status status =
        msy_ml_reserve(&take->cells, &take->cells_capacity, *count + 1, sizeof cell, error);
    if (status != MESHSYNC_OK ||
        (field->kind <= 1 &&
         (status = take_cell(take, &field->value, &cell, error)) != MESHSYNC_OK)) {
        return status;
    }
    char *block = calloc(1, name.len + 1 + cell.bytes.len);
    if (block == NULL) {
        return msy_ml_no_memory(error);
    }
    cell.name = name.len > 0 ? memcpy(block, name.data, name.len) : block;
    if (cell.bytes.len > 0) {
        cell.bytes.data = memcpy(block + name.len + 1, cell.bytes.data, cell.bytes.len);
    }
    take->cells[(*count)++] = cell;
    return MESHSYNC_OK;
}

/* Reads a map that the row reader refuses because it has nested fields. */
static meshsync_status take_nested(struct take *take, meshsync_bytes key, meshsync_error *error)
{
    const meshsync_scan_options options = {.size = sizeof options, .below = {&key, 1}};
    meshsync_scan *scan = NULL;
    size_t count = 0;
    meshsync_status status =
        meshsync_scan_open(take->snapshot, take->collection, &options, &scan, error);
    while (status == MESHSYNC_OK) {
        meshsync_entry field;
        size_t taken = 0;
        status = meshsync_scan_take(scan, &field, 1, &taken, error);
        status = status == MESHSYNC_OK ? take_field(take, &field, &count, error) : status;
    }
    meshsync_scan_close(scan);
    take->after_row = false;
    if (status == MESHSYNC_E_END) {
        status = meshsync_profile_add_row(take->profile, take->cells, count, error);
    }
    while (count > 0) {
        free((void *)(uintptr_t)take->cells[--count].name);
    }
    return status;
}

static meshsync_status take_keyed_row(struct take *take, const meshsync_table_row *row,
                                      meshsync_error *error)
{
    meshsync_cell key[MESHSYNC_KEY_COLUMNS_MAX];
    size_t key_count = 0;
    size_t count = 0;
    meshsync_status status =
        msy_ml_reserve(&take->cells, &take->cells_capacity,
                       row->cells_count + MESHSYNC_KEY_COLUMNS_MAX, sizeof *take->cells, error);
    if (status != MESHSYNC_OK ||
        (status = meshsync_table_key_read(take->table, row->key, key, &key_count, error)) !=
            MESHSYNC_OK) {
        return status;
    }
    for (; count < row->cells_count; count++) {
        take->cells[count] = row->cells[count];
    }
    for (size_t i = 0; i < key_count; i++) {
        if ((key[i].name = take->key_names[i]) != NULL) {
            take->cells[count++] = key[i];
        }
    }
    return msy_profile_add(take->profile, take->cells, count, false, error);
}

static bool take_is_profile(const meshsync_value *value)
{
    meshsync_profile *profile = NULL;
    const bool is_profile = value->type == MESHSYNC_VALUE_BYTES &&
                            meshsync_profile_unpack(value->bytes, &profile, NULL) == MESHSYNC_OK;
    meshsync_profile_free(profile);
    return is_profile;
}

static meshsync_status take_row(struct take *take, meshsync_error *error)
{
    meshsync_table_row row = {.size = sizeof row};
    meshsync_status status = meshsync_table_next(take->table, take->scan, &row, error);
    if (status == MESHSYNC_E_TYPE && take->may_nest) {
        return take_nested(take, row.key, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (row.siblings_count > 1 &&
        (take->all_values || row.other.reserved == MESHSYNC_MERGE_MISSING)) {
        return msy_fail(
            error, MESHSYNC_E_UNSUPPORTED, "%s has a conflict, and a profile cannot %s",
            take->collection,
            take->all_values
                ? "show all its values: resolve the conflict"
                : "run its merge function: resolve the conflict, or profile a frame of the table");
    }
    /* Profiles would only be counted, so a report on them could never show drift. */
    if (row.is_row == 0 && take->profile->rows == 0 && take_is_profile(&row.other)) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "%s holds published profiles, not rows; read one by its key, or merge them",
                        take->collection);
    }
    if (row.is_row == 0) {
        return take_value(take, &row.other, error);
    }
    if (take->with_key) {
        return take_keyed_row(take, &row, error);
    }
    const bool same_names = take->after_row && row.revision == take->revision;
    take->after_row = true;
    take->revision = row.revision;
    status = msy_profile_add(take->profile, row.cells, row.cells_count, same_names, error);
    if (status == MESHSYNC_OK) {
        take_note_key(take, row.key, row.cells, row.cells_count);
    }
    return status;
}

static meshsync_status take_counter(struct take *take, meshsync_error *error)
{
    meshsync_entry entry;
    const meshsync_status status = meshsync_scan_next(take->scan, &entry, error);
    return status == MESHSYNC_OK ? take_value(take, &entry.value, error) : status;
}

static meshsync_status take_open(struct take *take, meshsync_space *space, meshsync_error *error)
{
    const meshsync_table_options options = {.size = sizeof options, .missing_ok = 1};
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_status status = meshsync_collection_find(space, take->collection, &info, error);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) { /* It may have been dropped. */
        return status;
    }
    take->all_values = info.view == MESHSYNC_VIEW_MV;
    if (info.type == MESHSYNC_SET) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "%s holds sets; only rows, values and counters can be profiled",
                        take->collection);
    }
    status = meshsync_scan_open(take->snapshot, take->collection, NULL, &take->scan, error);
    if (status != MESHSYNC_OK || info.type == MESHSYNC_COUNTER) {
        return status;
    }
    take->may_nest = info.type == MESHSYNC_MAP;
    status = meshsync_table_open(space, take->collection, &options, &take->table, error);
    return status == MESHSYNC_OK ? take_columns(take, error) : status;
}

static meshsync_status take_all(struct take *take, meshsync_space *space, meshsync_error *error)
{
    const meshsync_profile_options *options = &take->options;
    meshsync_status status = take_open(take, space, error);
    while (status == MESHSYNC_OK) {
        if (take->profile->rows % TAKE_POLL_ROWS == 0 && options->interrupt != NULL &&
            options->interrupt(options->user) != 0) {
            return msy_fail(error, MESHSYNC_E_CANCELLED, "profiling was cancelled");
        }
        meshsync_snapshot_release(take->snapshot);
        status = take->table != NULL ? take_row(take, error) : take_counter(take, error);
    }
    if (status != MESHSYNC_E_END) {
        return status;
    }
    const size_t count = options->columns_count;
    for (size_t i = 0; i < count + options->embeddings_count && options->missing_ok == 0; i++) {
        const char *name = i < count ? options->columns[i] : options->embeddings[i - count];
        if (msy_profile_find(take->profile, name, i) == NULL) {
            return msy_fail(error, MESHSYNC_E_NOT_FOUND, "%s has no column \"%s\"",
                            take->collection, name);
        }
    }
    return MESHSYNC_OK;
}

meshsync_status meshsync_profile_take(meshsync_space *space, meshsync_snapshot *snapshot,
                                      const char *collection,
                                      const meshsync_profile_options *options,
                                      meshsync_profile **profile, meshsync_error *error)
{
    struct take take = {.snapshot = snapshot, .collection = collection};
    meshsync_error inner = {0};
    if (space == NULL || snapshot == NULL || collection == NULL || profile == NULL) {
        return msy_profile_null(__func__, error);
    }
    meshsync_status status = meshsync_profile_new(options, profile, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    take.profile = *profile;
    if (options != NULL) { /* meshsync_profile_new() has checked them. */
        (void)msy_check_read_sized(options, &take.options, sizeof take.options, "options", NULL);
    }
    /* A transaction's snapshot cannot be held. The scan reports any other failure. */
    const bool held = meshsync_snapshot_hold(snapshot, NULL) == MESHSYNC_OK;
    status = take_all(&take, space, &inner);
    meshsync_scan_close(take.scan);
    meshsync_table_close(take.table);
    free(take.cells);
    if (held) {
        meshsync_snapshot_let_go(snapshot);
    }
    if (status != MESHSYNC_OK) {
        meshsync_profile_free(*profile);
        *profile = NULL;
        if (error != NULL) {
            *error = inner;
        }
    }
    return status;
}
