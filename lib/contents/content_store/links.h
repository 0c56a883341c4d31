/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Patches in the content store (docs/internals/content-store.md).
 *
 * A patch is a content like any other, but has no use. It is received with msy_cstore_write(), read
 * with msy_cstore_read_raw() or a reader, and protected with msy_cstore_hold(). It is cache, unless
 * the store keeps its target as that patch. Such a target reads like any other content.
 *
 * A *link* says what a patch yields. It goes with its patch's bytes, and erasing its target or its
 * base deletes both. Release 0.5 refuses a store that has had a link, so call the functions that
 * record one only if msy_patch_is_enabled().
 */
#ifndef MSY_CONTENT_STORE_LINKS_H
#define MSY_CONTENT_STORE_LINKS_H

#include "content_store/content_store.h"
#include "patch/patch.h"

struct msy_cstore_link {
    struct msy_content_root target;
    struct msy_content_root base; /* Zeroed for a whole copy. It need not be here. */
    struct msy_content_root patch;
    /* This node has built the patch, or applied it on its own. Otherwise the link is only a claim,
     * and the patch may be incomplete. */
    bool is_verified;
};

/* Gets the link to `target` after link->patch. Start with a zeroed `link`. */
meshsync_status msy_cstore_link_next(struct msy_cstore *store,
                                     const struct msy_content_root *target,
                                     struct msy_cstore_link *link);
/* Gets the link of a patch, or returns E_NOT_FOUND. */
meshsync_status msy_cstore_link_of_patch(struct msy_cstore *store,
                                         const struct msy_content_root *patch,
                                         struct msy_cstore_link *link);
/* Records a claim before its patch is fetched. Repeating it succeeds. Returns E_INVALID if the
 * store knows the patch's root as anything else, and E_NOT_FOUND if either content was erased. */
meshsync_status msy_cstore_link_expect(struct msy_cstore *store,
                                       const struct msy_cstore_link *link);
/* Forgets a link and its patch, even if that is held. Does nothing if the target is kept as that
 * patch. A patch that has become a user's file keeps its bytes. */
meshsync_status msy_cstore_link_drop(struct msy_cstore *store, const struct msy_cstore_link *link);

/* Gives unverified access to a local content, however it is stored. Any threads may read at the
 * same time. The struct must not move, and the caller holds the content. */
struct msy_cstore_patch_source {
    struct msy_patch_source source;
    struct msy_cstore *store;
    struct msy_content_root root;
};
void msy_cstore_patch_source_init(struct msy_cstore_patch_source *source, struct msy_cstore *store,
                                  const struct msy_content_root *root);
/* Like msy_cstore_writer_new(), for the bytes of a patch. They are cache, and count as no add.
 * Their link follows with msy_cstore_link_apply_new(). */
meshsync_status msy_cstore_patch_writer_new(struct msy_cstore *store,
                                            struct msy_cstore_writer **writer);

/* Jobs. A job belongs to one thread at a time, and holds the contents that it reads. */

struct msy_cstore_link_job;
/* Gets the verified link between two local contents, and first builds its patch if there is none.
 * `base` is NULL for a whole copy. `threads` is as for msy_patch_apply(). The job fails with
 * E_UNSUPPORTED if no patch saves a tenth, and with E_NOT_FOUND if either content is absent or
 * damaged. */
meshsync_status msy_cstore_link_build_new(struct msy_cstore *store,
                                          const struct msy_content_root *target,
                                          const struct msy_content_root *base, uint32_t threads,
                                          struct msy_cstore_link_job **job);
/* Stores the target of the last of `count` links, each of which follows the one before. Their
 * patches must be complete, and the first base local. The target ends with its lists and a plain
 * file or pack entry, as if msy_cstore_write() had completed it, and the contents between are not
 * stored. The links are recorded, and a single one becomes verified. The job fails with
 * E_STORE_CORRUPT, and stores nothing, unless the result has the target's root. */
meshsync_status msy_cstore_link_apply_new(struct msy_cstore *store,
                                          const struct msy_cstore_link *links, size_t count,
                                          struct msy_cstore_link_job **job);
/* Does about 10 ms of work. Returns E_END once the job has succeeded, and then sets `link`, which
 * may be NULL. After that or a failure, only freeing may follow. */
meshsync_status msy_cstore_link_step(struct msy_cstore_link_job *job, struct msy_cstore_link *link);
/* Does all steps, and returns OK if the job has succeeded. `progress` may be NULL. */
meshsync_status msy_cstore_link_run(struct msy_cstore_link_job *job,
                                    const struct msy_cstore_progress *progress,
                                    struct msy_cstore_link *link);
/* Discards unfinished work. Accepts NULL. */
void msy_cstore_link_job_free(struct msy_cstore_link_job *job);

/* Keeping contents as patches. */

/* Gets the link by which the store keeps `target`, or returns E_NOT_FOUND. */
meshsync_status msy_cstore_own_link(struct msy_cstore *store, const struct msy_content_root *target,
                                    struct msy_cstore_link *link);
/* Gets the next such link whose base or patch is `root`. Start with a zeroed `link`. */
meshsync_status msy_cstore_dependant_next(struct msy_cstore *store,
                                          const struct msy_content_root *root,
                                          struct msy_cstore_link *link);
/* Gives the targets of those links files of their own, which takes as long as copying them. Returns
 * E_STORE_FULL if there is no room for one that must stay. Erasing calls this by itself. */
meshsync_status msy_cstore_free_dependants(struct msy_cstore *store,
                                           const struct msy_content_root *root);

/* For the store itself. */

/* A patch must be smaller than this. */
static inline uint64_t msy_cs_worthwhile_bytes(uint64_t plain_bytes)
{
    return plain_bytes - plain_bytes / 10;
}
/* Like msy_cstore_link_build_new(), for a patch that will replace the target's file. */
meshsync_status msy_cs_link_build_own_new(struct msy_cstore *store,
                                          const struct msy_cstore_link *link,
                                          struct msy_cstore_link_job **job);
/* Gives a local content a complete file in the store, unless it has one. An own link stays. The job
 * fails with E_NOT_FOUND if a chunk is absent or damaged. */
meshsync_status msy_cs_link_copy_new(struct msy_cstore *store, const struct msy_content_root *root,
                                     struct msy_cstore_link_job **job);

#endif
