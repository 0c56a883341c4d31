/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file cell.hpp
 * @brief Conversions between C++ values and the cells of tables. See cell.h for details.
 *
 * Threads: the functions in this header are stateless.
 */
#ifndef MESHSYNC_CELL_HPP
#define MESHSYNC_CELL_HPP

#include <chrono>
#include <cmath>
#include <cstring>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <meshsync/array.hpp>

namespace meshsync
{
inline namespace MESHSYNC_CPP
{

namespace detail
{

template <class T> inline constexpr bool is_vector = false;
template <class T> inline constexpr bool is_vector<std::vector<T>> = true;
template <class T> inline constexpr bool is_optional = false;
template <class T> inline constexpr bool is_optional<std::optional<T>> = true;
template <class T> inline constexpr bool is_duration = false;
template <class Rep, class Period>
inline constexpr bool is_duration<std::chrono::duration<Rep, Period>> = true;
template <class T> inline constexpr bool is_time = false;
template <class Duration>
inline constexpr bool is_time<std::chrono::time_point<std::chrono::system_clock, Duration>> = true;
/* std::vector<bool> has no array of elements. */
template <class T> inline constexpr bool is_element = is_number<T> && !std::is_same_v<T, bool>;

/* Converts a count between units. Fails if that would round it or overflow. */
template <class From, class To, class In, class Out> bool rescale(In count, Out *out) noexcept
{
    static_assert(std::is_integral_v<In> && std::is_integral_v<Out>,
                  "a time needs an integer count; use std::chrono::round()");
    using ratio = std::ratio_divide<From, To>;
    std::int64_t wide = 0;
    return !__builtin_add_overflow(count, 0, &wide) && wide % ratio::den == 0 &&
           !__builtin_mul_overflow(wide / ratio::den, ratio::num, out);
}

inline float from_half(const std::uint8_t *bytes) noexcept
{
    const int exponent = bytes[1] >> 2 & 31;
    const int fraction = (bytes[1] & 3) << 8 | bytes[0];
    const float special = fraction == 0 ? std::numeric_limits<float>::infinity()
                                        : std::numeric_limits<float>::quiet_NaN();
    const float size = exponent == 31 ? special
                       : exponent == 0
                           ? std::ldexp(static_cast<float>(fraction), -24)
                           : std::ldexp(static_cast<float>(fraction + 1024), exponent - 25);
    return bytes[1] < 128 ? size : -size;
}

inline words other_type(const meshsync_type &type)
{
    char name[MESHSYNC_TYPE_TEXT_BYTES_MAX];
    return words(MESHSYNC_E_TYPE,
                 std::string("the value has another type: ") + meshsync_type_format(&type, name));
}

} // namespace detail

/** A named value of a row. Like std::string_view, it does not own its name or its bytes. */
class cell
{
  public:
    cell(const meshsync_cell &raw) noexcept : raw_(raw) {}
    /**
     * Makes a cell from a number, a bool, a string, a std::chrono duration or system_clock time,
     * the result of bytes() or json(), nullptr, or a std::optional or std::vector of these.
     */
    template <class T> cell(const char *name, const T &from) : raw_{}
    {
        set(from);
        raw_.name = name;
    }
    /** Makes a vector of several dimensions from its elements in row-major order. */
    template <class T>
    cell(const char *name, const std::vector<T> &elements,
         std::initializer_list<std::uint32_t> shape)
        : cell(name, elements)
    {
        static_assert(detail::is_element<T>, "a vector with a shape needs numbers");
        /* Count one excess dimension, so that the library rejects a shape that has too many. */
        const std::size_t count = std::min<std::size_t>(shape.size(), MESHSYNC_VECTOR_DIMS_MAX);
        (void)std::copy_n(shape.begin(), count, raw_.type.shape);
        raw_.type.dims_count = static_cast<std::uint8_t>(
            count > 0 && count == shape.size() ? count : MESHSYNC_VECTOR_DIMS_MAX + 1);
    }

    bool missing() const noexcept { return raw_.type.kind == 0 && raw_.type.lists == 0; }
    const meshsync_cell &raw() const noexcept { return raw_; }

    /**
     * Converts the cell like value_view::as(). A list converts to a std::vector, and a vector to a
     * flat std::vector of its element type, which is float for "f2". Times, dates and durations
     * convert to std::chrono types that hold them exactly, and a decimal or a local time to its text as a std::string. A struct or a map converts to its JSON as a std::string, or to its items as a std::vector<cell>. A missing value is MESHSYNC_E_NOT_FOUND, unless T is a std::optional.
     */
    template <class T> result<T> as() const
    {
        if constexpr (std::is_same_v<T, cell>) {
            return *this;
        } else if constexpr (detail::is_optional<T>) {
            if (missing()) {
                return T();
            }
            auto found = as<typename T::value_type>();
            return found ? result<T>(T(std::move(*found))) : result<T>(found.error());
        } else if (missing()) {
            return detail::words(MESHSYNC_E_NOT_FOUND, "the value is missing");
        } else if constexpr (detail::is_vector<T>) {
            return raw_.type.lists > 0 || (has_members() && std::is_same_v<T, std::vector<cell>>)
                       ? as_list<typename T::value_type>()
                       : as_vector<typename T::value_type>();
        } else if (raw_.type.lists > 0 || raw_.type.dims_count > 0) {
            return detail::other_type(raw_.type);
        } else if constexpr (detail::is_time<T>) {
            auto since = as_count<typename T::duration>(true);
            return since ? result<T>(T(*since)) : result<T>(since.error());
        } else if constexpr (detail::is_duration<T>) {
            return as_count<T>(false);
        } else {
            return as_scalar<T>();
        }
    }

  private:
    using day = std::ratio<86400>;
    /* No column has this kind, so the library rejects the cell. */
    static constexpr std::int32_t INVALID = -1;

    bool has_members() const noexcept
    {
        return raw_.type.kind == MESHSYNC_KIND_STRUCT || raw_.type.kind == MESHSYNC_KIND_MAP;
    }
    template <class T> void set(const T &from)
    {
        if constexpr (detail::is_optional<T>) {
            if (from) {
                set(*from);
            }
        } else if constexpr (detail::is_vector<T>) {
            set_items(from);
        } else if constexpr (detail::is_time<T>) {
            set_count(from.time_since_epoch(), MESHSYNC_KIND_TIME, MESHSYNC_KIND_TIME_NS);
        } else if constexpr (detail::is_duration<T>) {
            set_count(from, MESHSYNC_KIND_DURATION, MESHSYNC_KIND_DURATION_NS);
        } else if constexpr (std::is_same_v<T, value_view>) {
            set_value(from.raw());
        } else if constexpr (std::is_floating_point_v<T>) {
            raw_ = meshsync_cell_float(nullptr, static_cast<double>(from));
        } else if constexpr (detail::is_number<T>) {
            raw_.type.kind = detail::dtype_of<T>();
            raw_.integer = static_cast<std::int64_t>(from);
        } else if constexpr (!std::is_null_pointer_v<T> && !std::is_same_v<T, std::nullopt_t>) {
            raw_.type.kind = MESHSYNC_KIND_STR;
            raw_.bytes = detail::bytes(from);
        }
    }
    void set_value(const meshsync_value &value) noexcept
    {
        switch (value.type) {
        case MESHSYNC_VALUE_NIL: return;
        case MESHSYNC_VALUE_BOOL: raw_.type.kind = MESHSYNC_KIND_BOOL; break;
        case MESHSYNC_VALUE_INT: raw_.type.kind = MESHSYNC_KIND_I8; break;
        case MESHSYNC_VALUE_FLOAT: raw_.type.kind = MESHSYNC_KIND_F8; break;
        case MESHSYNC_VALUE_STRING: raw_.type.kind = MESHSYNC_KIND_STR; break;
        case MESHSYNC_VALUE_BYTES: raw_.type.kind = MESHSYNC_KIND_BYTES; break;
        case MESHSYNC_VALUE_JSON: raw_.type.kind = MESHSYNC_KIND_JSON; break;
        default: raw_.type.kind = INVALID; break;
        }
        raw_.integer = value.integer;
        raw_.real = value.real;
        raw_.bytes = value.bytes;
    }
    template <class Duration>
    void set_count(Duration from, meshsync_kind micro, meshsync_kind nano) noexcept
    {
        using period = typename Duration::period;
        raw_.type.kind = detail::rescale<period, std::micro>(from.count(), &raw_.integer) ? micro
                         : detail::rescale<period, std::nano>(from.count(), &raw_.integer)
                             ? nano
                             : INVALID;
    }
    template <class Item> void set_items(const std::vector<Item> &from)
    {
        if constexpr (detail::is_element<Item>) {
            raw_ =
                meshsync_cell_vector(nullptr, static_cast<meshsync_kind>(detail::dtype_of<Item>()),
                                     from.data(), static_cast<std::uint32_t>(from.size()));
        } else {
            auto items = std::make_shared<list>();
            for (const auto &item : from) {
                const cell made(nullptr, item);
                items->cells.push_back(made.raw_);
                items->nested.push_back(made.items_);
            }
            raw_.type.lists = 1;
            raw_.items = items->cells.data();
            raw_.items_count = items->cells.size();
            items_ = std::move(items);
        }
    }

    template <class Item> result<std::vector<Item>> as_list() const
    {
        std::vector<Item> items;
        for (std::size_t i = 0; i < raw_.items_count; i++) {
            auto item = cell(raw_.items[i]).as<Item>();
            if (item.missing()) {
                return detail::words(
                    MESHSYNC_E_TYPE,
                    "an item of the list is missing; read its items as std::optional");
            }
            if (!item) {
                return item.error();
            }
            items.push_back(std::move(*item));
        }
        return items;
    }
    template <class Item> result<std::vector<Item>> as_vector() const
    {
        const std::int32_t kind = raw_.type.dims_count > 0 ? raw_.type.kind : INVALID;
        const std::uint8_t *data = raw_.bytes.data;
        if constexpr (detail::is_element<Item>) {
            if (kind == detail::dtype_of<Item>()) {
                std::vector<Item> elements(raw_.bytes.len / sizeof(Item));
                if (!elements.empty()) {
                    std::memcpy(elements.data(), data, elements.size() * sizeof(Item));
                }
                return elements;
            }
        }
        if constexpr (std::is_same_v<Item, bool>) {
            if (kind == MESHSYNC_KIND_BOOL) {
                return std::vector<bool>(data, data + raw_.bytes.len);
            }
        } else if constexpr (std::is_same_v<Item, float>) {
            if (kind == MESHSYNC_KIND_F2) {
                std::vector<float> elements(raw_.bytes.len / 2);
                for (std::size_t i = 0; i < elements.size(); i++) {
                    elements[i] = detail::from_half(data + 2 * i);
                }
                return elements;
            }
        }
        return detail::other_type(raw_.type);
    }
    template <class Duration> result<Duration> as_count(bool since_1970) const
    {
        using period = typename Duration::period;
        const std::int32_t kind = raw_.type.kind;
        if (since_1970 ? kind < MESHSYNC_KIND_TIME || kind > MESHSYNC_KIND_DATE
                       : kind < MESHSYNC_KIND_TIME_OF_DAY || kind > MESHSYNC_KIND_DURATION_NS) {
            return detail::other_type(raw_.type);
        }
        typename Duration::rep count = 0;
        const bool fits = kind == MESHSYNC_KIND_DATE
                              ? detail::rescale<day, period>(raw_.integer, &count)
                          : kind == MESHSYNC_KIND_TIME_NS || kind == MESHSYNC_KIND_DURATION_NS
                              ? detail::rescale<std::nano, period>(raw_.integer, &count)
                              : detail::rescale<std::micro, period>(raw_.integer, &count);
        if (!fits) {
            return detail::words(MESHSYNC_E_LIMIT, "the time does not fit into this type exactly");
        }
        return Duration(count);
    }
    result<std::string> as_json() const
    {
        std::string json;
        std::size_t len = 0;
        meshsync_status status = MESHSYNC_E_LIMIT;
        for (int pass = 0; pass < 2 && status == MESHSYNC_E_LIMIT; pass++) {
            json.resize(len);
            status = meshsync_cell_json(&raw_, json.data(), &len, nullptr);
        }
        if (status != MESHSYNC_OK) {
            return detail::words(status, meshsync_strerror(status));
        }
        return json;
    }
    template <class T> result<T> as_scalar() const
    {
        const std::int32_t kind = raw_.type.kind;
        if constexpr (std::is_same_v<T, std::string>) {
            char text[64];
            std::size_t len = sizeof text;
            if (has_members()) {
                return as_json();
            }
            if (kind >= MESHSYNC_KIND_DECIMAL &&
                meshsync_cell_text(&raw_, text, &len, nullptr) == MESHSYNC_OK) {
                return std::string(text, len);
            }
        }
        if (kind < 0 || kind > MESHSYNC_KIND_JSON) {
            return detail::other_type(raw_.type);
        }
        if (kind == MESHSYNC_KIND_U8 && raw_.integer < 0) {
            if constexpr (std::is_unsigned_v<T> && sizeof(T) == sizeof raw_.integer) {
                return static_cast<T>(raw_.integer);
            }
            return detail::words(MESHSYNC_E_LIMIT, "the number does not fit into this type");
        }
        const std::int32_t type = kind == MESHSYNC_KIND_BOOL ? MESHSYNC_VALUE_BOOL
                                  : kind <= MESHSYNC_KIND_U8 ? MESHSYNC_VALUE_INT
                                  : kind <= MESHSYNC_KIND_F8 ? MESHSYNC_VALUE_FLOAT
                                                             : MESHSYNC_VALUE_BYTES;
        auto found =
            value_view(meshsync_value{raw_.bytes, raw_.integer, raw_.real, type, 0}).as<T>();
        return found.status() == MESHSYNC_E_TYPE ? result<T>(detail::other_type(raw_.type)) : found;
    }

    /* The items of a list, shared by the copies of a cell. */
    struct list {
        std::vector<meshsync_cell> cells;
        std::vector<std::shared_ptr<const list>> nested;
    };
    meshsync_cell raw_;
    std::shared_ptr<const list> items_;
};

} // namespace MESHSYNC_CPP
} // namespace meshsync

#endif
