/* SPDX-License-Identifier: Apache-2.0 */
/* Queues audit records, and stores them in batches: once a second in a running node, and otherwise
 * when the command ends. */
#include "audit/audit.h"

#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "audit/local.h"
#include "audit/segments.h"
#include "base/byte_size.h"
#include "daemon/daemon.h"
#include "system/thread.h"
#include "values/values.h"

#define AUDIT_TURNED_OFF "the access log was turned off"

enum {
    AUDIT_TEXT_BYTES_MAX = 512,      /* Of one field. Every valid key fits. */
    AUDIT_FIELD_BYTES_MAX = 3080,    /* The same, with every byte escaped. */
    AUDIT_BATCH_BYTES = 64 << 10,    /* A larger commit would delay those of users. */
    AUDIT_QUEUE_BYTES_MAX = 8 << 20, /* Of one kind: about 60,000 records. */
    AUDIT_BYTES_MIN = 1 << 20,       /* Leaves room for several records in each segment. */
    AUDIT_RETRY_S = 10,              /* Pause after the store has refused a batch. */
    AUDIT_TRIM_S = 3600,             /* How often an idle node looks for expired segments. */
    /* In each window, the first denials of the first sources are recorded, and the rest
     * counted. A batch writes some 35 kB to the disk, so most wait for the end of the window. */
    AUDIT_WINDOW_MS = 5 * 60 * 1000,
    AUDIT_PROMPT_DENIALS_MAX = 3,
    AUDIT_SAME_DENIALS_MAX = 5, /* A few attempts keep their own times. */
    AUDIT_SOURCES_MAX = 32,
    AUDIT_DENIALS_MAX = 60
};

struct audit_lines {
    char *text;
    size_t len, cap;
};

struct audit_source {
    char token[MESHSYNC_NAME_BYTES_MAX + 1], user[64], address[64];
    uint64_t recorded, distinct, counted;
    struct {
        char *fields; /* Those of a record between its time and its count; owned. */
        uint64_t repeats;
    } denials[AUDIT_DENIALS_MAX];
};

static struct {
    atomic_bool reads, off;
    _Atomic uint64_t lost_total;
    uint64_t total_bytes;
    pthread_t thread;

    pthread_mutex_t lock; /* Guards this group of members. Never held during a commit. */
    pthread_cond_t wake;
    struct audit_lines queued[AUDIT_KINDS];
    struct audit_source sources[AUDIT_SOURCES_MAX + 1]; /* The last stands for all others. */
    size_t sources_count;
    uint64_t window_ms;
    uint64_t lost; /* Records that the log has yet to report as lost. */
    bool dirty, urgent, stopping;
    bool denials_due; /* The queued denials do not wait for the end of the window. */

    pthread_mutex_t store_lock;
    struct audit_lines storing[AUDIT_KINDS]; /* After a failure, what remains to be stored. */
} audit = {.lock = PTHREAD_MUTEX_INITIALIZER,
           .wake = PTHREAD_COND_INITIALIZER,
           .store_lock = PTHREAD_MUTEX_INITIALIZER};

/* Writes a comma and a field, and returns their end. Returns NULL if `at` is NULL or memory runs
 * out. Plain text bypasses the JSON library, which would cost several times more. */
static char *audit_bytes(char *at, meshsync_bytes bytes)
{
    if (at == NULL || bytes.data == NULL) {
        return at != NULL ? stpcpy(at, ",0") : NULL;
    }
    bytes.len = bytes.len < AUDIT_TEXT_BYTES_MAX ? bytes.len : AUDIT_TEXT_BYTES_MAX;
    bool plain = true;
    for (size_t i = 0; i < bytes.len && plain; i++) {
        plain = bytes.data[i] >= ' ' && bytes.data[i] <= '~' && bytes.data[i] != '"' &&
                bytes.data[i] != '\\';
    }
    if (plain) {
        return stpcpy(mempcpy(stpcpy(at, ",\""), bytes.data, bytes.len), "\"");
    }
    *at++ = ',';
    json_t *value = json_of_bytes(bytes);
    const size_t len = json_dumpb(value, at, AUDIT_FIELD_BYTES_MAX, JSON_COMPACT | JSON_ENCODE_ANY);
    json_decref(value);
    return len > 0 && len < AUDIT_FIELD_BYTES_MAX ? at + len : NULL;
}

