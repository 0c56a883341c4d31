/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a space's storage, admission, clocks, replication and files. */
#include "doctor/checks.h"

#include <inttypes.h>
#include <meshsync/rules.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#include "commands/compact_blocker.h"
#include "commands/rotation.h"
#include "files/folder.h"

enum {
    CHECK_FREE_BYTES_MIN = 8 << 20, /* With less, a commit of the largest value may fail. */
    CHECK_FREE_SHARE = 8,     /* A small disk or store needs only this fraction of its size. */
    CHECK_RESERVE_SHARE = 20, /* The store keeps this fraction of its limit for deletes. */
    CHECK_NAMED_MAX = 3,      /* More notes about absent members would bury the findings. */
    CHECK_CLOCK_OFFSET_MS_MAX = 30000 /* As in the alert ClockSkew. */
};

static bool check_is_full(uint64_t free_bytes, uint64_t total_bytes)
{
    return free_bytes < CHECK_FREE_BYTES_MIN && free_bytes < total_bytes / CHECK_FREE_SHARE;
}

static void check_store(struct probe *probe)
{
    struct report *report = probe->report;
    const meshsync_stats *stats = &probe->stats;
    const uint64_t usable = stats->store_bytes_max - stats->store_bytes_max / CHECK_RESERVE_SHARE;
    const uint64_t left = usable > stats->store_used_bytes ? usable - stats->store_used_bytes : 0;
    struct statvfs disk;
    char text[2][32];
    if (statvfs(probe->subject->dir, &disk) == 0 &&
        check_is_full(disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize)) {
        report_add(report, &probe->origin, FINDING_DISK_FULL, NULL,
                   "the disk is too full to store more changes");
        report_evidence(report, "%s of %s are free",
                        show_bytes(disk.f_bavail * disk.f_frsize, text[0]),
                        show_bytes(disk.f_blocks * disk.f_frsize, text[1]));
    }
    /* Only the owner knows the limit. */
    if (probe->subject->running && check_is_full(left, stats->store_bytes_max)) {
        report_add(report, &probe->origin, FINDING_STORE_FULL, NULL,
                   "the store is at its size limit");
        report_evidence(report, "it uses %s, and refuses new data at %s",
                        show_bytes(stats->store_used_bytes, text[0]), show_bytes(usable, text[1]));
    }
    if (probe->info.install_state == MESHSYNC_INSTALL_NO_ROOM) {
        report_add(report, &probe->origin, FINDING_DISK_FULL, NULL,
                   "a snapshot that is needed to catch up does not fit");
        report_evidence(report, "the disk or the store's size limit lacks %s",
                        show_bytes(probe->info.install_missing_bytes, text[0]));
    }
    if (stats->changes_damaged > 0) {
        report_add(report, &probe->origin, FINDING_STORE_DAMAGED, NULL, "the store is damaged");
        report_evidence(
            report,
            "damaged changes that wait for a good copy from a peer, in all spaces: %" PRIu64,
            stats->changes_damaged);
    }
}

/* Names the member that this node is most likely to reach. */
static void check_report_void(struct probe *probe)
{
    const struct device *best = &probe->self;
    for (size_t i = 0; i < probe->devices_count; i++) {
        const struct device *other = &probe->devices[i];
        const int gain = 2 * (other->configured - best->configured) + other->met - best->met;
        if (best == &probe->self || gain > 0 ||
            (gain == 0 && other->contact_ms > best->contact_ms)) {
            best = other;
        }
    }
    report_add(probe->report, &probe->origin, FINDING_SNAPSHOT_VOID, best->id,
               "this node has stopped syncing, because it holds a void snapshot");
    report_evidence(probe->report, "its signer was revoked as stolen, so the data may be wrong");
}

/* Returns false if the device is no longer a member, which makes further checks pointless. */
static bool check_admission(struct probe *probe)
{
    enum finding_kind kind = FINDING_NOT_ADMITTED;
    const char *summary = "this device is not admitted to the space";
    switch (probe->refusal.reason) {
    case MESHSYNC_REFUSAL_NONE: return true;
    case MESHSYNC_REFUSAL_NOT_SYNCED:
        kind = FINDING_NEVER_SYNCED;
        summary = "the space was joined, but has never synced";
        break;
    case MESHSYNC_REFUSAL_REMOVED:
        kind = FINDING_DEVICE_REMOVED;
        summary = "this device was removed from the space";
        break;
    case MESHSYNC_REFUSAL_LEFT:
        if (blocker_is_void(probe->space)) {
            check_report_void(probe);
            return false;
        }
        kind = FINDING_SPACE_LEFT;
        summary = "this device has left the space";
        break;
    default: break;
    }
    report_add(probe->report, &probe->origin, kind, NULL, "%s", summary);
    report_evidence(probe->report, "%s: %s", meshsync_refusal_name(probe->refusal.reason),
                    probe->refusal.message);
    return kind != FINDING_DEVICE_REMOVED && kind != FINDING_SPACE_LEFT;
}

