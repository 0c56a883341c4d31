/* SPDX-License-Identifier: Apache-2.0 */
/* Parses proxy URLs, no_proxy lists and replies to CONNECT (RFC 9110, section 9.3.6). */
#include "net/proxy.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/buf.h"
#include "base/error.h"
#include "secure/crypto.h"

#define PROXY_DIGITS "0123456789"

/* No proxy reaches these on this node's behalf. */
static const char proxy_local[] = "localhost 127.0.0.0/8 0.0.0.0 169.254.0.0/16 ::/127 fe80::/10";
/* These may be on either side of a proxy. */
static const char proxy_private[] =
    "local 10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 fc00::/7";

static bool proxy_is_none(const char *url)
{
    return url == NULL || url[0] == '\0' || strcmp(url, "none") == 0;
}

/* Converts the user information of a URL to the value for Basic authentication. */
static void proxy_encode(const char *at, const char *end, char *basic)
{
    char plain[MSY_PROXY_CREDENTIALS_BYTES_MAX + 1];
    const bool has_password = memchr(at, ':', (size_t)(end - at)) != NULL;
    size_t len = 0;
    while (at < end) {
        if (at[0] == '%' && strspn(at + 1, PROXY_DIGITS "abcdefABCDEF") >= 2) {
            plain[len++] = (char)strtoul((const char[]){at[1], at[2], '\0'}, NULL, 16);
            at += 3;
        } else {
            plain[len++] = *at++;
        }
    }
    plain[len] = ':';
    len = msy_base64url_encode(basic, plain, has_password ? len : len + 1);
    msy_wipe(plain, sizeof plain);
    for (size_t i = 0; i < len; i++) {
        basic[i] = (char)(basic[i] == '-' ? '+' : basic[i] == '_' ? '/' : basic[i]);
    }
    while (len % 4 != 0) {
        basic[len++] = '=';
    }
    basic[len] = '\0';
}

/* Returns what is wrong with the URL, or NULL. `basic` may be NULL. */
static const char *proxy_parse(const char *url, struct msy_address *address, char *text,
                               char *basic)
{
    if (strncasecmp(url, "http://", 7) == 0) {
        url += 7;
    } else if (strstr(url, "://") != NULL) {
        return "only http:// proxies are supported";
    }
    const char *sign = strrchr(url, '@');
    const char *host = sign != NULL ? sign + 1 : url;
    const size_t len = strcspn(host, "/");
    const bool has_port = len > 0 && memchr(host, ':', len) != NULL && host[len - 1] != ']';
    if (sign != NULL && sign - url > MSY_PROXY_CREDENTIALS_BYTES_MAX) {
        return "the user and password are too long";
    }
    if (snprintf(text, MESHSYNC_ADDRESS_BYTES_MAX, "%.*s%s", (int)len, host,
                 has_port ? "" : ":80") >= MESHSYNC_ADDRESS_BYTES_MAX ||
        strlen(host + len) > 1 || msy_address_parse(text, address, NULL) != MESHSYNC_OK ||
        !msy_address_is_portable(address)) {
        return "expected http://[USER:PASSWORD@]HOST:PORT";
    }
    if (sign != NULL && basic != NULL) {
        proxy_encode(url, sign, basic);
    }
    return NULL;
}

meshsync_status msy_proxy_check(const char *url, meshsync_error *error)
{
    struct msy_address address;
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    const char *wrong = proxy_is_none(url) ? NULL : proxy_parse(url, &address, text, NULL);
    return wrong == NULL ? MESHSYNC_OK
                         : msy_fail(error, MESHSYNC_E_INVALID, "option proxy: %s", wrong);
}

meshsync_status msy_proxy_new(struct msy_alloc *alloc, const meshsync_options *options,
                              struct msy_proxy **proxy)
{
    const char *url = options->proxy != NULL ? options->proxy : options->fallback_proxy;
    const char *exempt = options->no_proxy != NULL ? options->no_proxy : "";
    const size_t size = sizeof **proxy + strlen(exempt) + 1;
    *proxy = NULL;
    if (proxy_is_none(url)) {
        return MESHSYNC_OK;
    }
    struct msy_proxy *made = msy_new(alloc, size);
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    made->size = size;
    made->is_fallback = options->proxy == NULL;
    made->unusable = proxy_parse(url, &made->address, made->text, made->basic);
    memcpy(made->exempt, exempt, strlen(exempt) + 1);
    *proxy = made;
    return MESHSYNC_OK;
}

void msy_proxy_free(struct msy_alloc *alloc, struct msy_proxy *proxy)
{
    if (proxy != NULL) {
        msy_wipe(proxy->basic, sizeof proxy->basic);
        msy_free(alloc, proxy, proxy->size);
    }
}

