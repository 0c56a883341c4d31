/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a space's cold tier, without contacting it. */
#include <inttypes.h>

#include "doctor/checks.h"
#include "tier/location.h"
#include "tier/status.h"

static void check_cold_state(struct probe *probe, const meshsync_cold_status *cold)
{
    struct report *report = probe->report;
    const bool has_url = cold_location_exists(probe->subject->dir);
    char size[32];
    if (cold->state == MESHSYNC_COLD_FAILING) {
        report_add(report, &probe->origin, FINDING_COLD_FAILING, NULL, "the cold tier is failing");
        /* An answer to a survey is replicated, and other members need not know the bucket. */
        if (probe->subject->command != NULL) {
            report_evidence(report, "%s", cold->error.message);
        }
        report_evidence(report, "it has failed for %" PRIu64 " s; %s await their upload",
                        cold->failing_ms / 1000, show_bytes(cold->pending_bytes, size));
    } else if (cold->state <= MESHSYNC_COLD_DETACHED && (probe->subject->running || !has_url)) {
        report_add(report, &probe->origin, FINDING_COLD_DETACHED, NULL,
                   "the cold tier is not attached, so its files can be neither read nor erased");
        report_evidence(report, "%s",
                        has_url ? "a program other than 'meshnode run' owns the node"
                                : "the node has no URL for it; set one with --cold-tier");
    }
    if (!backup_is_recorded(probe->subject->node, probe->subject->dir, NULL)) {
        report_add(report, &probe->origin, FINDING_COLD_NO_BACKUP, NULL,
                   "no backup has this node's current key, so its cold tier counts as no copy");
        report_evidence(report, "peers keep the files that they would hand over; run 'meshnode "
                                "backup FILE', and keep the file on another machine");
    }
}

void check_cold_tier(struct probe *probe)
{
    struct report *report = probe->report;
    meshsync_cold_status cold = {.size = sizeof cold};
    if (!probe_ok(probe, meshsync_cold_get_status(probe->space, &cold, &probe->error)) ||
        !cold_is_in_use(&cold, probe->subject->dir)) {
        return;
    }
    check_cold_state(probe, &cold);
    if (cold.damaged_count > 0) {
        report_add(report, &probe->origin, FINDING_COLD_DAMAGED, NULL,
                   "objects in the cold tier are damaged or missing");
        report_evidence(report, "files that are incomplete there: %" PRIu64, cold.damaged_count);
    }
    if (cold.erasure_pending != 0) {
        report_add(report, &probe->origin, FINDING_COLD_ERASURE_PENDING, NULL,
                   "the cold tier may still hold erased files");
        report_evidence(report, "'meshnode erase SPACE' retries the erasure, and names the cause");
    }
    if (cold.unreferenced_count > 0) {
        report_add(report, &probe->origin, FINDING_COLD_UNREFERENCED, NULL,
                   "the cold tier has files to which this node has seen no reference");
        report_evidence(report, "files that are kept until their changes arrive: %" PRIu64,
                        cold.unreferenced_count);
    }
}

void check_erased_spaces(struct report *report, meshsync_node *node, struct finding_origin origin)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    uint32_t count = 0;
    const meshsync_status status = meshsync_cold_count_erased_spaces(node, &count, &error);
    if (status != MESHSYNC_OK) {
        report_fail(report, status, &error);
    } else if (count > 0) {
        report_add(report, &origin, FINDING_COLD_ERASED_SPACE, NULL,
                   "the cold tier may still hold the files of erased spaces");
        report_evidence(
            report, "spaces whose objects a running node keeps trying to delete: %" PRIu32, count);
    }
}
