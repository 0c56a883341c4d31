/* SPDX-License-Identifier: Apache-2.0 */
/* Lends each call on a bucket a worker, and turns the call into its requests. */
#include "bucket/bucket.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "base/error.h"
#include "base/interrupt.h"
#include "bucket/patience.h"
#include "bucket/worker.h"

struct msy_bucket {
    struct msy_alloc *alloc, own_alloc;
    struct msy_bucket_caller brief;    /* Stands for every caller that does not wait. */
    char prefix[BUCKET_KEY_BYTES + 1]; /* Empty, or ends with a slash. */
    int cancel_fd;                     /* Stays readable once it is cancelled. */
    pthread_mutex_t lock;              /* Guards the members from here to `taken`. */
    pthread_cond_t released;
    bool cancelled, has_clock;
    int64_t clock_offset_ms;
    struct bucket_counters counters;
    struct bucket_patience patience;
    bool taken[BUCKET_CALLS_MAX];
    struct worker workers[BUCKET_CALLS_MAX];
};

bool msy_bucket_is_url(const char *text)
{
    return strncmp(text, BUCKET_SCHEME, strlen(BUCKET_SCHEME)) == 0;
}

bool msy_bucket_is_no_path(const char *text)
{
    return text != NULL && (strncmp(text, "s3:/", 4) == 0 || strncmp(text, "S3:/", 4) == 0);
}

static void bucket_free(struct msy_bucket *bucket)
{
    struct msy_alloc own = bucket->own_alloc;
    msy_free(bucket->alloc != &bucket->own_alloc ? bucket->alloc : &own, bucket, sizeof *bucket);
}

