/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file table.hpp
 * @brief C++ wrappers for tables. See table.h and cell.h for details.
 *
 * Threads: only one thread at a time may use a table and the rows obtained from it.
 */
#ifndef MESHSYNC_TABLE_HPP
#define MESHSYNC_TABLE_HPP

#include <string>
#include <vector>

#include <meshsync/cell.hpp>
#include <meshsync/write.hpp>

namespace meshsync
{
inline namespace MESHSYNC_CPP
{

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
        const cell made[] = {cell(nullptr, parts)...};
        meshsync_cell cells[sizeof...(parts)];
        (void)std::transform(made, made + sizeof...(parts), cells,
                             [](const cell &one) { return one.raw(); });
        meshsync_bytes packed{};
        detail::words error;
        if (!error.good(meshsync_table_key_pack(raw(), cells, sizeof...(parts), &packed, &error))) {
            return error;
        }
        return std::string(detail::view(packed));
    }
    /** Decodes a typed key. See meshsync_table_key_read(). */
    result<std::vector<cell>> key_cells(std::string_view key)
    {
        meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
        std::size_t count = 0;
        detail::words error;
        if (!error.good(
                meshsync_table_key_read(raw(), detail::bytes(key), cells, &count, &error))) {
            return error;
        }
        return std::vector<cell>(cells, cells + count);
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
            sizeof row, detail::bytes(key), plain.data(), plain.size(), only, mode, 0, {}};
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