static char *audit_text(char *at, const char *text)
{
    return audit_bytes(at, text != NULL && text[0] != '\0' ? meshsync_bytes_of(text)
                                                           : (meshsync_bytes){NULL, 0});
}

/* Returns the fields of enum audit_field as a string to free, or NULL if out of memory. */
static char *audit_encode(const struct audit_access *access, uint64_t count)
{
    const char *const texts[] = {access->token,   access->user,  access->address,
                                 access->command, access->space, access->collection};
    const char *quote = access->version != NULL && access->version->len > 0 ? "\"" : "";
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX] = "0";
    char *line = malloc((size_t)AUDIT_FIELDS * AUDIT_FIELD_BYTES_MAX);
    char *at = line != NULL
                   ? line + snprintf(line, AUDIT_FIELD_BYTES_MAX, "[%" PRIu64, local_now_us())
                   : NULL;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        at = audit_text(at, texts[i]);
    }
    at = audit_text(audit_bytes(at, access->key), access->detail);
    if (at == NULL) {
        free(line);
        return NULL;
    }
    if (quote[0] != '\0') {
        meshsync_token_format(access->version, version);
    }
    (void)snprintf(at, AUDIT_FIELD_BYTES_MAX, ",%d,%u,%s%s%s,%" PRIu64 "]", (int)access->status,
                   access->http_status, quote, version, quote, count);
    return line;
}

static void audit_raise(bool *flag)
{
    if (!*flag) {
        *flag = true;
        (void)pthread_cond_signal(&audit.wake);
    }
}

/* Queues and frees a line. The caller holds the lock. */
static void audit_enqueue(enum audit_kind kind, char *line)
{
    struct audit_lines *queue = &audit.queued[kind];
    const size_t len = line != NULL ? strlen(line) + 1 : 0;
    const size_t cap = queue->cap > 0 ? queue->cap * 2 : AUDIT_BATCH_BYTES;
    if (queue->len + len > queue->cap && cap <= AUDIT_QUEUE_BYTES_MAX) {
        char *text = realloc(queue->text, cap);
        if (text != NULL) {
            queue->text = text;
            queue->cap = cap;
        }
    }
    if (line != NULL && queue->len + len <= queue->cap) {
        line[len - 1] = '\n';
        memcpy(queue->text + queue->len, line, len);
        queue->len += len;
    } else {
        audit.lost++;
        (void)atomic_fetch_add(&audit.lost_total, 1);
    }
    free(line);
    if (kind != AUDIT_DENIED) {
        audit_raise(&audit.dirty);
    }
    if (queue->len >= 4 * (size_t)AUDIT_BATCH_BYTES) {
        audit.denials_due = true;
        audit_raise(&audit.dirty);
        audit_raise(&audit.urgent);
    }
}

/* Queues the counts of denials. The caller holds the lock. */
static void audit_summarize(bool ends_window)
{
    for (size_t i = 0; i <= AUDIT_SOURCES_MAX; i++) {
        struct audit_source *source = &audit.sources[i];
        const struct audit_access access = {.token = source->token,
                                            .user = source->user,
                                            .address = source->address,
                                            .detail = "further denials",
                                            .status = MESHSYNC_E_REFUSED};
        if (source->counted > 0) {
            audit_enqueue(AUDIT_DENIED, audit_encode(&access, source->counted));
            source->counted = 0;
        }
        for (size_t k = 0; k < source->recorded; k++) {
            if (source->denials[k].repeats > 0) {
                char *line = NULL;
                const int len = asprintf(&line, "[%" PRIu64 "%s,%" PRIu64 "]", local_now_us(),
                                         source->denials[k].fields, source->denials[k].repeats);
                audit_enqueue(AUDIT_DENIED, len > 0 ? line : NULL);
                source->denials[k].repeats = 0;
            }
            if (ends_window) {
                free(source->denials[k].fields);
            }
        }
    }
    if (ends_window) {
        memset(audit.sources, 0, sizeof audit.sources);
        audit.sources_count = 0;
    }
    audit.denials_due = true;
}

