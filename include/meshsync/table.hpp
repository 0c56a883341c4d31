/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file table.hpp
 * @brief C++ wrappers for tables. See table.h and cell.h for details.
 *
 * Threads: only one thread at a time may use a table and the rows obtained from it.
 */
#ifndef MESHSYNC_TABLE_HPP
#define MESHSYNC_TABLE_HPP

#include <cstring>
#include <string>
#include <vector>

#include <meshsync/array.hpp>
#include <meshsync/write.hpp>

namespace meshsync
{
inline namespace MESHSYNC_CPP
{

namespace detail
{
template <class T> inline constexpr bool is_vector = false;
template <class T> inline constexpr bool is_vector<std::vector<T>> = true;
} // namespace detail

/** A named value of a row. Like std::string_view, it does not own its name or its bytes. */
class cell
{
  public:
    cell(const meshsync_cell &raw) noexcept : raw_(raw) {}
    /** Makes a cell from a number, a bool, a string, a std::vector of numbers, or nullptr. */
    template <class T> cell(const char *name, const T &from) noexcept : raw_{}
    {
        raw_.name = name;
        if constexpr (detail::is_vector<T>) {
            constexpr auto kind = detail::dtype_of<typename T::value_type>();
            raw_ = meshsync_cell_vector(name, static_cast<meshsync_kind>(kind), from.data(),
                                        static_cast<std::uint32_t>(from.size()));
        } else if constexpr (std::is_floating_point_v<T>) {
            raw_ = meshsync_cell_float(name, static_cast<double>(from));
        } else if constexpr (detail::is_number<T>) {
            raw_.type.kind = detail::dtype_of<T>();
            raw_.integer = static_cast<std::int64_t>(from);
        } else if constexpr (!std::is_null_pointer_v<T>) {
            raw_.type.kind = MESHSYNC_KIND_STR;
            raw_.bytes = detail::bytes(from);
        }
    }

    bool missing() const noexcept { return raw_.type.kind == 0 && raw_.type.lists == 0; }
    const meshsync_cell &raw() const noexcept { return raw_; }

    /**
     * Converts the cell like value_view::as(), or copies a vector to a std::vector of its element
     * type. Fails with MESHSYNC_E_NOT_FOUND if the value is missing. Use raw() for other types.
     */
    template <class T> result<T> as() const
    {
        const std::int32_t kind = raw_.type.lists == 0 ? raw_.type.kind : -1;
        if (missing()) {
            return detail::words(MESHSYNC_E_NOT_FOUND, "the value is missing");
        }
        if constexpr (detail::is_vector<T>) {
            if (raw_.type.dims_count > 0 && kind == detail::dtype_of<typename T::value_type>()) {
                T elements(raw_.bytes.len / sizeof(typename T::value_type));
                std::memcpy(elements.data(), raw_.bytes.data, raw_.bytes.len);
                return elements;
            }
        } else if (raw_.type.dims_count == 0 && kind > 0 && kind <= MESHSYNC_KIND_JSON) {
            if (kind == MESHSYNC_KIND_U8 && raw_.integer < 0) {
                if constexpr (std::is_unsigned_v<T> && sizeof(T) == sizeof raw_.integer) {
                    return static_cast<T>(raw_.integer);
                }
                return detail::words(MESHSYNC_E_LIMIT, "the number does not fit into this type");
            }
            const std::int32_t type = kind == MESHSYNC_KIND_BOOL ? MESHSYNC_VALUE_BOOL
                                      : kind <= MESHSYNC_KIND_U8 ? MESHSYNC_VALUE_INT
                                      : kind <= MESHSYNC_KIND_F8 ? MESHSYNC_VALUE_FLOAT
                                                                 : MESHSYNC_VALUE_BYTES;
            return value_view(meshsync_value{raw_.bytes, raw_.integer, raw_.real, type, 0}).as<T>();
        }
        return detail::words(MESHSYNC_E_TYPE, "the value has another type");
    }

  private:
    meshsync_cell raw_;
};

/** A row that was read. It is valid until the next call on its table. */
class table_row
{
  public:
    explicit table_row(const meshsync_table_row &raw = {}) noexcept : raw_(raw) {}
    std::string_view key() const noexcept { return detail::view(raw_.key); }
    /** Returns the value of a column, as cell::as() does. An unknown name is MESHSYNC_E_INVALID. */
    template <class T> result<T> get(std::string_view column) const
    {
        for (std::size_t i = 0; i < raw_.cells_count; i++) {
            if (column == raw_.cells[i].name) {
                return cell(raw_.cells[i]).as<T>();
            }
        }
        return raw_.is_row != 0 ? detail::words(MESHSYNC_E_INVALID, "the row has no such column")
                                : detail::words(MESHSYNC_E_TYPE, "the value is not a row");
    }
    const meshsync_table_row &raw() const noexcept { return raw_; }

  private:
    meshsync_table_row raw_;
};

/** A single-pass range over the rows of a table. */
class table_rows : public detail::range_end
{
  public:
    table_rows(meshsync_table *table, meshsync_snapshot *snapshot, std::string_view name,
               const scan_options &options)
        : table_(table), scan_(snapshot, name, options)
    {
        static_cast<meshsync_error &>(error_) = scan_.error();
    }
    detail::iterator<table_rows> begin() { return detail::iterator<table_rows>(this); }
    detail::iterator<table_rows> end() noexcept { return {}; }

    /* Advances to the next row. Used by the iterator. */
    bool step()
    {
        meshsync_table_row row{};
        row.size = sizeof row;
        const bool found = went_on(
            scan_.raw() ? meshsync_table_next(table_, scan_.raw(), &row, &error_) : status(),
            MESHSYNC_E_END);
        row_ = table_row(row);
        return found;
    }
    const table_row &current() const noexcept { return row_; }

  private:
    meshsync_table *table_;
    entries scan_;
    table_row row_;
};

/** The name and type of a column, such as {"embedding", "f4[384]"}. */
struct column {
    const char *name;
    const char *type;
};

/** An open table; see meshsync_table_open(). Get one from space::table(). */
class table
{
  public:
    /** Opens a table. If columns or a key are given, creates the table and records them. */
    static result<table> open(meshsync_space *space, std::string_view name,
                              const std::vector<column> &columns, const std::vector<column> &key,
                              bool by_column)
    {
        std::vector<meshsync_column> parsed;
        detail::words error;
        for (const auto *list : {&columns, &key}) {
            for (const column &one : *list) {
                parsed.push_back({one.name, {}});
                if (!error.good(meshsync_type_parse(one.type, &parsed.back().type, &error))) {
                    return error;
                }
            }
        }
        meshsync_table_options options{};
        options.size = sizeof options;
        options.columns = parsed.data();
        options.columns_count = columns.size();
        options.key = parsed.data() + columns.size();
        options.key_count = key.size();
        options.create = parsed.empty() ? 0 : 1;
        options.by_column = by_column ? 1 : 0;
        meshsync_table *raw = nullptr;
        if (!error.good(meshsync_table_open(space, detail::name(name), &options, &raw, &error))) {
            return error;
        }
        return table(raw, name);
    }

    /** Encodes a typed key, or its first columns. See meshsync_table_key_pack(). */
    template <class... Parts> result<std::string> key(const Parts &...parts)
    {
        const meshsync_cell cells[] = {cell(nullptr, parts).raw()...};
        meshsync_bytes packed{};
        detail::words error;
        if (!error.good(meshsync_table_key_pack(raw(), cells, sizeof...(parts), &packed, &error))) {
            return error;
        }
        return std::string(detail::view(packed));
    }
    /** Writes a row. Like any other failed write, a failure makes the transaction's commit fail. */
    transaction &put(transaction &txn, std::string_view key, const std::vector<cell> &cells,
                     const meshsync_condition &only = {})
    {
        return write(txn, key, cells, only, MESHSYNC_ROW_REPLACE);
    }
    /** Like put(), but keeps the columns that have no cell. */
    transaction &update(transaction &txn, std::string_view key, const std::vector<cell> &cells,
                        const meshsync_condition &only = {})
    {
        return write(txn, key, cells, only, MESHSYNC_ROW_UPDATE);
    }
    result<table_row> get(snapshot &from, std::string_view key)
    {
        return detail::give<table_row, meshsync_table_row>([&](auto *out, auto *error) {
            out->size = sizeof *out;
            return meshsync_table_get(raw(), from.raw(), detail::bytes(key), out, error);
        });
    }
    table_rows scan(snapshot &from, const scan_options &options = {}) &
    {
        return table_rows(raw(), from.raw(), name_, options);
    }
    result<meshsync_table_info> info(snapshot &from)
    {
        return detail::give_sized<meshsync_table_info>([&](auto *out, auto *error) {
            return meshsync_table_get_info(raw(), from.raw(), out, error);
        });
    }
    meshsync_table *raw() const noexcept { return raw_.get(); }

  private:
    table(meshsync_table *raw, std::string_view name) : raw_(raw), name_(name) {}
    transaction &write(transaction &txn, std::string_view key, const std::vector<cell> &cells,
                       const meshsync_condition &only, meshsync_row_mode mode)
    {
        std::vector<meshsync_cell> plain;
        plain.reserve(cells.size());
        for (const cell &one : cells) {
            plain.push_back(one.raw());
        }
        const meshsync_table_write row{
            sizeof row, detail::bytes(key), plain.data(), plain.size(), only, mode, 0};
        return txn.write(name_, key, [&](auto *, auto *, auto *error) {
            return meshsync_table_put(raw(), txn.raw(), &row, error);
        });
    }
    detail::owned<meshsync_table> raw_;
    std::string name_;
};

} // namespace MESHSYNC_CPP
} // namespace meshsync

#endif
