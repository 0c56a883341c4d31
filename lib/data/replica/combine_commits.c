/* SPDX-License-Identifier: Apache-2.0 */
/* Decides how many queued commits are combined into one change. */
#include "replica/combine_commits.h"

/* Maximum number of ops in a change that combines several commits. */
#define MSY_GROUP_OPS_MAX 4096
/* Maximum size of a change that combines several commits, in bytes. */
#define MSY_GROUP_BYTES_MAX 65536

bool msy_group_names_add(struct msy_group_names *names, meshsync_bytes name)
{
    for (uint32_t i = names->count; i > 0; i--) {
        if (msy_bytes_equal(msy_bytes(names->data[i - 1], names->len[i - 1]), name)) {
            return true;
        }
    }
    if (names->count == MSY_CHANGE_COLLECTIONS_MAX) {
        return false;
    }
    names->data[names->count] = name.data;
    names->len[names->count++] = (uint8_t)name.len;
    return true;
}

/* Returns how many of the commits stay within the limit on collections, but at least 1. */
static uint32_t group_fit_names(const struct msy_replica_event *events, uint32_t count)
{
    struct msy_group_names names;
    names.count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct msy_intent intent;
        for (size_t at = 0; msy_request_next(events[i].request, &at, &intent);) {
            if (!msy_group_names_add(&names, intent.collection)) {
                return i > 0 ? i : 1;
            }
        }
    }
    return count;
}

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
    return ops > MSY_CHANGE_COLLECTIONS_MAX ? group_fit_names(events, n) : n;
}
