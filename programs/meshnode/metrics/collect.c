/* SPDX-License-Identifier: Apache-2.0 */
/* Defines the metrics that are read at each scrape. docs/reference/metrics.md lists them. */
#include "metrics/collect.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "audit/audit.h"
#include "bucket/bucket.h"
#include "commands/space_relay.h"
#include "commands/space_storage.h"
#include "connect/service.h"
#include "health/expiries.h"
#include "health/liveness.h"
#include "health/readiness.h"
#include "metrics/hub.h"
#include "ml/rules.h"
#include "output_queue.h"
#include "secret/unlock.h"
#include "tier/status.h"

/* Maximum number of values of the metric label `peer`. The last, "other", stands for all further
 * peers. */
#define METRICS_PEERS_MAX 64u

enum { ID_LABEL_BYTES = 9 };

struct scrape {
    const struct daemon *daemon;
    struct latency *latency;
    struct exposition *page;
    uint64_t begin_ms;
    uint64_t errors;
    uint32_t self;   /* Ids as number_of_id() gives them. */
    uint32_t *alive; /* Owned. */
    size_t alive_count;
    struct hub_facts hub;
    struct {
        char label[ID_LABEL_BYTES];
        bool has_clock;
        int64_t clock_offset_ms;
    } peers[METRICS_PEERS_MAX];
};

/* The worst values among the peers of a space that share a label. */
struct peer_row {
    bool connected, has_lag, diverged, metered, has_unknown_age;
    uint64_t lag, behind;
    double lag_seconds;
};

static bool scrape_ok(struct scrape *scrape, meshsync_status status)
{
    scrape->errors += status != MESHSYNC_OK && status != MESHSYNC_E_END ? 1 : 0;
    return status == MESHSYNC_OK;
}

static void label_of_id(const uint8_t *id, char label[ID_LABEL_BYTES])
{
    (void)snprintf(label, ID_LABEL_BYTES, "%02x%02x%02x%02x", id[0], id[1], id[2], id[3]);
}

static uint32_t number_of_id(const uint8_t *id)
{
    return (uint32_t)id[0] << 24 | (uint32_t)id[1] << 16 | (uint32_t)id[2] << 8 | id[3];
}

static void label_one(struct exposition *page, const char *name, const char *value)
{
    exposition_label(page, (struct labels){.name = name, .value = value});
}

static uint64_t remaining(uint64_t total, uint64_t used)
{
    return total > used ? total - used : 0;
}

/* ---- The node ---- */

/* Prometheus wants seconds where the library has milliseconds. */
static void collect_statistic(struct exposition *page, const char *name, uint64_t value,
                              const char *help)
{
    char renamed[64];
    const char *suffix = strrchr(name, '_');
    if (suffix != NULL && strcmp(suffix, "_ms") == 0) {
        (void)snprintf(renamed, sizeof renamed, "%.*s_seconds", (int)(suffix - name), name);
        exposition_real(page, renamed, (double)value / 1e3, help);
    } else {
        exposition_count(page, name, value, help);
    }
}

static double outlook_number(uint64_t value)
{
    return value == MESHSYNC_OUTLOOK_UNKNOWN ? (double)NAN
           : value == MESHSYNC_OUTLOOK_NEVER ? (double)INFINITY
                                             : (double)value;
}

