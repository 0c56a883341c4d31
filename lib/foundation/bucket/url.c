/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and validates s3:// URLs and their settings. */
#include "bucket/url.h"

#include <stdlib.h>
#include <string.h>

#include "base/duration.h"
#include "base/error.h"

#define URL_WORD "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"

enum { URL_TIMEOUT_MS_MIN = 1000, URL_TIMEOUT_MS_MAX = 3600 * 1000 };

static bool url_consists_of(const char *text, const char *characters)
{
    return text[0] != '\0' && text[strspn(text, characters)] == '\0';
}

static int url_hex(char digit)
{
    static const char digits[] = "0123456789abcdef0123456789ABCDEF";
    const char *found = memchr(digits, digit, sizeof digits - 1);
    return found != NULL ? (int)(found - digits) % 16 : -1;
}

bool msy_bucket_unescape(const char *text, size_t len, char *out, size_t capacity)
{
    size_t used = 0;
    for (size_t at = 0; at < len; at++) {
        char byte = text[at];
        if (byte == '%') {
            if (len - at < 3 || url_hex(text[at + 1]) < 0 || url_hex(text[at + 2]) < 0) {
                return false;
            }
            byte = (char)(url_hex(text[at + 1]) * 16 + url_hex(text[at + 2]));
            at += 2;
        }
        if (byte == '\0' || used + 1 >= capacity) {
            return false;
        }
        out[used++] = byte;
    }
    out[used] = '\0';
    return true;
}

const char *msy_bucket_endpoint_problem(const char *endpoint)
{
    const char *host = strncmp(endpoint, "https://", 8) == 0  ? endpoint + 8
                       : strncmp(endpoint, "http://", 7) == 0 ? endpoint + 7
                                                              : "";
    const size_t len = strspn(host, URL_WORD ".:[]");
    if (strchr(endpoint, '@') != NULL) {
        return "must not hold credentials";
    }
    return len > 0 && (host[len] == '\0' || strcmp(host + len, "/") == 0 ||
                       (host[len] == '/' && url_consists_of(host + len, URL_WORD "./")))
               ? NULL
               : "must have the form https://HOST[:PORT] or http://HOST[:PORT]";
}

const char *msy_bucket_region_problem(const char *region)
{
    return url_consists_of(region, URL_WORD) && strlen(region) < 64 /* It is a DNS label. */
               ? NULL
               : "must be a name such as eu-west-1";
}

const char *msy_bucket_addressing_problem(const char *addressing)
{
    return strcmp(addressing, "path") == 0 || strcmp(addressing, "virtual") == 0 ||
                   strcmp(addressing, "auto") == 0
               ? NULL
               : "must be path, virtual or auto";
}

static const char *url_profile_problem(const char *profile)
{
    return url_consists_of(profile, URL_WORD " .@+:/") ? NULL : "must be the name of a profile";
}

static const char *url_timeout_problem(const char *text, uint64_t *ms)
{
    struct msy_duration duration = {.ms = 0};
    const bool parsed = msy_duration_parse(text, 1000, &duration, NULL) == MESHSYNC_OK;
    *ms = duration.ms;
    return parsed && *ms >= URL_TIMEOUT_MS_MIN && *ms <= URL_TIMEOUT_MS_MAX
               ? NULL
               : "must be between 1s and 1h";
}

static const char *url_part_problem(const char *text)
{
    const unsigned long mib = url_consists_of(text, "0123456789") ? strtoul(text, NULL, 10) : 0;
    return mib >= 5 && mib <= 4096 ? NULL : "must be a number from 5 to 4096";
}

static meshsync_status url_parse_query(const char *query, struct bucket_url *url,
                                       meshsync_error *error)
{
    char timeout[BUCKET_SETTING_BYTES] = "";
    char part_mib[BUCKET_SETTING_BYTES] = "";
    const struct {
        const char *name;
        char *value;
        const char *(*problem)(const char *value);
    } settings[] = {{"endpoint", url->endpoint, msy_bucket_endpoint_problem},
                    {"region", url->region, msy_bucket_region_problem},
                    {"profile", url->profile, url_profile_problem},
                    {"addressing", url->addressing, msy_bucket_addressing_problem},
                    {"part_mib", part_mib, url_part_problem},
                    {"timeout", timeout, NULL}};
    const size_t count = sizeof settings / sizeof settings[0];
    for (const char *at = query; *at != '\0';) {
        const size_t len = strcspn(at + 1, "&");
        const size_t name_len = strcspn(at + 1, "=&");
        size_t i = 0;
        while (i < count && (strlen(settings[i].name) != name_len ||
                             memcmp(settings[i].name, at + 1, name_len) != 0)) {
            i++;
        }
        if (i == count || name_len == len) {
            return msy_fail(error, MESHSYNC_E_INVALID,
                            "an s3:// URL takes only endpoint=, region=, profile=, addressing=, "
                            "part_mib= and timeout=; put credentials in variables or in a profile");
        }
        char *value = settings[i].value;
        const char *problem = value[0] != '\0' ? "must be given only once"
                              : !msy_bucket_unescape(at + name_len + 2, len - name_len - 1, value,
                                                     BUCKET_SETTING_BYTES)
                                  ? "must have at most 255 bytes, with %25 for each %"
                              : settings[i].problem != NULL
                                  ? settings[i].problem(value)
                                  : url_timeout_problem(value, &url->timeout_ms);
        if (problem != NULL) {
            return msy_fail(error, MESHSYNC_E_INVALID, "%s= in the s3:// URL %s", settings[i].name,
                            problem);
        }
        at += len + 1;
    }
    url->part_bytes = (uint64_t)strtoul(part_mib, NULL, 10) << 20;
    return MESHSYNC_OK;
}

meshsync_status msy_bucket_url_parse(const char *text, struct bucket_url *url,
                                     meshsync_error *error)
{
    *url = (struct bucket_url){.timeout_ms = 0};
    if (strncmp(text, BUCKET_SCHEME, strlen(BUCKET_SCHEME)) != 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the URL must have the form s3://BUCKET/PATH");
    }
    const char *bucket = text + strlen(BUCKET_SCHEME);
    const size_t bucket_len = strcspn(bucket, "/?");
    if (strcspn(bucket, ":@") < bucket_len) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "an s3:// URL must not hold credentials or a host; set AWS_ACCESS_KEY_ID "
                        "and AWS_SECRET_ACCESS_KEY, and write s3://BUCKET/PATH?endpoint=URL");
    }
    if (bucket_len == 0 || bucket_len >= sizeof url->bucket || bucket[0] == '.' ||
        strspn(bucket, URL_WORD ".") != bucket_len) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the s3:// URL has no valid bucket name; write s3://BUCKET/PATH");
    }
    memcpy(url->bucket, bucket, bucket_len);
    const char *path = bucket + bucket_len + (bucket[bucket_len] == '/');
    const size_t path_len = strcspn(path, "?");
    if (!msy_bucket_unescape(path, path_len, url->path, sizeof url->path)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the path of an s3:// URL must have at most 1,024 bytes, with %%25 for "
                        "each %%");
    }
    return url_parse_query(path + path_len, url, error);
}
