/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the digest by which two peers agree on the beginning of a payload. */
#ifndef MSY_SYNC_RESUME_MARK_H
#define MSY_SYNC_RESUME_MARK_H

#include "wire/message_fragment.h"

/* The digest of the whole blocks so far, which saves hashing a growing prefix again. Start with
 * zeros. */
struct msy_resume_chain {
    size_t len;
    uint8_t digest[16];
};

/* Sets the length and the digest of `mark`. */
void msy_resume_mark_set(struct msy_resume_mark *mark, struct msy_resume_chain *chain,
                         meshsync_bytes prefix);
/* Returns true if `mark` describes a prefix of `bytes`. Restarts `chain`. */
bool msy_resume_mark_matches(const struct msy_resume_mark *mark, struct msy_resume_chain *chain,
                             meshsync_bytes bytes);

#endif
