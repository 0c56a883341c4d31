/* SPDX-License-Identifier: Apache-2.0 */
/* Signs one request and sends it with libcurl, which keeps the connection for the next one. */
#ifdef S3_NETTLE
#include <nettle/md5.h>
#else
#include <openssl/evp.h>
#endif
#include <sodium.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/error.h"
#include "drivers/common/driver.h"
#include "drivers/s3/client.h"
#include "drivers/s3/parent.h"

enum {
    CONNECT_MS_MAX = 10 * 1000,
    DOCUMENT_BYTES_MAX = 16 * 1024 * 1024, /* 1,000 escaped keys take up to 4 MiB. */
    BLOCK_BYTES = 256 * 1024,              /* Few system calls, and it still fits the cache. */
    WATCH_MS = 50,                         /* How often a busy transfer looks for meshnode. */
    UNASKED_BYTES_MAX = 1024 * 1024,
    MD5_BYTES = 16,
    MD5_TEXT_BYTES = 25
};

struct transfer {
    struct s3_client *client;
    const struct s3_call *call;
    size_t sent;
    curl_off_t moved;
    int64_t moved_ms, watched_ms;
    bool stalled;
};

int64_t s3_now_ms(const struct s3_client *client)
{
    struct timespec now = {.tv_sec = 0};
    (void)clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000 + client->skew_ms;
}

static void exchange_need(CURLcode code)
{
    if (code != CURLE_OK) {
        driver_fail(DRIVER_RETRY, "meshnode-s3: cannot set up libcurl: %s",
                    curl_easy_strerror(code));
    }
}

static size_t transfer_send(char *data, size_t size, size_t count, void *user)
{
    struct transfer *transfer = user;
    const struct span body = transfer->call->body;
    const size_t left = body.len - transfer->sent;
    const size_t len = size * count < left ? size * count : left;
    memcpy(data, body.data + transfer->sent, len);
    transfer->sent += len;
    return len;
}

/* libcurl starts again by itself if the server had closed the idle connection. */
static int transfer_seek(void *user, curl_off_t offset, int origin)
{
    ((struct transfer *)user)->sent = 0;
    return offset == 0 && origin == SEEK_SET ? CURL_SEEKFUNC_OK : CURL_SEEKFUNC_FAIL;
}

static size_t transfer_header(const char *data, size_t size, size_t count, void *user)
{
    s3_response_header(user, (struct span){data, size * count});
    return size * count;
}

static size_t transfer_receive(const char *data, size_t size, size_t count, void *user)
{
    const struct transfer *transfer = user;
    const struct s3_call *call = transfer->call;
    struct s3_response *response = &transfer->client->response;
    const size_t len = size * count;
    exchange_need(
        curl_easy_getinfo(transfer->client->curl, CURLINFO_RESPONSE_CODE, &response->status));
    if (call->buffer == NULL || response->status / 100 != 2) {
        text_add(&response->body, data, len);
        return response->body.len <= DOCUMENT_BYTES_MAX ? len : 0;
    }
    if (len > call->buffer_bytes - response->received) {
        return 0;
    }
    memcpy(call->buffer + response->received, data, len);
    response->received += len;
    return len;
}

/* libcurl calls this at least once a second. Its own limit on speed would end a slow completion,
 * during which S3 sends only a space now and then. */
static int transfer_progress(void *user, curl_off_t down_total, curl_off_t down,
                             curl_off_t up_total, curl_off_t up)
{
    struct transfer *transfer = user;
    const int64_t now_ms = driver_now_ms();
    (void)down_total, (void)up_total;
    if (down + up != transfer->moved) {
        transfer->moved = down + up;
        transfer->moved_ms = now_ms;
    }
    transfer->stalled =
        (uint64_t)(now_ms - transfer->moved_ms) > transfer->client->settings.url.timeout_ms;
    if (now_ms - transfer->watched_ms < WATCH_MS) {
        return transfer->stalled;
    }
    transfer->watched_ms = now_ms;
    return transfer->stalled || s3_wait(-1, 0) == S3_ORPHANED;
}

/* MD5 is the one checksum that all S3 servers verify. It guards against accidents, not attacks, so
 * it is also requested where FIPS rules apply. */
static bool exchange_md5(struct span body, char text[MD5_TEXT_BYTES])
{
    uint8_t digest[MD5_BYTES];
#ifdef S3_NETTLE
    const int done = 1;
    struct md5_ctx state;
    md5_init(&state);
    md5_update(&state, body.len, (const uint8_t *)body.data);
    md5_digest(&state, sizeof digest, digest);
#elif OPENSSL_VERSION_NUMBER >= 0x30000000L
    const int done = EVP_Q_digest(NULL, "MD5", "-fips", body.data, body.len, digest, NULL);
#else
    const int done = EVP_Digest(body.data, body.len, digest, NULL, EVP_md5(), NULL);
#endif
    return done == 1 && sodium_bin2base64(text, MD5_TEXT_BYTES, digest, MD5_BYTES,
                                          sodium_base64_VARIANT_ORIGINAL) != NULL;
}

