/* SPDX-License-Identifier: Apache-2.0 */
/* Parses durations from text. */
#ifndef MSY_BASE_DURATION_H
#define MSY_BASE_DURATION_H

#include <meshsync/status.h>

/* Implements meshsync_duration_parse(). text and ms must not be NULL. */
meshsync_status msy_duration_parse(const char *text, uint64_t default_unit_ms, uint64_t *ms,
                                   meshsync_error *error);

#endif
