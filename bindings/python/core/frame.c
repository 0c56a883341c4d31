/* SPDX-License-Identifier: Apache-2.0 */
/* Builds frames: reference-counted, column-major copies of table rows. Frames hold no Python
 * objects, so Arrow consumers can use and release them without the GIL. */
#include "core.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void core_frame_retain(struct core_frame *frame)
{
    (void)__atomic_add_fetch(&frame->refs, 1, __ATOMIC_RELAXED);
}

void core_frame_release(struct core_frame *frame)
{
    if (frame == NULL || __atomic_sub_fetch(&frame->refs, 1, __ATOMIC_ACQ_REL) > 0) {
        return;
    }
    for (size_t i = 0; i < frame->columns_count; i++) {
        core_buf_free(&frame->columns[i].data);
        core_buf_free(&frame->columns[i].offsets);
        core_buf_free(&frame->columns[i].present);
        free(frame->columns[i].name);
    }
    free(frame);
}

static bool column_is_text(const struct core_column *column)
{
    return column->kind == CORE_STR || column->kind == CORE_BYTES;
}

struct core_frame *core_frame_new(const struct core_table *table)
{
    const size_t count = 1 + (size_t)PyTuple_Size(table->columns);
    struct core_frame *frame = calloc(1, sizeof *frame + count * sizeof frame->columns[0]);
    bool fits = frame != NULL;
    if (!fits) {
        return NULL;
    }
    frame->refs = 1;
    frame->columns_count = count;
    for (size_t i = 0; i < count; i++) {
        struct core_column *column = &frame->columns[i];
        const int64_t zero = 0;
        const char *name =
            i == 0
                ? "key"
                : PyUnicode_AsUTF8AndSize(PyTuple_GetItem(table->columns, (Py_ssize_t)i - 1), NULL);
        column->kind = i == 0 ? CORE_STR : table->kinds[i - 1];
        column->name = name == NULL ? NULL : strdup(name);
        fits = fits && column->name != NULL &&
               (!column_is_text(column) || core_mp_put(&column->offsets, &zero, sizeof zero));
    }
    if (!fits) {
        core_frame_release(frame);
        return NULL;
    }
    return frame;
}

/* Appends a number in the column's binary format. The caller has checked that it fits. */
static bool column_put_number(struct core_column *column, const struct core_head *head)
{
    const double real = head->type == CORE_MP_INT ? (double)head->number : head->real;
    const float narrow = (float)real;
    static const uint8_t widths[CORE_KINDS] = {
        [CORE_I1] = 1, [CORE_I2] = 2, [CORE_I4] = 4,   [CORE_I8] = 8,  [CORE_U1] = 1,
        [CORE_U2] = 2, [CORE_U4] = 4, [CORE_BOOL] = 1, [CORE_TIME] = 8};
    if (column->kind == CORE_F4) {
        return core_mp_put(&column->data, &narrow, sizeof narrow);
    }
    if (column->kind == CORE_F8) {
        return core_mp_put(&column->data, &real, sizeof real);
    }
    /* This assumes a little-endian machine. The files to which Python freezes tables are also
     * little-endian. */
    return core_mp_put(&column->data, &head->number, widths[column->kind]);
}

static bool column_fits(const struct core_column *column, const struct core_head *head)
{
    switch (column->kind) {
    case CORE_F4:
    case CORE_F8: return head->type == CORE_MP_FLOAT || head->type == CORE_MP_INT;
    case CORE_STR: return head->type == CORE_MP_STR;
    case CORE_BYTES: return head->type == CORE_MP_BIN;
    case CORE_BOOL: return head->type == CORE_MP_BOOL;
    default: return head->type == CORE_MP_INT && core_kind_fits(column->kind, head->number);
    }
}

/* Appends one cell to the column. If head->type is NIL, the cell is marked as missing. */
static meshsync_status column_put(struct core_column *column, int64_t row, struct core_head *head)
{
    const bool present = head->type != CORE_MP_NIL;
    const uint8_t none = 0;
    if (present && !column_fits(column, head)) {
        return MESHSYNC_E_TYPE;
    }
    if (row % 8 == 0 && !core_mp_put(&column->present, &none, 1)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (present) {
        column->present.data[row / 8] |= (uint8_t)(1u << (row % 8));
    } else {
        column->missing += 1;
        head->number = 0;
        head->real = column->kind == CORE_F4 || column->kind == CORE_F8 ? Py_NAN : 0.0;
        head->data.len = 0;
    }
    if (!column_is_text(column)) {
        return column_put_number(column, head) ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    }
    const int64_t end = (int64_t)(column->data.len + head->data.len);
    return core_mp_put(&column->data, head->data.data, head->data.len) &&
                   core_mp_put(&column->offsets, &end, sizeof end)
               ? MESHSYNC_OK
               : MESHSYNC_E_NO_MEMORY;
}

meshsync_status core_frame_put(struct core_frame *frame, meshsync_bytes key,
                               const meshsync_value *value, meshsync_error *error)
{
    struct core_head head = {.type = CORE_MP_STR, .data = key};
    meshsync_bytes left = value->bytes;
    struct core_head array;
    meshsync_status status = column_put(&frame->columns[0], frame->rows, &head);
    const bool row = value->type == MESHSYNC_VALUE_MSGPACK && core_mp_read(&left, &array) &&
                     array.type == CORE_MP_ARRAY;
    for (size_t i = 1; status == MESHSYNC_OK && i < frame->columns_count; i++) {
        head = (struct core_head){.type = CORE_MP_NIL};
        if (row && (int64_t)i <= array.number && !core_mp_read(&left, &head)) {
            status = MESHSYNC_E_TYPE;
        }
        status =
            status == MESHSYNC_OK ? column_put(&frame->columns[i], frame->rows, &head) : status;
        if (status == MESHSYNC_E_TYPE) {
            snprintf(error->message, sizeof error->message,
                     "row \"%.*s\" has a value that is not a valid %s in column %s",
                     (int)(key.len < 100 ? key.len : 100), (const char *)key.data,
                     core_kind_name(frame->columns[i].kind), frame->columns[i].name);
            error->status = status;
        }
    }
    frame->rows += 1;
    return status;
}
