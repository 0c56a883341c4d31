/* SPDX-License-Identifier: Apache-2.0 */
/* Commits control records, which hold the metadata of a space. All functions block. */
#ifndef MSY_NODE_CONTROL_WRITE_H
#define MSY_NODE_CONTROL_WRITE_H

#include "node/common.h"

/* Buffer size for the fixed-size elements of a control record. */
enum { MSY_ADMIN_RECORD_BYTES = 512 };

/* Sets this device's name in the space. "" removes the name. */
meshsync_status msy_admin_name(meshsync_space *space, const char *name, meshsync_error *error);
/* Commits one write to a control record. record->payload must be a plain msgpack array, which this
 * function encodes as a value. If `token` is not NULL, it receives the version of the change.
 * Returns E_CONFLICT if record->condition does not hold. */
meshsync_status msy_admin_write(meshsync_space *space, const struct msy_intent *record,
                                meshsync_token *token, meshsync_error *error);
/* The same, but signed by the node's next key or an old key, without superseding other values.
 * `version` is the change format that the record needs. */
meshsync_status msy_admin_write_as(meshsync_space *space, const uint8_t seed[32], uint32_t version,
                                   const struct msy_intent *record, meshsync_error *error);
/* The same for records that were made from the state at `lsn` (see struct msy_replica_event). */
meshsync_status msy_admin_write_from(meshsync_space *space, const struct msy_intent *records,
                                     size_t count, uint64_t lsn, meshsync_token *token,
                                     meshsync_error *error);
/* Adds a write like that of msy_admin_write() to a request. */
meshsync_status msy_admin_add(struct msy_request *request, const struct msy_intent *record,
                              meshsync_error *error);
/* Commits one control record. `parts` lists the components of the record's path, and `array` is the
 * record's msgpack value. */
meshsync_status msy_admin_record(meshsync_space *space, const meshsync_bytes *parts,
                                 size_t parts_count, enum meshsync_condition_kind condition,
                                 meshsync_bytes array, meshsync_error *error);

#endif
