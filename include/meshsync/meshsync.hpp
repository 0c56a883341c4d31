/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file meshsync.hpp
 * @brief The C++17 interface: RAII handles, result types, and ranges for scans and events.
 *
 * Each class is a thin wrapper around the C functions that its members are named after. The C
 * headers document their behaviour. raw() returns the C handle, for functions that have no wrapper.
 *
 * With exceptions enabled, result::value() and range-based loops throw meshsync::failure on an
 * error. Without exceptions, test each result, and check a range's status() after the loop.
 *
 * Threads: the rules of the C headers apply. Callbacks run on the library's threads. An exception
 * that escapes from a callback terminates the program, unless the callback is wrapped with
 * guarded().
 */
#ifndef MESHSYNC_MESHSYNC_HPP
#define MESHSYNC_MESHSYNC_HPP

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <meshsync/array.hpp>
#include <meshsync/files.hpp>
#include <meshsync/read.hpp>
#include <meshsync/table.hpp>
#include <meshsync/value.hpp>
#include <meshsync/watch.hpp>
#include <meshsync/write.hpp>

namespace meshsync
{
inline namespace MESHSYNC_CPP
{

#ifdef __cpp_exceptions
/** Wraps a callback so that its exceptions are passed to @p handler as a std::exception_ptr. */
template <class Function, class Handler> auto guarded(Function function, Handler handler)
{
    return [function = std::move(function), handler = std::move(handler)](auto &&...given) mutable {
        try {
            function(std::forward<decltype(given)>(given)...);
        } catch (...) {
            handler(std::current_exception());
        }
    };
}
#endif

/** A replicated dataset. This is a cheap, copyable handle to a space that the node owns. */
class space
{
  public:
    explicit space(meshsync_space *raw = nullptr) noexcept : raw_(raw) {}

    /** Creates a collection if it does not exist. */
    result<void> ensure(std::string_view collection,
                        meshsync_collection_type type = MESHSYNC_REGISTER,
                        meshsync_view view = MESHSYNC_VIEW_LWW)
    {
        return detail::done([&](auto *error) {
            return meshsync_collection_ensure(raw_, detail::name(collection), type, view, nullptr,
                                              0, error);
        });
    }
    /** Like ensure(), for a collection that uses a merge function registered with node::merge(). */
    result<void> ensure_merged(std::string_view collection, std::string_view function,
                               std::uint32_t version,
                               meshsync_collection_type type = MESHSYNC_REGISTER)
    {
        return detail::done([&](auto *error) {
            return meshsync_collection_ensure(raw_, detail::name(collection), type,
                                              MESHSYNC_VIEW_CUSTOM, detail::name(function), version,
                                              error);
        });
    }
    result<std::vector<meshsync_collection_info>> collections() const
    {
        return detail::all<meshsync_collection_info>([&](std::uint32_t i) {
            return detail::give_sized<meshsync_collection_info>([&](auto *out, auto *error) {
                return meshsync_collection_at(raw_, i, out, error);
            });
        });
    }

    /** The connected peers that sync this space, with their lag, clocks and digests. */
    result<std::vector<meshsync_space_peer>> peers() const
    {
        return detail::all<meshsync_space_peer>([&](std::uint32_t i) {
            return detail::give_sized<meshsync_space_peer>([&](auto *out, auto *error) {
                return meshsync_space_peer_at(raw_, i, out, error);
            });
        });
    }

    meshsync::contents contents() const noexcept { return meshsync::contents(raw_); }
    meshsync::folder folder(std::string_view collection) const noexcept
    {
        return {raw_, collection};
    }
    /** Returns the content reference at a path. */
    result<reference> file(std::string_view collection, const path &where) const
    {
        result<snapshot> now = pin();
        if (!now) {
            return now.error();
        }
        const result<entry> found = now->get(collection, where);
        return found ? reference::from(found->value()) : found.error();
    }

    /** Begins a transaction. Its commit fails if what it read has changed; transact() retries. */
    result<transaction> begin()
    {
        return detail::give<transaction, meshsync_txn *>(
            [&](auto *out, auto *error) { return meshsync_txn_begin(raw_, out, error); });
    }
    /** Like begin(), for a caller that retries; see meshsync_txn_begin_checked(). */
    result<transaction> begin_checked(std::uint64_t attempt = 0)
    {
        return detail::give<transaction, meshsync_txn *>([&](auto *out, auto *error) {
            return meshsync_txn_begin_checked(raw_, attempt, out, error);
        });
    }
    /**
     * Calls `work(transaction &)` and commits, repeating both as meshsync_transact() does. @p work
     * returns nothing or a result. A failed result or an exception discards the writes.
     */
    template <class Work>
    result<meshsync_token> transact(Work &&work, std::int32_t ack = MESHSYNC_ACK_DURABLE,
                                    milliseconds timeout = detail::default_timeout)
    {
        for (std::uint64_t attempt = 1;;) {
            result<transaction> txn = begin_checked(attempt);
            if (!txn) {
                return txn.error();
            }
            if constexpr (std::is_void_v<decltype(work(*txn))>) {
                work(*txn);
            } else if (const auto worked = work(*txn); !worked) {
                return worked.error();
            }
            result<meshsync_token> done = txn->commit(ack, timeout);
            if (done.status() != MESHSYNC_E_CONFLICT ||
                (attempt = meshsync_txn_retry_for(attempt, done.reason())) == 0) {
                return done;
            }
        }
    }
    /* Sets one value in its own transaction. The next four functions also commit one write each. */
    result<meshsync_token> put(std::string_view collection, const path &where,
                               const value_view &value, const meshsync_condition &only = {})
    {
        return once([&](transaction &txn) { txn.put(collection, where, value, only); });
    }
    /**
     * Deletes a path and its descendants, like meshsync_txn_delete().
     *
     * Warning: this is an ordinary delete, which leaves the old values in the history. In C and
     * Python, "erase" destroys values irreversibly. To do that from C++, call meshsync_erase().
     */
    result<meshsync_token> erase(std::string_view collection, const path &where,
                                 const meshsync_condition &only = {})
    {
        return once([&](transaction &txn) { txn.erase(collection, where, only); });
    }
    result<meshsync_token> add(std::string_view collection, const path &where,
                               std::int64_t delta = 1)
    {
        return once([&](transaction &txn) { txn.add(collection, where, delta); });
    }
    result<meshsync_token> set_add(std::string_view collection, std::string_view key,
                                   std::string_view element)
    {
        return once([&](transaction &txn) { txn.set_add(collection, key, element); });
    }
    result<meshsync_token> set_remove(std::string_view collection, std::string_view key,
                                      std::string_view element)
    {
        return once([&](transaction &txn) { txn.set_remove(collection, key, element); });
    }

    /** Returns a copy of the current value at a path, as a bool, a number or a std::string. */
    template <class T> result<T> get(std::string_view collection, const path &where) const
    {
        static_assert(!std::is_same_v<T, std::string_view>,
                      "the string_view would dangle: use std::string");
        result<snapshot> now = pin();
        if (!now) {
            return now.error();
        }
        const result<entry> found = now->get(collection, where);
        return found ? found->template as<T>() : result<T>(found.error());
    }
    /** Opens a snapshot of the current state. */
    result<snapshot> pin() const
    {
        return detail::give<snapshot, meshsync_snapshot *>(
            [&](auto *out, auto *error) { return meshsync_snapshot_open(raw_, out, error); });
    }
    /** Opens a snapshot of an earlier version, given as a token's text, a time or a tag name. */
    result<snapshot> pin_at(const std::string &version) const
    {
        if (detail::has_null(version)) {
            return detail::null_in_text();
        }
        return detail::give<snapshot, meshsync_snapshot *>([&](auto *out, auto *error) {
            return meshsync_snapshot_open_at(raw_, version.c_str(), out, error);
        });
    }
    /** Calls @p tell for each change that affected a path, newest first, until it returns false. */
    template <class Tell>
    result<void> history(std::string_view collection, const path &where, Tell &&tell) const
    {
        using closer = void (*)(meshsync_history *);
        meshsync_history *opened = nullptr;
        const detail::name name(collection);
        const meshsync_path at = where.raw();
        detail::words error;
        if (!error.good(meshsync_history_open(raw_, name, &at, &opened, &error))) {
            return error;
        }
        const std::unique_ptr<meshsync_history, closer> kept(opened, meshsync_history_close);
        meshsync_history_change change{};
        change.size = sizeof change;
        meshsync_status status = meshsync_history_next(opened, &change, &error);
        while (status == MESHSYNC_OK && tell(change)) {
            status = meshsync_history_next(opened, &change, &error);
        }
        if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
            return error;
        }
        return {};
    }
    /**
     * Calls @p tell for each difference between two versions, in order, until it returns false. A
     * version is a token's text, a time or a tag name, or "" for the current state.
     */
    template <class Tell>
    result<void> diff(const std::string &before, const std::string &after, Tell &&tell,
                      const meshsync_diff_options *options = nullptr) const
    {
        if (detail::has_null(before) || detail::has_null(after)) {
            return detail::null_in_text();
        }
        using closer = void (*)(meshsync_diff *);
        meshsync_diff *opened = nullptr;
        detail::words error;
        if (!error.good(meshsync_diff_open(raw_, before.empty() ? nullptr : before.c_str(),
                                           after.empty() ? nullptr : after.c_str(), options,
                                           &opened, &error))) {
            return error;
        }
        const std::unique_ptr<meshsync_diff, closer> kept(opened, meshsync_diff_close);
        meshsync_difference found{};
        found.size = sizeof found;
        meshsync_status status = meshsync_diff_next(opened, &found, &error);
        while (status == MESHSYNC_OK && tell(found)) {
            status = meshsync_diff_next(opened, &found, &error);
        }
        if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
            return error;
        }
        return {};
    }
    /** Undoes changes; see undo.h. This function sets selection.size. */
    result<meshsync_undo_report> undo(meshsync_undo_selection selection) const
    {
        selection.size = sizeof selection;
        return detail::give_sized<meshsync_undo_report>([&](auto *report, auto *error) {
            return meshsync_undo(raw_, &selection, report, error);
        });
    }
    result<meshsync_digest> digest() const
    {
        return detail::give_sized<meshsync_digest>(
            [&](auto *out, auto *error) { return meshsync_space_digest(raw_, out, error); });
    }
    result<meshsync_space_info> info() const
    {
        return detail::give_sized<meshsync_space_info>(
            [&](auto *out, auto *error) { return meshsync_space_get_info(raw_, out, error); });
    }
    result<meshsync_token> version() const
    {
        return detail::give<meshsync_token>(
            [&](auto *out, auto *error) { return meshsync_space_version(raw_, out, error); });
    }
    /** Waits until this node and the given number of peers have stored a version durably. */
    result<void> wait(const meshsync_token &version, milliseconds timeout,
                      std::uint32_t peers = 0) const
    {
        return detail::done([&](auto *error) {
            return meshsync_wait(raw_, &version, peers, detail::count(timeout), error);
        });
    }
    /**
     * Waits until this node and one peer have stored a version durably. A timeout of 0 only checks.
     */
    result<void> wait_peer(const meshsync_token &version, const std::uint8_t *peer,
                           milliseconds timeout) const
    {
        return detail::done([&](auto *error) {
            return meshsync_wait_peer(raw_, &version, peer, detail::count(timeout), error);
        });
    }
    /**
     * Waits until the given number of peers have confirmed the content of this or a later version.
     */
    result<void> wait_agreed(const meshsync_token &version, milliseconds timeout,
                             std::uint32_t peers) const
    {
        return detail::done([&](auto *error) {
            return meshsync_wait_agreed(raw_, &version, peers, detail::count(timeout), error);
        });
    }
    /** Waits for the initial sync of a joined space. */
    result<void> wait_synced(milliseconds timeout) const
    {
        return detail::done([&](auto *error) {
            return meshsync_space_wait_synced(raw_, detail::count(timeout), error);
        });
    }
    /** Syncs the space through a mailbox; see meshsync_space_relay_add(). */
    result<void> add_relay(const std::string &ticket, const char *label = nullptr)
    {
        return detail::done([&](auto *error) {
            return meshsync_space_relay_add(raw_, ticket.c_str(), label, error);
        });
    }
    /** Waits until the space's relay has stored everything that this node has. */
    result<void> wait_relay(milliseconds timeout) const
    {
        return detail::done([&](auto *error) {
            return meshsync_space_relay_wait(raw_, detail::count(timeout), error);
        });
    }
    /** Creates a ticket with which other devices can join. Keep it secret. It expires after 24
     * hours, or at the given Unix time, which may be MESHSYNC_EXPIRES_NEVER. */
    result<std::string> invite(std::uint64_t expires_ms = 0)
    {
        std::string text(MESHSYNC_TICKET_TEXT_BYTES_MAX, '\0');
        detail::words error;
        if (!error.good(meshsync_space_invite(raw_, expires_ms, text.data(), &error))) {
            return error;
        }
        text.resize(text.find('\0'));
        return text;
    }

