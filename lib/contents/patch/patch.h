/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The module header of lib/contents/patch, which stores a content as its difference from another
 * (docs/internals/patches.md).
 *
 * A *patch* yields its *target* from a *base*. Its blocks are decoded independently of each other,
 * so a range of the target costs only the blocks that cover it. A patch without a base is a
 * compressed *whole copy*. A *chain* is a series of patches, each on the target of the one before.
 *
 * Invariants:
 * 1. The writer decodes each block before it gives it out.
 * 2. The bytes of a patch do not depend on the number of threads.
 * 3. Any bytes can be opened and read safely, with bounded memory and work. Only the hashes
 *    show that the result is right: msy_patch_apply() checks them, and msy_patch_read() does not.
 * 4. A patch reveals parts of its base, so erasing either content must delete it.
 */
#ifndef MSY_PATCH_PATCH_H
#define MSY_PATCH_PATCH_H

#include "content/content.h"

enum {
    MSY_PATCH_BLOCK_BYTES = 1 << 20,
    MSY_PATCH_WHOLE_BLOCK_BYTES = 128 << 10, /* Without a base, larger blocks gain little. */
    MSY_PATCH_TARGET_BYTES_MIN = 16 << 10,
    MSY_PATCH_FOOTER_BYTES = 95,
    /* The 30 patches that a newcomer may need, a whole copy, and one patch under test. */
    MSY_PATCH_CHAIN_MAX = 32
};
/* The block table is held in memory. */
#define MSY_PATCH_TARGET_BYTES_MAX (UINT64_C(256) << 30)

/* True if this process may write patches. Their use in stores and storages is unfinished, so only
 * the environment variable MESHSYNC_UNFINISHED=patches allows it. Readers do not ask. */
bool msy_patch_is_enabled(void);

struct msy_patch_range {
    uint64_t first, end;
};

/* Random access to bytes. `read` fills all of `buffer`, and is only asked for bytes within `size`.
 * Its failure ends the call that needed the bytes, with the same status. If that call has several
 * threads, they read at the same time. */
struct msy_patch_source {
    meshsync_status (*read)(void *user, uint64_t offset, void *buffer, size_t len);
    void *user;
    uint64_t size;
};

/* Opening. Malformed bytes give E_STORE_CORRUPT, and a later format E_STORE_VERSION. */

struct msy_patch_footer {
    struct msy_content_root target;
    struct msy_content_root base; /* Zeroed in a whole copy. */
    uint32_t table_bytes;         /* Of the block table, which precedes the footer. */
};
/* Reads the last MSY_PATCH_FOOTER_BYTES of a patch. */
meshsync_status msy_patch_footer_decode(meshsync_bytes bytes, struct msy_patch_footer *footer,
                                        meshsync_error *error);

struct msy_patch; /* Immutable, so any threads may share it. */
/* Reads the footer and the block table. `source` is copied, and must work until the patch is
 * closed. */
meshsync_status msy_patch_open(struct msy_alloc *alloc, const struct msy_patch_source *source,
                               struct msy_patch **patch, meshsync_error *error);
/* Accepts NULL. */
void msy_patch_close(struct msy_patch *patch);
const struct msy_patch_footer *msy_patch_footer(const struct msy_patch *patch);

/* Reading. */

/* Yields the target of the last patch, or `plain` itself if there is none. `plain` is the base of
 * the first patch, and is ignored if that is a whole copy. Patches that do not follow each other
 * give E_STORE_CORRUPT. */
struct msy_patch_chain {
    struct msy_patch_source plain;
    const struct msy_patch *patches[MSY_PATCH_CHAIN_MAX];
    uint32_t count;
};

/* Reports each range that a read of `range` would read from the chain's sources, so that a caller
 * can fetch them all at once. `link` is the index of a patch, or -1 for `plain`. */
typedef meshsync_status (*msy_patch_need_fn)(void *user, int32_t link,
                                             struct msy_patch_range range);