static void collect_outlook(struct scrape *scrape)
{
    static const char full_help[] = "forecast of the time until the store is full";
    struct exposition *page = scrape->page;
    meshsync_outlook outlook = {.size = sizeof outlook};
    if (!scrape_ok(scrape, meshsync_node_outlook(scrape->daemon->node, &outlook, NULL))) {
        return;
    }
    label_one(page, "window", "week");
    exposition_real(page, "store_full_seconds", outlook_number(outlook.full_ms) / 1e3, full_help);
    label_one(page, "window", "hour");
    exposition_real(page, "store_full_seconds", outlook_number(outlook.full_recent_ms) / 1e3,
                    full_help);
    for (int32_t i = 0; i < MESHSYNC_SERIES_COUNT; i++) {
        label_one(page, "series", meshsync_series_name(i));
        exposition_count(page, "unusual", outlook.trends[i].unusual_since_ms != 0,
                         "1 if the series left its weekly range in the last 6 hours");
    }
    label_one(page, NULL, NULL);
    exposition_count(page, "store_free_bytes", outlook.free_bytes,
                     "bytes that the store can add before its limit or the disk is reached");
    exposition_real(page, "backlog_changes", outlook_number(outlook.backlog_changes),
                    "changes to send and to receive");
    exposition_real(page, "caught_up_seconds", outlook_number(outlook.caught_up_ms) / 1e3,
                    "forecast of the time until the backlog is empty");
    exposition_count(page, "timed_syncs_total", outlook.timed_syncs, "timed sync rounds started");
    exposition_real(page, "timed_syncs_available", outlook_number(outlook.syncs_available),
                    "timed sync rounds saved up for bursts");
}

static void collect_statistics(struct scrape *scrape)
{
    struct exposition *page = scrape->page;
    meshsync_stats stats = {.size = sizeof stats};
    if (!scrape_ok(scrape, meshsync_node_stats(scrape->daemon->node, &stats))) {
        return;
    }
    label_one(page, NULL, NULL);
#define SUFFIX_TOTAL "_total"
#define SUFFIX_NOW ""
#define COLLECT(name, kind, help) collect_statistic(page, #name SUFFIX_##kind, stats.name, help);
    MESHSYNC_STATS_MAP(COLLECT)
    collect_outlook(scrape);
    meshsync_key_info key = {.size = sizeof key};
    if (scrape_ok(scrape, meshsync_node_key_info(scrape->daemon->node, &key, NULL))) {
        exposition_count(page, "key_protected", key.is_protected != 0,
                         "1 if a secret protects the device key");
        exposition_count(page, "store_encrypted", key.is_encrypted != 0,
                         "1 if the data is encrypted at rest");
    }
    const struct {
        const char *kind;
        uint64_t count;
    } errors[] = {{"damage", stats.damage},
                  {"rejected", stats.changes_rejected},
                  {"handshake", stats.handshakes_failed},
                  {"audit", audit_lost()}};
    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++) {
        label_one(page, "kind", errors[i].kind);
        exposition_count(page, "errors_total", errors[i].count,
                         "damage, rejected changes, failed handshakes and lost audit records");
    }
}

static void collect_process(struct scrape *scrape)
{
    struct exposition *page = scrape->page;
    uint8_t id[MESHSYNC_NODE_ID_BYTES] = {0};
    char label[ID_LABEL_BYTES];
    struct timespec cpu = {0};
    (void)scrape_ok(scrape, meshsync_node_id(scrape->daemon->node, id));
    (void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu);
    label_of_id(id, label);
    scrape->self = number_of_id(id);
    exposition_label(page, (struct labels){"id", label, "release", meshsync_version()});
    exposition_count(page, "node_info", 1, "the node's id and release");
    label_one(page, NULL, NULL);
    exposition_real(page, "uptime_seconds",
                    (double)(monotonic_ms() - scrape->daemon->started_ms) / 1e3,
                    "time since the node started");
    exposition_real(page, "cpu_seconds_total", (double)cpu.tv_sec + (double)cpu.tv_nsec / 1e9,
                    "processor time of the process");
}

static void scrape_note_alive(struct scrape *scrape, const uint8_t *id)
{
    uint32_t *grown = realloc(scrape->alive, (scrape->alive_count + 1) * sizeof *grown);
    if (grown == NULL) {
        scrape->errors++;
        return;
    }
    scrape->alive = grown;
    scrape->alive[scrape->alive_count++] = number_of_id(id);
}

