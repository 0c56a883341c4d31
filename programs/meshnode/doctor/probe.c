/* SPDX-License-Identifier: Apache-2.0 */
/* Samples the state of a space, its devices and its sessions. */
#include "doctor/probe.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "fs/kernel.h"
#include "share/sharing.h"

void subject_init(struct subject *subject, meshsync_node *node, const char *dir, bool running)
{
    *subject = (struct subject){.node = node, .running = running};
    (void)meshsync_node_id(node, subject->id); /* Fails only without a node. */
    if (msy_fs_realpath(dir, subject->dir) == NULL) {
        (void)snprintf(subject->dir, sizeof subject->dir, "%s", dir);
    }
}

static bool subject_has_client(void *user)
{
    return io_alive(user);
}

void subject_of_command(struct subject *subject, struct cli_context *ctx)
{
    subject_init(subject, ctx->node, ctx->dir, ctx->running);
    subject->wanted = subject_has_client;
    subject->user = &ctx->io;
    subject->command = ctx;
}

uint64_t probe_age_ms(uint64_t unix_ms)
{
    struct timespec now = {.tv_sec = 0};
    (void)clock_gettime(CLOCK_REALTIME, &now);
    const uint64_t now_ms = (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
    return now_ms > unix_ms ? now_ms - unix_ms : 0;
}

bool probe_ok(struct probe *probe, meshsync_status status)
{
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        report_add(probe->report, &probe->origin, FINDING_STORE_DAMAGED, NULL,
                   "the store is damaged");
        report_evidence(probe->report, "a read failed: %s",
                        probe->error.status == status ? probe->error.message
                                                      : meshsync_strerror(status));
    } else if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        report_fail(probe->report, status, &probe->error);
    }
    return status == MESHSYNC_OK;
}

struct device *probe_device(const struct probe *probe, const uint8_t *id)
{
    for (size_t i = 0; i < probe->devices_count; i++) {
        if (memcmp(probe->devices[i].id, id, MESHSYNC_NODE_ID_BYTES) == 0) {
            return &probe->devices[i];
        }
    }
    return NULL;
}

const char *probe_label(const struct probe *probe, const uint8_t *id, char out[PROBE_LABEL_BYTES])
{
    const struct device *device = probe_device(probe, id);
    const bool named = device != NULL && device->name[0] != '\0';
    (void)snprintf(out, PROBE_LABEL_BYTES, "%02x%02x%02x%02x%s%s%s", id[0], id[1], id[2], id[3],
                   named ? " (" : "", named ? device->name : "", named ? ")" : "");
    return out;
}

/* Returns NULL at the limit, or if out of memory. */
static struct device *probe_add_device(struct probe *probe, const uint8_t *id)
{
    const size_t count = probe->devices_count;
    if (count == PROBE_DEVICES_MAX) {
        return NULL;
    }
    if ((count & (count - 1)) == 0) {
        struct device *grown = realloc(probe->devices, (2 * count + 1) * sizeof *grown);
        if (grown == NULL) {
            report_fail(probe->report, MESHSYNC_E_NO_MEMORY, NULL);
            return NULL;
        }
        probe->devices = grown;
    }
    struct device *device = &probe->devices[probe->devices_count++];
    *device = (struct device){.writes = true, .absent_lag = UINT64_MAX};
    memcpy(device->id, id, sizeof device->id);
    return device;
}

static void probe_peers(struct probe *probe)
{
    meshsync_peer_info peer = {.size = sizeof peer};
    for (uint32_t i = 0; probe_ok(probe, meshsync_peer_at(probe->subject->node, i, &peer)); i++) {
        meshsync_peer_info *grown = realloc(probe->peers, (i + 1) * sizeof *grown);
        if (grown == NULL) {
            report_fail(probe->report, MESHSYNC_E_NO_MEMORY, NULL);
            return;
        }
        probe->peers = grown;
        probe->peers[probe->peers_count++] = peer;
    }
}

