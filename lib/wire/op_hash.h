/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the hash of a single op apart from its change (docs/internals/format.md, section 3).
 * Implemented in change_hash.c. */
#ifndef MSY_WIRE_OP_HASH_H
#define MSY_WIRE_OP_HASH_H

#include "wire/change.h"

enum {
    MSY_OP_KILL_BYTES = 36,
    MSY_OP_SALTS_BYTES = 2 * MSY_SALT_BYTES,
    MSY_OP_REDACTED_SALTS_BYTES = MSY_SALT_BYTES + MSY_CHANGE_HASH_BYTES
};

/* Everything that the hash of an op covers. The byte strings are borrowed. */
struct msy_op_inputs {
    uint32_t index, kind;
    meshsync_bytes collection, path, payload;
    meshsync_bytes salts; /* For a redacted op, the path's salt and the hash of the payload. */
    meshsync_bytes kills; /* MSY_OP_KILL_BYTES for each op that it supersedes. */
};

/* These two functions append the salts and the kill references of the one op that
 * msy_change_parse_some() has parsed. `index` is its index in the whole change. */
void msy_op_put_salts(const struct msy_hasher *hasher, const struct msy_change *change,
                      uint32_t index, struct msy_buf *out);
void msy_op_put_kills(const struct msy_change *change, struct msy_buf *out);
/* Computes the salts that the op has once its value is redacted. */
void msy_op_redact(const struct msy_hasher *hasher, const struct msy_op_inputs *op,
                   uint8_t salts[MSY_OP_REDACTED_SALTS_BYTES]);
void msy_op_hash(const struct msy_hasher *hasher, const struct msy_op_inputs *op,
                 uint8_t hash[MSY_CHANGE_HASH_BYTES]);

#endif
