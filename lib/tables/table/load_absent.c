/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the input column that says which cells each row lacks. Arrow itself has only null. */
#include "table/load.h"

meshsync_status msy_load_hide_absent(struct msy_load *load)
{
    const char *name = load->options.absent_column;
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
        root.children->kind != MESHSYNC_KIND_BYTES) {
        return msy_fail(&load->error, MESHSYNC_E_INVALID,
                        "options: absent_column must be the input's last column, and binary");
    }
    load->absent_field = root.children;
    load->schema.n_children -= 1;
    return MESHSYNC_OK;
}

bool msy_load_check_batch(const struct msy_load *load, const struct ArrowArray *batch)
{
    struct ArrowArray part = *batch;
    struct msy_arrow_field last = load->input;
    if (load->absent_field == NULL) {
        return msy_arrow_check(&load->input, batch);
    }
    if (part.n_children < 1 || part.children == NULL) {
        return false;
    }
    part.n_children -= 1;
    const bool good = msy_arrow_check(&load->input, &part);
    part.children += good ? part.n_children : 0;
    part.n_children = last.children_count = 1;
    last.children = load->absent_field;
    return good && msy_arrow_check(&last, &part);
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
