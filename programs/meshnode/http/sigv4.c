/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the signature of an S3 request, and compares it with that of its canonical form. */
#include "http/sigv4.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "drivers/s3/signature.h"

#define SIGV4_EMPTY_BODY "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

/* The limits of S3 itself. */
enum { SIGV4_SKEW_S_MAX = 15 * 60, SIGV4_EXPIRES_S_MAX = 7 * 24 * 3600 };

static bool sigv4_starts(const char *text, const char *prefix)
{
    return text != NULL && strncmp(text, prefix, strlen(prefix)) == 0;
}

bool sigv4_is_claimed(const char *authorization, const char *sent)
{
    for (const char *at = strchr(sent, '?'); at != NULL; at = strchr(at + 1, '&')) {
        if (sigv4_starts(at + 1, "X-Amz-Algorithm=") || sigv4_starts(at + 1, "AWSAccessKeyId=")) {
            return true;
        }
    }
    return sigv4_starts(authorization, "AWS");
}

/* Copies text up to any byte of `ends`. Returns false if it is missing or too long. */
static bool sigv4_copy(const char *text, const char *ends, char *out, size_t size)
{
    const size_t len = text != NULL ? strcspn(text, ends) : 0;
    if (len == 0 || len >= size) {
        return false;
    }
    memcpy(out, text, len);
    out[len] = '\0';
    return true;
}

/* Gets a member of the header or, without one, the corresponding query parameter. */
static bool sigv4_member(const struct sigv4_request *request, const char *header, const char *name,
                         char *out, size_t size)
{
    char label[32];
    (void)snprintf(label, sizeof label, header != NULL ? "%s=" : "X-Amz-%s", name);
    if (header == NULL) {
        return sigv4_copy(http_parameter(request->target, label), "", out, size);
    }
    const char *at = strstr(header, label);
    return at != NULL && sigv4_copy(at + strlen(label), ", ", out, size);
}

static const char *sigv4_parse_times(const struct sigv4_request *request, struct sigv4 *parsed)
{
    struct tm parts = {.tm_isdst = 0};
    uint64_t life_s = SIGV4_SKEW_S_MAX;
    const char *expires = http_parameter(request->target, "X-Amz-Expires");
    const char *date = parsed->is_presigned ? http_parameter(request->target, "X-Amz-Date")
                                            : request->header(request->user, "x-amz-date");
    if (!sigv4_copy(date, "", parsed->time, sizeof parsed->time) ||
        strptime(parsed->time, "%4Y%m%dT%H%M%SZ", &parts) !=
            parsed->time + sizeof parsed->time - 1 ||
        strncmp(parsed->time, parsed->scope, strlen("20130524")) != 0) {
        return "X-Amz-Date must have the form 20130524T000000Z, and the date of the credential";
    }
    if (parsed->is_presigned &&
        (expires == NULL || !parse_u64(expires, SIGV4_EXPIRES_S_MAX, &life_s))) {
        return "X-Amz-Expires takes up to 604800 seconds, which is a week";
    }
    const int64_t signed_s = timegm(&parts);
    parsed->from_s = signed_s - SIGV4_SKEW_S_MAX;
    parsed->until_s = signed_s + (int64_t)life_s;
    return NULL;
}

const char *sigv4_parse(const struct sigv4_request *request, struct sigv4 *parsed)
{
    const char *algorithm = http_parameter(request->target, "X-Amz-Algorithm");
    const char *header = algorithm == NULL ? request->header(request->user, "authorization") : NULL;
    char names[sizeof parsed->names + 2];
    *parsed = (struct sigv4){.is_presigned = algorithm != NULL};
    if (algorithm != NULL ? strcmp(algorithm, S3_ALGORITHM) != 0
                          : !sigv4_starts(header, S3_ALGORITHM " ")) {
        return "only " S3_ALGORITHM " is accepted; in boto3, use "
               "Config(signature_version=\"s3v4\")";
    }
    if (!sigv4_member(request, header, "Credential", parsed->key_id, sizeof parsed->key_id) ||
        !sigv4_member(request, header, "SignedHeaders", parsed->names, sizeof parsed->names) ||
        !sigv4_member(request, header, "Signature", parsed->signature, sizeof parsed->signature)) {
        return "Credential, SignedHeaders or Signature is missing or too long";
    }
    char *slash = strchr(parsed->key_id, '/');
    const char *region = slash != NULL ? strchr(slash + 1, '/') : NULL;
    const char *service = region != NULL ? strchr(region + 1, '/') : NULL;
    if (service == NULL || strcmp(service, "/s3/aws4_request") != 0) {
        return "the credential must have the form KEY/DATE/REGION/s3/aws4_request";
    }
    *slash = '\0';
    parsed->scope = slash + 1;
    (void)snprintf(names, sizeof names, ";%s;", parsed->names);
    return strstr(names, ";host;") == NULL ? "SignedHeaders must include host"
                                           : sigv4_parse_times(request, parsed);
}

