/* SPDX-License-Identifier: Apache-2.0 */
/* Sends requests with libcurl, and signs them as Standard Webhooks specifies. No message quotes a
 * URL or a line of a file, because they may be secret. */
#include "drivers/webhook/endpoint.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

enum { ENDPOINT_TIMEOUT_MS = 30000, ENDPOINT_TIMEOUT_MS_MAX = 3600000, ENDPOINT_FLUSH_MS = 10 };
enum { KEY_BYTES_MIN = 24, KEY_BYTES_MAX = 64 }; /* As the specification requires. */

static void endpoint_need(CURLcode code)
{
    if (code != CURLE_OK) {
        driver_fail(DRIVER_RETRY, "cannot set up libcurl: %s", curl_easy_strerror(code));
    }
}

static bool host_is_loopback(const char *host)
{
    struct in_addr address;
    return strcasecmp(host, "localhost") == 0 || strcmp(host, "[::1]") == 0 ||
           (inet_pton(AF_INET, host, &address) == 1 && ntohl(address.s_addr) >> 24 == 127);
}

/* Returns whether the URL uses TLS. */
static bool endpoint_set_url(struct endpoint *endpoint, struct driver *driver)
{
    const char *plain = driver_get(driver, "url", NULL);
    char *secret = driver_get_secret(driver, "url_file");
    if ((plain == NULL) == (secret == NULL)) {
        driver_fail(DRIVER_FATAL, "set either url or url_file");
    }
    const char *text = plain != NULL ? plain : secret;
    CURLU *url = curl_url();
    char *scheme = NULL;
    char *host = NULL;
    char *user = NULL;
    if (curl_url_set(url, CURLUPART_URL, text, 0) != CURLUE_OK ||
        curl_url_get(url, CURLUPART_SCHEME, &scheme, 0) != CURLUE_OK ||
        curl_url_get(url, CURLUPART_HOST, &host, 0) != CURLUE_OK) {
        driver_fail(DRIVER_FATAL, "the url is malformed; write it as https://HOST/PATH");
    }
    const bool tls = strcmp(scheme, "https") == 0;
    if (!tls && (strcmp(scheme, "http") != 0 || !host_is_loopback(host))) {
        driver_fail(DRIVER_FATAL, "the url must start with https://; http:// is allowed only for "
                                  "localhost, 127.0.0.1 and [::1]");
    }
    if (plain != NULL && curl_url_get(url, CURLUPART_USER, &user, 0) == CURLUE_OK) {
        driver_fail(DRIVER_FATAL, "url must not hold credentials; use url_file or headers_file");
    }
    endpoint_need(curl_easy_setopt(endpoint->curl, CURLOPT_URL, text));
    if (host_is_loopback(host)) { /* A proxy would carry plain text off this machine. */
        endpoint_need(curl_easy_setopt(endpoint->curl, CURLOPT_PROXY, ""));
    }
    curl_free(scheme);
    curl_free(host);
    curl_url_cleanup(url);
    free(secret);
    return tls;
}

static void endpoint_set_tls(struct endpoint *endpoint, struct driver *driver, bool tls)
{
    const char *ca = driver_get_path(driver, "ca_file");
    const char *key = NULL;
    const char *cert = driver_get_certificate(driver, &key);
    if (!tls && (ca != NULL || cert != NULL)) {
        driver_fail(DRIVER_FATAL, "ca_file and cert_file need a url that starts with https://");
    }
    if (ca != NULL) {
        endpoint_need(curl_easy_setopt(endpoint->curl, CURLOPT_CAINFO, ca));
        /* This fails only if the TLS library has no such folder to disable. */
        (void)curl_easy_setopt(endpoint->curl, CURLOPT_CAPATH, NULL);
    }
    if (cert != NULL) {
        endpoint_need(curl_easy_setopt(endpoint->curl, CURLOPT_SSLCERT, cert));
        endpoint_need(curl_easy_setopt(endpoint->curl, CURLOPT_SSLKEY, key));
        /* An encrypted key must fail instead of prompting for its password. */
        endpoint_need(curl_easy_setopt(endpoint->curl, CURLOPT_KEYPASSWD, ""));
    }
}

static void endpoint_add_secret(struct endpoint *endpoint, const char *line, unsigned number)
{
    static const char prefix[] = "whsec_";
    struct text key = {.len = 0};
    line += strncmp(line, prefix, strlen(prefix)) == 0 ? strlen(prefix) : 0;
    const int variant = strchr(line, '=') != NULL ? sodium_base64_VARIANT_ORIGINAL
                                                  : sodium_base64_VARIANT_ORIGINAL_NO_PADDING;
    if (!text_add_from_base64(&key, span_of(line), NULL, variant) || key.len < KEY_BYTES_MIN ||
        key.len > KEY_BYTES_MAX) {
        driver_fail(DRIVER_FATAL,
                    "secret_file: line %u must be whsec_ followed by 24 to 64 bytes in base64, "
                    "without a line break",
                    number);
    }
    if (endpoint->secrets_count == ENDPOINT_SECRETS_MAX) {
        driver_fail(DRIVER_FATAL, "secret_file has more than two secrets; remove the oldest");
    }
    (void)crypto_auth_hmacsha256_init(&endpoint->secrets[endpoint->secrets_count++],
                                      (const uint8_t *)key.data, key.len);
    sodium_memzero(key.data, key.len);
    text_fini(&key);
}

