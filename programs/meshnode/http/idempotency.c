/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Applies a request with an Idempotency-Key at most once. Its receipt is stored before the command
 * runs, and completed afterwards. The command's commit carries the receipt's mark as a note,
 * so the history shows what became of a request whose receipt a crash has left incomplete.
 * Half of a mark derives from the key, so the history also shows the keys that a restore has lost.
 *
 * A receipt has the "request" fingerprint, and one of three sets of members:
 *     "mark" and "cursor"   The command may have run.
 *     "version" and "ops"   It has committed, but peers have not confirmed the write.
 *     "reply"               It has succeeded.
 */
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "audit/local.h"
#include "commands.h"
#include "commit.h"
#include "http/receipts.h"
#include "http/request.h"
#include "http/server.h"
#include "remedies.h"

#define IDEMPOTENCY_NOTE "meshsync.request"

enum {
    IDEMPOTENCY_KEY_BYTES_MAX = 255,        /* As in other APIs. */
    IDEMPOTENCY_WAIT_MS_MAX = 30000,        /* A waiting retry occupies a connection. */
    IDEMPOTENCY_LOST_MS = 25 * 3600 * 1000, /* The life of a key, and the clock skew. */
    IDEMPOTENCY_SKEW_MS = 3600 * 1000,
    IDEMPOTENCY_PREFIX_LEN = HTTP_ID_BYTES, /* The digits of a mark that derive from the key. */
    IDEMPOTENCY_POLL_NS = 10000000
};

struct idempotency {
    crypto_generichash_state hash; /* Of the request so far. */
    struct idempotency *next;      /* In `in_progress`. */
    meshsync_node *node;
    meshsync_space *space;
    json_t *receipt;
    uint64_t created_ms;
    uint64_t ops;
    meshsync_error error;
    struct receipt_name name;
    char fingerprint[2 * HTTP_ID_BYTES + 1];
    char mark[2 * HTTP_ID_BYTES + 1];
    bool runs; /* This request has stored the receipt, and must complete it. */
};

static struct {
    pthread_mutex_t lock;
    struct idempotency *first;
} in_progress = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* The marks in a space's history from the day before a gap. Each change is read only once. */
struct lost_marks {
    struct lost_marks *next;
    const meshsync_space *space;
    uint64_t gap_ms;
    uint64_t lsn; /* Of the newest change that was read. */
    char (*prefixes)[IDEMPOTENCY_PREFIX_LEN];
    size_t count, capacity;
};

static struct {
    pthread_mutex_t lock;
    struct lost_marks *first;
} lost_keys = {.lock = PTHREAD_MUTEX_INITIALIZER};

static void idempotency_hash(struct idempotency *own, const void *data, size_t len)
{
    uint8_t length[8];
    local_put_u64(length, len);
    (void)crypto_generichash_update(&own->hash, length, sizeof length);
    (void)crypto_generichash_update(&own->hash, data, len);
}

static void idempotency_hash_text(struct idempotency *own, const char *text)
{
    idempotency_hash(own, text != NULL ? text : "", text != NULL ? strlen(text) : 0);
}

static void idempotency_hash_head(struct idempotency *own, const struct request *request)
{
    const struct http_target *target = &request->target;
    (void)crypto_generichash_init(&own->hash, NULL, 0, HTTP_ID_BYTES);
    idempotency_hash_text(own, request->route->label);
    idempotency_hash_text(own, request->headers[HEADER_CONTENT_TYPE]);
    idempotency_hash_text(own, request->headers[HEADER_IF_MATCH]);
    idempotency_hash_text(own, request->headers[HEADER_IF_NONE_MATCH]);
    for (size_t i = 0; i < target->segments_count; i++) {
        idempotency_hash(own, target->segments[i].data, target->segments[i].len);
    }
    for (size_t i = 0; i < target->parameters_count; i++) {
        const struct http_parameter *parameter = &target->parameters[i];
        if (!http_text_is(parameter->name, "timeout")) { /* A retry may have less time left. */
            idempotency_hash(own, parameter->name.data, parameter->name.len);
            idempotency_hash(own, parameter->value.data, parameter->value.len);
        }
    }
    idempotency_hash_text(own, "");
}