static void sigv4_add(void *state, const char *text, size_t len)
{
    (void)crypto_hash_sha256_update(state, (const uint8_t *)text, len);
}

static void sigv4_add_text(crypto_hash_sha256_state *state, const char *text)
{
    sigv4_add(state, text, strlen(text));
}

/* The names that the server accepts need no escapes, and none may be repeated. */
static int sigv4_compare(const void *a, const void *b)
{
    return strcmp(((const struct http_parameter *)a)->name.data,
                  ((const struct http_parameter *)b)->name.data);
}

static void sigv4_add_query(crypto_hash_sha256_state *state, const struct http_target *target)
{
    struct http_parameter sorted[HTTP_PARAMETERS_MAX];
    const char *separator = "";
    memcpy(sorted, target->parameters, target->parameters_count * sizeof *sorted);
    qsort(sorted, target->parameters_count, sizeof *sorted, sigv4_compare);
    for (size_t i = 0; i < target->parameters_count; i++) {
        if (!http_text_is(sorted[i].name, "X-Amz-Signature")) {
            sigv4_add_text(state, separator);
            http_escape_url(sorted[i].name.data, "", sigv4_add, state);
            sigv4_add_text(state, "=");
            http_escape_url(sorted[i].value.data, "", sigv4_add, state);
            separator = "&";
        }
    }
}

static void sigv4_add_header(crypto_hash_sha256_state *state, const char *name, const char *value)
{
    sigv4_add_text(state, name);
    sigv4_add_text(state, ":");
    for (value += strspn(value, " \t"); *value != '\0';) {
        const size_t len = strcspn(value, " \t");
        sigv4_add(state, value, len);
        value += len + strspn(value + len, " \t");
        sigv4_add_text(state, *value != '\0' ? " " : "");
    }
    sigv4_add_text(state, "\n");
}

bool sigv4_matches(const struct sigv4_request *request, const struct sigv4 *parsed,
                   const char *secret)
{
    const char *payload = request->header(request->user, "x-amz-content-sha256");
    crypto_hash_sha256_state state;
    uint8_t hash[S3_DIGEST_BYTES];
    char wanted[S3_SIGNATURE_BYTES];
    char names[sizeof parsed->names];
    char key[64];
    (void)crypto_hash_sha256_init(&state);
    sigv4_add_text(&state, request->method);
    sigv4_add_text(&state, "\n");
    sigv4_add(&state, request->sent, strcspn(request->sent, "?"));
    sigv4_add_text(&state, "\n");
    sigv4_add_query(&state, request->target);
    sigv4_add_text(&state, "\n");
    memcpy(names, parsed->names, sizeof names);
    for (char *rest = names; rest != NULL;) {
        const char *name = strsep(&rest, ";");
        const char *value = request->header(request->user, name);
        sigv4_add_header(&state, name, value != NULL ? value : "");
    }
    sigv4_add_text(&state, "\n");
    sigv4_add_text(&state, parsed->names);
    sigv4_add_text(&state, "\n");
    sigv4_add_text(&state, parsed->is_presigned ? "UNSIGNED-PAYLOAD"
                           : payload != NULL    ? payload
                                                : SIGV4_EMPTY_BODY);
    (void)crypto_hash_sha256_final(&state, hash);
    (void)snprintf(key, sizeof key, "AWS4%s", secret);
    s3_signature(key, parsed->time, parsed->scope, hash, wanted);
    return sodium_memcmp(wanted, parsed->signature, sizeof wanted) == 0;
}
