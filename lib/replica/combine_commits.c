/* SPDX-License-Identifier: Apache-2.0 */
/* Decides how many queued commits are combined into one change. */
#include "replica/combine_commits.h"

/* Maximum number of ops in a change that combines several commits. */
#define MSY_GROUP_OPS_MAX 4096
/* Maximum size of a change that combines several commits, in bytes. */
#define MSY_GROUP_BYTES_MAX 65536

uint32_t msy_group_count(const struct msy_replica_event *events, uint32_t count)
{
    uint64_t ops = 0;
    uint64_t bytes = 0;
    uint32_t n = 0;
    if (events[0].request->explicit_txn || events[0].request->meta.len > 0) {
        return 1;
    }
    while (n < count && events[n].type == MSY_REPLICA_COMMIT &&
           events[n].space == events[0].space && !events[n].request->explicit_txn &&
           events[n].request->meta.len == 0) {
        ops += events[n].request->intents_count;
        bytes += events[n].request->bytes.len;
        if (n > 0 && (ops > MSY_GROUP_OPS_MAX || bytes > MSY_GROUP_BYTES_MAX)) {
            break;
        }
        n++;
    }
    return n;
}
