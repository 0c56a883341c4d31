/* SPDX-License-Identifier: Apache-2.0 */
/* Checks which members cannot be reached, and why. An address that fails is no finding while its
 * node is reached in another way, such as through a relay. */
#include <inttypes.h>
#include <string.h>

#include "commands/space_relay.h"
#include "commands/space_storage.h"
#include "doctor/checks.h"

enum { RELAY_FAULT_MS = 24 * 3600 * 1000 /* How long a repaired fault is reported. */ };

struct connections {
    struct probe *probe;
    size_t addresses; /* Number of addresses that may lead to a member. */
    size_t missing;   /* Number of members that are neither alive nor known to have stopped. */
    bool refused;     /* A peer answers, but one side refuses the other. */
    size_t members;   /* Number of other members that have not departed. */
    bool hub;         /* Members come to this node, and it was given none of their addresses. */
};

static const char *connection_address(const struct probe *probe, const meshsync_peer_info *peer)
{
    return probe->subject->hides_addresses ? "an undisclosed address" : peer->address;
}

static void connection_refusal(struct probe *probe, const meshsync_peer_info *peer,
                               const meshsync_refusal *refusal)
{
    struct report *report = probe->report;
    char label[PROBE_LABEL_BYTES];
    const bool here = refusal->direction == MESHSYNC_REFUSED_HERE;
    (void)probe_label(probe, peer->id, label);
    if (probe->refusal.reason != MESHSYNC_REFUSAL_NONE ||
        (here && refusal->reason == MESHSYNC_REFUSAL_REMOVED)) {
        return; /* The first is already reported, and the second is intended. */
    } else if (here) {
        report_add(report, &probe->origin, FINDING_PEER_NOT_ADMITTED, peer->id,
                   "%s is connected, but is not admitted to the space", label);
    } else {
        report_add(report, &probe->origin, FINDING_NOT_ADMITTED, peer->id, "%s refuses this device",
                   label);
    }
    report_evidence(report, "%s: %s", meshsync_refusal_name(refusal->reason), refusal->message);
}

static void connection_session(struct connections *all, const meshsync_peer_info *peer)
{
    struct probe *probe = all->probe;
    const struct device *device = probe_device(probe, peer->id);
    meshsync_refusal refusal = {.size = sizeof refusal};
    char label[PROBE_LABEL_BYTES];
    for (uint32_t i = 0;
         i < peer->refusals &&
         probe_ok(probe, meshsync_peer_refusal_at(probe->subject->node, peer->id, i, &refusal));
         i++) {
        if (strcmp(refusal.space, probe->info.name) == 0) {
            all->refused = all->refused || refusal.reason != MESHSYNC_REFUSAL_REMOVED;
            connection_refusal(probe, peer, &refusal);
        }
    }
    all->addresses += device != NULL ? 1 : 0;
    if (peer->state == MESHSYNC_PEER_LIVE && peer->refusals == 0 &&
        (device != NULL
             ? device->unshared && probe->observed && (!device->departed || peer->spaces > 0)
             : peer->spaces == 0 && peer->outbound != 0 && probe->connected_count == 0)) {
        all->addresses++;
        report_add(probe->report, &probe->origin, FINDING_WRONG_PEER, peer->id,
                   "%s is connected, but does not have the space",
                   probe_label(probe, peer->id, label));
        report_evidence(probe->report,
                        "the node at %s has left it or never joined it; a space that it created "
                        "with the same name is a different space",
                        connection_address(probe, peer));
    }
}

static void connection_address_failed(struct probe *probe, const meshsync_peer_info *peer)
{
    struct report *report = probe->report;
    const uint8_t *id = peer->has_id != 0 ? peer->id : NULL;
    const char *address = connection_address(probe, peer);
    const meshsync_status status = peer->last_error;
    char label[PROBE_LABEL_BYTES];
    if (status == MESHSYNC_E_PROTOCOL || status == MESHSYNC_E_AUTH ||
        status == MESHSYNC_E_UNSUPPORTED || peer->last_error_reason == MESHSYNC_REASON_HANDSHAKE) {
        report_add(report, &probe->origin, FINDING_HANDSHAKE_FAILED, id,
                   "%s accepts connections, but no session can be established", address);
    } else {
        report_add(report, &probe->origin, FINDING_DIAL_FAILED, id, "cannot connect to %s",
                   address);
    }
    const bool detailed = peer->last_error_text[0] != '\0' && !probe->subject->hides_addresses;
    report_evidence(report, "last error: %s",
                    detailed ? peer->last_error_text : meshsync_strerror(status));
    if (id != NULL) {
        report_evidence(report, "the address belongs to %s", probe_label(probe, id, label));
    }
}