bool idempotency_prepare(struct request *request)
{
    const char *key = request->headers[HEADER_IDEMPOTENCY_KEY];
    meshsync_space_info info = {.size = sizeof info};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    uint8_t mark[HTTP_ID_BYTES];
    if (key == NULL || request->route->role == TOKEN_READ) {
        return true;
    }
    if (key[0] == '\0' || strlen(key) > IDEMPOTENCY_KEY_BYTES_MAX) {
        return request_refuse(request, 400, "Idempotency-Key takes 1 to %d bytes, such as a UUID",
                              IDEMPOTENCY_KEY_BYTES_MAX);
    }
    meshsync_status status =
        meshsync_space_find(request->ctx.node, request->target.segments[2].data, &space, &error);
    status = status == MESHSYNC_OK ? meshsync_space_get_info(space, &info, &error) : status;
    if (status != MESHSYNC_OK) {
        return request_check(request, cli_error(&request->ctx, status, &error));
    }
    struct idempotency *own = aligned_alloc(_Alignof(struct idempotency), sizeof *own);
    if (own == NULL) {
        return request_check(request, no_memory(&request->ctx));
    }
    *own = (struct idempotency){.node = request->ctx.node, .space = space};
    request->idempotency = own;
    (void)crypto_generichash_init(&own->hash, NULL, 0, sizeof own->name);
    idempotency_hash_text(own, request->secret);
    idempotency_hash_text(own, key);
    idempotency_hash_text(own, info.name);
    (void)crypto_generichash_final(&own->hash, (uint8_t *)&own->name, sizeof own->name);
    randombytes_buf(mark, sizeof mark);
    memcpy(mark, own->name.id, IDEMPOTENCY_PREFIX_LEN / 2);
    meshsync_hex_format(mark, sizeof mark, own->mark);
    idempotency_hash_head(own, request);
    idempotency_hash(own, info.id, sizeof info.id); /* Another space may have taken the name. */
    return true;
}

void idempotency_add_body(struct request *request, meshsync_bytes part)
{
    if (request->idempotency != NULL) {
        (void)crypto_generichash_update(&request->idempotency->hash, part.data, part.len);
    }
}