static void endpoint_append(struct endpoint *endpoint, const char *header)
{
    endpoint->headers = curl_slist_append(endpoint->headers, header);
    endpoint_need(endpoint->headers != NULL ? CURLE_OK : CURLE_OUT_OF_MEMORY);
}

static void endpoint_add_header(struct endpoint *endpoint, const char *line, unsigned number)
{
    static const char *const reserved[] = {"webhook-id",        "webhook-timestamp",
                                           "webhook-signature", "content-length",
                                           "content-encoding",  "transfer-encoding"};
    const size_t len = strspn(line, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                                    "0123456789!#$%&'*+-.^_`|~");
    bool good = len > 0 && line[len] == ':' && line[len + 1] != '\0';
    for (const char *at = line; good && *at != '\0'; at++) {
        good = *at == '\t' || ((unsigned char)*at >= ' ' && *at != 0x7f);
    }
    if (!good) {
        driver_fail(DRIVER_FATAL, "headers_file: line %u must have the form 'Name: value'", number);
    }
    for (size_t i = 0; i < sizeof reserved / sizeof *reserved; i++) {
        if (strlen(reserved[i]) == len && strncasecmp(line, reserved[i], len) == 0) {
            driver_fail(DRIVER_FATAL, "headers_file: %s cannot be set; remove line %u", reserved[i],
                        number);
        }
    }
    endpoint_append(endpoint, line);
}

/* Passes on each line of a file, trimmed, unless it is blank or a comment. */
static void endpoint_read(struct endpoint *endpoint, struct driver *driver, const char *key,
                          void (*add)(struct endpoint *, const char *, unsigned))
{
    char *text = driver_get_secret(driver, key);
    bool empty = text != NULL;
    unsigned number = 1;
    for (char *next = text; next != NULL && *next != '\0'; number++) {
        char *line = next + strspn(next, " \t");
        char *end = line + strcspn(line, "\r\n");
        next = end + (end[0] == '\r' && end[1] == '\n' ? 2 : end[0] != '\0' ? 1 : 0);
        while (end > line && (end[-1] == ' ' || end[-1] == '\t')) {
            end--;
        }
        *end = '\0';
        if (line[0] != '\0' && line[0] != '#') {
            add(endpoint, line, number);
            empty = false;
        }
    }
    if (empty) {
        driver_fail(DRIVER_FATAL, "%s has no entries; add one, or remove the setting", key);
    }
    free(text);
}

static size_t endpoint_receive(const char *data, size_t size, size_t count, void *user)
{
    struct text *answer = user;
    const size_t space = ENDPOINT_ANSWER_BYTES_MAX - answer->len;
    text_add(answer, data, size * count < space ? size * count : space);
    return size * count;
}

/* Waking the node for each acknowledgement would cost as much as a fast request. libcurl calls this
 * during each request, at least once a second. */
static int endpoint_progress(void *user, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
    struct endpoint *endpoint = user;
    const int64_t now_ms = driver_now_ms();
    (void)a, (void)b, (void)c, (void)d;
    if (endpoint->driver->out.len > 0 && now_ms >= endpoint->flushed_ms + ENDPOINT_FLUSH_MS) {
        endpoint->flushed_ms = now_ms;
        driver_flush(endpoint->driver);
    }
    return 0;
}

