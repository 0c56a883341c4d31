/* SPDX-License-Identifier: Apache-2.0 */
/* Reads foreign Arrow arrays as cells. arrow_schema.c parses their schemas, and arrow_input.c reads
 * their values. Everything that the C data interface lets a consumer check is checked. It does not
 * give the sizes of buffers, so these are trusted. */
#ifndef MSY_TABLE_ARROW_INPUT_H
#define MSY_TABLE_ARROW_INPUT_H

#include "table/arena.h"
#include "table/arrow_builder.h"

enum {
    /* This bounds the recursion. A map takes two levels, and a vector one for each dimension. */
    MSY_ARROW_EXACT_DEPTH_MAX = 40,
    MSY_ARROW_FIELDS_MAX = 1 << 16 /* Counts nested fields too. */
};

/* The physical layout of an array. */
enum msy_arrow_form {
    MSY_ARROW_NULL,
    MSY_ARROW_BITS,
    MSY_ARROW_NUMBER,
    MSY_ARROW_TICKS,    /* A signed count of time units. */
    MSY_ARROW_INTERVAL, /* Days and milliseconds, or months, days and nanoseconds. */
    MSY_ARROW_DECIMAL,
    MSY_ARROW_BINARY,
    MSY_ARROW_BINARY_VIEW,
    MSY_ARROW_FIXED_BINARY,
    MSY_ARROW_UUID,
    MSY_ARROW_LIST,
    MSY_ARROW_LIST_VIEW,
    MSY_ARROW_FIXED_LIST,
    MSY_ARROW_MAP,
    MSY_ARROW_STRUCT,
    MSY_ARROW_RUNS,
    MSY_ARROW_DICTIONARY
};

/* A parsed ArrowSchema. It borrows the schema. */
struct msy_arrow_field {
    const char *name;
    enum msy_arrow_form form;
    int32_t kind;       /* The kind of a scalar's cells, or of a dictionary's indices. */
    int64_t width;      /* Bytes per value or offset, or items per fixed-size list. */
    int64_t factor;     /* TICKS: multiply by this, or divide by -factor. DECIMAL: the scale. */
    meshsync_type type; /* The type of a new column. Its kind is NULL for the null type. */
    meshsync_type flat; /* The vector type of a fixed-size list of numbers, or all zeros. */
    bool valueless;     /* True if it can hold only missing values and lists of them. */
    bool required;      /* True if it is not nullable. */
    bool converts;      /* True if a value may need a conversion to have the type `own`. */
    bool narrow;        /* True if it cannot hold all values of that type, or has a dictionary. */
    bool zoned;         /* True for a timestamp whose zone is not UTC. */
    bool has_text;      /* True if it or a part of it holds strings. */
    bool is_uuid;       /* True to read its bytes as the text of a UUID. */
    const meshsync_type *tensor; /* The shape in which to read its items, or NULL. */
    meshsync_type own;   /* The type that holds its values, whatever its metadata declares. */
    bool inexact;        /* True if a read returns its values with the default field of `own`. */
    bool opaque;         /* True if only its extension type gives its values their meaning. */
    int64_t least_items; /* Number of scalars or fixed bytes that each value has. */
    const struct ArrowSchema *schema;
    struct msy_categories *categories; /* Of a dictionary that belongs to a form. */
    uint32_t children_count;
    struct msy_arrow_field *children; /* For a dictionary, its values. */
};

/* Parses the schema of a stream, which must be a struct, into memory from the arena. Returns
 * E_INVALID, E_TYPE or E_LIMIT with a message that names the column, or E_NO_MEMORY. */
meshsync_status msy_arrow_parse(const struct ArrowSchema *schema, struct msy_arena *arena,
                                struct msy_arrow_field *root, meshsync_error *error);
/* Returns the size of Arrow metadata, or 0 if it is NULL, malformed or longer than `max`. */
size_t msy_arrow_metadata_bytes(const char *metadata, size_t max);
/* Returns the value of a key. It is empty if the key is absent or the metadata is NULL. */
meshsync_bytes msy_arrow_metadata_value(const char *metadata, const char *key);
/* Returns true if an array has the buffers, children and lengths that its field requires. */
bool msy_arrow_check(const struct msy_arrow_field *field, const struct ArrowArray *array);
/* Returns true if the validity bitmap of a checked array marks a value as missing. */
static inline bool msy_arrow_is_null(const struct ArrowArray *array, int64_t index)
{
    const uint8_t *bits = (const uint8_t *)array->buffers[0];
    const int64_t at = array->offset + index;
    return array->null_count != 0 && bits != NULL && (bits[at >> 3] >> (at & 7) & 1) == 0;
}

/* Memory for the cells of one row. */
struct msy_arrow_reader {
    struct msy_arena arena;
    size_t items; /* Number of list items read for this row. */
    meshsync_error *error;
};
void msy_arrow_reader_init(struct msy_arrow_reader *reader, struct msy_alloc *alloc,
                           meshsync_error *error);
void msy_arrow_reader_fini(struct msy_arrow_reader *reader);
/* Invalidates the cells that were read so far. */
void msy_arrow_reader_reset(struct msy_arrow_reader *reader);
/* Reads a value of a checked array as a cell without a name, which must still be validated by
 * msy_cell_convert(). Returns E_INVALID, E_TYPE, E_LIMIT or E_NO_MEMORY, with a message that names
 * neither row nor column. */
meshsync_status msy_arrow_read(struct msy_arrow_reader *reader, const struct msy_arrow_field *field,
                               const struct ArrowArray *array, int64_t index, meshsync_cell *cell);

#endif