int http_mark_commit(struct cli_context *ctx, meshsync_txn *txn, uint64_t ops)
{
    const struct request *request = http_is_request(ctx) ? ctx->io.self : NULL;
    if (request == NULL || request->idempotency == NULL) {
        return CLI_EXIT_DONE;
    }
    char text[64];
    const meshsync_note note = {IDEMPOTENCY_NOTE, text};
    struct lineage_options options;
    meshsync_error error = {.status = MESHSYNC_OK};
    request->idempotency->ops = ops;
    (void)snprintf(text, sizeof text, "%s/%" PRIu64, request->idempotency->mark, ops);
    read_lineage(ctx, &options);
    options.lineage.notes = &note;
    options.lineage.notes_count = 1;
    const meshsync_status status = meshsync_txn_explain(txn, &options.lineage, &error);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

/* Waits until no other request with the key is in progress. */
static meshsync_status idempotency_enter(struct idempotency *own, const struct http_server *server)
{
    const uint64_t begin_ms = monotonic_ms();
    do {
        (void)pthread_mutex_lock(&in_progress.lock);
        struct idempotency **at = &in_progress.first;
        while (*at != NULL && memcmp((*at)->name.id, own->name.id, sizeof own->name.id) != 0) {
            at = &(*at)->next;
        }
        const bool alone = *at == NULL;
        *at = alone ? own : *at;
        (void)pthread_mutex_unlock(&in_progress.lock);
        if (alone) {
            return MESHSYNC_OK;
        }
        (void)nanosleep(&(struct timespec){.tv_nsec = IDEMPOTENCY_POLL_NS}, NULL);
    } while (!server->stopping && monotonic_ms() - begin_ms < IDEMPOTENCY_WAIT_MS_MAX);
    return daemon_fail(&own->error, MESHSYNC_E_BUSY,
                       "a request with this Idempotency-Key is in progress; try again");
}

static const char *idempotency_text(const struct idempotency *own, const char *name)
{
    const char *text = json_string_value(json_object_get(own->receipt, name));
    return text != NULL ? text : "";
}

/* Takes the reference to `receipt`. */
static meshsync_status idempotency_store(struct idempotency *own, json_t *receipt)
{
    json_decref(own->receipt);
    own->receipt = receipt;
    return json_put(receipt, "request", json_string(own->fingerprint))
               ? receipt_write(own->node, &own->name, receipt, own->created_ms, &own->error)
               : daemon_fail(&own->error, MESHSYNC_E_NO_MEMORY, "out of memory");
}

static meshsync_status idempotency_store_commit(struct idempotency *own,
                                                const meshsync_token *version, uint64_t ops)
{
    return idempotency_store(
        own, json_pack("{s:o,s:I}", "version", json_of_token(version), "ops", (json_int_t)ops));
}

/* Returns true if the log has every change since the receipt was stored. */
static bool idempotency_log_is_whole(const struct idempotency *own)
{
    meshsync_feed_options options = {.size = sizeof options, .rules = MESHSYNC_RULES_IGNORE};
    meshsync_event event = {.size = sizeof event};
    meshsync_feed *feed = NULL;
    meshsync_status status =
        meshsync_cursor_parse(idempotency_text(own, "cursor"), &options.from, NULL);
    status = status == MESHSYNC_OK ? meshsync_feed_open(own->space, &options, &feed, NULL) : status;
    while (status == MESHSYNC_OK && event.type != MESHSYNC_EVENT_OVERFLOW) {
        status = meshsync_feed_next(feed, 0, &event, NULL);
    }
    meshsync_feed_close(feed);
    return status == MESHSYNC_E_TIMEOUT;
}

/* Completes a receipt from the history. Returns E_NOT_FOUND if its request has certainly written
 * nothing. Only the routes that write data mark their commits. */
static meshsync_status idempotency_recover(struct idempotency *own, bool marked)
{
    const char *mark = idempotency_text(own, "mark");
    const size_t len = strlen(mark);
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    uint64_t ops = 0;
    bool found = false;
    meshsync_status status =
        marked ? meshsync_history_open(own->space, NULL, NULL, &history, &own->error)
               : MESHSYNC_E_END;
    while (status == MESHSYNC_OK && !found) {
        status = meshsync_history_next(history, &change, &own->error);
        if (status == MESHSYNC_OK && change.lineage->notes_count == 1) {
            const char *text = change.lineage->notes[0].text;
            found = strncmp(text, mark, len) == 0 && text[len] == '/' &&
                    parse_u64(text + len + 1, UINT32_MAX, &ops);
        }
    }
    meshsync_history_close(history);
    if (status != MESHSYNC_E_END) {
        return found ? idempotency_store_commit(own, &change.version, ops) : status;
    }
    return marked && idempotency_log_is_whole(own)
               ? MESHSYNC_E_NOT_FOUND
               : daemon_fail(&own->error, MESHSYNC_E_STATE,
                             "the first request with this Idempotency-Key was interrupted, and its "
                             "outcome is unknown; check its effect before you use a new key");
}

/* Returns false if memory runs out. */
static bool lost_marks_add(struct lost_marks *marks, const meshsync_history_change *change)
{
    const meshsync_note *note = change->lineage->notes;
    const uint64_t at_ms = change->hlc >> 16;
    if (change->lineage->notes_count != 1 || strcmp(note->name, IDEMPOTENCY_NOTE) != 0 ||
        strlen(note->text) < IDEMPOTENCY_PREFIX_LEN ||
        at_ms + IDEMPOTENCY_LOST_MS < marks->gap_ms ||
        at_ms > marks->gap_ms + IDEMPOTENCY_SKEW_MS) {
        return true;
    }
    if (marks->count == marks->capacity) {
        const size_t capacity = 2 * marks->capacity + 1;
        void *grown = realloc(marks->prefixes, capacity * sizeof *marks->prefixes);
        if (grown == NULL) {
            return false;
        }
        marks->prefixes = grown;
        marks->capacity = capacity;
    }
    memcpy(marks->prefixes[marks->count++], note->text, IDEMPOTENCY_PREFIX_LEN);
    return true;
}

/* Returns E_NOT_FOUND if no commit has the request's key. The caller holds `lost_keys.lock`. */
static meshsync_status lost_marks_search(struct lost_marks *marks, struct idempotency *own)
{
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    const size_t known = marks->count;
    uint64_t newest = marks->lsn;
    meshsync_status status = meshsync_history_open(own->space, NULL, NULL, &history, &own->error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_history_next(history, &change, &own->error)) == MESHSYNC_OK &&
           change.lsn > marks->lsn) {
        newest = change.lsn > newest ? change.lsn : newest;
        if (!lost_marks_add(marks, &change)) {
            status = daemon_fail(&own->error, MESHSYNC_E_NO_MEMORY, "out of memory");
        }
    }
    meshsync_history_close(history);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        marks->count = known;
        return status;
    }
    marks->lsn = newest;
    for (size_t i = 0; i < marks->count; i++) {
        if (memcmp(marks->prefixes[i], own->mark, IDEMPOTENCY_PREFIX_LEN) == 0) {
            return daemon_fail(&own->error, MESHSYNC_E_STATE,
                               "a write with this Idempotency-Key was already applied, but a "
                               "restore or repair has lost its reply; do not repeat the write");
        }
    }
    return MESHSYNC_E_NOT_FOUND;
}

