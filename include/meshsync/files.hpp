/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file files.hpp
 * @brief Files of any size and synced folders in C++. content.h and folder.h describe each call.
 *
 * Threads: one thread at a time may use a content or a content_writer. The other classes may be
 * shared.
 */
#ifndef MESHSYNC_FILES_HPP
#define MESHSYNC_FILES_HPP

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include <meshsync/content.h>
#include <meshsync/folder.h>
#include <meshsync/read.hpp>

namespace meshsync
{
inline namespace MESHSYNC_CPP
{

/** A copy of a content reference. It converts to a value, and can be stored with put(). */
class reference
{
  public:
    /** Copies a value that was read. Fails with MESHSYNC_E_TYPE if it is not a reference. */
    static result<reference> from(const value_view &value)
    {
        const auto valid = describe(value);
        return valid ? result<reference>(reference(value.raw().bytes)) : valid.error();
    }
    operator value_view() const noexcept
    {
        meshsync_value value{};
        value.type = MESHSYNC_VALUE_CONTENT;
        value.bytes = detail::bytes(bytes_);
        return value;
    }
    result<meshsync_content_description> describe() const { return describe(*this); }

  private:
    explicit reference(const meshsync_bytes &bytes) : bytes_(detail::view(bytes)) {}
    static result<meshsync_content_description> describe(const value_view &value)
    {
        return detail::give_sized<meshsync_content_description>([&](auto *out, auto *error) {
            return meshsync_content_describe(&value.raw(), out, error);
        });
    }
    std::string bytes_;
};

/** The options of a long call; see meshsync_content_options. */
struct content_options {
    /** Returns false to cancel the call. It must not throw. */
    std::function<bool(const meshsync_content_progress &)> progress;
    std::chrono::milliseconds timeout{0};
    std::chrono::milliseconds stall{0};
    value_view base;
    std::uint64_t flags = 0;
    const char *collection = nullptr;
};

namespace detail
{

/* Holds the C form of content_options, which points into this object. */
class content_call
{
  public:
    explicit content_call(content_options given) : given_(std::move(given))
    {
        raw_.size = sizeof raw_;
        raw_.progress = given_.progress ? report : nullptr;
        raw_.user = &given_;
        raw_.timeout_ms = limit(given_.timeout);
        raw_.stall_ms = limit(given_.stall);
        raw_.base = given_.base.type() == MESHSYNC_VALUE_NIL ? nullptr : &given_.base.raw();
        raw_.flags = given_.flags;
        raw_.collection = given_.collection;
    }
    content_call(const content_call &) = delete;
    content_call &operator=(const content_call &) = delete;
    operator const meshsync_content_options *() const noexcept { return &raw_; }
    /* A deadline that has passed must not turn into "no limit". */
    static std::uint64_t limit(std::chrono::milliseconds time) noexcept
    {
        return time.count() < 0 ? 1 : static_cast<std::uint64_t>(time.count());
    }

  private:
    static std::int32_t report(void *user, const meshsync_content_progress *progress) noexcept
    {
        return static_cast<content_options *>(user)->progress(*progress) ? 0 : 1;
    }
    content_options given_;
    meshsync_content_options raw_{};
};

template <class Call> result<reference> give_reference(Call &&call)
{
    meshsync_reference out{};
    words error;
    return error.good(call(&out, &error)) ? reference::from(out.value) : result<reference>(error);
}

inline std::vector<meshsync_value> raw_values(const std::vector<reference> &references)
{
    std::vector<meshsync_value> values;
    values.reserve(references.size());
    for (const value_view value : references) {
        values.push_back(value.raw());
    }
    return values;
}

} // namespace detail

/** A content that is open for reading. */
class content
{
  public:
    /** Reads bytes, after fetching missing ones. Returns fewer than @p len only at the end. */
    result<std::size_t> read(std::uint64_t offset, void *buffer, std::size_t len)
    {
        return detail::give<std::size_t>([&](auto *out, auto *error) {
            return meshsync_content_read(raw_.get(), offset, buffer, len, out, error);
        });
    }

  private:
    friend class contents;
    std::unique_ptr<detail::content_call> options_;
    std::unique_ptr<meshsync_content, void (*)(meshsync_content *)> raw_{nullptr,
                                                                         meshsync_content_close};
};

/** A content that is being written. Destroying it before finish() discards the bytes. */
class content_writer
{
  public:
    result<void> write(std::string_view data)
    {
        return detail::done([&](auto *error) {
            return meshsync_content_write(raw_.get(), detail::bytes(data), error);
        });
    }
    result<reference> finish()
    {
        return detail::give_reference([&](auto *out, auto *error) {
            return meshsync_content_finish(raw_.release(), out, error);
        });
    }

  private:
    friend class contents;
    std::unique_ptr<detail::content_call> options_;
    std::unique_ptr<meshsync_content_writer, void (*)(meshsync_content_writer *)> raw_{
        nullptr, meshsync_content_discard};
};

/** The contents of a space, from space::contents(). This is a cheap, copyable handle. */
class contents
{
  public:
    explicit contents(meshsync_space *space) noexcept : space_(space) {}

    result<reference> add(const std::string &file, const content_options &options = {})
    {
        if (detail::has_null(file)) {
            return detail::null_in_text();
        }
        return detail::give_reference([&](auto *out, auto *error) {
            return meshsync_content_add(space_, file.c_str(), call(options), out, error);
        });
    }
    result<content_writer> create(const content_options &options = {})
    {
        return detail::give<content_writer>([&](content_writer *out, auto *error) {
            meshsync_content_writer *raw = nullptr;
            out->options_ = std::make_unique<call>(options);
            const meshsync_status created =
                meshsync_content_create(space_, *out->options_, &raw, error);
            out->raw_.reset(raw);
            return created;
        });
    }
    result<void> sync()
    {
        return detail::done([&](auto *error) { return meshsync_content_sync(space_, error); });
    }
    result<content> open(const value_view &value, const content_options &options = {}) const
    {
        return detail::give<content>([&](content *out, auto *error) {
            meshsync_content *raw = nullptr;
            out->options_ = std::make_unique<call>(options);
            const meshsync_status opened =
                meshsync_content_open(space_, &value.raw(), *out->options_, &raw, error);
            out->raw_.reset(raw);
            return opened;
        });
    }
    result<void> save(const value_view &value, const std::string &file,
                      const content_options &options = {}) const
    {
        if (detail::has_null(file)) {
            return detail::null_in_text();
        }
        return detail::done([&](auto *error) {
            return meshsync_content_save(space_, &value.raw(), file.c_str(), call(options), error);
        });
    }
    result<meshsync_content_info> info(const value_view &value,
                                       const content_options &options = {}) const
    {
        return detail::give_sized<meshsync_content_info>([&](auto *out, auto *error) {
            return meshsync_content_get_info(space_, &value.raw(), call(options), out, error);
        });
    }
    result<reference> ready(std::string_view collection, const path &where) const
    {
        const meshsync_path parts = where.raw();
        return detail::give_reference([&](auto *out, auto *error) {
            return meshsync_content_ready(space_, detail::name(collection), &parts, out, error);
        });
    }
    result<void> fetch(const std::vector<reference> &files, const content_options &options = {})
    {
        return detail::done([&](auto *error) {
            return meshsync_content_fetch(space_, detail::raw_values(files).data(), files.size(),
                                          call(options), error);
        });
    }
    result<void> abandon(const std::vector<reference> &files)
    {
        return detail::done([&](auto *error) {
            return meshsync_content_abandon(space_, detail::raw_values(files).data(), files.size(),
                                            error);
        });
    }
    result<void> prefetch(const std::vector<reference> &files)
    {
        return detail::done([&](auto *error) {
            return meshsync_content_prefetch(space_, detail::raw_values(files).data(), files.size(),
                                             error);
        });
    }
    result<void> wait(const meshsync_token &version, std::uint32_t peers = 0,
                      const content_options &options = {}) const
    {
        return detail::done([&](auto *error) {
            return meshsync_content_wait(space_, &version, peers, call(options), error);
        });
    }
    /** Replaces the rules. Their `size` members need not be set. */
    result<void> set_rules(std::vector<meshsync_content_rule> list)
    {
        for (meshsync_content_rule &rule : list) {
            rule.size = sizeof rule;
        }
        return detail::done([&](auto *error) {
            return meshsync_content_set_rules(space_, list.data(), list.size(), error);
        });
    }
    result<std::vector<meshsync_content_rule>> rules() const
    {
        return detail::all<meshsync_content_rule>([&](std::uint32_t i) {
            return detail::give_sized<meshsync_content_rule>([&](auto *out, auto *error) {
                return meshsync_content_rule_at(space_, i, out, error);
            });
        });
    }
    result<void> pin(std::string_view name, const std::vector<reference> &files)
    {
        return detail::done([&](auto *error) {
            return meshsync_content_pin(space_, detail::name(name),
                                        detail::raw_values(files).data(), files.size(), error);
        });
    }
    result<void> unpin(std::string_view name)
    {
        return detail::done(
            [&](auto *error) { return meshsync_content_unpin(space_, detail::name(name), error); });
    }
    result<meshsync_content_report> verify(const content_options &options = {})
    {
        return detail::give_sized<meshsync_content_report>([&](auto *out, auto *error) {
            return meshsync_content_verify(space_, call(options), out, error);
        });
    }
    result<meshsync_content_report> clean(const content_options &options = {})
    {
        return detail::give_sized<meshsync_content_report>([&](auto *out, auto *error) {
            return meshsync_content_clean(space_, call(options), out, error);
        });
    }
    result<meshsync_content_status> status() const
    {
        return detail::give_sized<meshsync_content_status>([&](auto *out, auto *error) {
            return meshsync_content_get_status(space_, out, error);
        });
    }

  private:
    using call = detail::content_call;
    meshsync_space *space_;
};

/** The synced folder of a collection, from space::folder(). An empty pattern selects all paths. */
class folder
{
  public:
    folder(meshsync_space *space, std::string_view collection) noexcept
        : space_(space), collection_(collection)
    {
    }

    /** Starts syncing a directory. The `size` member of @p options need not be set. */
    result<void> add(const std::string &directory, meshsync_folder_options options = {})
    {
        if (detail::has_null(directory)) {
            return detail::null_in_text();
        }
        options.size = sizeof options;
        return detail::done([&](auto *error) {
            return meshsync_folder_add(space_, collection_, directory.c_str(), &options, error);
        });
    }
    result<void> remove()
    {
        return detail::done(
            [&](auto *error) { return meshsync_folder_remove(space_, collection_, error); });
    }
    result<void> sync(std::chrono::milliseconds timeout)
    {
        return detail::done([&](auto *error) {
            return meshsync_folder_sync(space_, collection_, detail::content_call::limit(timeout),
                                        error);
        });
    }
    result<meshsync_folder_info> info() const
    {
        return detail::give_sized<meshsync_folder_info>([&](auto *out, auto *error) {
            return meshsync_folder_get_info(space_, collection_, out, error);
        });
    }
    /** Calls @p visit, which must not throw, for each path of the given kinds. */
    result<void> list(std::uint32_t kinds,
                      std::function<void(const meshsync_folder_item &)> visit) const
    {
        const auto each = [](void *user, const meshsync_folder_item *found) noexcept {
            (*static_cast<decltype(visit) *>(user))(*found);
            return std::int32_t{0};
        };
        return detail::done([&](auto *error) {
            return meshsync_folder_list(space_, collection_, kinds, each, &visit, error);
        });
    }
    /* The next four functions return the number of files. */
    result<std::uint64_t> get(const std::string &pattern = {})
    {
        return apply(meshsync_folder_get, pattern);
    }
    result<std::uint64_t> release(const std::string &pattern = {})
    {
        return apply(meshsync_folder_release, pattern);
    }
    result<std::uint64_t> restore(const std::string &pattern = {})
    {
        return apply(meshsync_folder_restore, pattern);
    }
    result<std::uint64_t> approve(const std::string &pattern = {})
    {
        return apply(meshsync_folder_approve, pattern);
    }
    result<std::uint64_t> publish(const std::string &pattern = {})
    {
        return apply(meshsync_folder_publish, pattern);
    }

  private:
    result<std::uint64_t> apply(decltype(meshsync_folder_get) *action, const std::string &pattern)
    {
        if (detail::has_null(pattern)) {
            return detail::null_in_text();
        }
        return detail::give<std::uint64_t>([&](auto *out, auto *error) {
            return action(space_, collection_, pattern.empty() ? nullptr : pattern.c_str(), out,
                          error);
        });
    }
    meshsync_space *space_;
    detail::name collection_;
};

} // namespace MESHSYNC_CPP
} // namespace meshsync

#endif
