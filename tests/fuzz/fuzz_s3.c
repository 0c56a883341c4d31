/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the parsers of the S3 client. The first byte selects a response, an AWS file, the output
 * of a credential_process or a container's agent, the URL of that agent or of a bucket, or the
 * messages between meshnode and meshnode-s3. */
#include <string.h>

#include "drivers/s3/client.h"
#include "drivers/s3/container_url.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct s3_client client;

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

/* The status, lines of headers, an empty line and the body. */
static void fuzz_response(struct text *input)
{
    static const struct s3_call call = {.permission = "p", .root = "ListBucketResult"};
    struct s3_response *response = &client.response;
    const char *at = text_str(input);
    const char *end = at + input->len;
    struct s3_range range;
    struct s3_entry entry;
    s3_response_clear(response);
    response->status = strtol(at, NULL, 10) % 1000;
    for (const char *next = NULL; (next = memchr(at, '\n', (size_t)(end - at))) > at;
         at = next + 1) {
        s3_response_header(response, (struct span){at, (size_t)(next - at)});
    }
    text_add(&response->body, at, (size_t)(end - at));
    s3_response_parse(response);
    require(!s3_response_range(response, &range) ||
            (range.first <= range.end && range.end <= range.total));
    for (size_t next = 0; next < response->entries.len;) {
        require(!s3_response_entry(response, &next, &entry) || entry.key[0] != '\0');
    }
    require(s3_credentials_take(&client.credentials, &response->fields[S3_KEY_ID], "s", 1, NULL) !=
                MESHSYNC_OK ||
            s3_is_word(text_span(&client.credentials.id)));
    client.fixed = 0;
    client.skew_ms = 0;
    client.credentials.source = "s";
    memcpy(client.settings.url.region, "r", 2);
    (void)text_str(&client.address.host);
    const meshsync_status status = s3_verdict(&client, &call);
    require(status != MESHSYNC_E_NOT_FOUND &&
            (status != MESHSYNC_OK || response->status / 100 == 2));
    require(msy_bucket_region_problem(client.settings.url.region) == NULL);
}

static void fuzz_settings(const struct bucket_url *url)
{
    if (s3_settings_resolve(&client.settings, url, &client.profile, NULL) == MESHSYNC_OK) {
        s3_address_of(&client.settings.url, url->path, &client.address);
        require(s3_is_word(text_span(&client.address.host)) &&
                s3_is_word(text_span(&client.address.path)) &&
                strpbrk(client.address.host.data, "@/?#") == NULL &&
                strpbrk(client.address.path.data, "?#") == NULL);
    }
}

/* libcurl's parser must find an allowed host in each plain URL that passes. Nothing connects. */
static void fuzz_container(const char *text)
{
    struct text url = {.len = 0};
    CURLU *parsed = curl_url();
    char *host = NULL;
    if (s3_container_url(text[0] == 'h' ? NULL : text, text, &url, NULL) == MESHSYNC_OK &&
        strncmp(text_str(&url), "https:", 6) != 0 &&
        curl_url_set(parsed, CURLUPART_URL, url.data, 0) == CURLUE_OK &&
        curl_url_get(parsed, CURLUPART_HOST, &host, 0) == CURLUE_OK) {
        require(host[0] == '[' || strcasecmp(host, "localhost") == 0 ||
                strcmp(host, "169.254.170.2") == 0 || strcmp(host, "169.254.170.23") == 0 ||
                (strncmp(host, "127.", 4) == 0 && strspn(host, "0123456789.") == strlen(host)));
    }
    curl_free(host);
    curl_url_cleanup(parsed);
    text_fini(&url);
}

/* Random bytes would never have a message's length, so they are laid over both ends of one. */
static void fuzz_messages(struct span input)
{
    struct bucket_request request = {.protocol = BUCKET_PROTOCOL, .len = 100};
    struct bucket_reply reply = {.protocol = BUCKET_PROTOCOL};
    const size_t len = input.len < sizeof reply ? input.len : sizeof reply;
    uint64_t size = 0;
    memcpy(&reply, input.data, len);
    require(!msy_bucket_reply_read(&reply, sizeof reply, &request, &client.reply) ||
            (client.reply.len <= 100 && strlen(client.reply.token) < sizeof reply.token));
    memcpy((char *)&request + sizeof request - len, input.data, len);
    memcpy(&request, input.data, len);
    require(!msy_bucket_request_read(&request, sizeof request, &client.request) ||
            strlen(client.request.key) < sizeof request.key);
    for (size_t at = 0; msy_bucket_entry_read(input.data, input.len, &at, &size) != NULL;) {
        require(at <= input.len);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    const struct span rest = {(const char *)data + 1, size - 1};
    struct text input = {.len = 0};
    struct bucket_url url = {.bucket = "bucket"};
    text_add(&input, rest.data, rest.len);
    client.profile.name = "p";
    client.profile.config.len = 0;
    if (data[0] == 'r') {
        fuzz_response(&input);
    } else if (data[0] == 'f') {
        (void)s3_ini_get(rest, NULL, span_of("default"), "s3.k");
        text_add(&client.profile.config, rest.data, rest.len);
        fuzz_settings(&url);
    } else if (data[0] == 'c') {
        for (enum s3_json_source from = S3_FROM_COMMAND; from <= S3_FROM_CONTAINER; from++) {
            require(s3_credentials_parse(&client.credentials, rest, from, 1, NULL) != MESHSYNC_OK ||
                    s3_is_word(text_span(&client.credentials.id)));
        }
    } else if (data[0] == 'h') {
        fuzz_container(text_str(&input));
    } else if (data[0] != 'u') {
        fuzz_messages(rest);
    } else if (msy_bucket_url_parse(text_str(&input), &url, NULL) == MESHSYNC_OK) {
        fuzz_settings(&url);
    }
    text_fini(&input);
    return 0;
}