/* Queues the count of lost records. The caller holds the lock. */
static void audit_note_losses(void)
{
    if (audit.lost > 0 && audit.queued[AUDIT_ADMIN].len < AUDIT_BATCH_BYTES) {
        const struct audit_access access = {
            .command = "audit", .detail = "records were lost", .status = MESHSYNC_E_LIMIT};
        char *line = audit_encode(&access, audit.lost);
        audit.lost = 0;
        audit_enqueue(AUDIT_ADMIN, line);
    }
}

/* Returns false if a denial is only counted. The caller holds the lock. */
static bool audit_admit_denial(const struct audit_access *access, const char *line)
{
    struct audit_source own = {.recorded = 0};
    (void)snprintf(own.token, sizeof own.token, "%s", access->token != NULL ? access->token : "");
    (void)snprintf(own.user, sizeof own.user, "%s", access->user != NULL ? access->user : "");
    (void)snprintf(own.address, sizeof own.address, "%s",
                   access->address != NULL ? access->address : "");
    if (audit.sources_count == 0) {
        audit.window_ms = monotonic_ms();
    }
    struct audit_source *source = audit.sources;
    const struct audit_source *end = source + audit.sources_count;
    while (source < end &&
           (strcmp(source->address, own.address) != 0 || strcmp(source->token, own.token) != 0 ||
            strcmp(source->user, own.user) != 0)) {
        source++;
    }
    if (source == end && audit.sources_count < AUDIT_SOURCES_MAX) {
        audit.sources[audit.sources_count++] = own;
    }
    const char *begin = strchr(line, ',');
    char *fields = strndup(begin, (size_t)(strrchr(line, ',') - begin));
    size_t same = 0;
    for (size_t i = 0; fields != NULL && i < source->recorded; i++) {
        if (strcmp(source->denials[i].fields, fields) == 0 && ++same == AUDIT_SAME_DENIALS_MAX) {
            source->denials[i].repeats++;
            free(fields);
            return false;
        }
    }
    if (fields == NULL || source->recorded == AUDIT_DENIALS_MAX) {
        source->counted++;
        free(fields);
        return false;
    }
    source->denials[source->recorded++].fields = fields;
    if (same == 0 && ++source->distinct <= AUDIT_PROMPT_DENIALS_MAX) {
        audit.denials_due = true;
        audit_raise(&audit.dirty);
    }
    return true;
}

uint64_t audit_lost(void)
{
    return atomic_load(&audit.lost_total);
}

bool audit_wants(enum audit_kind kind)
{
    return !atomic_load(&audit.off) && (kind != AUDIT_READ || atomic_load(&audit.reads));
}

void audit_record(const struct audit_access *access)
{
    const bool wrote = access->version != NULL && access->version->len > 0;
    if (audit_wants(wrote ? AUDIT_WRITE : access->kind)) {
        char *line = audit_encode(access, 0);
        (void)pthread_mutex_lock(&audit.lock);
        if (access->kind != AUDIT_DENIED || line == NULL || audit_admit_denial(access, line)) {
            audit_enqueue(access->kind, line);
        } else {
            free(line);
        }
        (void)pthread_mutex_unlock(&audit.lock);
    }
}

