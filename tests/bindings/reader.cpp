/* SPDX-License-Identifier: Apache-2.0 */
/* The C++ reader of test_one_answer.py, which describes its output. Usage: reader FOLDER TABLE */
#include <iostream>

#include <meshsync/meshsync.hpp>

int main(int, char **argv)
try {
    meshsync::node node = meshsync::node::open(meshsync::options(argv[1])).value();
    meshsync::space space = node.find("lab").value();
    meshsync::table table = space.table(argv[2]).value();
    meshsync::snapshot now = space.pin().value();
    meshsync::table_rows rows = table.scan(now);
    for (const meshsync::table_row &row : rows) {
        std::cout << "[\"" << row.key() << "\",\"" << row.get<std::string>("label").value() << "\","
                  << row.get<std::int64_t>("score").value() << ","
                  << row.get<std::int64_t>("stock").value() << "]\n";
    }
} catch (const std::exception &failure) {
    std::cerr << failure.what() << "\n";
    return 1;
}
