/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which input columns of a load form the key, which are stored, and with which types. */
#include <stdio.h>

#include "api/check_arguments.h"
#include "table/handle.h"
#include "table/load_mirror.h"
#include "table/retype.h"

enum { PLAN_NAME_BYTES = 48 };

/* What is known about one input column. */
struct plan_input {
    bool in_key, stored, clashes;
    bool untyped;    /* True if the table has the column, but without a type. */
    bool tentative;  /* True if it gives a new column a type, but no value. */
    uint32_t column; /* Its position in load->columns, if it is stored. */
};

static meshsync_status plan_find(struct msy_load *load, const char *name, int32_t reason,
                                 uint32_t *input)
{
    char shown[PLAN_NAME_BYTES];
    char list[128] = "";
    if (name == NULL) {
        return msy_fail(&load->error, MESHSYNC_E_INVALID, "options: a key column's name is NULL");
    }
    *input = msy_name_index_find(&load->input_names, msy_key_name(name));
    if (*input != MSY_NAME_ABSENT) {
        return MESHSYNC_OK;
    }
    for (size_t i = 0, len = 0; i < load->input.children_count; i++) {
        if (i == load->line_input) {
            continue;
        }
        msy_text_escape(load->input.children[i].name, shown, sizeof shown);
        if (len + strlen(shown) + sizeof ", \"\", ..." > sizeof list) {
            memcpy(list + len, ", ...", sizeof ", ...");
            break;
        }
        len +=
            (size_t)snprintf(list + len, sizeof list - len, "%s\"%s\"", len > 0 ? ", " : "", shown);
    }
    msy_text_escape(name, shown, sizeof shown);
    return msy_fail_because(&load->error, MESHSYNC_E_INVALID, reason,
                            "the input has no column \"%s\"; it has %s", shown,
                            list[0] != '\0' ? list : "none");
}

static meshsync_status plan_generated_key(struct msy_load *load, const meshsync_table_info *info,
                                          const char *table)
{
    const char *problem =
        info->key_count > 0           ? "the table has a typed key: use a table without one"
        : load->options.key_count > 0 ? "key columns were given too: leave them out"
        : msy_name_index_find(&load->input_names, msy_key_name("key")) != MSY_NAME_ABSENT
            ? "the input has a column \"key\": rename or drop it"
            : NULL;
    return problem != NULL ? msy_fail(&load->error, MESHSYNC_E_INVALID,
                                      "cannot generate keys, because %s", problem)
                           : msy_load_choose_stem(load, table);
}