/* Adds every peer, because a node that is catching up may not know all members yet. */
static void probe_sessions(struct probe *probe)
{
    meshsync_space_peer link = {.size = sizeof link};
    for (uint32_t i = 0;
         probe_ok(probe, meshsync_space_peer_at(probe->space, i, &link, &probe->error)); i++) {
        struct device *device =
            probe_device(probe, link.id) == NULL ? probe_add_device(probe, link.id) : NULL;
        if (device != NULL) {
            device->connected = true;
            device->state = MESHSYNC_MEMBER_ALIVE;
            device->link = link;
            device->behind_first = link.behind_changes;
            device->lags = link.lag_changes > 0;
            device->leads = link.behind_changes > 0;
            probe->connected_count++;
        }
    }
}

static void probe_files_of_peers(struct probe *probe)
{
    meshsync_content_peer peer = {.size = sizeof peer};
    for (uint32_t i = 0;
         probe_ok(probe, meshsync_content_peer_at(probe->space, i, &peer, &probe->error)); i++) {
        struct device *device = probe_device(probe, peer.device);
        if (device != NULL && device->connected) {
            device->files = peer;
        }
    }
}

static void probe_rights(struct probe *probe)
{
    meshsync_access access = {.size = sizeof access};
    while (probe_ok(probe, meshsync_access_next(probe->space, &access, &probe->error))) {
        probe->recoverable = probe->recoverable || access.reason == MESHSYNC_ACCESS_RECOVERY;
        if (access.allowed == 0 || access.reason == MESHSYNC_ACCESS_RECOVERY ||
            access.reason == MESHSYNC_ACCESS_READ_KEY) {
            continue;
        }
        struct device *device = memcmp(access.device, probe->self.id, sizeof access.device) == 0
                                    ? &probe->self
                                    : probe_device(probe, access.device);
        device = device != NULL ? device : probe_add_device(probe, access.device);
        if (device != NULL) {
            memcpy(device->name, access.name, sizeof device->name);
            device->writes = (access.rights & MESHSYNC_ACTION_WRITE) != 0;
            device->invites = (access.rights & MESHSYNC_ACTION_INVITE) != 0;
            device->signs = (access.rights & MESHSYNC_ACTION_SIGN) != 0;
            device->administers = access.level != 0 && probe->info.space_version >= 2;
        }
    }
    if (probe->devices_count == PROBE_DEVICES_MAX) {
        report_note(probe->report, "space '%s': only %d devices were checked", probe->info.name,
                    PROBE_DEVICES_MAX);
    }
}

static int probe_compare_devices(const void *a, const void *b)
{
    return memcmp(((const struct device *)a)->id, ((const struct device *)b)->id,
                  MESHSYNC_NODE_ID_BYTES);
}

static void probe_liveness(struct probe *probe)
{
    meshsync_member_info member = {.size = sizeof member};
    for (uint32_t i = 0; probe_ok(probe, meshsync_member_at(probe->subject->node, i, &member));
         i++) {
        struct device *device = probe_device(probe, member.id);
        probe->listens = probe->listens || (member.self != 0 && member.addresses[0] != '\0');
        if (device != NULL) {
            device->state = member.state;
            device->unshared =
                member.in_session != 0 && (probe->observed ? device->unshared : !device->connected);
            device->since_ms = member.since_ms;
            memcpy(device->reason, member.reason, sizeof device->reason);
        }
    }
}

bool probe_is_configured(struct probe *probe, const meshsync_peer_info *peer)
{
    int32_t configured = 0;
    return peer->outbound != 0 &&
           probe_ok(probe, meshsync_peer_is_configured(probe->subject->node, peer->address,
                                                       &configured, &probe->error)) &&
           configured != 0;
}

bool probe_is_share(const struct probe *probe)
{
    meshsync_collection_info info = {.size = sizeof info};
    return meshsync_collection_find(probe->space, SHARING_MANIFEST, &info, NULL) == MESHSYNC_OK;
}