static void collect_members(struct scrape *scrape)
{
    static const char *const states[] = {NULL, "alive", "suspect", "dead", "left"};
    uint64_t counts[MESHSYNC_MEMBER_LEFT + 1] = {0};
    meshsync_member_info member = {.size = sizeof member};
    for (uint32_t i = 0; scrape_ok(scrape, meshsync_member_at(scrape->daemon->node, i, &member));
         i++) {
        if (member.self == 0 && member.state > 0 && member.state <= MESHSYNC_MEMBER_LEFT) {
            counts[member.state] += 1;
        }
        if (member.state == MESHSYNC_MEMBER_ALIVE) {
            scrape_note_alive(scrape, member.id);
        }
    }
    for (size_t state = MESHSYNC_MEMBER_ALIVE; state <= MESHSYNC_MEMBER_LEFT; state++) {
        label_one(scrape->page, "state", states[state]);
        exposition_count(scrape->page, "members", counts[state], "other nodes of the mesh");
    }
}

/* ---- Peers ---- */

static size_t peer_slot(struct scrape *scrape, const uint8_t *id)
{
    char label[ID_LABEL_BYTES];
    size_t slot = 0;
    label_of_id(id, label);
    while (slot < METRICS_PEERS_MAX - 1 && scrape->peers[slot].label[0] != '\0' &&
           strcmp(scrape->peers[slot].label, label) != 0) {
        slot++;
    }
    (void)snprintf(scrape->peers[slot].label, ID_LABEL_BYTES, "%s",
                   slot < METRICS_PEERS_MAX - 1 ? label : "other");
    return slot;
}

static void peer_merge(struct scrape *scrape, struct peer_row *rows,
                       const meshsync_space_peer *peer)
{
    const size_t slot = peer_slot(scrape, peer->id);
    struct peer_row *row = &rows[slot];
    row->connected = true;
    row->diverged = row->diverged || peer->agreement == MESHSYNC_AGREEMENT_DIFFERENT;
    row->behind = peer->behind_changes > row->behind ? peer->behind_changes : row->behind;
    if (peer->lag_changes != UINT64_MAX && peer->lag_changes >= row->lag) {
        row->has_lag = true;
        row->lag = peer->lag_changes;
        row->metered = peer->metered != 0;
        row->has_unknown_age = peer->lag_changes > 0 && peer->lag_since_ms == 0;
        row->lag_seconds = peer->lag_since_ms != 0 ? latency_seconds_since(peer->lag_since_ms) : 0;
    }
    if (peer->has_clock != 0 &&
        llabs(peer->clock_offset_ms) >= llabs(scrape->peers[slot].clock_offset_ms)) {
        scrape->peers[slot].has_clock = true;
        scrape->peers[slot].clock_offset_ms = peer->clock_offset_ms;
    }
}

static void collect_peers(struct scrape *scrape, meshsync_space *space, const char *name)
{
    struct exposition *page = scrape->page;
    struct peer_row rows[METRICS_PEERS_MAX] = {{.connected = false}};
    meshsync_space_peer peer = {.size = sizeof peer};
    uint32_t count = 0;
    for (; scrape_ok(scrape, meshsync_space_peer_at(space, count, &peer, NULL)); count++) {
        peer_merge(scrape, rows, &peer);
    }
    label_one(page, "space", name);
    exposition_count(page, "space_peers", count, "connected peers that sync the space");
    for (size_t slot = 0; slot < METRICS_PEERS_MAX; slot++) {
        const struct peer_row *row = &rows[slot];
        exposition_label(page, (struct labels){"space", name, "peer", scrape->peers[slot].label});
        if (row->connected) {
            exposition_count(page, "peer_behind_changes", row->behind,
                             "changes that the peer has and this node lacks");
            exposition_count(page, "peer_diverged", row->diverged,
                             "1 if the peer has the same changes but different content");
        }
        if (row->has_lag) {
            exposition_count(page, "peer_lag_changes", row->lag, "changes that the peer lacks");
            exposition_count(page, "peer_metered", row->metered, "1 if either node is metered");
        }
        if (row->has_lag && !row->has_unknown_age) {
            exposition_real(page, "peer_lag_seconds", row->lag_seconds,
                            "age of the first change that the peer lacks");
        }
    }
}

