/* SPDX-License-Identifier: Apache-2.0 */
/* The receiver of a webhook: its settings, and signed requests to it. */
#ifndef DRIVERS_WEBHOOK_ENDPOINT_H
#define DRIVERS_WEBHOOK_ENDPOINT_H

#include <curl/curl.h>
#include <sodium.h>

#include "drivers/common/driver.h"

enum {
    ENDPOINT_SECRETS_MAX = 2,       /* The old and the new secret during a rotation. */
    ENDPOINT_ANSWER_BYTES_MAX = 200 /* Enough of a response to explain a rejection. */
};

struct endpoint {
    struct driver *driver;
    int64_t flushed_ms;
    CURL *curl;
    struct curl_slist *headers; /* Those that are the same in every request. */
    crypto_auth_hmacsha256_state secrets[ENDPOINT_SECRETS_MAX];
    size_t secrets_count;
    struct text signature;
    struct text answer; /* The start of the last response's body. */
    char error[CURL_ERROR_SIZE];
};

/* Reads and validates the settings, and contacts nothing. */
void endpoint_open(struct endpoint *endpoint, struct driver *driver, bool batched);
/* Reports whether a connection succeeds. It sends no request, which might start work. */
void endpoint_inspect(struct endpoint *endpoint);
/* Returns the HTTP status. Ends the process if there is no response. Flushes the driver's
 * output while it waits, and after any failure. */
long endpoint_post(struct endpoint *endpoint, const char *id, struct span body);
/* Returns the seconds that the last response's Retry-After asks for, or at most 0. */
int64_t endpoint_retry_after(struct endpoint *endpoint);

#endif
