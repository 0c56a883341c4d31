/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which node runs a connector, and keeps the others ready to take over. */
#include "connect/failover.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "audit/local.h"
#include "base/internal_collections.h"
#include "connect/failover_nodes.h"
#include "connect/record_copy.h"
#include "connect/record_hidden.h"
#include "connect/record_late.h"
#include "connect/record_repeats.h"

#define OVERLAP_REASON "the connector has run in two places at once"

enum {
    FAILOVER_GRACE_MS = 10000,  /* Lets an owner restart without losing the connector. */
    FAILOVER_REDIAL_MS = 30000, /* How long an owner may take to return to a restarted relay. */
    FAILOVER_GLANCE_MS = 5000,  /* FAILOVER_SYNC_MS for a source without `nodes`. */
    FAILOVER_SYNC_MS = 30000    /* How long a starting node waits to hear from its peers. */
};

struct standby {
    struct failover *own;
    record_adopt_fn adopt; /* NULL for a source. */
    bool owned;            /* This process has run the connector, and has not yet given way. */
    bool replaced;         /* This process has given way to another node. */
    bool synced;
    bool remembered; /* This process has stored the three members above. */
    bool acquired;
    uint64_t vacant_ms; /* Since when `vacant_of` has been unavailable, or 0. */
    char vacant_of[RECORD_ID_BYTES];
    uint64_t loss_ms;    /* The last loss of a member that needs no further probe. */
    uint64_t probed;     /* The serial in the last probe, or 0. */
    uint64_t receipt_ms; /* When the next receipt may be written. */
    struct {
        uint64_t serial, seen_ms; /* The record's serial, and when it last changed. */
        uint64_t probe_unix_ms;   /* When the last probe was written. */
        uint64_t silent_ms;       /* When an owner that has not answered counts as dead. */
        bool answered;            /* A write of the owner has come through the relay. */
        bool confirming;          /* A second probe tests this node's own link. */
    } relayed;
    meshsync_cursor scanned; /* No data lies between the last receipt and this cursor. */
};

bool failover_check(struct failover *own, meshsync_status status)
{
    if (status == MESHSYNC_E_TYPE) {
        return connector_fail(own->connector, "the collection " RECORD_COLLECTION
                                              " is not a plain register; drop it, and restart the "
                                              "connector");
    }
    return status == MESHSYNC_OK ||
           connector_retry(own->connector, "cannot use the connector's record: %s",
                           own->error.message);
}

void failover_due(struct failover *own, uint64_t at_ms)
{
    own->due_ms = at_ms < own->due_ms ? at_ms : own->due_ms;
}

/* Events only schedule an inspection. Dropping the queue is cheaper than reading them. */
static void failover_disturbed(struct failover *own)
{
    meshsync_queue_close(own->queue);
    own->queue = NULL;
    failover_due(own, own->looked_ms + FAILOVER_LOOK_MS);
}

bool failover_look(struct failover *own)
{
    const struct connector *connector = own->connector;
    const meshsync_feed_options options = {.size = sizeof options, .from_now = 1, .control = 1};
    meshsync_event event = {.size = sizeof event};
    own->looked_ms = monotonic_ms();
    own->due_ms = UINT64_MAX;
    if (own->queue == NULL &&
        !failover_check(own, meshsync_queue_open(connector->node, connector->space, &options,
                                                 &own->queue, &own->error))) {
        return false;
    }
    if (meshsync_queue_next(own->queue, 0, &event, NULL) != MESHSYNC_E_TIMEOUT) {
        failover_disturbed(own);
    }
    return connector->settings->nodes.count == 0 || failover_list_nodes(own);
}

