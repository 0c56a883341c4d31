/* SPDX-License-Identifier: Apache-2.0 */
/* The job in the lineage of meshsync_conflicts_merge(), by which an undo recognizes its commits. */
#ifndef MSY_BASE_CONFLICTS_JOB_H
#define MSY_BASE_CONFLICTS_JOB_H

#define MSY_CONFLICTS_JOB "merge of conflicts"

#endif