    /** Opens a change feed, from which the program pulls events. */
    result<feed> follow(const feed_options &options = {}) const
    {
        return detail::give<feed, meshsync_feed *>(
            [&](auto *out, auto *error) { return meshsync_feed_open(raw_, &options, out, error); });
    }
    /** Calls @p function for each event of the space, on the network thread. */
    result<watcher> watch(watcher::function function, const feed_options &options = from_now())
    {
        return watcher::start(raw_, std::move(function), options);
    }
    /** Opens a table. If columns or a key are given, creates the table and records them. */
    result<meshsync::table> table(std::string_view name, const std::vector<column> &columns = {},
                                  const std::vector<column> &key = {}, bool by_column = false)
    {
        return meshsync::table::open(raw_, name, columns, key, by_column);
    }
    /** Deletes a table and all its rows. See meshsync_table_drop(). */
    result<meshsync_token> drop(std::string_view name)
    {
        return detail::give<meshsync_token>([&](auto *out, auto *error) {
            return meshsync_table_drop(raw_, detail::name(name), nullptr, out, error);
        });
    }
    meshsync_space *raw() const noexcept { return raw_; }

  private:
    template <class Write> result<meshsync_token> once(Write &&write)
    {
        result<transaction> txn = begin();
        if (!txn) {
            return txn.error();
        }
        write(*txn);
        return txn->commit();
    }
    meshsync_space *raw_;
};