meshsync_status msy_bucket_open(struct msy_alloc *alloc, const char *url,
                                struct msy_bucket **bucket, meshsync_error *error)
{
    struct bucket_url parsed;
    *bucket = NULL;
    const meshsync_status status = msy_bucket_url_parse(url, &parsed, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_alloc own;
    msy_alloc_init(&own, NULL, NULL, 0);
    struct msy_bucket *opened = msy_new(alloc != NULL ? alloc : &own, sizeof *opened);
    if (opened == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory for a bucket");
    }
    opened->own_alloc = own;
    opened->brief.bucket = opened;
    opened->alloc = alloc != NULL ? alloc : &opened->own_alloc;
    opened->cancel_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (opened->cancel_fd < 0) {
        const int number = errno;
        bucket_free(opened);
        return msy_fail_errno(error, MESHSYNC_E_RESOURCE, number, "cannot open the bucket");
    }
    const size_t len = strlen(parsed.path);
    (void)snprintf(opened->prefix, sizeof opened->prefix, "%s%s", parsed.path,
                   len > 0 && parsed.path[len - 1] != '/' ? "/" : "");
    opened->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    opened->released = (pthread_cond_t)PTHREAD_COND_INITIALIZER;
    for (size_t i = 0; i < BUCKET_CALLS_MAX; i++) {
        msy_bucket_worker_init(&opened->workers[i], &parsed);
    }
    *bucket = opened;
    return MESHSYNC_OK;
}

void msy_bucket_cancel(struct msy_bucket *bucket)
{
    (void)pthread_mutex_lock(&bucket->lock);
    bucket->cancelled = true;
    (void)eventfd_write(bucket->cancel_fd, 1); /* It fails only if it is readable already. */
    (void)pthread_cond_broadcast(&bucket->released);
    (void)pthread_mutex_unlock(&bucket->lock);
}

void msy_bucket_close(struct msy_bucket *bucket)
{
    if (bucket == NULL) {
        return;
    }
    for (size_t i = 0; i < BUCKET_CALLS_MAX; i++) {
        msy_bucket_worker_fini(&bucket->workers[i]);
    }
    (void)close(bucket->cancel_fd);
    (void)pthread_cond_destroy(&bucket->released);
    (void)pthread_mutex_destroy(&bucket->lock);
    bucket_free(bucket);
}

struct bucket_counters msy_bucket_counters(struct msy_bucket *bucket)
{
    (void)pthread_mutex_lock(&bucket->lock);
    const struct bucket_counters counters = bucket->counters;
    (void)pthread_mutex_unlock(&bucket->lock);
    return counters;
}

/* Needs the lock. Returns false if the thread is interrupted. */
static bool bucket_wait(struct msy_bucket *bucket)
{
    struct timespec until = {.tv_sec = 0};
    (void)clock_gettime(CLOCK_REALTIME, &until);
    const long ns = until.tv_nsec + BUCKET_INTERRUPT_MS * 1000000L;
    until = (struct timespec){.tv_sec = until.tv_sec + ns / 1000000000, .tv_nsec = ns % 1000000000};
    if (pthread_cond_timedwait(&bucket->released, &bucket->lock, &until) == 0) {
        return true;
    }
    (void)pthread_mutex_unlock(&bucket->lock);
    const meshsync_status status = msy_interrupt_poll(NULL);
    (void)pthread_mutex_lock(&bucket->lock);
    return status == MESHSYNC_OK;
}

/* Takes the first free worker, so that no more processes start than calls overlap. Returns NULL
 * once the bucket is cancelled. */
static struct worker *bucket_take(struct msy_bucket *bucket)
{
    struct worker *worker = NULL;
    (void)pthread_mutex_lock(&bucket->lock);
    while (worker == NULL && !bucket->cancelled) {
        for (size_t i = 0; worker == NULL && i < BUCKET_CALLS_MAX; i++) {
            worker = bucket->taken[i] ? NULL : &bucket->workers[i];
            bucket->taken[i] = true;
        }
        if (worker == NULL && !bucket_wait(bucket)) {
            break;
        }
    }
    (void)pthread_mutex_unlock(&bucket->lock);
    return worker;
}

static void bucket_release(struct msy_bucket *bucket, struct worker *worker)
{
    (void)pthread_mutex_lock(&bucket->lock);
    /* The date of a long transfer is stale when it ends. */
    if (worker->request.operation == BUCKET_LIST && worker->reply.date_ms != 0) {
        struct timespec now = {.tv_sec = 0};
        (void)clock_gettime(CLOCK_REALTIME, &now);
        bucket->clock_offset_ms = (int64_t)worker->reply.date_ms - (int64_t)now.tv_sec * 1000;
        bucket->has_clock = true;
    }
    bucket->counters.requests += worker->reply.requests;
    bucket->counters.retries += worker->reply.retries;
    bucket->counters.throttled += worker->reply.throttled;
    memset(&worker->reply, 0, sizeof worker->reply);
    bucket->taken[worker - bucket->workers] = false;
    (void)pthread_cond_signal(&bucket->released);
    (void)pthread_mutex_unlock(&bucket->lock);
}

struct bucket_call {
    enum bucket_operation operation;
    const char *name;
    uint64_t offset;
    const void *input; /* One of these two has `len` bytes, unless `len` is 0. */
    void *output;
    size_t len;           /* Becomes the length of the output. */
    char *token;          /* A listing's BUCKET_TOKEN_BYTES, which the reply's replace; or NULL. */
    uint64_t modified_ms; /* Set from the reply. */
};

static meshsync_status bucket_call_on(struct msy_bucket *bucket, struct worker *worker,
                                      struct bucket_call *call, meshsync_error *error)
{
    struct bucket_request *request = &worker->request;
    if ((call->name[0] == '\0' && call->token == NULL) ||
        snprintf(request->key, sizeof request->key, "%s%s", bucket->prefix, call->name) >=
            (int)sizeof request->key) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "an object needs a name, of at most 1,024 bytes with the URL's prefix");
    }
    if (call->offset > INT64_MAX / 2) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the offset is beyond any object");
    }
    meshsync_status status = msy_bucket_worker_reserve(worker, call->len, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    request->operation = call->operation;
    request->offset = call->offset;
    request->len = call->len;
    (void)snprintf(request->token, sizeof request->token, "%s",
                   call->token != NULL ? call->token : "");
    if (call->input != NULL) {
        memcpy(worker->memory, call->input, call->len);
    }
    status = msy_bucket_worker_finish(worker, bucket->cancel_fd, error);
    if (status == MESHSYNC_E_IO && worker->reply.outage != 0) {
        return msy_fail(error, MESHSYNC_E_UNREACHABLE, "%s", worker->reply.error.message);
    }
    call->modified_ms = status == MESHSYNC_OK ? worker->reply.modified_ms : 0;
    if (status == MESHSYNC_OK && call->output != NULL) {
        call->len = (size_t)worker->reply.len;
        memcpy(call->output, worker->memory, call->len);
    }
    if (status == MESHSYNC_OK && call->token != NULL) {
        memcpy(call->token, worker->reply.token, BUCKET_TOKEN_BYTES);
    }
    return status;
}