bool failover_wait(struct failover *own, bool lines, struct pollfd *fds, size_t fds_count,
                   int timeout_ms)
{
    struct pollfd all[CONNECTOR_POLL_MAX];
    for (size_t i = 0; i < fds_count; i++) {
        all[i] = fds[i];
    }
    all[fds_count] = (struct pollfd){.fd = own->queue != NULL ? meshsync_queue_fd(own->queue) : -1,
                                     .events = POLLIN};
    if (own->due_ms != UINT64_MAX) {
        const uint64_t now_ms = monotonic_ms();
        const int left_ms = own->due_ms > now_ms ? (int)(own->due_ms - now_ms) : 0;
        timeout_ms = timeout_ms < 0 || left_ms < timeout_ms ? left_ms : timeout_ms;
    }
    const bool good = connector_wait(own->connector, lines, all, fds_count + 1, timeout_ms);
    for (size_t i = 0; i < fds_count; i++) {
        fds[i] = all[i];
    }
    if (all[fds_count].revents != 0) {
        failover_disturbed(own);
    }
    return good;
}

/* ---- What this node remembers between attempts ---- */

static bool standby_remember(struct standby *standby, bool owned, bool replaced)
{
    struct failover *own = standby->own;
    char text[48];
    if (standby->remembered && standby->owned == owned && standby->replaced == replaced) {
        return true;
    }
    standby->remembered = true;
    standby->owned = owned;
    standby->replaced = replaced;
    (void)snprintf(text, sizeof text, "[%" PRIu64 ",%d,%d]",
                   own->connector->daemon->started_unix_ms, owned, replaced);
    return connector_save(own->connector, "failover", text);
}

/* Returns false if the text is not a cursor of this store. */
static bool cursor_parse(const struct connector *connector, const char *text,
                         meshsync_cursor *cursor)
{
    if (text == NULL || meshsync_cursor_parse(text, cursor, NULL) != MESHSYNC_OK) {
        return false;
    }
    const meshsync_feed_options options = {
        .size = sizeof options, .from = *cursor, .rules = MESHSYNC_RULES_IGNORE};
    meshsync_feed *feed = NULL;
    const meshsync_status status = meshsync_feed_open(connector->space, &options, &feed, NULL);
    meshsync_feed_close(feed);
    return status != MESHSYNC_E_INVALID;
}

static bool standby_recall(struct standby *standby)
{
    struct connector *connector = standby->own->connector;
    char *text = NULL;
    json_int_t started_ms = 0;
    int owned = 0;
    int replaced = 0;
    if (!connector_load(connector, "failover", &text)) {
        return false;
    }
    json_t *json = text != NULL ? json_loads(text, 0, NULL) : NULL;
    const bool known = json_unpack(json, "[I,i,i]", &started_ms, &owned, &replaced) == 0;
    const bool current = known && (uint64_t)started_ms == connector->daemon->started_unix_ms;
    standby->remembered = current;
    standby->owned = current && owned != 0;
    standby->replaced = current && replaced != 0;
    standby->synced = current;
    json_decref(json);
    free(text);
    return true;
}

/* With start = now, "now" is when the sink was configured, not when it first runs. */
static bool standby_fix_start(struct standby *standby)
{
    struct failover *own = standby->own;
    struct connector *connector = own->connector;
    meshsync_cursor end;
    char *text = NULL;
    if (standby->adopt == NULL || !connector->settings->start_now ||
        own->rank == CONNECTOR_NODES_MAX) {
        return true;
    }
    bool good = connector_load(connector, RECORD_CURSOR_KEY, &text);
    if (good && text == NULL) {
        good = failover_check(own, meshsync_space_cursor(connector->space, &end, &own->error)) &&
               standby->adopt(connector, &end, false);
    }
    free(text);
    return good;
}

/* ---- Standing by ---- */

bool failover_has_peer(const struct failover *own, const char *id)
{
    const struct connector *connector = own->connector;
    meshsync_space_peer peer = {.size = sizeof peer};
    char hex[RECORD_ID_BYTES];
    for (uint32_t i = 0; meshsync_space_peer_at(connector->space, i, &peer, NULL) == MESHSYNC_OK;
         i++) {
        meshsync_hex_format(peer.id, sizeof peer.id, hex);
        if (id != NULL ? strcmp(id, hex) == 0
                       : peer.behind_changes == 0 && peer.lag_changes != UINT64_MAX) {
            return true;
        }
    }
    return false;
}