meshsync_status msy_patch_needs(struct msy_alloc *alloc, const struct msy_patch_chain *chain,
                                struct msy_patch_range range, msy_patch_need_fn need, void *user);

/* For one thread at a time. It takes about 8 MiB, and keeps the last block that it decoded. */
struct msy_patch_reader;
/* `chain` is copied. */
meshsync_status msy_patch_reader_new(struct msy_alloc *alloc, const struct msy_patch_chain *chain,
                                     struct msy_patch_reader **reader, meshsync_error *error);
/* Accepts NULL. */
void msy_patch_reader_free(struct msy_patch_reader *reader);
/* Reads exactly `len` bytes, without verifying them. Returns E_LIMIT if one block needs over 64 MiB
 * of an earlier version, which a writer that knew the chain has ruled out. A chain of one patch
 * never does. */
meshsync_status msy_patch_read(struct msy_patch_reader *reader, uint64_t offset, void *buffer,
                               size_t len, meshsync_error *error);

/* Both functions run on the calling thread. */
struct msy_patch_sink {
    /* Gets the target in order, as whole chunks. They are unverified until the call succeeds. */
    meshsync_status (*write)(void *user, uint64_t offset, meshsync_bytes chunks);
    /* Optional. Gets the target's list nodes, as from struct msy_tree_builder. */
    meshsync_status (*emit)(void *user, const struct msy_content_root *root, meshsync_bytes node);
    void *user;
};
/* Decodes the whole target of a chain of at least one patch. Returns E_STORE_CORRUPT if the result
 * does not have the root in the last footer. `threads` is 1 for the calling thread alone, or 0 for
 * the processor's cores. */
meshsync_status msy_patch_apply(struct msy_alloc *alloc, const struct msy_patch_chain *chain,
                                uint32_t threads, const struct msy_patch_sink *sink,
                                meshsync_error *error);

/* Writing. */

/* Bytes that the target shares with the base. */
struct msy_patch_match {
    uint64_t offset, base_offset, len;
};

/* The writer trusts that the sources hold the contents that the roots name. A caller that reads a
 * user's file must therefore check afterwards that the file has not changed. */
struct msy_patch_job {
    struct msy_content_root target_root; /* Of MSY_PATCH_TARGET_BYTES_MIN to _MAX bytes. */
    struct msy_content_root base_root;   /* Zeroed for a whole copy. */
    /* Borrowed until the writer is freed, like the arrays below. */
    const struct msy_patch_chain *target;
    const struct msy_patch_chain *base; /* NULL if the base's bytes are not available. */
    /* Without `base`: the identical chunks, in the order of the target and without overlaps. */
    const struct msy_patch_match *matches;
    size_t matches_count;
    /* Optional: the chain by which readers get the base, if that is not `base`. Only its block
     * tables are used, to keep small ranges cheap. */
    const struct msy_patch_chain *lineage;
    uint32_t threads; /* As for msy_patch_apply(). */
};

struct msy_patch_writer;
meshsync_status msy_patch_writer_new(struct msy_alloc *alloc, const struct msy_patch_job *job,
                                     struct msy_patch_writer **writer, meshsync_error *error);
/* Accepts NULL. */
void msy_patch_writer_free(struct msy_patch_writer *writer);
/* Does about 10 ms of work, and gets the next bytes of the patch, which may be none. They are valid
 * until the next call. Returns E_END after the last ones. After a failure, only freeing may follow.
 */
meshsync_status msy_patch_writer_next(struct msy_patch_writer *writer, meshsync_bytes *bytes,
                                      meshsync_error *error);
/* Estimates the size of a job's patch from eight blocks, to choose between bases. It does not look
 * for data that has moved, so the patch may be much smaller. */
meshsync_status msy_patch_estimate(struct msy_alloc *alloc, const struct msy_patch_job *job,
                                   uint64_t *bytes, meshsync_error *error);

#endif