/* Returns 1 if the peer's clock is far ahead, -1 if it is far behind, and otherwise 0. */
static int check_skew(const struct device *device)
{
    const int64_t offset_ms = device->link.has_clock != 0 ? device->link.clock_offset_ms : 0;
    return (offset_ms > CHECK_CLOCK_OFFSET_MS_MAX) - (offset_ms < -CHECK_CLOCK_OFFSET_MS_MAX);
}

static void check_clock(struct probe *probe, const struct device *device, const char *label)
{
    const int skew = check_skew(device);
    size_t alike = 0;
    if (skew == 0) {
        return;
    }
    for (size_t i = 0; i < probe->devices_count; i++) {
        alike += check_skew(&probe->devices[i]) == skew ? 1 : 0;
    }
    report_add(probe->report, &probe->origin, FINDING_CLOCK_WRONG, device->id,
               "the clocks of this node and %s disagree", label);
    report_evidence(probe->report, "the peer's clock is %" PRId64 " s %s",
                    device->link.clock_offset_ms / 1000 * skew, skew > 0 ? "ahead" : "behind");
    if (probe->connected_count > 1) {
        report_evidence(probe->report,
                        "this holds for %zu of %zu peers, so %s clock is probably the wrong one",
                        alike, probe->connected_count,
                        2 * alike > probe->connected_count ? "this node's" : "the peer's");
    }
}

static void check_waiting_changes(struct probe *probe)
{
    struct report *report = probe->report;
    const meshsync_stats *stats = &probe->stats;
    const meshsync_space_info *info = &probe->info;
    bool fetching = info->install_state == MESHSYNC_INSTALL_DOWNLOADING ||
                    info->install_state == MESHSYNC_INSTALL_APPLYING;
    char text[2][32];
    if (fetching) {
        report_add(report, &probe->origin, FINDING_CATCHING_UP, NULL,
                   "this node is installing a snapshot");
        report_evidence(report, "%s of about %s have arrived",
                        show_bytes(info->install_bytes, text[0]),
                        show_bytes(info->install_total_bytes, text[1]));
    }
    for (size_t i = 0; i < probe->devices_count; i++) {
        fetching = fetching || probe->devices[i].leads;
    }
    if (stats->changes_held > 0) {
        const uint64_t now_ms = probe_age_ms(0);
        report_add(report, &probe->origin, FINDING_CHANGES_HELD, NULL,
                   "received changes are held back, because they are dated in the future");
        report_evidence(report,
                        "held changes in all spaces: %" PRIu64 "; the last is due in %" PRIu64 " s",
                        stats->changes_held,
                        stats->held_until_ms > now_ms ? (stats->held_until_ms - now_ms) / 1000 : 0);
    }
    if (probe->observed && probe->pending && !fetching) {
        report_add(report, &probe->origin, FINDING_MISSING_CAUSES, NULL,
                   "received changes wait for earlier changes that have not arrived");
        report_evidence(
            report,
            "changes that wait for a dependency, signature or admission, in all spaces: %" PRIu64,
            stats->changes_pending);
    }
}

static void check_describe_backlog(struct report *report, const meshsync_space_peer *link)
{
    if (link->lag_changes == UINT64_MAX) {
        report_evidence(report, "the peer has not reported which changes it has");
        return;
    }
    report_evidence(report, "the peer lacks %" PRIu64 " change%s, and this node lacks %" PRIu64,
                    link->lag_changes, plural_s(link->lag_changes), link->behind_changes);
    if (link->lag_changes > 0 && link->lag_since_ms != 0) {
        report_evidence(report,
                        "the first change that the peer lacks was written %" PRIu64 " s ago",
                        probe_age_ms(link->lag_since_ms) / 1000);
    }
}

