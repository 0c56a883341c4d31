/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of one request, and the stages through which request.c takes it:
 *
 *     admit.c -> arguments.c -> the body -> execute.c or download.c -> respond.c
 *
 * For S3 and the Hub, gateway.h replaces the stages between admit.c and respond.c.
 *
 * A stage that returns false has reported an error on the request's command context, and the later
 * stages before respond.c are skipped.
 */
#ifndef MESHNODE_HTTP_REQUEST_H
#define MESHNODE_HTTP_REQUEST_H

#include <stdatomic.h>

#include "daemon/daemon.h"
#include "http/channel.h"
#include "http/routes.h"
#include "http/transport.h"
#include "values/values.h"

enum {
    HTTP_BODY_BYTES_MAX = 16 << 20,
    HTTP_BODIES_BYTES_MAX = 256 << 20 /* Memory for the bodies of all requests together. */
};

/* One listener of the API. A reload that changes the address or certificate replaces it. */
struct http_server {
    struct daemon *daemon;
    struct http_listener *listener;
    char *address, *cert, *key;
    char *openapi;
    atomic_bool stopping;
    atomic_int commands; /* Requests that a stop should let finish. */
    atomic_size_t bodies_bytes;
};

enum http_header {
    HEADER_HOST,
    HEADER_AUTHORIZATION,
    HEADER_ORIGIN,
    HEADER_CONTENT_LENGTH,
    HEADER_TRANSFER_ENCODING,
    HEADER_CONTENT_TYPE,
    HEADER_CONTENT_ENCODING,
    HEADER_CONTENT_RANGE,
    HEADER_EXPECT,
    HEADER_IF_MATCH,
    HEADER_IF_NONE_MATCH,
    HEADER_RANGE,
    HEADER_IF_RANGE,
    HEADER_LAST_EVENT_ID,
    HEADER_IDEMPOTENCY_KEY,
    HEADER_COUNT
};

/* Bytes that a zero follows. `data` is owned, and NULL until something is appended. */
struct http_buffer {
    char *data;
    size_t len, capacity;
};

enum { HTTP_ID_BYTES = 16 };

struct paging {
    char *token, *size_text;     /* ?page, which is decoded in place, and ?page_size. */
    uint64_t size;               /* 0 if the list is sent as lines. */
    meshsync_bytes start;        /* The decoded token. `data` is NULL on the first page. */
    char *next;                  /* Owned. Set once the page is full and another item follows. */
    uint8_t last[HTTP_ID_BYTES]; /* Identifies the last item of the page. */
    bool skipping;               /* The item that the token names has not appeared yet. */
};

struct request {
    struct http_server *server;
    struct MHD_Connection *connection; /* NULL until the headers have arrived. */
    int fd;
    uint64_t begin_us;
    char method[16]; /* HEAD is stored as GET. */
    bool head;
    bool accepts_unreadable; /* It has the header Meshsync-Accept-Unreadable. */
    bool cross_origin;       /* Origin is one of the listed origins. */
    bool closes;             /* The response does not wait for the body, and ends the connection. */
    const char *headers[HEADER_COUNT];
    const char *secret; /* NULL if a signature or a link stands for the token. */
    uint8_t token_hash[TOKEN_HASH_BYTES];
    struct gateway *gateway; /* NULL unless the request is for S3 or the Hub. */
    struct token token;
    struct http_target target;
    const struct http_route *route; /* NULL for a page or a preflight request. */
    uint32_t flags;                 /* Those of the route, adapted to the collection's type. */

    struct cli_context ctx;
    char *argv[6];
    char *field, *after, *content_id;
    char option_text[2 * MESHSYNC_CURSOR_BYTES_MAX]; /* A default --from or --limit. */
    bool unlimited;                                  /* A scan without ?limit. */
    struct idempotency *idempotency;                 /* NULL without an Idempotency-Key. */
    bool replayed; /* An earlier request with that key has run the command. */
    struct http_buffer body;
    size_t body_read;
    uint64_t discarded_bytes;

    /* While `threaded` is true, the command's thread owns ctx and these members. */
    int code;
    unsigned refusal; /* The status of the error, or 0 to derive it from ctx.status. */
    struct http_buffer out, err;
    size_t list_bytes; /* The part of `out` that counts in server->bodies_bytes. */
    uint64_t lines;
    struct paging page;
    json_t *unreadable; /* Owned. The first line of the response that has an unreadable row. */
    uint64_t checked_ms, sent_ms;
    bool interrupted; /* The command was told to stop, so its output may be incomplete. */
    bool is_stream;   /* It counts against HTTP_STREAMS_MAX. */
    char *etag;

    bool threaded;
    bool counted; /* It counts in server->commands. */
    bool recorded;
    pthread_t thread;
    struct channel channel;
    struct download *download;
    unsigned status;  /* The status that was sent, or 0. */
    const char *sent; /* The request target. */
    char text[];      /* A copy of it, which is decoded in place. */
};

