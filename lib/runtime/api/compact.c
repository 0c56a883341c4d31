/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that compact a space's history and shrink the store file. */
#include <meshsync/compact.h>

#include <string.h>

#include "api/check_arguments.h"
#include "system/thread.h"

_Static_assert(sizeof(meshsync_compact_report) ==
                   offsetof(meshsync_compact_report, permanent_bytes) + sizeof(uint64_t),
               "no padding at the end");

static meshsync_status compact_check(const meshsync_compact_options *given,
                                     meshsync_compact_options *options, meshsync_error *error)
{
    meshsync_status status =
        given == NULL ? MESHSYNC_OK
                      : msy_check_read_sized(given, options, sizeof *options, "options", error);
    const uint64_t known =
        MESHSYNC_COMPACT_FORCE | (options->dry_run != 0 ? MESHSYNC_COMPACT_STATUS : 0U);
    const bool drops = (options->flags & MESHSYNC_COMPACT_DROP_PREVIOUS) != 0;
    if (status == MESHSYNC_OK && drops &&
        (options->flags != MESHSYNC_COMPACT_DROP_PREVIOUS || options->dry_run != 0 ||
         options->keep_ms != 0)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "dropping the previous copy takes no other option");
    }
    const bool rebuilds = (options->flags & MESHSYNC_COMPACT_REBUILD) != 0;
    if (status == MESHSYNC_OK && rebuilds &&
        (options->flags != MESHSYNC_COMPACT_REBUILD || options->dry_run != 0 ||
         options->keep_ms != 0)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "rebuilding a space takes no other option");
    }
    if (status == MESHSYNC_OK && !drops && !rebuilds && (options->flags & ~known) != 0) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "options: flags %llu is unknown, or has STATUS without dry_run",
                        (unsigned long long)options->flags);
    }
    if (status != MESHSYNC_OK || options->reserved == 0) {
        return status;
    }
    return msy_fail(error, MESHSYNC_E_UNSUPPORTED, "options: reserved is %d, not 0",
                    (int)options->reserved);
}

meshsync_status meshsync_space_compact(meshsync_space *space,
                                       const meshsync_compact_options *options,
                                       meshsync_compact_report *report, meshsync_error *error)
{
    meshsync_compact_options full = {.size = sizeof full};
    meshsync_compact_report done = {.size = sizeof done};
    meshsync_error inner;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = compact_check(options, &full, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_result(report, "report", error);
    }
    if (status == MESHSYNC_OK && full.dry_run == 0) {
        status = msy_check_enter(space->node, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_compact_space(space, &full, &done, msy_check_inner(&inner));
    status = msy_check_forward(status, &inner, "compacting the space", error);
    if (full.dry_run == 0) {
        msy_progress_leave(&space->node->progress);
    }
    return status == MESHSYNC_OK && report != NULL
               ? msy_check_write_sized(report, &done, sizeof done, "report", error)
               : status;
}
