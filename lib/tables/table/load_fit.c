/* SPDX-License-Identifier: Apache-2.0 */
/* Adapts the reading of a load's input to its columns, where other tools had to replace their
 * types, and chooses the checks of load_doubts.c. */
#include "table/handle.h"
#include "table/load.h"
#include "table/survey.h"

/* Reads the times without a zone as UTC. */
static void fit_assume_utc(struct msy_arrow_field *field)
{
    field->kind = field->kind == MESHSYNC_KIND_LOCAL_TIME      ? MESHSYNC_KIND_TIME
                  : field->kind == MESHSYNC_KIND_LOCAL_TIME_NS ? MESHSYNC_KIND_TIME_NS
                                                               : field->kind;
    for (uint32_t i = 0; i < field->children_count; i++) {
        fit_assume_utc(&field->children[i]);
    }
}

/* Tools that lack an extension type return its storage: the bytes of a UUID, or the elements of a
 * tensor as one list. `kept` is the field of the form, or NULL. */
static void fit_storage(struct msy_arrow_field *field, const struct msy_arrow_field *kept)
{
    if (kept == NULL) {
        return;
    }
    const bool list = field->form >= MSY_ARROW_LIST && field->form <= MSY_ARROW_FIXED_LIST;
    if (kept->form == MSY_ARROW_UUID && field->kind == MESHSYNC_KIND_BYTES) {
        field->is_uuid = true;
    } else if (list && kept->flat.dims_count > 1 && kept->children->children_count == 0) {
        const bool flat = field->children->children_count == 0 && field->flat.dims_count <= 1;
        field->tensor = flat ? &kept->flat : NULL;
    } else if (field->form == MSY_ARROW_STRUCT && kept->form == MSY_ARROW_STRUCT) {
        for (uint32_t i = 0; i < field->children_count; i++) {
            fit_storage(&field->children[i], msy_form_member(kept, field->children[i].name, i));
        }
    } else if ((list || field->form == MSY_ARROW_MAP) && kept->children_count == 1) {
        fit_storage(field->children, kept->children);
    }
}

static meshsync_status fit_column(struct msy_load *load, const struct msy_catalog *catalog,
                                  uint32_t input, const meshsync_column *column)
{
    struct msy_arrow_field *field = &load->input.children[input];
    const struct msy_form_column *kept =
        msy_form_find(load->form, msy_names_stored(catalog, column->name), &column->type);
    const int32_t kind = column->type.kind;
    char shown[48];
    if (kept != NULL) {
        fit_storage(field, kept->field);
    } else if (kind == MESHSYNC_KIND_TIME || kind == MESHSYNC_KIND_TIME_NS) {
        fit_assume_utc(field); /* The column has no zone, and shows its times in UTC. */
    }
    if (!field->opaque || load->form != NULL) {
        return MESHSYNC_OK;
    }
    msy_text_escape(field->name, shown, sizeof shown);
    return msy_fail(&load->error, MESHSYNC_E_TYPE,
                    "column \"%s\": its periods or tensors would become plain numbers in this "
                    "table: convert them, or load them into a new table",
                    shown);
}

/* Finds a column that a new row needs, and that the input lacks. */
static struct msy_form_column *fit_lacks_required(const struct msy_load *load,
                                                  const struct msy_catalog *catalog)
{
    for (uint32_t i = 0; load->form != NULL && load->form->has_required && i < load->form->count;
         i++) {
        struct msy_form_column *column = &load->form->columns[i];
        const char *name = msy_names_current(catalog, column->name);
        if (column->field->required && column->applies && !column->disputed && !column->in_key &&
            name != NULL &&
            msy_name_index_find(&load->input_names, msy_key_name(name)) == MSY_NAME_ABSENT) {
            return column;
        }
    }
    return NULL;
}

/* Rows that were stored without a schema must fit the new columns, or they could not be read. */
static meshsync_status fit_stored_members(struct msy_load *load, meshsync_table *table)
{
    const struct msy_catalog *catalog = &table->catalog;
    const meshsync_scan_options all = {.size = sizeof all};
    const meshsync_arrow_options options = {.size = sizeof options, .range = &all};
    meshsync_snapshot *snapshot = msy_handle_object(load->snapshot, MSY_HANDLE_SNAPSHOT);
    meshsync_scan *scan = NULL;
    uint32_t findings = 0;
    for (uint32_t i = 0; i < load->columns_count; i++) {
        const char *name = msy_names_stored(catalog, load->columns[i].name);
        const uint32_t slot = msy_name_index_find(&catalog->index, msy_key_name(name));
        findings |= slot >= catalog->recorded_count ? MSY_SURVEY_MEMBERS : 0u;
    }
    struct msy_read_set *reads = msy_load_pause_reads(load);
    meshsync_status status = findings != 0 && catalog->recorded_count > 0
                                 ? msy_survey(table, snapshot, &options, &findings, &load->error)
                                 : MESHSYNC_OK;
    if (status == MESHSYNC_OK && findings != 0) {
        status = meshsync_scan_open(load->snapshot, table->name, NULL, &scan, &load->error);
    }
    while (status == MESHSYNC_OK && findings != 0) {
        meshsync_table_row row = {.size = sizeof row};
        status = meshsync_table_next(load->table, scan, &row, &load->error);
    }
    meshsync_scan_close(scan);
    msy_load_resume_reads(load, reads);
    const meshsync_error cause = load->error;
    return status == MESHSYNC_E_TYPE
               ? msy_fail_from(&load->error, status, &cause,
                               "stored rows do not fit the new columns, so declare wider ones: %s",
                               cause.message)
           : status == MESHSYNC_E_END ? MESHSYNC_OK
                                      : status;
}

meshsync_status msy_load_fit(struct msy_load *load, meshsync_table *table)
{
    const struct msy_catalog *catalog = &table->catalog;
    static const meshsync_column text = {"key", {.kind = MESHSYNC_KIND_STR}};
    const bool typed = load->typed_key->name != NULL;
    struct msy_load_doubts *doubts = &load->doubts;
    const bool has_rows = doubts->first_key.data != NULL;
    meshsync_status status = MESHSYNC_OK;
    /* Where rows are the rule, a plain value is a stray that the load corrects. */
    doubts->values = has_rows && catalog->recorded_count == 0 && load->options.mirror == 0;
    doubts->required = load->options.mirror == 0 ? fit_lacks_required(load, catalog) : NULL;
    doubts->any = (has_rows && !typed) || doubts->values || doubts->required != NULL;
    for (uint32_t i = 0; i < load->key_count && status == MESHSYNC_OK; i++) {
        status =
            fit_column(load, catalog, load->key_inputs[i], typed ? &load->typed_key[i] : &text);
    }
    for (uint32_t i = 0; i < load->columns_count && status == MESHSYNC_OK; i++) {
        struct msy_load_column *source = &load->sources[i];
        const bool text_fits = !source->verbatim && load->input.children[source->input].has_text;
        source->doubtful =
            (has_rows || text_fits) && msy_load_is_doubtful(&load->columns[i].type, false);
        doubts->any |= source->doubtful;
        status = !typed && strcmp(load->columns[i].name, text.name) == 0
                     ? msy_fail(&load->error, MESHSYNC_E_INVALID, "%s", msy_key_name_reserved)
                     : fit_column(load, catalog, source->input, &load->columns[i]);
    }
    return status == MESHSYNC_OK && has_rows && load->options.mirror == 0
               ? fit_stored_members(load, table)
               : status;
}
