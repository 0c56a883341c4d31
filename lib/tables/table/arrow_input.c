/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the structure of foreign Arrow arrays, and reads their values as cells. */
#include "table/arrow_input.h"

#include "base/error.h"
#include "table/number.h"
#include "table/row_encoding.h"
#include "table/type_members.h"

/* Keeps the products of positions and widths far from overflow. */
#define INPUT_LENGTH_MAX (INT64_C(1) << 48)
#define INPUT_DAY_US INT64_C(86400000000)

/* ---- Structure ---- */

static int64_t input_buffers_count(enum msy_arrow_form form)
{
    switch ((int)form) {
    case MSY_ARROW_NULL:
    case MSY_ARROW_RUNS: return 0;
    case MSY_ARROW_FIXED_LIST:
    case MSY_ARROW_STRUCT: return 1;
    case MSY_ARROW_BINARY:
    case MSY_ARROW_BINARY_VIEW:
    case MSY_ARROW_LIST_VIEW: return 3;
    default: return 2;
    }
}

static bool input_check_buffers(const struct msy_arrow_field *field, const struct ArrowArray *array)
{
    const int64_t count = input_buffers_count(field->form);
    if (count == 0) {
        return true; /* Some producers give a null array an unused validity buffer. */
    }
    if (array->buffers == NULL || array->n_buffers < count ||
        (array->n_buffers > count && field->form != MSY_ARROW_BINARY_VIEW)) {
        return false;
    }
    if (array->length == 0) {
        return true;
    }
    const bool no_data = count == 1 || (field->form == MSY_ARROW_FIXED_BINARY && field->width == 0);
    const bool last = field->form == MSY_ARROW_LIST_VIEW || array->n_buffers > count;
    return (array->null_count <= 0 || array->buffers[0] != NULL) &&
           (no_data || array->buffers[1] != NULL) &&
           (!last || array->buffers[array->n_buffers - 1] != NULL);
}

bool msy_arrow_check(const struct msy_arrow_field *field, const struct ArrowArray *array)
{
    if (array == NULL || array->length < 0 || array->offset < 0 ||
        array->length > INPUT_LENGTH_MAX || array->offset > INPUT_LENGTH_MAX ||
        !input_check_buffers(field, array)) {
        return false;
    }
    if (field->form == MSY_ARROW_DICTIONARY) {
        return msy_arrow_check(field->children, array->dictionary);
    }
    int64_t needed = 0;
    const int64_t each = field->form == MSY_ARROW_STRUCT       ? 1
                         : field->form == MSY_ARROW_FIXED_LIST ? field->width
                                                               : 0;
    if (array->n_children != field->children_count ||
        (array->n_children > 0 && array->children == NULL) ||
        __builtin_mul_overflow(array->length > 0 ? array->offset + array->length : 0, each,
                               &needed)) {
        return false;
    }
    for (uint32_t i = 0; i < field->children_count; i++) {
        if (!msy_arrow_check(&field->children[i], array->children[i]) ||
            array->children[i]->length < needed) {
            return false;
        }
    }
    return true;
}

/* ---- Scalars ---- */

static meshsync_status input_malformed(struct msy_arrow_reader *reader)
{
    return msy_fail(reader->error, MESHSYNC_E_INVALID,
                    "the Arrow array has an offset or index that is out of range");
}

static meshsync_status input_no_memory(struct msy_arrow_reader *reader)
{
    return msy_fail(reader->error, MESHSYNC_E_NO_MEMORY, "out of memory");
}

/* Reads a signed integer of 4 or 8 bytes, which need not be aligned. */
static inline int64_t input_integer(const void *buffer, int64_t width, int64_t at)
{
    int64_t wide = 0;
    int32_t narrow = 0;
    if (width == 8) {
        memcpy(&wide, (const uint8_t *)buffer + at * 8, sizeof wide);
        return wide;
    }
    memcpy(&narrow, (const uint8_t *)buffer + at * 4, sizeof narrow);
    return narrow;
}

static inline const uint8_t *input_value(const struct msy_arrow_field *field,
                                         const struct ArrowArray *array, int64_t index)
{
    return (const uint8_t *)array->buffers[1] + (array->offset + index) * field->width;
}

static inline uint8_t input_bit(const struct ArrowArray *array, int64_t index)
{
    const int64_t at = array->offset + index;
    return ((const uint8_t *)array->buffers[1])[at >> 3] >> (at & 7) & 1;
}

