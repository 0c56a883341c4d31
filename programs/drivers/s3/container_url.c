/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the URL of a container's credentials, and checks its host. */
#include "drivers/s3/container_url.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/error.h"
#include "drivers/s3/sign.h"

#define CONTAINER_ECS "169.254.170.2"
#define CONTAINER_EKS "169.254.170.23"
#define CONTAINER_EKS_IPV6 "fd00:ec2::23"

/* Accepts only a host and a port before the path, so that libcurl cannot find another host. */
static bool container_host_is_local(const char *authority)
{
    const bool is_ipv6 = authority[0] == '[';
    const char *start = authority + is_ipv6;
    const size_t len = strcspn(start, is_ipv6 ? "]" : ":/?");
    const char *rest = start + len + (start[len] == ']');
    rest += rest[0] == ':' ? 1 + strspn(rest + 1, "0123456789") : 0;
    char host[INET6_ADDRSTRLEN];
    if (len >= sizeof host || (is_ipv6 && start[len] != ']') ||
        (rest[0] != '\0' && rest[0] != '/' && rest[0] != '?')) {
        return false;
    }
    (void)snprintf(host, sizeof host, "%.*s", (int)len, start);
    if (is_ipv6) {
        struct in6_addr address;
        struct in6_addr agent;
        return inet_pton(AF_INET6, host, &address) == 1 &&
               inet_pton(AF_INET6, CONTAINER_EKS_IPV6, &agent) == 1 &&
               (memcmp(&address, &in6addr_loopback, sizeof address) == 0 ||
                memcmp(&address, &agent, sizeof address) == 0);
    }
    struct in_addr address;
    return strcasecmp(host, "localhost") == 0 || strcmp(host, CONTAINER_ECS) == 0 ||
           strcmp(host, CONTAINER_EKS) == 0 ||
           (inet_pton(AF_INET, host, &address) == 1 && ntohl(address.s_addr) >> 24 == 127);
}

meshsync_status s3_container_url(const char *relative, const char *full, struct text *url,
                                 meshsync_error *error)
{
    if (relative != NULL) {
        text_printf(url, "http://" CONTAINER_ECS "%s", relative);
        return relative[0] == '/' && s3_is_word(span_of(relative))
                   ? MESHSYNC_OK
                   : msy_fail(error, MESHSYNC_E_REFUSED,
                              S3_CONTAINER_RELATIVE " must be a path that starts with a slash");
    }
    text_add_str(url, full);
    const bool is_allowed = strncmp(full, "https://", strlen("https://")) == 0 ||
                            (strncmp(full, "http://", strlen("http://")) == 0 &&
                             container_host_is_local(full + strlen("http://")));
    return is_allowed && s3_is_word(span_of(full))
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_REFUSED,
                          S3_CONTAINER_FULL " must be an https:// URL, or an http:// URL of a "
                                            "loopback address, " CONTAINER_ECS ", " CONTAINER_EKS
                                            " or [" CONTAINER_EKS_IPV6 "]");
}
