/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the mailboxes that this node hosts. */
#include <sys/statvfs.h>

#include "doctor/checks.h"

/* A relay refuses uploads once less than this, and less than 5% of its disk, is free. */
#define CHECK_RESERVE_BYTES (UINT64_C(2) << 30)

bool check_mailboxes(struct report *report, meshsync_node *node, struct finding_origin origin)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_mailbox_info info = {.size = sizeof info};
    struct statvfs disk;
    char sizes[2][32];
    while (meshsync_mailbox_next(node, info.name, &info, &error) == MESHSYNC_OK) {
        if (info.full != 0 || info.stored_bytes > info.quota_bytes / 10 * 9) {
            report_add(report, &origin, FINDING_MAILBOX_FULL, NULL, "mailbox '%s' %s", info.name,
                       info.full != 0 ? "has refused an upload" : "is almost full");
            report_evidence(report, "stored: %s; quota: %s",
                            show_bytes(info.stored_bytes, sizes[0]),
                            show_bytes(info.quota_bytes, sizes[1]));
        }
    }
    if (error.status != MESHSYNC_E_END) {
        report_add(report, &origin, FINDING_MAILBOXES_UNREADABLE, NULL,
                   "the mailboxes cannot be read");
        report_evidence(report, "%s", error.message);
        return true;
    }
    if (info.name[0] != '\0' && statvfs(origin.dir, &disk) == 0 &&
        disk.f_bavail * disk.f_frsize < CHECK_RESERVE_BYTES && disk.f_bavail < disk.f_blocks / 18) {
        report_add(report, &origin, FINDING_MAILBOX_FULL, NULL, "the mailboxes' disk is full");
        report_evidence(report, "free: %s", show_bytes(disk.f_bavail * disk.f_frsize, sizes[0]));
    }
    return info.name[0] != '\0';
}
