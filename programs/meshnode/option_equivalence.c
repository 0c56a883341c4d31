/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether two values of a repeated option are equivalent, such as 60s and 1min. */
#include <errno.h>
#include <iconv.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/byte_size.h"
#include "cli.h"
#include "reader/encoding.h"

bool cli_same_file(const char *a, const char *b)
{
    struct stat first;
    struct stat second;
    return stat(a, &first) == 0 && stat(b, &second) == 0 && first.st_dev == second.st_dev &&
           first.st_ino == second.st_ino;
}

/* Skips slashes and "." components. */
static const char *path_skip(const char *at)
{
    while (at[0] == '/' || (at[0] == '.' && (at[1] == '/' || at[1] == '\0'))) {
        at++;
    }
    return at;
}

/* Compares two paths, which need not exist yet. */
static bool same_path(const char *a, const char *b)
{
    if (cli_same_file(a, b)) {
        return true;
    }
    if (a[0] == '\0' || b[0] == '\0' || (a[0] == '/') != (b[0] == '/')) {
        return false;
    }
    for (;;) {
        a = path_skip(a);
        b = path_skip(b);
        const size_t len = strcspn(a, "/");
        if (len != strcspn(b, "/") || strncmp(a, b, len) != 0) {
            return false;
        }
        if (len == 0) {
            return true;
        }
        a += len;
        b += len;
    }
}

static const char *input_path(const char *name)
{
    return strcmp(name, "-") == 0 ? "/dev/stdin" : name;
}

static bool same_number(const char *a, const char *b)
{
    uint64_t first = 0;
    uint64_t second = 0;
    return parse_u64(a, UINT64_MAX, &first) && parse_u64(b, UINT64_MAX, &second) && first == second;
}

static bool same_bytes(const char *a, const char *b)
{
    uint64_t first = 0;
    uint64_t second = 0;
    return msy_byte_size_parse(a, &first) && msy_byte_size_parse(b, &second) && first == second;
}

static bool same_boolean(const char *a, const char *b)
{
    bool first = false;
    bool second = false;
    return parse_boolean(a, &first) && parse_boolean(b, &second) && first == second;
}

static bool same_duration(const char *a, const char *b, uint64_t unit_ms)
{
    uint64_t first = 0;
    uint64_t second = 0;
    return meshsync_duration_parse(a, unit_ms, &first, NULL) == MESHSYNC_OK &&
           meshsync_duration_parse(b, unit_ms, &second, NULL) == MESHSYNC_OK && first == second;
}

static bool same_time(const char *a, const char *b)
{
    uint64_t first = 0;
    uint64_t second = 0;
    return meshsync_time_parse(a, &first, NULL) == MESHSYNC_OK &&
           meshsync_time_parse(b, &second, NULL) == MESHSYNC_OK && first == second;
}

/* Compares hexadecimal IDs, either of which may be abbreviated. */
static bool same_id(const char *a, const char *b)
{
    const size_t len = strnlen(a, strlen(b));
    return len > 0 && strncasecmp(a, b, len) == 0;
}

static bool same_hours(const char *a, const char *b)
{
    char *first = NULL;
    char *second = NULL;
    return strtoul(a, &first, 10) == strtoul(b, &second, 10) && *first == '-' && *second == '-' &&
           strtoul(first + 1, NULL, 10) % 24 == strtoul(second + 1, NULL, 10) % 24;
}

static bool is_tab(const char *text)
{
    return strcmp(text, "tab") == 0 || strcmp(text, "\\t") == 0 || strcmp(text, "\t") == 0;
}

struct decoded {
    char text[64];
    size_t left;
    int failure;
};

static struct decoded decode_pair(iconv_t converter, uint32_t pair)
{
    char bytes[4] = {(char)(pair >> 8), (char)pair, 0, 0};
    struct decoded result = {.left = sizeof bytes};
    char *in = bytes;
    char *out = result.text;
    size_t available = sizeof result.text;
    (void)iconv(converter, NULL, NULL, NULL, NULL); /* A reset cannot fail. */
    result.failure =
        iconv(converter, &in, &result.left, &out, &available) == (size_t)-1 ? errno : 0;
    return result;
}

/* Returns true if both encodings decode every pair of bytes identically. Comparing names is not
 * enough, because iconv does not expose its aliases (such as latin1 for ISO-8859-1). */
