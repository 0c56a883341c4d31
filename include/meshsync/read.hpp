/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file read.hpp
 * @brief Reads in C++: snapshots, entries, scans and conflicts in loops. read.h says more.
 *
 * Threads: one at a time may use a snapshot and what it gave.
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

/* How each handle ends when nobody ended it otherwise. */
struct ending {
    void operator()(meshsync_txn *txn) const noexcept { meshsync_txn_abort(txn); }
    void operator()(meshsync_scan *scan) const noexcept { meshsync_scan_close(scan); }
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

/* All that a function gives by index, until it says MESHSYNC_E_END. */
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

/* The iterator of a source that is read once, by step() and current(). */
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

/* What a range has to say of its end: a loop must not take a failure for the last item. */
class range_end
{
  public:
    /** MESHSYNC_OK, or why the range ended before all was read. */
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
 * What is at a path. Its value is valid as long as the snapshot, all else until the next call on the
 * snapshot; read.h names the exceptions.
 */
class entry
{
  public:
    explicit entry(const meshsync_entry &raw = {}) noexcept : raw_(raw) {}
    value_view value() const noexcept { return raw_.value; }
    template <class T> result<T> as() const { return value().template as<T>(); }
    /** More than one value is there, written concurrently. */
    bool conflict() const noexcept { return raw_.siblings_count > 1; }
    /** What this read saw, for if_context() and with_context(). */
    std::string_view context() const noexcept { return detail::view(raw_.context); }
    const meshsync_entry &raw() const noexcept { return raw_; }

  private:
    meshsync_entry raw_;
};

/**
 * An entry of a range, lent until the next step: auto [key, value] takes it apart. key() is the key,
 * or in a scan below a path the part after that path; where() is the whole path.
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

/** What a scan shows; without any of it, all keys. See meshsync_scan_options. */
struct scan_options {
    path below;              /**< Elements of a set, or fields of a map. */
    std::string_view prefix; /**< Keys that begin so. */
    std::string_view from;   /**< Keys from this on. */
    std::string_view until;  /**< Keys before this. */
    std::uint64_t limit = 0; /**< Most entries; 0: all. */
    bool descending = false; /**< Largest key first; `from` is then the largest. */
    bool deep = false;       /**< All leaves below, with their whole paths. */
};

/** Keys that begin with @p text. */
inline scan_options prefix(std::string_view text) noexcept
{
    scan_options options;
    options.prefix = text;
    return options;
}

/** Elements of the set, or fields of the map, at @p where. */
inline scan_options below(const path &where) noexcept
{
    scan_options options;
    options.below = where;
    return options;
}

/** The entries of a scan, or the conflicts of a space, for one loop. */
class entries : public detail::range_end
{
  public:
    /** meshsync_scan_open() */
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
    /** meshsync_conflicts_open() */
    explicit entries(meshsync_snapshot *snapshot) : deep_(true)
    {
        open(meshsync_conflicts_open(snapshot, &opened_, &error_));
    }

    detail::iterator<entries> begin() { return detail::iterator<entries>(this); }
    detail::iterator<entries> end() noexcept { return {}; }

    /* For the iterator. */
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
        /* A scan that is not deep shows one part below the path that it was given. */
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
    /* Room for the last part behind all others. */
    std::array<std::uint8_t, 2 * MESHSYNC_PATH_BYTES_MAX> parts_;
};

/** A pinned state of a space: meshsync_snapshot_open(). */
class snapshot
{
  public:
    explicit snapshot(meshsync_snapshot *raw) noexcept : raw_(raw) {}
    /** One that the transaction owns: meshsync_txn_snapshot(). */
    snapshot(meshsync_snapshot *raw, const meshsync_txn *) noexcept : raw_(raw, {true}) {}

    result<entry> get(std::string_view collection, const path &where)
    {
        return detail::give<entry, meshsync_entry>([&](auto *out, auto *error) {
            const meshsync_path at = where.raw();
            return meshsync_get(raw(), detail::name(collection), &at, out, error);
        });
    }
    /** Whether the set at @p key has @p element. */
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
    /** All places with more than one value. */
    entries conflicts() & { return entries(raw()); }
    /** The concurrent values of what was read last, by get() or a step of a range. */
    result<std::vector<meshsync_sibling>> siblings()
    {
        return detail::all<meshsync_sibling>([&](std::uint32_t i) {
            return detail::give<meshsync_sibling>(
                [&](auto *out, auto *error) { return meshsync_sibling_at(raw(), i, out, error); });
        });
    }
    /** Version and digest of what this snapshot shows. */
    result<meshsync_snapshot_info> info()
    {
        return detail::give_sized<meshsync_snapshot_info>(
            [&](auto *out, auto *error) { return meshsync_snapshot_get_info(raw(), out, error); });
    }
    /** Shows the newest state from now on; what was read before is no longer valid. */
    result<void> renew()
    {
        return detail::done([&](auto *error) { return meshsync_snapshot_renew(raw(), error); });
    }
    /** Where the changes begin that this snapshot does not show, for after(). */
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
