/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the scenarios in bindings/vectors.json against the C++ API. */
#include <meshsync/meshsync.hpp>

#include <cstdio>
#include <cstdlib>
#include <deque>
#include <filesystem>
#include <string>

#include <jansson.h>

static const std::uint64_t MAP_BYTES = 64 << 20; /* Valgrind refuses the default. */
static int checks;
static const char *at_story = "";

static void check(bool holds, const char *what, int line)
{
    checks += 1;
    if (!holds) {
        std::fprintf(stderr, "test_vectors_cpp.cpp:%d: %s: %s\n", line, at_story, what);
        std::exit(1);
    }
}
#define CHECK(...) check(static_cast<bool>(__VA_ARGS__), #__VA_ARGS__, __LINE__)

/* Keeps what a path or value only lends. A deque does not move what it has. */
static std::deque<std::string> kept;

static std::string_view keep(std::string text)
{
    kept.push_back(std::move(text));
    return kept.back();
}

static std::string from_hex(const char *hex)
{
    std::string bytes;
    for (; *hex != '\0'; hex += 2) {
        bytes += static_cast<char>(std::stoi(std::string(hex, 2), nullptr, 16));
    }
    return bytes;
}

/* A key, an element, or what {"bytes": hex} and {"zeros": count} stand for. */
static std::string_view part_of(const json_t *part)
{
    if (json_is_string(part)) {
        return {json_string_value(part), json_string_length(part)};
    }
    if (const json_t *zeros = json_object_get(part, "zeros")) {
        return keep(std::string(static_cast<std::size_t>(json_integer_value(zeros)), '\0'));
    }
    return keep(from_hex(json_string_value(json_object_get(part, "bytes"))));
}

static std::int64_t number_of(const json_t *text)
{
    return std::stoll(json_string_value(text));
}

static meshsync::value_view value_of(const json_t *value)
{
    if (json_object_get(value, "nil") != nullptr) {
        return nullptr;
    }
    if (const json_t *truth = json_object_get(value, "bool")) {
        return json_is_true(truth);
    }
    if (const json_t *number = json_object_get(value, "int")) {
        return number_of(number);
    }
    if (const json_t *real = json_object_get(value, "float")) {
        return json_is_string(real) ? std::stod(json_string_value(real)) : json_number_value(real);
    }
    if (const json_t *text = json_object_get(value, "string")) {
        return part_of(text);
    }
    if (const json_t *packed = json_object_get(value, "msgpack")) {
        const std::string_view bytes = keep(from_hex(json_string_value(packed)));
        return meshsync::msgpack(bytes.data(), bytes.size());
    }
    const std::string_view bytes = part_of(value);
    return meshsync::bytes(bytes.data(), bytes.size());
}

static bool same(const meshsync::value_view &a, const meshsync::value_view &b)
{
    switch (a.type()) {
    case MESHSYNC_VALUE_NIL: return b.type() == a.type();
    case MESHSYNC_VALUE_BOOL: return b.type() == a.type() && *a.as<bool>() == *b.as<bool>();
    case MESHSYNC_VALUE_INT:
        return b.type() == a.type() && *a.as<std::int64_t>() == *b.as<std::int64_t>();
    case MESHSYNC_VALUE_FLOAT: return b.type() == a.type() && *a.as<double>() == *b.as<double>();
    default: return b.type() == a.type() && *a.as<std::string_view>() == *b.as<std::string_view>();
    }
}

static meshsync::path path_of(const json_t *at, std::size_t first)
{
    meshsync::path path;
    for (std::size_t i = first; i < json_array_size(at); i++) {
        path.add(part_of(json_array_get(at, i)));
    }
    return path;
}

static void write(meshsync::transaction &txn, const json_t *op)
{
    const std::string_view what = json_string_value(json_object_get(op, "do"));
    const json_t *at = json_object_get(op, "at");
    const std::string_view collection = part_of(json_array_get(at, 0));
    const meshsync::path path = path_of(at, 1);
    if (what == "put") {
        const bool absent = json_object_get(op, "if") != nullptr;
        txn.put(collection, path, value_of(json_object_get(op, "value")),
                absent ? meshsync::if_absent() : meshsync_condition{});
    } else if (what == "delete") {
        txn.erase(collection, path);
    } else if (what == "add") {
        txn.add(collection, path, number_of(json_object_get(op, "number")));
    } else if (what == "set_add") {
        txn.set_add(collection, path[0], part_of(json_object_get(op, "element")));
    } else {
        CHECK(what == "set_remove");
        txn.set_remove(collection, path[0], part_of(json_object_get(op, "element")));
    }
}