static meshsync_status plan_key(struct msy_load *load, const meshsync_table_info *info,
                                struct plan_input *inputs)
{
    const meshsync_load_options *options = &load->options;
    const size_t count = options->key_count > 0 ? options->key_count : info->key_count;
    if (count == 0) {
        return msy_fail(&load->error, MESHSYNC_E_INVALID,
                        "the table has no typed key: set key to the columns that form the key");
    }
    if (info->key_count > 0 ? count != info->key_count : count > MESHSYNC_PATH_BYTES_MAX) {
        return msy_fail(&load->error, MESHSYNC_E_INVALID,
                        "the table's key cannot be made of %zu columns", count);
    }
    load->key_inputs = (uint32_t *)msy_arena_take(&load->plan, count * sizeof *load->key_inputs);
    if (load->key_inputs == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    load->key_count = (uint32_t)count;
    for (size_t i = 0; i < count; i++) {
        const meshsync_status status =
            plan_find(load, options->key_count > 0 ? options->key[i] : info->key[i].name,
                      MESHSYNC_REASON_NO_KEY_COLUMN, &load->key_inputs[i]);
        if (status != MESHSYNC_OK) {
            return status;
        }
        inputs[load->key_inputs[i]].in_key = true;
    }
    for (size_t i = 0; i < info->key_count; i++) {
        load->typed_key[i] = (meshsync_column){
            msy_arena_text(&load->plan, msy_key_name(info->key[i].name)), info->key[i].type};
        if (load->typed_key[i].name == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
    }
    return MESHSYNC_OK;
}

/* Makes the key columns of the input the typed key of a new table. */
static meshsync_status plan_new_key(struct msy_load *load, meshsync_table_info *info)
{
    if (load->key_count > MESHSYNC_KEY_COLUMNS_MAX) {
        return msy_fail(&load->error, MESHSYNC_E_LIMIT, "%u key columns are over the limit of %d",
                        (unsigned)load->key_count, MESHSYNC_KEY_COLUMNS_MAX);
    }
    if (load->key_count == 1 &&
        strcmp(load->input.children[load->key_inputs[0]].name, MSY_LOAD_TEXT_KEY_NAME) == 0) {
        return MESHSYNC_OK;
    }
    for (uint32_t i = 0; i < load->key_count; i++) {
        const struct msy_arrow_field *field = &load->input.children[load->key_inputs[i]];
        load->typed_key[i] = (meshsync_column){field->name, field->type};
        if (field->type.kind == MESHSYNC_KIND_NULL) { /* Each row will lack its key. */
            load->typed_key[i].type.kind = MESHSYNC_KIND_STR;
        }
    }
    info->key = load->typed_key;
    info->key_count = load->key_count;
    return MESHSYNC_OK;
}

static void plan_store(struct msy_load *load, struct plan_input *inputs, uint32_t input,
                       const meshsync_type *type)
{
    const struct msy_arrow_field *field = &load->input.children[input];
    const meshsync_type read = msy_type_of((meshsync_kind)field->kind);
    if (!inputs[input].stored) {
        inputs[input].stored = true;
        inputs[input].column = load->columns_count++;
    }
    const uint32_t at = inputs[input].column;
    load->columns[at] = (meshsync_column){field->name, *type};
    load->quoted[at] = type->kind == MESHSYNC_KIND_JSON && field->type.kind == MESHSYNC_KIND_STR;
    load->sources[at] = (struct msy_load_column){
        .input = input,
        .safe = field->form <= MSY_ARROW_NUMBER && msy_type_equal(&read, type),
        .verbatim = !field->converts && msy_type_equal(&field->own, type)};
}

/* Stores the input columns that are among these columns of the table. They keep the table's order,
 * so that a load of all columns uses the table's layout. */
static void plan_known(struct msy_load *load, struct plan_input *inputs, struct msy_columns known,
                       bool overrides)
{
    for (size_t i = 0; i < known.count; i++) {
        const uint32_t input =
            msy_name_index_find(&load->input_names, msy_key_name(known.items[i].name));
        if (input == MSY_NAME_ABSENT || input == load->line_input) {
            load->guards = load->options.mode == MESHSYNC_ROW_REPLACE;
        } else {
            inputs[input].clashes = inputs[input].stored && !overrides;
            plan_store(load, inputs, input, &known.items[i].type);
        }
    }
}

/* Applies renames to the input, if the handle declares the former names. A mirror with a base may
 * always use them, because its input is older than the table. */
static meshsync_status plan_renamed(struct msy_load *load, const struct msy_catalog *catalog,
                                    const struct plan_input *inputs)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < load->input.children_count && status == MESHSYNC_OK; i++) {
        const char *name = load->input.children[i].name;
        if (catalog->translates && !inputs[i].in_key && i != load->line_input) {
            if (msy_mirror_has_base(load)) {
                name = msy_names_stored(catalog, name);
            } else {
                status = msy_names_for_write(catalog, name, !load->input.children[i].valueless,
                                             &name, &load->error);
            }
            name = msy_names_current(catalog, name);
            if (name != NULL && msy_name_index_add(&load->input_names, load->alloc,
                                                   msy_key_name(name), i) == MESHSYNC_E_NO_MEMORY) {
                status = MESHSYNC_E_NO_MEMORY;
            }
        }
    }
    return status;
}

/* Stores the input columns that were dropped, if they are declared or are compared with a base. */
static void plan_dropped(struct msy_load *load, const struct msy_catalog *catalog,
                         struct plan_input *inputs)
{
    const struct msy_layout *given = catalog->translates ? catalog->given : NULL;
    for (uint32_t i = 0; given != NULL && i < given->columns_count; i++) {
        const meshsync_column *column = &given->columns[i];
        const uint32_t input = msy_name_index_find(&load->input_names, msy_key_name(column->name));
        if (input != MSY_NAME_ABSENT && input != load->line_input && !inputs[input].stored) {
            plan_store(load, inputs, input, &column->type);
        }
    }
    for (uint32_t i = 0; msy_mirror_has_base(load) && i < load->input.children_count; i++) {
        const char *name = msy_names_stored(catalog, load->input.children[i].name);
        const uint32_t slot = msy_name_index_find(&catalog->index, msy_key_name(name));
        if (slot < catalog->recorded_count && msy_names_current(catalog, name) == NULL &&
            !inputs[i].stored && !inputs[i].in_key) {
            plan_store(load, inputs, i, &catalog->slots[slot].type);
        }
    }
}