static struct curl_slist *exchange_append(struct curl_slist *list, const char *line)
{
    list = curl_slist_append(list, line);
    exchange_need(list != NULL ? CURLE_OK : CURLE_OUT_OF_MEMORY);
    return list;
}

/* For S3, the signature covers the body's MD5 instead of a SHA-256, which would cost far more. */
static struct curl_slist *exchange_headers(struct s3_client *client, const struct s3_call *call,
                                           const char *query, const char *md5)
{
    const struct text *token = &client->credentials.token;
    const bool is_sts = client->settings.url.bucket[0] == '\0';
    uint8_t digest[crypto_hash_sha256_BYTES];
    char payload[2 * sizeof digest + 1] = "UNSIGNED-PAYLOAD";
    if (is_sts || call->body.len == 0) {
        (void)crypto_hash_sha256(digest, (const uint8_t *)call->body.data, call->body.len);
        (void)sodium_bin2hex(payload, sizeof payload, digest, sizeof digest);
    }
    char now[S3_TIME_BYTES];
    s3_time(s3_now_ms(client), now);
    struct s3_pair headers[] = {{"host", client->address.host.data},
                                {"x-amz-date", now},
                                {"x-amz-content-sha256", payload},
                                {"x-amz-security-token", token->len > 0 ? token->data : NULL},
                                {"content-md5", md5[0] != '\0' ? md5 : NULL},
                                call->headers[0],
                                call->headers[1]};
    /* Asking before a small body is sent would double the time of the request. */
    struct curl_slist *list =
        call->body.len <= UNASKED_BYTES_MAX ? exchange_append(NULL, "Expect:") : NULL;
    struct text line = {.len = 0};
    size_t count = 0;
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++) {
        if (headers[i].value != NULL) {
            text_printf(&line, "%s: %s", headers[i].name, headers[i].value);
            list = exchange_append(list, line.data);
            line.len = 0;
            headers[count++] = headers[i];
        }
    }
    const struct s3_signed request = {.method = call->method,
                                      .path = client->address.path.data,
                                      .query = query,
                                      .headers = headers,
                                      .headers_count = count,
                                      .payload = payload,
                                      .time = now,
                                      .region = client->settings.url.region,
                                      .service = is_sts ? "sts" : "s3"};
    if (client->credentials.id.len > 0) { /* A web identity has no keys yet. */
        text_add_str(&line, "authorization: ");
        s3_sign(&line, &request, &client->credentials);
        list = exchange_append(list, line.data);
    }
    text_fini(&line);
    return list;
}

/* The libcurl of a wheel looks for the certificates where the system that built it has them. */
static const char *exchange_ca_file(struct s3_client *client)
{
    if (client->settings.ca_file.len > 0) {
        return text_str(&client->settings.ca_file);
    }
#if LIBCURL_VERSION_NUM >= 0x074600
    static const char *const usual[] = {"/etc/pki/tls/certs/ca-bundle.crt",
                                        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
                                        "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"};
    const char *own = curl_version_info(CURLVERSION_NOW)->cainfo;
    const bool is_absent = client->address.tls && own != NULL && access(own, F_OK) != 0;
    for (size_t i = 0; is_absent && i < sizeof usual / sizeof usual[0]; i++) {
        if (access(usual[i], R_OK) == 0) {
            return usual[i];
        }
    }
#endif
    return NULL;
}