static meshsync_status input_ticks(struct msy_arrow_reader *reader,
                                   const struct msy_arrow_field *field, const uint8_t *in,
                                   meshsync_cell *cell)
{
    const int64_t ticks = input_integer(in, field->width, 0);
    if (field->factor < 0) {
        cell->integer = ticks / -field->factor;
        return ticks % field->factor == 0
                   ? MESHSYNC_OK
                   : msy_fail(reader->error, MESHSYNC_E_TYPE, "%s: round it",
                              field->kind == MESHSYNC_KIND_DATE
                                  ? "the date has a time of day"
                                  : "the time of day has a fraction of a microsecond");
    }
    return __builtin_mul_overflow(ticks, field->factor, &cell->integer)
               ? msy_fail_because(reader->error, MESHSYNC_E_TYPE, MESHSYNC_REASON_OUT_OF_RANGE,
                                  "%lld is out of range when converted to microseconds",
                                  (long long)ticks)
               : MESHSYNC_OK;
}

static meshsync_status input_interval(struct msy_arrow_reader *reader,
                                      const struct msy_arrow_field *field, const uint8_t *in,
                                      meshsync_cell *cell)
{
    const bool wide = field->width == 16;
    const int64_t ns = wide ? input_integer(in, 8, 1) : input_integer(in, 4, 1) * 1000000;
    const bool fine = ns % 1000 != 0;
    if (wide && input_integer(in, 4, 0) != 0) {
        return msy_fail(reader->error, MESHSYNC_E_TYPE,
                        "an interval of months has no fixed duration: convert it to days");
    }
    cell->type.kind = fine ? MESHSYNC_KIND_DURATION_NS : MESHSYNC_KIND_DURATION;
    return __builtin_mul_overflow(input_integer(in, 4, wide ? 1 : 0),
                                  INPUT_DAY_US * (fine ? 1000 : 1), &cell->integer) ||
                   __builtin_add_overflow(cell->integer, fine ? ns : ns / 1000, &cell->integer)
               ? msy_fail(reader->error, MESHSYNC_E_TYPE, "the interval is too long for a duration")
               : MESHSYNC_OK;
}

static meshsync_status input_decimal(struct msy_arrow_reader *reader,
                                     const struct msy_arrow_field *field, const uint8_t *in,
                                     meshsync_cell *cell)
{
    enum { WIDE_BYTES = 48 }; /* Holds 256 bits times 10^38. */
    uint8_t *wide = (uint8_t *)msy_arena_take(&reader->arena, WIDE_BYTES);
    if (wide == NULL) {
        return input_no_memory(reader);
    }
    memset(wide, in[field->width - 1] >= 0x80 ? 0xff : 0, WIDE_BYTES);
    memcpy(wide, in, (size_t)field->width);
    for (int64_t scale = field->factor; scale < 0; scale++) {
        unsigned carry = 0;
        for (size_t i = 0; i < WIDE_BYTES; i++) {
            carry += wide[i] * 10u;
            wide[i] = (uint8_t)carry;
            carry >>= 8;
        }
    }
    for (size_t i = MSY_DECIMAL_BYTES; i < WIDE_BYTES; i++) {
        if (wide[i] != (wide[MSY_DECIMAL_BYTES - 1] >= 0x80 ? 0xff : 0)) {
            return msy_fail(reader->error, MESHSYNC_E_TYPE, "the decimal has more than %d digits",
                            MSY_DECIMAL_DIGITS_MAX);
        }
    }
    cell->type.precision = MSY_DECIMAL_DIGITS_MAX;
    cell->type.scale = (uint8_t)(field->factor > 0 ? field->factor : 0);
    cell->bytes = msy_bytes(wide, MSY_DECIMAL_BYTES);
    return MESHSYNC_OK;
}

static meshsync_status input_binary(struct msy_arrow_reader *reader,
                                    const struct msy_arrow_field *field,
                                    const struct ArrowArray *array, int64_t index,
                                    meshsync_cell *cell)
{
    enum { VIEW_INLINE_BYTES_MAX = 12 };
    const uint8_t *in = input_value(field, array, index);
    const uint8_t *data = NULL;
    int64_t start = 0;
    int64_t end = 0;
    int64_t size = 0;
    if (field->form == MSY_ARROW_BINARY) {
        data = (const uint8_t *)array->buffers[2];
        start = input_integer(in, field->width, 0);
        end = input_integer(in, field->width, 1);
        size = input_integer(input_value(field, array, array->length), field->width, 0);
    } else if (input_integer(in, 4, 0) <= VIEW_INLINE_BYTES_MAX) {
        data = in + 4;
        end = size = input_integer(in, 4, 0);
    } else {
        const int64_t buffer = input_integer(in, 4, 2);
        if (buffer < 0 || buffer >= array->n_buffers - 3) {
            return input_malformed(reader);
        }
        data = (const uint8_t *)array->buffers[2 + buffer];
        start = input_integer(in, 4, 3);
        end = start + input_integer(in, 4, 0);
        size = input_integer(array->buffers[array->n_buffers - 1], 8, buffer);
    }
    if (start < 0 || end < start || end > size || (data == NULL && end > start)) {
        return input_malformed(reader);
    }
    cell->bytes = msy_bytes(end > start ? data + start : in, (size_t)(end - start));
    return MESHSYNC_OK;
}

