/* SPDX-License-Identifier: Apache-2.0 */
/* The terms of a space of version 2 (docs/internals/format.md, section 7). Its nonce is a hash of
 * them, and its id a hash of the nonce: so nobody can give a space other terms, and a record that
 * has them is right whoever wrote it. */
#ifndef MSY_ACCESS_TERMS_H
#define MSY_ACCESS_TERMS_H

#include "base/buf.h"

enum { MSY_TERMS_NONCE_BYTES = 16, MSY_TERMS_RANDOM_BYTES = 16 };

struct msy_terms {
    bool has_recovery;
    uint8_t recovery[32]; /* Public key that stands above the founder. */
    bool compactable;     /* Nodes may forget changes, and take names of forgotten ones. */
    bool totals;          /* Digests have the totals of counters, and not each increment. */
    bool lenient;         /* Not only administrators change policies, but all with all actions. */
};

/* Appends terms to out. */
meshsync_status msy_terms_write(const struct msy_terms *terms,
                                const uint8_t random[MSY_TERMS_RANDOM_BYTES], struct msy_buf *out);
void msy_terms_nonce(meshsync_bytes bytes, uint8_t nonce[MSY_TERMS_NONCE_BYTES]);
bool msy_terms_read(meshsync_bytes bytes, struct msy_terms *terms);

#endif
