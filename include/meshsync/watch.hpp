/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file watch.hpp
 * @brief Events in C++: in loops, one by one, or as calls of a function. watch.h says more.
 *
 * Threads: one at a time may use a feed or queue. Watchers call on the network thread.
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

/** An event of a space or node, lent until the next one: event->type, event->device and so on. */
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
    /** The key, or with an index a field below it. */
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

/** Where events begin and which are shown: meshsync_feed_options, all from the beginning. */
struct feed_options : meshsync_feed_options {
    feed_options() noexcept : meshsync_feed_options{} { size = sizeof(meshsync_feed_options); }
};
/** Only what happens from now on. */
inline feed_options from_now() noexcept
{
    feed_options options;
    options.from_now = 1;
    return options;
}
/** What came after an event or snapshot, also one of before a restart. */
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

/** The events of one loop. */
template <class Handle> class event_range : public detail::range_end
{
  public:
    event_range(Handle *source, milliseconds wait) noexcept : source_(source), wait_(wait) {}
    detail::iterator<event_range> begin() { return detail::iterator<event_range>(this); }
    detail::iterator<event_range> end() noexcept { return {}; }
    /* For the iterator. */
    bool step()
    {
        current_ = event(&event_); /* Which is elsewhere when the range was moved. */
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

/** Events to take one by one: a feed of a space, or a queue of a node with a descriptor. */
template <class Handle> class event_source
{
  public:
    explicit event_source(Handle *raw) noexcept : raw_(raw) {}
    /** A loop over the events; it ends when none came for the time given. */
    event_range<Handle> within(milliseconds wait = milliseconds(0)) { return {raw(), wait}; }
    Handle *raw() const noexcept { return raw_.get(); }

  private:
    detail::owned<Handle> raw_;
};
using feed = event_source<meshsync_feed>;

/** Events of a node, and of what was asked of it: transaction::commit_queued(). */
class queue : public event_source<meshsync_queue>
{
  public:
    using event_source::event_source;
    /** To poll for reading, never to read. */
    int fd() const noexcept { return meshsync_queue_fd(raw()); }
    /** From any thread: a loop over the events gets MESHSYNC_EVENT_WOKEN. */
    void wake() noexcept { (void)meshsync_queue_wake(raw()); }
};

/** Calls a function for each event, until it is destroyed or its node closes. */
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
        (void)kept.release(); /* The last event frees it. */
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
    /** The function is not running when this returns, and is not called again. */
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
        std::recursive_mutex mutex; /* A function may destroy its own watch. */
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
