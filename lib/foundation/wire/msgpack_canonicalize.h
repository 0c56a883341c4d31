/* SPDX-License-Identifier: Apache-2.0 */
/* Converts msgpack written by other libraries to the canonical form (docs/internals/format.md,
 * section 1). */
#ifndef MSY_WIRE_MSGPACK_CANONICALIZE_H
#define MSY_WIRE_MSGPACK_CANONICALIZE_H

#include "wire/msgpack_check.h"

/* Converts the single msgpack value in `bytes` to canonical form, with map keys sorted, and appends
 * it to `out`. The output is at most twice as long as the input. Fails with E_INVALID if the input
 * has no canonical form, or with E_NO_MEMORY, and sets the error message. */
meshsync_status msy_msgpack_pack(meshsync_bytes bytes, struct msy_buf *out, meshsync_error *error);

#endif