/* Returns E_NOT_FOUND if the history covers the life of a key. */
static meshsync_status idempotency_check_history(struct idempotency *own)
{
    meshsync_space_info info = {.size = sizeof info};
    const meshsync_status status = meshsync_space_get_info(own->space, &info, &own->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return info.readable_ms + IDEMPOTENCY_LOST_MS < own->created_ms
               ? MESHSYNC_E_NOT_FOUND
               : daemon_fail(&own->error, MESHSYNC_E_STATE,
                             "cannot check the Idempotency-Key, because the node was restored or "
                             "repaired and its recent history is compacted; check the effect of "
                             "earlier requests, and use a new token from 'meshnode token create'");
}

/* After a restore or repair, a key without a receipt may have been used. Returns E_NOT_FOUND if
 * the history does not have the key either. */
static meshsync_status idempotency_find_lost(struct idempotency *own, const struct token *token)
{
    meshsync_catch_up gap = {.size = sizeof gap};
    meshsync_status status = meshsync_space_catch_up_get(own->space, &gap, &own->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* Keys belong to a token. The one from token_file is older than it seems. */
    const bool is_new =
        token->created_ms > gap.since_ms && strcmp(token->name, TOKENS_PROVISIONED) != 0;
    if (is_new || (gap.cause != MESHSYNC_GAP_RESTORED && gap.cause != MESHSYNC_GAP_REPAIRED) ||
        gap.since_ms + IDEMPOTENCY_LOST_MS < own->created_ms) {
        return MESHSYNC_E_NOT_FOUND;
    }
    if (gap.caught_up == 0) {
        return daemon_fail(&own->error, MESHSYNC_E_BUSY, "cannot check the Idempotency-Key: %s",
                           RESTATED(gap.message));
    }
    if (gap.unheard[0] != '\0' && gap.route != MESHSYNC_ROUTE_ASSUMED) {
        return daemon_fail(
            &own->error, MESHSYNC_E_BUSY,
            "cannot check the Idempotency-Key, because %s may hold writes that a "
            "restore or repair has lost; let it sync, use a new token for new "
            "requests, or, if it is gone, run 'meshnode space caught-up SPACE --assume'",
            gap.unheard);
    }
    (void)pthread_mutex_lock(&lost_keys.lock);
    struct lost_marks *marks = lost_keys.first;
    while (marks != NULL && (marks->space != own->space || marks->gap_ms != gap.since_ms)) {
        marks = marks->next;
    }
    if (marks == NULL && (marks = malloc(sizeof *marks)) != NULL) {
        *marks = (struct lost_marks){
            .next = lost_keys.first, .space = own->space, .gap_ms = gap.since_ms};
        lost_keys.first = marks;
    }
    status = marks != NULL ? lost_marks_search(marks, own)
                           : daemon_fail(&own->error, MESHSYNC_E_NO_MEMORY, "out of memory");
    (void)pthread_mutex_unlock(&lost_keys.lock);
    return status == MESHSYNC_E_NOT_FOUND ? idempotency_check_history(own) : status;
}

/* Returns E_NOT_FOUND if the command may run, and E_EXISTS if another request has used the key. */
static meshsync_status idempotency_look_up(struct idempotency *own, const struct request *request)
{
    uint8_t hash[HTTP_ID_BYTES];
    (void)crypto_generichash_final(&own->hash, hash, sizeof hash);
    meshsync_hex_format(hash, sizeof hash, own->fingerprint);
    own->created_ms = local_now_us() / 1000;
    meshsync_status status = idempotency_enter(own, request->server);
    status = status == MESHSYNC_OK
                 ? receipt_read(own->node, &own->name, &own->receipt, &own->created_ms, &own->error)
                 : status;
    if (status == MESHSYNC_E_NOT_FOUND && request->route->role == TOKEN_WRITE) {
        return idempotency_find_lost(own, &request->token);
    }
    if (status == MESHSYNC_OK && strcmp(idempotency_text(own, "request"), own->fingerprint) != 0) {
        return MESHSYNC_E_EXISTS;
    }
    return status == MESHSYNC_OK && idempotency_text(own, "mark")[0] != '\0'
               ? idempotency_recover(own, request->route->role == TOKEN_WRITE)
               : status;
}

static meshsync_status idempotency_announce(struct idempotency *own)
{
    meshsync_cursor cursor;
    char text[2 * MESHSYNC_CURSOR_BYTES_MAX];
    meshsync_status status = receipt_reserve(own->node, &own->error);
    status =
        status == MESHSYNC_OK ? meshsync_space_cursor(own->space, &cursor, &own->error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_cursor_format(&cursor, text);
    return idempotency_store(own, json_pack("{s:s,s:s}", "mark", own->mark, "cursor", text));
}

static int idempotency_replay(struct idempotency *own, struct request *request)
{
    struct cli_context *ctx = &request->ctx;
    const char *version = idempotency_text(own, "version");
    struct write_ack ack;
    request->replayed = true;
    if (version[0] == '\0') {
        io_text(&ctx->io, idempotency_text(own, "reply"));
        return CLI_EXIT_DONE;
    }
    const meshsync_status status = meshsync_token_parse(version, &ctx->version, &own->error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &own->error);
    }
    int code = read_ack(ctx, &ack);
    code = code == CLI_EXIT_DONE ? await_peers(ctx, own->space, &ack, &ctx->version) : code;
    json_t *ops = ctx->command->handler == cmd_txn ? json_object_get(own->receipt, "ops") : NULL;
    return code != CLI_EXIT_DONE ||
                   json_line(ctx, json_pack("{s:s,s:O*}", "version", version, "ops", ops))
               ? code
               : no_memory(ctx);
}

/* An upload's thread owns the command context until request_join(). */
bool idempotency_begin(struct request *request)
{
    struct idempotency *own = request->idempotency;
    if (own == NULL || (!request->threaded && request->refusal != 0)) {
        return true;
    }
    meshsync_status status = idempotency_look_up(own, request);
    if (status == MESHSYNC_E_NOT_FOUND) {
        status = idempotency_announce(own);
        own->runs = status == MESHSYNC_OK;
    }
    if (own->runs) {
        return true;
    }
    request_join(request, CHANNEL_FAILED);
    request_clear_error(request);
    if (!request_authenticate(request)) {
        return false;
    }
    if (status == MESHSYNC_E_EXISTS) {
        return request_refuse(request, 422,
                              "this Idempotency-Key was used for a different request; repeat that "
                              "request exactly, or use a new key");
    }
    request->code = status == MESHSYNC_OK ? idempotency_replay(own, request)
                                          : cli_error(&request->ctx, status, &own->error);
    return false;
}

/* If this fails, or the outcome is uncertain, a retry recovers as it does after a crash. */
static void idempotency_complete(struct idempotency *own, struct request *request)
{
    struct cli_context *ctx = &request->ctx;
    if (request->code == CLI_EXIT_DONE) {
        io_flush(&ctx->io);
        if (!ctx->io.broken) {
            (void)idempotency_store(own, json_pack("{s:s?}", "reply", request->out.data));
        }
    } else if (ctx->version.len > 0) {
        if (request->route->role == TOKEN_WRITE) {
            (void)idempotency_store_commit(own, &ctx->version, own->ops);
        }
    } else if (request->err.len > 0 && respond_status(request) < 500) {
        (void)receipt_write(own->node, &own->name, NULL, own->created_ms, &own->error);
    }
}

void idempotency_end(struct request *request)
{
    struct idempotency *own = request->idempotency;
    if (own == NULL) {
        return;
    }
    if (own->runs) {
        idempotency_complete(own, request);
    }
    (void)pthread_mutex_lock(&in_progress.lock);
    struct idempotency **at = &in_progress.first;
    while (*at != NULL && *at != own) {
        at = &(*at)->next;
    }
    *at = own->next;
    (void)pthread_mutex_unlock(&in_progress.lock);
    json_decref(own->receipt);
    sodium_memzero(own, sizeof *own);
    free(own);
    request->idempotency = NULL;
}
