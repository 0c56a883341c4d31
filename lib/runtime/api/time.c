/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that parse times and durations. They validate their arguments and call the
 * parsers in base/. */
#include "api/check_arguments.h"
#include "base/date.h"
#include "base/duration.h"

static meshsync_status time_check(const char *text, const uint64_t *ms, meshsync_error *error)
{
    meshsync_status status = msy_check_given(text, "text", error);
    return status == MESHSYNC_OK ? msy_check_given(ms, "ms", error) : status;
}

meshsync_status meshsync_time_parse(const char *text, uint64_t *ms, meshsync_error *error)
{
    meshsync_status status = time_check(text, ms, error);
    if (status != MESHSYNC_OK || msy_date_parse(text, ms)) {
        return status;
    }
    *ms = 0;
    return msy_fail(error, MESHSYNC_E_INVALID,
                    "\"%.64s\" is not a time from 1970 on, such as 2026-07-01T12:00Z", text);
}

meshsync_status meshsync_duration_parse(const char *text, uint64_t default_unit_ms, uint64_t *ms,
                                        meshsync_error *error)
{
    meshsync_status status = time_check(text, ms, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_duration duration;
    const meshsync_status parsed = msy_duration_parse(text, default_unit_ms, &duration, error);
    *ms = duration.ms;
    return parsed;
}