/* Another node may have taken over while this one was down. */
/* Whether a peer or the relay may be about to deliver changes. */
static bool standby_is_connecting(const struct connector *connector)
{
    meshsync_space_relay relay = {.size = sizeof relay};
    meshsync_peer_info peer = {.size = sizeof peer};
    for (uint32_t i = 0; meshsync_peer_at(connector->node, i, &peer) == MESHSYNC_OK; i++) {
        if (peer.state != MESHSYNC_PEER_IDLE && peer.state != MESHSYNC_PEER_REFUSED) {
            return true;
        }
    }
    return meshsync_space_relay_get(connector->space, &relay, NULL) == MESHSYNC_OK &&
           relay.state == MESHSYNC_SPACE_RELAY_CONNECTING;
}

static bool standby_is_synced(const struct failover *own)
{
    const struct connector *connector = own->connector;
    meshsync_space_info info = {.size = sizeof info};
    meshsync_catch_up state = {.size = sizeof state};
    /* A source without `nodes` must run offline. But nothing shows that a disk snapshot was put
     * back, so the members in reach get a moment to send a later position. */
    const uint64_t started_ms = connector->daemon->started_ms;
    if (connector->settings->nodes.count == 0 &&
        own->looked_ms >= started_ms + (standby_is_connecting(connector) ? FAILOVER_GLANCE_MS
                                                                         : FAILOVER_LOOK_MS)) {
        return true;
    }
    return own->looked_ms >= started_ms + FAILOVER_SYNC_MS || own->route.none ||
           (meshsync_space_catch_up_get(connector->space, &state, NULL) == MESHSYNC_OK &&
            state.heard != 0) ||
           (meshsync_space_get_info(connector->space, &info, NULL) == MESHSYNC_OK &&
            info.members <= 1);
}

/* Receipts that answered meshsync's own records would answer each other forever. */
static bool standby_has_new_data(struct standby *standby, const meshsync_cursor *last)
{
    const meshsync_feed_options options = {.size = sizeof options,
                                           .from =
                                               standby->scanned.len != 0 ? standby->scanned : *last,
                                           .rules = MESHSYNC_RULES_IGNORE};
    meshsync_feed *feed = NULL;
    meshsync_status status =
        meshsync_feed_open(standby->own->connector->space, &options, &feed, NULL);
    while (status == MESHSYNC_OK) {
        meshsync_event event = {.size = sizeof event};
        status = meshsync_feed_next(feed, 0, &event, NULL);
        if (status != MESHSYNC_OK || event.collection == NULL ||
            !msy_collection_is_reserved(event.collection)) {
            break;
        }
        standby->scanned = event.cursor;
    }
    meshsync_feed_close(feed);
    return status != MESHSYNC_E_TIMEOUT;
}

/* Only its neighbours monitor a node, so an owner that fails together with them stays "alive".
 * Silence means nothing if the answer may be waiting behind a backlog or on a metered link. */
static bool standby_may_doubt(const struct failover *own)
{
    meshsync_space_peer peer = {.size = sizeof peer};
    bool connected = false;
    for (uint32_t i = 0;
         meshsync_space_peer_at(own->connector->space, i, &peer, NULL) == MESHSYNC_OK; i++) {
        if (peer.metered != 0) {
            return false;
        }
        connected = true;
    }
    return !connected || failover_has_peer(own, NULL);
}

