/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the C++ API, including its iterators and RAII handles. The file is also compiled without
 * exceptions; the tests that need them are at the end.
 */
#include <meshsync/meshsync.hpp>

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <iterator>
#include <memory>
#include <numeric>
#include <set>
#include <thread>
#if __cplusplus > 201703L
#include <ranges>
#endif

using meshsync::value_view;
using std::chrono::seconds;

/* Valgrind refuses the default. */
static const std::uint64_t MAP_BYTES = 64 << 20;
static int checks;

static void check(bool holds, const char *what, int line)
{
    checks += 1;
    if (!holds) {
        std::fprintf(stderr, "test_cpp.cpp:%d: %s\n", line, what);
        std::exit(1);
    }
}
#define CHECK(...) check(static_cast<bool>(__VA_ARGS__), #__VA_ARGS__, __LINE__)

static void test_values()
{
    CHECK(value_view().type() == MESHSYNC_VALUE_NIL &&
          value_view(true).type() == MESHSYNC_VALUE_BOOL);
    CHECK(*value_view(true).as<bool>() && *value_view(-3).as<int>() == -3);
    CHECK(*value_view(2.5F).as<double>() == 2.5 && *value_view(7).as<float>() == 7);
    CHECK(*value_view(std::string("a")).as<std::string_view>() == "a");
    CHECK(value_view("a").type() == MESHSYNC_VALUE_STRING &&
          *value_view("a").as<std::string>() == "a");
    CHECK(meshsync::json("[1]").type() == MESHSYNC_VALUE_JSON);
    /* Nothing is cut or guessed. */
    CHECK(value_view(300).as<std::uint8_t>().status() == MESHSYNC_E_LIMIT);
    CHECK(value_view(-1).as<std::uint64_t>().status() == MESHSYNC_E_LIMIT);
    CHECK(value_view("1").as<int>().status() == MESHSYNC_E_TYPE);
    CHECK(value_view(1.5).as<int>().status() == MESHSYNC_E_TYPE);
    CHECK(value_view(UINT64_MAX).too_large() && !value_view(sizeof(int)).too_large());
    CHECK(value_view("1").as<int>().value_or(4) == 4);
}

static meshsync::result<void> add_one(meshsync::transaction &txn)
{
    auto seen = txn.pin();
    auto found = seen->get("notes", "sum");
    if (!found) {
        return found.error();
    }
    txn.put("notes", "sum", *found->value().as<int>() + 1);
    return {};
}

static void test_transact(meshsync::space &home)
{
    CHECK(home.transact(add_one).missing() && home.put("notes", "sum", 0));
    auto late = home.begin();
    CHECK(add_one(*late));
    const auto from_c = [](void *, meshsync_txn *txn, meshsync_error *error) {
        const meshsync::path where("sum");
        const meshsync_path path = where.raw();
        meshsync_snapshot *seen = nullptr;
        meshsync_entry entry{};
        meshsync_status status = meshsync_txn_snapshot(txn, &seen, error);
        status = status == MESHSYNC_OK ? meshsync_get(seen, "notes", &path, &entry, error) : status;
        const meshsync_value next = meshsync_value_int(entry.value.integer + 1);
        return status == MESHSYNC_OK ? meshsync_txn_put(txn, "notes", &path, &next, nullptr, error)
                                     : status;
    };
    std::atomic<int> commits{0};
    std::thread threads[4];
    for (std::thread &thread : threads) {
        thread = std::thread([&] {
            for (int i = 0; i < 10; i++) {
                commits += home.transact(add_one).status() == MESHSYNC_OK;
                commits += meshsync_transact(home.raw(), nullptr, from_c, nullptr, nullptr,
                                             nullptr) == MESHSYNC_OK;
            }
        });
    }
    for (std::thread &thread : threads) {
        thread.join();
    }
    CHECK(late->commit().status() == MESHSYNC_E_CONFLICT);
    CHECK(commits == 80 && *home.get<int>("notes", "sum") == 80);
    CHECK(home.transact([](meshsync::transaction &txn) { txn.erase("notes", "sum"); }));
}