static void exchange_configure(struct transfer *transfer)
{
    struct s3_client *client = transfer->client;
    const struct span body = transfer->call->body;
    CURL *curl = client->curl;
    curl_easy_reset(curl);
    exchange_need(curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, transfer->call->method));
    exchange_need(curl_easy_setopt(curl, CURLOPT_PATH_AS_IS, 1L)); /* A key may contain "/../". */
    exchange_need(curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1));
    exchange_need(curl_easy_setopt(curl, CURLOPT_USERAGENT, "meshnode"));
    exchange_need(curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L));
    exchange_need(curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, client->detail));
    exchange_need(curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, (long)CONNECT_MS_MAX));
    exchange_need(curl_easy_setopt(curl, CURLOPT_BUFFERSIZE, (long)BLOCK_BYTES));
    exchange_need(curl_easy_setopt(curl, CURLOPT_UPLOAD_BUFFERSIZE, (long)BLOCK_BYTES));
    exchange_need(curl_easy_setopt(curl, CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L));
    exchange_need(curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, transfer_header));
    exchange_need(curl_easy_setopt(curl, CURLOPT_HEADERDATA, &client->response));
    exchange_need(curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, transfer_receive));
    exchange_need(curl_easy_setopt(curl, CURLOPT_WRITEDATA, transfer));
    exchange_need(curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, transfer_progress));
    exchange_need(curl_easy_setopt(curl, CURLOPT_XFERINFODATA, transfer));
    exchange_need(curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L));
    if (body.data != NULL) {
        exchange_need(curl_easy_setopt(curl, CURLOPT_UPLOAD, 1L));
        exchange_need(curl_easy_setopt(curl, CURLOPT_INFILESIZE_LARGE, (curl_off_t)body.len));
        exchange_need(curl_easy_setopt(curl, CURLOPT_READFUNCTION, transfer_send));
        exchange_need(curl_easy_setopt(curl, CURLOPT_READDATA, transfer));
        exchange_need(curl_easy_setopt(curl, CURLOPT_SEEKFUNCTION, transfer_seek));
        exchange_need(curl_easy_setopt(curl, CURLOPT_SEEKDATA, transfer));
    }
    if (client->address.loopback) { /* A proxy would reach its own machine. */
        exchange_need(curl_easy_setopt(curl, CURLOPT_PROXY, ""));
    }
    const char *ca_file = exchange_ca_file(client);
    if (ca_file != NULL) {
        exchange_need(curl_easy_setopt(curl, CURLOPT_CAINFO, ca_file));
        /* This fails only if the TLS library has no such folder to disable. */
        (void)curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
    }
}

/* Frees the headers. */
static void exchange_send(struct s3_client *client, const struct s3_call *call, const char *url,
                          struct curl_slist *headers)
{
    struct transfer transfer = {.client = client, .call = call, .moved_ms = driver_now_ms()};
    exchange_configure(&transfer);
    exchange_need(curl_easy_setopt(client->curl, CURLOPT_URL, url));
    exchange_need(curl_easy_setopt(client->curl, CURLOPT_HTTPHEADER, headers));
    client->reply.requests++;
    client->detail[0] = '\0';
    client->result = curl_easy_perform(client->curl);
    if (client->result == CURLE_ABORTED_BY_CALLBACK && transfer.stalled) {
        client->result = CURLE_OPERATION_TIMEDOUT;
    }
    exchange_need(
        curl_easy_getinfo(client->curl, CURLINFO_RESPONSE_CODE, &client->response.status));
    exchange_need(curl_easy_setopt(client->curl, CURLOPT_NOPROGRESS, 1L));
    s3_response_parse(&client->response);
    curl_slist_free_all(headers);
}

meshsync_status s3_exchange(struct s3_client *client, const struct s3_call *call)
{
    char md5[MD5_TEXT_BYTES] = "";
    if (call->body.len > 0 && !exchange_md5(call->body, md5)) {
        return msy_fail(&client->reply.error, MESHSYNC_E_RESOURCE,
                        "OpenSSL offers no MD5, which uploads need; enable its default provider");
    }
    struct s3_pair pairs[S3_QUERY_MAX];
    size_t count = 0;
    for (; count < S3_QUERY_MAX && call->query[count].name != NULL; count++) {
        pairs[count] = call->query[count];
    }
    struct s3_address *address = &client->address;
    struct text query = {.len = 0};
    struct text url = {.len = 0};
    s3_address_of(&client->settings.url, call->key, address);
    s3_query(&query, pairs, count);
    text_printf(&url, "%s://%s%s%s%s", address->tls ? "https" : "http", address->host.data,
                address->path.data, query.len > 0 ? "?" : "", text_str(&query));
    struct curl_slist *headers = exchange_headers(client, call, query.data, md5);
    exchange_send(client, call, url.data, headers);
    text_fini(&query);
    text_fini(&url);
    return MESHSYNC_OK;
}

void s3_exchange_unsigned(struct s3_client *client, const char *url, const char *authorization)
{
    static const struct s3_call call = {.method = "GET"};
    struct curl_slist *headers = exchange_append(NULL, "Accept: application/json");
    struct text line = {.len = 0};
    if (authorization[0] != '\0') {
        text_printf(&line, "Authorization: %s", authorization);
        headers = exchange_append(headers, line.data);
    }
    client->address.tls = strncmp(url, "https:", strlen("https:")) == 0;
    client->address.loopback = true;
    exchange_send(client, &call, url, headers);
    text_fini(&line);
}
