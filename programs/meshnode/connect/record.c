/* SPDX-License-Identifier: Apache-2.0 */
/* Maintains the record of a connector while this node runs it. */
#include "connect/record.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "connect/failover.h"
#include "connect/record_copy.h"
#include "connect/record_late.h"
#include "connect/record_repeats.h"

enum { RECORD_SILENCE_MS = 60000 };    /* A standby that works writes 12 receipts in this time. */
enum { RECORD_UNBATCHED_MAX = 20000 }; /* Commits after a loss. Bounds the cost of their flushes. */
/* Behind a relay, a standby writes after each commit and each silence. */
enum { RECORD_RELAYED_SILENCE_MS = FAILOVER_PROBE_MS * 5 / 2 };

/* A source's commit that is not yet acknowledged upstream, unless `position` is NULL. */
struct record_ack {
    char *position;
    uint64_t serial;
    meshsync_token token;
    uint64_t late_ms;
};

struct record {
    struct failover failover;
    bool dirty;        /* The value in memory has to be written. */
    uint64_t retry_ms; /* When a failed write is repeated. */

    struct record_value staged; /* Of a commit that may be in progress. */
    /* Under load, a standby never holds the newest commit or the newest receipt's data, so an older
     * one is kept until it is reached. */
    struct record_ack waiting, newest, ready;
    char *taken;
    struct record_receipt receipts[CONNECTOR_NODES_MAX];
    uint64_t heard_ms[CONNECTOR_NODES_MAX], heard_lsn[CONNECTOR_NODES_MAX];
    bool warned;
    bool acquired, committed;
    json_t *echoes; /* Sink: the highest serial of each source that has its name. */
};

static void ack_move(struct record_ack *to, struct record_ack *from)
{
    free(to->position);
    *to = *from;
    from->position = NULL;
}

/* Queues the record's position for acknowledgement. */
static bool ack_add(struct record *record, const meshsync_token *token)
{
    struct failover *own = &record->failover;
    const struct record_value *value = &own->view.value;
    if (value->position == NULL) {
        return true;
    }
    struct record_ack ack = {strdup(value->position), value->serial, *token,
                             monotonic_ms() + RECORD_SILENCE_MS};
    if (ack.position == NULL) {
        return connector_retry(own->connector, "out of memory");
    }
    ack_move(record_has_standbys(record) ? &record->newest : &record->ready, &ack);
    failover_due(own, own->looked_ms + FAILOVER_LOOK_MS);
    return true;
}

static bool record_reaches(const struct record *record, size_t rank)
{
    const struct failover *own = &record->failover;
    return own->nodes[rank].live &&
           (!own->nodes[rank].relayed ||
            own->looked_ms < record->heard_ms[rank] + RECORD_RELAYED_SILENCE_MS);
}

static bool ack_is_held(struct record *record, const struct record_ack *ack)
{
    const struct failover *own = &record->failover;
    const struct connector *connector = own->connector;
    for (size_t i = 0; ack->position != NULL && i < connector->settings->nodes.count; i++) {
        const struct failover_node *node = &own->nodes[i];
        if (i == own->rank || !record_reaches(record, i) ||
            record->receipts[i].serial >= ack->serial ||
            meshsync_wait_changes(connector->space, &ack->token, 1, node->id, 0, NULL) ==
                MESHSYNC_OK) {
            continue;
        }
        if (own->looked_ms < ack->late_ms) {
            return false;
        }
        if (!record->warned) {
            record->warned = true;
            connector_log(connector, MESHSYNC_LOG_WARN,
                          "standby %.16s delays acknowledgements; check that it syncs and has this "
                          "connector, or remove it from 'nodes'",
                          node->hex);
        }
        /* Without a session or any receipt, only outdated membership says that it is alive. */
        if (own->looked_ms < record->heard_ms[i] + RECORD_SILENCE_MS ||
            failover_has_peer(own, node->hex)) {
            return false;
        }
    }
    return ack->position != NULL;
}

static void record_advance_acks(struct record *record)
{
    struct failover *own = &record->failover;
    if (ack_is_held(record, &record->newest)) {
        ack_move(&record->waiting, &record->newest);
    }
    if (ack_is_held(record, &record->waiting)) {
        ack_move(&record->ready, &record->waiting);
    }
    if (record->waiting.position == NULL) {
        ack_move(&record->waiting, &record->newest);
    }
    if (record->waiting.position != NULL) {
        failover_due(own, own->looked_ms + FAILOVER_LOOK_MS);
    }
}