static bool same_encoding(const char *a, const char *b)
{
    if (strcasecmp(a, b) == 0) {
        return true;
    }
    if (!source_supports(a) || !source_supports(b)) {
        return false;
    }
    iconv_t converters[2] = {iconv_open("UTF-8", a), iconv_open("UTF-8", b)};
    bool same = converters[0] != (iconv_t)-1 && converters[1] != (iconv_t)-1;
    for (uint32_t pair = 0; same && pair <= UINT16_MAX; pair++) {
        const struct decoded first = decode_pair(converters[0], pair);
        const struct decoded second = decode_pair(converters[1], pair);
        same = first.left == second.left && first.failure == second.failure &&
               memcmp(first.text, second.text, sizeof first.text) == 0;
    }
    for (int i = 0; i < 2; i++) {
        if (converters[i] != (iconv_t)-1) {
            (void)iconv_close(converters[i]);
        }
    }
    return same;
}

bool cli_same_value(enum cli_option option, const char *a, const char *b)
{
    cli_options numbers =
        CLI_OPTIONS(CLI_OPT_LIMIT, CLI_OPT_ACK, CLI_OPT_PEERS, CLI_OPT_SKIP_LINES, CLI_OPT_GUARD,
                    CLI_OPT_SPACE_VERSION, CLI_OPT_LEVEL, CLI_OPT_USES, CLI_OPT_SYNCS_PER_DAY,
                    CLI_OPT_READERS_MAX, CLI_OPT_COMPRESSION, CLI_OPT_UNTIL);
    cli_options sizes =
        CLI_OPTIONS(CLI_OPT_RATE, CLI_OPT_PEER_RATE, CLI_OPT_BURST, CLI_OPT_DAY_BYTES,
                    CLI_OPT_SYNC_BUDGET, CLI_OPT_BUDGET, CLI_OPT_MIN_SIZE, CLI_OPT_MAX_SIZE,
                    CLI_OPT_CONTENT_MAX, CLI_OPT_AUDIT_MAX, CLI_OPT_DECRYPTED_MAX,
                    CLI_OPT_MEMTABLE_MAX, CLI_OPT_STORE_BYTES_MAX, CLI_OPT_STORE_MAP_BYTES,
                    CLI_OPT_MEMORY_BYTES_MAX, CLI_OPT_QUOTA, CLI_OPT_GUARD_BYTES, CLI_OPT_MEMORY);
    cli_options spans = CLI_OPTIONS(CLI_OPT_TTL, CLI_OPT_KEEP_SPAN, CLI_OPT_HISTORY,
                                    CLI_OPT_RETENTION, CLI_OPT_SINCE_TIME, CLI_OPT_UNTIL);
    cli_options times = CLI_OPTIONS(CLI_OPT_AT, CLI_OPT_TO, CLI_OPT_SINCE_TIME,
                                    CLI_OPT_SINCE_VERSION, CLI_OPT_UNTIL, CLI_OPT_EXPIRES);
    cli_options limits =
        CLI_OPTIONS(CLI_OPT_EXPIRES, CLI_OPT_TTL, CLI_OPT_GUARD, CLI_OPT_GUARD_BYTES);
    return strcmp(a, b) == 0 || (cli_options_have(numbers, option) && same_number(a, b)) ||
           (cli_options_have(sizes, option) && same_bytes(a, b)) ||
           (cli_options_have(spans, option) && same_duration(a, b, 0)) ||
           (strstr(cli_option_name(option), "-ms") != NULL && same_duration(a, b, 1)) ||
           (cli_options_have(CLI_OPTIONS(CLI_OPT_TIMEOUT, CLI_OPT_EXPIRES, CLI_OPT_GRACE),
                             option) &&
            same_duration(a, b, 1000)) ||
           (cli_options_have(times, option) && same_time(a, b)) ||
           (cli_options_have(CLI_OPTIONS(CLI_OPT_BY, CLI_OPT_WITHDRAW), option) && same_id(a, b)) ||
           (cli_options_have(CLI_OPTIONS(CLI_OPT_KEY, CLI_OPT_LAN_GROUP), option) &&
            strcasecmp(a, b) == 0) ||
           (cli_options_have(CLI_OPTIONS(CLI_OPT_FILE, CLI_OPT_SINCE), option) &&
            same_path(input_path(a), input_path(b))) ||
           (cli_options_have(CLI_OPTIONS(CLI_OPT_DIR, CLI_OPT_CONTENT_PATH), option) &&
            same_path(a, b)) ||
           (cli_options_have(limits, option) && parse_is_unlimited(a) && parse_is_unlimited(b)) ||
           (option == CLI_OPT_AUDIT && same_boolean(a, b)) ||
           (option == CLI_OPT_HOURS && same_hours(a, b)) ||
           (option == CLI_OPT_SEPARATOR && is_tab(a) && is_tab(b)) ||
           (option == CLI_OPT_ENCODING && same_encoding(a, b));
}
