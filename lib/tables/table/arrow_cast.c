/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the casts from a builder's one layout per type. A cast that returns E_TYPE has changed
 * nothing. Only the values of a node that did not know the form, or their size, cause that. */
#include "table/arrow_cast.h"

#include "table/form.h"

enum { CAST_VIEW_BYTES = 16, CAST_VIEW_INLINE_BYTES_MAX = 12 };

/* Reads an integer of 4 or 8 bytes. */
static inline int64_t cast_get(const struct msy_arrow_buffer *buffer, size_t width, int64_t at)
{
    int64_t wide = 0;
    int32_t narrow = 0;
    if (width == sizeof wide) {
        memcpy(&wide, buffer->data + (size_t)at * sizeof wide, sizeof wide);
    } else {
        memcpy(&narrow, buffer->data + (size_t)at * sizeof narrow, sizeof narrow);
    }
    return wide + narrow;
}

static int64_t cast_offset(const struct msy_arrow_builder *builder, int64_t at)
{
    return cast_get(&builder->offsets, sizeof(int64_t), at);
}

static int64_t cast_size(const struct msy_arrow_builder *builder, int64_t at)
{
    return cast_offset(builder, at + 1) - cast_offset(builder, at);
}

/* Writes value i of a builder in its new layout to zeroed memory, after which 8 more bytes may be
 * written. Returns false if it does not fit. */
typedef bool (*cast_fn)(const struct msy_arrow_builder *builder, int64_t i, uint8_t *out);