/* Silence counts only while a probe is in the mailbox, and the owner has had time to read it. */
static bool standby_relayed_is_live(struct standby *standby, const struct failover_node *owner)
{
    const struct failover *own = standby->own;
    const uint64_t serial = own->view.value.serial;
    if (standby->relayed.serial != serial) {
        standby->relayed.answered = standby->relayed.serial != 0;
        standby->relayed.serial = serial;
        standby->relayed.seen_ms = own->looked_ms;
        standby->relayed.silent_ms = 0;
        standby->relayed.confirming = false;
    }
    if (own->view.value.metered) {
        return true;
    }
    if (!own->route.relay_works) {
        standby->relayed.silent_ms = own->looked_ms + FAILOVER_REDIAL_MS + FAILOVER_PROBE_MS;
        standby->relayed.confirming = false;
        return standby->relayed.answered || !standby_trusts_membership(own, owner);
    }
    const bool stored =
        standby->probed == serial && own->route.exchanged_ms >= standby->relayed.probe_unix_ms;
    if (standby->relayed.confirming) {
        return !stored;
    }
    if (!stored && standby->relayed.silent_ms < own->looked_ms + FAILOVER_PROBE_MS) {
        standby->relayed.silent_ms = own->looked_ms + FAILOVER_PROBE_MS;
    }
    /* A link that drops packets still looks connected, and may be withholding the answer. */
    if (own->looked_ms >= standby->relayed.silent_ms) {
        standby->relayed.confirming = true;
        standby->probed = 0;
    }
    return true;
}

static bool standby_send_receipt(struct standby *standby)
{
    struct failover *own = standby->own;
    struct connector *connector = own->connector;
    struct record_receipt receipt;
    if (own->looked_ms < standby->receipt_ms) {
        failover_due(own, standby->receipt_ms);
        return true;
    }
    if (!failover_check(own, record_receipt_read(connector, own->self, &receipt, &own->error))) {
        return false;
    }
    /* In a session, the owner of a source sees for itself what this node has stored. */
    const bool outdated = standby->adopt == NULL
                              ? receipt.serial != own->view.value.serial &&
                                    !failover_has_peer(own, own->view.value.owner)
                              : receipt.lsn == 0 || standby_has_new_data(standby, &receipt.cursor);
    const bool silent = standby_relayed_owner(own) != NULL &&
                        standby->probed != own->view.value.serial &&
                        own->looked_ms >= standby->relayed.seen_ms + FAILOVER_PROBE_MS;
    if (standby->loss_ms != own->loss_ms || silent) {
        standby->relayed.probe_unix_ms = local_now_us() / 1000;
        standby->loss_ms = own->loss_ms;
        standby->probed = own->view.value.serial;
    } else if (!outdated) {
        return true;
    }
    receipt.serial = own->view.value.serial;
    receipt.probe = standby->probed == receipt.serial;
    standby->receipt_ms = own->looked_ms + FAILOVER_RECEIPT_MS;
    standby->scanned.len = 0;
    return failover_check(own,
                          meshsync_space_cursor(connector->space, &receipt.cursor, &own->error)) &&
           failover_check(own, record_receipt_write(connector, own->self, &receipt, &own->error));
}

/* The driver has ended by now. A sink may have delivered outdated values after the new owner's, so
 * it leaves a sibling, which makes the owner reset. A source's late commits are siblings anyway. */
static bool standby_give_way(struct standby *standby)
{
    struct failover *own = standby->own;
    struct record_value value = {.serial = own->view.value.serial, .released = true};
    memcpy(value.owner, own->self, sizeof value.owner);
    connector_log(own->connector, MESHSYNC_LOG_WARN, "node %.16s has taken over",
                  own->view.value.owner);
    return (standby->adopt == NULL ||
            failover_check(own,
                           record_write(own->connector, own->key, &value, NULL, &own->error))) &&
           standby_remember(standby, false, true);
}

/* ---- Taking over ---- */

/* Writes the value of the view as this node's. A conflict only calls for another inspection. */
static bool standby_write(struct standby *standby, bool *written)
{
    struct failover *own = standby->own;
    struct record_value *value = &own->view.value;
    memcpy(value->owner, own->self, sizeof value->owner);
    value->serial = record_serial_next(value->serial);
    value->metered = own->route.metered;
    value->patience_ms = own->connector->outages.patience_ms;
    const meshsync_status status =
        record_write(own->connector, own->key, value, &own->view, &own->error);
    *written = status == MESHSYNC_OK;
    failover_due(own, *written ? own->looked_ms : own->looked_ms + FAILOVER_LOOK_MS);
    return status == MESHSYNC_E_CONFLICT || failover_check(own, status);
}

