/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out whether the rows of a table can have another Arrow schema than its columns suggest. Any
 * writer may store any value, so only the rows can tell. A node scans them once, without decoding
 * cells, and afterwards looks only at the change feed. */
#ifndef MSY_TABLE_SURVEY_H
#define MSY_TABLE_SURVEY_H

#include <meshsync/arrow.h>

enum msy_survey_finding {
    MSY_SURVEY_BYTE_KEYS = 1, /* A key is not UTF-8. */
    MSY_SURVEY_MEMBERS = 2,   /* A value may have members that are not columns of the table. */
    MSY_SURVEY_CONFLICTS = 4
};

/* Clears those of *findings that certainly do not apply to options->range, which is not NULL. The
 * table and the snapshot are acquired objects, and the catalog matches the snapshot. */
meshsync_status msy_survey(meshsync_table *table, meshsync_snapshot *snapshot,
                           const meshsync_arrow_options *options, uint32_t *findings,
                           meshsync_error *error);
/* How far a check of the log has come, as two LSNs. Both are 0 at first. */
struct msy_survey_progress {
    uint64_t read, noted;
};
/* Returns what the node remembers about a topic of an acquired table, and replaces that with `now`
 * unless it is NULL. The node may forget it. */
struct msy_survey_progress msy_survey_progress(const meshsync_table *table, meshsync_bytes topic,
                                               const struct msy_survey_progress *now);
/* Logs a problem of an acquired table, unless the node recently did so. column may be NULL. */
void msy_survey_warn(const meshsync_table *table, const char *column, const char *problem);

#endif
