/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file cell.h
 * @brief The column types of tables, and cells, which are the typed values of a row.
 *
 * NULL: the constructors store `name` without reading it, so it may be NULL, as for a list's items.
 * A function that returns a status returns MESHSYNC_E_INVALID for any NULL pointer other than
 * `error`, unless it says otherwise.
 *
 * Threads: the functions in this header may be called from any thread, and never block.
 */
#ifndef MESHSYNC_CELL_H
#define MESHSYNC_CELL_H

#include <meshsync/array.h>

MESHSYNC_BEGIN_DECLS

/** Maximum number of dimensions of a vector. */
#define MESHSYNC_VECTOR_DIMS_MAX 4
/** Maximum nesting depth of the lists in a type that is inferred. Deeper ones become "json". */
#define MESHSYNC_LISTS_MAX 3
/** Maximum nesting depth of lists, structs and maps together. */
#define MESHSYNC_DEPTH_MAX 15
/** Size of a buffer for the name of a type, including the terminating zero. */
#define MESHSYNC_TYPE_TEXT_BYTES_MAX 80
/** Maximum length of a table column's name, in bytes of UTF-8. */
#define MESHSYNC_COLUMN_NAME_BYTES_MAX 4096

/**
 * The kind of a type. Each comment gives the type's name and the member of meshsync_cell that holds
 * a value. The numeric kinds have the same numbers as in meshsync_dtype.
 */
typedef enum meshsync_kind {
    MESHSYNC_KIND_NULL = 0,           /**< The type of a missing value. No column has this type. */
    MESHSYNC_KIND_BOOL = 1,           /**< "bool": `integer`, 0 or 1. */
    MESHSYNC_KIND_I1 = 2,             /**< "i1": `integer`. */
    MESHSYNC_KIND_I2 = 3,             /**< "i2": `integer`. */
    MESHSYNC_KIND_I4 = 4,             /**< "i4": `integer`. */
    MESHSYNC_KIND_I8 = 5,             /**< "i8": `integer`. */
    MESHSYNC_KIND_U1 = 6,             /**< "u1": `integer`. */
    MESHSYNC_KIND_U2 = 7,             /**< "u2": `integer`. */
    MESHSYNC_KIND_U4 = 8,             /**< "u4": `integer`. */
    MESHSYNC_KIND_U8 = 9,             /**< "u8": `integer`, cast to uint64_t. */
    MESHSYNC_KIND_F2 = 10,            /**< "f2": `real`. */
    MESHSYNC_KIND_F4 = 11,            /**< "f4": `real`. */
    MESHSYNC_KIND_F8 = 12,            /**< "f8": `real`. */
    MESHSYNC_KIND_STR = 16,           /**< "str": `bytes`, in UTF-8. */
    MESHSYNC_KIND_BYTES = 17,         /**< "bytes": `bytes`. */
    MESHSYNC_KIND_JSON = 18,          /**< "json": `bytes`, the text of any JSON value. */
    MESHSYNC_KIND_TIME = 19,          /**< "time": `integer`, microseconds since 1970 in UTC. */
    MESHSYNC_KIND_TIME_NS = 20,       /**< "time_ns": `integer`, nanoseconds since 1970 in UTC. */
    MESHSYNC_KIND_DATE = 21,          /**< "date": `integer`, days since 1970-01-01. */
    MESHSYNC_KIND_TIME_OF_DAY = 22,   /**< "time_of_day": `integer`, microseconds since midnight. */
    MESHSYNC_KIND_DURATION = 23,      /**< "duration": `integer`, microseconds. */
    MESHSYNC_KIND_DURATION_NS = 24,   /**< "duration_ns": `integer`, nanoseconds. */
    MESHSYNC_KIND_DECIMAL = 25,       /**< "decimal(P,S)": `bytes`, the value times 10^S as a
                                         little-endian two's complement integer of 16 bytes. */
    MESHSYNC_KIND_LOCAL_TIME = 26,    /**< "local_time": like "time", but without a time zone. */
    MESHSYNC_KIND_LOCAL_TIME_NS = 27, /**< "local_time_ns": like "time_ns", but without a zone. */
    MESHSYNC_KIND_STRUCT = 28,        /**< "struct[NAME:TYPE,...]": `items`, the named members. */
    MESHSYNC_KIND_MAP = 29            /**< "map[KEY,VALUE]": `items`, each key and then its value.
                                           Keys are unique, and neither missing nor "json". */
} meshsync_kind;

/**
 * The type of a column or a cell: a scalar such as "f4", a fixed-size vector of numbers or booleans
 * such as "f4[384]" or "u1[28,28]", a struct, a map, or a list of any type, such as "list[str]".
 * Members that do not apply are 0. This struct will never get more members.
 *
 * For a struct or a map, shape[0] identifies the members within this process. Get such a type from
 * meshsync_type_parse(). A cell that is written may leave shape[0] at 0, and a struct may then omit
 * members or have them in any order.
 */
typedef struct meshsync_type {
    uint32_t shape[MESHSYNC_VECTOR_DIMS_MAX]; /**< A vector's length along each dimension. */
    int32_t kind;                             /**< enum meshsync_kind, of the innermost scalars. */
    uint8_t dims_count;                       /**< Number of dimensions of a vector. */
    uint8_t lists;                            /**< Number of lists around the scalar or vector. */
    uint8_t precision;                        /**< A decimal's number of digits, 1 to 38. */
    uint8_t scale;                            /**< A decimal's number of fractional digits. */
} meshsync_type;

