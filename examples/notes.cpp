/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Demonstrates the C++ API: single writes, a transaction, a prefix scan and conflict resolution.
 * value() throws meshsync::failure if a call failed.
 */
#include <iostream>

#include <meshsync/meshsync.hpp>

/* Resolves each conflict by keeping the longest of the concurrent values. */
static void resolve(meshsync::space home)
{
    /* [conflicts] */
    auto pin = home.pin().value();
    for (const auto &conflict : pin.conflicts()) {
        std::string longest;
        for (const auto &sibling : pin.siblings().value()) {
            auto text = meshsync::value_view(sibling.value).as<std::string>().value_or("");
            longest = text.size() > longest.size() ? text : longest;
        }
        /* Replaces only the values in this snapshot, not values that arrived later. */
        home.put(conflict.collection(), conflict.where(), longest,
                 meshsync::with_context(conflict.context()))
            .value();
    }
    /* [conflicts end] */
}

int main(int argc, char **argv)
{
    const char *folder = argc > 1 ? argv[1] : "notes-data";
    try {
        /* [notes] */
        auto node = meshsync::node::open(folder).value();
        auto home = node.find_or_create("home").value();
        home.ensure("notes").value();
        home.put("notes", "todo/1", "water the plants").value();

        auto txn = home.begin().value(); /* Aborted unless commit() is called. */
        txn.put("notes", "todo/2", "feed the cat").put("notes", "done", 17);
        txn.commit().value();

        auto pin = home.pin().value();
        for (auto [key, value] : pin.scan("notes", meshsync::prefix("todo/"))) {
            std::cout << key << ": " << value.as<std::string_view>().value() << '\n';
        }
        std::cout << home.get<int>("notes", "done").value_or(0) << " done\n";
        /* [notes end] */
        resolve(home);
    } catch (const meshsync::failure &failure) {
        std::cerr << "notes: " << failure.what() << '\n';
        return 1;
    }
    return 0;
}