static meshsync_status input_uuid(struct msy_arrow_reader *reader, const uint8_t *in,
                                  meshsync_cell *cell)
{
    static const uint8_t groups[] = {4, 2, 2, 2, 6};
    enum { UUID_TEXT_BYTES = 36 };
    char *out = (char *)msy_arena_take(&reader->arena, UUID_TEXT_BYTES + 1);
    if (out == NULL) {
        return input_no_memory(reader);
    }
    cell->bytes = msy_bytes(out, UUID_TEXT_BYTES);
    for (size_t i = 0; i < sizeof groups; in += groups[i++]) {
        msy_hex_encode(out, in, groups[i]);
        out += (size_t)2 * groups[i];
        *out++ = '-';
    }
    return MESHSYNC_OK;
}

/* ---- Nested values ---- */

/* One value of an array. */
struct input_place {
    const struct msy_arrow_field *field;
    const struct ArrowArray *array;
    int64_t index;
};

static struct input_place input_child(const struct input_place *at, uint32_t child, int64_t index)
{
    return (struct input_place){&at->field->children[child], at->array->children[child], index};
}

/* Follows dictionaries and runs to the stored value. Sets at->field to NULL if it is missing.
 * Returns false if the array is malformed. */
static bool input_resolve(struct input_place *at)
{
    for (;;) {
        const struct msy_arrow_field *field = at->field;
        const struct ArrowArray *array = at->array;
        meshsync_cell number;
        if (field->form == MSY_ARROW_RUNS) {
            int64_t low = 0;
            for (int64_t high = array->children[0]->length; low < high;) {
                const int64_t middle = low + (high - low) / 2;
                msy_element_read(field->children->kind,
                                 input_value(field->children, array->children[0], middle), &number);
                low = number.integer <= array->offset + at->index ? middle + 1 : low;
                high = low > middle ? high : middle;
            }
            if (low == array->children[0]->length) {
                return false;
            }
            *at = input_child(at, 1, low);
        } else if (field->form == MSY_ARROW_NULL || msy_arrow_is_null(array, at->index)) {
            at->field = NULL;
            return true;
        } else if (field->form == MSY_ARROW_DICTIONARY) {
            msy_element_read(field->kind, input_value(field, array, at->index), &number);
            *at = (struct input_place){field->children, array->dictionary, number.integer};
        } else {
            return true;
        }
        if (at->index < 0 || at->index >= at->array->length) {
            return false;
        }
    }
}

static meshsync_status input_count(struct msy_arrow_reader *reader, int64_t items)
{
    if (items > (int64_t)(MSY_ROW_ITEMS_MAX - reader->items)) {
        return msy_fail(reader->error, MESHSYNC_E_LIMIT,
                        "the row has more than %d list items: split it", MSY_ROW_ITEMS_MAX);
    }
    reader->items += (size_t)items;
    return MESHSYNC_OK;
}

/* Gets the range of a list's or map's items in its child array. */
static meshsync_status input_items(struct msy_arrow_reader *reader, const struct input_place *at,
                                   int64_t *first, int64_t *count)
{
    const int64_t width = at->field->width;
    const int64_t position = at->array->offset + at->index;
    const int64_t length = at->array->children[0]->length;
    if (at->field->form == MSY_ARROW_FIXED_LIST) {
        *first = position * width;
        *count = width;
    } else {
        *first = input_integer(at->array->buffers[1], width, position);
        if (at->field->form == MSY_ARROW_LIST_VIEW) {
            *count = input_integer(at->array->buffers[2], width, position);
        } else if (__builtin_sub_overflow(input_integer(at->array->buffers[1], width, position + 1),
                                          *first, count)) {
            return input_malformed(reader);
        }
    }
    if (*first < 0 || *first > length || *count < 0 || *count > length - *first) {
        return input_malformed(reader);
    }
    return input_count(reader, *count);
}