/** The concurrent values that are passed to a merge function. The last writer's value is last. */
class siblings
{
  public:
    siblings(const meshsync_sibling *first, std::size_t count) noexcept
        : first_(first), count_(count)
    {
    }
    const meshsync_sibling *begin() const noexcept { return first_; }
    const meshsync_sibling *end() const noexcept { return first_ + count_; }
    const meshsync_sibling &operator[](std::size_t index) const noexcept { return first_[index]; }
    std::size_t size() const noexcept { return count_; }

  private:
    const meshsync_sibling *first_;
    std::size_t count_;
};

/** The output of a merge function. If show() is not called, the last writer's value is used. */
class merged
{
  public:
    explicit merged(meshsync_merge_out *out) noexcept : out_(out) {}
    void show(const meshsync_sibling &chosen) noexcept { take(chosen.value); }
    /**
     * Copies a new value into the output. Returns false if the value does not fit. The capacity is
     * at least the total size of all siblings plus 4096 bytes.
     */
    bool show(const value_view &made) noexcept
    {
        meshsync_value value = made.raw();
        if (made.too_large() || value.bytes.len > out_->scratch_len) {
            return false;
        }
        (void)detail::view(value.bytes)
            .copy(reinterpret_cast<char *>(out_->scratch), value.bytes.len);
        value.bytes.data = out_->scratch;
        take(value);
        return true;
    }
    bool shown() const noexcept { return shown_; }