static void connection_address_check(struct connections *all, const meshsync_peer_info *peer)
{
    struct probe *probe = all->probe;
    const struct device *device = peer->has_id != 0 ? probe_device(probe, peer->id) : NULL;
    if (peer->has_id != 0 && device == NULL && probe->refusal.reason == MESHSYNC_REFUSAL_NONE) {
        return; /* A node of another space, or a revoked device. */
    }
    if (device != NULL && (device->departed || all->hub)) {
        return;
    }
    all->addresses++;
    const bool alone = probe->connected_count == 0;
    const bool needed = device != NULL ? !device->away && device->state != MESHSYNC_MEMBER_LEFT &&
                                             (alone || device->state != MESHSYNC_MEMBER_ALIVE)
                                       : all->missing > 0 || probe->stats.sessions == 0 ||
                                             probe->refusal.reason == MESHSYNC_REFUSAL_NOT_SYNCED;
    if (needed && peer->last_error != MESHSYNC_OK &&
        peer->last_error_reason != MESHSYNC_REASON_PEER_TOO_OLD) {
        connection_address_failed(probe, peer);
    }
}

static void connection_member(struct probe *probe, const struct device *device)
{
    struct report *report = probe->report;
    const uint64_t age_s = probe_age_ms(device->since_ms) / 1000;
    const bool dead = device->state == MESHSYNC_MEMBER_DEAD;
    char label[PROBE_LABEL_BYTES];
    (void)probe_label(probe, device->id, label);
    if (device->state == 0) {
        report_note(report,
                    "space '%s': the member %s was not checked, because this node has not heard of "
                    "it since starting, or for days",
                    probe->info.name, label);
    } else if (device->state == MESHSYNC_MEMBER_LEFT && !device->connected) {
        report_add(report, &probe->origin, FINDING_NODE_STOPPED, device->id, "%s was stopped",
                   label);
        report_evidence(report, "it announced its shutdown at least %" PRIu64 " s ago", age_s);
        if (!device->configured) {
            report_evidence(report, "if it will not return, revoke it; a job that leaves the space "
                                    "before it ends is not reported");
        }
    } else if (dead || (device->state == MESHSYNC_MEMBER_SUSPECT && !device->connected)) {
        report_add(report, &probe->origin, FINDING_NODE_UNREACHABLE, device->id,
                   "%s is down, or cut off from this node by a partition", label);
        report_evidence(report, "it has been %s for at least %" PRIu64 " s%s%s",
                        dead ? "dead" : "suspect", age_s, device->reason[0] != '\0' ? ": " : "",
                        device->reason);
    }
}

static void connection_isolated(const struct connections *all)
{
    struct probe *probe = all->probe;
    const bool joining = probe->refusal.reason != MESHSYNC_REFUSAL_NONE;
    if (all->hub) {
        if (all->members > 0) {
            report_note(probe->report,
                        "space '%s': no member is connected, so new writes stay on this node until "
                        "one connects",
                        probe->info.name);
        }
        return;
    }
    if (all->addresses == 0 && (joining || all->members > 0)) {
        report_add(probe->report, &probe->origin, FINDING_NO_PEER_ADDRESS, NULL,
                   "this node knows no address of another member");
        report_evidence(probe->report,
                        "no member is connected to it either; give it an address with "
                        "'meshnode peer add', --peer or --lan");
    }
    if (!joining && all->members > 0) {
        report_add(probe->report, &probe->origin, FINDING_ISOLATED, NULL,
                   "this node is cut off from all other members");
        report_evidence(probe->report,
                        "it syncs with 0 of %zu other member%s, so its writes stay on this node",
                        all->members, plural_s(all->members));
    }
}