/* Takes the position at `key`, if node `id` wrote it after the source's own record. */
static bool standby_inherit_from(struct failover *own, const char *key, const char *id, bool *dirty)
{
    struct record_view other = {.hlc = 0};
    const bool good =
        failover_check(own, record_read(own->connector, key, true, &other, &own->error));
    if (good && other.hlc > own->view.hlc &&
        record_same_node(own->connector, id, other.value.owner)) {
        const struct record_value previous = own->view.value;
        own->view.value = other.value;
        own->view.value.serial = previous.serial;
        own->view.hlc = other.hlc;
        other.value = previous;
        *dirty = true;
    }
    record_view_fini(&other);
    return good;
}

/* A source keeps its position when `nodes` is added or removed, or when the node gets a new id,
 * although its key changes. */
static bool standby_inherit(struct failover *own, bool *dirty)
{
    const struct connector_settings *settings = own->connector->settings;
    char key[RECORD_KEY_BYTES];
    bool good =
        settings->nodes.count > 0 || standby_inherit_from(own, settings->label, own->self, dirty);
    char earlier[RECORD_ID_BYTES];
    char latest[RECORD_ID_BYTES];
    uint8_t device[MESHSYNC_NODE_ID_BYTES] = {0};
    /* A backup from before a rotation has an earlier key than the last record. */
    (void)meshsync_node_id(own->connector->node, device);
    good = good && failover_check(own, meshsync_access_current(own->connector->space, device,
                                                               device, &own->error));
    meshsync_hex_format(device, sizeof device, latest);
    for (uint32_t age = 0; good && record_id_at(own->connector, latest, age, earlier); age++) {
        (void)snprintf(key, sizeof key, "%s/%.16s", settings->label, earlier);
        good = strcmp(earlier, own->self) == 0 || standby_inherit_from(own, key, earlier, dirty);
    }
    for (size_t i = 0; good && i < settings->nodes.count; i++) {
        const char *id = own->nodes[i].hex;
        (void)snprintf(key, sizeof key, "%s/%.16s", settings->label, id);
        good = id[0] == '\0' || standby_inherit_from(own, key, id, dirty);
    }
    return good;
}

/* Returns the driver's `start`, or "". */
static const char *source_start(const struct connector_settings *settings)
{
    for (size_t i = 0; i < settings->passed_count; i++) {
        if (strcmp(settings->passed[i].key, "start") == 0) {
            return settings->passed[i].value;
        }
    }
    return "";
}

/* Whether the source reads a log, whose replay repairs an overlap. That is not so for all: a patch
 * that moves a key would start from a later value, and a schedule would tick twice. */
static bool source_rewinds(const struct connector_settings *settings)
{
    return settings->role == CONNECTOR_SOURCE && settings->nodes.count > 0 &&
           (source_start(settings)[0] != '\0' || strcmp(settings->driver, "kafka") == 0 ||
            strcmp(settings->driver, "nats") == 0 || strcmp(settings->driver, "pulsar") == 0);
}

/* Whether an owner before the last may still return with commits that this node lacks. */
static bool standby_misses_third_node(const struct failover *own)
{
    const struct connector_settings *settings = own->connector->settings;
    for (size_t i = 0; i < settings->nodes.count; i++) {
        if (i != own->rank && i != record_rank(own->connector, own->view.value.owner) &&
            !(own->nodes[i].live && !own->nodes[i].relayed && failover_has_peer(own, NULL))) {
            return true;
        }
    }
    return false;
}

/* A takeover marks the position that all owners share, an overlap returns to it, and a resync
 * clears it. With start = now, a resync is no fallback, as it would skip messages. */
