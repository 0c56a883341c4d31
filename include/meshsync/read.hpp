/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file read.hpp
 * @brief C++ wrappers for snapshots, entries, scans and conflicts. See read.h for details.
 *
 * Threads: only one thread at a time may use a snapshot and the objects obtained from it.
 */
#ifndef MESHSYNC_READ_HPP
#define MESHSYNC_READ_HPP

#include <array>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <string_view>
#include <vector>

#include <meshsync/value.hpp>

namespace meshsync
{
inline namespace MESHSYNC_CPP
{

namespace detail
{

/* The deleter for owned handles. */
struct ending {
    void operator()(meshsync_txn *txn) const noexcept { meshsync_txn_abort(txn); }
    void operator()(meshsync_scan *scan) const noexcept { meshsync_scan_close(scan); }
    void operator()(meshsync_table *table) const noexcept { meshsync_table_close(table); }
    void operator()(meshsync_feed *feed) const noexcept { meshsync_feed_close(feed); }
    void operator()(meshsync_queue *queue) const noexcept { meshsync_queue_close(queue); }
    void operator()(meshsync_snapshot *snapshot) const noexcept
    {
        if (!of_transaction) {
            meshsync_snapshot_close(snapshot);
        }
    }
    bool of_transaction = false;
};
template <class Handle> using owned = std::unique_ptr<Handle, ending>;

/* Collects the results of call(0), call(1) and so on, until it returns MESHSYNC_E_END. */
template <class T, class Call> result<std::vector<T>> all(Call &&call)
{
    std::vector<T> found;
    for (std::uint32_t i = 0;; i++) {
        result<T> next = call(i);
        if (next.status() == MESHSYNC_E_END) {
            return found;
        }
        if (!next) {
            return next.error();
        }
        found.push_back(std::move(*next));
    }
}

/* An input iterator over a source that provides step() and current(). */
template <class Source> class iterator
{
  public:
    using iterator_category = std::input_iterator_tag;
    using value_type = std::decay_t<decltype(std::declval<Source &>().current())>;
    using difference_type = std::ptrdiff_t;
    using reference = const value_type &;
    using pointer = const value_type *;

    iterator() noexcept = default;
    explicit iterator(Source *source) : source_(source) { ++*this; }
    reference operator*() const noexcept { return source_->current(); }
    pointer operator->() const noexcept { return &source_->current(); }
    iterator &operator++()
    {
        source_ = source_->step() ? source_ : nullptr;
        return *this;
    }
    void operator++(int) { ++*this; }
    friend bool operator==(const iterator &a, const iterator &b) noexcept
    {
        return a.source_ == b.source_;
    }
    friend bool operator!=(const iterator &a, const iterator &b) noexcept { return !(a == b); }

  private:
    Source *source_ = nullptr;
};

/* Records why a range ended, so that a loop cannot mistake an error for the end of the data. */
class range_end
{
  public:
    /** Returns MESHSYNC_OK, or the error that ended the range early. */
    meshsync_status status() const noexcept { return error_.status; }
    const meshsync_error &error() const noexcept { return error_; }

  protected:
    bool went_on(meshsync_status status, meshsync_status last)
    {
        if (status == last) {
            error_.status = MESHSYNC_OK;
            return false;
        }
        if (error_.good(status)) {
            return true;
        }
#ifdef __cpp_exceptions
        throw failure(error_);
#else
        return false;
#endif
    }
    words error_;
};

} // namespace detail

/**
 * The data at one path. The value is valid as long as the snapshot, with the exceptions listed in
 * read.h. The key and context are valid until the next call on the snapshot.
 */
class entry
{
  public:
    explicit entry(const meshsync_entry &raw = {}) noexcept : raw_(raw) {}
    value_view value() const noexcept { return raw_.value; }
    template <class T> result<T> as() const { return value().template as<T>(); }
    /** Returns true if the path holds several concurrent values. */
    bool conflict() const noexcept { return raw_.siblings_count > 1; }
    /** Returns the causal context of this read, for if_context() and with_context(). */
    std::string_view context() const noexcept { return detail::view(raw_.context); }
    const meshsync_entry &raw() const noexcept { return raw_; }

  private:
    meshsync_entry raw_;
};

/**
 * An entry of a range, valid until the next step. It supports `auto [key, value] = item`. key()
 * returns the key. In a scan below a path, it returns the next part after that path instead.
 * where() returns the full path.
 */
class item : public entry
{
  public:
    item() noexcept = default;
    item(const meshsync_entry &raw, const path &where, std::size_t depth,
         const meshsync_scan *scan) noexcept
        : entry(raw), where_(&where), depth_(depth), scan_(scan)
    {
    }
    std::string_view key() const noexcept { return (*where_)[depth_]; }
    const path &where() const noexcept { return *where_; }
    std::string_view collection() const noexcept { return meshsync_scan_collection(scan_); }
    template <std::size_t I> auto get() const noexcept
    {
        if constexpr (I == 0) {
            return key();
        } else {
            return value();
        }
    }

  private:
    const path *where_ = nullptr;
    std::size_t depth_ = 0;
    const meshsync_scan *scan_ = nullptr;
};

/** The range of a scan. The defaults select all keys. See meshsync_scan_options. */
struct scan_options {
    path below;              /**< Scan the elements of this set or the fields of this map. */
    std::string_view prefix; /**< Return only keys with this prefix. */
    std::string_view from;   /**< The key at which the scan starts (inclusive). */
    std::string_view until;  /**< The key at which the scan stops (exclusive). */
    std::uint64_t limit = 0; /**< Maximum number of entries, or 0 for no limit. */
    bool descending = false; /**< Scan in descending order. `from` is then the upper bound. */
    bool deep = false;       /**< Return every nested value with its full path. */
};

/** Selects the keys that begin with @p text. */
inline scan_options prefix(std::string_view text) noexcept
{
    scan_options options;
    options.prefix = text;
    return options;
}

/** Selects the elements of the set, or the fields of the map, at @p where. */
inline scan_options below(const path &where) noexcept
{
    scan_options options;
    options.below = where;
    return options;
}

/** A single-pass range over the entries of a scan or the conflicts of a space. */
class entries : public detail::range_end
{
  public:
    /** Scans a collection; see meshsync_scan_open(). */
    entries(meshsync_snapshot *snapshot, std::string_view collection, const scan_options &options)
        : depth_(options.below.size()), deep_(options.deep)
    {
        meshsync_scan_options raw{};
        raw.size = sizeof raw;
        raw.below = options.below.raw();
        raw.prefix = detail::bytes(options.prefix);
        raw.from = detail::bytes(options.from);
        raw.until = detail::bytes(options.until);
        raw.limit = options.limit;
        raw.direction = options.descending ? MESHSYNC_DESCENDING : MESHSYNC_ASCENDING;
        raw.deep = options.deep ? 1 : 0;
        open(meshsync_scan_open(snapshot, detail::name(collection), &raw, &opened_, &error_));
    }
    /** Scans all conflicts; see meshsync_conflicts_open(). */
    explicit entries(meshsync_snapshot *snapshot) : deep_(true)
    {
        open(meshsync_conflicts_open(snapshot, &opened_, &error_));
    }

    detail::iterator<entries> begin() { return detail::iterator<entries>(this); }
    detail::iterator<entries> end() noexcept { return {}; }

    /* Advances to the next entry. Used by the iterator. */
    bool step()
    {
        meshsync_entry entry{};
        if (!went_on(scan_ ? meshsync_scan_next(scan_.get(), &entry, &error_) : status(),
                     MESHSYNC_E_END)) {
            return false;
        }
        where_ = path();
        std::uint8_t *at = parts_.data();
        std::size_t len = 0;
        /* Unless the scan is deep, each path is `below` plus one more part. */
        while ((deep_ || where_.size() <= depth_) &&
               meshsync_entry_part(entry.key, static_cast<std::uint32_t>(where_.size()), at,
                                   &len) == MESHSYNC_OK) {
            where_.add({reinterpret_cast<const char *>(at), len});
            at += len;
        }
        item_ = item(entry, where_, depth_, scan_.get());
        return true;
    }
    const item &current() const noexcept { return item_; }
    meshsync_scan *raw() const noexcept { return scan_.get(); }

  private:
    void open(meshsync_status status)
    {
        (void)error_.good(status);
        scan_.reset(opened_);
    }
    meshsync_scan *opened_ = nullptr;
    detail::owned<meshsync_scan> scan_;
    std::size_t depth_ = 0;
    bool deep_;
    item item_;
    path where_;
    /* The decoded parts. The extra space is for meshsync_entry_part(), which needs a full-size
     * buffer for every part. */
    std::array<std::uint8_t, 2 * MESHSYNC_PATH_BYTES_MAX> parts_;
};

/** A consistent, read-only view of a space; see meshsync_snapshot_open(). */
class snapshot
{
  public:
    explicit snapshot(meshsync_snapshot *raw) noexcept : raw_(raw) {}
    /** Wraps a snapshot that a transaction owns; see meshsync_txn_snapshot(). */
    snapshot(meshsync_snapshot *raw, const meshsync_txn *) noexcept : raw_(raw, {true}) {}

    result<entry> get(std::string_view collection, const path &where)
    {
        return detail::give<entry, meshsync_entry>([&](auto *out, auto *error) {
            const meshsync_path at = where.raw();
            return meshsync_get(raw(), detail::name(collection), &at, out, error);
        });
    }
    /** Checks whether the set at @p key contains @p element. */
    result<bool> contains(std::string_view collection, std::string_view key,
                          std::string_view element)
    {
        detail::words error;
        const meshsync_status status = meshsync_set_contains(
            raw(), detail::name(collection), detail::bytes(key), detail::bytes(element), &error);
        if (status == MESHSYNC_E_NOT_FOUND || error.good(status)) {
            return status == MESHSYNC_OK;
        }
        return error;
    }
    entries scan(std::string_view collection, const scan_options &options = {}) &
    {
        return entries(raw(), collection, options);
    }
    /** Returns a range over all paths that hold several concurrent values. */
    entries conflicts() & { return entries(raw()); }
    /** Returns the concurrent values of the entry that get() or a range returned last. */
    result<std::vector<meshsync_sibling>> siblings()
    {
        return detail::all<meshsync_sibling>([&](std::uint32_t i) {
            return detail::give<meshsync_sibling>(
                [&](auto *out, auto *error) { return meshsync_sibling_at(raw(), i, out, error); });
        });
    }
    /** Returns the version and digest of this snapshot. */
    result<meshsync_snapshot_info> info()
    {
        return detail::give_sized<meshsync_snapshot_info>(
            [&](auto *out, auto *error) { return meshsync_snapshot_get_info(raw(), out, error); });
    }
    /** Advances to the current state. Treat the results of earlier reads as invalid afterwards. */
    result<void> renew()
    {
        return detail::done([&](auto *error) { return meshsync_snapshot_renew(raw(), error); });
    }
    /** Invalidates the results of earlier reads; see meshsync_snapshot_release(). */
    void release() noexcept { meshsync_snapshot_release(raw()); }
    /** Returns the feed position just after this snapshot, for use with after(). */
    result<meshsync_cursor> cursor()
    {
        return detail::give<meshsync_cursor>(
            [&](auto *out, auto *error) { return meshsync_snapshot_cursor(raw(), out, error); });
    }
    meshsync_snapshot *raw() const noexcept { return raw_.get(); }

  private:
    detail::owned<meshsync_snapshot> raw_;
};

} // namespace MESHSYNC_CPP
} // namespace meshsync

template <> struct std::tuple_size<meshsync::item> : std::integral_constant<std::size_t, 2> {
};
template <std::size_t I> struct std::tuple_element<I, meshsync::item> {
    using type = decltype(std::declval<const meshsync::item &>().template get<I>());
};

#endif