static void test_arguments(meshsync::node &node, meshsync::space &home, const std::string &folder)
{
    const std::string tail("\0x", 2);
    CHECK(home.begin()->ttl(seconds(-1)).put("notes", "late", 1).commit().status() ==
          MESHSYNC_E_INVALID);
    CHECK(home.get<int>("notes", "late").missing());
    CHECK(home.pin_at(meshsync::text(*home.version()) + tail).status() == MESHSYNC_E_INVALID);
    CHECK(node.add_peer("127.0.0.1:1" + tail).status() == MESHSYNC_E_INVALID);
    CHECK(meshsync::node::open(folder + tail).status() == MESHSYNC_E_INVALID);
    CHECK(!std::filesystem::exists(folder));

    std::atomic<int> c_lines{0}, cpp_lines{0};
    meshsync::options options(folder);
    options.store_map_bytes = MAP_BYTES;
    options.send_burst_bytes = 4096; /* Gives a warning. */
    options.log_user = &c_lines;
    options.log = [](void *user, std::int32_t, const char *, const char *) {
        ++*static_cast<std::atomic<int> *>(user);
    };
    options.on_log = [&](std::int32_t, std::string_view, std::string_view) { ++cpp_lines; };
    {
        auto other = meshsync::node::open(options);
        CHECK(other && other->start());
        auto alone = other->create("alone");
        CHECK(alone && alone->ensure("notes"));
        const auto start = std::chrono::steady_clock::now();
        CHECK(alone->begin()->put("notes", "k", 1).commit(1, seconds(-1)).status() ==
              MESHSYNC_E_TIMEOUT);
        CHECK(std::chrono::steady_clock::now() - start < seconds(30)); /* Not the default wait. */
    }
    CHECK(c_lines > 0 && c_lines == cpp_lines);
}

static void test_looks_back(meshsync::space &home)
{
    const meshsync_token before = *home.put("notes", "past", 1);
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token_format(&before, version);
    meshsync_lineage lineage{};
    lineage.size = sizeof lineage;
    lineage.why = "it was wrong";
    CHECK(home.begin()->put("notes", "past", 2).explain(lineage).commit());
    CHECK(*home.pin_at(version)->get("notes", "past")->as<int>() == 1);
    CHECK(home.pin_at("yesterday").status() == MESHSYNC_E_NOT_FOUND);
    std::string told;
    CHECK(home.history("notes", "past", [&](const meshsync_history_change &change) {
        told += change.lineage->why != nullptr ? change.lineage->why : "-";
        return true;
    }));
    CHECK(told == "it was wrong-");
    CHECK(home.history("nothing", "past", [](const auto &) { return true; }).status() ==
          MESHSYNC_E_NOT_FOUND);
    told.clear();
    CHECK(home.diff(version, "", [&](const meshsync_difference &found) {
        told += std::to_string(found.before.integer) + ">" + std::to_string(found.after.integer);
        return true;
    }));
    CHECK(told == "1>2");
    CHECK(home.diff("yesterday", "", [](const auto &) { return true; }).status() ==
          MESHSYNC_E_NOT_FOUND);
    meshsync_undo_selection selection{};
    CHECK(home.undo(selection).status() == MESHSYNC_E_INVALID);
    selection.to = version;
    selection.collection = "notes";
    CHECK(home.undo(selection)->changed == 1);
    lineage.why = "\xff";
    CHECK(home.begin()->put("notes", "past", 3).explain(lineage).commit().status() ==
          MESHSYNC_E_INVALID);
    CHECK(home.erase("notes", "past"));
}

