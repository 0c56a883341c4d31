/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file array.h
 * @brief Packing and reading ARRAY values (n-dimensional numeric arrays) and ROW values (table
 *     rows).
 *
 * Threads: the functions in this header may be called from any thread, and never block.
 */
#ifndef MESHSYNC_ARRAY_H
#define MESHSYNC_ARRAY_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** Maximum number of dimensions of an array. */
#define MESHSYNC_ARRAY_DIMS_MAX 16
/** Maximum size of the header that precedes the elements in an ARRAY value, in bytes. */
#define MESHSYNC_ARRAY_HEAD_BYTES_MAX 130

/** The element type of an array. */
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
    MESHSYNC_DTYPE_BF16 = 13 /**< bfloat16: the upper 16 bits of an F4. */
} meshsync_dtype;

/** An n-dimensional array. */
typedef struct meshsync_array {
    size_t size;         /**< Set this to the sizeof of the struct. */
    meshsync_bytes data; /**< The elements, little-endian and in row-major order. They need not be
                              aligned. */
    uint64_t shape[MESHSYNC_ARRAY_DIMS_MAX]; /**< Number of elements along each dimension. */
    uint32_t dims_count;                     /**< Number of dimensions, or 0 for a single
                                                  element. */
    int32_t dtype;                           /**< enum meshsync_dtype. */
} meshsync_array;

/** A table row, as an array of column values. */
typedef struct meshsync_row {
    size_t size;             /**< Set this to the sizeof of the struct. */
    meshsync_value *columns; /**< An array that the caller provides. The values' bytes are
                                  borrowed. */
    size_t columns_count;    /**< Number of columns. On input to meshsync_row_read(), the capacity
                                  of `columns`. */
    uint64_t version;        /**< The schema version: the number of columns that the table had when
                                  the row was written, or a number that the application chooses. */
} meshsync_row;

/**
 * Get the NumPy name of an element type, such as "f4". The name "bf16" is not known to NumPy.
 *
 * @return A static string, or NULL if @p dtype is not a valid type.
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API const char *meshsync_dtype_name(int32_t dtype);
/** Return the size of one element in bytes, or 0 for an invalid type. @threads Any. @since 0.2 */
MESHSYNC_API uint32_t meshsync_dtype_bytes(int32_t dtype);

/**
 * Make an ARRAY value.
 *
 * @param[out] out    A buffer of MESHSYNC_ARRAY_HEAD_BYTES_MAX + array->data.len bytes.
 * @param[out] value  Receives the value, whose bytes point into @p out.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The element type is unknown, or the size of the data does not match
 *                             the shape.
 * @retval MESHSYNC_E_LIMIT    The value exceeds MESHSYNC_VALUE_BYTES_MAX.
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_array_pack(const meshsync_array *array,
                                                                    uint8_t *out,
                                                                    meshsync_value *value,
                                                                    meshsync_error *error);

/**
 * Read an ARRAY value. Nothing is copied, so array->data points into the value's bytes.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TYPE     The value is not an array.
 * @retval MESHSYNC_E_INVALID  The value is malformed. This cannot happen for a value that a read
 *                             returned.
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_array_read(const meshsync_value *value,
                                                                    meshsync_array *array,
                                                                    meshsync_error *error);

/**
 * Make a ROW value. The columns may have any type except OPAQUE.
 *
 * @param[out]    out    A buffer for the value. It may be NULL if *len is 0, to query the size.
 * @param[in,out] len    On input the size of @p out, and on output the size of the value, in bytes.
 * @param[out]    value  Receives the value, whose bytes point into @p out.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  A column is malformed.
 * @retval MESHSYNC_E_LIMIT    The value does not fit in @p out or exceeds MESHSYNC_VALUE_BYTES_MAX.
 *                             *len is the required size.
 * @retval MESHSYNC_E_NO_MEMORY
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_row_pack(const meshsync_row *row,
                                                                  uint8_t *out, size_t *len,
                                                                  meshsync_value *value,
                                                                  meshsync_error *error);

/**
 * Read a ROW value. Nothing is copied, so the columns' bytes point into the value's bytes.
 *
 * @param[in,out] row  On input, columns_count is the capacity of the `columns` array. On output, it
 *                     is the number of columns in the value.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TYPE     The value is not a row.
 * @retval MESHSYNC_E_INVALID  The value is malformed. This cannot happen for a value that a read
 *                             returned.
 * @retval MESHSYNC_E_LIMIT    The array is too small. It was filled with the first columns.
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_row_read(const meshsync_value *value,
                                                                  meshsync_row *row,
                                                                  meshsync_error *error);

MESHSYNC_END_DECLS

#endif
