/* SPDX-License-Identifier: Apache-2.0 */
/* What a version means in this node's log. */
#ifndef MSY_STATE_RESOLVE_VERSION_H
#define MSY_STATE_RESOLVE_VERSION_H

#include "state/cut.h"

/* Finds the changes that a version includes. Forms: meshsync_snapshot_open_at(). E_INVALID (also a
 * time before the space was created), E_NOT_FOUND (a tag or change that is not here, or a time
 * before the space came here), E_FORGOTTEN and others, with a message. */
meshsync_status msy_moment_find(struct msy_store_txn *txn, uint32_t space, const char *version,
                                struct msy_cut *cut, meshsync_error *error);
/* Whether a text is a version token, or starts like 2026-07-01 or "time:". No tag has such a name.
 * Stored tags depend on this set, so it must not grow with the forms of times. */
bool msy_moment_taken(const char *text);
/* Whether a version is to be read as the name of a tag. An existing tag wins over a time. */
bool msy_moment_is_tag(struct msy_store_txn *txn, uint32_t space, const char *version);
/* Checks a bound of a time range. E_INVALID if it looks like Unix seconds or, with strict, lies
 * more than a day before the space was created. "Since an hour ago" is fine in a younger space. */
meshsync_status msy_moment_check_bound(struct msy_store_txn *txn, uint32_t space, uint64_t ms,
                                       bool strict, meshsync_error *error);
/* As msy_date_parse(). */
bool msy_moment_time(const char *text, uint64_t *ms);

#endif