/* Reads an IP address in its IPv6 form. Returns the number of bits that the text gave, or 0. */
static unsigned proxy_number(const char *text, uint8_t bytes[16])
{
    memset(bytes, 0, 16);
    bytes[10] = bytes[11] = 0xff;
    if (inet_pton(AF_INET, text, bytes + 12) == 1) {
        return 32;
    }
    return inet_pton(AF_INET6, text, bytes) == 1 ? 128 : 0;
}

static bool proxy_in_range(char *range, const char *host)
{
    uint8_t first[16];
    uint8_t number[16];
    char *slash = strchr(range, '/');
    char *end = NULL;
    if (slash != NULL) {
        *slash = '\0';
    }
    const unsigned width = proxy_number(range, first);
    const unsigned long bits = slash != NULL ? strtoul(slash + 1, &end, 10) : width;
    bool same = width != 0 && bits <= width && proxy_number(host, number) != 0 &&
                (slash == NULL || (end != slash + 1 && *end == '\0'));
    for (unsigned long i = 0; same && i < 128 - width + bits; i++) {
        same = ((first[i / 8] ^ number[i / 8]) & (0x80 >> i % 8)) == 0;
    }
    return same;
}

static size_t proxy_name_len(const char *name)
{
    const size_t len = strlen(name);
    return len > 0 && name[len - 1] == '.' ? len - 1 : len;
}

static bool proxy_in_domain(const char *domain, const char *host)
{
    domain += strspn(domain, "*.");
    const size_t len = proxy_name_len(domain);
    const size_t all = proxy_name_len(host);
    return len > 0 && len <= all && strncasecmp(host + all - len, domain, len) == 0 &&
           (len == all || host[all - len - 1] == '.');
}

static bool proxy_entry_matches(char *entry, const struct msy_address *to)
{
    char *colon = strrchr(entry, ':');
    if (colon != NULL && (colon == strchr(entry, ':') || colon[-1] == ']')) {
        if (strtoul(colon + 1, NULL, 10) != to->port) {
            return false;
        }
        *colon = '\0';
    }
    entry[strcspn(entry, "]")] = '\0';
    entry += strspn(entry, "[");
    return strcmp(entry, "*") == 0 ||
           (to->numeric ? proxy_in_range(entry, to->host) : proxy_in_domain(entry, to->host));
}

static bool proxy_lists(const char *list, const struct msy_address *to)
{
    char entry[MESHSYNC_ADDRESS_BYTES_MAX];
    while (*list != '\0') {
        const size_t len = strcspn(list, ", \t");
        if (snprintf(entry, sizeof entry, "%.*s", (int)len, list) < (int)sizeof entry &&
            proxy_entry_matches(entry, to)) {
            return true;
        }
        list += len > 0 ? len : 1;
    }
    return false;
}

enum msy_proxy_use msy_proxy_use_for(const struct msy_proxy *proxy, const struct msy_address *to)
{
    /* Tickets and peers supply addresses, so only a well-formed host may enter a request. */
    if (proxy == NULL || !msy_address_is_portable(to) || proxy_lists(proxy_local, to) ||
        proxy_lists(proxy->exempt, to)) {
        return MSY_PROXY_NEVER;
    }
    return proxy->is_fallback || proxy_lists(proxy_private, to) ? MSY_PROXY_SECOND : MSY_PROXY_ONLY;
}

size_t msy_proxy_request(const struct msy_proxy *proxy, const struct msy_address *to,
                         char out[MSY_PROXY_HEAD_BYTES_MAX])
{
    char target[MESHSYNC_ADDRESS_BYTES_MAX + 8];
    const bool v6 = strchr(to->host, ':') != NULL;
    (void)snprintf(target, sizeof target, "%s%s%s:%u", v6 ? "[" : "", to->host, v6 ? "]" : "",
                   (unsigned)to->port);
    return (size_t)snprintf(
        out, MSY_PROXY_HEAD_BYTES_MAX, "CONNECT %s HTTP/1.1\r\nHost: %s%s%s\r\n\r\n", target,
        target, proxy->basic[0] != '\0' ? "\r\nProxy-Authorization: Basic " : "", proxy->basic);
}

int msy_proxy_reply(const char *head, size_t len)
{
    static const char form[] = "HTTP/1.# ###";
    for (size_t i = 0; i < len && i < sizeof form - 1; i++) {
        if (form[i] == '#' ? head[i] < '0' || head[i] > '9' : head[i] != form[i]) {
            return -1;
        }
    }
    if (len < sizeof form ||
        (memcmp(head + len - 2, "\n\n", 2) != 0 && memcmp(head + len - 3, "\n\r\n", 3) != 0)) {
        return 0;
    }
    const int code = (head[9] - '0') * 100 + (head[10] - '0') * 10 + (head[11] - '0');
    return code >= 100 && strchr(" \r\n", head[12]) != NULL ? code : -1;
}
