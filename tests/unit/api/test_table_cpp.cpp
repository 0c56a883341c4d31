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
    }
    std::filesystem::remove_all(folder);
    return failures == 0 ? 0 : 1;
}
