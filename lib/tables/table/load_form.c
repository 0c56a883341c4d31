/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets an exact load add to the form of its table (form.h), so that reading the table as Arrow
 * gives back the input's own schema.
 *
 * Rows store a timestamp without its time zone, and a category as its plain value. The form keeps
 * such details as one Arrow field for each column. A load adds to it at two points:
 *
 * 1. While planning, each new column gets the input's field. A column that the table already has
 *    keeps its field, so that earlier rows keep their Arrow type, although load_plan.c may add
 *    members to it. Its Hugging Face class names may only grow at the end.
 * 2. Before the rows of each batch, the form takes the values of the batch's dictionaries. That
 *    preserves their order, and the categories that no row uses.
 *
 * Both change only load->form in memory. load_write.c commits the changes with the next row.
 */
#include "table/handle.h"
#include "table/load.h"

static meshsync_status load_field_failed(struct msy_load *load, meshsync_status status,
                                         const struct msy_arrow_field *field, const char *cause)
{
    char shown[48];
    msy_text_escape(field->name, shown, sizeof shown);
    return msy_fail(&load->error, status, "column \"%s\": %s", shown, cause);
}

static const char *load_stored_name(const struct msy_load *load, const char *name)
{
    const meshsync_table *table = msy_handle_object(load->table, MSY_HANDLE_TABLE);
    return msy_names_stored(&table->catalog, name);
}

/* Makes a field of the input the form of its new column. `creates` is true for a new table. */
static meshsync_status load_keep_field(struct msy_load *load, struct msy_arrow_field *field,
                                       bool creates)
{
    const struct msy_layout *known =
        msy_table_known(msy_handle_object(load->table, MSY_HANDLE_TABLE));
    const char *name = load_stored_name(load, field->name);
    const uint32_t at = msy_name_index_find(&known->index, msy_key_name(name));
    const bool in_key = at != MSY_NAME_ABSENT && at >= known->columns_count;
    if (at == MSY_NAME_ABSENT ? field->type.kind != MESHSYNC_KIND_NULL : in_key && !creates) {
        return MESHSYNC_OK; /* The field only supplies the key, so no new column needs it. */
    }
    struct msy_form_column *column = msy_form_set(load->form, name, field);
    if (column == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (msy_form_has_features(load->schema.metadata)) {
        load->form->input_metadata = load->schema.metadata;
    }
    field->required = field->required && creates; /* Earlier rows lack the new column. */
    column->applies = !field->inexact && at != MSY_NAME_ABSENT &&
                      msy_type_equal(&field->own, &known->columns[at].type);
    column->changed = load->form->changed = true;
    load->form->has_narrow_key |= in_key && field->narrow;
    return MESHSYNC_OK;
}

/* Labels are stored as positions in a column's list of class names. An input may extend that list,
 * but any other list would give the stored labels another meaning, and is refused. */
static meshsync_status load_keep_classes(struct msy_load *load, const struct msy_arrow_field *field)
{
    struct msy_form *form = load->form;
    const char *name = load_stored_name(load, field->name);
    const uint32_t at = msy_name_index_find(&form->index, msy_key_name(name));
    const int classes =
        at != MSY_NAME_ABSENT
            ? msy_form_compare_classes(form, name, load->schema.metadata, field->name)
            : 0;
    if (classes == MSY_CLASSES_OTHER) {
        return load_field_failed(load, MESHSYNC_E_INVALID, field,
                                 "it has other class names than in the table: renumber its labels");
    }
    if (classes != MSY_CLASSES_MORE) {
        return MESHSYNC_OK;
    }
    form->input_metadata = load->schema.metadata;
    form->changed = form->columns[at].changed = true;
    return strcmp(name, field->name) == 0
               ? MESHSYNC_OK
               : load_field_failed(
                     load, MESHSYNC_E_INVALID, field,
                     "it gains classes only under its first name: rename it back for this load");
}

meshsync_status msy_load_plan_form(struct msy_load *load, const struct msy_catalog *catalog,
                                   bool creates)
{
    struct msy_form *form = load->form;
    meshsync_status status = MESHSYNC_OK;
    if (form->parts == 0) {
        form->input_metadata = load->schema.metadata;
        form->changed = true;
    }
    for (uint32_t i = 0; i < load->input.children_count && status == MESHSYNC_OK; i++) {
        struct msy_arrow_field *field = &load->input.children[i];
        const uint32_t slot =
            msy_name_index_find(&catalog->index, msy_key_name(load_stored_name(load, field->name)));
        const bool stays_untyped =
            slot != MSY_NAME_ABSENT && field->type.kind == MESHSYNC_KIND_NULL;
        if (slot >= catalog->recorded_count && (creates || !stays_untyped) &&
            i != load->line_input) {
            status = load_keep_field(load, field, creates);
        }
        status = status == MESHSYNC_OK ? load_keep_classes(load, field) : status;
    }
    /* Only these fields allow fewer values than their column's type, so only they need checks. */
    for (uint32_t i = 0; i < load->columns_count && status == MESHSYNC_OK; i++) {
        struct msy_form_column *column = msy_form_find(
            form, load_stored_name(load, load->columns[i].name), &load->columns[i].type);
        if (column != NULL && (column->field->narrow || column->field->required)) {
            load->sources[i].form = column;
        }
    }
    return status;
}

meshsync_status msy_load_define(struct msy_load *load, const struct ArrowArray *batch)
{
    const bool any = load->form != NULL && load->form->categories != NULL;
    for (uint32_t i = 0; any && i < load->input.children_count; i++) {
        const struct msy_arrow_field *field = &load->input.children[i];
        struct msy_form_column *column =
            msy_form_find(load->form, load_stored_name(load, field->name), &field->own);
        const meshsync_status status =
            column != NULL
                ? msy_form_define(load->form, column, field, batch->children[i], &load->reader)
                : MESHSYNC_OK;
        if (status != MESHSYNC_OK) {
            const meshsync_error cause = load->error;
            return load_field_failed(load, status, field, cause.message);
        }
    }
    return MESHSYNC_OK;
}
