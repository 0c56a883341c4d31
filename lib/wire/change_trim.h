/* SPDX-License-Identifier: Apache-2.0 */
/* Writes a change again with less in it (docs/internals/format.md, "Trimmed changes"). Its header,
 * its signature and its hash stay valid. */
#ifndef MSY_WIRE_CHANGE_TRIM_H
#define MSY_WIRE_CHANGE_TRIM_H

#include "wire/change.h"

/*
 * Appends the trimmed change to out. forms has an enum msy_op_form for each op, which is at least
 * the one that it has: blank only for values, and whole for control records. A change with a blank
 * op loses its secret, with which the value could be guessed from its hash.
 *
 * E_STORE_CORRUPT: the ops are not those that the header names. E_NO_MEMORY.
 */
meshsync_status msy_change_trim(const struct msy_hasher *hasher, const struct msy_change *change,
                                const uint8_t *forms, struct msy_buf *out);

#endif