static void test_arrays()
{
    const float numbers[] = {1.5F, -2.5F, 3.5F, 4.5F, 5.5F, 6.5F};
    const auto packed = meshsync::array(numbers, {2, 3});
    CHECK(packed);
    const auto back = meshsync::as_array(*packed);
    CHECK(back && back->dtype == MESHSYNC_DTYPE_F4 && back->dims_count == 2 &&
          back->shape[1] == 3 && std::memcmp(back->data.data, numbers, sizeof numbers) == 0);
    CHECK(meshsync::as_array(meshsync::value_view(1)).status() == MESHSYNC_E_TYPE);
    CHECK(meshsync::array(numbers, {UINT64_C(1) << 60}).status() == MESHSYNC_E_LIMIT);

    const auto row = meshsync::row(4, {1, "text", nullptr, *packed});
    CHECK(row);
    const auto columns = meshsync::as_row(*row);
    CHECK(columns && columns->version == 4 && columns->columns.size() == 4);
    CHECK(*columns->columns[1].as<std::string_view>() == "text");
    CHECK(meshsync::as_array(columns->columns[3]));
    CHECK(meshsync::as_row(*packed).status() == MESHSYNC_E_TYPE);
}

static void test_writes(meshsync::space &home)
{
    CHECK(home.put("notes", "a/1", "one"));
    CHECK(home.put("notes", "a/2", 2));
    CHECK(home.put("notes", "b", 1.5));
    CHECK(home.put("notes", "b", 9, meshsync::if_absent()).status() == MESHSYNC_E_CONFLICT);
    CHECK(home.put("notes", "c", UINT64_MAX).status() == MESHSYNC_E_LIMIT);
    CHECK(home.add("visits", "a", 5) && home.add("visits", "a"));
    CHECK(home.set_add("tags", "a", "red") && home.set_add("tags", "a", "blue"));
    CHECK(home.set_remove("tags", "a", "blue"));

    /* What a guard refuses can be meant. */
    meshsync_policy policy{};
    policy.size = sizeof policy;
    policy.guard_keys = 1;
    CHECK(home.set_add("tags", "b", "red") && home.set_add("tags", "b", "blue"));
    CHECK(meshsync_collection_set_policy(home.raw(), "tags", &policy, nullptr) == MESHSYNC_OK);
    CHECK(home.begin()->erase("tags", "b").commit().status() == MESHSYNC_E_REFUSED);
    CHECK(home.begin()->erase("tags", "b").commit().reason() == MESHSYNC_REASON_DELETE_GUARD);
    CHECK(home.begin()->erase("tags", "b").mass().commit());

    std::uint64_t due_ms = 0;
    auto timed = home.begin();
    auto shown = timed->ttl(std::chrono::hours(1)).put("notes", "timed", 1).pin();
    CHECK(shown && shown->get("notes", "timed"));
    CHECK(meshsync_entry_due(shown->raw(), &due_ms, nullptr) == MESHSYNC_OK && due_ms > 0);

    auto txn = home.begin();
    CHECK(txn);
    txn->put("docs", {"d", "title"}, "T").put("docs", {"d", "size", "x"}, 3).add("visits", "b", -2);
    auto own = txn->pin();
    CHECK(own && *own->get("docs", {"d", "title"})->as<std::string>() == "T");
    CHECK(txn->commit());

    /* The first failure is kept, and nothing is written. */
    txn = home.begin();
    txn->put("notes", "x", 1).put("nowhere", "x", 1).put("notes", "y", 1);
    auto failed = txn->commit();
    CHECK(failed.missing() &&
          std::string_view(failed.error().message).find("nowhere") != std::string_view::npos);
    /* Nor without commit(). */
    CHECK(home.begin()->put("notes", "x", 1).raw() != nullptr);
    CHECK(home.pin()->get("notes", "x").missing());

    /* Names that C cannot hold are refused, not cut. */
    CHECK(home.put(std::string_view("notes\0more", 10), "x", 1).status() == MESHSYNC_E_INVALID);
    CHECK(!home.put(std::string(65, 'n'), "x", 1));
    CHECK(!home.put("docs", meshsync::path{"1",  "2",  "3",  "4",  "5",  "6",  "7",  "8",  "9",
                                           "10", "11", "12", "13", "14", "15", "16", "17", "18",
                                           "19", "20", "21", "22", "23", "24", "25", "26", "27",
                                           "28", "29", "30", "31", "32", "33", "34"},
                    1));
}