/* ---- Spaces, files and folders ---- */

static void collect_files(struct scrape *scrape, meshsync_space *space, const char *name)
{
    struct exposition *page = scrape->page;
    meshsync_content_status files = {.size = sizeof files};
    if (!scrape_ok(scrape, meshsync_content_get_status(space, &files, NULL)) ||
        (files.bytes_max == 0 && files.count == 0 && files.missing_count == 0)) {
        return;
    }
    label_one(page, "space", name);
    exposition_count(page, "files_stored", files.count, "complete file contents");
    exposition_count(page, "files_stored_bytes", files.stored_bytes, "bytes in the content store");
    exposition_count(page, "files_limit_bytes", files.bytes_max, "size limit of the content store");
    exposition_count(page, "files_missing", files.missing_count, "wanted but incomplete contents");
    exposition_count(page, "files_missing_bytes", files.missing_bytes, "bytes left to fetch");
    exposition_count(page, "files_handover", files.handover_count,
                     "contents that are kept only until peers retain them");
    exposition_count(page, "files_received_bytes_total", files.received_bytes,
                     "bytes received for file transfers");
    exposition_count(page, "files_sent_bytes_total", files.sent_bytes,
                     "bytes sent for file transfers");
    const char *reason = NULL;
    switch (files.stall) {
    case MESHSYNC_STALL_NO_PEER: reason = "no_peer"; break;
    case MESHSYNC_STALL_NO_SOURCE: reason = "no_source"; break;
    case MESHSYNC_STALL_NO_SPACE: reason = "no_space"; break;
    case MESHSYNC_STALL_DAMAGED: reason = "damaged"; break;
    case MESHSYNC_STALL_COLD_TIER: reason = "cold_tier"; break;
    case MESHSYNC_STALL_PAUSED:
    case MESHSYNC_STALL_METERED: reason = "paused"; break;
    default: return;
    }
    exposition_label(page, (struct labels){"space", name, "reason", reason});
    exposition_count(page, "files_stalled", 1, "1 while missing contents cannot be fetched");
}

static void collect_cold_tier(struct scrape *scrape, meshsync_space *space, const char *name)
{
    struct exposition *page = scrape->page;
    meshsync_cold_status cold = {.size = sizeof cold};
    if (!scrape_ok(scrape, meshsync_cold_get_status(space, &cold, NULL)) ||
        !cold_is_in_use(&cold, scrape->daemon->dir)) {
        return;
    }
    label_one(page, "space", name);
    exposition_count(page, "cold_up",
                     cold.state == MESHSYNC_COLD_READY || cold.state == MESHSYNC_COLD_STARTING,
                     "1 unless the cold tier is failing or detached");
    exposition_count(page, "cold_files", cold.count, "contents in the cold tier");
    exposition_count(page, "cold_objects", cold.object_count, "objects in the cold tier");
    exposition_count(page, "cold_object_bytes", cold.object_bytes, "size of those objects");
    exposition_count(page, "cold_pending_files", cold.pending_count, "contents left to upload");
    exposition_count(page, "cold_pending_bytes", cold.pending_bytes, "bytes left to upload");
    exposition_count(page, "cold_damaged_files", cold.damaged_count,
                     "contents with a damaged or missing object");
    exposition_count(page, "cold_unreferenced_files", cold.unreferenced_count,
                     "contents in the cold tier without a known reference");
    exposition_count(page, "cold_erasure_pending", cold.erasure_pending != 0,
                     "1 while the cold tier may hold erased bytes");
    exposition_count(page, "cold_uploaded_bytes_total", cold.uploaded_bytes, "bytes uploaded");
    exposition_count(page, "cold_downloaded_bytes_total", cold.downloaded_bytes,
                     "bytes downloaded");
    exposition_count(page, "cold_failures_total", cold.failures, "operations that failed");
}

