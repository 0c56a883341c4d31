/* SPDX-License-Identifier: Apache-2.0 */
/* Commits the schema record that confirms a provisional collection. The record has a change of its
 * own, because the request may be full, and because compaction keeps changes with control
 * records. */
#include "replica/confirm_schema.h"

#include "replica/commit.h"
#include "replica/common.h"

static meshsync_status confirm_commit(struct msy_replica *replica, struct msy_space_state *space,
                                      meshsync_bytes name, const struct msy_schema *schema)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    struct msy_request request;
    struct msy_buf array;
    struct msy_buf payload;
    struct msy_tip tip;
    msy_request_init(&request, replica->alloc);
    msy_buf_init(&array, replica->alloc, MESHSYNC_VALUE_BYTES_MAX);
    msy_buf_init(&payload, replica->alloc, MESHSYNC_VALUE_BYTES_MAX);
    meshsync_status status = msy_schema_write(schema, &array);
    if (status == MESHSYNC_OK) {
        const meshsync_value value = {.type = MESHSYNC_VALUE_MSGPACK,
                                      .bytes = msy_buf_bytes(&array)};
        status = msy_value_encode(&value, &payload, NULL);
    }
    if (status == MESHSYNC_OK) {
        const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                          .path = msy_schema_path(path, name),
                                          .payload = msy_buf_bytes(&payload)};
        status = msy_request_add(&request, &intent);
    }
    if (status == MESHSYNC_OK) {
        status = msy_commit_own(replica, space, &request, &tip);
    }
    msy_buf_fini(&payload);
    msy_buf_fini(&array);
    msy_request_fini(&request);
    return status;
}

static meshsync_status confirm_collection(struct msy_replica *replica,
                                          struct msy_space_state *space, meshsync_bytes name)
{
    struct msy_collection_state *collection = NULL;
    struct msy_schema schema;
    bool has_data = false;
    meshsync_status status = msy_replica_collection(replica, space, name, false, &collection);
    if (status != MESHSYNC_OK || !collection->provisional) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_schema_find(replica->txn, space->number, name, &schema);
    /* Rows that survived a drop keep their columns only while the collection is provisional. */
    if (status == MESHSYNC_OK && (schema.flags & MSY_SCHEMA_AFTER_DROP) != 0) {
        status = msy_schema_has_data(replica->txn, space->number, &schema, &has_data);
    }
    if (status != MESHSYNC_OK || has_data) {
        return status;
    }
    if ((schema.flags & MSY_SCHEMA_DROPPED) != 0) {
        schema.flags &= ~(uint32_t)MSY_SCHEMA_DROPPED;
        schema.fields = msy_bytes(NULL, 0);
        schema.fields_count = 0;
    }
    schema.born = replica->now_ms << 16;
    return confirm_commit(replica, space, name, &schema);
}

/* Deletes add no data, and an undo only restores old data. */
static bool confirm_adds_data(const struct msy_intent *intent)
{
    return intent->collection.len > 0 && !intent->exact &&
           (intent->type == MSY_INTENT_PUT || intent->type == MSY_INTENT_ADD ||
            intent->type == MSY_INTENT_SET_ADD || intent->type == MSY_INTENT_TOUCH);
}

meshsync_status msy_confirm_and_commit(struct msy_replica *replica, struct msy_space_state *space,
                                       const struct msy_replica_event *events, uint32_t count)
{
    meshsync_bytes last = {NULL, 0};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < count; i++) {
        struct msy_intent intent;
        size_t at = 0;
        while (status == MESHSYNC_OK && msy_request_next(events[i].request, &at, &intent)) {
            if (confirm_adds_data(&intent) && !msy_bytes_equal(intent.collection, last)) {
                last = intent.collection;
                status = confirm_collection(replica, space, last);
            }
            msy_request_skip_alike(events[i].request, &at, &intent);
        }
    }
    return status == MESHSYNC_OK ? msy_commit_group(replica, space, events, count) : status;
}
