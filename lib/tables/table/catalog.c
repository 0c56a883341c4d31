/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the records that define a table, and merges their columns. */
#include "table/catalog.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "base/path_encoding.h"
#include "state/point_read.h"
#include "table/notice.h"
#include "table/retype.h"
#include "table/txn_rows.h"

/* The source of stamps. A handle may see the views of any number of snapshots. */
static _Atomic uint64_t catalog_stamps;

/* ---- Setting up ---- */

void msy_catalog_init(struct msy_catalog *catalog, struct msy_alloc *alloc, const char *name)
{
    *catalog = (struct msy_catalog){.alloc = alloc, .name = name, .layouts.alloc = alloc};
    catalog->naming = MESHSYNC_NAMING_STORED;
    msy_alterations_init(&catalog->alterations, alloc);
    msy_arena_init(&catalog->names.arena, alloc);
    msy_old_schemas_init(&catalog->python, alloc, false);
    msy_old_schemas_init(&catalog->fields, alloc, true);
    msy_buf_init(&catalog->signature, alloc, SIZE_MAX / 2);
    msy_buf_init(&catalog->scratch, alloc, SIZE_MAX / 2);
    msy_buf_init(&catalog->description, alloc, SIZE_MAX / 2);
}

void msy_catalog_fini(struct msy_catalog *catalog)
{
    struct msy_alloc *alloc = catalog->alloc;
    msy_name_index_fini(&catalog->index, alloc);
    msy_free(alloc, catalog->columns, catalog->columns_cap * sizeof *catalog->columns);
    msy_free(alloc, catalog->slots, catalog->slots_cap * sizeof *catalog->slots);
    msy_free(alloc, (void *)catalog->keys, catalog->keys_cap * sizeof *catalog->keys);
    msy_free(alloc, catalog->tentative, catalog->tentative_cap * sizeof *catalog->tentative);
    msy_names_clear(&catalog->names, alloc);
    msy_alterations_fini(&catalog->alterations);
    msy_buf_fini(&catalog->description);
    msy_buf_fini(&catalog->scratch);
    msy_buf_fini(&catalog->signature);
    msy_old_schemas_fini(&catalog->fields);
    msy_old_schemas_fini(&catalog->python);
    msy_layout_cache_fini(&catalog->layouts);
}

static void catalog_invalidate(struct msy_catalog *catalog)
{
    catalog->stamps[0] = 0;
    catalog->stamps[1] = 0;
    msy_buf_reset(&catalog->signature);
}

void msy_catalog_declare(struct msy_catalog *catalog, const struct msy_layout *declared)
{
    catalog->given = declared;
    catalog_invalidate(catalog);
}

/* ---- Reading the records ---- */

/* The state of one validation. */
struct catalog_read {
    struct msy_catalog *catalog;
    struct msy_table_view at;
    uint32_t control;
    struct msy_schema schema; /* Its type is 0 if there is none. */
    struct msy_leaf leaf;
    bool dropped;  /* True if the table has a drop record. */
    bool has_rows; /* Set only where it makes a difference. */
};

/* Reads a leaf as of the view's version. A missing leaf is empty. */
static meshsync_status read_leaf(struct catalog_read *read, uint32_t collection,
                                 meshsync_bytes path)
{
    const struct msy_view *view = read->at.view;
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    const meshsync_bytes key = msy_key_state(bytes, view->space, collection, path);
    meshsync_bytes value;
    msy_leaf_reset(&read->leaf);
    const meshsync_status status = msy_store_get(view->txn, MSY_TABLE_STATE, key, &value);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    meshsync_status parsed = msy_leaf_read(&read->leaf, key, value);
    const uint64_t last_lsn = read->leaf.last_lsn;
    if (parsed == MESHSYNC_OK && view->rewind != NULL) {
        parsed = msy_view_leaf(view, key, value, &read->leaf);
    }
    read->leaf.last_lsn = last_lsn;
    return parsed;
}

