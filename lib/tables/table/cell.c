/* SPDX-License-Identifier: Apache-2.0 */
/* The public functions that make cells, and convert them to and from text. */
#include "base/error.h"
#include "table/cell_convert.h"
#include "table/cell_items.h"
#include "table/cell_text.h"

meshsync_cell meshsync_cell_null(const char *name)
{
    return (meshsync_cell){.name = name};
}

meshsync_cell meshsync_cell_bool(const char *name, int32_t truth)
{
    return (meshsync_cell){.name = name, .type.kind = MESHSYNC_KIND_BOOL, .integer = truth != 0};
}

meshsync_cell meshsync_cell_int(const char *name, int64_t number)
{
    return (meshsync_cell){.name = name, .type.kind = MESHSYNC_KIND_I8, .integer = number};
}

meshsync_cell meshsync_cell_float(const char *name, double number)
{
    return (meshsync_cell){.name = name, .type.kind = MESHSYNC_KIND_F8, .real = number};
}

meshsync_cell meshsync_cell_string(const char *name, const char *text)
{
    if (text == NULL) {
        return meshsync_cell_null(name);
    }
    return (meshsync_cell){
        .name = name, .type.kind = MESHSYNC_KIND_STR, .bytes = msy_key_name(text)};
}

meshsync_cell meshsync_cell_vector(const char *name, meshsync_kind kind, const void *elements,
                                   uint32_t length)
{
    return (meshsync_cell){.name = name,
                           .type = {.shape = {length}, .kind = (int32_t)kind, .dims_count = 1},
                           .bytes = {elements, (size_t)length * msy_kind_bytes((int32_t)kind)}};
}

static meshsync_status cell_write(const meshsync_cell *cell,
                                  meshsync_status (*write)(const meshsync_cell *, struct msy_buf *),
                                  char *out, size_t *len, meshsync_error *error)
{
    if (cell == NULL || len == NULL || (out == NULL && *len > 0)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "cell, out and len must not be NULL");
    }
    struct msy_alloc alloc; /* These functions have no node whose allocator they could use. */
    struct msy_buf text;
    size_t size = *len;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&text, &alloc, SIZE_MAX / 2);
    meshsync_status status = write(cell, &text);
    if (status == MESHSYNC_OK) {
        *len = text.len;
        if (text.len > size) {
            status = msy_fail(error, MESHSYNC_E_LIMIT, "the text has %zu bytes, but only %zu fit",
                              text.len, size);
        } else if (text.len > 0) {
            memcpy(out, text.data, text.len);
        }
    } else if (status == MESHSYNC_E_TYPE) {
        char shown[MSY_CELL_DESCRIPTION_BYTES];
        (void)msy_fail(error, status, "%s cannot be a key; use a string, a number or a time",
                       msy_cell_describe(cell, shown));
    } else if (status == MESHSYNC_E_INVALID) {
        const char *reason = msy_cell_check(cell);
        (void)msy_fail(error, status, "the cell is malformed: %s",
                       reason != NULL ? reason : "an item is malformed or nested too deeply");
    } else {
        (void)msy_fail(error, status, "%s", meshsync_strerror(status));
    }
    msy_buf_fini(&text);
    return status;
}

meshsync_status meshsync_cell_json(const meshsync_cell *cell, char *out, size_t *len,
                                   meshsync_error *error)
{
    return cell_write(cell, msy_cell_json, out, len, error);
}

meshsync_status meshsync_cell_text(const meshsync_cell *cell, char *out, size_t *len,
                                   meshsync_error *error)
{
    return cell_write(cell, msy_cell_text, out, len, error);
}

meshsync_status meshsync_cell_parse(meshsync_bytes text, const meshsync_type *type, uint8_t *digits,
                                    meshsync_cell *cell, meshsync_error *error)
{
    if (type == NULL || digits == NULL || cell == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "type, digits and cell must not be NULL");
    }
    if (text.data == NULL && text.len > 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "text has a length of %zu but no data",
                        text.len);
    }
    if (!msy_type_valid(type) || !msy_type_is_scalar(type)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the type is not a scalar; give a vector or a list as a \"json\" cell");
    }
    return msy_cell_parse(text, type, digits, cell, error);
}