  private:
    void take(const meshsync_value &value) noexcept
    {
        out_->value = value;
        shown_ = true;
    }
    meshsync_merge_out *out_;
    bool shown_ = false;
};
using merge_function = std::function<void(const siblings &, merged &)>;

/** Like meshsync_secret_fn; the first argument is true for a new secret. See encryption.hpp. */
using secret_source =
    std::function<meshsync_status(bool, std::uint8_t *, std::size_t *, meshsync_error *)>;

/**
 * The options of a node: all members of meshsync_options, plus a C++ folder name and log callback.
 */
struct options : meshsync_options {
    template <class T, class = std::enable_if_t<detail::is_text<T>>>
    options(const T &where) : folder(std::string_view(where))
    {
        meshsync_options_init(this, sizeof(meshsync_options));
    }
    /** The node's folder. It is used unless `path` is set. */
    std::string folder;
    /**
     * Receives the level, component and message of each log line, on any of the node's threads. If
     * `log` is also set, both are called.
     */
    std::function<void(std::int32_t, std::string_view, std::string_view)> on_log;
    /** Supplies the node's secret, in place of `secret`. */
    secret_source on_secret;

    /** Returns the options for a C function, without `on_log`. They refer to this object. */
    meshsync_options raw() const noexcept
    {
        meshsync_options made = *this;
        made.path = path == nullptr ? folder.c_str() : path;
        if (on_secret) {
            made.secret_user = const_cast<secret_source *>(&on_secret);
            made.secret = [](void *user, std::int32_t purpose, std::uint8_t *bytes,
                             std::size_t *len, meshsync_error *failure) noexcept {
                meshsync_error unused{};
                return (*static_cast<const secret_source *>(user))(
                    purpose == MESHSYNC_SECRET_NEW, bytes, len,
                    failure != nullptr ? failure : &unused);
            };
        }
        return made;
    }
};

