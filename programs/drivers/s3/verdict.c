/* SPDX-License-Identifier: Apache-2.0 */
/* Interprets the result of a request: its status, its message, and whether a repeat may help. */
#include <stdio.h>
#include <string.h>

#include "base/date.h"
#include "base/error.h"
#include "drivers/s3/client.h"

enum { SKEW_MS_MIN = 4 * 60 * 1000 }; /* Servers tolerate 15 minutes, and some only 5. */

/* The first row that has the response's code, or else its HTTP status, applies. */
static const struct verdict {
    const char *codes;
    long http;
    meshsync_status status;
    enum s3_next next;
    const char *remedy;
} verdicts[] = {
    {",SlowDown,SlowDownRead,SlowDownWrite,Throttling,ThrottlingException,RequestThrottled,"
     "RequestLimitExceeded,TooManyRequests,TooManyRequestsException,BandwidthLimitExceeded,",
     429, MESHSYNC_E_BUSY, S3_BACK_OFF, "it throttles requests, so try again later"},
    {",AccessDenied,", 403, MESHSYNC_E_REFUSED, S3_GIVE_UP, NULL},
    {",ExpiredToken,TokenRefreshRequired,InvalidToken,InvalidTokenId,InvalidAccessKeyId,"
     "SignatureDoesNotMatch,InvalidSecurity,",
     401, MESHSYNC_E_REFUSED, S3_GIVE_UP, NULL},
    {",InvalidObjectState,", 0, MESHSYNC_E_STATE, S3_GIVE_UP,
     "the object is archived, so restore it to a storage class with direct reads"},
    {",ObjectLocked,ObjectLockedByBucketPolicy,RetentionPolicyNotMet,ObjectUnderActiveHold,", 0,
     MESHSYNC_E_REFUSED, S3_GIVE_UP, "the bucket retains the object, so lift its lock or wait"},
    {",RequestTimeTooSkewed,", 0, MESHSYNC_E_REFUSED, S3_GIVE_UP, "set this machine's clock"},
    {",AuthorizationHeaderMalformed,PermanentRedirect,IllegalLocationConstraintException,", 301,
     MESHSYNC_E_IO, S3_GIVE_UP, "set the bucket's own region and endpoint"},
    {",NoSuchBucket,InvalidBucketName,", 0, MESHSYNC_E_IO, S3_GIVE_UP,
     "create the bucket, or check its name and the endpoint"},
    {",NoSuchUpload,", 0, MESHSYNC_E_IO, S3_GIVE_UP, "the upload was aborted, so start again"},
    {",", 404, MESHSYNC_E_IO, S3_GIVE_UP, "check the endpoint and the addressing style"},
    {",", 407, MESHSYNC_E_REFUSED, S3_GIVE_UP, "check the password in http_proxy"},
    {",XMinioStorageFull,XMinioAdminBucketQuotaExceeded,QuotaExceeded,", 507, MESHSYNC_E_IO,
     S3_GIVE_UP, "free some space there, or raise the quota"},
    {",NotImplemented,", 501, MESHSYNC_E_IO, S3_GIVE_UP, "use a server that supports the request"},
    {",BadDigest,IncompleteBody,RequestTimeout,OperationAborted,PriorRequestNotComplete,", 408,
     MESHSYNC_E_IO, S3_BACK_OFF, "check the network, and try again"},
};

bool s3_is_error(struct s3_client *client, long status, const char *code)
{
    return client->response.status == status && s3_field_is(&client->response, S3_ROOT, "Error") &&
           s3_field_is(&client->response, S3_CODE, code);
}

meshsync_status s3_unusable(struct s3_client *client, const char *problem)
{
    return msy_fail(&client->reply.error, MESHSYNC_E_IO,
                    "%.80s %s; check that it is an S3 server, and that no proxy alters its answers",
                    client->address.host.data, problem);
}