static meshsync_status audit_trim(meshsync_node *node, enum audit_kind kind, meshsync_error *error)
{
    bool early = false;
    char detail[96];
    const meshsync_status status = segments_trim(node, kind, &early, error);
    if (early) {
        (void)snprintf(detail, sizeof detail,
                       "the oldest %s records were discarded to stay within audit_max",
                       audit_kind_names[kind]);
        audit_record(&(struct audit_access){
            .kind = kind, .command = "audit", .detail = detail, .status = MESHSYNC_E_LIMIT});
    }
    return status;
}

/* Stores audit.storing[kind]. The caller holds store_lock. */
static meshsync_status audit_store(meshsync_node *node, enum audit_kind kind, meshsync_error *error)
{
    struct audit_lines *lines = &audit.storing[kind];
    const uint64_t segment_bytes =
        lines->len > 0 ? segments_size(node, kind, audit.total_bytes) : 0;
    const size_t good =
        segment_bytes / 4 < AUDIT_BATCH_BYTES ? segment_bytes / 4 : AUDIT_BATCH_BYTES;
    meshsync_status status = MESHSYNC_OK;
    size_t at = 0;
    while (status == MESHSYNC_OK && at < lines->len) {
        size_t end = at + good < lines->len ? at + good + 1 : lines->len;
        while (lines->text[end - 1] != '\n') {
            end++;
        }
        const meshsync_bytes batch = {(const uint8_t *)lines->text + at, end - at};
        status = segments_append(node, kind, batch, segment_bytes, error);
        at = status == MESHSYNC_OK ? end : at;
    }
    if (at < lines->len) {
        memmove(lines->text, lines->text + at, lines->len - at);
        lines->len -= at;
    } else {
        free(lines->text);
        *lines = (struct audit_lines){.len = 0};
    }
    return status;
}

static meshsync_status audit_flush_kind(meshsync_node *node, enum audit_kind kind,
                                        meshsync_error *error)
{
    /* Trim first, because that frees space in a full store and may add a record. */
    const meshsync_status trimmed = audit_trim(node, kind, error);
    meshsync_status status = audit_store(node, kind, error);
    if (status == MESHSYNC_OK) {
        (void)pthread_mutex_lock(&audit.lock);
        audit.storing[kind] = audit.queued[kind];
        audit.queued[kind] = (struct audit_lines){.len = 0};
        (void)pthread_mutex_unlock(&audit.lock);
        status = audit_store(node, kind, error);
    }
    return status == MESHSYNC_OK ? trimmed : status;
}

/* Unless `all` is set, denials are stored only if they are due. */
static meshsync_status audit_flush_due(meshsync_node *node, bool all, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    (void)pthread_mutex_lock(&audit.store_lock);
    (void)pthread_mutex_lock(&audit.lock);
    const bool over =
        audit.sources_count == 0 || monotonic_ms() - audit.window_ms >= AUDIT_WINDOW_MS;
    if (all || over) {
        audit_summarize(over);
    }
    audit_note_losses();
    const int kinds = audit.denials_due ? AUDIT_KINDS : AUDIT_DENIED;
    audit.denials_due = audit.dirty = audit.urgent = false;
    (void)pthread_mutex_unlock(&audit.lock);
    for (int kind = 0; kind < kinds; kind++) {
        meshsync_error inner = {.status = MESHSYNC_OK};
        const meshsync_status stored = audit_flush_kind(node, (enum audit_kind)kind, &inner);
        if (stored != MESHSYNC_OK) {
            status =
                daemon_fail(error, stored, "cannot write the audit log: %s",
                            inner.status == stored ? inner.message : meshsync_strerror(stored));
        }
    }
    if (status != MESHSYNC_OK) {
        (void)pthread_mutex_lock(&audit.lock);
        audit_raise(&audit.dirty);
        audit.denials_due = true;
        (void)pthread_mutex_unlock(&audit.lock);
    }
    (void)pthread_mutex_unlock(&audit.store_lock);
    return status;
}

meshsync_status audit_flush(meshsync_node *node, meshsync_error *error)
{
    return audit_flush_due(node, true, error);
}

