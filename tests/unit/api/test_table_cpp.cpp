/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that the C++ wrapper writes and reads rows exactly, and reports what does not fit. */
#include <meshsync/meshsync.hpp>

#include <cstdio>
#include <cstdlib>
#include <filesystem>

static int failures;

#define CHECK(condition)                                                                           \
    ((condition) ? 0 : (failures++, std::fprintf(stderr, "line %d: %s\n", __LINE__, #condition)))

static void check_rows(meshsync::space &space)
{
    CHECK(space.table("images").status() == MESHSYNC_E_NOT_FOUND);
    CHECK(space.table("images", {{"x", "f3"}}).status() == MESHSYNC_E_INVALID);
    auto images = space
                      .table("images", {{"label", "u1"}, {"hash", "u8"}, {"embedding", "f4[2]"}},
                             {{"site", "str"}, {"id", "i8"}})
                      .value();
    const std::string first = images.key("oslo", 9).value();
    const std::vector<float> embedding{0.5f, -2};
    auto txn = space.begin().value();
    images.put(txn, images.key("oslo", 10).value(), {{"label", 1}, {"hash", nullptr}});
    images.put(txn, images.key("rome", 1).value(), {{"label", 2}});
    images.put(txn, first, {{"hash", UINT64_MAX}, {"embedding", embedding}});
    images.update(txn, first, {{"label", 200.0}}).commit().value();

    auto bad = space.begin().value();
    images.put(bad, first, {{"label", 0}});
    CHECK(images.put(bad, first, {{"label", 256}}).commit().status() == MESHSYNC_E_TYPE);
    CHECK(images.key(9, "oslo").status() == MESHSYNC_E_TYPE);

    auto pin = space.pin().value();
    const meshsync::table_row row = images.get(pin, first).value();
    CHECK(row.get<std::vector<float>>("embedding").value() == embedding);
    CHECK(row.get<std::uint64_t>("hash").value() == UINT64_MAX);
    CHECK(row.get<std::int64_t>("hash").status() == MESHSYNC_E_LIMIT);
    CHECK(row.get<std::int8_t>("label").status() == MESHSYNC_E_LIMIT);
    CHECK(row.get<std::string>("label").status() == MESHSYNC_E_TYPE);
    CHECK(row.get<std::vector<double>>("embedding").status() == MESHSYNC_E_TYPE);
    CHECK(row.get<int>("lable").status() == MESHSYNC_E_INVALID);

    std::vector<int> labels;
    const std::string site = images.key("oslo").value();
    for (const auto &found : images.scan(pin, meshsync::prefix(site))) {
        labels.push_back(found.get<int>("label").value());
        CHECK(found.get<std::uint64_t>("hash").missing() == (found.key() != first));
    }
    CHECK(labels == (std::vector<int>{200, 1}));
    CHECK(images.info(pin).value().key_count == 2);
    space.drop("images").value();
    CHECK(space.table("images").status() == MESHSYNC_E_NOT_FOUND);
}

/* Writes one value to a new column of a type, and reads it as a T. */
template <class T, class... From>
static meshsync::result<T> through(meshsync::space &space, const char *type, const From &...from)
{
    auto table = space.table("types", {{type, type}}).value();
    auto txn = space.begin().value();
    const auto done = table.put(txn, "row", {meshsync::cell(type, from...)}).commit();
    if (!done) {
        return done.error();
    }
    auto pin = space.pin().value();
    return table.get(pin, "row").value().template get<T>(type);
}

template <class T> static bool returns(meshsync::space &space, const char *type, const T &value)
{
    const auto found = through<T>(space, type, value);
    return found && *found == value;
}

static void check_times(meshsync::space &space)
{
    using namespace std::chrono;
    using whole_days = duration<int, std::ratio<86400>>;
    using date = time_point<system_clock, whole_days>;
    using instant = time_point<system_clock, nanoseconds>;
    const date july(whole_days(20635));
    CHECK(through<date>(space, "date", meshsync::json("\"2026-07-01\"")).value() == july);
    CHECK(returns(space, "date", july) && returns(space, "date", date(whole_days(-200000))));
    CHECK(returns(space, "time", instant(july) + microseconds(1)));
    CHECK(returns(space, "time_ns", instant(nanoseconds(-1))));
    CHECK(returns(space, "duration", hours(-3)) && returns(space, "duration_ns", nanoseconds(7)));
    CHECK(through<minutes>(space, "time_of_day", meshsync::json("\"01:30:00\"")).value() ==
          minutes(90));
    CHECK(through<instant>(space, "time", instant(nanoseconds(1))).status() == MESHSYNC_E_TYPE);
    CHECK(through<seconds>(space, "duration", milliseconds(1500)).status() == MESHSYNC_E_LIMIT);
    CHECK(through<instant>(space, "date", date(whole_days(200000))).status() == MESHSYNC_E_LIMIT);
    CHECK(through<hours>(space, "duration", hours::max()).status() == MESHSYNC_E_INVALID);
    CHECK(through<hours>(space, "date", july).status() == MESHSYNC_E_TYPE);

    auto daily = space.table("daily", {{"n", "i8"}}, {{"site", "str"}, {"day", "date"}}).value();
    const std::string key = daily.key("oslo", july).value();
    const auto parts = daily.key_cells(key).value();
    CHECK(parts.size() == 2 && parts[0].as<std::string>().value() == "oslo");
    CHECK(parts[1].as<date>().value() == july);
}

static void check_types(meshsync::space &space)
{
    using std::string;
    using std::vector;
    const vector<std::optional<int>> gaps{1, std::nullopt};
    const float infinity = std::numeric_limits<float>::infinity();
    CHECK(returns(space, "list[str]", vector<string>{"a", ""}));
    CHECK(returns(space, "list[list[str]]", vector<vector<string>>{{"a", "b"}, {}}));
    CHECK(returns(space, "list[f4[2]]", vector<vector<float>>{{1, 2}, {3, 4}}));
    CHECK(returns(space, "list[i8]", vector<int>{1, 2}) && returns(space, "list[i8]", gaps));
    CHECK(through<vector<int>>(space, "list[i8]", gaps).status() == MESHSYNC_E_TYPE);
    CHECK(returns(space, "bool[3]", vector<bool>{true, false, true}));
    CHECK(returns(space, "f2[5]", vector<float>{0, -1.5f, 65504, 0x1p-24f, -infinity}));
    CHECK(returns(space, "i8", std::optional<int>()) && returns(space, "i8", std::optional(3)));
    CHECK(through<string>(space, "bytes", meshsync::bytes("\xff", 2)).value() == string("\xff", 2));
    CHECK(through<string>(space, "json", meshsync::json("{\"a\":1}")).value() == "{\"a\":1}");
    CHECK(through<string>(space, "decimal(9,2)", meshsync::json("\"1.5\"")).value() == "1.50");
    CHECK(through<string>(space, "local_time", meshsync::json("\"2026-07-01T01:30\"")).value() ==
          "2026-07-01 01:30:00");
    CHECK(through<string>(space, "struct[a:i1,b:str]", meshsync::json("{\"a\":1}")).value() ==
          "{\"a\":1,\"b\":null}");
    CHECK(through<std::vector<meshsync::cell>>(space, "map[i1,f8]", meshsync::json("{\"7\":1}"))
              .value()
              .at(0)
              .as<int>()
              .value() == 7);
    CHECK(through<string>(space, "bytes", meshsync::msgpack("\x01", 1)).status() ==
          MESHSYNC_E_INVALID);

    using pixels = vector<std::uint8_t>;
    using shape = std::initializer_list<std::uint32_t>;
    const pixels image{1, 2, 3, 4, 5, 6};
    CHECK(through<pixels>(space, "u1[2,3]", image, shape{2, 3}).value() == image);
    CHECK(through<pixels>(space, "u1[2,3]", image, shape{3, 2}).status() == MESHSYNC_E_TYPE);
    const vector<meshsync::cell> row{{"image", image, {2, 3}}};
    CHECK(row.size() == 1 && row[0].raw().type.shape[1] == 3);
    for (const shape &wrong : {shape{2, 4}, shape{2, 3, 1, 1, 1}, shape{}}) {
        CHECK(through<pixels>(space, "u1[2,3]", image, wrong).status() == MESHSYNC_E_INVALID);
    }
}

int main()
{
    std::string folder = (std::filesystem::temp_directory_path() / "meshsync-XXXXXX").string();
    if (mkdtemp(folder.data()) == nullptr) {
        return 2;
    }
    {
        auto node = meshsync::node::open(folder).value();
        auto space = node.create("lab").value();
        check_rows(space);
        check_times(space);
        check_types(space);
    }
    std::filesystem::remove_all(folder);
    return failures == 0 ? 0 : 1;
}
