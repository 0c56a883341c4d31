/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes the image of a cut from local data, in short steps, and stores its rows as the pins of a
 * slot (log/pins.h). The image depends only on the changes in the cut and on which are excluded.
 *
 * The job starts from the held snapshots that the new one contains, and reads only their rows and
 * the changes that they do not seal. While it runs, the space must not be compacted, and those
 * snapshots must keep their rows. Commits, erasures and access decisions may continue.
 */
#ifndef MSY_REPLICA_IMAGE_BUILD_H
#define MSY_REPLICA_IMAGE_BUILD_H

#include "log/log.h"
#include "replica/replica.h"

struct msy_image_job; /* Opaque. */

enum msy_image_outcome {
    MSY_IMAGE_MORE = 0,
    MSY_IMAGE_DONE = 1,
    /* The image needs a change or an op that this node lacks or has discarded, or the store has
     * stubs that are unreconciled or that the cut does not account for. */
    MSY_IMAGE_CANNOT_COMPUTE = 2,
    MSY_IMAGE_INVALID = 3 /* The cut omits a cause of one of its changes. */
};

struct msy_image_result {
    enum msy_image_outcome outcome;
    /* The remaining members are set with MSY_IMAGE_DONE. */
    uint8_t digest[MSY_IMAGE_DIGEST_BYTES];
    uint64_t image_bytes; /* The size of a download from this node, without EXTRA rows. */
    uint64_t hlc;
    /* False if the job relied on dead marks, or the cut has a fork. A different digest then does
     * not prove that the other node is wrong. */
    bool exact;
};

/*
 * Describes a cut for a certificate. `cut` is a causally closed version vector of this node, with
 * chain ids and at least 8 bytes of each hash. Replaces `tips` with its entries, and `excluded`
 * with the changes in it that this node excludes now. Returns E_LIMIT if there are too many.
 */
meshsync_status msy_image_describe(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_vector *cut, struct msy_buf *tips,
                                   struct msy_buf *excluded);

/* The first half of msy_image_describe(). */
meshsync_status msy_image_describe_tips(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_vector *cut, struct msy_buf *tips);

struct msy_image_listing {
    uint64_t lsn; /* The next change, which is 0 at first. */
    bool omits;   /* True if an excluded change was left out because it is compacted. */
};
/* The second half. Adds up to `count` changes to `excluded`. Returns E_BUSY if more remain. */
meshsync_status msy_image_describe_excluded(struct msy_store_txn *txn, uint32_t space,
                                            const struct msy_vector *cut, uint64_t count,
                                            struct msy_image_listing *listing,
                                            struct msy_buf *excluded);

/*
 * Creates a job for an existing slot in the state MSY_SLOT_BUILDING. Only the cut, the excluded
 * changes and the flags of the slot's certificate are used. With MSY_CERT_FORCED, the dead marks of
 * an unreconciled store are trusted. `hash_key` is 16 secret bytes. Returns NULL if out of memory.
 *
 * The job first deletes any rows of the slot, so after a crash a new job can take the slot over.
 */
struct msy_image_job *msy_image_job_new(struct msy_alloc *alloc, uint32_t space, uint32_t slot,
                                        const uint8_t *hash_key);
void msy_image_job_free(struct msy_image_job *job); /* Accepts NULL. */
/*
 * Works in a write transaction until the limiter ends the step, or the outcome is final. A NULL
 * limiter never ends it. If the step fails or its transaction is not committed, free the job.
 *
 * The job never changes the slot itself. After a final outcome, the caller holds or releases it.
 */
meshsync_status msy_image_job_step(struct msy_image_job *job, struct msy_store_txn *txn,
                                   struct msy_replica_limiter *limiter,
                                   struct msy_image_result *result);

#endif
