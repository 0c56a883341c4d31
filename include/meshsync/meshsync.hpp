/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file meshsync.hpp
 * @brief The library for C++17: handles that close themselves, results, scans and events in loops.
 *
 * Each class is a thin layer over the C functions that its members are named after; the C headers
 * say what they do. raw() gives the handle for functions that have no member here. With exceptions,
 * value() and loops throw meshsync::failure when something has failed. Without, test results, and
 * ask a range for its status() after a loop.
 *
 * Threads: as in the C headers. Functions that are given to the library are called on its threads.
 * An exception that leaves them ends the program, unless guarded() hands it on.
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
#include <meshsync/read.hpp>
#include <meshsync/value.hpp>
#include <meshsync/watch.hpp>
#include <meshsync/write.hpp>

namespace meshsync
{
inline namespace MESHSYNC_CPP
{

namespace detail
{
/* The library would see only the part of such a text before the null character. */
inline bool has_null(std::string_view text) noexcept
{
    return text.find('\0') != std::string_view::npos;
}
inline words null_in_text() noexcept
{
    return {MESHSYNC_E_INVALID, "a folder, address or version contains a null character"};
}
} // namespace detail

#ifdef __cpp_exceptions
/** A function for the library that gives exceptions to @p handler, as std::exception_ptr. */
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

/** A shared dataset. Small, to be copied; it belongs to its node. */
class space
{
  public:
    explicit space(meshsync_space *raw = nullptr) noexcept : raw_(raw) {}

    /** Makes a collection if it is missing. */
    result<void> ensure(std::string_view collection,
                        meshsync_collection_type type = MESHSYNC_REGISTER,
                        meshsync_view view = MESHSYNC_VIEW_LWW)
    {
        return detail::done([&](auto *error) {
            return meshsync_collection_ensure(raw_, detail::name(collection), type, view, nullptr,
                                              0, error);
        });
    }
    /** The same with values that a function of node::merge() chooses. */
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

    result<transaction> begin()
    {
        return detail::give<transaction, meshsync_txn *>(
            [&](auto *out, auto *error) { return meshsync_txn_begin(raw_, out, error); });
    }
    /* One write each, in a transaction of its own. */
    result<meshsync_token> put(std::string_view collection, const path &where,
                               const value_view &value, const meshsync_condition &only = {})
    {
        return once([&](transaction &txn) { txn.put(collection, where, value, only); });
    }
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

    /** A copy of the value that is at a path now, as a number or std::string. */
    template <class T> result<T> get(std::string_view collection, const path &where) const
    {
        static_assert(!std::is_same_v<T, std::string_view>, "nothing would own the text");
        result<snapshot> now = pin();
        if (!now) {
            return now.error();
        }
        const result<entry> found = now->get(collection, where);
        return found ? found->template as<T>() : result<T>(found.error());
    }
    /** A snapshot of what is here now. */
    result<snapshot> pin() const
    {
        return detail::give<snapshot, meshsync_snapshot *>(
            [&](auto *out, auto *error) { return meshsync_snapshot_open(raw_, out, error); });
    }
    /** A snapshot of what was here at an earlier version: the text of a token, or a time. */
    result<snapshot> pin_at(const std::string &version) const
    {
        if (detail::has_null(version)) {
            return detail::null_in_text();
        }
        return detail::give<snapshot, meshsync_snapshot *>([&](auto *out, auto *error) {
            return meshsync_snapshot_open_at(raw_, version.c_str(), out, error);
        });
    }
    /** Calls @p tell with each change that touched a path, the newest first, while it is true. */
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
    /** Calls @p tell with each difference between two versions, in order, while it is true. A
     * version is the text of a token, or a time; "" is now. */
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
    /** Takes changes back; see undo.h. The sizes are set here. */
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
    /** Waits until this node, and so many peers, hold a version durably. */
    result<void> wait(const meshsync_token &version, milliseconds timeout,
                      std::uint32_t peers = 0) const
    {
        return detail::done([&](auto *error) {
            return meshsync_wait(raw_, &version, peers, detail::count(timeout), error);
        });
    }
    /** The same for this node and one peer. With a timeout of 0 it answers at once. */
    result<void> wait_peer(const meshsync_token &version, const std::uint8_t *peer,
                           milliseconds timeout) const
    {
        return detail::done([&](auto *error) {
            return meshsync_wait_peer(raw_, &version, peer, detail::count(timeout), error);
        });
    }
    /** Waits until so many peers have shown the same content, at this version or a later one. */
    result<void> wait_agreed(const meshsync_token &version, milliseconds timeout,
                             std::uint32_t peers) const
    {
        return detail::done([&](auto *error) {
            return meshsync_wait_agreed(raw_, &version, peers, detail::count(timeout), error);
        });
    }
    /** Waits until a space that was joined has its first data. */
    result<void> wait_synced(milliseconds timeout) const
    {
        return detail::done([&](auto *error) {
            return meshsync_space_wait_synced(raw_, detail::count(timeout), error);
        });
    }
    /** A ticket with which others join; keep it secret. */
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

    /** A feed of what happens here, to be read when it suits. */
    result<feed> follow(const feed_options &options = {}) const
    {
        return detail::give<feed, meshsync_feed *>(
            [&](auto *out, auto *error) { return meshsync_feed_open(raw_, &options, out, error); });
    }
    /** Calls @p function for what happens here, on the network thread. */
    result<watcher> watch(watcher::function function, const feed_options &options = from_now())
    {
        return watcher::start(raw_, std::move(function), options);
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

/** The concurrent values that a merge function is given; the last writer's is the last. */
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

/** What a merge function shows. Without any show() that is the last writer's value. */
class merged
{
  public:
    explicit merged(meshsync_merge_out *out) noexcept : out_(out) {}
    void show(const meshsync_sibling &chosen) noexcept { take(chosen.value); }
    /** Copies a new value. False: it has over 4096 bytes more than all siblings together. */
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

/** Options of a node: all members of meshsync_options, and functions of C++ beside those of C. */
struct options : meshsync_options {
    template <class T, class = std::enable_if_t<detail::is_text<T>>>
    options(const T &where) : folder(std::string_view(where))
    {
        meshsync_options_init(this, sizeof(meshsync_options));
    }
    /** Of the node; counts unless `path` is set. */
    std::string folder;
    /** Called by any thread of the node with level, component and message, as well as `log`. */
    std::function<void(std::int32_t, std::string_view, std::string_view)> on_log;
};

/** One replica of a mesh. Its destructor closes it; in a callback of the node, soon after. */
class node
{
  public:
    static result<node> open(const options &options)
    {
        if (options.path == nullptr && detail::has_null(options.folder)) {
            return detail::null_in_text();
        }
        std::unique_ptr<inside, closing> made(new inside);
        meshsync_options raw = options;
        raw.path = raw.path == nullptr ? options.folder.c_str() : raw.path;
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
    /** Begins to talk to peers, on a thread of the node. */
    result<void> start()
    {
        return detail::done([&](auto *error) { return meshsync_node_start(raw(), error); });
    }
    /** Gives the address with its real port. */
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
    /** Joins with a ticket, under a name of its own or that of the ticket. */
    result<space> join(const std::string &ticket, std::string_view name = {})
    {
        const detail::name own(name);
        const char *const given = name.empty() ? nullptr : static_cast<const char *>(own);
        return detail::give<space, meshsync_space *>([&](auto *out, auto *error) {
            return meshsync_space_join(raw(), ticket.c_str(), given, out, error);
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
    /** A queue with a descriptor: events of the node, and of one space if it is given. */
    result<queue> events(const space &of = space(), const feed_options &options = from_now())
    {
        return detail::give<queue, meshsync_queue *>([&](auto *out, auto *error) {
            return meshsync_queue_open(raw(), of.raw(), &options, out, error);
        });
    }
    /** Registers a merge function, before the first read. Reading threads call it. */
    result<void> merge(std::string_view name, std::uint32_t version, merge_function function)
    {
        inside_->merges.push_back(std::make_unique<merge_function>(std::move(function)));
        return detail::done([&](auto *error) {
            return meshsync_merge_register(raw(), detail::name(name), version, chosen,
                                           inside_->merges.back().get(), error);
        });
    }

    /** Closes the node without waiting, also in its callbacks. @p done may be empty. */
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
                delete node; /* Closed already. */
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