/**
 * One replica in a mesh. The destructor closes the node. If the destructor runs in one of the
 * node's callbacks, the node is closed asynchronously.
 */
class node
{
  public:
    static result<node> open(const options &options)
    {
        if (options.path == nullptr && detail::has_null(options.folder)) {
            return detail::null_in_text();
        }
        std::unique_ptr<inside, closing> made(new inside);
        meshsync_options raw = options.raw();
        if (options.on_log) {
            made->log = options.on_log;
            made->c_log = options.log;
            made->c_log_user = options.log_user;
            raw.log = logged;
            raw.log_user = made.get();
        }
        detail::words error;
        if (!error.good(meshsync_node_open(&raw, &made->raw, &error))) {
            return error;
        }
        return node(std::move(made));
    }
    /** Starts networking on a thread that the node owns. */
    result<void> start()
    {
        return detail::done([&](auto *error) { return meshsync_node_start(raw(), error); });
    }
    /** Listens on an address, and returns that address with its actual port. */
    result<std::string> listen(const std::string &address)
    {
        if (detail::has_null(address)) {
            return detail::null_in_text();
        }
        char bound[MESHSYNC_ADDRESS_BYTES_MAX];
        detail::words error;
        if (!error.good(meshsync_node_listen(raw(), address.c_str(), bound, &error))) {
            return error;
        }
        return std::string(bound);
    }
    result<void> add_peer(const std::string &address)
    {
        if (detail::has_null(address)) {
            return detail::null_in_text();
        }
        return detail::done(
            [&](auto *error) { return meshsync_peer_add(raw(), address.c_str(), error); });
    }

    result<space> find(std::string_view name)
    {
        return detail::give<space, meshsync_space *>([&](auto *out, auto *error) {
            return meshsync_space_find(raw(), detail::name(name), out, error);
        });
    }
    result<space> create(std::string_view name)
    {
        return detail::give<space, meshsync_space *>([&](auto *out, auto *error) {
            return meshsync_space_create(raw(), detail::name(name), out, error);
        });
    }
    result<space> find_or_create(std::string_view name)
    {
        result<space> found = find(name);
        if (found.missing()) {
            found = create(name);
        }
        return found.status() == MESHSYNC_E_EXISTS ? find(name) : found;
    }
    /** Joins a space with a ticket. If @p name is empty, the name in the ticket is used. */
    result<space> join(const std::string &ticket, std::string_view name = {})
    {
        const detail::name own(name);
        const char *const given = name.empty() ? nullptr : static_cast<const char *>(own);
        return detail::give<space, meshsync_space *>([&](auto *out, auto *error) {
            return meshsync_space_join(raw(), ticket.c_str(), given, out, error);
        });
    }
    /** Creates a space from a bundle, without a ticket; see meshsync_bundle_adopt(). */
    result<space> adopt_bundle(const std::string &file, std::string_view name,
                               const meshsync_content_options *options = nullptr,
                               meshsync_bundle_info *info = nullptr)
    {
        const detail::name own(name);
        return detail::give<space, meshsync_space *>([&](auto *out, auto *error) {
            const meshsync_status adopted =
                meshsync_bundle_adopt(raw(), file.c_str(), own, options, info, error);
            return adopted == MESHSYNC_OK ? meshsync_space_find(raw(), own, out, error) : adopted;
        });
    }
    result<std::vector<space>> spaces() const
    {
        return detail::all<space>([&](std::uint32_t i) {
            return detail::give<space, meshsync_space *>(
                [&](auto *out, auto *) { return meshsync_space_at(raw(), i, out); });
        });
    }

