/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets the tests call meshnode's client for the bucket whose URL is the argument. A line of input
 * is "ID COMMAND ARGUMENT...", and runs on a thread of its own. A line of output is "ID STATUS
 * RESULT...". Tabs separate the words, which are escaped as in a URL.
 */
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "bucket/stream.h"
#include "drivers/s3/backoff.h"
#include "drivers/s3/container_url.h"
#include "drivers/s3/settings.h"
#include "drivers/s3/sign.h"

enum { WORDS_MAX = 24, WORD_BYTES = 4096, JOBS_MAX = 4096 };

struct job {
    char words[WORDS_MAX][WORD_BYTES];
    size_t count;
    struct text result, data;
    meshsync_error error;
};

static struct msy_bucket *bucket;
static meshsync_cold_tier backend;

static void add_result(struct job *job, const char *word)
{
    text_add_str(&job->result, "\t");
    s3_escape(&job->result, word, "");
}

static void load(struct job *job, const char *path)
{
    FILE *file = fopen(path, "rbe");
    for (size_t n = 1; n > 0; job->data.len += n) {
        n = fread(text_reserve(&job->data, 1 << 20), 1, 1 << 20, file);
    }
    (void)fclose(file);
}

static meshsync_status save(struct job *job, const char *path)
{
    FILE *file = fopen(path, "wbe");
    const bool written = fwrite(text_str(&job->data), 1, job->data.len, file) == job->data.len;
    return fclose(file) == 0 && written ? MESHSYNC_OK : MESHSYNC_E_DISK_FULL;
}

static meshsync_status visit(void *user, const char *name, uint64_t size)
{
    struct job *job = user;
    add_result(job, name);
    text_printf(&job->result, "\t%ju", (uintmax_t)size);
    return job->count > 3 ? backend.remove(backend.user, name, &job->error) : MESHSYNC_OK;
}

/* NAME OFFSET LEN FILE */
static meshsync_status get(struct job *job)
{
    size_t len = strtoull(job->words[4], NULL, 10);
    const meshsync_status status =
        backend.get(backend.user, job->words[2], strtoull(job->words[3], NULL, 10),
                    text_reserve(&job->data, len), &len, &job->error);
    job->data.len = len;
    return status == MESHSYNC_OK ? save(job, job->words[5]) : status;
}

/* URL FILE */
static meshsync_status upload(struct job *job)
{
    struct bucket_stream *stream = NULL;
    load(job, job->words[3]);
    meshsync_status status = bucket_stream_create(job->words[2], &stream, &job->error);
    if (status == MESHSYNC_OK) {
        status = bucket_stream_write(stream, job->data.data, job->data.len, &job->error);
    }
    if (status == MESHSYNC_OK) {
        status = bucket_stream_complete(stream, &job->error);
    }
    (void)bucket_stream_close(stream, NULL);
    return status;
}

/* URL FILE */
static meshsync_status download(struct job *job)
{
    enum { READ_BYTES = 1000003 }; /* No divisor of a part's size. */
    struct bucket_stream *stream = NULL;
    meshsync_status status = bucket_stream_open(job->words[2], &stream, &job->error);
    for (size_t got = 1; status == MESHSYNC_OK && got > 0; job->data.len += got) {
        status = bucket_stream_read(stream, text_reserve(&job->data, READ_BYTES), READ_BYTES, &got,
                                    &job->error);
    }
    (void)bucket_stream_close(stream, NULL);
    return status == MESHSYNC_OK ? save(job, job->words[3]) : status;
}

/* URL. Sends nothing. */
static meshsync_status address(struct job *job)
{
    static struct s3_profile profile;
    static struct s3_settings settings;
    static struct s3_address where;
    struct bucket_url url;
    if (msy_bucket_url_parse(job->words[2], &url, &job->error) != MESHSYNC_OK ||
        s3_profile_load(&profile, &url, &job->error) != MESHSYNC_OK ||
        s3_settings_resolve(&settings, &url, &profile, &job->error) != MESHSYNC_OK) {
        return job->error.status;
    }
    s3_address_of(&settings.url, url.path[0] != '\0' ? url.path : NULL, &where);
    text_printf(&job->data, "%s://%s%s", where.tls ? "https" : "http", where.host.data,
                where.path.data);
    add_result(job, job->data.data);
    add_result(job, settings.url.region);
    return MESHSYNC_OK;
}

/* SECRET METHOD PATH PAYLOAD TIME, then the names and values of headers, and of parameters with a
 * "?" before their names. Sends nothing. */
static meshsync_status sign(struct job *job)
{
    struct s3_pair headers[WORDS_MAX];
    struct s3_pair parameters[WORDS_MAX];
    size_t counts[2] = {0, 0};
    struct text path = {.len = 0};
    struct text query = {.len = 0};
    for (size_t i = 7; i < job->count; i += 2) {
        const bool is_parameter = job->words[i][0] == '?';
        (is_parameter ? parameters : headers)[counts[is_parameter]++] =
            (struct s3_pair){job->words[i] + is_parameter, job->words[i + 1]};
    }
    s3_escape(&path, job->words[4], "/");
    s3_query(&query, parameters, counts[1]);
    const struct s3_credentials keys = {.id = {(char[]){"ID"}, 2, 0},
                                        .secret = {job->words[2], strlen(job->words[2]), 0}};
    const struct s3_signed request = {job->words[3], text_str(&path), text_str(&query),
                                      headers,       counts[0],       job->words[5],
                                      job->words[6], "us-east-1",     "s3"};
    s3_sign(&job->data, &request, &keys);
    add_result(job, job->data.data);
    text_fini(&path);
    text_fini(&query);
    return MESHSYNC_OK;
}