/* Reads the leaf of the Python schema, and gets its path. */
static meshsync_status read_python_leaf(struct catalog_read *read,
                                        uint8_t bytes[MESHSYNC_PATH_BYTES_MAX],
                                        meshsync_bytes *path)
{
    const struct msy_view *view = read->at.view;
    uint32_t collection = 0;
    *path = msy_bytes(bytes, 0);
    (void)msy_path_append(bytes, &path->len, MESHSYNC_PATH_BYTES_MAX,
                          msy_key_name(read->catalog->name));
    msy_leaf_reset(&read->leaf);
    const meshsync_status status = msy_control_number(
        view->txn, view->space, msy_key_name(MSY_OLD_SCHEMAS_TABLE), &collection);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return read_leaf(read, collection, *path);
}

static meshsync_status read_has_rows(struct catalog_read *read)
{
    const struct msy_view *view = read->at.view;
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    if (view->rewind == NULL || read->schema.collection == 0) {
        return msy_schema_has_data(view->txn, view->space, &read->schema, &read->has_rows);
    }
    read->at.view->absent = false;
    return msy_view_below(
        read->at.view,
        msy_key_state(prefix, view->space, read->schema.collection, msy_bytes(NULL, 0)),
        &read->has_rows);
}

/* Receives each leaf at or below ("layout", table) in read->leaf, with the rest of its path. */
typedef meshsync_status (*read_record_fn)(struct catalog_read *read, meshsync_bytes rest);

static meshsync_status read_records(struct catalog_read *read, read_record_fn visit)
{
    const struct msy_view *view = read->at.view;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    struct msy_store_each row = {
        .txn = view->txn,
        .table = MSY_TABLE_STATE,
        .prefix = msy_key_state(prefix, view->space, read->control,
                                msy_layout_path(path, read->catalog->name, NULL, NULL))};
    while (msy_store_each(&row)) {
        row.status = view->rewind != NULL ? msy_view_leaf(view, row.key, row.value, &read->leaf)
                                          : msy_leaf_read(&read->leaf, row.key, row.value);
        if (row.status == MESHSYNC_OK) {
            row.status =
                visit(read, msy_bytes(row.key.data + row.prefix.len, row.key.len - row.prefix.len));
        }
    }
    return row.status;
}

/* Gets the next uncommitted record of the table. Start with *next = 0. */
static bool catalog_pending(const struct msy_catalog *catalog, const meshsync_txn *txn,
                            uint32_t *next, uint8_t id[MSY_LAYOUT_ID_BYTES],
                            meshsync_bytes *payload)
{
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
    struct msy_intent intent;
    while (txn != NULL && msy_txn_rows_record(txn, (*next)++, &intent)) {
        const meshsync_bytes prefix = msy_layout_path(bytes, catalog->name, NULL, NULL);
        *payload = intent.payload;
        if (intent.path.len > prefix.len &&
            memcmp(intent.path.data, prefix.data, prefix.len) == 0 &&
            msy_layout_path_id(
                msy_bytes(intent.path.data + prefix.len, intent.path.len - prefix.len), id)) {
            return true;
        }
    }
    return false;
}

/* ---- The signature ---- */

static meshsync_status sign_leaf(struct catalog_read *read, meshsync_bytes rest)
{
    struct msy_buf *out = &read->catalog->scratch;
    read->dropped = read->dropped || (rest.data != NULL && rest.len == 0);
    (void)msy_buf_append_varint(out, read->leaf.entries_count);
    for (uint32_t i = 0; i < read->leaf.entries_count; i++) {
        const struct msy_leaf_entry *entry = &read->leaf.entries[i];
        (void)msy_buf_append_varint(out, entry->lsn);
        (void)msy_buf_append_varint(out, entry->index);
        if (entry->lsn == 0) { /* Only a pinned tag has it. */
            (void)msy_buf_append(out, entry->op_hash, sizeof entry->op_hash);
        }
    }
    return out->failed;
}

/* Returns true if rows were written by a node that knew of the last drop. Until then, any rows are
 * from before the drop, and bring its columns back. */
static bool read_is_reused(const struct catalog_read *read)
{
    return (read->schema.flags & MSY_SCHEMA_AFTER_DROP) != 0 &&
           !msy_schema_is_provisional(&read->schema);
}

