/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes read keys: devices whose secret many temporary nodes share. The functions are declared
 * in permissions_snapshot.h. */
#include "access/device_name.h"
#include "access/permissions_data.h"
#include "access/record_encoding.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "leaf/path_history.h"

uint64_t msy_perms_read_key(const struct msy_perms *perms, const uint8_t device[32])
{
    uint32_t index = 0;
    return msy_perms_key_grant(perms, msy_perms_find(perms, device, &index));
}

meshsync_status msy_perms_read_key_name(const struct msy_perms *perms, struct msy_store_txn *txn,
                                        uint32_t space, const uint8_t device[32],
                                        char name[MESHSYNC_NAME_BYTES_MAX + 1])
{
    const uint64_t lsn = msy_perms_read_key(perms, device);
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    struct msy_pathlog log;
    struct msy_pathlog_change *change = NULL;
    const struct msy_pathlog_op *ops = NULL;
    uint32_t count = 0;
    if (lsn == 0) {
        return MESHSYNC_OK;
    }
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("access"));
    (void)msy_path_append(path, &len, sizeof path, msy_bytes(device, 32));
    msy_pathlog_init(&log, perms->alloc, txn, space);
    const meshsync_status status = msy_pathlog_change(&log, lsn, &change);
    if (status == MESHSYNC_OK) {
        msy_pathlog_ops(change, msy_bytes(NULL, 0), msy_bytes(path, len), &ops, &count);
    }
    name[0] = '\0';
    for (uint32_t i = 0; i < count; i++) {
        struct msy_pathlog_decoded op;
        struct msy_decision decision;
        meshsync_bytes array;
        msy_pathlog_read(change, &ops[i], &op);
        if (op.kind == MSY_OP_VALUE && msy_control_array(op.payload, &array) &&
            msy_decision_read(array, &decision) && decision.name.len > 0 &&
            msy_device_name_valid(decision.name)) {
            memcpy(name, decision.name.data, decision.name.len);
            name[decision.name.len] = '\0';
        }
    }
    msy_pathlog_fini(&log);
    return status;
}
