/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file value.hpp
 * @brief The basic types of the C++ interface: results, values and paths.
 *
 * Threads: the functions in this header are stateless.
 */
#ifndef MESHSYNC_VALUE_HPP
#define MESHSYNC_VALUE_HPP

#include <algorithm>
#include <cstdint>
#include <exception>
#include <initializer_list>
#include <limits>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>

#include <meshsync/meshsync.h>

/* The name of the inline namespace depends on whether exceptions are enabled. A program can
 * therefore mix both kinds of translation units, and the linker will not confuse their inline
 * functions. */
#ifdef __cpp_exceptions
#define MESHSYNC_CPP throwing
#else
#define MESHSYNC_CPP quiet
#endif

namespace meshsync
{
inline namespace MESHSYNC_CPP
{

namespace detail
{

/* An error struct with an initialized status, to be filled in by a failing call. */
struct words : meshsync_error {
    words() noexcept { status = MESHSYNC_OK; }
    words(meshsync_status failed, std::string_view why) noexcept : meshsync_error{}
    {
        status = failed;
        (void)why.copy(message, sizeof message - 1);
    }
    /* Returns true on success. Supplies a generic message for calls that fail without one. */
    bool good(meshsync_status returned) noexcept
    {
        if (returned != MESHSYNC_OK && status != returned) {
            *this = words(returned, meshsync_strerror(returned));
        }
        return returned == MESHSYNC_OK;
    }
};

inline meshsync_bytes bytes(std::string_view text) noexcept
{
    return {reinterpret_cast<const std::uint8_t *>(text.data()), text.size()};
}

inline std::string_view view(const meshsync_bytes &bytes) noexcept
{
    return bytes.len == 0 ? std::string_view()
                          : std::string_view(reinterpret_cast<const char *>(bytes.data), bytes.len);
}

/* Detects an embedded null character, at which the C library would truncate the string. */
inline bool has_null(std::string_view text) noexcept
{
    return text.find('\0') != std::string_view::npos;
}
inline words null_in_text() noexcept
{
    return {MESHSYNC_E_INVALID, "a path, address or version contains a null character"};
}

/* A zero-terminated copy of a name. If the name is too long or contains a zero byte, the copy is
 * made invalid too. The library then rejects it instead of seeing a truncated name. */
class name
{
  public:
    explicit name(std::string_view from) noexcept
    {
        text_[from.copy(text_, sizeof text_ - 1)] = '\0';
        if (from.find('\0') != std::string_view::npos) {
            text_[0] = '\xff';
        }
    }
    operator const char *() const noexcept { return text_; }

  private:
    char text_[MESHSYNC_NAME_BYTES_MAX + 2];
};

template <class T>
inline constexpr bool is_text = std::is_convertible_v<const T &, std::string_view>;
/* Character types are excluded, so that put(…, 'a') does not compile. */
template <class T>
inline constexpr bool is_number =
    std::is_arithmetic_v<T> && !std::is_same_v<T, char> && !std::is_same_v<T, wchar_t> &&
    !std::is_same_v<T, char16_t> && !std::is_same_v<T, char32_t>;

} // namespace detail

#ifdef __cpp_exceptions
/**
 * The exception that result::value() throws for a failed call, and that a range throws on an error.
 */
class failure : public std::exception
{
  public:
    explicit failure(const meshsync_error &error) noexcept : error_(error) {}
    const char *what() const noexcept override { return error_.message; }
    meshsync_status status() const noexcept { return error_.status; }
    meshsync_reason reason() const noexcept
    {
        return static_cast<meshsync_reason>(meshsync_error_reason(&error_));
    }
    const meshsync_error &error() const noexcept { return error_; }

  private:
    meshsync_error error_;
};
#endif

/**
 * The value that a call returned, or its error. Test the result and then use * and ->, as with
 * std::optional. Alternatively call value(), which throws on an error and exists only if exceptions
 * are enabled.
 */
template <class T> class [[nodiscard]] result
{
  public:
    result(T given) : state_(std::in_place_index<0>, std::move(given)) {}
    result(const meshsync_error &error) : state_(std::in_place_index<1>, error) {}

    explicit operator bool() const noexcept { return state_.index() == 0; }
    T &operator*() &noexcept { return *std::get_if<0>(&state_); }
    const T &operator*() const &noexcept { return *std::get_if<0>(&state_); }
    T operator*() && { return std::move(*std::get_if<0>(&state_)); }
    T *operator->() noexcept { return std::get_if<0>(&state_); }
    const T *operator->() const noexcept { return std::get_if<0>(&state_); }

    T value_or(T other) && { return *this ? std::move(**this) : std::move(other); }
#ifdef __cpp_exceptions
    T &value() &
    {
        return check(), **this;
    }
    const T &value() const &
    {
        return check(), **this;
    }
    T value() &&
    {
        return check(), std::move(**this);
    }
#endif

    /** Returns MESHSYNC_OK, or the status of the failure. */
    meshsync_status status() const noexcept
    {
        return *this ? MESHSYNC_OK : error().status;
    }
    /** Returns the reason of the failure, or MESHSYNC_REASON_NONE. */
    meshsync_reason reason() const noexcept
    {
        return static_cast<meshsync_reason>(meshsync_error_reason(*this ? nullptr : &error()));
    }
    /** Returns true for MESHSYNC_E_NOT_FOUND. No other error implies that the data is absent. */
    bool missing() const noexcept
    {
        return status() == MESHSYNC_E_NOT_FOUND;
    }
    /** Returns the error. Call this only if the call failed. */
    const meshsync_error &error() const noexcept
    {
        return *std::get_if<1>(&state_);
    }

  private:
#ifdef __cpp_exceptions
    void check() const
    {
        if (!*this) {
            throw failure(error());
        }
    }
#endif
    std::variant<T, meshsync_error> state_;
};

/** The result of a call that returns no value. */
template <> class [[nodiscard]] result<void> : public result<std::monostate>
{
  public:
    result() : result<std::monostate>(std::monostate()) {}
    result(const meshsync_error &error) : result<std::monostate>(error) {}
};

namespace detail
{

/* Calls a C function that writes a Raw, and converts that output to a T. */
template <class T, class Raw = T, class Call> result<T> give(Call &&call)
{
    Raw out{};
    words error;
    if (!error.good(call(&out, &error))) {
        return error;
    }
    return T(std::move(out));
}

/* Like give(), for sized structs. */
template <class T, class Call> result<T> give_sized(Call &&call)
{
    return give<T>([&](T *out, meshsync_error *error) {
        out->size = sizeof *out;
        return call(out, error);
    });
}

template <class Call> result<void> done(Call &&call)
{
    words error;
    return error.good(call(&error)) ? result<void>() : result<void>(error);
}

} // namespace detail

/**
 * A value to write, or a value that was read. Like std::string_view, it does not own its bytes.
 * Numbers, bool, nullptr and strings convert implicitly. For other types, use bytes(), json() or
 * msgpack().
 */
class value_view
{
  public:
    value_view(std::nullptr_t = nullptr) noexcept : raw_{} {}
    value_view(const meshsync_value &raw) noexcept : raw_(raw) {}
    template <class T, class = std::enable_if_t<detail::is_number<T> || detail::is_text<T>>>
    value_view(const T &from) noexcept : raw_{}
    {
        if constexpr (std::is_same_v<T, bool>) {
            raw_.type = MESHSYNC_VALUE_BOOL;
            raw_.integer = from ? 1 : 0;
        } else if constexpr (std::is_floating_point_v<T>) {
            raw_.type = MESHSYNC_VALUE_FLOAT;
            raw_.real = static_cast<double>(from);
        } else if constexpr (std::is_integral_v<T>) {
            raw_.integer = static_cast<std::int64_t>(from);
            const bool fits = std::is_signed_v<T> || raw_.integer >= 0;
            raw_.type = fits ? MESHSYNC_VALUE_INT : TOO_LARGE;
        } else {
            raw_.type = MESHSYNC_VALUE_STRING;
            raw_.bytes = detail::bytes(from);
        }
    }

    meshsync_value_type type() const noexcept
    {
        return static_cast<meshsync_value_type>(raw_.type);
    }
    const meshsync_value &raw() const noexcept { return raw_; }
    /** Returns true for an integer above INT64_MAX, which cannot be written. */
    bool too_large() const noexcept { return raw_.type == TOO_LARGE; }

    /**
     * Converts the value to bool, a number, std::string_view or std::string. Fails with
     * MESHSYNC_E_TYPE if the value has another type, and with MESHSYNC_E_LIMIT if an integer does
     * not fit in T. Every type that holds bytes, including JSON and MessagePack, converts to a
     * string. Use type() to tell them apart.
     */
    template <class T> result<T> as() const
    {
        const bool whole = raw_.type == MESHSYNC_VALUE_INT;
        if constexpr (std::is_same_v<T, bool>) {
            if (raw_.type == MESHSYNC_VALUE_BOOL) {
                return raw_.integer != 0;
            }
        } else if constexpr (std::is_floating_point_v<T>) {
            if (whole || raw_.type == MESHSYNC_VALUE_FLOAT) {
                return static_cast<T>(whole ? static_cast<double>(raw_.integer) : raw_.real);
            }
        } else if constexpr (std::is_integral_v<T>) {
            const T number = static_cast<T>(raw_.integer);
            const bool fits = static_cast<std::int64_t>(number) == raw_.integer &&
                              (std::is_signed_v<T> || raw_.integer >= 0);
            if (whole && !fits) {
                return detail::words(MESHSYNC_E_LIMIT, "the number does not fit into this type");
            }
            if (whole) {
                return number;
            }
        } else {
            static_assert(std::is_constructible_v<T, std::string_view>,
                          "a value cannot convert to T");
            if (raw_.type == MESHSYNC_VALUE_CONTENT) {
                return detail::words(MESHSYNC_E_TYPE,
                                     "the value is a file; read it with contents::open()");
            }
            if (raw_.type == MESHSYNC_VALUE_STRING || raw_.type == MESHSYNC_VALUE_BYTES ||
                raw_.type >= MESHSYNC_VALUE_JSON) {
                return T(detail::view(raw_.bytes));
            }
        }
        return detail::words(MESHSYNC_E_TYPE, "the value has another type");
    }

  private:
    static constexpr std::int32_t TOO_LARGE = -1;
    meshsync_value raw_;
};

/** Makes a BYTES value. The data is not copied. */
inline value_view bytes(const void *data, std::size_t len) noexcept
{
    return meshsync_value_bytes(data, len);
}

/** Makes a JSON value. The text is neither copied nor validated. */
inline value_view json(std::string_view text) noexcept
{
    meshsync_value value{};
    value.type = MESHSYNC_VALUE_JSON;
    value.bytes = detail::bytes(text);
    return value;
}

/** Makes a MSGPACK value from canonical bytes, which are not copied. */
inline value_view msgpack(const void *data, std::size_t len) noexcept
{
    return meshsync_value_msgpack(data, len);
}

/**
 * A key, optionally followed by nested fields: "key" or {"key", "field", "subfield"}. A path does
 * not own its strings.
 */
class path
{
  public:
    path() noexcept {}
    template <class T, class = std::enable_if_t<detail::is_text<T>>> path(const T &key) noexcept
    {
        add(key);
    }
    path(std::initializer_list<std::string_view> parts) noexcept
    {
        for (std::string_view part : parts) {
            add(part);
        }
    }
    /* Copies only the parts in use, because the others are uninitialized. */
    path(const path &other) noexcept : count_(other.count_)
    {
        (void)std::copy_n(other.parts_, count_, parts_);
    }
    path &operator=(const path &other) noexcept
    {
        if (this != &other) {
            count_ = other.count_;
            (void)std::copy_n(other.parts_, count_, parts_);
        }
        return *this;
    }

    /** Appends a part. */
    path &add(std::string_view part) noexcept
    {
        /* Keep one excess part, so that the library rejects a path that is too long. */
        count_ = count_ < MESHSYNC_PATH_PARTS_MAX ? count_ + 1 : MESHSYNC_PATH_PARTS_MAX + 1;
        parts_[count_ - 1] = detail::bytes(part);
        return *this;
    }
    std::size_t size() const noexcept { return count_; }
    std::string_view operator[](std::size_t index) const noexcept
    {
        return detail::view(parts_[index]);
    }
    meshsync_path raw() const noexcept { return {parts_, count_}; }

  private:
    meshsync_bytes parts_[MESHSYNC_PATH_PARTS_MAX + 1];
    std::size_t count_ = 0;
};

/** Formats a version token as text, which meshsync_token_parse() accepts. */
inline std::string text(const meshsync_token &version)
{
    char out[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token_format(&version, out);
    return out;
}

/** Formats a cursor as text, which meshsync_cursor_parse() accepts. */
inline std::string text(const meshsync_cursor &cursor)
{
    char out[2 * MESHSYNC_CURSOR_BYTES_MAX];
    meshsync_cursor_format(&cursor, out);
    return out;
}

} // namespace MESHSYNC_CPP
} // namespace meshsync

#endif