static meshsync_status put(struct job *job)
{
    load(job, job->words[3]);
    return backend.put(backend.user, job->words[2],
                       (meshsync_bytes){(const uint8_t *)job->data.data, job->data.len},
                       &job->error);
}

static meshsync_status erase(struct job *job)
{
    return backend.remove(backend.user, job->words[2], &job->error);
}

/* PREFIX, and any further word to remove each object from within the callback. */
static meshsync_status list(struct job *job)
{
    return backend.list(backend.user, job->words[2], visit, job, &job->error);
}

static meshsync_status list_deleted(struct job *job)
{
    return msy_bucket_list_deleted(&backend, job->words[2], visit, job, &job->error);
}

static meshsync_status cancel(struct job *job)
{
    (void)job;
    msy_bucket_cancel(bucket);
    return MESHSYNC_OK;
}

static meshsync_status counters(struct job *job)
{
    const struct bucket_counters now = msy_bucket_counters(bucket);
    text_printf(&job->result, "\t%ju\t%ju\t%ju", (uintmax_t)now.requests, (uintmax_t)now.retries,
                (uintmax_t)now.throttled);
    return MESHSYNC_OK;
}

/* Only judges the URL, and connects to nothing. A dash is an unset variable. */
static meshsync_status container(struct job *job)
{
    struct text url = {.len = 0};
    const meshsync_status status = s3_container_url(
        strcmp(job->words[2], "-") != 0 ? job->words[2] : NULL, job->words[3], &url, &job->error);
    add_result(job, text_str(&url));
    text_fini(&url);
    return status;
}

/* Lists the pauses of a transfer that is throttled forever, without waiting. */
static meshsync_status pauses(struct job *job)
{
    struct s3_backoff backoff = {.failures = 1,
                                 .attempts = (uint32_t)strtoul(job->words[2], NULL, 10),
                                 .throttle_ms = BUCKET_THROTTLE_MS};
    for (int ms = 0; (ms = s3_backoff_ms(&backoff)) >= 0; backoff.failures++) {
        text_printf(&job->result, "\t%d", ms);
        backoff.failing_ms += ms;
    }
    return MESHSYNC_OK;
}

static meshsync_status parts(struct job *job)
{
    for (uint64_t i = 0; i < strtoull(job->words[2], NULL, 10); i++) {
        text_printf(&job->result, "\t%ju", (uintmax_t)bucket_part_bytes(i));
    }
    return MESHSYNC_OK;
}

static void *run(void *user)
{
    static const struct {
        const char *name;
        meshsync_status (*run)(struct job *job);
    } commands[] = {{"put", put},
                    {"get", get},
                    {"remove", erase},
                    {"list", list},
                    {"cancel", cancel},
                    {"counters", counters},
                    {"upload", upload},
                    {"download", download},
                    {"parts", parts},
                    {"address", address},
                    {"container", container},
                    {"pauses", pauses},
                    {"sign", sign},
                    {"deleted", list_deleted}};
    struct job *job = user;
    meshsync_status status = MESHSYNC_E_UNSUPPORTED;
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        status = strcmp(job->words[1], commands[i].name) == 0 ? commands[i].run(job) : status;
    }
    if (status != MESHSYNC_OK) {
        job->result.len = 0;
        add_result(job, job->error.message);
    }
    if (status == MESHSYNC_E_UNREACHABLE) { /* Streams make no such distinction. */
        status = MESHSYNC_E_IO;
        s3_escape(&job->result, " (outage)", "");
    }
    flockfile(stdout);
    (void)printf("%s\t%d%s\n", job->words[0], (int)status, text_str(&job->result));
    (void)fflush(stdout);
    funlockfile(stdout);
    text_fini(&job->result);
    text_fini(&job->data);
    free(job);
    return NULL;
}

int main(int argc, char **argv)
{
    static pthread_t threads[JOBS_MAX];
    static char line[WORDS_MAX * WORD_BYTES];
    size_t count = 0;
    meshsync_error error = {.message = "usage: client URL"};
    if (argc != 2 || msy_bucket_open(NULL, argv[1], &bucket, &error) != MESHSYNC_OK) {
        (void)fprintf(stderr, "%s\n", error.message);
        return 2;
    }
    backend = msy_bucket_backend(bucket);
    while (count < JOBS_MAX && fgets(line, sizeof line, stdin) != NULL) {
        struct job *job = calloc(1, sizeof *job);
        for (const char *at = line; job != NULL && *at != '\0' && job->count < WORDS_MAX;) {
            const size_t len = strcspn(at, "\t\n");
            (void)msy_bucket_unescape(at, len, job->words[job->count++], WORD_BYTES);
            at += len + (at[len] != '\0');
        }
        if (job == NULL || pthread_create(&threads[count++], NULL, run, job) != 0) {
            abort();
        }
    }
    while (count > 0) {
        (void)pthread_join(threads[--count], NULL);
    }
    msy_bucket_close(bucket);
    return 0;
}
