/* SPDX-License-Identifier: Apache-2.0 */
/* Bundles: files that carry the messages of a sync session, for offline transfer
 * (docs/internals/bundle-format.md). A bundle consists of a header, the creator's version vector as
 * VECTOR messages, its signed snapshots as SNAPSHOT and IMAGE messages, the changes as CHANGES
 * messages, and a chained hash over all of these. */
#ifndef MSY_ARCHIVE_BUNDLE_H
#define MSY_ARCHIVE_BUNDLE_H

#include <meshsync/bundle.h>

#include "node/common.h"

enum msy_bundle_content { MSY_BUNDLE_VECTOR_ONLY = 0, MSY_BUNDLE_CHANGES = 1 };

struct msy_bundle;

/* The options of one call, and the callbacks that copy its contents. */
struct msy_bundle_job {
    enum msy_bundle_content content;
    const char *adopt_as; /* Unless NULL, create the bundle's space under this name. */
    bool trusted, compresses;
    uint64_t secrecy;       /* 0, MESHSYNC_ARCHIVE_ENCRYPT, _PLAINTEXT or _AUDIT. */
    bool skips_redacted;    /* Unless trusted, leave out redacted changes instead of failing. */
    bool has_files;         /* This node has a content store for the space. */
    bool has_tail;          /* Contents follow the checksum. */
    meshsync_bytes missing; /* Encoded MISSING and HELD messages. */
    /* Called with the state that the written changes lead to. */
    meshsync_status (*select)(void *user, meshsync_snapshot *state, struct msy_bundle *base);
    /* Called after the checksum is written, and after the changes are applied. */
    meshsync_status (*written)(void *user, struct msy_bundle *bundle);
    meshsync_status (*applied)(void *user, struct msy_bundle *bundle, meshsync_space *space);
    void *user;
};

/* Writes a bundle to `path`. `base` is the path of another bundle, or NULL. If `base` is given, the
 * new bundle omits the changes that the creator of `base` already had. */
meshsync_status msy_bundle_write(meshsync_space *space, const char *path, const char *base,
                                 const struct msy_bundle_job *job, meshsync_bundle_info *info,
                                 meshsync_error *error);
meshsync_status msy_bundle_apply(meshsync_node *node, const char *path,
                                 const struct msy_bundle_job *job, meshsync_bundle_info *info,
                                 meshsync_error *error);

/* A flag in the base of a requested tag: it may be sent against another requested tag instead. */
enum { MSY_REQUEST_CHAINS = 16 };

/* An excerpt is the messages of a bundle without its header and vector. */
struct msy_bundle_excerpt {
    struct msy_store_txn *txn;
    uint32_t space;
    const struct msy_vector *base, *tips; /* It has the changes after one, up to the other. */
    meshsync_bytes tags; /* Tags to add, each as its id and an enum msy_page_base. */
    bool certificates;   /* Add those of the signed snapshots even if no image is needed. */
};
meshsync_status msy_bundle_put_excerpt(struct msy_bundle *bundle,
                                       const struct msy_bundle_excerpt *excerpt);
/* Checks and applies an excerpt. Its last changes may stay in *batch, which starts as NULL, so that
 * many excerpts share a commit. The caller must end with msy_bundle_submit(). */
meshsync_status msy_bundle_apply_excerpt(struct msy_bundle *bundle, const meshsync_space *space,
                                         bool trusted, struct msy_work **batch);
/* Sets *may if the stored access records and those in the excerpt let its sender redact. */
meshsync_status msy_bundle_may_redact(struct msy_bundle *bundle, const meshsync_space *space,
                                      const uint8_t sender[32], bool *may);
/* Submits the changes in *work, if any, to the writer thread, and counts them in bundle->info. */
meshsync_status msy_bundle_submit(struct msy_bundle *bundle, const meshsync_space *space,
                                  struct msy_work **work);

#endif