static void check_backlog(struct probe *probe, const struct device *device, const char *label)
{
    struct report *report = probe->report;
    const struct finding_origin *origin = &probe->origin;
    const meshsync_stats *stats = &probe->stats;
    char text[32];
    if (device->lags && stats->paused != MESHSYNC_PAUSED_NOT) {
        report_add(report, origin, FINDING_PAUSED, device->id, "sending to %s is paused", label);
        report_evidence(report, "%s",
                        stats->paused == MESHSYNC_PAUSED_HOUR
                            ? "--hours excludes the current hour (UTC)"
                            : "the budget of --day-bytes is used up until midnight (UTC)");
    } else if (stats->metered != MESHSYNC_METERED_NOT) {
        report_add(report, origin, FINDING_METERED, device->id,
                   "this node is metered, so changes wait for a sync round with %s", label);
    } else if (device->link.metered != 0) {
        report_add(report, origin, FINDING_PEER_METERED, device->id,
                   "%s is metered, so changes wait until 'meshnode sync' is run there", label);
    } else if (!probe->observed) {
        return;
    } else if (device->lags && stats->rate_limit_bytes > 0) {
        report_add(report, origin, FINDING_RATE_LIMITED, device->id,
                   "%s is behind, and sending to it is rate-limited", label);
        report_evidence(report, "--rate or --peer-rate allows %s/s",
                        show_bytes(stats->rate_limit_bytes, text));
    } else if (device->leads) {
        report_add(report, origin, FINDING_CATCHING_UP, device->id,
                   "this node has not caught up with %s", label);
    } else {
        report_add(report, origin, FINDING_PEER_BEHIND, device->id,
                   "%s has not caught up with this node", label);
    }
    check_describe_backlog(report, &device->link);
}

static void check_peer_files(struct probe *probe, const struct device *device, const char *label)
{
    const meshsync_content_peer *files = &device->files;
    char text[32];
    if (files->folder_blocked != 0) {
        report_add(probe->report, &probe->origin, FINDING_PEER_FOLDER_BLOCKED, device->id,
                   "%s cannot sync a folder completely", label);
        report_evidence(probe->report,
                        "'meshnode doctor' on that node names the cause, such as a full disk");
    }
    if (files->lacks_room == 0) {
        return;
    }
    report_add(probe->report, &probe->origin, FINDING_PEER_FULL, device->id,
               "%s has no room for files", label);
    report_evidence(probe->report,
                    "it lacks %" PRIu64 " file%s (%s); on that node, free disk space or raise "
                    "--content-bytes-max",
                    files->missing_count, plural_s(files->missing_count),
                    show_bytes(files->missing_bytes, text));
}

static void check_session(struct probe *probe, const struct device *device)
{
    char label[PROBE_LABEL_BYTES];
    check_clock(probe, device, probe_label(probe, device->id, label));
    if (device->lags || device->leads) {
        check_backlog(probe, device, label);
    }
    check_peer_files(probe, device, label);
    if (device->link.agreement == MESHSYNC_AGREEMENT_DIFFERENT) {
        report_add(probe->report, &probe->origin, FINDING_DIGESTS_DIFFER, device->id,
                   "%s has different data", label);
        report_evidence(
            probe->report,
            "at the last comparison, both nodes had the same changes, but different "
            "digests; each is checking its state against its log; if the difference lasts, resync");
    }
}

static void check_folder(struct probe *probe, const meshsync_folder_info *folder)
{
    struct report *report = probe->report;
    const uint64_t problems = folder->problems - folder->open_files;
    const bool stopped =
        folder->state != MESHSYNC_FOLDER_IDLE && folder->state != MESHSYNC_FOLDER_SYNCING;
    if (stopped || folder->held_deletions > 0 || problems > 0) {
        report_add(report, &probe->origin, FINDING_FOLDER_BLOCKED, NULL,
                   "the folder '%s' cannot be synced%s", folder->collection,
                   stopped ? "" : " completely");
    }
    if (stopped || (problems > 0 && folder_holds_files(folder))) {
        report_evidence(report, "%s", folder->reason);
    }
    if (folder->held_deletions > 0) {
        report_evidence(report, "the delete guard holds back %" PRIu64 " deletion%s",
                        folder->held_deletions, plural_s(folder->held_deletions));
    }
    if (problems > 0) {
        report_evidence(report, "%" PRIu64 " path%s cannot be synced", problems,
                        plural_s(problems));
    }
    if (folder->watch != MESHSYNC_FOLDER_WATCHED) {
        report_add(report, &probe->origin, FINDING_FOLDER_UNWATCHED, NULL,
                   "the folder '%s' notices changes late", folder->collection);
        report_evidence(report, "%s", meshsync_folder_watch_text(folder->watch));
    }
    if (folder->conflicts > 0) {
        report_add(report, &probe->origin, FINDING_FOLDER_CONFLICTS, NULL,
                   "files in the folder '%s' were edited concurrently", folder->collection);
        report_evidence(report, "conflict copies: %" PRIu64, folder->conflicts);
    }
}

