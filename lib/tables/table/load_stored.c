/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the stored rows that a load must judge before it writes. */
#include "state/read_set.h"
#include "table/form.h"
#include "table/handle.h"
#include "table/load.h"

void msy_load_close_snapshot(struct msy_load *load)
{
    meshsync_snapshot_close(load->snapshot); /* This ignores the snapshot of a transaction. */
    load->snapshot = NULL;
}

meshsync_status msy_load_open_snapshot(struct msy_load *load)
{
    return load->snapshot != NULL ? MESHSYNC_OK
           : load->options.txn != NULL
               ? meshsync_txn_snapshot(load->options.txn, &load->snapshot, &load->error)
               : meshsync_snapshot_open((meshsync_space *)load->space->handle, &load->snapshot,
                                        &load->error);
}

meshsync_status msy_load_stored(struct msy_load *load, meshsync_bytes key, meshsync_table_row *row)
{
    *row = (meshsync_table_row){.size = sizeof *row};
    meshsync_status status = msy_load_open_snapshot(load);
    if (status == MESHSYNC_OK) {
        /* Quarantined values count too. The snapshot may belong to the caller's transaction. */
        meshsync_snapshot *own = msy_handle_object(load->snapshot, MSY_HANDLE_SNAPSHOT);
        const bool unfiltered = own->view.unfiltered;
        own->view.unfiltered = true;
        struct msy_read_set *reads = msy_reads_pause(&own->view);
        status = meshsync_table_get(load->table, load->snapshot, key, row, &load->error);
        own->view.reads = reads;
        own->view.unfiltered = unfiltered;
    }
    return status;
}

static bool stored_is_given(const struct msy_load *load, const char *name, const bool *absent)
{
    const uint32_t input = msy_name_index_find(&load->input_names, msy_key_name(name));
    for (uint32_t i = 0; absent != NULL && i < load->columns_count; i++) {
        if (absent[i] && load->sources[i].input == input) {
            return false;
        }
    }
    return input != MSY_NAME_ABSENT;
}

/* A new row has no value to keep, so it must name the columns that are not nullable. */
static meshsync_status stored_check_new(struct msy_load *load, struct msy_load_place at,
                                        const bool *absent)
{
    for (uint32_t i = 0; absent != NULL && i < load->columns_count; i++) {
        struct msy_form_column *form = absent[i] ? load->sources[i].form : NULL;
        const meshsync_cell missing = {.name = load->columns[i].name};
        const meshsync_status status =
            form != NULL ? msy_form_check(load->form, form, &missing, &load->error) : MESHSYNC_OK;
        if (status != MESHSYNC_OK) {
            return msy_load_fail(load, status, at, msy_buf_bytes(&load->key), missing.name);
        }
    }
    return MESHSYNC_OK;
}

meshsync_status msy_load_check_lacking(struct msy_load *load, struct msy_load_place at,
                                       const bool *absent)
{
    const meshsync_bytes key = msy_buf_bytes(&load->key);
    const bool replaces = load->options.mode == MESHSYNC_ROW_REPLACE;
    bool matters = replaces;
    meshsync_table_row row;
    for (uint32_t i = 0; absent != NULL && i < load->columns_count; i++) {
        const struct msy_form_column *form = load->sources[i].form;
        matters = matters || (absent[i] && form != NULL && form->field->required);
    }
    if (!matters) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_load_stored(load, key, &row);
    for (size_t i = 0; status == MESHSYNC_OK && replaces && i < row.cells_count; i++) {
        if (!msy_cell_is_null(&row.cells[i]) && !stored_is_given(load, row.cells[i].name, absent)) {
            status = msy_fail(&load->error, MESHSYNC_E_INVALID,
                              "the input lacks this column, so replacing the row would empty it: "
                              "add the column, or set mode to update");
            return msy_load_fail(load, status, at, key, row.cells[i].name);
        }
    }
    return status == MESHSYNC_E_NOT_FOUND ? stored_check_new(load, at, absent) : status;
}
