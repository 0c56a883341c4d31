/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that the keys of a pushed path also exist away from this machine. */
#include <meshsync/storage.h>

#include "doctor/checks.h"
#include "tier/location.h"
#include "versions/versions.h"
#include "workcopy/recovery_file.h"

static bool recovery_has_only_key(const struct probe *probe)
{
    meshsync_storage_info storage = {.size = sizeof storage};
    for (size_t i = 0; i < probe->devices_count; i++) {
        if (!probe->devices[i].departed) {
            return false;
        }
    }
    return !probe->recoverable && probe->refusal.reason == MESHSYNC_REFUSAL_NONE &&
           versions_are_in(probe->space) &&
           meshsync_storage_get(probe->space, &storage, NULL) == MESHSYNC_OK &&
           !backup_is_recorded(probe->subject->node, probe->subject->dir, probe->info.id);
}

void check_recovery(struct probe *probe)
{
    struct report *report = probe->report;
    struct finding_origin origin = probe->origin;
    char path[PATH_MAX];
    if (msy_wc_recovery_find(probe->space, path)) {
        origin.file = path;
        report_add(
            report, &origin, FINDING_RECOVERY_KEY_HERE, NULL,
            "the recovery key is still on this machine, and would be lost or stolen with it");
        report_evidence(report, "move %s elsewhere, for example into your team's password manager",
                        path);
    }
    if (recovery_has_only_key(probe)) {
        report_add(report, &probe->origin, FINDING_NO_RECOVERY_KEY, NULL,
                   "only this node can decrypt the storage, and no backup has its key");
        report_evidence(report, "the path has no recovery key, and cannot get one");
        report_evidence(report, "run 'meshnode backup FILE' once, and keep the file on another "
                                "machine; it restores all versions, and all pins stay valid");
    }
}
