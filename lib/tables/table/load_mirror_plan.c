/* SPDX-License-Identifier: Apache-2.0 */
/* Prepares a mirror: finds its base and the columns to drop, and whether a guard applies. */
#include "base/callback_wrappers.h"
#include "secure/crypto.h"
#include "state/policy_record.h"
#include "table/handle.h"
#include "table/load_mirror.h"

/* A base of another table, or from before a drop, would hide the rows that this table lacks. */
static uint64_t mirror_table_id(const meshsync_table *table)
{
    uint8_t number[sizeof(uint64_t)];
    uint8_t hash[16];
    msy_put_be64(number, table->catalog.first_generation);
    const meshsync_bytes parts[] = {msy_bytes(table->space->id, sizeof table->space->id),
                                    msy_bytes(number, sizeof number), msy_key_name(table->name)};
    msy_hash(hash, sizeof hash, parts, sizeof parts / sizeof *parts);
    return msy_get_be64(hash);
}

static meshsync_status mirror_print_rows(struct msy_load *load, meshsync_table *handle,
                                         meshsync_snapshot *snapshot)
{
    struct msy_load_mirror *mirror = load->mirror;
    const meshsync_table *table = msy_handle_object(handle, MSY_HANDLE_TABLE);
    const struct msy_catalog *catalog = &table->catalog;
    const uint32_t count = catalog->slots_count;
    uint64_t *prints = msy_arena_take(&load->plan, (count + 1) * sizeof *prints);
    meshsync_scan *scan = NULL;
    meshsync_status status =
        prints != NULL ? meshsync_scan_open(snapshot, table->name, NULL, &scan, &load->error)
                       : MESHSYNC_E_NO_MEMORY;
    msy_base_begin(&mirror->of_version, mirror_table_id(table), count, count);
    for (uint32_t i = 0; i < count; i++) {
        msy_base_add_name(&mirror->of_version, catalog->slots[i].name);
    }
    while (status == MESHSYNC_OK) {
        meshsync_table_row row = {.size = sizeof row};
        meshsync_snapshot_release(snapshot);
        status = meshsync_table_next(handle, scan, &row, &load->error);
        for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            const uint32_t place = msy_catalog_shown_place(catalog, i);
            prints[i] = 0;
            if (place < row.cells_count) {
                status = msy_base_fingerprint(&row.cells[place], &mirror->text, &prints[i]);
            }
        }
        if (status == MESHSYNC_OK) {
            msy_base_add_row(&mirror->of_version, row.key, prints, count);
        }
    }
    return status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND
               ? msy_base_end(&mirror->of_version)
               : status;
}

static meshsync_status mirror_read_version(struct msy_load *load, const char *name)
{
    meshsync_space *space = (meshsync_space *)load->space->handle;
    meshsync_error *error = &load->error;
    meshsync_table_info info = {.size = sizeof info};
    meshsync_snapshot *snapshot = NULL;
    meshsync_table *table = NULL;
    meshsync_status status =
        meshsync_snapshot_open_at(space, load->options.base_version, &snapshot, error);
    status = status == MESHSYNC_OK ? meshsync_snapshot_hold(snapshot, error) : status;
    status = status == MESHSYNC_OK ? meshsync_table_open(space, name, NULL, &table, error) : status;
    status =
        status == MESHSYNC_OK ? meshsync_table_get_info(table, snapshot, &info, error) : status;
    if (status == MESHSYNC_OK) {
        ((meshsync_snapshot *)msy_handle_object(snapshot, MSY_HANDLE_SNAPSHOT))->view.unfiltered =
            true;
        status = mirror_print_rows(load, table, snapshot);
    }
    meshsync_table_close(table);
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_OK
               ? msy_base_parse(&load->mirror->base, msy_buf_bytes(&load->mirror->of_version))
               : status;
}

/* If no base fits the table, the empty one keeps the rows of others, and adds the input's. */
static meshsync_status mirror_plan_base(struct msy_load *load, const meshsync_table *table)
{
    struct msy_base *base = &load->mirror->base;
    const uint64_t id = mirror_table_id(table);
    const bool blank = table->catalog.recorded_count == 0 && table->catalog.keys_count == 0;
    meshsync_bytes bytes = load->options.base;
    const char *since = msy_base_take_outdated(&bytes);
    meshsync_status status = bytes.len > 0 ? msy_base_parse(base, bytes) : MESHSYNC_OK;
    if (status == MESHSYNC_E_INVALID) {
        return msy_fail(&load->error, status,
                        "the record of the earlier input is damaged: load without a base");
    }
    if (status == MESHSYNC_OK && base->table != id && load->options.base_version != NULL) {
        msy_base_clear(base);
        status = mirror_read_version(load, table->name);
    }
    if (base->table != id || blank) {
        msy_base_clear(base);
    }
    return status == MESHSYNC_OK && since != NULL && !blank
               ? msy_recall_open(load, table->name, since)
               : status;
}