static meshsync_status read_schema(struct catalog_read *read)
{
    struct msy_view *view = read->at.view;
    if (view->cut != NULL) {
        view->rewind->from = view->cut->from; /* As in msy_view_schema(). */
    }
    meshsync_status status =
        msy_schema_find_past(view->txn, view->space, msy_key_name(read->catalog->name),
                             view->past_schema ? view->rewind : NULL, &read->schema);
    if (status == MESHSYNC_E_NOT_FOUND) {
        read->schema = (struct msy_schema){.type = 0};
        status = MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK) {
        status = msy_control_number(view->txn, view->space, msy_bytes(NULL, 0), &read->control);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Writes to catalog->scratch what the catalog depends on. */
static meshsync_status sign_all(struct catalog_read *read)
{
    struct msy_buf *out = &read->catalog->scratch;
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_bytes path;
    msy_buf_reset(out);
    const size_t start = msy_buf_begin(out);
    meshsync_status status = read_schema(read);
    status = status == MESHSYNC_OK ? read_records(read, sign_leaf) : status;
    status = status == MESHSYNC_OK ? read_python_leaf(read, bytes, &path) : status;
    status = status == MESHSYNC_OK ? sign_leaf(read, msy_bytes(NULL, 0)) : status;
    const bool removed = read->leaf.last_lsn != 0 && read->leaf.entries_count == 0;
    (void)msy_buf_append_varint(out, read->leaf.last_lsn);
    if (status == MESHSYNC_OK && (read->dropped || removed) && !read_is_reused(read)) {
        status = read_has_rows(read);
    }
    (void)msy_buf_append_u8(out, read->has_rows ? 1 : 0);
    (void)msy_buf_append_varint(out, read->schema.lsn);
    (void)msy_buf_append_varint(out, read->schema.last_lsn);
    (void)msy_buf_append_varint(out, read->schema.born);
    (void)msy_buf_append_varint(out, (uint64_t)read->schema.type << 32 | read->schema.flags);
    for (uint32_t next = 0; catalog_pending(read->catalog, read->at.txn, &next, id, &path);) {
        (void)msy_buf_append(out, id, sizeof id);
        (void)msy_buf_append_varint(out, path.len);
    }
    const meshsync_status written = msy_buf_end(out, start);
    return status == MESHSYNC_OK ? written : status;
}

/* ---- Merging columns ---- */

/* While the catalog is built, `columns` is in order of discovery, and `chains` links the types of
 * each name. */
struct catalog_build {
    struct msy_catalog *catalog;
    uint32_t *chains;
    uint32_t chains_cap;
};

static meshsync_status build_type(struct catalog_build *build, const meshsync_column *column,
                                  bool old)
{
    struct msy_catalog *catalog = build->catalog;
    const meshsync_bytes name = msy_key_name(column->name);
    const uint32_t at = msy_name_index_find(&catalog->index, name);
    const uint32_t next = catalog->columns_count;
    uint32_t last = at == MSY_NAME_ABSENT ? at : catalog->slots[at].first;
    for (uint32_t i = last; i != MSY_NAME_ABSENT; i = build->chains[i]) {
        if (msy_type_equal(&catalog->columns[i].type, &column->type)) {
            return MESHSYNC_OK;
        }
        /* Structs that sites have extended or ordered differently are one type. */
        if (msy_kind_has_members(column->type.kind) &&
            msy_type_widen(&catalog->columns[i].type, &column->type)) {
            catalog->slots[at].type = catalog->columns[catalog->slots[at].first].type;
            catalog->has_retyped = catalog->slots[at].retyped = true;
            return MESHSYNC_OK;
        }
        last = i;
    }
    if (!msy_array_grow(catalog->alloc, &catalog->columns, &catalog->columns_cap, next + 1,
                        sizeof *catalog->columns) ||
        !msy_array_grow(catalog->alloc, &build->chains, &build->chains_cap, next + 1,
                        sizeof *build->chains) ||
        !msy_array_grow(catalog->alloc, &catalog->slots, &catalog->slots_cap,
                        catalog->slots_count + 1, sizeof *catalog->slots)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    catalog->columns[next] = *column;
    catalog->columns_count += 1;
    build->chains[next] = MSY_NAME_ABSENT;
    if (at != MSY_NAME_ABSENT) {
        build->chains[last] = next;
        catalog->slots[at].types_count += 1;
        catalog->clashes += catalog->slots[at].types_count == 2 ? 1 : 0;
        return MESHSYNC_OK;
    }
    catalog->slots[catalog->slots_count] = (struct msy_field){
        .name = column->name, .type = column->type, .first = next, .types_count = 1, .old = old};
    return msy_name_index_add(&catalog->index, catalog->alloc, name, catalog->slots_count++);
}

/* Adds a recorded column, with the type that replaces its own if there is one. */
static meshsync_status build_column(struct catalog_build *build, const meshsync_column *column,
                                    bool old)
{
    struct msy_catalog *catalog = build->catalog;
    const struct msy_field found = msy_retype_resolve(catalog, column, old);
    const meshsync_status status =
        build_type(build, &(meshsync_column){found.name, found.type}, old);
    if (status == MESHSYNC_OK && (found.tentative || found.retyped || found.retyping)) {
        struct msy_field *slot =
            &catalog->slots[msy_name_index_find(&catalog->index, msy_key_name(found.name))];
        catalog->has_tentative |= slot->tentative |= found.tentative;
        catalog->has_retyped |= slot->retyped |= found.retyped;
        catalog->has_retyping |= slot->retyping |= found.retyping;
        catalog->has_text |= slot->text |= found.text;
        slot->new_text = found.new_text.kind != 0 ? found.new_text : slot->new_text;
    }
    return status;
}

/* Puts the types of each name next to each other. */
static meshsync_status build_group(struct catalog_build *build)
{
    struct msy_catalog *catalog = build->catalog;
    if (catalog->clashes == 0) {
        return MESHSYNC_OK;
    }
    meshsync_column *grouped =
        (meshsync_column *)msy_new_array(catalog->alloc, catalog->columns_cap, sizeof *grouped);
    if (grouped == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t slot = 0, next = 0; slot < catalog->slots_count; slot++) {
        uint32_t i = catalog->slots[slot].first;
        for (catalog->slots[slot].first = next; i != MSY_NAME_ABSENT; i = build->chains[i]) {
            grouped[next++] = catalog->columns[i];
        }
    }
    msy_free(catalog->alloc, catalog->columns, catalog->columns_cap * sizeof *grouped);
    catalog->columns = grouped;
    return MESHSYNC_OK;
}

static meshsync_status build_version(struct catalog_build *build,
                                     const struct msy_old_version *version)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < version->columns_count && status == MESHSYNC_OK; i++) {
        if (version->columns[i].type.kind != MESHSYNC_KIND_NULL) {
            build->catalog->has_plain_keys = true;
            status = build_column(build, &version->columns[i], true);
        }
    }
    return status;
}

/* Adds the live versions of an old schema, whose leaf is in read->leaf. The latest comes first, as
 * its columns are the ones that release 0.2 shows. Sets *found if any version has columns. */
static meshsync_status build_old(struct catalog_build *build, struct catalog_read *read,
                                 struct msy_old_schemas *old, meshsync_bytes path, bool *found)
{
    meshsync_status status = msy_old_schemas_load(old, read->at.view, path, &read->leaf);
    *found = false;
    for (uint32_t i = 0; i < old->count && status == MESHSYNC_OK; i++) {
        const struct msy_old_version *version = &old->versions[i];
        if (version->columns_count > 0 &&
            msy_leaf_find(&read->leaf, version->author.lsn, version->author.order.index) >= 0) {
            *found = true;
            status = build_version(build, version);
        }
    }
    return status;
}

static meshsync_status build_old_schemas(struct catalog_build *build, struct catalog_read *read)
{
    struct msy_catalog *catalog = build->catalog;
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes path;
    meshsync_status status = read_python_leaf(read, bytes, &path);
    if (status == MESHSYNC_OK) {
        status = build_old(build, read, &catalog->python, path, &catalog->has_python);
    }
    /* Rows outlive their schema if an undo or a concurrent drop removed it. */
    catalog->python_removed = !catalog->has_python;
    for (uint32_t i = 0; i < catalog->python.count && status == MESHSYNC_OK && read->has_rows &&
                         !catalog->has_python;
         i++) {
        const struct msy_old_version *version = &catalog->python.versions[i];
        catalog->has_python = version->columns_count > 0;
        status = version->authorized ? build_version(build, version) : status;
    }
    path = msy_schema_path(bytes, msy_key_name(catalog->name));
    status = status == MESHSYNC_OK ? read_leaf(read, read->control, path) : status;
    catalog->has_fields = false;
    const bool others =
        read->leaf.entries_count > 1 && (read->schema.flags & MSY_SCHEMA_HAD_FIELDS) != 0;
    if (status == MESHSYNC_OK && catalog->exists && (read->schema.fields_count > 0 || others)) {
        status = build_old(build, read, &catalog->fields, path, &catalog->has_fields);
    }
    return status;
}

static meshsync_status build_layout(struct catalog_build *build, const struct msy_layout *layout)
{
    struct msy_catalog *catalog = build->catalog;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < layout->columns_count && status == MESHSYNC_OK; i++) {
        status = build_column(build, &layout->columns[i], false);
    }
    catalog->has_plain_keys = catalog->has_plain_keys || layout->key_count == 0;
    if (status != MESHSYNC_OK || layout->key_count == 0 || msy_catalog_has_key(catalog, layout)) {
        return status;
    }
    if (!msy_array_grow(catalog->alloc, (void *)&catalog->keys, &catalog->keys_cap,
                        catalog->keys_count + 1, sizeof *catalog->keys)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < catalog->keys_count; i++) {
        catalog->has_moved_key |= msy_catalog_moves_key(catalog->keys[i], layout);
    }
    catalog->keys[catalog->keys_count++] = layout;
    return MESHSYNC_OK;
}