static bool standby_mark_or_rewind(struct failover *own)
{
    struct connector *connector = own->connector;
    struct record_value *value = &own->view.value;
    struct record_view mark = {.hlc = 0};
    const bool now = strcmp(source_start(connector->settings), "now") == 0;
    char key[RECORD_KEY_BYTES];
    (void)snprintf(key, sizeof key, "takeover.%s", connector->settings->label);
    bool good = failover_check(own, record_read(connector, key, true, &mark, &own->error));
    const bool marked = now ? mark.value.position != NULL : mark.value.serial != 0;
    if (good && own->view.overlap && !connector->resync) {
        if (mark.value.position != NULL && (now || !mark.overlap)) {
            connector_log(connector, MESHSYNC_LOG_WARN,
                          "returning to the position of the takeover: " OVERLAP_REASON);
            free(value->position);
            value->position = mark.value.position;
            value->applied = 0;
            value->rewound = !now;
            mark.value.position = NULL;
        } else if (!now) {
            good = connector_resync(connector, OVERLAP_REASON);
        }
    } else if (good && (connector->resync || !marked || !standby_misses_third_node(own))) {
        struct record_value next = {.serial = record_serial_next(mark.value.serial),
                                    .position = value->position};
        memcpy(next.owner, own->self, sizeof next.owner);
        good = failover_check(own, record_write(connector, key, &next, &mark, &own->error));
    }
    record_view_fini(&mark);
    return good;
}

static bool standby_prepare_source(struct failover *own, bool takeover, bool *dirty)
{
    struct record_value *value = &own->view.value;
    const bool rewinds = source_rewinds(own->connector->settings);
    if (!record_check_late(own, false)) {
        return false;
    }
    /* This node does not see the deletes that another owner has read, or that a resync skips. */
    if ((takeover || own->connector->resync) &&
        !(connector_outdate_letters(own->connector, NULL, NULL) &&
          connector_flush_letters(own->connector))) {
        return false;
    }
    if (own->connector->resync) {
        free(value->position);
        value->position = NULL;
        value->applied = 0;
        value->rewound = false;
        record_note_resumed(own);
        value->count.resumed.id = RECORD_MARK_UNKNOWN;
        *dirty = true;
        return record_settle_hidden(own, dirty) && record_copy_drop(own) &&
               (!rewinds || standby_mark_or_rewind(own));
    }
    if (!record_copy_recall(own)) {
        return false;
    }
    *dirty = *dirty || own->view.altered;
    if (own->view.altered && value->serial == 0) {
        return connector_fail(
            own->connector,
            "the position at " RECORD_COLLECTION
            "/%s is damaged or lost; start from the beginning with 'meshnode connector resync'",
            own->key);
    }
    if (!(rewinds && own->view.overlap) && !standby_inherit(own, dirty)) {
        return false;
    }
    if (value->serial == 0 && own->view.hlc == 0 && own->may_be_lost) {
        return connector_fail(own->connector,
                              "an earlier position may have been removed; if this source is new or "
                              "may start from the beginning, run 'meshnode connector resync'");
    }
    record_note_resumed(own);
    return record_settle_hidden(own, dirty) &&
           (!rewinds || !(takeover || own->view.overlap) || standby_mark_or_rewind(own));
}

static bool standby_prepare_sink(struct standby *standby, bool takeover, bool *dirty)
{
    struct failover *own = standby->own;
    struct connector *connector = own->connector;
    json_t *cursors = own->view.value.cursors;
    const char *text = NULL;
    char id[RECORD_ID_BYTES];
    for (uint32_t age = 0; text == NULL && record_id_at(connector, own->self, age, id); age++) {
        text = json_string_value(json_object_get(cursors, id));
    }
    meshsync_cursor cursor;
    if (takeover && cursor_parse(connector, text, &cursor)) {
        if (!standby->adopt(connector, &cursor, true)) {
            return false;
        }
    } else if (takeover && !connector->resync) {
        return connector_resync(connector, "the previous owner left no cursor for this node");
    }
    if (connector->resync && json_object_size(cursors) > 0) {
        (void)json_object_clear(cursors); /* A takeover during the reset repeats it. */
        *dirty = true;
    }
    return true;
}