/* Reads a fixed-size list of numbers as a vector, if possible without a copy. Returns E_END if an
 * element is missing. */
static meshsync_status input_vector(struct msy_arrow_reader *reader, struct input_place at,
                                    meshsync_cell *cell)
{
    int64_t count = 1;
    cell->type = at.field->flat;
    while (at.field->form == MSY_ARROW_FIXED_LIST) {
        count *= at.field->width;
        at = input_child(&at, 0, (at.array->offset + at.index) * at.field->width);
        for (int64_t i = 0; at.array->null_count != 0 && i < count; i++) {
            if (msy_arrow_is_null(at.array, at.index + i)) {
                return MESHSYNC_E_END;
            }
        }
    }
    if (at.field->kind != MESHSYNC_KIND_BOOL) {
        cell->bytes =
            msy_bytes(input_value(at.field, at.array, at.index), (size_t)(count * at.field->width));
        return MESHSYNC_OK;
    }
    uint8_t *out = (uint8_t *)msy_arena_take(&reader->arena, (size_t)count);
    if (out == NULL) {
        return input_no_memory(reader);
    }
    for (int64_t i = 0; i < count; i++) {
        out[i] = at.field->form == MSY_ARROW_BITS
                     ? input_bit(at.array, at.index + i)
                     : *input_value(at.field, at.array, at.index + i) != 0;
    }
    cell->bytes = msy_bytes(out, (size_t)count);
    return MESHSYNC_OK;
}

/* Groups the items of a list into nested lists, if they are as many as the tensor has elements. */
static meshsync_status input_reshape(struct msy_arrow_reader *reader, const meshsync_type *tensor,
                                     meshsync_cell *cell)
{
    if (cell->items_count != msy_type_elements(tensor)) {
        return MESHSYNC_OK; /* The conversion refuses it. */
    }
    cell->type = (meshsync_type){.lists = 1};
    for (uint8_t dim = tensor->dims_count; dim-- > 1;) {
        const size_t each = tensor->shape[dim], count = cell->items_count / each;
        meshsync_cell *groups = msy_arena_take(&reader->arena, count * sizeof *groups);
        if (groups == NULL) {
            return input_no_memory(reader);
        }
        for (size_t i = 0; i < count; i++) {
            groups[i] = (meshsync_cell){
                .type = cell->type, .items = cell->items + i * each, .items_count = each};
        }
        cell->items = groups;
        cell->items_count = count;
    }
    return MESHSYNC_OK;
}

static meshsync_status input_list(struct msy_arrow_reader *reader, const struct input_place *at,
                                  meshsync_cell *cell)
{
    int64_t first = 0;
    int64_t count = 0;
    meshsync_status status = at->field->flat.dims_count > 0 && at->field->tensor == NULL
                                 ? input_vector(reader, *at, cell)
                                 : MESHSYNC_E_END;
    if (status != MESHSYNC_E_END) {
        return status;
    }
    status = input_items(reader, at, &first, &count);
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_cell *items =
        (meshsync_cell *)msy_arena_take(&reader->arena, (size_t)count * sizeof *items);
    if (items == NULL) {
        return input_no_memory(reader);
    }
    for (int64_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = msy_arrow_read(reader, at->field->children, at->array->children[0], first + i,
                                &items[i]);
    }
    /* Each item is converted by its own type, so the list's kind does not matter. */
    *cell = (meshsync_cell){.type = {.lists = 1}, .items = items, .items_count = (size_t)count};
    if (at->field->own.lists > 0) {
        cell->type = at->field->own;
    }
    return status == MESHSYNC_OK && at->field->tensor != NULL
               ? input_reshape(reader, at->field->tensor, cell)
               : status;
}

/* Reads a struct, or the entries of a map. */
static meshsync_status input_members(struct msy_arrow_reader *reader, const struct input_place *at,
                                     meshsync_cell *cell)
{
    const struct msy_members *members = msy_members_of(&at->field->own);
    if (members == NULL) {
        return input_malformed(reader);
    }
    const bool map = at->field->form == MSY_ARROW_MAP;
    struct input_place entry = map ? input_child(at, 0, 0) : *at;
    int64_t count = 1;
    meshsync_status status = map ? input_items(reader, at, &entry.index, &count) : MESHSYNC_OK;
    status = status == MESHSYNC_OK ? input_count(reader, map ? count : members->count) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    cell->type = at->field->own;
    cell->items_count = (size_t)count * members->count;
    meshsync_cell *item = msy_arena_take(&reader->arena, cell->items_count * sizeof *item);
    if (item == NULL) {
        return input_no_memory(reader);
    }
    cell->items = item;
    for (int64_t i = 0; i < count; i++) {
        for (uint32_t k = 0; k < members->count && status == MESHSYNC_OK; k++, item++) {
            status = msy_arrow_read(reader, &entry.field->children[k], entry.array->children[k],
                                    entry.array->offset + entry.index + i, item);
            item->name = map ? NULL : members->items[k].name;
        }
    }
    return status;
}