/* Returns true if the space has a relay. Its members are then not expected to be online. */
static bool connection_relay(struct probe *probe)
{
    struct report *report = probe->report;
    meshsync_space_relay relay = {.size = sizeof relay};
    const meshsync_status status = meshsync_space_relay_get(probe->space, &relay, &probe->error);
    if (status == MESHSYNC_E_NOT_FOUND || !probe_ok(probe, status)) {
        return false;
    }
    if (!space_relay_works(&relay)) {
        report_add(report, &probe->origin, FINDING_RELAY_FAILED, NULL,
                   "this node cannot sync through the space's relay");
        report_evidence(report, "%s", relay.problem);
    }
    if (relay.faults > 0 && probe_age_ms(relay.fault_ms) < RELAY_FAULT_MS) {
        report_add(report, &probe->origin, FINDING_RELAY_FAULTY, NULL, "%s", relay.fault);
        report_evidence(report, "that was %" PRIu64 " s ago; faults so far: %" PRIu64,
                        probe_age_ms(relay.fault_ms) / 1000, relay.faults);
    }
    return true;
}

static bool connection_is_sharer(const struct probe *probe)
{
    return memcmp(probe->info.founder, probe->self.id, sizeof probe->self.id) == 0 &&
           probe_is_share(probe);
}

static bool connection_is_hub(struct probe *probe)
{
    bool met = false;
    for (size_t i = 0; i < probe->devices_count; i++) {
        if (probe->devices[i].configured) {
            return false;
        }
        met = met || probe->devices[i].met;
    }
    for (size_t i = 0; i < probe->peers_count; i++) {
        if (probe->peers[i].has_id == 0 && probe_is_configured(probe, &probe->peers[i])) {
            return false;
        }
    }
    return met && probe->listens && probe->refusal.reason == MESHSYNC_REFUSAL_NONE;
}

static void connection_buffers(struct probe *probe)
{
    const uint64_t send_bytes = probe->stats.tcp_send_limit_bytes;
    const uint64_t bytes = send_bytes != 0 ? send_bytes : probe->stats.tcp_receive_limit_bytes;
    if (bytes == 0) {
        return;
    }
    report_add(probe->report, &probe->origin, FINDING_TCP_BUFFERS, NULL,
               "the kernel's TCP buffers have limited a transfer in the last 10 minutes");
    report_evidence(probe->report,
                    "the %s buffer was at its maximum of %" PRIu64
                    " bytes, and the link showed no congestion",
                    send_bytes != 0 ? "send" : "receive", bytes);
    report_evidence(probe->report,
                    "raise the third value of net.ipv4.tcp_wmem on the sender and of "
                    "net.ipv4.tcp_rmem on the receiver, to at least %" PRIu64,
                    4 * bytes);
}

void check_connections(struct probe *probe)
{
    struct connections all = {.probe = probe, .hub = connection_is_hub(probe)};
    char label[PROBE_LABEL_BYTES];
    connection_buffers(probe);
    const bool direct = !connection_relay(probe) && !space_storage_exists(probe->space);
    const bool expects_members = direct && !connection_is_sharer(probe);
    for (size_t i = 0; i < probe->devices_count && expects_members; i++) {
        const int32_t state = probe->devices[i].state;
        all.members += probe->devices[i].departed ? 0 : 1;
        if (probe->devices[i].away) {
            continue;
        }
        all.missing += state != MESHSYNC_MEMBER_ALIVE && state != MESHSYNC_MEMBER_LEFT ? 1 : 0;
        connection_member(probe, &probe->devices[i]);
    }
    for (size_t i = 0; i < probe->peers_count; i++) {
        const meshsync_peer_info *peer = &probe->peers[i];
        if (peer->state >= MESHSYNC_PEER_SYNCING) {
            connection_session(&all, peer);
        } else if (peer->outbound != 0 && direct) {
            connection_address_check(&all, peer);
        }
    }
    if (probe->info.outdated_peers > 0) {
        all.refused = true;
        report_add(probe->report, &probe->origin, FINDING_PEER_TOO_OLD, probe->info.outdated_peer,
                   "the release of %s is too old",
                   probe_label(probe, probe->info.outdated_peer, label));
        report_evidence(probe->report,
                        "%" PRIu64 " peer%s refused for a release older than 0.5: upgrade meshsync "
                        "there, and no write is lost",
                        probe->info.outdated_peers, plural_s(probe->info.outdated_peers));
    }
    if (probe->connected_count == 0 && !all.refused && expects_members) {
        connection_isolated(&all);
    }
}