/* Lowers the rank of a layout to that of one of its records. A malformed record has no effect. */
static meshsync_status build_record(struct msy_catalog *catalog, const uint8_t *id,
                                    meshsync_bytes payload)
{
    struct msy_layout_record record;
    struct msy_cached_layout *cached = NULL;
    if (!msy_layout_record_read(payload, &record) || record.rank == MSY_RANK_UNLISTED ||
        record.generation < catalog->first_generation) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_layout_cache_add(&catalog->layouts, id, payload, &cached);
    if (status == MESHSYNC_OK && !msy_notice_is(cached->layout)) {
        const bool listed = cached->listed == catalog->builds;
        cached->listed = catalog->builds;
        cached->rank = listed && cached->rank < record.rank ? cached->rank : record.rank;
        cached->untyped = (listed && cached->untyped) || record.rank == MSY_RANK_UNTYPED;
        cached->retyped = (listed && cached->retyped) || record.rank == MSY_RANK_RETYPED;
        cached->text = (listed && cached->text) || record.rank == MSY_RANK_TEXT;
        catalog->has_form |= cached->layout->form.len > 0;
        catalog->has_marks |= cached->untyped || cached->retyped || cached->text;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* The drop record has the shortest path, so it is read before the layouts. */
static meshsync_status build_leaf(struct catalog_read *read, meshsync_bytes rest)
{
    struct msy_catalog *catalog = read->catalog;
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < read->leaf.entries_count && status == MESHSYNC_OK; i++) {
        struct msy_drop_record drop;
        struct msy_alteration altered = {.lsn = read->leaf.entries[i].lsn};
        meshsync_bytes payload;
        status = msy_control_payload(read->at.view->txn, &read->leaf.entries[i], &payload);
        if (status == MESHSYNC_OK && msy_layout_path_id(rest, id)) {
            const bool omitted = catalog->omits != NULL &&
                                 catalog->omits(catalog->omits_user, read->leaf.entries[i].lsn);
            status = omitted ? status : build_record(catalog, id, payload);
            if (omitted) {
                msy_layout_path_device(rest, catalog->omitted_device);
            }
        } else if (status == MESHSYNC_OK && msy_alteration_path_id(rest, altered.id)) {
            if (msy_alteration_read(payload, &altered) &&
                altered.generation >= catalog->first_generation) {
                status = msy_alterations_add(&catalog->alterations, altered);
            }
        } else if (status == MESHSYNC_OK && rest.len == 0 && msy_drop_record_read(payload, &drop)) {
            const uint64_t first = read->has_rows ? drop.previous : drop.generation;
            if (drop.generation > catalog->generation ||
                (drop.generation == catalog->generation && first < catalog->first_generation)) {
                catalog->generation = drop.generation;
                catalog->first_generation = first;
            }
        }
    }
    return status;
}

static int build_rank_order(const void *a, const void *b)
{
    const struct msy_cached_layout *left = *(struct msy_cached_layout *const *)a;
    const struct msy_cached_layout *right = *(struct msy_cached_layout *const *)b;
    if (left->rank != right->rank) {
        return left->rank < right->rank ? -1 : 1;
    }
    return memcmp(left->layout->id, right->layout->id, MSY_LAYOUT_ID_BYTES);
}

static meshsync_status build_records(struct catalog_read *read)
{
    struct msy_catalog *catalog = read->catalog;
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_bytes payload;
    meshsync_status status = read_records(read, build_leaf);
    for (uint32_t next = 0;
         status == MESHSYNC_OK && catalog_pending(catalog, read->at.txn, &next, id, &payload);) {
        status = build_record(catalog, id, payload);
    }
    return status;
}

static meshsync_status build_layouts(struct catalog_build *build)
{
    struct msy_catalog *catalog = build->catalog;
    const struct msy_layout_cache *cache = &catalog->layouts;
    meshsync_status status = MESHSYNC_OK;
    if (cache->count == 0) {
        return status;
    }
    struct msy_cached_layout **listed =
        (struct msy_cached_layout **)msy_new_array(catalog->alloc, cache->count, sizeof *listed);
    uint32_t count = 0;
    if (listed == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < cache->count; i++) {
        listed[count] = cache->items[i];
        count += listed[count]->listed == catalog->builds && listed[count]->rank < MSY_RANK_UNDONE;
    }
    qsort((void *)listed, count, sizeof *listed, build_rank_order);
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = build_layout(build, listed[i]->layout);
    }
    msy_free(catalog->alloc, (void *)listed, cache->count * sizeof *listed);
    return status;
}

