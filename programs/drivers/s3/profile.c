/* SPDX-License-Identifier: Apache-2.0 */
/* Reads AWS's shared files. inih does not fit: they have nested keys, lines longer than its limit,
 * and no comments after a value. */
#include "drivers/s3/profile.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/error.h"

enum {
    FILE_BYTES_MAX = 4 * 1024 * 1024,
    FILE_BLOCK_BYTES = 16 * 1024
}; /* Thousands of profiles. */

static bool ini_is_blank(char byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r';
}

static struct span ini_trim(const char *begin, const char *end)
{
    while (begin < end && ini_is_blank(*begin)) {
        begin++;
    }
    while (end > begin && ini_is_blank(end[-1])) {
        end--;
    }
    return (struct span){begin, (size_t)(end - begin)};
}

static bool ini_is_section(struct span line, const char *kind, struct span name)
{
    const char *end = memchr(line.data, ']', line.len);
    if (end == NULL) {
        return false;
    }
    struct span title = ini_trim(line.data + 1, end);
    const size_t len = kind != NULL ? strlen(kind) : 0;
    if (len > 0 && title.len > len && memcmp(title.data, kind, len) == 0 &&
        ini_is_blank(title.data[len])) {
        title = ini_trim(title.data + len, end);
    } else if (len > 0 && !span_is(name, "default")) { /* Only this one needs no kind. */
        return false;
    }
    if (title.len >= 2 && (title.data[0] == '"' || title.data[0] == '\'') &&
        title.data[title.len - 1] == title.data[0]) {
        title = (struct span){title.data + 1, title.len - 2};
    }
    return title.len == name.len && memcmp(title.data, name.data, name.len) == 0;
}

static bool ini_is_key(struct span outer, struct span inner, const char *key)
{
    const size_t skipped = outer.data != NULL ? outer.len + 1 : 0;
    return strlen(key) == skipped + inner.len &&
           (skipped == 0 ||
            (strncasecmp(key, outer.data, outer.len) == 0 && key[outer.len] == '.')) &&
           strncasecmp(key + skipped, inner.data, inner.len) == 0;
}

struct span s3_ini_get(struct span file, const char *kind, struct span name, const char *key)
{
    const struct span absent = {NULL, 0};
    struct span found = absent;
    struct span outer = absent;
    size_t outer_indent = 0;
    bool inside = false;
    size_t at = file.len >= 3 && memcmp(file.data, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    while (at < file.len) {
        const char *begin = file.data + at;
        const char *end = memchr(begin, '\n', file.len - at);
        end = end != NULL ? end : file.data + file.len;
        at = (size_t)(end - file.data) + 1;
        const struct span line = ini_trim(begin, end);
        if (line.len == 0 || line.data[0] == '#' || line.data[0] == ';') {
            continue;
        }
        if (line.data[0] == '[') {
            inside = ini_is_section(line, kind, name);
            outer = absent;
            found = inside && key == NULL ? line : found;
            continue;
        }
        const char *sign = line.data;
        while (sign < end && *sign != '=' && *sign != ':') {
            sign++;
        }
        if (!inside || key == NULL || sign == end) {
            continue;
        }
        const size_t indent = (size_t)(line.data - begin);
        const struct span own = ini_trim(line.data, sign);
        const struct span value = ini_trim(sign + 1, end);
        outer = indent > outer_indent ? outer : absent;
        if (value.len > 0 && ini_is_key(outer, own, key)) {
            found = value;
        } else if (value.len == 0 && outer.data == NULL) {
            outer = own;
            outer_indent = indent;
        }
    }
    return found;
}

const char *s3_variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

int s3_file_read(const char *path, struct text *contents)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
    if (fd < 0) {
        return errno;
    }
    ssize_t n = 1;
    while (n > 0 && contents->len <= FILE_BYTES_MAX) {
        n = read(fd, text_reserve(contents, FILE_BLOCK_BYTES), FILE_BLOCK_BYTES);
        contents->len += n > 0 ? (size_t)n : 0;
    }
    const int number = n < 0 ? errno : n > 0 ? EFBIG : 0;
    (void)close(fd);
    return number;
}

static meshsync_status profile_load_file(const char *variable, const char *fallback,
                                         struct text *contents, meshsync_error *error)
{
    const char *given = s3_variable(variable);
    const char *name = given != NULL ? given : fallback;
    const char *home = s3_variable("HOME");
    const bool in_home = strncmp(name, "~/", 2) == 0;
    struct text path = {.len = 0};
    text_printf(&path, "%s%s", in_home && home != NULL ? home : "", name + in_home);
    contents->len = 0;
    const int number = in_home && home == NULL ? ENOENT : s3_file_read(path.data, contents);
    /* A service may be shut out of its home directory, and then has no default file. */
    const bool absent = number == ENOENT || (given == NULL && access(path.data, F_OK) != 0);
    const meshsync_status status =
        number == 0 || absent ? MESHSYNC_OK
                              : msy_fail_errno(error, MESHSYNC_E_REFUSED, number,
                                               "set %s to a readable file; cannot read '%.120s'",
                                               variable, path.data);
    text_fini(&path);
    return status;
}

struct span s3_profile_get(struct s3_profile *profile, const char *key)
{
    const struct span name = span_of(profile->name);
    const struct span value = s3_ini_get(text_span(&profile->credentials), NULL, name, key);
    return value.data != NULL ? value
                              : s3_ini_get(text_span(&profile->config), "profile", name, key);
}

meshsync_status s3_profile_load(struct s3_profile *profile, const struct bucket_url *url,
                                meshsync_error *error)
{
    const char *named = url->profile[0] != '\0' ? url->profile : s3_variable("AWS_PROFILE");
    named = named != NULL ? named : s3_variable("AWS_DEFAULT_PROFILE");
    profile->name = named != NULL ? named : "default";
    meshsync_status status =
        profile_load_file("AWS_CONFIG_FILE", "~/.aws/config", &profile->config, error);
    if (status == MESHSYNC_OK) {
        status = profile_load_file("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials",
                                   &profile->credentials, error);
    }
    if (status == MESHSYNC_OK && strcmp(profile->name, "default") != 0 &&
        s3_profile_get(profile, NULL).data == NULL) {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "the profile '%.60s' does not exist; add it to ~/.aws/config, or check "
                        "AWS_CONFIG_FILE and AWS_SHARED_CREDENTIALS_FILE",
                        profile->name);
    }
    return status;
}
