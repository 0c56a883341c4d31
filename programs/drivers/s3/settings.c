/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves the settings, and builds the address of a bucket or an object from them. */
#include "drivers/s3/settings.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "drivers/s3/sign.h"

enum { TIMEOUT_MS = 30000, ATTEMPTS_MAX = 100 };

static struct span settings_either(struct span first, struct span second)
{
    return first.data != NULL ? first : second;
}

static struct span settings_variables(const char *first, const char *second)
{
    return settings_either(span_of(s3_variable(first)), span_of(s3_variable(second)));
}

static struct span settings_endpoint(struct s3_profile *profile, bool is_sts)
{
    const struct span services = s3_profile_get(profile, "services");
    struct span value = settings_variables(is_sts ? "AWS_ENDPOINT_URL_STS" : "AWS_ENDPOINT_URL_S3",
                                           "AWS_ENDPOINT_URL");
    if (value.data == NULL && services.data != NULL) {
        value = s3_ini_get(text_span(&profile->config), "services", services,
                           is_sts ? "sts.endpoint_url" : "s3.endpoint_url");
    }
    return settings_either(value, s3_profile_get(profile, "endpoint_url"));
}

/* Returns the host of a valid endpoint, without its port. */
static struct span settings_host(const char *endpoint)
{
    const char *host = strchr(endpoint, ':') + strlen("://");
    const size_t len = strcspn(host, host[0] == '[' ? "]/" : ":/");
    return (struct span){host, len + (host[len] == ']')};
}

static bool settings_ipv4(struct span host, struct in_addr *address)
{
    char name[BUCKET_SETTING_BYTES];
    (void)snprintf(name, sizeof name, "%.*s", (int)host.len, host.data);
    return inet_pton(AF_INET, name, address) == 1;
}

/* An endpoint of Backblaze B2 serves only the region in its name. */
static void settings_follow_host(struct bucket_url *url)
{
    const char *start = strstr(url->endpoint, "://s3.");
    const char *region = start != NULL ? start + strlen("://s3.") : "";
    const size_t len = strspn(region, "abcdefghijklmnopqrstuvwxyz0123456789-");
    if (len > 0 && strncmp(region + len, ".backblazeb2.com", strlen(".backblazeb2.com")) == 0) {
        memcpy(url->region, region, len);
        url->region[len] = '\0';
    }
}

static meshsync_status settings_fill(struct bucket_url *url, struct s3_profile *profile,
                                     meshsync_error *error)
{
    const bool is_sts = url->bucket[0] == '\0';
    const struct span region = settings_either(
        settings_variables("AWS_REGION", "AWS_DEFAULT_REGION"), s3_profile_get(profile, "region"));
    const struct {
        const char *name;
        char *value;
        struct span fallback;
        const char *(*problem)(const char *value);
    } settings[] = {
        {is_sts ? "AWS_ENDPOINT_URL_STS or the endpoint_url of sts"
                : "AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL or endpoint_url",
         url->endpoint, settings_endpoint(profile, is_sts), msy_bucket_endpoint_problem},
        {"AWS_REGION, AWS_DEFAULT_REGION or region", url->region,
         settings_either(region, span_of("us-east-1")), msy_bucket_region_problem},
        {"addressing_style", url->addressing,
         settings_either(s3_profile_get(profile, "s3.addressing_style"), span_of("auto")),
         msy_bucket_addressing_problem}};
    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++) {
        const struct span fallback = settings[i].fallback;
        char *value = settings[i].value;
        if (value[0] == '\0' && fallback.data == NULL) {
            continue;
        }
        const bool fits = value[0] != '\0' || fallback.len < BUCKET_SETTING_BYTES;
        if (value[0] == '\0') {
            (void)snprintf(value, BUCKET_SETTING_BYTES, "%.*s", (int)fallback.len, fallback.data);
        }
        const char *problem = fits ? settings[i].problem(value) : "must have at most 255 bytes";
        if (problem != NULL) {
            return msy_fail(error, MESHSYNC_E_INVALID, "%s %s", settings[i].name, problem);
        }
    }
    settings_follow_host(url);
    return MESHSYNC_OK;
}