/* Adds the untyped columns whose names no layout or declaration has. */
static meshsync_status build_untyped(struct catalog_build *build)
{
    struct msy_catalog *catalog = build->catalog;
    const uint32_t typed = catalog->slots_count;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < catalog->layouts.count; i++) {
        const struct msy_cached_layout *cached = catalog->layouts.items[i];
        const bool untyped = cached->listed == catalog->builds && cached->rank >= MSY_RANK_UNDONE;
        catalog->has_undone |= untyped && cached->rank == MSY_RANK_UNDONE;
        for (uint32_t k = 0; untyped && k < cached->layout->columns_count; k++) {
            const meshsync_column *column = &cached->layout->columns[k];
            if (status == MESHSYNC_OK &&
                msy_name_index_find(&catalog->index, msy_key_name(column->name)) ==
                    MSY_NAME_ABSENT) {
                status = build_type(build, column, false);
            }
        }
    }
    catalog->untyped_count = catalog->slots_count - typed;
    return status;
}

static meshsync_status build_tentative(struct msy_catalog *catalog)
{
    for (uint32_t i = 0; i < catalog->slots_count; i++) {
        const struct msy_field *slot = &catalog->slots[i];
        if (slot->tentative && !slot->declared && slot->types_count == 1) {
            if (!msy_array_grow(catalog->alloc, &catalog->tentative, &catalog->tentative_cap,
                                catalog->tentative_count + 1, sizeof *catalog->tentative)) {
                return MESHSYNC_E_NO_MEMORY;
            }
            catalog->tentative[catalog->tentative_count++] = catalog->columns[slot->first];
        }
    }
    return MESHSYNC_OK;
}

