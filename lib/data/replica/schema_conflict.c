/* SPDX-License-Identifier: Apache-2.0 */
/* Raises an alarm when an arriving schema record shows that applications disagree about a
 * collection's type or view. */
#include "replica/schema_conflict.h"

#include "base/error.h"
#include "base/path_encoding.h"
#include "replica/common.h"
#include "state/state.h"

static meshsync_status conflict_alarm(struct msy_replica *replica, uint32_t space,
                                      meshsync_bytes name, const struct msy_schema *here,
                                      const struct msy_schema *other)
{
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_ALARM);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->space = space;
    (void)(here != NULL
               ? msy_fail(&effect->error, MESHSYNC_E_TYPE,
                          "\"%.*s\" was created with two types, %s and %s: the first one applies",
                          (int)name.len, (const char *)name.data, msy_schema_type_name(here->type),
                          msy_schema_type_name(other->type))
               : msy_fail(&effect->error, MESHSYNC_E_TYPE,
                          "the view of \"%.*s\" was changed back: an older program may have "
                          "started",
                          (int)name.len, (const char *)name.data));
    return MESHSYNC_OK;
}

meshsync_status msy_schema_conflict_check(struct msy_replica *replica, uint32_t space,
                                          const struct msy_leaf *leaf, const struct msy_op *op,
                                          uint64_t lsn)
{
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes rest = op->path;
    meshsync_bytes part;
    struct msy_schema made;
    struct msy_schema other;
    if (op->kind != MSY_CONTROL_KIND_VALUE || !msy_path_next(&rest, scratch, &part) ||
        !msy_bytes_equal(part, msy_key_name("schema")) || !msy_path_next(&rest, scratch, &part) ||
        !msy_schema_parse(op->payload, &made)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = MESHSYNC_OK;
    bool live = false;
    for (uint32_t i = 0; i < leaf->entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &leaf->entries[i];
        meshsync_bytes payload;
        live = live || entry->lsn == lsn;
        /* Skip an unreadable sibling. The damage is reported when the sibling is next read. */
        if (entry->lsn != lsn && entry->kind == MSY_CONTROL_KIND_VALUE &&
            msy_control_payload(replica->txn, entry, &payload) == MESHSYNC_OK &&
            msy_schema_parse(payload, &other) && other.type != made.type &&
            !msy_schema_is_provisional(&other) && !msy_schema_is_provisional(&made)) {
            status = conflict_alarm(replica, space, part, &other, &made);
        }
    }
    if (status == MESHSYNC_OK && live && msy_schema_went_back(&made)) {
        status = conflict_alarm(replica, space, part, NULL, &made);
    }
    return status;
}