static void record_take_receipt(struct record *record, size_t rank,
                                const struct record_receipt *receipt)
{
    const struct failover *own = &record->failover;
    struct record_receipt *kept = &record->receipts[rank];
    char cursor[2 * MESHSYNC_CURSOR_BYTES_MAX];
    record->dirty = record->dirty || (receipt->probe && receipt->serial == own->view.value.serial);
    if (receipt->lsn != record->heard_lsn[rank]) {
        record->heard_lsn[rank] = receipt->lsn;
        record->heard_ms[rank] = own->looked_ms;
    }
    if (own->connector->settings->role == CONNECTOR_SOURCE) {
        *kept = *receipt;
        return;
    }
    const char *known =
        json_string_value(json_object_get(own->view.value.cursors, own->nodes[rank].hex));
    meshsync_cursor_format(&receipt->cursor, cursor);
    if (kept->lsn == 0 && (known == NULL || strcmp(known, cursor) != 0)) {
        *kept = *receipt;
    }
}

static bool record_follow_standbys(struct record *record)
{
    struct failover *own = &record->failover;
    uint64_t unreached = 0;
    for (size_t i = 0; i < own->connector->settings->nodes.count; i++) {
        const struct failover_node *node = &own->nodes[i];
        struct record_receipt receipt;
        unreached |= i == own->rank || record_reaches(record, i) ? 0 : UINT64_C(1) << i;
        if (i == own->rank || node->hex[0] == '\0') {
            continue;
        }
        if (!failover_check(
                own, record_receipt_read(own->connector, node->hex, &receipt, &own->error))) {
            return false;
        }
        record_take_receipt(record, i, &receipt);
    }
    if (own->view.value.metered != own->route.metered) {
        own->view.value.metered = own->route.metered;
        record->dirty = true;
    }
    /* A write that cannot leave this node would only turn a takeover into an overlap. */
    const uint64_t patience_ms = own->connector->outages.patience_ms;
    if (own->view.value.patience_ms != patience_ms &&
        (own->route.relay_works || failover_has_peer(own, NULL))) {
        own->view.value.patience_ms = patience_ms;
        record->dirty = true;
    }
    /* With this write, a takeover across a partition leaves siblings even if this node crashes
     * before the partition heals. */
    if (own->connector->settings->role == CONNECTOR_SINK &&
        unreached != own->view.value.unreached) {
        own->view.value.unreached = unreached;
        record->dirty = true;
    }
    return true;
}

/* Reads the context for the next write. Ends the attempt if another owner has written, and
 * schedules a repair if anyone else has. */
static bool record_refresh(struct record *record)
{
    struct failover *own = &record->failover;
    const uint64_t serial = own->view.value.serial;
    struct record_view now = {.hlc = 0};
    meshsync_status status = record_read(own->connector, own->key, false, &now, &own->error);
    if (status == MESHSYNC_OK && (now.altered || now.value.serial < serial)) {
        if (!record->dirty) {
            connector_log(own->connector, MESHSYNC_LOG_WARN,
                          "restoring the connector's record, which was changed or deleted");
        }
        record->dirty = true;
        status = record_read(own->connector, own->key, true, &now, &own->error);
    }
    const bool good = failover_check(own, status) && !now.overlap &&
                      (now.value.serial == 0 || now.value.serial < serial ||
                       (now.value.serial == serial && strcmp(now.value.owner, own->self) == 0));
    if (good) {
        free(own->view.context);
        own->view.context = now.context;
        own->view.context_len = now.context_len;
        now.context = NULL;
    }
    record_view_fini(&now);
    return good;
}

/* A full store must not stop a sink, so a failed write is only repeated later. */
static bool record_flush(struct record *record)
{
    struct failover *own = &record->failover;
    struct record_value value = own->view.value;
    if (own->looked_ms >= record->retry_ms) {
        value.serial = record_serial_next(value.serial);
        if (record_write(own->connector, own->key, &value, &own->view, &own->error) ==
            MESHSYNC_OK) {
            own->view.value.serial = value.serial;
            record->dirty = false;
            return record_refresh(record);
        }
        record->retry_ms = own->looked_ms + FAILOVER_RECEIPT_MS;
    }
    failover_due(own, record->retry_ms);
    return true;
}