static uint64_t bucket_now_ms(void)
{
    struct timespec now = {.tv_sec = 0};
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static meshsync_status bucket_call(const struct msy_bucket_caller *caller, struct bucket_call *call,
                                   meshsync_error *error)
{
    struct msy_bucket *bucket = caller->bucket;
    struct worker *worker = bucket_take(bucket);
    if (worker == NULL) {
        return msy_fail(error, MESHSYNC_E_CANCELLED,
                        "the call was interrupted, or the bucket is being closed");
    }
    const uint32_t wanted_ms = caller->throttle_ms != NULL ? caller->throttle_ms(caller->user) : 0;
    (void)pthread_mutex_lock(&bucket->lock);
    const uint64_t began_ms = bucket_now_ms();
    const uint32_t left_ms = bucket_patience_left_ms(&bucket->patience, began_ms);
    (void)pthread_mutex_unlock(&bucket->lock);
    worker->request.throttle_ms = wanted_ms < left_ms ? wanted_ms : left_ms;
    const meshsync_status status = bucket_call_on(bucket, worker, call, error);
    const bool was_turned_away =
        worker->reply.throttled > 0 && status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND;
    (void)pthread_mutex_lock(&bucket->lock);
    bucket_patience_note(&bucket->patience, began_ms, bucket_now_ms(), was_turned_away);
    (void)pthread_mutex_unlock(&bucket->lock);
    bucket_release(bucket, worker);
    return status;
}

static meshsync_status bucket_put(void *caller, const char *name, meshsync_bytes bytes,
                                  meshsync_error *error)
{
    struct bucket_call call = {
        .operation = BUCKET_PUT, .name = name, .input = bytes.data, .len = bytes.len};
    return bucket_call(caller, &call, error);
}

static meshsync_status bucket_get(void *caller, const char *name, uint64_t offset, void *buffer,
                                  size_t *len, meshsync_error *error)
{
    struct bucket_call call = {
        .operation = BUCKET_GET, .name = name, .offset = offset, .output = buffer, .len = *len};
    const meshsync_status status = bucket_call(caller, &call, error);
    *len = status == MESHSYNC_OK ? call.len : 0;
    return status;
}

static meshsync_status bucket_remove(void *caller, const char *name, meshsync_error *error)
{
    struct bucket_call call = {.operation = BUCKET_REMOVE, .name = name};
    return bucket_call(caller, &call, error);
}

static meshsync_status bucket_visit(const struct msy_bucket *bucket, const struct bucket_call *page,
                                    meshsync_cold_listed_fn visit, void *user,
                                    meshsync_error *error)
{
    const size_t skipped = strlen(bucket->prefix);
    meshsync_status status = MESHSYNC_OK;
    for (size_t at = 0; status == MESHSYNC_OK && at < page->len;) {
        uint64_t size = 0;
        const char *key = msy_bucket_entry_read(page->output, page->len, &at, &size);
        if (key == NULL || strncmp(key, bucket->prefix, skipped) != 0 ||
            strncmp(key + skipped, page->name, strlen(page->name)) != 0) {
            return msy_fail(error, MESHSYNC_E_IO,
                            "the listing has an object that was not asked for; check that the "
                            "endpoint is an S3 server");
        }
        /* Consoles create an object without a name to show the prefix as a folder. */
        status = key[skipped] != '\0' ? visit(user, key + skipped, size) : MESHSYNC_OK;
    }
    return status;
}

static meshsync_status bucket_pages(const struct msy_bucket_caller *caller,
                                    enum bucket_operation operation, const char *prefix,
                                    meshsync_cold_listed_fn visit, void *user,
                                    meshsync_error *error)
{
    const struct msy_bucket *bucket = caller->bucket;
    char *token = msy_resize(bucket->alloc, NULL, 0, BUCKET_TOKEN_BYTES + BUCKET_PAGE_BYTES);
    if (token == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory for a listing");
    }
    token[0] = '\0';
    struct bucket_call call = {.operation = operation,
                               .name = prefix,
                               .output = token + BUCKET_TOKEN_BYTES,
                               .token = token};
    meshsync_status status = MESHSYNC_OK;
    do {
        call.len = BUCKET_PAGE_BYTES;
        status = bucket_call(caller, &call, error);
        if (status == MESHSYNC_OK) {
            status = bucket_visit(bucket, &call, visit, user, error);
        }
    } while (status == MESHSYNC_OK && token[0] != '\0');
    msy_free(bucket->alloc, token, BUCKET_TOKEN_BYTES + BUCKET_PAGE_BYTES);
    return status;
}

struct bucket_visitor {
    meshsync_cold_listed_fn visit;
    void *user;
};

static meshsync_status bucket_unmark(void *user, const char *name, uint64_t bytes)
{
    const struct bucket_visitor *visitor = user;
    return visitor->visit(visitor->user, name, bytes & ~MSY_BUCKET_ARCHIVED);
}

static meshsync_status bucket_list(void *caller, const char *prefix, meshsync_cold_listed_fn visit,
                                   void *user, meshsync_error *error)
{
    struct bucket_visitor visitor = {visit, user};
    return bucket_pages(caller, BUCKET_LIST, prefix, bucket_unmark, &visitor, error);
}

bool msy_bucket_is_backend(const meshsync_cold_tier *backend)
{
    return backend->list == bucket_list;
}

meshsync_status msy_bucket_list_marked(const meshsync_cold_tier *backend, const char *prefix,
                                       meshsync_cold_listed_fn visit, void *user,
                                       meshsync_error *error)
{
    return msy_bucket_is_backend(backend)
               ? bucket_pages(backend->user, BUCKET_LIST, prefix, visit, user, error)
               : backend->list(backend->user, prefix, visit, user, error);
}

meshsync_status msy_bucket_list_deleted(const meshsync_cold_tier *backend, const char *prefix,
                                        meshsync_cold_listed_fn visit, void *user,
                                        meshsync_error *error)
{
    return !msy_bucket_is_backend(backend)
               ? MESHSYNC_OK
               : bucket_pages(backend->user, BUCKET_LIST_DELETED, prefix, visit, user, error);
}

bool msy_bucket_clock_offset(const meshsync_cold_tier *backend, int64_t *offset_ms)
{
    if (!msy_bucket_is_backend(backend)) {
        return false;
    }
    struct msy_bucket *bucket = ((struct msy_bucket_caller *)backend->user)->bucket;
    (void)pthread_mutex_lock(&bucket->lock);
    const bool has_clock = bucket->has_clock;
    *offset_ms = bucket->clock_offset_ms;
    (void)pthread_mutex_unlock(&bucket->lock);
    return has_clock;
}

meshsync_status msy_bucket_modified(const meshsync_cold_tier *backend, const char *name,
                                    uint64_t *unix_ms, meshsync_error *error)
{
    uint8_t byte = 0;
    struct bucket_call call = {
        .operation = BUCKET_GET, .name = name, .output = &byte, .len = sizeof byte};
    const meshsync_status status = bucket_call(backend->user, &call, error);
    *unix_ms = call.modified_ms;
    return status;
}

static void bucket_cancel_calls(void *caller)
{
    msy_bucket_cancel(((struct msy_bucket_caller *)caller)->bucket);
}

void msy_bucket_be_patient(meshsync_cold_tier *backend, struct msy_bucket_caller *caller)
{
    if (msy_bucket_is_backend(backend)) {
        caller->bucket = ((struct msy_bucket_caller *)backend->user)->bucket;
        backend->user = caller;
    }
}

uint64_t msy_bucket_throttled(const meshsync_cold_tier *backend)
{
    const struct msy_bucket_caller *caller = backend->user;
    return msy_bucket_is_backend(backend) ? msy_bucket_counters(caller->bucket).throttled : 0;
}

meshsync_cold_tier msy_bucket_backend(struct msy_bucket *bucket)
{
    return (meshsync_cold_tier){.size = sizeof(meshsync_cold_tier),
                                .user = &bucket->brief,
                                .put = bucket_put,
                                .get = bucket_get,
                                .remove = bucket_remove,
                                .list = bucket_list,
                                .cancel = bucket_cancel_calls};
}
