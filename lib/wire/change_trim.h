/* SPDX-License-Identifier: Apache-2.0 */
/* Trims a change by dropping or redacting ops (docs/internals/format.md, "Trimmed changes"). The
 * header, signature and change hash stay valid. */
#ifndef MSY_WIRE_CHANGE_TRIM_H
#define MSY_WIRE_CHANGE_TRIM_H

#include "wire/change.h"

/*
 * Appends the trimmed change to out. `forms` holds one enum msy_op_form per op, which must not be
 * less than the op's current form. Only value ops can be redacted, and control records must stay
 * intact. A change with a redacted op loses its secret, which would allow guessing the value from
 * its hash.
 *
 * Fails with E_STORE_CORRUPT if the ops do not match the root in the header, or with E_NO_MEMORY.
 */
meshsync_status msy_change_trim(const struct msy_hasher *hasher, const struct msy_change *change,
                                const uint8_t *forms, struct msy_buf *out);

#endif
