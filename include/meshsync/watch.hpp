/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file watch.hpp
 * @brief C++ wrappers for feeds, queues and watches. See watch.h and queue.h for details.
 *
 * Threads: only one thread at a time may use a feed or queue. Watch callbacks run on the network
 * thread.
 */
#ifndef MESHSYNC_WATCH_HPP
#define MESHSYNC_WATCH_HPP

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>

#include <meshsync/write.hpp>

namespace meshsync
{
inline namespace MESHSYNC_CPP
{

/**
 * An event of a space or node, valid until the next event is read. The arrow operator gives access
 * to the members of meshsync_event, as in event->type.
 */
class event
{
  public:
    explicit event(const meshsync_event *raw = nullptr) noexcept : raw_(raw) {}
    const meshsync_event *operator->() const noexcept { return raw_; }
    value_view value() const noexcept { return raw_->value; }
    std::string_view collection() const noexcept
    {
        return raw_->collection == nullptr ? std::string_view() : raw_->collection;
    }
    /** Returns one part of the event's path. Part 0 is the key, and the others are fields. */
    std::string key(std::uint32_t index = 0) const
    {
        std::uint8_t part[MESHSYNC_PATH_BYTES_MAX];
        std::size_t len = 0;
        return meshsync_entry_part(raw_->key, index, part, &len) == MESHSYNC_OK
                   ? std::string(reinterpret_cast<const char *>(part), len)
                   : std::string();
    }

  private:
    const meshsync_event *raw_;
};

/** A meshsync_feed_options with its size set. The defaults start at the beginning of the feed. */
struct feed_options : meshsync_feed_options {
    feed_options() noexcept : meshsync_feed_options{} { size = sizeof(meshsync_feed_options); }
};
/** Selects only new events. */
inline feed_options from_now() noexcept
{
    feed_options options;
    options.from_now = 1;
    return options;
}
/** Selects the events after a cursor from an event or a snapshot. Cursors survive restarts. */
inline feed_options after(const meshsync_cursor &cursor) noexcept
{
    feed_options options;
    options.from = cursor;
    return options;
}

namespace detail
{
inline meshsync_status next(meshsync_feed *feed, std::uint64_t wait_ms, meshsync_event *event,
                            meshsync_error *error)
{
    return meshsync_feed_next(feed, wait_ms, event, error);
}
inline meshsync_status next(meshsync_queue *queue, std::uint64_t wait_ms, meshsync_event *event,
                            meshsync_error *error)
{
    return meshsync_queue_next(queue, wait_ms, event, error);
}
} // namespace detail

/** A single-pass range over events. */
template <class Handle> class event_range : public detail::range_end
{
  public:
    event_range(Handle *source, milliseconds wait) noexcept : source_(source), wait_(wait) {}
    detail::iterator<event_range> begin() { return detail::iterator<event_range>(this); }
    detail::iterator<event_range> end() noexcept { return {}; }
    /* Advances to the next event. Used by the iterator. */
    bool step()
    {
        current_ = event(&event_); /* The address changes if the range is moved. */
        return went_on(detail::next(source_, detail::count(wait_), &event_, &error_),
                       MESHSYNC_E_TIMEOUT);
    }
    const event &current() const noexcept { return current_; }

  private:
    Handle *source_;
    milliseconds wait_;
    meshsync_event event_{};
    event current_;
};

/** The common part of a feed and a queue, which are both sources of events. */
template <class Handle> class event_source
{
  public:
    explicit event_source(Handle *raw) noexcept : raw_(raw) {}
    /** Returns a range over the events. The range ends when no event arrives within @p wait. */
    event_range<Handle> within(milliseconds wait = milliseconds(0)) { return {raw(), wait}; }
    Handle *raw() const noexcept { return raw_.get(); }

  private:
    detail::owned<Handle> raw_;
};
using feed = event_source<meshsync_feed>;

/** A queue of node events, space events, and the results of transaction::commit_queued(). */
class queue : public event_source<meshsync_queue>
{
  public:
    using event_source::event_source;
    /** Returns a file descriptor to poll for readability. Do not read from it. */
    int fd() const noexcept { return meshsync_queue_fd(raw()); }
    /** Delivers MESHSYNC_EVENT_WOKEN to the queue's reader. Any thread may call this. */
    void wake() noexcept { (void)meshsync_queue_wake(raw()); }
};

/** Calls a function for each event, until the watcher is destroyed or its node is closed. */
class watcher
{
  public:
    using function = std::function<void(const event &)>;

    static result<watcher> start(meshsync_space *space, function call, const feed_options &options)
    {
        watcher made;
        made.shared_ = std::make_shared<shared>();
        made.shared_->call = std::move(call);
        auto kept = std::make_unique<std::shared_ptr<shared>>(made.shared_);
        detail::words error;
        if (!error.good(
                meshsync_watch_start(space, &options, &told, kept.get(), &made.raw_, &error))) {
            return error;
        }
        (void)kept.release(); /* The MESHSYNC_EVENT_END callback frees it. */
        return made;
    }
    watcher(watcher &&other) noexcept
        : shared_(std::move(other.shared_)), raw_(std::exchange(other.raw_, nullptr))
    {
    }
    watcher &operator=(watcher &&other) noexcept
    {
        std::swap(shared_, other.shared_);
        std::swap(raw_, other.raw_);
        return *this;
    }
    /**
     * Stops the watch. If the callback is running on another thread, waits for it to return. The
     * callback is never called afterwards.
     */
    ~watcher()
    {
        if (shared_ != nullptr) {
            const std::lock_guard<std::recursive_mutex> lock(shared_->mutex);
            shared_->stopped = true;
        }
        meshsync_watch_stop(raw_);
    }

  private:
    struct shared {
        std::recursive_mutex mutex; /* Recursive, because the callback may destroy its own
                                       watcher. */
        function call;
        bool stopped = false;
    };
    watcher() noexcept = default;
    static void told(void *user, meshsync_node *, const meshsync_event *event) noexcept
    {
        auto *kept = static_cast<std::shared_ptr<shared> *>(user);
        {
            const std::lock_guard<std::recursive_mutex> lock((*kept)->mutex);
            if (!(*kept)->stopped) {
                (*kept)->call(meshsync::event(event));
            }
        }
        if (event->type == MESHSYNC_EVENT_END) {
            delete kept;
        }
    }
    std::shared_ptr<shared> shared_;
    meshsync_watch *raw_ = nullptr;
};

} // namespace MESHSYNC_CPP
} // namespace meshsync

#endif