/* Makes the record name this node and nothing else. The next inspection confirms a write. */
static bool standby_claim(struct standby *standby, bool mine)
{
    struct failover *own = standby->own;
    struct connector *connector = own->connector;
    struct record_value *value = &own->view.value;
    const bool takeover = !mine && value->serial != 0;
    bool written = false;
    bool dirty = own->view.altered || own->view.overlap || value->released ||
                 (strcmp(value->owner, own->self) != 0 && connector->settings->nodes.count > 0);
    /* A resync would repeat every increment. PostgreSQL's takes a snapshot, which does no harm. */
    if (own->view.overlap && !own->view.rivals && standby->adopt == NULL &&
        connector->settings->nodes.count <= 1 &&
        strcmp(connector->settings->driver, "postgres") != 0) {
        const meshsync_status status = record_cancel_repeats(own);
        if (status != MESHSYNC_E_END) {
            failover_due(own, own->looked_ms + FAILOVER_LOOK_MS);
            return status == MESHSYNC_E_CONFLICT || failover_check(own, status);
        }
        own->view.overlap = false;
    }
    if (own->view.overlap && !connector->resync && !source_rewinds(connector->settings) &&
        strcmp(source_start(connector->settings), "now") != 0) {
        return connector_resync(connector, OVERLAP_REASON);
    }
    if (standby->adopt == NULL ? !standby_prepare_source(own, takeover, &dirty)
                               : !standby_prepare_sink(standby, takeover, &dirty)) {
        return false;
    }
    if (!dirty) {
        standby->acquired = true;
        return standby_remember(standby, true, false);
    }
    if (takeover) {
        connector->outages.lost_ms = 0; /* Only the owner knows whether it kept running. */
        connector_log(connector, MESHSYNC_LOG_WARN, "taking over from node %.16s", value->owner);
    }
    value->released = false;
    return standby_write(standby, &written) &&
           (!written || standby->adopt != NULL || connector_resync_done(connector));
}

static bool standby_owner_is_live(struct standby *standby)
{
    const struct failover *own = standby->own;
    const struct record_value *value = &own->view.value;
    const size_t rank = record_rank(own->connector, value->owner);
    meshsync_member_info member = {.size = sizeof member};
    char hex[RECORD_ID_BYTES];
    const struct failover_node *relayed = standby_relayed_owner(own);
    if (!value->released && relayed != NULL) {
        const bool live = standby_relayed_is_live(standby, relayed);
        standby->vacant_ms = live ? 0 : standby->vacant_ms;
        return live;
    }
    memset(&standby->relayed, 0, sizeof standby->relayed);
    if (value->released || rank < CONNECTOR_NODES_MAX) {
        return !value->released && own->nodes[rank].live &&
               !(standby->probed == value->serial && standby_may_doubt(own));
    }
    /* An unlisted owner is replaced, but not by a node that has itself been replaced. Nodes with
     * different lists would otherwise take turns forever. */
    for (uint32_t i = 0;
         standby->replaced && meshsync_member_at(own->connector->node, i, &member) == MESHSYNC_OK;
         i++) {
        meshsync_hex_format(member.id, sizeof member.id, hex);
        if (strcmp(hex, value->owner) == 0) {
            return member_is_live(&member);
        }
    }
    return standby->replaced && own->route.has_relay;
}

/* Each live node that is listed earlier gets one period to act, as it may lack the connector. */
static uint64_t standby_turn_ms(struct standby *standby)
{
    const struct failover *own = standby->own;
    const struct record_value *value = &own->view.value;
    uint64_t periods = value->released || (value->serial == 0 && own->rank == 0) ? 0 : 1;
    for (size_t i = 0; i < own->rank; i++) {
        periods += own->nodes[i].live && strcmp(own->nodes[i].hex, value->owner) != 0 ? 1 : 0;
    }
    if (standby->vacant_ms == 0 || strcmp(standby->vacant_of, value->owner) != 0) {
        standby->vacant_ms = own->looked_ms;
        memcpy(standby->vacant_of, value->owner, sizeof standby->vacant_of);
    }
    return standby->vacant_ms + periods * FAILOVER_GRACE_MS;
}

/* A node that is no longer listed hands over at once. */
static bool standby_unlisted(struct standby *standby, bool mine)
{
    struct record_view *view = &standby->own->view;
    bool written = false;
    if (mine && !view->value.released && !view->overlap) {
        view->value.released = true;
        return standby_write(standby, &written);
    }
    return standby_remember(standby, false, false);
}

