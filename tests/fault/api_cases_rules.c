/* SPDX-License-Identifier: Apache-2.0 */
/* The case for the validator. A failure must neither admit nor reveal a bad value. */
#include <meshsync/rules.h>

#include "fault/api_cases.h"

static meshsync_status rules_write(meshsync_space *space, meshsync_error *error)
{
    const meshsync_value bad = {.type = MESHSYNC_VALUE_JSON,
                                .bytes = meshsync_bytes_of("{\"n\":-1}")};
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, "k", NULL);
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_txn_begin(space, &txn, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_put(txn, "ruled", &path, &bad, NULL, error);
        assert_int_not_equal(status, MESHSYNC_OK);
    }
    if (status == MESHSYNC_E_REFUSED &&
        (status = meshsync_txn_use_rules(txn, MESHSYNC_RULES_IGNORE, error)) == MESHSYNC_OK) {
        status = meshsync_txn_put(txn, "ruled", &path, &bad, NULL, error);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    return meshsync_txn_commit(txn, NULL, NULL, error);
}

static meshsync_status rules_read(meshsync_space *space, meshsync_error *error)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    uint64_t keys = 0;
    meshsync_status status = meshsync_snapshot_open(space, &snapshot, error);
    status = status == MESHSYNC_OK
                 ? meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_APPLY, error)
                 : status;
    status =
        status == MESHSYNC_OK ? meshsync_snapshot_count(snapshot, "ruled", &keys, error) : status;
    assert_int_equal(keys, 0);
    status = status == MESHSYNC_OK ? meshsync_quarantine_open(snapshot, "ruled", NULL, &scan, error)
                                   : status;
    if (status == MESHSYNC_OK &&
        (status = meshsync_scan_next(scan, &entry, error)) == MESHSYNC_OK) {
        assert_string_equal(meshsync_scan_reason(scan), "n -1 < minimum 0");
    }
    static char text[MESHSYNC_RULES_COPY_BYTES_MAX];
    meshsync_rules_status result = {.size = sizeof result};
    status = status == MESHSYNC_OK ? meshsync_rules_copy(snapshot, "ruled", text, error) : status;
    meshsync_snapshot_close(snapshot);
    if (status == MESHSYNC_OK &&
        (status = meshsync_rules_get_status(space, "ruled", 1, &result, error)) == MESHSYNC_OK) {
        assert_int_equal(result.quarantined, 1);
    }
    return status;
}

meshsync_status case_rules(struct api_world *world)
{
    meshsync_space *space = world->spaces[0];
    meshsync_error *error = &world->error;
    meshsync_status status = meshsync_rules_enable(world->nodes[0], error);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_EXISTS) {
        status = meshsync_collection_ensure(space, "ruled", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                            NULL, 0, error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_rules_set(space, "ruled", "{\"properties\":{\"n\":{\"minimum\":0}}}", 0,
                                    error);
    }
    status = status == MESHSYNC_OK ? rules_write(space, error) : status;
    return status == MESHSYNC_OK ? rules_read(space, error) : status;
}