meshsync_status s3_settings_resolve(struct s3_settings *settings, const struct bucket_url *url,
                                    struct s3_profile *profile, meshsync_error *error)
{
    const struct span ca_file = settings_either(span_of(s3_variable("AWS_CA_BUNDLE")),
                                                s3_profile_get(profile, "ca_bundle"));
    const struct span attempts = settings_either(span_of(s3_variable("AWS_MAX_ATTEMPTS")),
                                                 s3_profile_get(profile, "max_attempts"));
    int64_t number = 0;
    if (attempts.data != NULL &&
        (!scan_int(attempts, &number) || number < 1 || number > ATTEMPTS_MAX)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "AWS_MAX_ATTEMPTS or max_attempts must be a number from 1 to 100");
    }
    settings->attempts = (uint32_t)number;
    settings->ca_file.len = 0;
    text_add(&settings->ca_file, ca_file.data, ca_file.len);
    settings->url = *url;
    settings->url.timeout_ms = url->timeout_ms != 0 ? url->timeout_ms : TIMEOUT_MS;
    const meshsync_status status = settings_fill(&settings->url, profile, error);
    if (status != MESHSYNC_OK || settings->url.endpoint[0] == '\0' ||
        strcmp(settings->url.addressing, "virtual") != 0) {
        return status;
    }
    struct in_addr address;
    const struct span host = settings_host(settings->url.endpoint);
    return host.data[0] == '[' || settings_ipv4(host, &address)
               ? msy_fail(error, MESHSYNC_E_INVALID,
                          "virtual addressing needs an endpoint with a host name, not an IP "
                          "address; use addressing=path")
               : MESHSYNC_OK;
}

/* A name with a dot would not match AWS's wildcard certificate. */
static bool settings_is_label(const char *bucket)
{
    const size_t len = strspn(bucket, "abcdefghijklmnopqrstuvwxyz0123456789-");
    return bucket[len] == '\0' && len >= 3 && len <= 63 && bucket[0] != '-' &&
           bucket[len - 1] != '-';
}

static bool settings_ends_with(struct span text, const char *suffix)
{
    const size_t len = strlen(suffix);
    return text.len >= len && memcmp(text.data + text.len - len, suffix, len) == 0;
}

void s3_address_of(const struct bucket_url *url, const char *key, struct s3_address *address)
{
    char aws[2 * BUCKET_SETTING_BYTES];
    (void)snprintf(aws, sizeof aws, "https://%s.%s.amazonaws.com%s",
                   url->bucket[0] != '\0' ? "s3" : "sts", url->region,
                   strncmp(url->region, "cn-", 3) == 0 ? ".cn" : "");
    const char *endpoint = url->endpoint[0] != '\0' ? url->endpoint : aws;
    const bool in_host = strcmp(url->addressing, "auto") == 0
                             ? endpoint == aws && settings_is_label(url->bucket)
                             : strcmp(url->addressing, "virtual") == 0;
    const struct span host = settings_host(endpoint);
    struct span port = {host.data + host.len, strcspn(host.data + host.len, "/")};
    struct span base = span_of(port.data + port.len);
    struct in_addr number;
    address->tls = strncmp(endpoint, "https:", 6) == 0;
    address->loopback = span_is(host, "localhost") || settings_ends_with(host, ".localhost") ||
                        span_is(host, "[::1]") ||
                        (settings_ipv4(host, &number) && ntohl(number.s_addr) >> 24 == 127);
    port.len = span_is(port, address->tls ? ":443" : ":80") ? 0 : port.len;
    base.len -= settings_ends_with(base, "/");
    address->host.len = address->path.len = 0;
    text_printf(&address->host, "%s%s%.*s", in_host ? url->bucket : "", in_host ? "." : "",
                (int)(host.len + port.len), host.data);
    text_printf(&address->path, "%.*s/%s%s", (int)base.len, base.data, in_host ? "" : url->bucket,
                !in_host && key != NULL ? "/" : "");
    s3_escape(&address->path, key != NULL ? key : "", "/");
    (void)text_str(&address->path);
}
