/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file encryption.hpp
 * @brief Sources for options::on_secret, and the C++ forms of the functions in encryption.h.
 *
 * Threads: a source runs on the thread of the call that needs the secret. Only one thread may use
 * secret_prompt() at a time.
 */
#ifndef MESHSYNC_ENCRYPTION_HPP
#define MESHSYNC_ENCRYPTION_HPP

#include <meshsync/encryption.h>
#include <meshsync/meshsync.hpp>
#include <meshsync/secret.h>

#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <unistd.h>

namespace meshsync
{
inline namespace MESHSYNC_CPP
{
namespace detail
{
inline meshsync_status no_secret(meshsync_error *error, const char *message) noexcept
{
    error->status = MESHSYNC_E_SECRET;
    std::snprintf(error->message, sizeof error->message, "%s", message);
    return MESHSYNC_E_SECRET;
}

inline meshsync_status read_secret(std::FILE *file, int (*close)(std::FILE *), const char *failure,
                                   std::uint8_t *secret, std::size_t *len,
                                   meshsync_error *error) noexcept
{
    if (file == nullptr) {
        return no_secret(error, failure);
    }
    std::setbuf(file, nullptr); /* A buffer would keep a copy. */
    *len = std::fread(secret, 1, MESHSYNC_SECRET_BYTES_MAX, file);
    *len += std::fgetc(file) != EOF ? 1U : 0U;
    const bool failed = std::ferror(file) != 0;
    return close(file) != 0 || failed ? no_secret(error, failure)
                                      : meshsync_secret_normalize(secret, len, error);
}

template <class Call> result<void> with_options(const options &given, Call call)
{
    if (given.path == nullptr && has_null(given.folder)) {
        return null_in_text();
    }
    const meshsync_options raw = given.raw();
    return done([&](auto *error) { return call(&raw, error); });
}
} // namespace detail

/** Reads the secret from a file or a pipe. */
inline secret_source secret_file(std::string path)
{
    return [path = std::move(path)](bool, auto *secret, auto *len, auto *error) {
        return detail::read_secret(
            detail::has_null(path) ? nullptr : std::fopen(path.c_str(), "re"), std::fclose,
            "cannot read the secret file; check its path and permissions", secret, len, error);
    };
}

/** Runs a shell command that prints the secret. The command gets no standard input. */
inline secret_source secret_command(const std::string &command)
{
    return [line = "exec </dev/null\n" + command](bool, auto *secret, auto *len, auto *error) {
        return detail::read_secret(
            detail::has_null(line) ? nullptr : ::popen(line.c_str(), "re"), ::pclose,
            "the secret command failed; it must print only the secret, and exit with 0", secret,
            len, error);
    };
}

/** Reads the systemd credential meshsync.secret. */
inline secret_source secret_credential()
{
    const char *directory = std::getenv("CREDENTIALS_DIRECTORY");
    if (directory != nullptr && directory[0] != '\0') {
        return secret_file(std::string(directory) + "/meshsync.secret");
    }
    return [](bool, auto *, auto *, auto *error) {
        return detail::no_secret(error, "there is no secret; load the credential meshsync.secret");
    };
}

/** Asks on the terminal, without an echo, and twice for a new secret. */
inline secret_source secret_prompt()
{
    return [](bool is_new, std::uint8_t *secret, std::size_t *len, meshsync_error *error) {
        std::FILE *terminal = std::fopen("/dev/tty", "re"); /* getpass() would use stdin instead. */
        char *text = terminal != nullptr && std::fclose(terminal) == 0
                         ? ::getpass(is_new ? "New secret: " : "Secret: ")
                         : nullptr;
        if (text == nullptr) {
            return detail::no_secret(error,
                                     "there is no terminal; use another source of the secret");
        }
        *len = ::strnlen(text, MESHSYNC_SECRET_BYTES_MAX);
        std::memcpy(secret, text, *len);
        ::explicit_bzero(text, *len);
        bool confirmed = !is_new;
        if (is_new && (text = ::getpass("Repeat the new secret: ")) != nullptr) {
            confirmed = std::strlen(text) == *len && std::memcmp(secret, text, *len) == 0;
            ::explicit_bzero(text, std::strlen(text));
        }
        return confirmed ? meshsync_secret_normalize(secret, len, error)
                         : detail::no_secret(error, "the two secrets differ; try again");
    };
}

/** Returns how the node in a folder is protected; see meshsync_key_inspect(). */
inline result<meshsync_key_info> protection(const std::string &folder)
{
    if (detail::has_null(folder)) {
        return detail::null_in_text();
    }
    return detail::give_sized<meshsync_key_info>(
        [&](auto *out, auto *error) { return meshsync_key_inspect(folder.c_str(), out, error); });
}

/** Sets a node's secret to @p next. `on_secret` gives the existing one, if there is one. */
inline result<void> protect(const options &given, const secret_source &next)
{
    options both = given;
    both.on_secret = [&](bool is_new, auto *secret, auto *len, auto *error) {
        const secret_source &source = is_new ? next : given.on_secret;
        return source ? source(is_new, secret, len, error)
                      : detail::no_secret(error, "a secret is missing; give a source for it");
    };
    return detail::with_options(both, meshsync_key_protect);
}

/** Removes the secret of an unencrypted node; see meshsync_key_unprotect(). */
inline result<void> unprotect(const options &given)
{
    return detail::with_options(given, meshsync_key_unprotect);
}

/** Encrypts a closed node, or replaces its store key; see meshsync_encrypt(). */
inline result<void> encrypt(const options &given)
{
    return detail::with_options(given, meshsync_encrypt);
}

} // namespace MESHSYNC_CPP
} // namespace meshsync

#endif
