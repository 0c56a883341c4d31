/* SPDX-License-Identifier: Apache-2.0 */
/* The result of an erasure that is committed, but may not be complete. */
#ifndef MSY_BASE_ERASE_PENDING_H
#define MSY_BASE_ERASE_PENDING_H

#include <string.h>

#include <meshsync/erase.h>
#include <meshsync/storage.h>

#include "base/error.h"
#include "base/sized.h"

/* A bit of meshsync_erasure.flags, which libmeshsync-ml sets once it has searched for copies. */
#define MSY_ERASE_SEARCHED (UINT64_C(1) << 61)

enum { MSY_ERASE_UNSEARCHED_NAME_BYTES = 24 + 2 * MESHSYNC_SPACE_ID_BYTES };

/* Names the private file that has one byte after an erasure without that search, and none once the
 * user has accepted that. */
static inline void msy_erase_unsearched_name(const uint8_t *space_id,
                                             char name[MSY_ERASE_UNSEARCHED_NAME_BYTES])
{
    meshsync_hex_format(space_id, MESHSYNC_SPACE_ID_BYTES, stpcpy(name, "meshsync.unsearched-"));
}

static inline const char *msy_erase_remedy(int32_t held_by)
{
    switch (held_by) {
    case MESHSYNC_HELD_BY_READER:
        return "the data file keeps the values for an earlier snapshot; close that";
    case MESHSYNC_HELD_BY_DAMAGED_FILE:
        return "a *.damaged-* file in the node's folder may hold the values; delete it once your "
               "data is back";
    case MESHSYNC_HELD_BY_COPY: return "the listed copies remain; remove or dismiss them";
    case MESHSYNC_HELD_BY_STORAGE:
        return "the storage may hold the values; sync or revoke the device that it awaits";
    default: return "the values stay until every administrator confirms; sync with the missing one";
    }
}

/* Copies `done` to the caller's report, which may be NULL, and fails if the erasure is held. */
static inline meshsync_status msy_erase_conclude(const meshsync_erase_report *done,
                                                 meshsync_erase_report *report,
                                                 meshsync_error *error)
{
    const meshsync_status status =
        report != NULL ? msy_check_write_sized(report, done, sizeof *done, "report", error)
                       : MESHSYNC_OK;
    if (status != MESHSYNC_OK || done->held_by == MESHSYNC_HELD_BY_NOTHING) {
        return status;
    }
    return msy_fail_because(error, MESHSYNC_E_BUSY, MESHSYNC_REASON_ERASURE_PENDING,
                            "the deletion is committed, but the erasure is not complete: %s, and "
                            "then call erase without keys",
                            msy_erase_remedy(done->held_by));
}

/* For a caller that reads the report, or leaves the rest to the node. `error` must not be NULL. */
static inline meshsync_status msy_erase_allow_pending(meshsync_status status,
                                                      const meshsync_error *error)
{
    return status == MESHSYNC_E_BUSY && msy_error_reason(error) == MESHSYNC_REASON_ERASURE_PENDING
               ? MESHSYNC_OK
               : status;
}

#endif
