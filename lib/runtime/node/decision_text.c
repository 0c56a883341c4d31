/* SPDX-License-Identifier: Apache-2.0 */
/* Words for an access decision, which refusals quote. */
#include "node/decision_text.h"

#include <stdio.h>
#include <time.h>

static const char *decision_day(uint64_t at_ms, char day[16])
{
    const time_t seconds = (time_t)(at_ms / 1000);
    struct tm utc;
    if (gmtime_r(&seconds, &utc) == NULL || strftime(day, 16, "%Y-%m-%d", &utc) == 0) {
        return "?";
    }
    return day;
}

void msy_decision_describe(struct msy_store_txn *txn, meshsync_space *space,
                           struct msy_perms *perms, const uint8_t device[32], char *text,
                           size_t size)
{
    const uint32_t number = msy_space_in(txn, space->number);
    struct msy_access access;
    uint8_t by[32];
    uint64_t at_ms = 0;
    char name[MSY_DEVICE_LABEL_BYTES];
    char day[16];
    text[0] = '\0';
    msy_perms_why(perms, device, &access);
    if (access.decision_lsn != 0 &&
        msy_access_author(txn, number, access.decision_lsn, by, &at_ms) == MESHSYNC_OK) {
        (void)snprintf(text, size, ": %s %s on %s", msy_device_label(txn, number, by, name),
                       access.why == MSY_ACCESS_REMOVED ? "removed it" : "set its rights",
                       decision_day(at_ms, day));
    }
}

const char *msy_decision_remedy(uint32_t level)
{
    return level > MSY_DECISION_LEVEL_FOUNDER    ? "ask an administrator who outranks it"
           : level == MSY_DECISION_LEVEL_FOUNDER ? "only the recovery key outranks it"
                                                 : "nobody outranks the recovery key";
}

meshsync_status msy_decision_refuse_version(const meshsync_space *space, meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_REFUSED,
                    "\"%s\" has space version 1, where nobody can be removed or restricted: its "
                    "founder must first do a space upgrade",
                    space->name);
}

meshsync_status msy_decision_refuse_rotated(const char *other, meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_REFUSED,
                    "the device has rotated its key, and would keep its rights as %s: first "
                    "replace its old key with the new one",
                    other);
}