/* ---- The declared columns ---- */

/* Adds the declared names that the table lacks. */
static meshsync_status declared_add(struct catalog_build *build)
{
    struct msy_catalog *catalog = build->catalog;
    const struct msy_layout *key = msy_catalog_key(catalog);
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < catalog->declared->columns_count && status == MESHSYNC_OK; i++) {
        const meshsync_column *column = &catalog->declared->columns[i];
        const meshsync_bytes name = msy_key_name(column->name);
        if (msy_name_index_find(&catalog->index, name) != MSY_NAME_ABSENT) {
            continue;
        }
        const uint32_t at = key == NULL ? MSY_NAME_ABSENT : msy_name_index_find(&key->index, name);
        if (at != MSY_NAME_ABSENT && at >= key->columns_count) {
            msy_catalog_mismatch(catalog, "column", column, "it belongs to the key");
        }
        status = build_column(build, column, false);
    }
    return status;
}

/* ---- Rebuilding ---- */

static void describe_columns(const meshsync_column *columns, uint32_t count, struct msy_buf *out)
{
    (void)msy_buf_append_varint(out, count);
    for (uint32_t i = 0; i < count; i++) {
        (void)msy_buf_append(out, columns[i].name, strlen(columns[i].name) + 1);
        msy_type_write(&columns[i].type, out);
    }
}

