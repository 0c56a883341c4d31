/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file array.hpp
 * @brief C++ wrappers for ARRAY and ROW values. See array.h for details.
 *
 * Threads: the functions in this header are stateless.
 */
#ifndef MESHSYNC_ARRAY_HPP
#define MESHSYNC_ARRAY_HPP

#include <vector>

#include <meshsync/value.hpp>

namespace meshsync
{
inline namespace MESHSYNC_CPP
{

/** A value that owns its bytes. It converts implicitly to a value_view. */
class packed_value
{
  public:
    packed_value(meshsync_value_type type, std::vector<std::uint8_t> &&bytes) noexcept
        : type_(type), bytes_(std::move(bytes))
    {
    }
    operator value_view() const noexcept
    {
        meshsync_value raw{};
        raw.type = type_;
        raw.bytes = {bytes_.data(), bytes_.size()};
        return raw;
    }

  private:
    meshsync_value_type type_;
    std::vector<std::uint8_t> bytes_;
};

/** The columns of a row. Their bytes point into the value from which the row was read. */
struct row_view {
    std::uint64_t version = 0;       /**< The schema version, as in meshsync_row. */
    std::vector<value_view> columns; /**< The values, in column order. */
};

namespace detail
{

template <class T> constexpr meshsync_dtype dtype_of() noexcept
{
    static_assert(is_number<T> && sizeof(T) <= 8, "unsupported array element type");
    if constexpr (std::is_same_v<T, bool>) {
        return MESHSYNC_DTYPE_BOOL;
    } else if constexpr (std::is_floating_point_v<T>) {
        return sizeof(T) == 4 ? MESHSYNC_DTYPE_F4 : MESHSYNC_DTYPE_F8;
    } else {
        constexpr int log = sizeof(T) == 1 ? 0 : sizeof(T) == 2 ? 1 : sizeof(T) == 4 ? 2 : 3;
        return static_cast<meshsync_dtype>(
            (std::is_signed_v<T> ? MESHSYNC_DTYPE_I1 : MESHSYNC_DTYPE_U1) + log);
    }
}

} // namespace detail

/** Makes an ARRAY value from contiguous elements in row-major order. */
template <class T>
result<packed_value> array(const T *elements, std::initializer_list<std::uint64_t> shape)
{
    meshsync_array from{};
    from.size = sizeof from;
    from.dtype = detail::dtype_of<T>();
    std::uint64_t count = 1;
    for (std::uint64_t dim : shape) {
        if (from.dims_count == MESHSYNC_ARRAY_DIMS_MAX) {
            return detail::words(MESHSYNC_E_INVALID, "the array has too many dimensions");
        }
        if (dim > MESHSYNC_VALUE_BYTES_MAX) {
            return detail::words(MESHSYNC_E_LIMIT, "the array is too large for a value");
        }
        from.shape[from.dims_count++] = dim;
        count =
            count * dim <= MESHSYNC_VALUE_BYTES_MAX ? count * dim : MESHSYNC_VALUE_BYTES_MAX + 1;
    }
    if (count > MESHSYNC_VALUE_BYTES_MAX) {
        return detail::words(MESHSYNC_E_LIMIT, "the array is too large for a value");
    }
    const std::size_t len = static_cast<std::size_t>(count) * sizeof(T);
    from.data = {reinterpret_cast<const std::uint8_t *>(elements), len};
    std::vector<std::uint8_t> bytes(MESHSYNC_ARRAY_HEAD_BYTES_MAX + len);
    meshsync_value value{};
    detail::words error;
    if (!error.good(meshsync_array_pack(&from, bytes.data(), &value, &error))) {
        return error;
    }
    bytes.resize(value.bytes.len);
    return packed_value(MESHSYNC_VALUE_ARRAY, std::move(bytes));
}

/** Reads an ARRAY value without copying it. Fails with MESHSYNC_E_TYPE for any other type. */
inline result<meshsync_array> as_array(const value_view &value)
{
    return detail::give_sized<meshsync_array>([&](meshsync_array *out, meshsync_error *error) {
        return meshsync_array_read(&value.raw(), out, error);
    });
}

/** Makes a ROW value. */
inline result<packed_value> row(std::uint64_t version, const std::vector<value_view> &columns)
{
    std::vector<meshsync_value> raw;
    raw.reserve(columns.size());
    for (const value_view &column : columns) {
        raw.push_back(column.raw());
    }
    const meshsync_row from = {sizeof from, raw.data(), raw.size(), version};
    std::size_t len = 0;
    meshsync_value value{};
    detail::words error;
    /* A call without a buffer returns the required size. */
    meshsync_status status = meshsync_row_pack(&from, nullptr, &len, &value, &error);
    std::vector<std::uint8_t> bytes(status == MESHSYNC_E_LIMIT ? len : 0);
    if (status == MESHSYNC_E_LIMIT && len > 0) {
        error = detail::words();
        status = meshsync_row_pack(&from, bytes.data(), &len, &value, &error);
    }
    if (!error.good(status)) {
        return error;
    }
    return packed_value(MESHSYNC_VALUE_ROW, std::move(bytes));
}

/** Reads a ROW value. Fails with MESHSYNC_E_TYPE for any other type. */
inline result<row_view> as_row(const value_view &value)
{
    meshsync_row from = {sizeof from, nullptr, 0, 0};
    detail::words error;
    /* A call without an array returns the number of columns. */
    meshsync_status status = meshsync_row_read(&value.raw(), &from, &error);
    std::vector<meshsync_value> raw(from.columns_count);
    if (status == MESHSYNC_E_LIMIT) {
        error = detail::words();
        from.columns = raw.data();
        status = meshsync_row_read(&value.raw(), &from, &error);
    }
    if (!error.good(status)) {
        return error;
    }
    return row_view{from.version, std::vector<value_view>(raw.begin(), raw.end())};
}

} // namespace MESHSYNC_CPP
} // namespace meshsync

#endif
