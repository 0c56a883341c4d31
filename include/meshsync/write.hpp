/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file write.hpp
 * @brief The C++ wrapper for transactions. See write.h for details.
 *
 * Threads: only one thread at a time may use a transaction.
 */
#ifndef MESHSYNC_WRITE_HPP
#define MESHSYNC_WRITE_HPP

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>

#include <meshsync/read.hpp>

namespace meshsync
{
inline namespace MESHSYNC_CPP
{

using milliseconds = std::chrono::milliseconds;

namespace detail
{
inline std::uint64_t count(milliseconds time) noexcept
{
    return time.count() > 0 ? static_cast<std::uint64_t>(time.count()) : 0;
}
/** 30 seconds without progress. */
inline constexpr milliseconds default_timeout(MESHSYNC_WHILE_MOVING + 30000);
} // namespace detail

/** Makes a write succeed only if the path holds no data. */
inline meshsync_condition if_absent() noexcept
{
    return {{}, MESHSYNC_IF_ABSENT, 0};
}
/** Makes a write succeed only if the path is unchanged since the read that returned @p context. */
inline meshsync_condition if_context(std::string_view context) noexcept
{
    return {detail::bytes(context), MESHSYNC_IF_CONTEXT, 0};
}
/**
 * Makes a write supersede only the values that an earlier read saw. @p context comes from that
 * read.
 */
inline meshsync_condition with_context(std::string_view context) noexcept
{
    return {detail::bytes(context), MESHSYNC_WITH_CONTEXT, 0};
}

/**
 * A set of writes that are committed atomically. The transaction remembers the first write that
 * fails. commit() then writes nothing and returns that error. Destroying a transaction without
 * committing it discards its writes.
 */
class transaction
{
  public:
    explicit transaction(meshsync_txn *raw) noexcept : raw_(raw) {}

    transaction &put(std::string_view collection, const path &where, const value_view &value,
                     const meshsync_condition &only = {})
    {
        if (value.too_large()) {
            (void)refuse(MESHSYNC_E_LIMIT, "a number over INT64_MAX cannot be written");
        }
        return write(collection, where, [&](auto *name, auto *at, auto *error) {
            return meshsync_txn_put(raw(), name, at, &value.raw(), &only, error);
        });
    }
    /**
     * Deletes a path and its descendants, like meshsync_txn_delete().
     *
     * Warning: this is an ordinary delete, named after the erase() of standard containers. The old
     * values remain in the history. In C and Python, "erase" destroys values irreversibly. To do
     * that from C++, call meshsync_erase().
     */
    transaction &erase(std::string_view collection, const path &where,
                       const meshsync_condition &only = {})
    {
        return write(collection, where, [&](auto *name, auto *at, auto *error) {
            return meshsync_txn_delete(raw(), name, at, &only, error);
        });
    }
    /** Adds @p delta to a counter. */
    transaction &add(std::string_view collection, const path &where, std::int64_t delta = 1)
    {
        return write(collection, where, [&](auto *name, auto *at, auto *error) {
            return meshsync_txn_add(raw(), name, at, delta, error);
        });
    }
    transaction &set_add(std::string_view collection, std::string_view key,
                         std::string_view element)
    {
        return write(collection, key, [&](auto *name, auto *at, auto *error) {
            return meshsync_txn_set_add(raw(), name, at->parts[0], detail::bytes(element), error);
        });
    }
    transaction &set_remove(std::string_view collection, std::string_view key,
                            std::string_view element)
    {
        return write(collection, key, [&](auto *name, auto *at, auto *error) {
            return meshsync_txn_set_remove(raw(), name, at->parts[0], detail::bytes(element),
                                           error);
        });
    }
    /** Creates an empty map or set. */
    transaction &touch(std::string_view collection, const path &where)
    {
        return write(collection, where, [&](auto *name, auto *at, auto *error) {
            return meshsync_txn_touch(raw(), name, at, error);
        });
    }

    /** Attaches a lineage, which records why the commit was made and from which inputs. */
    transaction &explain(const meshsync_lineage &lineage)
    {
        if (error_.status == MESHSYNC_OK) {
            (void)error_.good(meshsync_txn_explain(raw(), &lineage, &error_));
        }
        return *this;
    }

    /**
     * Sets the time to live of the values that are put from now on; see meshsync_txn_set_ttl().
     * Zero selects the collection's policy. A negative time makes the commit fail with
     * MESHSYNC_E_INVALID.
     */
    transaction &ttl(milliseconds time) noexcept
    {
        if (time.count() < 0) {
            return refuse(MESHSYNC_E_INVALID, "the time to live is negative: pass a positive one");
        }
        if (error_.status == MESHSYNC_OK) {
            (void)error_.good(meshsync_txn_set_ttl(raw(), detail::count(time), &error_));
        }
        return *this;
    }

    /** Overrides the delete guards for this transaction. */
    transaction &mass() noexcept
    {
        mass_ = 1;
        return *this;
    }

    /** Returns a snapshot that includes the transaction's uncommitted writes. */
    result<snapshot> pin()
    {
        meshsync_snapshot *made = nullptr;
        detail::words error;
        if (!error.good(meshsync_txn_snapshot(raw(), &made, &error))) {
            return error;
        }
        return snapshot(made, raw());
    }

    /**
     * Commits the transaction and returns the version that it created. @p ack is
     * MESHSYNC_ACK_DURABLE, MESHSYNC_ACK_QUEUED, or a number of peers. If waiting for peers fails
     * with MESHSYNC_E_TIMEOUT, the commit is still durable on this node, and version() returns its
     * version.
     */
    result<meshsync_token> commit(std::int32_t ack = MESHSYNC_ACK_DURABLE,
                                  milliseconds timeout = detail::default_timeout)
    {
        const meshsync_commit_options options = how(ack, timeout);
        if (error_.status == MESHSYNC_OK &&
            error_.good(meshsync_txn_commit(raw_.release(), &options, &version_, &error_))) {
            return version_;
        }
        raw_.reset();
        return error_;
    }
    /** Starts the commit. @p done receives the result on a library thread and must not block. */
    result<void> commit_async(std::function<void(const result<meshsync_token> &)> done,
                              std::int32_t ack = MESHSYNC_ACK_DURABLE,
                              milliseconds timeout = detail::default_timeout)
    {
        using function = decltype(done);
        const meshsync_commit_options options = how(ack, timeout);
        if (error_.status == MESHSYNC_OK) {
            auto kept = std::make_unique<function>(std::move(done));
            if (error_.good(meshsync_txn_commit_async(raw_.release(), &options, &committed,
                                                      kept.get(), &error_))) {
                (void)kept.release();
                return {};
            }
        }
        raw_.reset();
        return error_;
    }
    /** Starts the commit. The result arrives in @p queue, with @p number in event->lsn. */
    result<void> commit_queued(meshsync_queue *queue, std::uint64_t number,
                               std::int32_t ack = MESHSYNC_ACK_DURABLE,
                               milliseconds timeout = detail::default_timeout)
    {
        const meshsync_commit_options options = how(ack, timeout);
        if (error_.status == MESHSYNC_OK &&
            error_.good(
                meshsync_txn_commit_queued(raw_.release(), &options, queue, number, &error_))) {
            return {};
        }
        raw_.reset();
        return error_;
    }
    /** Returns the version that commit() created. */
    const meshsync_token &version() const noexcept { return version_; }
    meshsync_txn *raw() const noexcept { return raw_.get(); }

  private:
    friend class table;
    transaction &refuse(meshsync_status status, std::string_view why) noexcept
    {
        if (error_.status == MESHSYNC_OK) {
            error_ = detail::words(status, why);
        }
        return *this;
    }
    template <class Call>
    transaction &write(std::string_view collection, const path &where, Call &&call)
    {
        if (error_.status == MESHSYNC_OK) {
            const detail::name name(collection);
            const meshsync_path at = where.raw();
            (void)error_.good(call(static_cast<const char *>(name), &at, &error_));
        }
        return *this;
    }
    meshsync_commit_options how(std::int32_t ack, milliseconds timeout) const noexcept
    {
        /* 0 would select the default of 30 seconds, so a deadline that has passed gets 1 ms. */
        const std::uint64_t wait_ms = timeout.count() < 0 ? 1 : detail::count(timeout);
        return {sizeof(meshsync_commit_options), wait_ms, ack, 0, mass_};
    }
    static void committed(void *user, meshsync_status status, const meshsync_token *version,
                          const meshsync_error *error) noexcept
    {
        using function = std::function<void(const result<meshsync_token> &)>;
        const std::unique_ptr<function> done(static_cast<function *>(user));
        if (status == MESHSYNC_OK) {
            (*done)(*version);
        } else {
            (*done)(*error);
        }
    }

    detail::owned<meshsync_txn> raw_;
    detail::words error_;
    meshsync_token version_{};
    std::uint64_t mass_ = 0;
};

} // namespace MESHSYNC_CPP
} // namespace meshsync

#endif