static bool record_inspect(struct record *record)
{
    struct failover *own = &record->failover;
    if (!failover_look(own)) {
        return false;
    }
    const struct failover_node *self =
        own->rank < CONNECTOR_NODES_MAX ? &own->nodes[own->rank] : NULL;
    if (self != NULL && self->hex[0] != '\0' && !self->live) {
        return connector_retry(own->connector, "this device may no longer write to the space");
    }
    if (!record_follow_standbys(record) || !record_check_late(own, true)) {
        return false;
    }
    record_advance_acks(record);
    /* A commit in progress checks the record itself. */
    return record->staged.serial != 0 ||
           (record_refresh(record) && (!record->dirty || record_flush(record)));
}

struct record *record_open(struct connector *connector, record_adopt_fn adopt)
{
    const struct connector_settings *settings = connector->settings;
    const bool shared = settings->nodes.count > 0;
    const meshsync_token current = {.len = 0};
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    struct record *record = calloc(1, sizeof *record);
    if (record == NULL) {
        (void)connector_retry(connector, "out of memory");
        return NULL;
    }
    struct failover *own = &record->failover;
    own->connector = connector;
    own->due_ms = UINT64_MAX;
    if (!shared && settings->role == CONNECTOR_SINK) {
        return record; /* It has no record, so it also runs on a device that may only read. */
    }
    (void)meshsync_node_id(connector->node, id);
    meshsync_hex_format(id, sizeof id, own->self);
    own->rank = record_rank(connector, own->self);
    (void)snprintf(own->key, sizeof own->key, "%s%s%.16s", settings->label, shared ? "" : "/",
                   shared ? "" : own->self);
    /* The previous attempt may have ended while it withheld an acknowledgement. */
    if (!failover_acquire(own, adopt) ||
        (record_has_standbys(record) && !ack_add(record, &current))) {
        record_close(record);
        return NULL;
    }
    memcpy(own->view.value.owner, own->self, sizeof own->self);
    failover_due(own, 0);
    record->acquired = true;
    return record;
}

void record_close(struct record *record)
{
    if (record == NULL) {
        return;
    }
    struct failover *own = &record->failover;
    if (record->acquired && own->connector->settings->role == CONNECTOR_SOURCE &&
        own->view.value.serial != own->kept_serial) {
        (void)record_copy_save(own, record->staged.serial == 0); /* The attempt ends anyway. */
    }
    meshsync_queue_close(record->failover.queue);
    record_view_fini(&record->failover.view);
    record_value_fini(&record->staged);
    free(record->waiting.position);
    free(record->newest.position);
    free(record->ready.position);
    free(record->taken);
    json_decref(record->echoes);
    free(record);
}

bool record_wait(struct record *record, bool lines, struct pollfd *fds, size_t fds_count,
                 int timeout_ms)
{
    struct failover *own = &record->failover;
    return failover_wait(own, lines, fds, fds_count, timeout_ms) &&
           (monotonic_ms() < own->due_ms || record_inspect(record));
}

struct record_progress record_progress(const struct record *record)
{
    const struct record_value *value = &record->failover.view.value;
    return (struct record_progress){value->position, value->applied, value->partial, 0};
}

bool record_is_rewound(const struct record *record)
{
    return record->failover.view.value.rewound;
}

bool record_has_standbys(const struct record *record)
{
    return record->failover.connector->settings->nodes.count > 1;
}

bool record_needs_each_position(const struct record *record, bool counts)
{
    const struct failover *own = &record->failover;
    const struct record_count *count = &own->view.value.count;
    return own->connector->catch_up.unheard[0] != '\0' &&
           (counts || count->id != 0 || record->staged.count.id != 0) &&
           own->view.value.serial < count->resumed.serial + RECORD_UNBATCHED_MAX;
}