/* ---- Turning the log off ---- */

static meshsync_status audit_read_switch(const struct cli_args *args, bool *off,
                                         meshsync_error *error)
{
    const char *option = cli_text(args, CLI_OPT_AUDIT);
    const char *text = option != NULL ? option : getenv("MESHNODE_AUDIT");
    bool on = true;
    bool valid = false;
    if (option != NULL) {
        valid = parse_boolean(option, &on);
    } else { /* Any process can inherit the variable, so only the exact word turns the log off. */
        on = text == NULL || strcmp(text, "off") != 0;
        valid = text == NULL || text[0] == '\0' || !on || strcmp(text, "on") == 0;
    }
    *off = !on;
    return valid ? MESHSYNC_OK
                 : daemon_fail(error, MESHSYNC_E_INVALID, "%s takes on or off, not '%.64s'",
                               option != NULL ? "--audit" : "MESHNODE_AUDIT", text);
}

/* Returns true if the newest administrative record says that the log was turned off. */
static bool audit_was_off(meshsync_node *node)
{
    static const char ending[] = ",\"audit\",0,0,0,\"" AUDIT_TURNED_OFF "\",0,0,0,0]\n";
    struct segments_reader reader = {.kind = AUDIT_ADMIN};
    const bool off = segments_read(node, &reader, NULL) == MESHSYNC_OK &&
                     reader.len > strlen(ending) &&
                     strcmp(reader.batch + reader.len - strlen(ending), ending) == 0;
    free(reader.batch);
    return off;
}

meshsync_status audit_begin(meshsync_node *node, const struct cli_args *args, meshsync_error *error)
{
    char user[AUDIT_USER_BYTES];
    bool off = false;
    const meshsync_status status = audit_read_switch(args, &off, error);
    const bool switches = off != audit_was_off(node) && segments_used(node) > 0;
    const struct audit_access access = {.user = switches ? audit_user_name(geteuid(), user) : NULL,
                                        .command = "audit",
                                        .detail = off ? AUDIT_TURNED_OFF
                                                      : "the access log was turned on"};
    (void)pthread_mutex_lock(&audit.lock);
    if (switches) {
        audit_enqueue(AUDIT_ADMIN, audit_encode(&access, 0));
    } else if (off) {
        audit.queued[AUDIT_ADMIN].len = 0; /* Opening the node may have queued a change of keys. */
    }
    (void)pthread_mutex_unlock(&audit.lock);
    atomic_store(&audit.off, off);
    return status;
}

bool audit_report(struct cli_context *ctx, json_t *line)
{
    meshsync_error unused;
    char size[32];
    const uint64_t bytes = segments_used(ctx->node);
    bool off = atomic_load(&audit.off);
    if (ctx->daemon == NULL) {
        (void)audit_read_switch(&ctx->args, &off, &unused); /* Commands that write report it. */
    }
    if (line == NULL) {
        io_printf(&ctx->io, "audit  access log %s, %s\n", off ? "off" : "on",
                  show_bytes(bytes, size));
        return true;
    }
    return json_put(line, "audit",
                    json_pack("{s:b,s:o}", "enabled", !off, "bytes", json_of_u64(bytes)));
}

/* ---- The service of a running node ---- */

/* Returns how long the thread may sleep if no record wakes it. */
static time_t audit_rest_s(void)
{
    (void)pthread_mutex_lock(&audit.lock);
    const uint64_t age_ms = monotonic_ms() - audit.window_ms;
    const time_t rest_s = audit.sources_count == 0   ? AUDIT_TRIM_S
                          : age_ms < AUDIT_WINDOW_MS ? (time_t)((AUDIT_WINDOW_MS - age_ms) / 1000)
                                                     : 0;
    (void)pthread_mutex_unlock(&audit.lock);
    return rest_s;
}