/* Absence may be no fault, but a report without findings must not imply that all have the data. */
static void check_absent_lag(struct probe *probe)
{
    char label[PROBE_LABEL_BYTES];
    size_t behind = 0;
    for (size_t i = 0; i < probe->devices_count; i++) {
        const struct device *device = &probe->devices[i];
        const uint64_t lag = device->absent_lag;
        if (!device->departed && lag > 0 && lag != UINT64_MAX && behind++ < CHECK_NAMED_MAX) {
            report_note(probe->report, "space '%s': %s is away and behind by %" PRIu64 " change%s",
                        probe->info.name, probe_label(probe, device->id, label), lag,
                        plural_s(lag));
        }
    }
    if (behind > CHECK_NAMED_MAX) {
        report_note(probe->report,
                    "space '%s': %zu members are away and behind; 'meshnode status' lists them",
                    probe->info.name, behind);
    }
}

static void check_files(struct probe *probe)
{
    const meshsync_content_status *contents = &probe->contents;
    meshsync_folder_info folder = {.size = sizeof folder};
    char text[32];
    if (probe->observed && probe->stalled) {
        report_add(probe->report, &probe->origin, FINDING_FILES_STALLED, NULL,
                   "%" PRIu64 " file%s (%s) cannot be fetched", contents->missing_count,
                   plural_s(contents->missing_count), show_bytes(contents->missing_bytes, text));
        report_evidence(probe->report, "%s", contents->reason);
        if (probe->stats.damage > 0) {
            report_evidence(probe->report, "this node has found damaged data on its disk; "
                                           "'meshnode content verify' checks the rest");
        }
    }
    for (uint32_t i = 0;
         probe_ok(probe, meshsync_folder_at(probe->space, i, &folder, &probe->error)); i++) {
        check_folder(probe, &folder);
    }
}

static void check_old_keys(struct probe *probe)
{
    meshsync_rotation_step step = {.size = sizeof step};
    for (uint32_t i = 0;
         probe_ok(probe, meshsync_rotation_step_at(probe->space, i, &step, &probe->error)); i++) {
        if (step.action != MESHSYNC_ROTATION_IMPOSSIBLE) {
            char *command = rotation_command(&probe->info, &step, probe->subject->id);
            report_add(probe->report, &probe->origin, FINDING_OLD_KEY_VALID, step.old_device,
                       "an old key of this device is still valid");
            report_evidence(probe->report, "%s: %s", rotation_advice(&step),
                            command != NULL ? command : "(out of memory)");
            free(command);
        }
    }
}

static void check_rules(struct probe *probe)
{
    meshsync_collection_info info = {.size = sizeof info};
    if (meshsync_collection_find(probe->space, MESHSYNC_RULES_COLLECTION, &info, NULL) !=
        MESHSYNC_OK) {
        return;
    }
    for (uint32_t i = 0; meshsync_collection_at(probe->space, i, &info, NULL) == MESHSYNC_OK; i++) {
        meshsync_rules_status rules = {.size = sizeof rules};
        const meshsync_status status =
            meshsync_rules_get_status(probe->space, info.name, 0, &rules, &probe->error);
        if (status != MESHSYNC_E_NOT_FOUND && probe_ok(probe, status) &&
            rules.warnings[0] != '\0') {
            report_add(probe->report, &probe->origin, FINDING_RULES_UNMATCHED, NULL,
                       "a rule of '%s' matches no column", info.name);
            report_evidence(probe->report, "%.*s", (int)strcspn(rules.warnings, "\n"),
                            rules.warnings);
        }
    }
}

void check_space(struct probe *probe)
{
    check_store(probe);
    check_cold_tier(probe);
    if (!check_admission(probe)) {
        return;
    }
    check_old_keys(probe);
    check_members(probe);
    check_storage(probe);
    if (probe->subject->running) {
        check_connections(probe);
        check_waiting_changes(probe);
        for (size_t i = 0; i < probe->devices_count; i++) {
            check_session(probe, &probe->devices[i]);
        }
        check_absent_lag(probe);
        check_files(probe);
    }
    check_conflicts(probe);
    check_rules(probe);
}
