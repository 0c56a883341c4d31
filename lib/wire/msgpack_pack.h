/* SPDX-License-Identifier: Apache-2.0 */
/* Turns msgpack of other libraries into the canonical form (docs/internals/format.md, section
 * 1). */
#ifndef MSY_WIRE_MSGPACK_PACK_H
#define MSY_WIRE_MSGPACK_PACK_H

#include "wire/msgpack_check.h"

/* Appends the canonical form of the one value in bytes, at most twice as long. Sorts the keys of
 * maps. E_INVALID, with words: there is no such form. E_NO_MEMORY. */
meshsync_status msy_msgpack_pack(meshsync_bytes bytes, struct msy_buf *out, meshsync_error *error);

#endif