static void catalog_swap(struct msy_buf *a, struct msy_buf *b)
{
    const struct msy_buf kept = *a;
    *a = *b;
    *b = kept;
}

/* Increases the revision if the columns or the key differ from the last ones. */
static meshsync_status catalog_revise(struct msy_catalog *catalog)
{
    const struct msy_layout *key = msy_catalog_key(catalog);
    struct msy_buf *out = &catalog->scratch;
    msy_buf_reset(out);
    const size_t start = msy_buf_begin(out);
    describe_columns(catalog->columns, catalog->columns_count, out);
    (void)msy_buf_append_varint(out, catalog->untyped_count);
    describe_columns(catalog->tentative, catalog->tentative_count, out);
    describe_columns(key == NULL ? NULL : key->key, key == NULL ? 0 : key->key_count, out);
    for (uint32_t i = 0; i < catalog->names.count; i++) {
        const meshsync_column_name *item = &catalog->names.items[i];
        (void)msy_buf_append(out, item->name, strlen(item->name) + 1);
        (void)msy_buf_append(out, item->stored, strlen(item->stored) + 1);
        (void)msy_buf_append_u8(out, item->current != NULL);
    }
    const meshsync_status status = msy_buf_end(out, start);
    if (status == MESHSYNC_OK &&
        !msy_bytes_equal(msy_buf_bytes(out), msy_buf_bytes(&catalog->description))) {
        catalog_swap(out, &catalog->description);
        catalog->revision += 1;
    }
    return status;
}

/* Merges the columns of the records that were read with the declared ones. */
static meshsync_status catalog_merge(struct catalog_read *read)
{
    struct msy_catalog *catalog = read->catalog;
    struct catalog_build build = {.catalog = catalog};
    msy_name_index_fini(&catalog->index, catalog->alloc);
    catalog->columns_count = catalog->slots_count = catalog->keys_count = catalog->clashes = 0;
    catalog->has_plain_keys = catalog->has_moved_key = catalog->has_undone = false;
    catalog->has_tentative = catalog->has_retyped = false;
    catalog->has_retyping = catalog->has_text = false;
    catalog->tentative_count = 0;
    meshsync_status status = build_old_schemas(&build, read);
    status = status == MESHSYNC_OK ? build_layouts(&build) : status;
    catalog->recorded_count = catalog->slots_count;
    if (status == MESHSYNC_OK && catalog->declared != NULL) {
        status = declared_add(&build);
    }
    status = status == MESHSYNC_OK ? build_untyped(&build) : status;
    status = status == MESHSYNC_OK ? build_group(&build) : status;
    if (status == MESHSYNC_OK && catalog->declared != NULL) {
        msy_catalog_apply_declared(catalog);
    }
    status = status == MESHSYNC_OK ? build_tentative(catalog) : status;
    msy_free(catalog->alloc, build.chains, build.chains_cap * sizeof *build.chains);
    return status;
}