static void collect_bucket(struct exposition *page, struct msy_bucket *bucket)
{
    if (bucket != NULL) {
        const struct bucket_counters counters = msy_bucket_counters(bucket);
        exposition_count(page, "cold_requests_total", counters.requests, "requests to the bucket");
        exposition_count(page, "cold_retries_total", counters.retries, "repeated requests");
        exposition_count(page, "cold_throttled_total", counters.throttled,
                         "answers that asked the node to slow down");
    }
}

static void collect_folders(struct scrape *scrape, meshsync_space *space, const char *name)
{
    struct exposition *page = scrape->page;
    meshsync_folder_info folder = {.size = sizeof folder};
    for (uint32_t i = 0; scrape_ok(scrape, meshsync_folder_at(space, i, &folder, NULL)); i++) {
        exposition_label(page, (struct labels){"space", name, "folder", folder.collection});
        exposition_count(page, "folder_files", folder.files, "synced files and links");
        exposition_count(page, "folder_bytes", folder.bytes, "size of the synced files");
        exposition_count(page, "folder_pending_files", folder.pending_files,
                         "files that wait for their content");
        exposition_count(page, "folder_pending_bytes", folder.pending_bytes,
                         "size of the files that wait for their content");
        exposition_count(page, "folder_conflicts", folder.conflicts, "conflict copies");
        exposition_count(page, "folder_held_deletions", folder.held_deletions,
                         "deletions that wait for approval");
        exposition_count(page, "folder_problems", folder.problems - folder.open_files,
                         "paths that cannot be synced");
        exposition_count(page, "folder_failed",
                         folder.state == MESHSYNC_FOLDER_UNMOUNTED ||
                             folder.state == MESHSYNC_FOLDER_FAILED,
                         "1 if the directory is missing or an error stopped the folder");
    }
}

/* Nodes that reach each other, even through relays, see the same lowest id. Prometheus can thus
 * detect a partition from one series per node, without knowing which devices should be online. */
static void collect_partition(struct scrape *scrape, meshsync_space *space,
                              const meshsync_space_info *info)
{
    meshsync_access access = {.size = sizeof access};
    const uint64_t errors = scrape->errors;
    uint32_t lowest = scrape->self;
    char label[ID_LABEL_BYTES];
    while (scrape_ok(scrape, meshsync_access_next(space, &access, NULL))) {
        const uint32_t id = number_of_id(access.device);
        for (size_t i = 0; access.allowed != 0 && id < lowest && i < scrape->alive_count; i++) {
            lowest = scrape->alive[i] == id ? id : lowest;
        }
    }
    if (scrape->errors == errors) {
        label_of_id(info->id, label);
        exposition_label(scrape->page, (struct labels){"space", info->name, "space_id", label});
        exposition_count(scrape->page, "space_partition", lowest,
                         "the lowest id among the reachable members, as a number");
    }
}

static void collect_space_relay(struct scrape *scrape, meshsync_space *space, const char *name)
{
    struct exposition *page = scrape->page;
    meshsync_space_relay relay = {.size = sizeof relay};
    const meshsync_status status = meshsync_space_relay_get(space, &relay, NULL);
    if (status == MESHSYNC_E_NOT_FOUND || !scrape_ok(scrape, status)) {
        return;
    }
    label_one(page, "space", name);
    exposition_count(page, "space_relay_up", space_relay_works(&relay),
                     "1 unless the last exchange with the space's relay failed");
    exposition_count(page, "space_relay_unsent_changes", relay.unsent_changes,
                     "changes that the space's mailbox lacks");
    exposition_count(page, "space_relay_free_bytes",
                     remaining(relay.quota_bytes, relay.stored_bytes),
                     "unused quota of the space's mailbox");
    exposition_count(page, "space_relay_faults_total", relay.faults,
                     "times that the relay lost, altered or repeated envelopes");
}