/* Replaces a buffer by one that has a value of the field's width for each row. */
static inline meshsync_status cast_each(struct msy_arrow_builder *builder, cast_fn cast,
                                        struct msy_arrow_buffer *buffer)
{
    const size_t width = (size_t)builder->field->width;
    struct msy_arrow_buffer made = {.block = NULL};
    size_t bytes = 0;
    bool fits = true;
    if (__builtin_mul_overflow(builder->length, width, &bytes) || bytes > SIZE_MAX / 4 ||
        msy_arrow_extend(builder->alloc, &made, bytes) == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memset(made.data, 0, bytes);
    for (int64_t i = 0; i < builder->length && fits; i++) {
        fits = cast(builder, i, made.data + (size_t)i * width);
    }
    msy_arrow_drop(builder->alloc, fits ? buffer : &made);
    *buffer = fits ? made : *buffer;
    return fits ? MESHSYNC_OK : MESHSYNC_E_TYPE;
}

static bool cast_put(int64_t number, uint8_t *out)
{
    memcpy(out, &number, sizeof number); /* The low bytes come first. */
    return true;
}

static bool cast_ticks(const struct msy_arrow_builder *builder, int64_t i, uint8_t *out)
{
    const int64_t factor = builder->field->factor;
    const int64_t ticks = cast_get(&builder->data, builder->width, i);
    return factor < 0 ? cast_put(ticks * -factor, out)
                      : ticks % factor == 0 && cast_put(ticks / factor, out);
}

static bool cast_index(const struct msy_arrow_builder *builder, int64_t i, uint8_t *out)
{
    return cast_put(cast_get(&builder->data, sizeof(int32_t), i), out);
}

static bool cast_list_size(const struct msy_arrow_builder *builder, int64_t i, uint8_t *out)
{
    return cast_put(cast_size(builder, i), out);
}

static bool cast_decimal(const struct msy_arrow_builder *builder, int64_t i, uint8_t *out)
{
    const uint8_t *in = builder->data.data + i * MSY_DECIMAL_BYTES;
    const size_t width = (size_t)builder->field->width;
    memset(out, in[MSY_DECIMAL_BYTES - 1] >= 0x80 ? 0xff : 0, width);
    memcpy(out, in, width < MSY_DECIMAL_BYTES ? width : MSY_DECIMAL_BYTES);
    return true;
}

static bool cast_view(const struct msy_arrow_builder *builder, int64_t i, uint8_t *out)
{
    const int32_t start = (int32_t)cast_offset(builder, i);
    const int32_t len = (int32_t)cast_size(builder, i);
    const bool inlined = len <= CAST_VIEW_INLINE_BYTES_MAX;
    memcpy(out, &len, sizeof len);
    memcpy(out + sizeof len, builder->data.data + start, inlined ? (size_t)len : sizeof len);
    if (!inlined) {
        memcpy(out + CAST_VIEW_BYTES - sizeof start, &start, sizeof start);
    }
    return true;
}

static bool cast_fixed_binary(const struct msy_arrow_builder *builder, int64_t i, uint8_t *out)
{
    const meshsync_bytes value = {builder->data.data + cast_offset(builder, i),
                                  (size_t)cast_size(builder, i)};
    if (builder->nulls > 0 && (builder->validity.data[i / 8] >> i % 8 & 1) == 0) {
        return true;
    }
    if (builder->field->form == MSY_ARROW_UUID) {
        return msy_form_uuid(value, out);
    }
    const bool fits = value.len == (size_t)builder->field->width;
    memcpy(out, value.data, fits ? value.len : 0);
    return fits;
}

static meshsync_status cast_fixed(struct msy_arrow_builder *builder)
{
    const bool list = builder->items != NULL;
    meshsync_status status =
        list ? MESHSYNC_OK : cast_each(builder, cast_fixed_binary, &builder->data);
    for (int64_t i = 0; list && i < builder->length; i++) {
        status = cast_size(builder, i) == builder->field->width ? status : MESHSYNC_E_TYPE;
    }
    if (status == MESHSYNC_OK) {
        msy_arrow_drop(builder->alloc, &builder->offsets);
    }
    return status;
}

static meshsync_status cast_offsets(struct msy_arrow_builder *builder, enum msy_arrow_form form,
                                    int64_t width)
{
    if (width != sizeof(int64_t) && cast_offset(builder, builder->length) > INT32_MAX) {
        return MESHSYNC_E_TYPE;
    }
    const meshsync_status status =
        form == MSY_ARROW_BINARY_VIEW ? cast_each(builder, cast_view, &builder->offsets)
        : form == MSY_ARROW_LIST_VIEW ? cast_each(builder, cast_list_size, &builder->data)
                                      : MESHSYNC_OK;
    if (width == sizeof(int32_t)) {
        for (int64_t i = 0; i <= builder->length; i++) {
            const int32_t offset = (int32_t)cast_offset(builder, i);
            memcpy(builder->offsets.data + i * width, &offset, sizeof offset);
        }
        builder->offsets.len /= 2;
    }
    return status;
}

static meshsync_status cast_indices(struct msy_arrow_builder *builder, bool fixed)
{
    const struct msy_arrow_field *field = builder->field;
    const struct msy_categories *list = field->categories;
    if (field->width < (int64_t)sizeof(int32_t)) {
        const uint32_t most = msy_form_indices(field);
        if (list->open || list->recorded + list->lost > most) {
            return MESHSYNC_OK;
        }
        if (list->count > most) {
            return fixed ? MESHSYNC_E_TYPE : MESHSYNC_OK;
        }
    }
    builder->width = (size_t)field->width;
    return builder->width == sizeof(int32_t) ? MESHSYNC_OK
                                             : cast_each(builder, cast_index, &builder->data);
}

static meshsync_status cast_to_field(struct msy_arrow_builder *builder)
{
    const struct msy_arrow_field *field = builder->field;
    switch ((int)field->form) {
    case MSY_ARROW_NULL: return builder->nulls == builder->length ? MESHSYNC_OK : MESHSYNC_E_TYPE;
    case MSY_ARROW_TICKS:
        return field->factor == 1 ? MESHSYNC_OK : cast_each(builder, cast_ticks, &builder->data);
    case MSY_ARROW_DECIMAL:
        return field->width == MSY_DECIMAL_BYTES ? MESHSYNC_OK
                                                 : cast_each(builder, cast_decimal, &builder->data);
    case MSY_ARROW_FIXED_BINARY:
    case MSY_ARROW_UUID:
    case MSY_ARROW_FIXED_LIST: return builder->width == 0 ? cast_fixed(builder) : MESHSYNC_OK;
    default:
        return builder->offsets.block != NULL ? cast_offsets(builder, field->form, field->width)
                                              : MESHSYNC_OK;
    }
}

meshsync_status msy_arrow_cast(struct msy_arrow_builder *builder, bool fixed)
{
    if (builder->builds == MSY_BUILDS_LISTS && builder->type.lists == 0) {
        return cast_offsets(builder, MSY_ARROW_MAP, sizeof(int32_t)); /* Arrow has no large map. */
    }
    if (builder->field == NULL) {
        return MESHSYNC_OK;
    }
    if (builder->builds == MSY_BUILDS_INDICES) {
        return cast_indices(builder, fixed);
    }
    const meshsync_status status = cast_to_field(builder);
    builder->field = status == MESHSYNC_OK ? builder->field : NULL;
    return status == MESHSYNC_E_TYPE && !fixed ? MESHSYNC_OK : status;
}
