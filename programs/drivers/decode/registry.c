/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches schemas and their references, and caches them. */
#include "drivers/decode/registry.h"

#include <curl/curl.h>
#include <inttypes.h>
#include <poll.h>

enum {
    REGISTRY_TIMEOUT_MS = 30000,
    REGISTRY_ANSWER_BYTES_MAX = 8 << 20, /* A registry stores a schema in one Kafka message. */
    REGISTRY_REFERENCES_MAX = 1000,
    REGISTRY_CACHED_MAX = 256,
    REGISTRY_REPLICA_MS = 250,  /* A replica may learn of a schema after its first message. */
    REGISTRY_UNKNOWN_MS = 2000, /* How long an unusable id is not asked for again. */
};

static struct {
    struct driver *driver;
    CURL *curl;
    struct text url, failure;
    size_t base_len, fetched;
    int64_t paused_ms;
    char error[CURL_ERROR_SIZE];
    struct registry_entry {
        uint32_t id;
        int64_t until_ms;
        struct schema schema;
    } cache[REGISTRY_CACHED_MAX];
} registry;

static void registry_need(CURLcode code)
{
    if (code != CURLE_OK) {
        driver_fail(DRIVER_FATAL, "cannot set up libcurl: %s", curl_easy_strerror(code));
    }
}

static size_t registry_receive(const char *data, size_t size, size_t count, void *user)
{
    struct text *answer = user;
    text_add(answer, data, size * count);
    return answer->len <= REGISTRY_ANSWER_BYTES_MAX ? size * count : 0;
}

static void registry_set_login(struct driver *driver)
{
    const char *user = driver_get(driver, "registry_username", NULL);
    char *password = driver_get_secret(driver, "registry_password_file");
    char *token = driver_get_secret(driver, "registry_token_file");
    if ((user == NULL) != (password == NULL) ||
        (token != NULL && (user != NULL || strpbrk(token, "\r\n") != NULL))) {
        driver_fail(DRIVER_FATAL, "set either registry_username and registry_password_file, or a "
                                  "registry_token_file of one line");
    }
    registry_need(curl_easy_setopt(registry.curl, CURLOPT_USERNAME, user));
    registry_need(curl_easy_setopt(registry.curl, CURLOPT_PASSWORD, password));
    registry_need(curl_easy_setopt(registry.curl, CURLOPT_XOAUTH2_BEARER, token));
    registry_need(curl_easy_setopt(registry.curl, CURLOPT_HTTPAUTH,
                                   token != NULL ? CURLAUTH_BEARER : CURLAUTH_BASIC));
    free(password);
    free(token);
}

static void registry_set_tls(struct driver *driver, bool secure)
{
    const char *ca = driver_get_path(driver, "registry_ca_file");
    const char *cert = driver_get_path(driver, "registry_cert_file");
    const char *key = driver_get_path(driver, "registry_key_file");
    if ((cert == NULL) != (key == NULL)) {
        driver_fail(DRIVER_FATAL, "registry_cert_file and registry_key_file must be set together");
    }
    if (!secure && (ca != NULL || cert != NULL)) {
        driver_fail(DRIVER_FATAL, "certificates need a registry_url that starts with https://");
    }
    if (ca != NULL) {
        registry_need(curl_easy_setopt(registry.curl, CURLOPT_CAINFO, ca));
        (void)curl_easy_setopt(registry.curl, CURLOPT_CAPATH, NULL); /* Not in every build. */
    }
    registry_need(curl_easy_setopt(registry.curl, CURLOPT_SSLCERT, cert));
    registry_need(curl_easy_setopt(registry.curl, CURLOPT_SSLKEY, key));
}

bool registry_configure(struct driver *driver)
{
    const char *url = driver_get(driver, "registry_url", NULL);
    if (url == NULL) {
        return false;
    }
    const bool secure = strncmp(url, "https://", 8) == 0;
    if ((!secure && strncmp(url, "http://", 7) != 0) || strpbrk(url, "@?#, ") != NULL ||
        strcspn(url + (secure ? 8 : 7), "/") == 0) {
        driver_fail(DRIVER_FATAL,
                    "registry_url: expected one http:// or https:// URL, without credentials");
    }
    registry.driver = driver;
    text_add_str(&registry.url, url);
    registry.base_len = registry.url.len - (url[registry.url.len - 1] == '/');
    registry_need(curl_global_init(CURL_GLOBAL_DEFAULT));
    CURL *curl = registry.curl = curl_easy_init();
    registry_need(curl != NULL ? CURLE_OK : CURLE_FAILED_INIT);
    registry_need(curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)REGISTRY_TIMEOUT_MS));
    registry_need(curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L));
    registry_need(curl_easy_setopt(curl, CURLOPT_USERAGENT, "meshnode"));
    registry_need(curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, registry.error));
    registry_need(curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, registry_receive));
    registry_set_login(driver);
    registry_set_tls(driver, secure);
    return true;
}

/* Returns NULL if the answer has a schema, or says that there is none. The 404 of a proxy or of a
 * wrong path says nothing about the message. */