/* Waits until the flag is set or the time has passed. Returns false if the node is stopping. */
static bool audit_wait(const bool *flag, time_t seconds)
{
    struct timespec deadline;
    int late = 0;
    (void)clock_gettime(CLOCK_MONOTONIC, &deadline);
    deadline.tv_sec += seconds;
    (void)pthread_mutex_lock(&audit.lock);
    while (!*flag && !audit.stopping && late == 0) {
        late = pthread_cond_timedwait(&audit.wake, &audit.lock, &deadline);
    }
    const bool stopping = audit.stopping;
    (void)pthread_mutex_unlock(&audit.lock);
    return !stopping;
}

static void *audit_main(void *node)
{
    bool failing = false;
    for (bool running = true; running;) {
        meshsync_error error = {.status = MESHSYNC_OK};
        running = failing
                      ? audit_wait(&audit.stopping, AUDIT_RETRY_S)
                      : audit_wait(&audit.dirty, audit_rest_s()) && audit_wait(&audit.urgent, 1);
        const bool failed = audit_flush_due(node, !running, &error) != MESHSYNC_OK;
        if (failed && (!failing || !running)) {
            daemon_log(MESHSYNC_LOG_WARN, "audit", "%s; the latest records are %s", error.message,
                       running ? "kept in memory until that is fixed" : "lost");
        }
        failing = failed;
    }
    return NULL;
}

/* Sets *bytes to --audit-max, if that is given. */
static meshsync_status audit_read_limit(const struct settings *settings, uint64_t *bytes,
                                        meshsync_error *error)
{
    const char *text = cli_text(&settings->args, CLI_OPT_AUDIT_MAX);
    return text == NULL || (msy_byte_size_parse(text, bytes) && *bytes >= AUDIT_BYTES_MIN)
               ? MESHSYNC_OK
               : daemon_fail(error, MESHSYNC_E_INVALID,
                             "--audit-max takes a size of at least 1MiB, not '%.64s'", text);
}

static meshsync_status audit_check(const struct settings *settings, meshsync_error *error)
{
    uint64_t bytes = 0;
    bool off = false;
    const meshsync_status status = audit_read_switch(&settings->args, &off, error);
    return status == MESHSYNC_OK ? audit_read_limit(settings, &bytes, error) : status;
}

static meshsync_status audit_configure(struct daemon *daemon, const struct settings *settings,
                                       meshsync_error *error)
{
    (void)daemon;
    (void)error;
    atomic_store(&audit.reads, settings->http.audit_reads);
    return MESHSYNC_OK;
}

static meshsync_status audit_start(struct daemon *daemon, const struct settings *settings,
                                   meshsync_error *error)
{
    (void)audit_read_limit(settings, &audit.total_bytes, error); /* It has been checked. */
    (void)audit_begin(daemon->node, &settings->args, error);
    if (atomic_load(&audit.off)) { /* Store the switch before anything goes unrecorded. */
        meshsync_error retried;
        (void)audit_flush(daemon->node, &retried);
    }
    (void)pthread_mutex_lock(&audit.lock);
    (void)pthread_cond_destroy(&audit.wake); /* A static one waits by the wall clock. */
    const bool can_wait = msy_cond_init(&audit.wake) == MESHSYNC_OK;
    (void)pthread_mutex_unlock(&audit.lock);
    const int failure =
        !can_wait ? ENOMEM : pthread_create(&audit.thread, NULL, audit_main, daemon->node);
    return failure == 0 ? audit_configure(daemon, settings, error)
                        : daemon_fail(error, MESHSYNC_E_RESOURCE,
                                      "cannot start the audit log's thread: %s", strerror(failure));
}

static void audit_stop(struct daemon *daemon)
{
    (void)daemon;
    (void)pthread_mutex_lock(&audit.lock);
    audit_raise(&audit.stopping);
    (void)pthread_mutex_unlock(&audit.lock);
    (void)pthread_join(audit.thread, NULL);
}

const struct daemon_service audit_service = {
    .check = audit_check, .start = audit_start, .reload = audit_configure, .stop = audit_stop};