static meshsync_status probe_contact(const meshsync_contact *contact, void *user)
{
    struct device *device = probe_device(user, contact->device);
    if (device != NULL) {
        device->departed = contact->departed != 0 && !device->connected;
        device->absent_lag = contact->lag_changes;
        device->met = contact->session_ms != 0 || device->state != 0;
        device->contact_ms =
            contact->session_ms > contact->changed_ms ? contact->session_ms : contact->changed_ms;
    }
    return MESHSYNC_OK;
}

static void probe_absence(struct probe *probe)
{
    const bool share = probe_is_share(probe);
    (void)probe_ok(probe, meshsync_contact_list(probe->space, probe_contact, probe, &probe->error));
    for (size_t i = 0; i < probe->peers_count; i++) {
        struct device *device = probe_device(probe, probe->peers[i].id);
        if (device != NULL && !device->configured) {
            device->configured = probe_is_configured(probe, &probe->peers[i]);
        }
    }
    for (size_t i = 0; i < probe->devices_count; i++) {
        struct device *device = &probe->devices[i];
        const bool absent = !device->connected && device->state != MESHSYNC_MEMBER_ALIVE;
        const bool clone = share && memcmp(device->id, probe->info.founder, sizeof device->id) != 0;
        const bool silent = device->contact_ms != 0 &&
                            probe_age_ms(device->contact_ms) > PROBE_SILENT_MS &&
                            probe_age_ms(device->since_ms) > PROBE_SILENT_MS;
        device->away = device->departed ||
                       (absent && !device->configured && (!device->writes || clone || silent));
    }
}

static bool probe_is_stalled(struct probe *probe, meshsync_content_status *contents)
{
    contents->size = sizeof *contents;
    return probe_ok(probe, meshsync_content_get_status(probe->space, contents, &probe->error)) &&
           contents->missing_count > 0 && contents->stall != MESHSYNC_STALL_NONE &&
           contents->stall != MESHSYNC_STALL_INDEXING;
}

void probe_init(struct probe *probe, const struct subject *subject, meshsync_space *space,
                struct report *report)
{
    const char *name = meshsync_space_name(space);
    name = name != NULL ? name : ""; /* The space was erased just now. */
    *probe = (struct probe){
        .subject = subject,
        .report = report,
        .origin = {.node = subject->id, .dir = subject->dir, .space = name, .its_space = name},
        .space = space,
        .self.absent_lag = UINT64_MAX,
        .stats.size = sizeof probe->stats,
        .info.size = sizeof probe->info,
        .refusal.size = sizeof probe->refusal};
    memcpy(probe->self.id, subject->id, sizeof subject->id);
    (void)probe_ok(probe, meshsync_node_stats(subject->node, &probe->stats));
    (void)probe_ok(probe, meshsync_space_get_info(space, &probe->info, &probe->error));
    (void)probe_ok(probe, meshsync_space_refusal(space, &probe->refusal, &probe->error));
    if (subject->running) {
        probe_peers(probe);
        probe_sessions(probe);
    }
    /* Naming a version with more heads would commit a change. */
    if (probe->info.heads > 10 ||
        meshsync_space_version(space, &probe->version, NULL) != MESHSYNC_OK) {
        probe->version.len = 0;
    }
    probe_rights(probe);
    if (probe->devices_count > 0) {
        qsort(probe->devices, probe->devices_count, sizeof *probe->devices, probe_compare_devices);
    }
    if (subject->running && probe->info.left == 0) {
        probe_liveness(probe);
        probe->self.state = MESHSYNC_MEMBER_ALIVE;
        probe->pending = probe->stats.changes_pending > 0 && probe->stats.changes_held == 0;
        probe->stalled = probe_is_stalled(probe, &probe->contents);
        probe_files_of_peers(probe);
    }
    probe_absence(probe);
}

