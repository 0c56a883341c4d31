/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that the C++ wrapper stores and reads files, and controls a folder. */
#include <meshsync/meshsync.hpp>

#include <cstdio>
#include <cstdlib>
#include <filesystem>

static int failures;

#define CHECK(condition)                                                                           \
    ((condition) ? 0 : (failures++, std::fprintf(stderr, "line %d: %s\n", __LINE__, #condition)))

static void check_contents(meshsync::space &space, const std::string &directory)
{
    auto files = space.contents();
    auto writer = files.create().value();
    writer.write(std::string(5 << 20, 'x')).value();
    writer.write("end").value();
    space.ensure("models").value();
    files.wait(space.put("models", "a", writer.finish().value()).value()).value();
    CHECK(!writer.write("more"));
    CHECK(space.get<std::string>("models", "a").status() == MESHSYNC_E_TYPE);
    CHECK(meshsync::reference::from(7).status() == MESHSYNC_E_TYPE);

    const auto model = space.file("models", "a").value();
    char tail[8] = "";
    CHECK(files.open(model).value().read(5 << 20, tail, 7).value() == 3);
    CHECK(std::string(tail) == "end");
    std::uint64_t done = 0;
    meshsync::content_options options;
    options.progress = [&](const auto &now) { return done = now.done_bytes, true; };
    files.save(files.ready("models", "a").value(), directory + "/copy", options).value();
    CHECK(done == model.describe().value().bytes);
    CHECK(files.info(files.add(directory + "/copy").value()).value().local_bytes == done);
    CHECK(files.add(std::string("a\0b", 3)).status() == MESHSYNC_E_INVALID);
    CHECK(files.fetch({model}) && files.prefetch({model}) && files.sync());
    CHECK(files.pin("run", {model}) && files.unpin("run") && files.unpin("run").missing());
    CHECK(files.set_rules({meshsync_content_rule{}}) && files.rules().value().size() == 1);
    CHECK(files.verify().value().count == 1 && files.clean().value().count == 0);
    CHECK(files.status().value().count == 1);
}

static void check_folder(meshsync::folder folder, const std::string &directory)
{
    std::string absent;
    folder.add(directory).value();
    folder.sync(std::chrono::minutes(1)).value();
    CHECK(std::filesystem::file_size(directory + "/a") == folder.info().value().bytes);
    CHECK(folder.release("a").value() == 1);
    folder.list(MESHSYNC_FOLDER_ABSENT, [&](const auto &item) { absent += item.path; }).value();
    CHECK(absent == "a" && folder.get().value() == 1);
    CHECK(folder.restore().value() + folder.approve().value() == 0);
    CHECK(folder.remove() && folder.info().missing());
}

int main()
{
    std::string folder = (std::filesystem::temp_directory_path() / "meshsync-XXXXXX").string();
    if (mkdtemp(folder.data()) == nullptr) {
        return 2;
    }
    {
        auto node = meshsync::node::open(folder + "/node").value();
        auto space = node.create("lab").value();
        check_contents(space, folder);
        check_folder(space.folder("models"), folder + "/synced");
    }
    std::filesystem::remove_all(folder);
    return failures == 0 ? 0 : 1;
}
