/* SPDX-License-Identifier: Apache-2.0 */
/* Confirms that the storage can serve the tags that this device has made in a pushed path. Another
 * member may have pruned or compacted before it saw them (docs/internals/packs.md). */
#ifndef MSY_STORAGE_PACK_TAGS_H
#define MSY_STORAGE_PACK_TAGS_H

#include "storage/pack_map.h"

struct msy_tag_sources {
    /* A tag whose files the caller has confirmed since its envelope, or NULL. */
    const char *confirmed;
    /* Adds those files of a tag that the working copy has. NULL without a working copy. */
    meshsync_status (*restock)(void *user, const char *tag);
    void *user;
    /* That of the working copy, or NULL. Tags of another scope are neither restocked nor named. */
    const char *collection;
};

/* Uploads the log's news, and then whatever the storage lacks of the tags that no earlier call has
 * confirmed. Without such tags, it makes no request. If a file is nowhere, it succeeds and names
 * the tag or version in *lack, with E_STATE. That recurs until the file returns or the tag is
 * deleted. */
meshsync_status msy_packs_confirm_tags(struct msy_packs *packs,
                                       const struct msy_tag_sources *sources, meshsync_error *lack);
/* If the last read has found a new snapshot, adds the data of those tags to the next envelope. Call
 * it before that envelope, and before making a tag, which the snapshot then does not concern. */
meshsync_status msy_packs_offer_tags(struct msy_packs *packs);

#endif