/* Gives tentative columns the types of the input. Numbers stay floats, as in release 0.2. */
static void plan_tentative(struct msy_load *load, struct plan_input *inputs,
                           const meshsync_table_info *info)
{
    for (size_t i = 0; i < info->tentative_count; i++) {
        const meshsync_column *column = &info->tentative[i];
        const uint32_t input = msy_name_index_find(&load->input_names, msy_key_name(column->name));
        if (input == MSY_NAME_ABSENT || !inputs[input].stored ||
            load->input.children[input].valueless) {
            continue;
        }
        meshsync_type type = load->input.children[input].type;
        const bool number = msy_type_is_scalar(&type) &&
                            (msy_kind_is_integer(type.kind) || msy_kind_is_float(type.kind));
        if (column->type.lists > 0 && type.lists == 0) { /* A vector cannot be empty. */
            type = (meshsync_type){.kind = type.kind, .lists = type.dims_count};
        }
        if (msy_type_valid(&type) && (column->type.lists > 0 ? type.lists > 0 : !number)) {
            plan_store(load, inputs, input, &type);
        }
    }
}

static meshsync_status plan_new_columns(struct msy_load *load, struct plan_input *inputs,
                                        const char *table, bool allowed)
{
    for (uint32_t i = 0; i < load->input.children_count; i++) {
        const struct msy_arrow_field *field = &load->input.children[i];
        const bool is_new = !inputs[i].stored && !inputs[i].in_key && i != load->line_input;
        char shown[PLAN_NAME_BYTES];
        msy_text_escape(field->name, shown, sizeof shown);
        if (inputs[i].clashes) {
            return msy_fail(&load->error, MESHSYNC_E_TYPE,
                            "column \"%s\" has several types: open the table with the one to write",
                            shown);
        }
        if (is_new && !allowed && !inputs[i].untyped) {
            return msy_fail(&load->error, MESHSYNC_E_INVALID,
                            "table %s has no columns for \"%s\": leave it out, or set add_columns",
                            table, shown);
        }
        if (is_new && field->type.kind != MESHSYNC_KIND_NULL) {
            /* Only a form can note that the items have the null type. */
            meshsync_type type = field->type;
            inputs[i].tentative =
                field->valueless && (load->form == NULL || !msy_type_equal(&type, &field->own));
            type.kind = inputs[i].tentative && type.lists > 0 ? MESHSYNC_KIND_JSON : type.kind;
            plan_store(load, inputs, i, &type);
        }
    }
    return MESHSYNC_OK;
}

/* Notes the input columns that are among the table's untyped columns, whose type is still open. */
static void plan_known_untyped(struct msy_load *load, struct plan_input *inputs,
                               const meshsync_table_info *info)
{
    for (size_t i = info->columns_count - info->untyped_count; i < info->columns_count; i++) {
        const uint32_t input =
            msy_name_index_find(&load->input_names, msy_key_name(info->columns[i].name));
        if (input != MSY_NAME_ABSENT) {
            inputs[input].untyped = true;
        }
    }
}