static void collect_space_storage(struct scrape *scrape, meshsync_space *space, const char *name)
{
    struct exposition *page = scrape->page;
    meshsync_storage_info info = {.size = sizeof info};
    const meshsync_status status = meshsync_storage_get(space, &info, NULL);
    if (status == MESHSYNC_E_NOT_FOUND || !scrape_ok(scrape, status)) {
        return;
    }
    label_one(page, "space", name);
    exposition_count(page, "space_storage_up", info.status == MESHSYNC_OK,
                     "1 unless the last visit to the space's storage failed");
    exposition_count(page, "space_storage_unsent_changes", info.unsent_changes,
                     "changes that the space's storage lacks");
}

static void collect_space(struct scrape *scrape, meshsync_space *space)
{
    struct exposition *page = scrape->page;
    meshsync_space_info info = {.size = sizeof info};
    meshsync_refusal refusal = {.size = sizeof refusal};
    if (!scrape_ok(scrape, meshsync_space_get_info(space, &info, NULL)) || info.left != 0) {
        return;
    }
    const struct histogram latency = latency_of(scrape->latency, space);
    label_one(page, "space", info.name);
    exposition_count(page, "space_changes", info.changes, "changes that this node has");
    exposition_count(page, "space_entries", info.entries, "live values and control records");
    exposition_count(page, "space_quarantined_rows",
                     rules_quarantined(space, info.id, scrape->begin_ms),
                     "rows that break their rules");
    exposition_count(page, "space_devices", info.members, "admitted devices, including this one");
    exposition_count(page, "space_synced",
                     info.left != 0 ? info.joined != 0
                                    : meshsync_space_wait_synced(space, 0, NULL) == MESHSYNC_OK,
                     "1 once the first sync is complete");
    exposition_count(page, "space_install_bytes", info.install_bytes,
                     "downloaded bytes of a signed snapshot that is not yet installed");
    if (scrape_ok(scrape, meshsync_space_refusal(space, &refusal, NULL))) {
        exposition_count(page, "space_admitted", refusal.reason == MESHSYNC_REFUSAL_NONE,
                         "1 if this device is admitted to the space");
        meshsync_space_peer peer = {.size = sizeof peer};
        exposition_count(page, "space_awaits_members",
                         refusal.reason == MESHSYNC_REFUSAL_NONE &&
                             meshsync_space_peer_at(space, 0, &peer, NULL) == MESHSYNC_E_END &&
                             hub_awaits_members(&scrape->hub, scrape->daemon, space, &info),
                         "1 if no peer is connected and that is no fault, as on a hub");
    }
    exposition_histogram(page, "replication_latency_seconds", &latency,
                         "time from a write on another node to its arrival, sampled");
    collect_partition(scrape, space, &info);
    collect_peers(scrape, space, info.name);
    collect_space_relay(scrape, space, info.name);
    collect_space_storage(scrape, space, info.name);
    collect_files(scrape, space, info.name);
    collect_cold_tier(scrape, space, info.name);
    collect_folders(scrape, space, info.name);
}