/* ---- request.c ---- */
void *request_begin(void *server, const char *target);
bool request_step(void *state, const struct http_call *call);
void request_end(void *state);
/* Reports an error with an HTTP status, and returns false. */
bool request_refuse(struct request *request, unsigned status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Keeps the exit code of a command's step, and returns true if it means success. */
bool request_check(struct request *request, int code);
void request_clear_error(struct request *request);
/* Adds the request to the metrics and the audit log, once. */
void request_record(struct request *request);
bool http_buffer_append(struct http_buffer *buffer, const void *data, size_t len);

/* ---- admit.c ---- */
/* Checks the headers and the token, and finds the route. */
bool request_admit(struct request *request, const struct http_call *call);
/* Checks the token in the Authorization header. */
bool request_admit_bearer(struct request *request);
/* Returns any header, or NULL. */
const char *request_header(const struct request *request, const char *name);
/* Checks the token again, since it may have expired or been revoked. */
bool request_authenticate(struct request *request);

/* ---- arguments.c ---- */
/* Builds the command line from the URL and the headers. */
bool request_arguments(struct request *request);
/* Completes the command line with what depends on the body or on stored data. */
bool request_complete_arguments(struct request *request);
/* If 'get' has failed on a map or set, selects the right command and returns true. Looking up the
 * collection first would slow all other reads. */
bool request_retry_container(struct request *request);

/* ---- unreadable.c ---- */
/* Notes a line that becomes part of the response. */
void unreadable_note(struct request *request, json_t *line);
/* Fails a request that has succeeded otherwise, if such a line had an unreadable row. */
void unreadable_end(struct request *request);

/* ---- execute.c ---- */
extern const struct io_ops request_io_ops;
/* The line filter of the command context. */
bool request_filter(struct cli_context *ctx, json_t *line);
/* Waits for the version in ?after, if there is one. */
bool request_await_version(struct request *request);
/* Counts the request as a stream if it may block for long. */
bool request_reserve(struct request *request);
/* Runs the command on this thread. */
void request_run(struct request *request);
/* Starts the command on its own thread. `threaded` stays true only if it uses the channel. */
void request_spawn(struct request *request);
/* Closes the channel, and waits for the command's thread if there is one. */
void request_join(struct request *request, enum channel_state state);
bool request_set_etag(struct request *request, const char *context);

/* ---- paging.c ---- */
/* Sets page.size if the client wants the list as a page of JSON. */
bool paging_begin(struct request *request);
void paging_add(struct request *request, json_t *line);
void paging_end(struct request *request);

/* ---- idempotency.c. These do nothing for a request without an Idempotency-Key. ---- */
bool idempotency_prepare(struct request *request);
void idempotency_add_body(struct request *request, meshsync_bytes part);
/* Call this after the body. Returns false if the result is ready, so the command must not run. */
bool idempotency_begin(struct request *request);
/* Stores the command's outcome, and lets the next request with the key proceed. */
void idempotency_end(struct request *request);

/* ---- respond.c and download.c. These return false if the connection must be closed. ---- */
/* Sends the command's output or error. */
bool respond_result(struct request *request);
/* Sends a page, or the answer to a preflight request. */
bool respond_page(struct request *request);
bool respond_file(struct request *request);
/* Sends whatever has been printed. */
bool respond_output(struct request *request, unsigned status, const char *const *headers);
/* Adds headers as respond() does. */
bool respond_add(struct MHD_Response *response, const char *const *headers);
/* Adds the common headers, and sends and releases a response, which may be NULL. `headers` holds
 * names and values in turn, and ends with NULL. A header whose value is NULL is omitted. */
bool respond(struct request *request, unsigned status, struct MHD_Response *response,
             const char *const *headers);
/* Evaluates the conditions for `etag`. Returns 200, 304, or 412 after reporting the error. */
unsigned respond_condition(struct request *request);
/* Returns the status of the error that has been reported. */
unsigned respond_status(const struct request *request);
/* Lists the methods that the path has. */
const char *respond_methods(const struct request *request, char text[64]);
/* Copies the value to send, since a long transfer would outlive its snapshot. */
bool download_new(struct request *request, const meshsync_value *value);
/* Sends that value or a range of it, if the conditions hold for `etag`. */
bool download_send(struct request *request, const char *name, const char *const *headers);
const meshsync_value *download_value(const struct download *download);
/* Reads 1 to *len bytes of that value before any response. Returns false after an error. */
bool download_peek(struct request *request, uint64_t offset, void *data, size_t *len);
/* Returns the Content-Range header, or NULL. */
const char *download_content_range(const struct download *download);
void download_free(struct download *download);

/* ---- download_link.c ---- */
/* Returns the text that follows /download/, which the caller frees, or NULL if out of memory. */
char *download_link_create(const struct request *request);
/* Gives the request the target and the token of a link. */
bool download_link_open(struct request *request, const char *text);

#endif
