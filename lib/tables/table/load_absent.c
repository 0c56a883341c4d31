/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the input's last columns, which describe its rows: when each expires, and which cells it
 * lacks. Arrow itself cannot tell an absent cell from a null. */
#include "table/load.h"

static meshsync_status absent_hide(struct msy_load *load, const char *name, int32_t kind,
                                   struct msy_arrow_field **field)
{
    struct ArrowSchema last = load->schema;
    struct msy_arrow_field root = {.children_count = 0};
    if (name == NULL) {
        return MESHSYNC_OK;
    }
    if (last.n_children > 0 && last.children != NULL) {
        last.children += last.n_children - 1;
        last.n_children = 1;
    }
    const meshsync_status status = msy_arrow_parse(&last, &load->plan, &root, &load->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (root.children_count != 1 || strcmp(root.children->name, name) != 0 ||
        root.children->kind != kind || root.children->form == MSY_ARROW_DICTIONARY) {
        return msy_fail(&load->error, MESHSYNC_E_INVALID,
                        "options: the input must end with due_column, as int64, and then "
                        "absent_column, as binary");
    }
    *field = root.children;
    load->schema.n_children -= 1;
    load->hidden_count += 1;
    return MESHSYNC_OK;
}

meshsync_status msy_load_hide_columns(struct msy_load *load)
{
    const meshsync_status status =
        absent_hide(load, load->options.absent_column, MESHSYNC_KIND_BYTES, &load->absent_field);
    return status == MESHSYNC_OK
               ? absent_hide(load, load->options.due_column, MESHSYNC_KIND_I8, &load->due_field)
               : status;
}

bool msy_load_check_batch(const struct msy_load *load, const struct ArrowArray *batch)
{
    struct msy_arrow_field *const hidden[] = {load->due_field, load->absent_field};
    struct msy_arrow_field one = load->input;
    struct ArrowArray part = *batch;
    if (part.n_children < load->hidden_count || (part.n_children > 0 && part.children == NULL)) {
        return false;
    }
    part.n_children -= load->hidden_count;
    bool good = msy_arrow_check(&load->input, &part);
    for (size_t i = 0; i < 2 && good; i++) {
        if (hidden[i] != NULL) {
            part.children += part.n_children;
            part.n_children = one.children_count = 1;
            one.children = hidden[i];
            good = msy_arrow_check(&one, &part);
        }
    }
    return good;
}

meshsync_status msy_load_due(struct msy_load *load, struct msy_load_place at, uint64_t *due_ms)
{
    meshsync_cell cell;
    *due_ms = at.batch == NULL ? load->carried.items[at.index].due_ms : 0;
    if (at.batch == NULL || load->due_field == NULL) {
        return MESHSYNC_OK;
    }
    const struct ArrowArray *array = &at.batch->array;
    const meshsync_status status =
        msy_arrow_read(&load->reader, load->due_field, array->children[load->input.children_count],
                       array->offset + at.index, &cell);
    if (status != MESHSYNC_OK || msy_cell_is_null(&cell)) {
        return status;
    }
    *due_ms = (uint64_t)cell.integer;
    return cell.integer > 0
               ? MESHSYNC_OK
               : msy_fail(&load->error, MESHSYNC_E_INVALID,
                          "the expiry time is out of range: give it in Unix milliseconds");
}

meshsync_status msy_load_absent(struct msy_load *load, struct msy_load_place at,
                                const bool **absent)
{
    meshsync_cell bits;
    *absent = at.batch == NULL ? load->carried.items[at.index].absent : NULL;
    if (at.batch == NULL || load->absent_field == NULL || load->options.mirror != 0) {
        return MESHSYNC_OK;
    }
    if (load->absent == NULL &&
        (load->absent = msy_arena_take(&load->plan, load->columns_count + 1)) == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const struct ArrowArray *array = &at.batch->array;
    const meshsync_status status =
        msy_arrow_read(&load->reader, load->absent_field, array->children[array->n_children - 1],
                       array->offset + at.index, &bits);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < load->columns_count; i++) {
        const uint32_t input = load->sources[i].input;
        load->absent[i] =
            input / 8 < bits.bytes.len && (bits.bytes.data[input / 8] >> input % 8 & 1) != 0;
        *absent = load->absent[i] ? load->absent : *absent;
    }
    return status;
}
