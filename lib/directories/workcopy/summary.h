/* SPDX-License-Identifier: Apache-2.0 */
/* The summary of a storage's log: the recent versions and their listings, from which a job pulls
 * without the log (docs/internals/summary.md). It is a cache, so no failure to use or write it
 * fails a call. Any holder of a storage key can forge it, so only the pin vouches for its files. */
#ifndef MSY_WORKCOPY_SUMMARY_H
#define MSY_WORKCOPY_SUMMARY_H

#include "storage/log_summary.h"
#include "workcopy/versions.h"

enum {
    MSY_WC_SUMMARY_VERSIONS_MAX = 63, /* Each has a bit in a piece's `users`. */
    MSY_WC_SUMMARY_PLACES = 63        /* The bit of the places of the first version's contents. */
};

struct msy_wc_summary_piece {
    uint8_t id[MSY_PACK_ID_BYTES];
    uint8_t hash[16], bytes[4]; /* Of its plaintext. */
    uint8_t users[8];
};

/* A root. Its pointers are into its encoding. */
struct msy_wc_summary {
    uint64_t erasures, access; /* See struct msy_summary_basis. */
    struct msy_wc_heads heads;
    uint32_t count;
    meshsync_bytes versions[MSY_WC_SUMMARY_VERSIONS_MAX]; /* Each starts with its id. */
    const struct msy_wc_summary_piece *pieces;
    size_t pieces_count;
};

static inline bool msy_wc_summary_uses(const struct msy_wc_summary_piece *piece, uint32_t user)
{
    return (msy_get_be64(piece->users) >> user & 1) != 0;
}

/* ---- summary_format.c. Decoders return E_PROTOCOL for malformed bytes. ---- */

/* Appends the start of a root. Its versions, and then its pieces, follow. */
meshsync_status msy_wc_summary_encode(const struct msy_wc_summary *summary, struct msy_buf *out);
meshsync_status msy_wc_summary_decode(meshsync_bytes bytes, struct msy_wc_summary *summary);
/* `is_behind` says that "main" is neither the version nor one of its ancestors. */
meshsync_status msy_wc_summary_version_encode(const struct msy_wc_version *version, bool is_behind,
                                              struct msy_buf *out);
/* Returns E_NOT_FOUND if the summary lacks the version with this id and hash. */
meshsync_status msy_wc_summary_find(const struct msy_wc_summary *summary,
                                    const struct msy_wc_ref *ref, uint32_t *index,
                                    struct msy_wc_version *version, bool *is_behind);
meshsync_status msy_wc_summary_entry_encode(const struct msy_wc_entry *entry, struct msy_buf *out);
/* Adds the entries of a piece to an unfinished listing. */
meshsync_status msy_wc_summary_entries_decode(struct msy_wc_call *call, meshsync_bytes piece,
                                              struct msy_wc_listing *listing);

/* ---- summary_write.c ---- */

/* Brings the summary up to date after a write. `pushed` is a version that it must have, or NULL. */
meshsync_status msy_wc_summary_write(struct msy_wc_call *call, struct msy_packs *packs,
                                     const char *pushed);
/* The same for call->storage. A failure is only a note, unless the call was cancelled. */
meshsync_status msy_wc_summary_renew(struct msy_wc_call *call, const char *pushed);

/* ---- summary_read.c ---- */

/* A pinned version that a job has found in the summary. */
struct msy_wc_summarized {
    struct msy_storage *session;
    struct msy_packs *packs; /* They read its contents. */
    struct msy_wc_heads heads;
    struct msy_wc_version version;
    struct msy_wc_listing files;
    bool is_behind;
};

/* Reads the pinned version from the storage at `url`, or at that of the key for NULL. Returns E_END
 * if only the log can tell, and another failure only if the log would meet it too. A base must be
 * in the summary as well, which shows that it is neither pruned nor partly erased. Call
 * msy_wc_summarized_fini() in any case. */
meshsync_status msy_wc_summarized_read(struct msy_wc_call *call, const char *url,
                                       struct msy_wc_summarized *found);
void msy_wc_summarized_fini(struct msy_wc_summarized *found);

#endif