meshsync_status record_put(struct record *record, meshsync_txn *txn,
                           const struct record_progress *progress, meshsync_error *error)
{
    const struct failover *own = &record->failover;
    struct record_value *staged = &record->staged;
    record_value_fini(staged);
    if (progress->position != NULL) {
        staged->position = strdup(progress->position);
        if (staged->position == NULL) {
            return daemon_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
        }
    }
    memcpy(staged->owner, own->self, sizeof staged->owner);
    staged->serial = record_serial_next(own->view.value.serial);
    staged->applied = progress->applied;
    staged->metered = own->route.metered;
    staged->patience_ms = own->connector->outages.patience_ms;
    staged->partial = progress->partial;
    staged->count = record_count_next(own->view.value.count, progress->mark);
    return record_stage(txn, own->key, staged, &own->view, error);
}

bool record_committed(struct record *record, const meshsync_token *token)
{
    struct record_value *value = &record->failover.view.value;
    record_value_fini(value);
    *value = record->staged;
    record->staged = (struct record_value){.serial = 0};
    record->dirty = false;
    const bool first = !record->committed;
    record->committed = true;
    return (!first || record_copy_save(&record->failover, false)) && record_refresh(record) &&
           (value->partial || ack_add(record, token));
}

const char *record_take_ack(struct record *record)
{
    free(record->taken);
    record->taken = record->ready.position;
    record->ready.position = NULL;
    return record->taken;
}

/* An undo by release 0.4 also writes the record, but with a serial that has been used before. The
 * lineage is slower to read, and decides only if the serial does not. */
static bool echo_is_genuine(struct record *record, const char *key, const meshsync_event *event)
{
    const json_int_t serial = (json_int_t)record_event_serial(event);
    json_t *highest = json_object_get(record->echoes, key);
    if (highest != NULL && serial > json_integer_value(highest)) {
        return json_integer_set(highest, serial) == 0;
    }
    if (serial == 0 || record_is_foreign(record->failover.connector, key, event->lsn)) {
        return false;
    }
    if (highest == NULL) {
        record->echoes = record->echoes != NULL ? record->echoes : json_object();
        (void)json_object_set_new(record->echoes, key, json_integer(serial)); /* Only a cache. */
    }
    return true;
}

bool record_is_echo(struct record *record, const meshsync_event *event)
{
    const char *name = record->failover.connector->settings->name;
    char wanted[RECORD_KEY_BYTES];
    char writer[RECORD_ID_BYTES];
    uint8_t key[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    if (event->type != MESHSYNC_EVENT_PUT || strcmp(event->collection, RECORD_COLLECTION) != 0 ||
        meshsync_entry_part(event->key, 0, key, &len) != MESHSYNC_OK) {
        return false;
    }
    meshsync_hex_format(event->device, sizeof event->device, writer);
    (void)snprintf(wanted, sizeof wanted, "source/%s", name);
    if (len != strlen(wanted)) {
        (void)snprintf(wanted, sizeof wanted, "source/%s/%.16s", name, writer);
    }
    return len == strlen(wanted) && memcmp(key, wanted, len) == 0 &&
           echo_is_genuine(record, wanted, event);
}

static bool record_set_cursor(struct failover *own, const char *id, const meshsync_cursor *cursor)
{
    struct record_value *value = &own->view.value;
    char text[2 * MESHSYNC_CURSOR_BYTES_MAX];
    value->cursors = value->cursors != NULL ? value->cursors : json_object();
    for (void *at = json_object_iter(value->cursors); at != NULL;) {
        const char *other = json_object_iter_key(at);
        at = json_object_iter_next(value->cursors, at);
        if (record_rank(own->connector, other) == CONNECTOR_NODES_MAX) {
            (void)json_object_del(value->cursors, other);
        }
    }
    meshsync_cursor_format(cursor, text);
    return json_object_set_new(value->cursors, id, json_string(text)) == 0;
}

void record_delivered(struct record *record, uint64_t lsn)
{
    struct failover *own = &record->failover;
    for (size_t i = 0; i < own->connector->settings->nodes.count; i++) {
        struct record_receipt *receipt = &record->receipts[i];
        if (receipt->lsn != 0 && receipt->lsn <= lsn &&
            record_set_cursor(own, own->nodes[i].hex, &receipt->cursor)) {
            receipt->lsn = 0;
            record->dirty = true;
            failover_due(own, own->looked_ms + FAILOVER_LOOK_MS);
        }
    }
}
