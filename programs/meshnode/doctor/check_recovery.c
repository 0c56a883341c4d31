/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that the keys of a pushed path also exist away from this machine. */
#include "doctor/checks.h"
#include "workcopy/recovery_file.h"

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
}
