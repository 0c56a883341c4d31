/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the parsers for proxies. The input is read as a reply, and as "URL|no_proxy|address". No
 * part of it may add a line to a request. */
#include <stdlib.h>
#include <string.h>

#include "net/proxy.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

static void take_settings(char *text)
{
    static char request[MSY_PROXY_HEAD_BYTES_MAX];
    char publics[MSY_PUBLIC_ADDRESSES_MAX][MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_options options = {.fallback_proxy = strsep(&text, "|")};
    struct msy_alloc alloc;
    struct msy_proxy *proxy = NULL;
    struct msy_address to;
    uint32_t count = 0;
    options.no_proxy = strsep(&text, "|");
    (void)msy_address_parse_public(text, publics, &count, NULL);
    msy_alloc_init(&alloc, NULL, NULL, 0);
    must(msy_proxy_new(&alloc, &options, &proxy) == MESHSYNC_OK);
    if (proxy != NULL && msy_address_parse(text, &to, NULL) == MESHSYNC_OK &&
        msy_proxy_use_for(proxy, &to) != MSY_PROXY_NEVER) {
        const size_t len = msy_proxy_request(proxy, &to, request);
        int lines = 0;
        for (size_t i = 0; i < len; i++) {
            lines += request[i] == '\n' ? 1 : 0;
        }
        must(lines == (proxy->basic[0] != '\0' ? 4 : 3));
    }
    msy_proxy_free(&alloc, proxy);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    int code = 0;
    for (size_t len = 1; len <= size && code == 0; len++) {
        code = msy_proxy_reply((const char *)data, len);
        must(code <= 0 || (code >= 100 && code <= 999 && data[len - 1] == '\n'));
    }
    char *text = strndup(size > 0 ? (const char *)data : "", size);
    must(text != NULL);
    take_settings(text);
    free(text);
    return 0;
}
