/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes the beginning of a payload as a chain of blocks. */
#include "sync/resume_mark.h"

#include <string.h>

#include "secure/crypto.h"

void msy_resume_mark_set(struct msy_resume_mark *mark, struct msy_resume_chain *chain,
                         meshsync_bytes prefix)
{
    msy_put_be32(mark->len, (uint32_t)prefix.len);
    for (;;) {
        const size_t left = prefix.len - chain->len;
        const meshsync_bytes parts[2] = {
            {chain->digest, sizeof chain->digest},
            {prefix.data + chain->len, left < MSY_FRAGMENT_BYTES ? left : MSY_FRAGMENT_BYTES}};
        msy_hash(mark->digest, sizeof mark->digest, parts, 2);
        if (left < MSY_FRAGMENT_BYTES) {
            return;
        }
        memcpy(chain->digest, mark->digest, sizeof chain->digest);
        chain->len += MSY_FRAGMENT_BYTES;
    }
}

bool msy_resume_mark_matches(const struct msy_resume_mark *mark, struct msy_resume_chain *chain,
                             meshsync_bytes bytes)
{
    struct msy_resume_mark own;
    *chain = (struct msy_resume_chain){.len = 0};
    if (msy_get_be32(mark->len) > bytes.len) {
        return false;
    }
    msy_resume_mark_set(&own, chain, msy_bytes(bytes.data, msy_get_be32(mark->len)));
    return memcmp(own.digest, mark->digest, sizeof own.digest) == 0;
}
