/* SPDX-License-Identifier: Apache-2.0 */
/* What a version means in this node's log. */
#ifndef MSY_STATE_MOMENT_H
#define MSY_STATE_MOMENT_H

#include "state/cut.h"

/* Finds the changes that a version includes. Forms: meshsync_snapshot_open_at(). E_INVALID,
 * E_NOT_FOUND (a tag or change that is not here, or a time before the space came here), E_FORGOTTEN
 * and others, with words. */
meshsync_status msy_moment_find(struct msy_store_txn *txn, uint32_t space, const char *version,
                                struct msy_cut *cut, meshsync_error *error);
/* Whether a text is a version token or a time, or looks like a time with a mistake in it. No tag
 * has such a name. */
bool msy_moment_taken(const char *text);
/* Reads a date, or a date and time, as Unix milliseconds. False: it is none. */
bool msy_moment_date(const char *text, uint64_t *ms);
/* The same, or "time:" and Unix milliseconds. */
bool msy_moment_time(const char *text, uint64_t *ms);

#endif
