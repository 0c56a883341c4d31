/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file array.h
 * @brief Arrays of numbers, and rows of a table, as values.
 *
 * Threads: any function here may be called from any thread. None blocks.
 */
#ifndef MESHSYNC_ARRAY_H
#define MESHSYNC_ARRAY_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** Most dimensions of an array. */
#define MESHSYNC_ARRAY_DIMS_MAX 16
/** Most bytes that an ARRAY value has before its elements. */
#define MESHSYNC_ARRAY_HEAD_BYTES_MAX 130

/** Type of an array's elements. */
typedef enum meshsync_dtype {
    MESHSYNC_DTYPE_BOOL = 1, /**< One byte, 0 or 1. */
    MESHSYNC_DTYPE_I1 = 2,   /**< Signed, 8 bits. */
    MESHSYNC_DTYPE_I2 = 3,   /**< Signed, 16 bits. */
    MESHSYNC_DTYPE_I4 = 4,   /**< Signed, 32 bits. */
    MESHSYNC_DTYPE_I8 = 5,   /**< Signed, 64 bits. */
    MESHSYNC_DTYPE_U1 = 6,   /**< Unsigned, 8 bits. */
    MESHSYNC_DTYPE_U2 = 7,   /**< Unsigned, 16 bits. */
    MESHSYNC_DTYPE_U4 = 8,   /**< Unsigned, 32 bits. */
    MESHSYNC_DTYPE_U8 = 9,   /**< Unsigned, 64 bits. */
    MESHSYNC_DTYPE_F2 = 10,  /**< IEEE 754, 16 bits. */
    MESHSYNC_DTYPE_F4 = 11,  /**< IEEE 754, 32 bits. */
    MESHSYNC_DTYPE_F8 = 12,  /**< IEEE 754, 64 bits. */
    MESHSYNC_DTYPE_BF16 = 13 /**< The upper half of an F4. */
} meshsync_dtype;

/** An array. Set size first. */
typedef struct meshsync_array {
    size_t size;         /**< sizeof, set by the caller. */
    meshsync_bytes data; /**< The elements, little endian, the last dimension's side by side, at any
                              address. */
    uint64_t shape[MESHSYNC_ARRAY_DIMS_MAX]; /**< Elements along each dimension. */
    uint32_t dims_count;                     /**< Dimensions; 0: the array is one element. */
    int32_t dtype;                           /**< enum meshsync_dtype. */
} meshsync_array;

/** A row of a table: the values of its columns. Set size first. */
typedef struct meshsync_row {
    size_t size;             /**< sizeof, set by the caller. */
    meshsync_value *columns; /**< Memory of the caller. The bytes of these values are only lent. */
    size_t columns_count;    /**< Values there; for meshsync_row_read() first the room for them. */
    uint64_t version;        /**< Columns that the table had then, or the application's number. */
} meshsync_row;

/**
 * Get the name that numpy has for a type of elements, such as "f4"; "bf16" is not numpy's.
 *
 * @return NULL for a number that is no type. Static.
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API const char *meshsync_dtype_name(int32_t dtype);
/** Get the bytes of one element; 0 for a number that is no type. @threads Any. @since 0.2 */
MESHSYNC_API uint32_t meshsync_dtype_bytes(int32_t dtype);

/**
 * Make an ARRAY value.
 *
 * @param[out] out    Memory for the value; the caller gives MESHSYNC_ARRAY_HEAD_BYTES_MAX bytes
 *                    more than the elements have.
 * @param[out] value  Its bytes are in @p out.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The type is unknown, or the elements do not fill the shape.
 * @retval MESHSYNC_E_LIMIT    The value is over MESHSYNC_VALUE_BYTES_MAX.
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_array_pack(const meshsync_array *array,
                                                                    uint8_t *out,
                                                                    meshsync_value *value,
                                                                    meshsync_error *error);

/**
 * Read an ARRAY value. Nothing is copied: the elements are those in the value's bytes.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TYPE     The value is not an array.
 * @retval MESHSYNC_E_INVALID  The value did not come from a read, and is malformed.
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_array_read(const meshsync_value *value,
                                                                    meshsync_array *array,
                                                                    meshsync_error *error);

/**
 * Make a ROW value. Its columns can have every type but OPAQUE.
 *
 * @param[out]    out    Memory for the value; may be NULL while @p len is 0.
 * @param[in,out] len    Bytes of @p out; afterwards those of the value.
 * @param[out]    value  Its bytes are in @p out.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    A column is malformed.
 * @retval MESHSYNC_E_LIMIT      The value needs @p len bytes, which is more than @p out has, or is
 *                               over MESHSYNC_VALUE_BYTES_MAX.
 * @retval MESHSYNC_E_NO_MEMORY
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_row_pack(const meshsync_row *row,
                                                                  uint8_t *out, size_t *len,
                                                                  meshsync_value *value,
                                                                  meshsync_error *error);

/**
 * Read a ROW value. Texts and bytes of its columns are those in the value's bytes.
 *
 * @param[in,out] row  Its columns_count becomes the number of columns that the value has.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TYPE     The value is not a row.
 * @retval MESHSYNC_E_INVALID  The value did not come from a read, and is malformed.
 * @retval MESHSYNC_E_LIMIT    There was room for fewer columns, and those were filled.
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_row_read(const meshsync_value *value,
                                                                  meshsync_row *row,
                                                                  meshsync_error *error);

MESHSYNC_END_DECLS

#endif