static bool standby_decide(struct standby *standby)
{
    struct failover *own = standby->own;
    struct connector *connector = own->connector;
    const struct record_value *value = &own->view.value;
    const bool mine = record_same_node(connector, own->self, value->owner);
    const bool listed = own->rank < CONNECTOR_NODES_MAX;
    if (standby->owned && value->serial != 0 && (!mine || own->view.rivals)) {
        failover_learn_outage(own);
    }
    if (connector->settings->nodes.count == 0 || (mine && listed)) {
        return standby_claim(standby, mine);
    }
    if (standby->owned && !mine && value->serial != 0 && !standby_give_way(standby)) {
        return false;
    }
    if (!standby_note_contact(own)) {
        return false;
    }
    connector_standby(connector, value->serial != 0 && !value->released ? value->owner : NULL,
                      standby_problem(own));
    if (!listed) {
        return standby_unlisted(standby, mine);
    }
    if (standby_must_wait(own)) {
        return true;
    }
    if (failover_has_peer(own, value->owner)) {
        standby->probed = 0;
        standby->loss_ms = own->loss_ms;
    }
    if (standby_owner_is_live(standby)) {
        standby->vacant_ms = standby->probed == value->serial ? standby->vacant_ms : 0;
        /* The request may be this node's own, from a takeover that has to probe again. */
        const bool refused =
            connector->resync && (standby_relayed_owner(own) == NULL || standby->relayed.answered);
        if (refused) {
            connector_log(connector, MESHSYNC_LOG_WARN,
                          "a standby cannot resync; run the command on node %.16s", value->owner);
        }
        return (!refused || connector_resync_done(connector)) && standby_send_receipt(standby);
    }
    /* A takeover that needs a resync takes two attempts, and waits only in the first. */
    const uint64_t turn_ms =
        connector->resync ? 0 : standby_turn_ms(standby) + standby_patience_ms(own);
    failover_due(own, turn_ms);
    return own->looked_ms < turn_ms || standby_claim(standby, false);
}

static bool standby_prepare_space(struct failover *own)
{
    struct connector *connector = own->connector;
    if (connector->settings->nodes.count > 0 && own->rank == CONNECTOR_NODES_MAX) {
        return true;
    }
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    bool allowed = false;
    (void)meshsync_node_id(connector->node, id);
    if (!failover_may_write(own, id, &allowed)) {
        return false;
    }
    if (!allowed) {
        return connector_retry(connector,
                               "this device may not write to the space, as a source or a sink with "
                               "'nodes' must; ask an administrator for the role writer");
    }
    return failover_check(own, meshsync_collection_ensure(connector->space, RECORD_COLLECTION,
                                                          MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                                          NULL, 0, &own->error));
}

static bool standby_inspect(struct standby *standby)
{
    struct failover *own = standby->own;
    if (!failover_look(own)) {
        return false;
    }
    standby->synced = standby->synced || standby_is_synced(own);
    if (!standby->synced) {
        if (own->connector->settings->nodes.count > 0) {
            connector_standby(own->connector, NULL, "");
        }
        failover_due(own, own->looked_ms + FAILOVER_LOOK_MS);
        return true;
    }
    return standby_remember(standby, standby->owned, standby->replaced) &&
           standby_prepare_space(own) && record_note_log_end(own) &&
           failover_check(own,
                          record_read(own->connector, own->key, true, &own->view, &own->error)) &&
           standby_decide(standby);
}

bool failover_acquire(struct failover *own, record_adopt_fn adopt)
{
    struct standby standby = {.own = own, .adopt = adopt};
    bool good = standby_recall(&standby) && standby_fix_start(&standby) &&
                (adopt != NULL || record_check_gap(own));
    own->due_ms = 0;
    while (good && !standby.acquired) {
        good = failover_wait(own, false, NULL, 0, -1) &&
               (monotonic_ms() < own->due_ms || standby_inspect(&standby));
    }
    return good;
}
