/* SPDX-License-Identifier: Apache-2.0 */
/* Trims a change, which means dropping some of its ops or redacting their values
 * (docs/internals/format.md, "Trimmed changes"). The header, signature and change hash stay
 * valid. */
#ifndef MSY_WIRE_CHANGE_TRIM_H
#define MSY_WIRE_CHANGE_TRIM_H

#include "wire/change.h"

/*
 * Appends to `out` a copy of the change with some ops dropped or redacted. `forms` holds the new
 * enum msy_op_form of each op. A redacted or dropped op cannot be restored. Only ops that write a
 * value can be redacted, and control records must stay intact. If any op is redacted, the secret
 * from which the salts are derived is removed. Otherwise an attacker could use the secret to test
 * guesses of the redacted value against its hash.
 *
 * Fails with E_STORE_CORRUPT if the ops do not match the Merkle root in the header, or with
 * E_NO_MEMORY.
 */
meshsync_status msy_change_trim(const struct msy_hasher *hasher, const struct msy_change *change,
                                const uint8_t *forms, struct msy_buf *out);

/* The same in slices. The arguments are borrowed until the trimmer is freed. */
struct msy_trimmer; /* Opaque. */
/* Returns NULL if out of memory. */
struct msy_trimmer *msy_trimmer_new(const struct msy_hasher *hasher,
                                    const struct msy_change *change, const uint8_t *forms,
                                    struct msy_buf *out);
/* Returns E_BUSY while slices remain. */
meshsync_status msy_trimmer_slice(struct msy_trimmer *trim);
void msy_trimmer_free(struct msy_trimmer *trim);

#endif
