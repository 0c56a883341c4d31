/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the cells of a column in Arrow's memory layout, and exports columns through the C data
 * interface. The errors are E_NO_MEMORY, and E_TYPE for a value that its Arrow field cannot
 * hold. A builder can then only be freed. */
#ifndef MSY_TABLE_ARROW_BUILDER_H
#define MSY_TABLE_ARROW_BUILDER_H

#include <meshsync/arrow.h>

#include "table/cell_type.h"

/* The field metadata that holds a column's type. */
#define MSY_ARROW_TYPE_KEY "meshsync.type"
#define MSY_ARROW_EXTENSION_KEY "ARROW:extension:name"

/* A growable buffer whose data is aligned to 64 bytes. */
struct msy_arrow_buffer {
    uint8_t *block, *data;
    size_t len, cap;
};

struct msy_arrow_builder {
    /* Exported arrays keep only the allocator's function, which must stay usable. */
    struct msy_alloc *alloc;
    meshsync_type type;
    size_t width; /* Bytes per value, or 0 if the column has offsets. A bool takes a byte. */
    int64_t length, nulls;
    struct msy_arrow_buffer validity; /* Extends only to the last missing value. */
    struct msy_arrow_buffer offsets, data;
    struct msy_arrow_builder *items;    /* Owned. The items of a list, or the entries of a map. */
    struct msy_arrow_builder **members; /* Owned. The members of a struct or of those entries. */
    uint32_t members_count;
    enum { MSY_BUILDS_VALUES, MSY_BUILDS_LISTS, MSY_BUILDS_STRUCTS, MSY_BUILDS_INDICES } builds;
    int64_t fillers; /* Number of missing values that only stand below a missing parent. */
    const struct msy_arrow_field *field; /* Borrowed from the table's form, or NULL. */
};

enum { MSY_ARROW_ALIGN_BYTES = 64 };

/* Frees a buffer and leaves it empty. */
void msy_arrow_drop(struct msy_alloc *alloc, struct msy_arrow_buffer *buffer);
bool msy_arrow_grow(struct msy_alloc *alloc, struct msy_arrow_buffer *buffer, size_t more);

/* Appends n uninitialized bytes and returns them, or NULL if memory runs out. At least 8 more bytes
 * may be written behind them. */
static inline uint8_t *msy_arrow_extend(struct msy_alloc *alloc, struct msy_arrow_buffer *buffer,
                                        size_t n)
{
    if (n + 8 > buffer->cap - buffer->len && !msy_arrow_grow(alloc, buffer, n + 8)) {
        return NULL;
    }
    buffer->len += n;
    return buffer->data + buffer->len - n;
}

/* Ends a value in a column that has offsets. */
static inline meshsync_status msy_arrow_add_offset(struct msy_arrow_builder *builder)
{
    const int64_t end =
        builder->items != NULL ? builder->items->length : (int64_t)builder->data.len;
    uint8_t *out = msy_arrow_extend(builder->alloc, &builder->offsets, sizeof end);
    if (out == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memcpy(out, &end, sizeof end);
    return MESHSYNC_OK;
}

/* Returns an empty builder for a valid type, or NULL without memory. `field` is NULL or has that
 * type. */
struct msy_arrow_builder *msy_arrow_builder_new(struct msy_alloc *alloc, const meshsync_type *type,
                                                const struct msy_arrow_field *field);
/* builder may be NULL. */
void msy_arrow_builder_free(struct msy_arrow_builder *builder);
/* Estimates the size of the column once it is padded to `length` values. builder may be NULL. */
size_t msy_arrow_builder_bytes(const struct msy_arrow_builder *builder, int64_t length);
/* Appends a valid cell that has exactly the builder's type. */
meshsync_status msy_arrow_builder_add(struct msy_arrow_builder *builder, const meshsync_cell *cell);
/* Appends missing values until the column has this length. */
meshsync_status msy_arrow_builder_pad(struct msy_arrow_builder *builder, int64_t length);
/* Extends the validity bitmap to `length` values, which are marked as present. */
bool msy_arrow_builder_cover(struct msy_arrow_builder *builder, int64_t length);

/* ---- arrow_output.c ---- */

/* Returns the default Arrow format of a scalar kind other than decimal. */
const char *msy_arrow_format_of(int32_t kind);
/* Makes a struct array with `count` children that are still empty. If this or a later call fails,
 * release both results with msy_arrow_release(). */
meshsync_status msy_arrow_export_struct(struct msy_alloc *alloc, int64_t length, size_t count,
                                        const char *metadata, struct ArrowSchema *schema,
                                        struct ArrowArray *array);
/* Moves a builder's data into an empty child. The builder must still be freed. Unless the schema is
 * `fixed`, values that their field cannot hold get a wider Arrow type. */
meshsync_status msy_arrow_export_column(struct msy_arrow_builder *builder, const char *name,
                                        bool fixed, struct ArrowSchema *schema,
                                        struct ArrowArray *array);
/* Releases each of the two that is neither NULL nor released. */
void msy_arrow_release(struct ArrowSchema *schema, struct ArrowArray *array);

#endif