static void test_reads(meshsync::space &home)
{
    auto pin = home.pin();
    CHECK(pin);
    auto one = pin->get("notes", "a/1");
    CHECK(one && *one->as<std::string_view>() == "one" && !one->conflict());
    CHECK(pin->get("notes", "none").missing());
    CHECK(*pin->get("visits", "a")->as<int>() == 6);
    CHECK(*pin->contains("tags", "a", "red") && !*pin->contains("tags", "a", "blue"));
    CHECK(*home.get<double>("notes", "b") == 1.5 && home.get<int>("notes", "none").missing());
    CHECK(pin->info()->changes > 0 && pin->siblings());

    std::string seen;
    for (auto [key, value] : pin->scan("notes", meshsync::prefix("a/"))) {
        seen += key;
        seen += value.type() == MESHSYNC_VALUE_INT ? "#" : "=";
    }
    CHECK(seen == "a/1=a/2#");
    seen.clear();
    for (const meshsync::item &field : pin->scan("docs", meshsync::below("d"))) {
        seen += std::string(field.key()) + " " + std::string(field.where()[0]) + ";";
    }
    CHECK(seen == "size d;title d;");
    meshsync::scan_options leaves;
    leaves.deep = true;
    leaves.descending = true;
    seen.clear();
    for (const meshsync::item &leaf : pin->scan("docs", leaves)) {
        seen += std::to_string(leaf.where().size());
    }
    CHECK(seen == "23");

    auto all = pin->scan("notes");
    CHECK(std::accumulate(all.begin(), all.end(), 0, [](int n, const auto &) { return n + 1; }) ==
          3);
    CHECK(all.status() == MESHSYNC_OK);
#if defined(__cpp_lib_ranges) && !defined(__clang__) /* Clang 14 fails in the views of GCC 12. */
    seen.clear();
    for (const meshsync::item &item :
         pin->scan("notes") | std::views::drop(1) | std::views::take(1)) {
        seen += item.key();
    }
    CHECK(seen == "a/2");
#endif
}

static void test_conflicts(meshsync::space &home)
{
    /* Two writes that did not see each other, as from two places. */
    CHECK(home.put("notes", "both", "x"));
    const std::string context(home.pin()->get("notes", "both")->context());
    CHECK(home.put("notes", "both", "longer", meshsync::with_context(context)));
    CHECK(home.put("notes", "both", "y", meshsync::with_context(context)));
    auto pin = home.pin();
    int found = 0;
    for (const meshsync::item &conflict : pin->conflicts()) {
        found += 1;
        CHECK(conflict.collection() == "notes" && conflict.key() == "both" && conflict.conflict());
        const auto values = *pin->siblings();
        CHECK(values.size() == 2 && *value_view(values[0].value).as<std::string>() == "longer");
        CHECK(home.put(conflict.collection(), conflict.where(), values[0].value));
    }
    CHECK(found == 1);
    CHECK(pin->renew());
    auto none = pin->conflicts();
    CHECK(none.begin() == none.end());
}

static void test_merge(meshsync::node &node, meshsync::space &home)
{
    CHECK(node.merge("joined", 1, [](const meshsync::siblings &given, meshsync::merged &out) {
        std::string text;
        for (const meshsync_sibling &sibling : given) {
            text += value_view(sibling.value).as<std::string>().value_or("");
        }
        (void)out.show(text);
    }));
    CHECK(home.ensure_merged("merged", "joined", 1));
    CHECK(home.put("merged", "k", "0"));
    const std::string context(home.pin()->get("merged", "k")->context());
    CHECK(home.put("merged", "k", "a", meshsync::with_context(context)));
    CHECK(home.put("merged", "k", "b", meshsync::with_context(context)));
    auto pin = home.pin();
    CHECK(*pin->get("merged", "k")->as<std::string>() == "ab");
}

