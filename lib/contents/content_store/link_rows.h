/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rows of links, and the flags that follow from them. These functions run inside an operation.
 *
 * A content with MSY_CS_PATCHED has one *own* link, by which the store can yield its bytes. It
 * *depends* on that link's base and patch unless it also has a complete file. Only a content that
 * is no base gets an own link, so links form no cycle, and a lineage never grows at its start.
 */
#ifndef MSY_CONTENT_STORE_LINK_ROWS_H
#define MSY_CONTENT_STORE_LINK_ROWS_H

#include "content_store/links.h"
#include "content_store/record.h"

enum { MSY_CS_LINEAGE_MAX = 30 };
enum msy_cs_role { MSY_CS_AS_BASE = 'b', MSY_CS_AS_PATCH = 'p', MSY_CS_AS_TARGET = 't' };

struct msy_cs_link {
    struct msy_cstore_link is;
    uint8_t position; /* Versions since the last whole copy, or 0 unless it is an own link. */
};
/* A user can store any bytes, and a peer can name any root as a patch. */
static inline bool msy_cs_is_users_file(const struct msy_cs_fields *fields)
{
    return fields->uses + fields->adds + fields->pins + fields->copies + fields->stale_copies > 0 ||
           (fields->flags & MSY_CS_HAS_EXTENTS) != 0;
}

static inline bool msy_cs_link_agrees(const struct msy_cstore_link *a,
                                      const struct msy_cstore_link *b)
{
    return msy_cs_root_equal(&a->target, &b->target) && msy_cs_root_equal(&a->base, &b->base);
}

bool msy_cs_link_get(struct msy_cstore *store, const struct msy_content_root *patch,
                     struct msy_cs_link *link);
/* Gets the link after link->is.patch in which `root` has this role. Start with a zeroed `link`. */
bool msy_cs_link_next(struct msy_cstore *store, const struct msy_content_root *root,
                      enum msy_cs_role role, struct msy_cs_link *link);
/* Gets an own link, after link->is.patch, whose base or patch is `root`. */
bool msy_cs_dependant_next(struct msy_cstore *store, const struct msy_content_root *root,
                           struct msy_cs_link *link);
bool msy_cs_own_link(struct msy_cstore *store, const struct msy_content_root *target,
                     struct msy_cs_link *link);
/* Records a link, or fails with E_NOT_FOUND if either content was erased. It replaces a claim for
 * the same patch, and never weakens a verified link. */
void msy_cs_link_record(struct msy_cstore *store, const struct msy_cstore_link *link);
/* Makes a verified link the own one of its target. A target without a complete file becomes
 * stored. */
void msy_cs_link_own(struct msy_cstore *store, const struct msy_cs_link *link);
/* Deletes the link of the patch `root`, which is no own link, and the patch's bytes unless a user
 * has stored them. A held patch is left with `flags_if_held`. */
void msy_cs_link_discard(struct msy_cstore *store, const struct msy_content_root *root,
                         uint64_t flags_if_held);
/* Deletes the links and patches from or to a content, on which nothing depends any more. */
void msy_cs_links_erase(struct msy_cstore *store, const struct msy_content_root *root);

/* Own links in the order in which they are applied. */
struct msy_cs_lineage {
    struct msy_content_root first; /* The base of the first patch. */
    struct msy_content_root patches[MSY_PATCH_CHAIN_MAX];
    uint32_t count;
};
/* Gets the links that lead to a content. Unless `is_whole`, they start at the nearest earlier
 * content that has a complete file. */
void msy_cs_lineage_of(struct msy_cstore *store, const struct msy_content_root *root, bool is_whole,
                       struct msy_cs_lineage *lineage);

/* For msy_cs_save(). The first clears the flags that a change has outdated. The second then updates
 * the rows and the linked contents, and loads the record again. */
void msy_cs_links_prepare(struct msy_cs_record *record);
void msy_cs_links_follow(struct msy_cstore *store, struct msy_cs_record *record,
                         const struct msy_cs_fields *was);

#endif