/* A wrong clock fails the handshake, before any reply can show the server's time. */
static bool verdict_is_out_of_date(const struct s3_client *client)
{
    enum { NOT_YET_VALID = 9, HAS_EXPIRED = 10 }; /* OpenSSL's X509_V_ERR_CERT_ codes. */
    long why = 0;
    (void)curl_easy_getinfo(client->curl, CURLINFO_SSL_VERIFYRESULT, &why);
    return why == NOT_YET_VALID || why == HAS_EXPIRED;
}

static meshsync_status verdict_of_transport(struct s3_client *client)
{
    meshsync_error *error = &client->reply.error;
    const char *host = client->address.host.data;
    const CURLcode result = client->result;
    /* libcurl may quote the URL of a proxy with its password. */
    const char *detail = client->detail[0] == '\0' || strchr(client->detail, '@') != NULL
                             ? curl_easy_strerror(result)
                             : client->detail;
    long tunnel = 0;
    (void)curl_easy_getinfo(client->curl, CURLINFO_HTTP_CONNECTCODE, &tunnel);
    if (result == CURLE_ABORTED_BY_CALLBACK) {
        return msy_fail(error, MESHSYNC_E_CANCELLED, "meshnode has ended");
    }
    if (tunnel == 403 || tunnel == 407) {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "the proxy refused a connection to %.80s with HTTP %ld; check https_proxy "
                        "and no_proxy",
                        host, tunnel);
    }
    if (result == CURLE_PEER_FAILED_VERIFICATION && verdict_is_out_of_date(client)) {
        return msy_fail(error, MESHSYNC_E_IO,
                        "cannot trust %.60s, whose certificate is not valid at this machine's "
                        "time; correct this machine's clock, or renew the certificate",
                        host);
    }
    if (result == CURLE_PEER_FAILED_VERIFICATION || result == CURLE_SSL_CACERT_BADFILE) {
        return msy_fail(error, MESHSYNC_E_IO,
                        "cannot trust %.60s: %.110s; check the endpoint and AWS_CA_BUNDLE", host,
                        detail);
    }
    client->next = S3_BACK_OFF;
    if (result == CURLE_OPERATION_TIMEDOUT) {
        return msy_fail(error, MESHSYNC_E_TIMEOUT,
                        "%.80s did not respond in time; check the server and the network", host);
    }
    return msy_fail(error, MESHSYNC_E_IO,
                    "the connection to %.60s failed: %.110s; check the endpoint and the network",
                    host, detail);
}

static bool verdict_fix(struct s3_client *client, enum s3_fix fix)
{
    const bool first = (client->fixed & fix) == 0;
    client->fixed |= fix;
    client->next = first ? S3_REPEAT : client->next;
    return first;
}

/* Adopts the server's time or the bucket's region, or has new credentials fetched. It never follows
 * a redirect, so requests go only to the configured endpoint or to AWS. */
static void verdict_adapt(struct s3_client *client, meshsync_status status)
{
    struct s3_response *response = &client->response;
    char *own_region = client->settings.url.region;
    const char *region = s3_field(response, S3_BUCKET_REGION);
    uint64_t server_ms = 0;
    region = region[0] != '\0' ? region : s3_field(response, S3_REGION);
    region = s3_field_is(response, S3_CODE, "InvalidRegionName") ? "auto" : region; /* R2. */
    if (response->status >= 301 && response->status <= 400 && strcmp(region, own_region) != 0 &&
        msy_bucket_region_problem(region) == NULL && verdict_fix(client, S3_FIX_REGION)) {
        memcpy(own_region, region, strlen(region) + 1);
        return;
    }
    if (status != MESHSYNC_E_REFUSED) {
        return;
    }
    if (msy_date_parse(s3_field(response, S3_DATE), &server_ms) && server_ms < INT64_MAX / 4) {
        const int64_t skew_ms = (int64_t)server_ms - s3_now_ms(client);
        if (llabs(skew_ms) >= SKEW_MS_MIN && verdict_fix(client, S3_FIX_CLOCK)) {
            client->skew_ms += skew_ms;
            return;
        }
    }
    /* The files are read before each attempt anyway, and the variables cannot change. */
    if (client->credentials.origin.len > 0 && !s3_field_is(response, S3_CODE, "AccessDenied") &&
        verdict_fix(client, S3_FIX_CREDENTIALS)) {
        client->credentials.expires_ms = 0;
    }
}