static meshsync_status catalog_build(struct catalog_read *read)
{
    struct msy_catalog *catalog = read->catalog;
    catalog->builds += 1;
    catalog->type = read->schema.type;
    catalog->exists =
        catalog->type != 0 && ((read->schema.flags & MSY_SCHEMA_DROPPED) == 0 || read->has_rows);
    catalog->generation = catalog->first_generation = 0;
    catalog->mismatch.status = MESHSYNC_OK;
    catalog->has_marks = catalog->has_form = catalog->translates = false;
    catalog->alterations.count = 0;
    catalog->declared = NULL;
    msy_names_clear(&catalog->names, catalog->alloc);
    meshsync_status status = build_records(read);
    status = status == MESHSYNC_OK ? msy_alterations_evaluate(&catalog->alterations) : status;
    /* The meaning of a declared name depends on the recorded columns. */
    if (status == MESHSYNC_OK && catalog->alterations.count > 0) {
        status = catalog_merge(read);
        status = status == MESHSYNC_OK ? msy_names_resolve(catalog) : status;
    }
    catalog->declared = catalog->given;
    if (status == MESHSYNC_OK && catalog->translates && catalog->given != NULL) {
        status = msy_names_declare(catalog, &catalog->mismatch);
    }
    status = status == MESHSYNC_OK ? catalog_merge(read) : status;
    status = status == MESHSYNC_OK ? msy_names_finish(catalog) : status;
    if (status != MESHSYNC_OK) {
        catalog->translates = false;
        catalog->columns_count = catalog->slots_count = catalog->keys_count = 0;
        catalog->untyped_count = 0;
        return status;
    }
    return catalog_revise(catalog);
}

meshsync_status msy_catalog_validate(struct msy_catalog *catalog, struct msy_table_view at,
                                     meshsync_error *error)
{
    struct catalog_read read = {.catalog = catalog, .at = at};
    msy_leaf_init(&read.leaf, catalog->alloc);
    meshsync_status status = sign_all(&read);
    if (status == MESHSYNC_OK &&
        !msy_bytes_equal(msy_buf_bytes(&catalog->scratch), msy_buf_bytes(&catalog->signature))) {
        catalog_invalidate(catalog);
        catalog_swap(&catalog->scratch, &catalog->signature);
        status = catalog_build(&read);
    }
    msy_leaf_fini(&read.leaf);
    if (status != MESHSYNC_OK) {
        catalog_invalidate(catalog);
        return msy_fail(error, status, "the columns of table \"%s\" cannot be read: %s",
                        catalog->name, meshsync_strerror(status));
    }
    if (at.view->cut != NULL && read.schema.collection != 0) { /* Its records may be compacted. */
        status = msy_horizon_check_cut(at.view->txn, at.view->space, read.schema.collection,
                                       at.view->cut, error);
    }
    if (at.view->stamp == 0) {
        at.view->stamp = atomic_fetch_add(&catalog_stamps, 1) + 1;
    }
    catalog->stamps[1] = catalog->stamps[0];
    catalog->stamps[0] = status == MESHSYNC_OK ? at.view->stamp : catalog->stamps[0];
    return status;
}

meshsync_status msy_catalog_layout(struct msy_catalog *catalog, struct msy_table_view at,
                                   const uint8_t *id, struct msy_cached_layout **found)
{
    uint8_t other[MSY_LAYOUT_ID_BYTES];
    meshsync_bytes payload;
    *found = msy_layout_cache_find(&catalog->layouts, id);
    if (*found != NULL) {
        return MESHSYNC_OK;
    }
    for (uint32_t next = 0; catalog_pending(catalog, at.txn, &next, other, &payload);) {
        if (memcmp(other, id, sizeof other) == 0) {
            return msy_layout_cache_add(&catalog->layouts, id, payload, found);
        }
    }
    return msy_layout_cache_load(&catalog->layouts, at.view, catalog->name, id, found);
}