/**
 * One value of a row. A cell whose type is all zeros is a missing value. All pointers are borrowed.
 * This struct will never get more members.
 */
typedef struct meshsync_cell {
    const char *name;                  /**< The name of the column, or of a struct's member. */
    meshsync_type type;                /**< Selects the member that holds the value. */
    int64_t integer;                   /**< See enum meshsync_kind. */
    double real;                       /**< See enum meshsync_kind. */
    meshsync_bytes bytes;              /**< See enum meshsync_kind. For a vector, the elements,
                                            little-endian and in row-major order. They need not be
                                            aligned. */
    const struct meshsync_cell *items; /**< The items of a list, a struct or a map. */
    size_t items_count;                /**< Number of items, including missing values. */
} meshsync_cell;

/**
 * Parse the name of a type, such as "f4[384]" or "list[struct[role:str,content:str]]". Write a
 * member's name as a JSON string unless it has only ASCII letters, digits and underscores.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The text is not a type. @p error lists the types.
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_type_parse(const char *text,
                                                                    meshsync_type *type,
                                                                    meshsync_error *error);

/**
 * Write the name of a type to a buffer of MESHSYNC_TYPE_TEXT_BYTES_MAX bytes, and return @p out.
 * A type that is NULL or malformed gives "invalid". If @p out is NULL, the result is "".
 * A name that does not fit ends with "...". meshsync_type_text() writes all of it.
 *
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API const char *meshsync_type_format(const meshsync_type *type, char *out);

/**
 * Write the whole name of a type, and return its length without the terminating zero. As with
 * snprintf(), the text is cut to fit @p size bytes. If @p out is NULL, nothing is written.
 *
 * @threads Any. Does not block.
 * @since 0.5
 */
MESHSYNC_API size_t meshsync_type_text(const meshsync_type *type, char *out, size_t size);

/** Make a missing value. @threads Any. @since 0.3 */
MESHSYNC_API meshsync_cell meshsync_cell_null(const char *name);
/** Make a "bool" cell. @threads Any. @since 0.3 */
MESHSYNC_API meshsync_cell meshsync_cell_bool(const char *name, int32_t truth);
/** Make an "i8" cell. @threads Any. @since 0.3 */
MESHSYNC_API meshsync_cell meshsync_cell_int(const char *name, int64_t number);
/** Make an "f8" cell. @threads Any. @since 0.3 */
MESHSYNC_API meshsync_cell meshsync_cell_float(const char *name, double number);
/**
 * Make a "str" cell from zero-terminated UTF-8. If @p text is NULL, the cell is a missing value.
 *
 * @threads Any.
 * @since 0.3
 */
MESHSYNC_API meshsync_cell meshsync_cell_string(const char *name, const char *text);
/**
 * Make a vector of @p length elements of a numeric @p kind. If @p elements is NULL, the cell is
 * malformed, and a call that reads it returns MESHSYNC_E_INVALID.
 *
 * @threads Any.
 * @since 0.3
 */
MESHSYNC_API meshsync_cell meshsync_cell_vector(const char *name, meshsync_kind kind,
                                                const void *elements, uint32_t length);

/**
 * Write a cell as JSON. Times, dates and durations become ISO 8601 strings, decimals and non-finite
 * floats become strings, bytes become base64url, and vectors and lists become arrays. A "json" cell
 * with this text converts back to the same value when it is written to a column of the cell's type.
 * Structs and maps become objects. A map's key that is not a string in JSON is put in quotes.
 *
 * @param[out]    out  Receives the text, which is not zero-terminated. May be NULL if *len is 0.
 * @param[in,out] len  On input the size of @p out, and on output the length of the text, in bytes.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_LIMIT    The text does not fit. *len is the required size.
 * @retval MESHSYNC_E_INVALID  The cell is malformed.
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_cell_json(const meshsync_cell *cell,
                                                                   char *out, size_t *len,
                                                                   meshsync_error *error);

/**
 * Write the canonical text of a scalar, which is also its key in a table without a typed key. The
 * integer 7, the float 7.0 and the string "7" all give `7`. Other examples are `True`, `1.50`
 * (a decimal keeps its scale), `2026-07-01` (a date, or a time at midnight), `PT1.5S` and
 * `2026-07-01 12:00:00.250`. Strings and bytes are copied unchanged.
 *
 * @param[out]    out  Receives the text, which is not zero-terminated. May be NULL if *len is 0.
 * @param[in,out] len  On input the size of @p out, and on output the length of the text, in bytes.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_LIMIT  The text does not fit. *len is the required size.
 * @retval MESHSYNC_E_TYPE   The cell is missing, NaN or not a scalar.
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_cell_text(const meshsync_cell *cell,
                                                                   char *out, size_t *len,
                                                                   meshsync_error *error);

/**
 * Parse text as a scalar of the given type. This accepts the results of meshsync_cell_text(), JSON
 * numbers, `NaN` and `Infinity`, `true` and `false`, and ISO 8601 dates, times and durations.
 * A time without an offset is in UTC, but a column with another zone refuses the resulting cell. A
 * local time has no offset.
 *
 * @param[out] digits  A buffer of 16 bytes, which holds the value of a decimal.
 * @param[out] cell    Receives a cell without a name, which may point into @p text or @p digits.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TYPE  The text is not exactly a value of this type.
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_cell_parse(meshsync_bytes text,
                                                                    const meshsync_type *type,
                                                                    uint8_t *digits,
                                                                    meshsync_cell *cell,
                                                                    meshsync_error *error);

MESHSYNC_END_DECLS

#endif