static const struct verdict *verdict_find(const char *code, long http)
{
    char wanted[64];
    const struct verdict *found = NULL;
    (void)snprintf(wanted, sizeof wanted, ",%s,", code);
    for (size_t i = 0; i < sizeof verdicts / sizeof verdicts[0]; i++) {
        if (strstr(verdicts[i].codes, wanted) != NULL) {
            return &verdicts[i];
        }
        found = verdicts[i].http == http ? &verdicts[i] : found;
    }
    return found;
}

/* Copies the start of a server's text, in printable ASCII. */
static const char *verdict_quote(const char *text, char *out, size_t capacity)
{
    size_t len = 0;
    for (; text[len] != '\0' && len + 1 < capacity; len++) {
        const unsigned char byte = (unsigned char)text[len];
        out[len] = (char)(byte >= ' ' && byte <= '~' ? byte : '?');
    }
    out[len] = '\0';
    return out;
}

static meshsync_status verdict_of_error(struct s3_client *client, const struct s3_call *call)
{
    struct s3_response *response = &client->response;
    const long http = response->status;
    char code[40];
    char quoted[70];
    char remedy[140];
    const struct verdict *known =
        verdict_find(verdict_quote(s3_field(response, S3_CODE), code, sizeof code), http);
    const bool transient = http >= 500 || http / 100 == 2;
    const meshsync_status status = known != NULL ? known->status : MESHSYNC_E_IO;
    client->next = known != NULL ? known->next : transient ? S3_BACK_OFF : S3_GIVE_UP;
    client->reply.throttled += status == MESHSYNC_E_BUSY;
    if (known == NULL) {
        (void)verdict_quote(s3_field(response, S3_MESSAGE), quoted, sizeof quoted);
        (void)snprintf(remedy, sizeof remedy, "%s%s%s", quoted, quoted[0] != '\0' ? "; " : "",
                       transient ? "try again later" : "check the URL and the endpoint");
    } else if (known->remedy != NULL) {
        (void)snprintf(remedy, sizeof remedy, "%s", known->remedy);
    } else if (strstr(s3_field(response, S3_MESSAGE), "cap exceeded") != NULL) { /* B2. */
        (void)snprintf(remedy, sizeof remedy, "raise the account's usage cap, which is exceeded");
    } else if (known->http == 403) {
        (void)snprintf(remedy, sizeof remedy, "the credentials from %s need the permission %s",
                       client->credentials.source, call->permission);
    } else {
        (void)snprintf(remedy, sizeof remedy, "correct or renew the credentials from %s",
                       client->credentials.source);
    }
    verdict_adapt(client, status);
    return msy_fail(&client->reply.error, status, "%.70s answered HTTP %ld%s%s; %s",
                    client->address.host.data, http, code[0] != '\0' ? " " : "", code, remedy);
}

meshsync_status s3_verdict(struct s3_client *client, const struct s3_call *call)
{
    struct s3_response *response = &client->response;
    /* A server may refuse a body and close the connection while that is being sent. */
    if (s3_field_is(response, S3_ROOT, "Error") ||
        (client->result == CURLE_OK && response->status / 100 != 2)) {
        return verdict_of_error(client, call);
    }
    if (client->result != CURLE_OK) {
        return verdict_of_transport(client);
    }
    if ((call->root != NULL && !s3_field_is(response, S3_ROOT, call->root)) ||
        (call->needs_etag && !s3_is_word(text_span(&response->fields[S3_ETAG])))) {
        client->next = S3_BACK_OFF;
        return s3_unusable(client, "did not confirm the request");
    }
    return MESHSYNC_OK;
}
