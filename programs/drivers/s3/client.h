/* SPDX-License-Identifier: Apache-2.0 */
/* The state of meshnode-s3, and the layers of a request: exchange.c sends it once, verdict.c
 * interprets the result, and retry.c repeats it. A failure is described in reply.error. */
#ifndef DRIVERS_S3_CLIENT_H
#define DRIVERS_S3_CLIENT_H

#include <curl/curl.h>

#include "drivers/s3/response.h"
#include "drivers/s3/settings.h"
#include "drivers/s3/sign.h"

/* Ends the key of the short-lived object with which versions.c tests for versioning. */
#define S3_PROBE_NAME ".meshsync-probe"

enum { S3_QUERY_MAX = 5, S3_HEADERS_MAX = 2 };

/* One HTTP request. Each list ends at its first NULL name, and a NULL value omits its pair. */
struct s3_call {
    const char *method;
    const char *permission; /* What it needs, for messages. */
    const char *key;        /* NULL for the bucket. */
    struct s3_pair query[S3_QUERY_MAX], headers[S3_HEADERS_MAX];
    struct span body; /* Absent for GET and DELETE. */
    char *buffer;     /* Receives the body of a successful response, unless it is NULL. */
    size_t buffer_bytes;
    const char *root; /* The document that confirms the request, or NULL. */
    bool needs_etag;
};

enum s3_next { S3_GIVE_UP, S3_BACK_OFF, S3_REPEAT };
/* Causes of failure that the client can remove by itself, each once for a request. */
enum s3_fix { S3_FIX_CLOCK = 1, S3_FIX_REGION = 2, S3_FIX_CREDENTIALS = 4 };

struct s3_client {
    struct bucket_request request;
    struct bucket_reply reply;
    char *memory; /* At least request.len bytes. */

    bool configured;
    struct s3_settings settings;
    struct s3_profile profile;
    struct s3_credentials credentials;
    bool lacks_source;   /* No supported source of credentials is configured. */
    int64_t skew_ms;     /* The server's clock minus this machine's. */
    bool has_versioning; /* A response has shown that the bucket keeps versions. */
    bool needs_interop;  /* It lists versions in S3's format only on request. */

    CURL *curl;
    struct s3_address address;
    struct s3_response response;
    CURLcode result;
    char detail[CURL_ERROR_SIZE];

    enum s3_next next; /* What may help after the last failure. */
    uint32_t fixed;    /* Mask of enum s3_fix. */
    uint32_t failures;
    int64_t failing_since_ms;
};

/* ---- credentials.c ---- */
/* Brings the credentials up to date with a profile that was just loaded. */
meshsync_status s3_credentials_update(struct s3_client *client);

/* ---- role.c ---- */
struct s3_role {
    struct span arn, session, external_id, seconds;
    struct span token_file; /* Of a web identity. If it is absent, `caller` signs the request. */
    struct s3_credentials caller;
};
/* Asks the token service for the role's keys. A failure leaves `credentials` unchanged. */
meshsync_status s3_role_assume(struct s3_client *client, const struct s3_role *role,
                               struct s3_credentials *credentials);

/* ---- container.c ---- */
/* Asks the agent at a URL from s3_container_url(). A failure leaves `credentials` unchanged. */
meshsync_status s3_container_fetch(struct s3_client *client, const char *url,
                                   struct s3_credentials *credentials);

/* ---- exchange.c ---- */
/* The time by the server's clock, as far as it is known. */
int64_t s3_now_ms(const struct s3_client *client);
/* Sets `result` and `response`. Fails only if the request could not be prepared. */
meshsync_status s3_exchange(struct s3_client *client, const struct s3_call *call);
/* Does that for a GET that bypasses any proxy. An empty `authorization` is omitted. */
void s3_exchange_unsigned(struct s3_client *client, const char *url, const char *authorization);

/* ---- verdict.c ---- */
/* Returns the status of the last exchange, and sets `next`. It never returns E_NOT_FOUND. */
meshsync_status s3_verdict(struct s3_client *client, const struct s3_call *call);
/* Returns true if the last response was this error of an S3 server. */
bool s3_is_error(struct s3_client *client, long status, const char *code);
/* Fails with E_IO for an answer that is not what S3 specifies. */
meshsync_status s3_unusable(struct s3_client *client, const char *problem);

/* ---- retry.c ---- */
/* Restores the full number of retries. */
void s3_progressed(struct s3_client *client);
/* Loads the settings and current credentials. */
meshsync_status s3_prepare(struct s3_client *client);
meshsync_status s3_attempt(struct s3_client *client, const struct s3_call *call);
/* After a failed attempt, waits and returns true if there should be another. */
bool s3_retry(struct s3_client *client);
/* Makes attempts until one succeeds or there should be no more. */
meshsync_status s3_perform(struct s3_client *client, const struct s3_call *call);

/* ---- The operations of bucket/protocol.h: objects.c, listing.c, versions.c, multipart.c ---- */
meshsync_status s3_put(struct s3_client *client);
meshsync_status s3_get(struct s3_client *client);
/* Succeeds if the object exists, and leaves its headers in `response` unless it is empty. */
meshsync_status s3_probe(struct s3_client *client);
meshsync_status s3_remove(struct s3_client *client);
/* Leaves a page of objects in `response`. `token` may be NULL. */
meshsync_status s3_list_page(struct s3_client *client, const char *prefix, const char *token);
meshsync_status s3_list(struct s3_client *client);
meshsync_status s3_list_deleted(struct s3_client *client);
meshsync_status s3_begin(struct s3_client *client);
meshsync_status s3_part(struct s3_client *client);
meshsync_status s3_complete(struct s3_client *client);
meshsync_status s3_abort(struct s3_client *client);

/* Appends an entry to the page of the reply. */
meshsync_status s3_reply_entry(struct s3_client *client, const char *key, int64_t size,
                               bool is_archived);
/* Makes a field of the response the token of the reply. */
meshsync_status s3_reply_token(struct s3_client *client, enum s3_field field);

#endif
