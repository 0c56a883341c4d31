/* SPDX-License-Identifier: Apache-2.0 */
/* The records of a path's versions and heads (docs/internals/versions.md). Any writer of the space
 * can forge them, so they are validated, and every walk through them is bounded. The functions take
 * and return the short names of call->collection, and know no version of another path. */
#ifndef MSY_WORKCOPY_VERSIONS_H
#define MSY_WORKCOPY_VERSIONS_H

#include "workcopy/listing.h"

#define MSY_WC_MAIN "main"
#define MSY_WC_ID_PREFIX "push-"
#define MSY_WC_HEAD_KEY "head"
enum {
    MSY_WC_ID_RANDOM_BYTES = 8,
    MSY_WC_ID_BYTES = 22,
    MSY_WC_HEADS_MAX = 64, /* Further heads are not listed, and only a forced push replaces them. */
    MSY_WC_PARENTS_MAX = MSY_WC_HEADS_MAX + MSY_WC_MERGED_MAX + 1,
    MSY_WC_CONTEXT_BYTES_MAX = 2048
};

struct msy_wc_version {
    struct msy_wc_ref ref;
    uint64_t depth; /* Exceeds that of each parent. */
    uint64_t files, bytes;
    bool is_file;
    bool is_detached;  /* Its push did not move "main". */
    bool is_on_branch; /* The cause was Git's branch, and not MESHSYNC_WORKCOPY_DETACH. */
    uint32_t parents_count;
    char parents[MSY_WC_PARENTS_MAX][MSY_WC_ID_BYTES];
    char token[2 * MESHSYNC_TOKEN_BYTES_MAX]; /* The data version that was tagged. */
    char tag[MSY_WC_NAME_BYTES]; /* The tag that the push gave it, unless that is deleted. */
    char message[MESHSYNC_TAG_NOTE_BYTES_MAX + 1];
    char collection[MSY_WC_COLLECTION_BYTES];

    /* These are not part of the record. */
    bool is_pruned;
    uint64_t hlc;
    uint8_t digest[MESHSYNC_DIGEST_BYTES]; /* That of its tags. */
    char author[MSY_WC_NAME_BYTES];
};

struct msy_wc_heads {
    uint32_t count;
    char ids[MSY_WC_HEADS_MAX][MSY_WC_ID_BYTES]; /* Newest first. */
    char main[MSY_WC_ID_BYTES];                  /* "" unless there is exactly one head. */
    size_t context_len;                          /* 0 if the context is too long. */
    uint8_t context[MSY_WC_CONTEXT_BYTES_MAX];
};

struct msy_wc_tag {
    char name[MSY_WC_NAME_BYTES];
    uint8_t
        digest[MESHSYNC_DIGEST_BYTES];   /* Equal for all tags of a version. Zeros for an alias. */
    char scope[MSY_WC_COLLECTION_BYTES]; /* The collection of a project's path, or "". */
    bool is_ambiguous;
};
enum msy_wc_seek { MSY_WC_EXACT, MSY_WC_NEXT, MSY_WC_TARGET /* Follows aliases. */ };
/* `name` may be out->name. */
meshsync_status msy_wc_tag_get(struct msy_wc_call *call, const char *name, enum msy_wc_seek seek,
                               struct msy_wc_tag *out);
static inline bool msy_wc_tag_names(const struct msy_wc_tag *tag,
                                    const struct msy_wc_version *version)
{
    return !version->is_pruned && memcmp(tag->digest, version->digest, sizeof tag->digest) == 0;
}
/* True if a failure concerns only one version, which is missing or invalid. */
static inline bool msy_wc_is_unusable(meshsync_status status)
{
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ||
           status == MESHSYNC_E_PROTOCOL || status == MESHSYNC_E_UNSUPPORTED;
}

/* Gets the text of a key such as "branch", or "" if there is none or it does not fit. `collection`
 * qualifies the key. */
meshsync_status msy_wc_setting_get(struct msy_wc_call *call, const char *collection,
                                   const char *name, char *text, size_t size);

bool msy_wc_is_id(meshsync_bytes name);
meshsync_status msy_wc_version_encode(const struct msy_wc_version *version, struct msy_buf *out);
/* Returns E_PROTOCOL or E_UNSUPPORTED. Leaves the name empty. */
meshsync_status msy_wc_version_decode(meshsync_bytes bytes, struct msy_wc_version *version);

/* Gets a version by its id, even a pruned one. Returns E_NOT_FOUND if the node lacks it. */
meshsync_status msy_wc_version_get(struct msy_wc_call *call, const char *id,
                                   struct msy_wc_version *version);
/* Gets a version by any name. Returns E_NOT_FOUND for an unknown one, E_FORGOTTEN for a pruned one,
 * and E_CONFLICT for "main" while there are several heads. */
meshsync_status msy_wc_version_resolve(struct msy_wc_call *call, const char *name,
                                       struct msy_wc_version *version);
/* Reads a version's files. Sets *is_exact to whether they have its listing hash. */
meshsync_status msy_wc_version_files(struct msy_wc_call *call, const struct msy_wc_version *version,
                                     struct msy_wc_listing *listing, bool *is_exact);
meshsync_status msy_wc_heads_get(struct msy_wc_call *call, struct msy_wc_heads *heads);
bool msy_wc_is_head(const struct msy_wc_heads *heads, const char *id);
/* Returns E_CONFLICT with a message that names two of the heads. */
meshsync_status msy_wc_heads_fail(struct msy_wc_call *call, const struct msy_wc_heads *heads);
/* Finds the nearest version from which `theirs` and one of `ours` derive, or "". That may be one of
 * the given versions. The cost is their distance from it. */
meshsync_status msy_wc_ancestor(struct msy_wc_call *call, const char *const *ours, size_t count,
                                const char *theirs, char ancestor[MSY_WC_ID_BYTES]);

#endif
