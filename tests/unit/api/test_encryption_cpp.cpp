/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that the C++ wrapper protects, encrypts and unlocks a node with its sources of secrets. */
#include <meshsync/encryption.hpp>

#include <filesystem>
#include <fstream>

static int failures;

#define CHECK(condition)                                                                           \
    ((condition) ? 0 : (failures++, std::fprintf(stderr, "line %d: %s\n", __LINE__, #condition)))

int main()
{
    std::string folder = std::filesystem::temp_directory_path() / "meshsync-cpp-XXXXXX";
    if (mkdtemp(folder.data()) == nullptr) {
        return 2;
    }
    const std::string text = "0123456789abcdefghijklmnopqrstuvwxyz";
    std::ofstream(folder + "/meshsync.secret") << "\xef\xbb\xbf" << text << "\r\n";
    setenv("CREDENTIALS_DIRECTORY", folder.c_str(), 1);
    meshsync::options options(folder + "/node");
    options.cost = MESHSYNC_COST_MINIMAL;
    const auto open_with = [&](meshsync::secret_source source) {
        options.on_secret = std::move(source);
        return meshsync::node::open(options).status();
    };
    CHECK(open_with({}) == MESHSYNC_OK);
    CHECK(meshsync::protect(options, meshsync::secret_credential()));
    CHECK(open_with({}) == MESHSYNC_E_SECRET);
    CHECK(open_with(meshsync::secret_file(folder)) == MESHSYNC_E_SECRET);
    CHECK(open_with(meshsync::secret_command("echo " + text + "; false")) == MESHSYNC_E_SECRET);
    CHECK(open_with(meshsync::secret_command("echo " + text)) == MESHSYNC_OK);
    CHECK(meshsync::unprotect(options) &&
          !meshsync::protection(options.folder).value().is_protected);
    CHECK(meshsync::encrypt(options) && meshsync::protection(options.folder).value().is_encrypted);
    CHECK(open_with(meshsync::secret_file(folder + "/meshsync.secret")) == MESHSYNC_OK);
    std::filesystem::remove_all(folder);
    return failures == 0 ? 0 : 1;
}