/* The collection has exactly these leaves, in this order. */
static void check_state(meshsync::snapshot &pin, const char *collection, const json_t *state)
{
    meshsync::scan_options leaves;
    leaves.deep = true;
    std::size_t count = 0;
    for (const meshsync::item &leaf : pin.scan(collection, leaves)) {
        const json_t *wanted = json_array_get(state, count);
        CHECK(wanted != nullptr);
        const meshsync::path path = path_of(json_object_get(wanted, "at"), 0);
        CHECK(leaf.where().size() == path.size());
        for (std::size_t i = 0; i < path.size(); i++) {
            CHECK(leaf.where()[i] == path[i]);
        }
        const json_t *value = json_object_get(wanted, "value");
        CHECK(value == nullptr || same(value_of(value), leaf.value()));
        count += 1;
    }
    CHECK(count == json_array_size(state));
}

static void check_scan(meshsync::snapshot &pin, const json_t *asked)
{
    const json_t *keys = json_object_get(asked, "keys");
    const auto text = [&](const char *name) {
        const json_t *given = json_object_get(asked, name);
        return given == nullptr ? std::string_view() : part_of(given);
    };
    meshsync::scan_options options;
    options.prefix = text("prefix");
    options.from = text("from");
    options.until = text("until");
    options.limit = static_cast<std::uint64_t>(json_integer_value(json_object_get(asked, "limit")));
    options.descending = json_object_get(asked, "descending") != nullptr;
    std::size_t count = 0;
    for (const meshsync::item &item : pin.scan(text("in"), options)) {
        CHECK(count < json_array_size(keys) && item.key() == part_of(json_array_get(keys, count)));
        count += 1;
    }
    CHECK(count == json_array_size(keys));
}

static meshsync_collection_type type_of(std::string_view name)
{
    return name == "register"  ? MESHSYNC_REGISTER
           : name == "counter" ? MESHSYNC_COUNTER
           : name == "set"     ? MESHSYNC_SET
                               : MESHSYNC_MAP;
}

static void run(meshsync::node &node, json_t *collections, const json_t *story)
{
    at_story = json_string_value(json_object_get(story, "name"));
    auto space = node.create(at_story);
    const char *name = nullptr;
    json_t *type = nullptr;
    json_object_foreach(collections, name, type)
    {
        CHECK(space->ensure(name, type_of(json_string_value(type))));
    }
    const json_t *steps = json_object_get(story, "steps");
    for (std::size_t i = 0; i < json_array_size(steps); i++) {
        const json_t *step = json_array_get(steps, i);
        const json_t *ops = json_object_get(step, "txn"), *error = json_object_get(step, "error");
        auto txn = space->begin();
        for (std::size_t op = 0; op < json_array_size(ops); op++) {
            write(*txn, json_array_get(ops, op));
        }
        const std::string_view ended = meshsync_status_name(txn->commit().status());
        CHECK(ended == (error == nullptr ? "MESHSYNC_OK" : json_string_value(error)));
    }
    auto pin = space->pin();
    json_object_foreach(collections, name, type)
    {
        check_state(*pin, name, json_object_get(json_object_get(story, "state"), name));
    }
    const json_t *scans = json_object_get(story, "scans");
    for (std::size_t i = 0; i < json_array_size(scans); i++) {
        check_scan(*pin, json_array_get(scans, i));
    }
    kept.clear();
}

int main()
{
    json_t *file = json_load_file("bindings/vectors.json", JSON_ALLOW_NUL, nullptr);
    const json_t *stories = json_object_get(file, "stories");
    CHECK(json_array_size(stories) > 5);
    std::string folder = (std::filesystem::temp_directory_path() / "msy-cpp-XXXXXX").string();
    CHECK(mkdtemp(folder.data()) != nullptr);
    {
        meshsync::options options(folder + "/node");
        options.store_map_bytes = MAP_BYTES;
        auto node = meshsync::node::open(options);
        CHECK(node);
        for (std::size_t i = 0; i < json_array_size(stories); i++) {
            run(*node, json_object_get(file, "collections"), json_array_get(stories, i));
        }
    }
    std::filesystem::remove_all(folder);
    json_decref(file);
    std::printf("%d checks\n", checks);
    return 0;
}