/* Gives the load's handle the new columns that have no values. */
static meshsync_status plan_new_untyped(struct msy_load *load, const struct plan_input *inputs)
{
    meshsync_column *columns = load->columns + load->input.children_count; /* The second half. */
    meshsync_table *table = NULL;
    size_t count = 0;
    for (uint32_t i = 0; i < load->input.children_count; i++) {
        if (inputs[i].tentative) {
            columns[count++] = load->columns[inputs[i].column];
        } else if (!inputs[i].stored && !inputs[i].in_key && !inputs[i].untyped &&
                   i != load->line_input) {
            columns[count++] =
                (meshsync_column){load->input.children[i].name, msy_type_of(MESHSYNC_KIND_STR)};
        }
    }
    meshsync_status status = msy_table_acquire(load->table, &table, &load->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (count > 0) {
        status = msy_layout_new(load->alloc, (struct msy_columns){columns, count},
                                (struct msy_columns){NULL, 0}, &table->untyped, &load->error);
    }
    return msy_table_release(table, status);
}

/* Gives stored column i the input's new members, and its types for parts of the null type. */
static meshsync_status plan_grow(struct msy_load *load, const struct msy_catalog *catalog,
                                 struct plan_input *inputs, uint32_t i, bool *widens)
{
    const struct msy_arrow_field *field = NULL;
    const bool adds = load->options.add_columns != 0;
    meshsync_type type = load->columns[i].type;
    meshsync_status status = msy_load_example(load, i, &field);
    if (status != MESHSYNC_OK || field->inexact || !msy_type_has_items(&type)) {
        return status;
    }
    const char *name = msy_names_stored(catalog, field->name);
    const uint32_t slot = msy_name_index_find(&catalog->index, msy_key_name(name));
    if (slot >= catalog->recorded_count ||
        !msy_catalog_has_type(catalog, &catalog->slots[slot], &type)) {
        return MESHSYNC_OK; /* The caller has declared another type. */
    }
    struct msy_form *form = load->form;
    struct msy_form_column *kept = msy_form_find(form, name, &type);
    status = msy_form_grow_type(&type, kept != NULL ? kept->field : NULL, field, adds);
    if (status != MESHSYNC_OK) { /* Beyond the limits, the conversion refuses the new members. */
        return status == MESHSYNC_E_INVALID ? MESHSYNC_OK : status;
    }
    *widens |= !msy_type_equal(&type, &load->columns[i].type);
    plan_store(load, inputs, load->sources[i].input, &type);
    if (form != NULL && kept != NULL) {
        form->grafts = 0;
        if (!msy_form_graft(form, kept->field, field, adds)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        kept->applies = msy_form_arrange(kept->field, &type);
        form->changed |= kept->changed = form->grafts > 0;
        if (kept->changed && msy_form_has_features(load->schema.metadata)) {
            form->input_metadata = load->schema.metadata;
        }
    }
    return MESHSYNC_OK;
}

/* Sets load->doubts.first_key if the table has rows. */
static meshsync_status plan_first_key(struct msy_load *load, const char *table)
{
    meshsync_scan *scan = NULL;
    meshsync_entry entry = {.kind = 0};
    meshsync_bytes *key = &load->doubts.first_key;
    struct msy_read_set *reads = msy_load_pause_reads(load);
    const bool found =
        meshsync_scan_open(load->snapshot, table, NULL, &scan, NULL) == MESHSYNC_OK &&
        (meshsync_scan_next(scan, &entry, NULL) == MESHSYNC_OK ||
         entry.value.reserved == MESHSYNC_MERGE_MISSING);
    if (found) {
        *key = msy_bytes(msy_arena_text(&load->plan, entry.key), entry.key.len);
    }
    meshsync_scan_close(scan);
    msy_load_resume_reads(load, reads);
    return found && key->data == NULL ? MESHSYNC_E_NO_MEMORY : MESHSYNC_OK;
}

static meshsync_status plan_columns(struct msy_load *load, meshsync_table *table,
                                    meshsync_table_info *info, struct plan_input *inputs,
                                    bool creates)
{
    const struct msy_layout *declared = msy_table_declared(table);
    const struct msy_columns given = {declared != NULL ? declared->columns : NULL,
                                      declared != NULL ? declared->columns_count : 0};
    if (declared != NULL && declared->key_count > 0) {
        info->key = declared->key;
        info->key_count = declared->key_count;
    }
    meshsync_status status = load->options.generate_keys != 0
                                 ? plan_generated_key(load, info, msy_table_name(table))
                                 : plan_key(load, info, inputs);
    if (status == MESHSYNC_OK && creates && info->key_count == 0) {
        status = plan_new_key(load, info);
    }
    status = status == MESHSYNC_OK ? plan_renamed(load, &table->catalog, inputs) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    plan_known(load, inputs,
               (struct msy_columns){info->columns, info->columns_count - info->untyped_count},
               false);
    plan_known_untyped(load, inputs, info);
    plan_tentative(load, inputs, info);
    plan_known(load, inputs, given, true);
    plan_dropped(load, &table->catalog, inputs);
    /* The rows of a table without columns may hold anything. */
    if (info->columns_count == 0 && load->options.mode == MESHSYNC_ROW_REPLACE &&
        load->doubts.first_key.data != NULL) {
        load->guards = true;
    }
    status =
        plan_new_columns(load, inputs, msy_table_name(table),
                         load->options.add_columns != 0 || info->columns_count + given.count == 0);
    bool widens = table->catalog.widens;
    for (uint32_t i = 0; i < load->columns_count && status == MESHSYNC_OK; i++) {
        status = plan_grow(load, &table->catalog, inputs, i, &widens);
    }
    load->by_column = info->by_column != 0;
    const meshsync_table_options options = {.size = sizeof options,
                                            .columns = load->columns,
                                            .columns_count = load->columns_count,
                                            .key = load->typed_key,
                                            .key_count = info->key_count,
                                            .by_column = load->by_column ? 1 : 0,
                                            .missing_ok = 1,
                                            .naming = table->catalog.naming,
                                            .widen = widens};
    if (status == MESHSYNC_OK) {
        status = meshsync_table_open((meshsync_space *)load->space->handle, msy_table_name(table),
                                     &options, &load->table, &load->error);
    }
    if (status == MESHSYNC_OK && load->form != NULL) {
        status = msy_load_plan_form(load, &table->catalog, creates);
    }
    status = status == MESHSYNC_OK ? msy_load_fit(load, table) : status;
    return status == MESHSYNC_OK ? plan_new_untyped(load, inputs) : status;
}

/* Gets the table's columns. Those that the caller's transaction adds count too. */
static meshsync_status plan_info(struct msy_load *load, meshsync_table *table,
                                 meshsync_table_info *info)
{
    meshsync_snapshot *handle = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_status status =
        load->options.txn != NULL
            ? meshsync_txn_snapshot(load->options.txn, &handle, &load->error)
            : meshsync_snapshot_open((meshsync_space *)load->space->handle, &handle, &load->error);
    if (status == MESHSYNC_OK) {
        snapshot = (meshsync_snapshot *)msy_handle_get(handle, MSY_HANDLE_SNAPSHOT, &status, NULL);
    }
    if (status == MESHSYNC_OK) {
        status = msy_table_info(table, snapshot, info, &load->error);
    }
    load->snapshot = handle; /* The columns are valid only while it is open. */
    return status;
}

meshsync_status msy_load_plan(struct msy_load *load, meshsync_table *table)
{
    meshsync_table_info info = {.size = sizeof info};
    meshsync_status status = plan_info(load, table, &info);
    status = status == MESHSYNC_OK ? plan_first_key(load, msy_table_name(table)) : status;
    const bool creates = status == MESHSYNC_OK && table->catalog.recorded_count == 0 &&
                         load->doubts.first_key.data == NULL;
    if (creates || (status == MESHSYNC_OK && (load->options.exact | info.exact) != 0)) {
        status = msy_form_read(&table->catalog, load->alloc, &load->form);
    }
    if (status == MESHSYNC_OK && load->form != NULL) {
        const meshsync_snapshot *snapshot = msy_handle_object(load->snapshot, MSY_HANDLE_SNAPSHOT);
        meshsync_txn *txn =
            load->options.txn != NULL ? msy_load_txn(load->options.txn, NULL) : NULL;
        status = msy_form_fill(load->form, table, snapshot->txn, txn, &load->error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_arrow_parse(&load->schema, &load->plan, &load->input, &load->error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    const size_t count = load->input.children_count;
    struct plan_input *inputs =
        (struct plan_input *)msy_arena_take(&load->plan, count * sizeof *inputs);
    load->columns =
        (meshsync_column *)msy_arena_take(&load->plan, 2 * count * sizeof *load->columns);
    load->sources =
        (struct msy_load_column *)msy_arena_take(&load->plan, count * sizeof *load->sources);
    load->cells = (meshsync_cell *)msy_arena_take(&load->plan, count * sizeof *load->cells);
    load->quoted = (bool *)msy_arena_take(&load->plan, count * sizeof *load->quoted);
    if (inputs == NULL || load->quoted == NULL || load->columns == NULL || load->sources == NULL ||
        load->cells == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        inputs[i] = (struct plan_input){.stored = false};
        status = msy_name_index_add(&load->input_names, load->alloc,
                                    msy_key_name(load->input.children[i].name), i);
    }
    load->line_input = MSY_NAME_ABSENT;
    if (status == MESHSYNC_OK && load->options.line_column != NULL) {
        status =
            plan_find(load, load->options.line_column, MESHSYNC_REASON_NONE, &load->line_input);
        if (status == MESHSYNC_OK &&
            (load->input.children[load->line_input].form != MSY_ARROW_NUMBER ||
             !msy_kind_is_integer(load->input.children[load->line_input].kind))) {
            return msy_fail(&load->error, MESHSYNC_E_INVALID, "line_column must hold integers");
        }
    }
    status = status == MESHSYNC_OK ? plan_columns(load, table, &info, inputs, creates) : status;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < load->columns_count; i++) {
        const char *name = msy_names_stored(&table->catalog, load->columns[i].name);
        load->sources[i].text = msy_retype_is_text(&table->catalog, name);
    }
    return status;
}