static const char *registry_get(const char *path, struct text *answer)
{
    long status = 0;
    int64_t code = 0;
    registry.url.len = registry.base_len;
    registry.failure.len = answer->len = 0;
    text_add_str(&registry.url, path);
    registry_need(curl_easy_setopt(registry.curl, CURLOPT_URL, text_str(&registry.url)));
    registry_need(curl_easy_setopt(registry.curl, CURLOPT_WRITEDATA, answer));
    const CURLcode result = curl_easy_perform(registry.curl);
    registry_need(curl_easy_getinfo(registry.curl, CURLINFO_RESPONSE_CODE, &status));
    const struct span json = text_span(answer);
    if (result == CURLE_OK && scan_valid(json) &&
        (status == 200 ? span_starts(scan_member(json, "schema"), '"')
                       : status == 404 && scan_int(scan_member(json, "error_code"), &code) &&
                             code / 100 == 404)) {
        return NULL;
    }
    text_printf(&registry.failure, "cannot read %s from the schema registry: ", registry.url.data);
    if (result != CURLE_OK) {
        text_add_str(&registry.failure,
                     registry.error[0] != '\0' ? registry.error : curl_easy_strerror(result));
    } else {
        text_printf(&registry.failure, "HTTP status %ld without a schema; check %s", status,
                    status == 401 || status == 403 ? "the login and its rights"
                                                   : "the registry and registry_url");
    }
    return text_str(&registry.failure);
}

const char *registry_probe(void)
{
    struct text answer = {.len = 0};
    /* No schema has this id, so the request needs no right to any subject. */
    const char *failure = registry_get("/schemas/ids/2147483647", &answer);
    text_fini(&answer);
    return failure;
}

static void registry_load(struct schema *schema, const char *path, struct text *seen, int *left);

static void registry_follow(struct schema *schema, struct span reference, struct text *seen,
                            int *left)
{
    struct text subject = {.len = 0};
    struct text path = {.len = 0};
    int64_t version = 0;
    if (!scan_string(scan_member(reference, "subject"), &subject) ||
        !scan_int(scan_member(reference, "version"), &version)) {
        schema->problem = "a reference of the schema is malformed";
    } else {
        char *escaped = curl_easy_escape(registry.curl, text_str(&subject), (int)subject.len);
        registry_need(escaped != NULL ? CURLE_OK : CURLE_OUT_OF_MEMORY);
        /* Old messages may refer to a version that was soft-deleted since. */
        text_printf(&path, "/subjects/%s/versions/%" PRId64 "?deleted=true", escaped, version);
        curl_free(escaped);
        if (strstr(text_str(seen), text_str(&path)) == NULL) {
            text_add_str(seen, path.data);
            registry_load(schema, path.data, seen, left);
        }
    }
    text_fini(&subject);
    text_fini(&path);
}

static void registry_load(struct schema *schema, const char *path, struct text *seen, int *left)
{
    struct text answer = {.len = 0};
    struct text source = {.len = 0};
    const char *failure = registry_get(path, &answer);
    if (failure != NULL) {
        driver_fail(DRIVER_RETRY, "%s", failure);
    }
    const struct span json = text_span(&answer);
    const struct span type = scan_member(json, "schemaType");
    if (!scan_string(scan_member(json, "schema"), &source)) {
        schema->problem = "the registry lacks the schema, or one that it refers to";
    } else if ((*left)-- == 0) {
        schema->problem = "the schema has more than 1,000 references";
    } else if (span_is(type, "\"JSON\"")) {
        schema_add_json(schema, text_span(&source));
    } else if (span_starts(type, '"') && !span_is(type, "\"AVRO\"")) {
        schema->problem = "the schema is neither Avro nor JSON Schema";
    } else {
        for (struct span rest = scan_member(json, "references"), reference;
             schema->problem == NULL && scan_next(&rest, NULL, &reference);) {
            registry_follow(schema, reference, seen, left);
        }
        schema_add_avro(schema, text_span(&source));
    }
    text_fini(&answer);
    text_fini(&source);
}

static void registry_fetch(struct registry_entry *entry)
{
    struct text seen = {.len = 0};
    char path[32];
    int left = REGISTRY_REFERENCES_MAX;
    (void)snprintf(path, sizeof path, "/schemas/ids/%" PRIu32, entry->id);
    schema_fini(&entry->schema);
    registry_load(&entry->schema, path, &seen, &left);
    entry->until_ms = driver_now_ms() + REGISTRY_UNKNOWN_MS;
    text_fini(&seen);
}

const struct schema *registry_schema(uint32_t id)
{
    for (size_t i = 0; i < registry.fetched && i < REGISTRY_CACHED_MAX; i++) {
        const struct registry_entry *known = &registry.cache[i];
        if (known->id == id &&
            (known->schema.problem == NULL || driver_now_ms() < known->until_ms)) {
            return &known->schema;
        }
    }
    struct registry_entry *entry = &registry.cache[registry.fetched++ % REGISTRY_CACHED_MAX];
    entry->id = id;
    driver_flush(registry.driver); /* Earlier transactions need not wait. */
    registry_fetch(entry);
    if (entry->schema.problem != NULL &&
        driver_now_ms() > registry.paused_ms + REGISTRY_UNKNOWN_MS) {
        (void)poll(NULL, 0, REGISTRY_REPLICA_MS);
        registry.paused_ms = driver_now_ms();
        registry_fetch(entry);
    }
    return &entry->schema;
}