static void collect_mailboxes(struct scrape *scrape)
{
    struct exposition *page = scrape->page;
    meshsync_mailbox_info at = {.size = sizeof at};
    while (scrape_ok(scrape, meshsync_mailbox_next(scrape->daemon->node, at.name, &at, NULL))) {
        label_one(page, "mailbox", at.name);
        exposition_count(page, "mailbox_stored_bytes", at.stored_bytes,
                         "bytes that count against the quota");
        exposition_count(page, "mailbox_quota_bytes", at.quota_bytes, "the quota");
        exposition_count(page, "mailbox_full", at.full != 0,
                         "1 if the quota refused an upload, and no space was freed since");
        exposition_count(page, "mailbox_envelopes", at.envelopes, "stored envelopes");
        exposition_count(page, "mailbox_blobs", at.blobs, "stored pieces of files");
        exposition_count(page, "mailbox_devices", at.devices, "devices on the allow list");
        exposition_count(page, "mailbox_join_requests", at.join_requests, "stored join requests");
        exposition_count(page, "mailbox_sessions", at.sessions, "open sessions");
    }
    label_one(page, NULL, NULL);
}

static void collect_connectors(struct exposition *page)
{
    for (struct connector_status at = {.pid = 0}; connectors_next(&at);) {
        exposition_label(page, (struct labels){"space", at.space, "name", at.label});
        exposition_count(page, "connector_failed",
                         at.state == CONNECTOR_FAILED || at.state == CONNECTOR_REJECTING,
                         "1 if the connector has failed or rejects every message");
        exposition_real(page, "connector_lag_seconds", (double)at.lag_ms / 1e3,
                        "time for which work has waited, or the connector could not run");
        exposition_count(page, "connector_dead_letters", at.dead_letters, "stored dead letters");
        exposition_count(page, "connector_processed_total", at.processed,
                         "operations committed or events delivered");
        exposition_count(page, "connector_restarts_total", at.restarts,
                         "failed attempts that were retried");
    }
    label_one(page, NULL, NULL);
}

static void collect_expiry(void *page, const struct expiry *expiry)
{
    exposition_label(page, (struct labels){"kind", expiry->kind, "name", expiry->name});
    exposition_count(page, "expiry_timestamp_seconds",
                     expiry->at_s > 0 ? (uint64_t)expiry->at_s : 0,
                     "Unix time at which a token, certificate or ticket expires");
    label_one(page, NULL, NULL);
}

void metrics_collect(struct daemon *daemon, struct latency *latency, struct exposition *page)
{
    struct scrape scrape = {
        .daemon = daemon, .latency = latency, .page = page, .begin_ms = monotonic_ms()};
    meshsync_space *space = NULL;
    collect_process(&scrape);
    char reason[READINESS_REASON_BYTES];
    const bool is_stuck = liveness_is_stuck();
    exposition_count(page, "ready", readiness_check(daemon, reason), "1 if /readyz passes");
    exposition_count(page, "stuck", is_stuck, "1 if a thread is stuck");
    exposition_count(page, "log_dropped_lines_total", output_queue_dropped(),
                     "lines that a blocked or failing standard output or error lost");
    if (is_stuck) {
        return; /* The other metrics may need a lock that the thread holds. */
    }
    (void)scrape_ok(&scrape, expiries_list(daemon->node, daemon,
                                           (struct expiry_visitor){collect_expiry, page},
                                           &(meshsync_error){0}));
    collect_statistics(&scrape);
    collect_members(&scrape);
    collect_connectors(page);
    collect_mailboxes(&scrape);
    collect_bucket(page, daemon->run->bucket);
    for (uint32_t i = 0; scrape_ok(&scrape, meshsync_space_at(daemon->node, i, &space)); i++) {
        collect_space(&scrape, space);
    }
    for (size_t slot = 0; slot < METRICS_PEERS_MAX; slot++) {
        if (scrape.peers[slot].has_clock) {
            label_one(page, "peer", scrape.peers[slot].label);
            exposition_real(page, "peer_clock_offset_seconds",
                            (double)scrape.peers[slot].clock_offset_ms / 1e3,
                            "the peer's clock minus this node's");
        }
    }
    label_one(page, NULL, NULL);
    exposition_count(page, "scrape_errors", scrape.errors, "reads that failed during this scrape");
    free(scrape.alive);
    free(scrape.hub.configured);
}
