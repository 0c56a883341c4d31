/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves the data versions that callers specify (tag names, version tokens and times) against
 * this node's log. */
#ifndef MSY_STATE_RESOLVE_VERSION_H
#define MSY_STATE_RESOLVE_VERSION_H

#include <meshsync/version.h>

#include "state/cut.h"

/*
 * Finds the cut for a version, in any form that meshsync_snapshot_open_at() accepts. Every failure
 * sets an error message. The errors include:
 * - E_INVALID: the text is malformed, or is a time before the space was created.
 * - E_NOT_FOUND: this node lacks the tag or change, or joined the space after that time.
 * - E_FORGOTTEN: the version was compacted.
 */
meshsync_status msy_resolve_version(struct msy_store_txn *txn, uint32_t space, const char *version,
                                    struct msy_cut *cut, meshsync_error *error);
/* The arguments and result of meshsync_version_locate(). Start with zeros in `at`. */
struct msy_location {
    meshsync_version_bound *bounds;
    size_t count;
    meshsync_version_position at;
};
meshsync_status msy_resolve_locate(struct msy_store_txn *txn, uint32_t space, const char *version,
                                   struct msy_location *location, meshsync_error *error);
/* Returns true if text is reserved and cannot be a tag name. Version tokens and "now" are reserved,
 * as is text that starts like 2026-07-01 or "time:". When adding a time format, do not reserve more
 * names, because existing tags with those names would become unreadable. */
bool msy_resolve_is_reserved(const char *text);
/* Returns true if a version should be interpreted as a tag name. An existing tag takes precedence
 * over a time. */
bool msy_resolve_is_tag(struct msy_store_txn *txn, uint32_t space, const char *version);
/* Validates one bound of a time range. Returns E_INVALID if the time appears to be in Unix seconds.
 * If `strict` is true, also rejects a time more than a day before the space was created. The
 * one-day margin allows "since an hour ago" in a space that is only minutes old. */
meshsync_status msy_resolve_check_bound(struct msy_store_txn *txn, uint32_t space, uint64_t ms,
                                        bool strict, meshsync_error *error);
/* Parses a version token into at most MSY_TOKEN_TIPS_MAX tips. */
bool msy_resolve_read_token(const char *version, struct msy_tip *tips, uint32_t *count);
/* Parses a time with msy_date_parse(). */
bool msy_resolve_parse_time(const char *text, uint64_t *ms);

#endif