/* ---- Cells ---- */

void msy_arrow_reader_init(struct msy_arrow_reader *reader, struct msy_alloc *alloc,
                           meshsync_error *error)
{
    *reader = (struct msy_arrow_reader){.error = error};
    msy_arena_init(&reader->arena, alloc);
}

void msy_arrow_reader_fini(struct msy_arrow_reader *reader)
{
    msy_arena_fini(&reader->arena);
}

void msy_arrow_reader_reset(struct msy_arrow_reader *reader)
{
    msy_arena_reset(&reader->arena);
    reader->items = 0;
}

__attribute__((noinline)) static meshsync_status input_read(struct msy_arrow_reader *reader,
                                                            const struct msy_arrow_field *field,
                                                            const struct ArrowArray *array,
                                                            int64_t index, meshsync_cell *cell)
{
    struct input_place at = {field, array, index};
    *cell = (meshsync_cell){.name = NULL};
    if (!input_resolve(&at)) {
        return input_malformed(reader);
    }
    if (at.field == NULL) {
        return MESHSYNC_OK;
    }
    if (at.field->form >= MSY_ARROW_LIST) {
        return at.field->form >= MSY_ARROW_MAP ? input_members(reader, &at, cell)
                                               : input_list(reader, &at, cell);
    }
    cell->type.kind = at.field->kind;
    if (at.field->form == MSY_ARROW_BITS) {
        cell->integer = input_bit(at.array, at.index);
        return MESHSYNC_OK;
    }
    if (at.field->width == 0) {
        return MESHSYNC_OK; /* Fixed-size binary values of no bytes may have no buffer. */
    }
    const uint8_t *in = input_value(at.field, at.array, at.index);
    meshsync_status status = MESHSYNC_OK;
    switch ((int)at.field->form) {
    case MSY_ARROW_NUMBER:
        if (at.field->kind == MESHSYNC_KIND_BOOL) {
            cell->integer = *in != 0;
        } else {
            msy_element_read(at.field->kind, in, cell);
        }
        return MESHSYNC_OK;
    case MSY_ARROW_TICKS: return input_ticks(reader, at.field, in, cell);
    case MSY_ARROW_INTERVAL: return input_interval(reader, at.field, in, cell);
    case MSY_ARROW_DECIMAL: return input_decimal(reader, at.field, in, cell);
    case MSY_ARROW_UUID: return input_uuid(reader, in, cell);
    case MSY_ARROW_FIXED_BINARY: cell->bytes = msy_bytes(in, (size_t)at.field->width); break;
    default: status = input_binary(reader, at.field, at.array, at.index, cell); break;
    }
    if (status != MESHSYNC_OK || !at.field->is_uuid) {
        return status;
    }
    cell->type.kind = MESHSYNC_KIND_STR;
    return cell->bytes.len == 16
               ? input_uuid(reader, cell->bytes.data, cell)
               : msy_fail(reader->error, MESHSYNC_E_TYPE,
                          "%zu bytes do not fit a UUID: correct the length", cell->bytes.len);
}

/* Reads the most common values directly, and leaves the others to input_read(). */
meshsync_status msy_arrow_read(struct msy_arrow_reader *reader, const struct msy_arrow_field *field,
                               const struct ArrowArray *array, int64_t index, meshsync_cell *cell)
{
    const bool wide = field->form == MSY_ARROW_NUMBER &&
                      (field->kind == MESHSYNC_KIND_I8 || field->kind == MESHSYNC_KIND_F8);
    if ((!wide && (field->form != MSY_ARROW_BINARY || field->is_uuid)) ||
        msy_arrow_is_null(array, index)) {
        return input_read(reader, field, array, index, cell);
    }
    *cell = (meshsync_cell){.type.kind = field->kind};
    if (!wide) {
        return input_binary(reader, field, array, index, cell);
    }
    memcpy(field->kind == MESHSYNC_KIND_I8 ? (void *)&cell->integer : (void *)&cell->real,
           input_value(field, array, index), sizeof(int64_t));
    return MESHSYNC_OK;
}