void endpoint_open(struct endpoint *endpoint, struct driver *driver, bool batched)
{
    static const char type[] = "Content-Type:";
    const int64_t timeout_ms = driver_get_ms(driver, "timeout", ENDPOINT_TIMEOUT_MS);
    if (timeout_ms < 1 || timeout_ms > ENDPOINT_TIMEOUT_MS_MAX) {
        driver_fail(DRIVER_FATAL, "timeout must be between 1ms and 1h");
    }
    endpoint_need(sodium_init() >= 0 ? curl_global_init(CURL_GLOBAL_DEFAULT) : CURLE_FAILED_INIT);
    CURL *curl = endpoint->curl = curl_easy_init();
    endpoint_need(curl != NULL ? CURLE_OK : CURLE_FAILED_INIT);
    endpoint_set_tls(endpoint, driver, endpoint_set_url(endpoint, driver));
    endpoint_read(endpoint, driver, "secret_file", endpoint_add_secret);
    endpoint_read(endpoint, driver, "headers_file", endpoint_add_header);
    const struct curl_slist *own = endpoint->headers;
    while (own != NULL && strncasecmp(own->data, type, strlen(type)) != 0) {
        own = own->next;
    }
    if (own == NULL) {
        endpoint_append(endpoint, batched ? "Content-Type: application/cloudevents-batch+json"
                                          : "Content-Type: application/cloudevents+json");
    }
    endpoint_need(curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)timeout_ms));
    endpoint_need(curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L));
    endpoint_need(curl_easy_setopt(curl, CURLOPT_USERAGENT, "meshnode"));
    endpoint_need(curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, endpoint->error));
    endpoint_need(curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, endpoint_receive));
    endpoint_need(curl_easy_setopt(curl, CURLOPT_WRITEDATA, &endpoint->answer));
    endpoint->driver = driver;
    endpoint_need(curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, endpoint_progress));
    endpoint_need(curl_easy_setopt(curl, CURLOPT_XFERINFODATA, endpoint));
    endpoint_need(curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L));
}

void endpoint_inspect(struct endpoint *endpoint)
{
    endpoint_need(curl_easy_setopt(endpoint->curl, CURLOPT_CONNECT_ONLY, 1L));
    const CURLcode code = curl_easy_perform(endpoint->curl);
    if (code != CURLE_OK) {
        driver_finding(endpoint->driver, DRIVER_PROBLEM, "url",
                       "check url, ca_file and the receiver", "cannot connect: %s",
                       endpoint->error[0] != '\0' ? endpoint->error : curl_easy_strerror(code));
    } else {
        driver_finding(endpoint->driver, DRIVER_NOTE, "url", NULL,
                       "accepts connections; no request was sent, so the path and the credentials "
                       "are untested");
    }
}

static void endpoint_sign(struct endpoint *endpoint, const char *id, long long now,
                          struct span body)
{
    char prefix[EVENT_ID_BYTES + 32];
    (void)snprintf(prefix, sizeof prefix, "%s.%lld.", id, now);
    endpoint->signature.len = 0;
    text_add_str(&endpoint->signature, "webhook-signature:"); /* libcurl omits an empty header. */
    for (size_t i = 0; i < endpoint->secrets_count; i++) {
        crypto_auth_hmacsha256_state state = endpoint->secrets[i];
        uint8_t mac[crypto_auth_hmacsha256_BYTES];
        char text[2 * sizeof mac];
        (void)crypto_auth_hmacsha256_update(&state, (const uint8_t *)prefix, strlen(prefix));
        (void)crypto_auth_hmacsha256_update(&state, (const uint8_t *)body.data, body.len);
        (void)crypto_auth_hmacsha256_final(&state, mac);
        (void)sodium_bin2base64(text, sizeof text, mac, sizeof mac, sodium_base64_VARIANT_ORIGINAL);
        text_add_str(&endpoint->signature, " v1,");
        text_add_str(&endpoint->signature, text);
    }
    (void)text_str(&endpoint->signature);
}

long endpoint_post(struct endpoint *endpoint, const char *id, struct span body)
{
    CURL *curl = endpoint->curl;
    const long long now = (long long)time(NULL);
    char id_line[EVENT_ID_BYTES + 16];
    char time_line[48];
    long status = 0;
    (void)snprintf(id_line, sizeof id_line, "webhook-id: %s", id);
    (void)snprintf(time_line, sizeof time_line, "webhook-timestamp: %lld", now);
    endpoint_sign(endpoint, id, now, body);
    struct curl_slist third = {endpoint->signature.data, endpoint->headers};
    struct curl_slist second = {time_line, &third};
    struct curl_slist first = {id_line, &second};
    endpoint->answer.len = 0;
    endpoint_need(curl_easy_setopt(curl, CURLOPT_HTTPHEADER, &first));
    endpoint_need(curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)body.len));
    endpoint_need(curl_easy_setopt(curl, CURLOPT_POSTFIELDS, body.data));
    const CURLcode code = curl_easy_perform(curl);
    endpoint_need(curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status));
    if (code != CURLE_OK || status / 100 != 2) {
        driver_flush(endpoint->driver);
    }
    /* A receiver that refuses a large body may close the connection before it is sent. */
    if (code != CURLE_OK && status < 300) {
        driver_fail(DRIVER_RETRY, "cannot deliver to the webhook: %s%s",
                    endpoint->error[0] != '\0' ? endpoint->error : curl_easy_strerror(code),
                    code == CURLE_PEER_FAILED_VERIFICATION ? "; check url and ca_file" : "");
    }
    return status;
}

int64_t endpoint_retry_after(struct endpoint *endpoint)
{
    curl_off_t seconds = 0;
    endpoint_need(curl_easy_getinfo(endpoint->curl, CURLINFO_RETRY_AFTER, &seconds));
    return seconds;
}