static void test_events(meshsync::node &node, meshsync::space &home)
{
    auto feed = home.follow(meshsync::after(*home.pin()->cursor()));
    auto queue = node.events(home);
    auto txn = home.begin();
    std::atomic<int> told = 0;
    auto watcher = home.watch([&](const meshsync::event &event) {
        told += event->type == MESHSYNC_EVENT_PUT && event.key() == "seen" ? 1 : 0;
    });
    CHECK(feed && queue && watcher);
    CHECK(home.put("notes", "seen", 1));
    std::string text;
    for (const meshsync::event &event : feed->within()) {
        text += std::string(event.collection()) + "/" + event.key() + ":" +
                std::to_string(*event.value().as<int>());
        CHECK(home.follow(meshsync::after(event->cursor)));
    }
    CHECK(text == "notes/seen:1");
    for (const meshsync::event &event : queue->within(seconds(10))) {
        if (event->type == MESHSYNC_EVENT_PUT) {
            CHECK(event.key() == "seen");
            break;
        }
    }
    txn = home.begin();
    CHECK(txn->put("notes", "queued", 1).commit_queued(queue->raw(), 7));
    queue->wake();
    std::set<std::int32_t> types;
    for (const meshsync::event &event : queue->within(seconds(10))) {
        types.insert(event->type);
        CHECK(event->type != MESHSYNC_EVENT_COMMITTED || event->lsn == 7);
        if (types.count(MESHSYNC_EVENT_COMMITTED) + types.count(MESHSYNC_EVENT_WOKEN) == 2) {
            break;
        }
    }
    CHECK(types.size() >= 2 && queue->fd() >= 0);
    while (told == 0) {
        std::this_thread::yield();
    }
    *watcher = *home.watch([](const meshsync::event &) {});
    const int before = told;
    CHECK(home.put("notes", "seen", 2));
    CHECK(told == before); /* Its watcher is gone. */

    std::atomic<int> committed = 0;
    txn = home.begin();
    CHECK(txn->put("notes", "later", 1).commit_async([&](const auto &version) {
        committed = version ? 1 : 2;
    }));
    while (committed == 0) {
        std::this_thread::yield();
    }
    CHECK(committed == 1);
}

static void test_pair(meshsync::node &first, meshsync::space &home, const std::string &folder)
{
    const auto address = first.listen("127.0.0.1:0");
    meshsync::options options(folder);
    options.store_map_bytes = MAP_BYTES;
    auto second = meshsync::node::open(options);
    CHECK(address && second && second->start() && second->add_peer(*address));
    const std::string bundle = folder + "/bundle";
    CHECK(meshsync_bundle_create(home.raw(), bundle.c_str(), nullptr, nullptr, nullptr) == 0);
    auto adopted = second->adopt_bundle(bundle, "copy");
    CHECK(adopted && *adopted->pin()->get("notes", "a/1")->as<std::string>() == "one");
    CHECK(meshsync_space_leave(adopted->raw(), MESHSYNC_LEAVE_DISCARD, nullptr) == 0);
    auto joined = second->join(*home.invite(), "guest");
    CHECK(joined && second->find("guest") && joined->wait_synced(seconds(30)));
    const auto version = home.version();
    CHECK(version && joined->wait(*version, seconds(30)));
    CHECK(home.wait_peer(*version, first.peers()->at(0).id, seconds(30)));
    CHECK(home.wait_agreed(*version, seconds(30), 1) && !home.wait_agreed(*version, seconds(0), 2));
    CHECK(*joined->pin()->get("notes", "a/1")->as<std::string>() == "one");
    CHECK(home.peers()->size() == 1 && home.peers()->at(0).metered == 0);
    CHECK(!first.peers()->empty() && first.members()->size() == 2 && first.stats()->sessions == 1);
    CHECK(meshsync::text(*version).size() > 10);
}

