/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The terms of a version 2 space are the settings that are fixed when the space is created
 * (docs/internals/format.md, section 7). The space's nonce is a hash of the terms, and the space id
 * is a hash of the nonce. The terms therefore cannot be changed. A record that contains the right
 * terms is valid regardless of its author.
 */
#ifndef MSY_ACCESS_TERMS_H
#define MSY_ACCESS_TERMS_H

#include "base/buf.h"

/* Version 2 adds administrators. Version 3 adds named signers and folded counters. Version 4
 * merges rows by cell. */
enum { MSY_SPACE_VERSION_CELLS = 4, MSY_SPACE_VERSION_DEFAULT = 4, MSY_SPACE_VERSION_MAX = 4 };

enum { MSY_TERMS_NONCE_BYTES = 16, MSY_TERMS_RANDOM_BYTES = 16 };

struct msy_terms {
    bool has_recovery;
    uint8_t recovery[32]; /* Public key that outranks the founder. */
    bool compactable;     /* True if nodes may compact changes and accept compacted changes from
                             peers. */
    bool totals;          /* True if digests hash counter totals instead of individual
                             increments. */
    bool lenient;         /* True if any device with all permissions may change policies. */
    bool version3;        /* True if the space is created with version 3 or later. */
    bool version4;        /* True if the space is created with version 4. */
    char label[MESHSYNC_NAME_BYTES_MAX + 1]; /* The label that every member needs, or "". */
};

static inline uint32_t msy_terms_version(const struct msy_terms *terms)
{
    return !terms->version3 ? 2 : terms->version4 ? 4 : 3;
}

/* Appends the encoded terms to `out`. */
meshsync_status msy_terms_write(const struct msy_terms *terms,
                                const uint8_t random[MSY_TERMS_RANDOM_BYTES], struct msy_buf *out);
void msy_terms_nonce(meshsync_bytes bytes, uint8_t nonce[MSY_TERMS_NONCE_BYTES]);
bool msy_terms_read(meshsync_bytes bytes, struct msy_terms *terms);

#endif
