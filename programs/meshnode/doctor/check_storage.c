/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the storage of a space, from the result of this node's last visit. */
#include <inttypes.h>

#include "commands/space_storage.h"
#include "doctor/checks.h"

void check_storage(struct probe *probe)
{
    struct report *report = probe->report;
    meshsync_storage_info info = {.size = sizeof info};
    const meshsync_status status = meshsync_storage_get(probe->space, &info, &probe->error);
    if (status == MESHSYNC_E_NOT_FOUND || !probe_ok(probe, status)) {
        return;
    }
    if (info.status != MESHSYNC_OK) {
        report_add(report, &probe->origin, FINDING_STORAGE_FAILED, NULL,
                   info.status == MESHSYNC_E_STORE_CORRUPT
                       ? "the space's storage is damaged"
                       : "this node's last visit to the space's storage failed");
        report_evidence(report, "%s", info.problem);
    } else if (info.unsent_changes > 0 && !probe->subject->running) {
        report_note(report,
                    "space '%s': the storage lacks %" PRIu64 " change%s until 'meshnode sync'",
                    probe->info.name, info.unsent_changes, plural_s(info.unsent_changes));
    }
    if (info.erasure_pending != 0) {
        report_add(report, &probe->origin, FINDING_STORAGE_ERASURE, NULL,
                   "the storage may still hold erased data");
        report_evidence(report, STORAGE_ERASURE_REMEDY);
    }
    if (info.unconfirmed > 0) {
        report_add(report, &probe->origin, FINDING_STORAGE_GUEST, NULL,
                   "the storage gives no new data to %" PRIu32 " unconfirmed guest%s",
                   info.unconfirmed, plural_s(info.unconfirmed));
        report_evidence(report, "a guest that is first seen after its ticket has closed needs "
                                "'meshnode storage confirm'");
    }
}