void probe_fini(struct probe *probe)
{
    free(probe->devices);
    free(probe->peers);
}

/* True if the peer now has all changes of the first sample, which was taken `waited_ms` ago. */
static bool probe_has_caught_up(const struct probe *probe, const meshsync_space_peer *link,
                                uint64_t waited_ms)
{
    return link->lag_changes == 0 ||
           (probe->version.len > 0 ? meshsync_wait_changes(probe->space, &probe->version, 1,
                                                           link->id, 0, NULL) == MESHSYNC_OK
                                   : probe_age_ms(link->lag_since_ms) < waited_ms);
}

static uint64_t probe_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static void probe_sample(struct probe *probe, uint64_t waited_ms)
{
    meshsync_stats stats = probe->stats;
    meshsync_digest digest = {.size = sizeof digest, .changes = probe->info.changes};
    meshsync_space_peer link = {.size = sizeof link};
    meshsync_content_status contents;
    (void)probe_ok(probe, meshsync_node_stats(probe->subject->node, &stats));
    (void)probe_ok(probe, meshsync_space_digest(probe->space, &digest, &probe->error));
    /* The first count includes other spaces, and the second includes local writes. */
    const uint64_t arrived =
        probe_min(stats.changes_in - probe->stats.changes_in, digest.changes - probe->info.changes);
    probe->pending = probe->pending && stats.changes_pending >= probe->stats.changes_pending;
    probe->stalled = probe->stalled && probe_is_stalled(probe, &contents) &&
                     contents.missing_bytes >= probe->contents.missing_bytes;
    for (uint32_t i = 0;
         probe_ok(probe, meshsync_space_peer_at(probe->space, i, &link, &probe->error)); i++) {
        struct device *device = probe_device(probe, link.id);
        if (device != NULL) {
            device->sampled = true;
        }
        if (device != NULL && device->connected) {
            device->lags = device->lags && !probe_has_caught_up(probe, &link, waited_ms);
            device->leads =
                device->leads && link.behind_changes > 0 && arrived < device->behind_first;
            link.lag_changes = device->lags ? link.lag_changes : 0;
            link.behind_changes = device->leads ? link.behind_changes : 0;
            device->link = link;
        }
    }
    /* In a large mesh, sessions begin and end all the time. */
    probe_liveness(probe);
    for (size_t i = 0; i < probe->devices_count; i++) {
        struct device *device = &probe->devices[i];
        device->lags = device->lags && device->sampled;
        device->leads = device->leads && device->sampled;
        device->unshared = device->unshared && !device->sampled;
        device->sampled = false;
    }
}

/* True if there is a backlog that may clear by itself. */
static bool probe_is_unsettled(const struct probe *probe)
{
    bool unsettled = probe->pending || (probe->stalled && probe->connected_count > 0);
    for (size_t i = 0; i < probe->devices_count && !unsettled; i++) {
        const struct device *device = &probe->devices[i];
        unsettled = device->link.metered == 0 && (device->unshared || device->leads ||
                                                  (device->lags && probe->stats.paused == 0));
    }
    return unsettled && probe->report->error.status == MESHSYNC_OK;
}

void probes_settle(struct probe *probes, size_t count)
{
    const uint64_t begin_ms = monotonic_ms();
    for (bool again = true; again;) {
        const uint64_t waited_ms = monotonic_ms() - begin_ms;
        again = false;
        for (size_t i = 0; i < count; i++) {
            struct probe *probe = &probes[i];
            probe->observed = true;
            if (!probe->subject->wanted(probe->subject->user)) {
                report_fail(probe->report, MESHSYNC_E_CANCELLED, NULL);
            }
            if (probe_is_unsettled(probe)) {
                probe_sample(probe, waited_ms);
                again = again || (probe_is_unsettled(probe) && waited_ms < PROBE_SETTLE_MS);
            }
        }
        (void)poll(NULL, 0, again ? PROBE_STEP_MS : 0);
    }
}