/* With a base, a column that others have added is not the input's to drop. */
static meshsync_status mirror_plan_drops(struct msy_load *load, const struct msy_catalog *catalog)
{
    struct msy_load_mirror *mirror = load->mirror;
    bool *given = msy_arena_take(&load->plan, catalog->slots_count + 1);
    if (given == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memset(given, 0, catalog->slots_count);
    for (uint32_t i = 0; i < load->input.children_count; i++) {
        const char *name = msy_names_stored(catalog, load->input.children[i].name);
        const uint32_t slot = msy_name_index_find(&catalog->index, msy_key_name(name));
        given[slot != MSY_NAME_ABSENT ? slot : catalog->slots_count] = true;
    }
    for (uint32_t i = 0; i < catalog->slots_count; i++) {
        const meshsync_bytes name = msy_key_name(catalog->slots[i].name);
        const bool recorded = i < catalog->recorded_count || msy_catalog_is_untyped(catalog, i);
        if (given[i] || !recorded || msy_names_current(catalog, catalog->slots[i].name) == NULL ||
            (mirror->has_base &&
             msy_name_index_find(&mirror->base.names, name) == MSY_NAME_ABSENT)) {
            continue;
        }
        if ((mirror->drops[mirror->drops_count++] = msy_arena_text(&load->plan, name)) == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
    }
    return MESHSYNC_OK;
}

/* Finds the input's columns in the base, and begins the next base with them. */
static meshsync_status mirror_plan_columns(struct msy_load *load, const meshsync_table *table)
{
    struct msy_load_mirror *mirror = load->mirror;
    const struct msy_catalog *catalog = &table->catalog;
    const uint32_t inputs = load->input.children_count;
    mirror->in_base = msy_arena_take(&load->plan, (inputs + 1) * sizeof *mirror->in_base);
    mirror->prints = msy_arena_take(&load->plan, (inputs + 1) * sizeof *mirror->prints);
    mirror->same = msy_arena_take(&load->plan, (inputs + 1) * sizeof *mirror->same);
    mirror->drops = msy_arena_take(&load->plan, (catalog->slots_count + 1) * sizeof *mirror->drops);
    mirror->recalled = msy_arena_take(&load->plan, (inputs + 1) * sizeof *mirror->recalled);
    if (mirror->recalled == NULL || mirror->in_base == NULL || mirror->prints == NULL ||
        mirror->same == NULL || mirror->drops == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memset(mirror->recalled, 0, (inputs + 1) * sizeof *mirror->recalled);
    memset(mirror->prints, 0, (inputs + 1) * sizeof *mirror->prints);
    /* The names of all input columns follow the hashed ones, because some have no type yet. */
    msy_base_begin(&mirror->saved, mirror_table_id(table), load->columns_count,
                   load->columns_count + inputs);
    for (uint32_t i = 0; i < load->columns_count; i++) {
        const char *name = msy_names_stored(catalog, load->columns[i].name);
        mirror->in_base[i] = msy_name_index_find(&mirror->base.names, msy_key_name(name));
        msy_base_add_name(&mirror->saved, name);
    }
    for (uint32_t i = 0; i < inputs; i++) {
        msy_base_add_name(&mirror->saved, msy_names_stored(catalog, load->input.children[i].name));
    }
    return mirror_plan_drops(load, catalog);
}

/* Gives input column i a new stored name, because the old cells of its name stay hidden. */
static meshsync_status mirror_rename(struct msy_load *load, struct msy_catalog *catalog, int64_t i)
{
    struct ArrowSchema *schema = &load->schema;
    const size_t size = (size_t)schema->n_children * sizeof(struct ArrowSchema *);
    const size_t len = strlen(schema->children[i]->name);
    struct ArrowSchema **fields = msy_arena_take(&load->plan, size);
    struct ArrowSchema *field = msy_arena_take(&load->plan, sizeof *field);
    char *stem = msy_arena_take(&load->plan, len + 2);
    if (fields == NULL || field == NULL || stem == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memcpy(fields, schema->children, size);
    *field = *fields[i];
    memcpy(stem, field->name, len);
    memcpy(stem + len, "_", 2); /* As in meshsync_table_add_column(). */
    field->name = msy_names_unused(catalog, stem);
    if (field->name == NULL ||
        (field->name = msy_arena_text(&load->plan, msy_key_name(field->name))) == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    fields[i] = field;
    load->mirror->fields = load->mirror->fields != NULL ? load->mirror->fields : schema->children;
    schema->children = fields;
    return MESHSYNC_OK;
}

/* A dropped column returns with the input, unless others have dropped it since the base. */
static meshsync_status mirror_plan_returns(struct msy_load *load, struct msy_catalog *catalog)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0;
         catalog->translates && i < load->input.children_count && status == MESHSYNC_OK; i++) {
        const meshsync_column_name *former = msy_names_find(catalog, load->input.children[i].name);
        if (former != NULL && former->current == NULL &&
            msy_name_index_find(&load->mirror->base.names, msy_key_name(former->stored)) ==
                MSY_NAME_ABSENT) {
            status = mirror_rename(load, catalog, i);
        }
    }
    return status;
}

/* Prepares the input's names for msy_load_plan(), which depend on the table and the base. */
static meshsync_status mirror_plan_ahead(struct msy_load *load, meshsync_table *table)
{
    meshsync_table_info info = {.size = sizeof info};
    meshsync_status status = msy_load_open_snapshot(load);
    if (status == MESHSYNC_OK) {
        status = msy_table_info(table, msy_handle_object(load->snapshot, MSY_HANDLE_SNAPSHOT),
                                &info, &load->error);
    }
    load->by_column = info.by_column != 0;
    msy_load_close_snapshot(load);
    if (status == MESHSYNC_OK) {
        status = msy_arrow_parse(&load->schema, &load->plan, &load->input, &load->error);
    }
    if (status == MESHSYNC_OK && load->mirror->has_base) {
        status = mirror_plan_base(load, table);
    }
    return status == MESHSYNC_OK ? mirror_plan_returns(load, &table->catalog) : status;
}

static meshsync_status mirror_plan_mirror(struct msy_load *load, meshsync_table *table)
{
    meshsync_load_options *options = &load->options;
    struct msy_load_mirror *mirror = load->mirror = msy_new_array(load->alloc, 1, sizeof *mirror);
    if (mirror == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    mirror->has_base = options->base.len > 0 || options->base_version != NULL;
    mirror->base.rows = load->earlier; /* It is still empty. */
    msy_buf_init(&mirror->of_version, load->alloc, SIZE_MAX / 2);
    msy_buf_init(&mirror->saved, load->alloc, SIZE_MAX / 2);
    msy_buf_init(&mirror->text, load->alloc, SIZE_MAX / 2);
    options->add_columns = 1;
    options->mode = mirror->has_base ? MESHSYNC_ROW_UPDATE : MESHSYNC_ROW_REPLACE;
    meshsync_status status = mirror_plan_ahead(load, table);
    if (status == MESHSYNC_OK) {
        const meshsync_table_options plain = {.size = sizeof plain, .missing_ok = 1};
        /* An input such as an empty JSON array does not even have the key's columns. */
        status = load->input.children_count == (options->line_column != NULL ? 1 : 0)
                     ? meshsync_table_open((meshsync_space *)load->space->handle, table->name,
                                           &plain, &load->table, &load->error)
                     : msy_load_plan(load, table);
    }
    /* A drop removes the cells of a column, but not the members of rows that have no columns. */
    load->guards = load->guards && table->catalog.recorded_count == 0;
    return status == MESHSYNC_OK ? mirror_plan_columns(load, table) : status;
}

meshsync_status msy_mirror_plan(struct msy_load *load, meshsync_table *table)
{
    const meshsync_load_options *options = &load->options;
    meshsync_status status =
        options->mirror != 0 ? mirror_plan_mirror(load, table) : msy_load_plan(load, table);
    /* The commit of the caller's transaction checks all its deletions itself. */
    if (status == MESHSYNC_OK && (load->mirror != NULL || load->by_column) &&
        options->txn == NULL && options->mass == 0 &&
        (status = msy_load_open_snapshot(load)) == MESHSYNC_OK) {
        const meshsync_snapshot *snapshot = msy_handle_object(load->snapshot, MSY_HANDLE_SNAPSHOT);
        struct msy_policy policy;
        status = msy_policy_find(snapshot->txn, snapshot->view.space, msy_key_name(table->name),
                                 &policy);
        load->guarded = status == MESHSYNC_OK && policy.guard.keys > 0;
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    /* A row that a later group replaces must never be compared with the base. */
    load->holds = (msy_mirror_has_base(load) && options->duplicates == MESHSYNC_DUPLICATES_LAST) ||
                  ((msy_mirror_has_base(load) || load->guarded) && options->check_only == 0 &&
                   options->checked == 0);
    return status;
}

meshsync_status msy_mirror_save(struct msy_load *load)
{
    const meshsync_load_options *options = &load->options;
    return options->save_base != NULL && msy_call_base(options->save_base, options->save_user,
                                                       msy_buf_bytes(&load->mirror->saved)) != 0
               ? msy_fail(&load->error, MESHSYNC_E_IO,
                          "the record of the input cannot be saved: repeat the load")
               : MESHSYNC_OK;
}

void msy_mirror_free(struct msy_load *load)
{
    struct msy_load_mirror *mirror = load->mirror;
    if (mirror != NULL) {
        load->schema.children = mirror->fields != NULL ? mirror->fields : load->schema.children;
        msy_recall_free(load);
        msy_base_clear(&mirror->base);
        msy_buf_fini(&mirror->of_version);
        msy_buf_fini(&mirror->saved);
        msy_buf_fini(&mirror->text);
        msy_free(load->alloc, mirror, sizeof *mirror);
    }
}