    result<meshsync_stats> stats() const
    {
        return detail::give_sized<meshsync_stats>(
            [&](auto *out, auto *) { return meshsync_node_stats(raw(), out); });
    }
    result<meshsync_outlook> outlook() const
    {
        return detail::give_sized<meshsync_outlook>(
            [&](auto *out, auto *why) { return meshsync_node_outlook(raw(), out, why); });
    }
    result<std::vector<meshsync_peer_info>> peers() const
    {
        return detail::all<meshsync_peer_info>([&](std::uint32_t i) {
            return detail::give_sized<meshsync_peer_info>(
                [&](auto *out, auto *) { return meshsync_peer_at(raw(), i, out); });
        });
    }
    result<std::vector<meshsync_member_info>> members() const
    {
        return detail::all<meshsync_member_info>([&](std::uint32_t i) {
            return detail::give_sized<meshsync_member_info>(
                [&](auto *out, auto *) { return meshsync_member_at(raw(), i, out); });
        });
    }
    /** Opens a pollable queue of node events, and of the events of the space @p of if given. */
    result<queue> events(const space &of = space(), const feed_options &options = from_now())
    {
        return detail::give<queue, meshsync_queue *>([&](auto *out, auto *error) {
            return meshsync_queue_open(raw(), of.raw(), &options, out, error);
        });
    }
    /**
     * Registers a merge function. Call this before the first read. The function runs on the reading
     * threads.
     */
    result<void> merge(std::string_view name, std::uint32_t version, merge_function function)
    {
        inside_->merges.push_back(std::make_unique<merge_function>(std::move(function)));
        return detail::done([&](auto *error) {
            return meshsync_merge_register(raw(), detail::name(name), version, chosen,
                                           inside_->merges.back().get(), error);
        });
    }

    /** Closes the node without blocking, which is allowed in callbacks. @p done may be empty. */
    void close_async(std::function<void()> done = {})
    {
        inside_->closed = std::move(done);
        closing::later(inside_.release());
    }
    meshsync_node *raw() const noexcept { return inside_ ? inside_->raw : nullptr; }

  private:
    struct inside {
        meshsync_node *raw = nullptr;
        std::function<void(std::int32_t, std::string_view, std::string_view)> log;
        meshsync_log_fn c_log = nullptr;
        void *c_log_user = nullptr;
        std::vector<std::unique_ptr<merge_function>> merges;
        std::function<void()> closed;
    };
    struct closing {
        void operator()(inside *node) const noexcept
        {
            if (meshsync_node_close(node->raw) == MESHSYNC_E_IN_CALLBACK) {
                later(node);
            } else {
                delete node;
            }
        }
        static void later(inside *node) noexcept
        {
            if (meshsync_node_close_async(node->raw, closed, node) != MESHSYNC_OK) {
                delete node; /* The node is already closed or closing. */
            }
        }
        static void closed(void *user) noexcept
        {
            const std::unique_ptr<inside> node(static_cast<inside *>(user));
            if (node->closed) {
                node->closed();
            }
        }
    };
    explicit node(std::unique_ptr<inside, closing> opened) noexcept : inside_(std::move(opened)) {}

    static void logged(void *user, std::int32_t level, const char *component,
                       const char *message) noexcept
    {
        const inside *node = static_cast<const inside *>(user);
        node->log(level, component, message);
        if (node->c_log != nullptr) {
            node->c_log(node->c_log_user, level, component, message);
        }
    }
    static std::int32_t chosen(void *user, const meshsync_sibling *first, std::uint32_t count,
                               meshsync_merge_out *out) noexcept
    {
        merged result(out);
        (*static_cast<const merge_function *>(user))(siblings(first, count), result);
        return result.shown() ? 0 : 1;
    }

    std::unique_ptr<inside, closing> inside_;
};

} // namespace MESHSYNC_CPP
} // namespace meshsync

#endif
