/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the cells of a load's input, and reports where it is. All steps of a load share this. */
#include "base/callback_wrappers.h"
#include "table/cell_convert.h"
#include "table/cell_items.h"
#include "table/cell_text.h"
#include "table/key_encoding.h"
#include "table/load.h"
#include "table/retype.h"

meshsync_status msy_load_read(struct msy_load *load, struct msy_load_place at, uint32_t input,
                              meshsync_cell *cell)
{
    const struct ArrowArray *array = &at.batch->array;
    return msy_arrow_read(&load->reader, &load->input.children[input], array->children[input],
                          array->offset + at.index, cell);
}

meshsync_status msy_load_cell(struct msy_load *load, struct msy_load_place at, uint32_t i,
                              bool again)
{
    meshsync_cell *cell = &load->cells[i];
    if (at.batch == NULL) {
        *cell = load->carried.items[at.index].cells[i];
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_load_read(load, at, load->sources[i].input, cell);
    if (status == MESHSYNC_OK && !load->sources[i].safe &&
        !(load->sources[i].verbatim &&
          (again || msy_cell_has_type(cell, &load->columns[i].type, &load->reader.arena)))) {
        status = msy_retype_write(load->sources[i].text, cell, &load->columns[i].type,
                                  &load->reader.arena, cell, &load->error);
    }
    cell->name = load->columns[i].name;
    return status;
}

uint64_t msy_load_position(struct msy_load *load, struct msy_load_place at)
{
    meshsync_cell line;
    if (at.batch == NULL) {
        return load->carried.items[at.index].position;
    }
    return load->line_input != MSY_NAME_ABSENT &&
                   msy_load_read(load, at, load->line_input, &line) == MESHSYNC_OK
               ? (uint64_t)line.integer
               : at.batch->position + (uint64_t)at.index;
}

meshsync_status msy_load_fail(struct msy_load *load, meshsync_status status,
                              struct msy_load_place at, meshsync_bytes key, const char *column)
{
    const meshsync_error cause = load->error;
    char key_text[MSY_KEY_DESCRIPTION_BYTES];
    char where[MSY_LOAD_WHERE_BYTES];
    char name[40];
    if (status == MESHSYNC_E_NO_MEMORY) {
        return msy_fail(&load->error, status, "out of memory");
    }
    msy_text_escape(column != NULL ? column : "", name, sizeof name);
    return msy_fail_from(
        &load->error, status, cause.status == status ? &cause : NULL, "%s%s%s%s%s%s%s: %s",
        msy_load_where(load, msy_load_position(load, at), where), key.len > 0 ? ", key \"" : "",
        key.len > 0 ? msy_key_describe(key, key_text) : "", key.len > 0 ? "\"" : "",
        column != NULL ? ", column \"" : "", name, column != NULL ? "\"" : "",
        cause.status == status ? cause.message : meshsync_strerror(status));
}

meshsync_status msy_load_progress(struct msy_load *load)
{
    const meshsync_load_options *options = &load->options;
    return options->progress != NULL &&
                   msy_call_rows(options->progress, options->user, load->report.rows) != 0
               ? msy_fail(&load->error, MESHSYNC_E_CANCELLED, "the load was cancelled")
               : MESHSYNC_OK;
}