/* What a function of the program destroys while the library calls it ends when that call is over. */
static void test_ends_in_callbacks(const std::string &folder)
{
    auto kept = std::make_shared<int>(0); /* By the node, with its functions. */
    meshsync::options options(folder);
    options.store_map_bytes = MAP_BYTES;
    options.on_log = [kept](std::int32_t, std::string_view, std::string_view) {};
    auto node = std::make_unique<meshsync::node>(*meshsync::node::open(options));
    options.on_log = nullptr;
    CHECK(node->start() && kept.use_count() == 2);
    auto home = *node->create("home");
    CHECK(home.ensure("notes"));

    std::unique_ptr<meshsync::watcher> own;
    std::atomic<int> called = 0;
    own = std::make_unique<meshsync::watcher>(*home.watch([&](const meshsync::event &) {
        own.reset();
        called += 1;
    }));
    CHECK(home.put("notes", "a", 1) && home.put("notes", "b", 1));
    std::atomic<bool> written = false;
    auto last = home.watch([&](const meshsync::event &event) {
        while (event->type == MESHSYNC_EVENT_PUT && !written) {
            std::this_thread::yield(); /* No call may be under way when a node closes. */
        }
        node.reset();
    });
    CHECK(home.put("notes", "c", 1));
    written = true;
    while (kept.use_count() != 1) {
        std::this_thread::yield();
    }
    CHECK(called == 1 && home.put("notes", "d", 1).status() == MESHSYNC_E_CANCELLED);

    std::atomic<int> closed = 0;
    auto again = meshsync::node::open(options);
    again->close_async([&] { closed = 1; });
    while (closed == 0) {
        std::this_thread::yield();
    }
    CHECK(again->raw() == nullptr);
}

#ifdef __cpp_exceptions
static void test_exceptions(meshsync::space &home)
{
    int thrown = 0;
    try {
        home.put("nowhere", "x", 1).value();
    } catch (const meshsync::failure &failure) {
        CHECK(failure.status() == MESHSYNC_E_NOT_FOUND && failure.what()[0] != '\0');
        thrown += 1;
    }
    /* A loop that cannot go on must not look like one that came to its end. */
    try {
        auto pin = home.pin().value();
        for (const auto &item : pin.scan("nowhere")) {
            (void)item;
        }
    } catch (const std::exception &) {
        thrown += 1;
    }
    CHECK(thrown == 2);

    std::atomic<int> handed = 0;
    auto watcher = home.watch(meshsync::guarded([](const meshsync::event &) { throw 1; },
                                                [&](const std::exception_ptr &) { handed += 1; }));
    CHECK(home.put("notes", "thrown", 1));
    while (handed == 0) {
        std::this_thread::yield();
    }
}
#endif

int main()
{
    std::string folder = (std::filesystem::temp_directory_path() / "msy-cpp-XXXXXX").string();
    CHECK(mkdtemp(folder.data()) != nullptr);
    {
        std::atomic<int> lines = 0;
        meshsync::options options(folder + "/first");
        options.on_log = [&](std::int32_t, std::string_view, std::string_view) { lines += 1; };
        options.log_level = MESHSYNC_LOG_DEBUG;
        options.store_map_bytes = MAP_BYTES;
        auto node = meshsync::node::open(options);
        CHECK(node && node->start());
        auto home = node->find_or_create("home");
        CHECK(home && node->find_or_create("home")->raw() == home->raw());
        CHECK(home->ensure("notes") && home->ensure("visits", MESHSYNC_COUNTER));
        CHECK(home->ensure("tags", MESHSYNC_SET) && home->ensure("docs", MESHSYNC_MAP));
        CHECK(home->collections()->size() == 4 && node->spaces()->size() == 1);
        test_values();
        test_arrays();
        test_writes(*home);
        test_arguments(*node, *home, folder + "/fourth");
        test_looks_back(*home);
        test_reads(*home);
        test_conflicts(*home);
        test_merge(*node, *home);
        test_events(*node, *home);
        test_pair(*node, *home, folder + "/second");
        test_transact(*home);
        test_ends_in_callbacks(folder + "/third");
#ifdef __cpp_exceptions
        test_exceptions(*home);
#endif
        CHECK(lines > 0);
        /* Handles may end in any order. */
        auto late = home->pin();
        {
            auto gone = std::move(*node);
        }
        CHECK(late->get("notes", "a/1").status() == MESHSYNC_E_CANCELLED);
    }
    std::filesystem::remove_all(folder);
    std::printf("%d checks\n", checks);
    return 0;
}
