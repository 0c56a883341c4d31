/* SPDX-License-Identifier: Apache-2.0 */
/* Carries tags in bundles, as the TAG messages that a peer would request and send. */
#ifndef MSY_ARCHIVE_BUNDLE_TAGS_H
#define MSY_ARCHIVE_BUNDLE_TAGS_H

#include "archive/bundle_file.h"

/* Writes a request for each tag that this node must fetch. */
meshsync_status msy_bundle_put_tag_requests(struct msy_bundle *bundle, struct msy_store_txn *txn,
                                            uint32_t space);
/* Adds the content of a base's TAG message to base->wanted if it is a request. Returns E_END if it
 * is not. */
meshsync_status msy_bundle_note_tag_request(struct msy_bundle *base, meshsync_bytes content);
/* Writes the tags that `base` requested. If the bundle has an image, also writes the tags whose
 * changes the creator of `base` lacks. */
meshsync_status msy_bundle_put_tags(struct msy_bundle *bundle, struct msy_store_txn *txn,
                                    uint32_t space, const struct msy_bundle *base);
/* Handles the content of a TAG message. If `space` is NULL, only checks it. */
meshsync_status msy_bundle_apply_tag(struct msy_bundle *bundle, const meshsync_space *space,
                                     meshsync_bytes content);
/* Gives a space the data of a tag that it wants, if a copy of it on another node can read that. */
meshsync_status msy_bundle_copy_tag(struct msy_bundle *bundle, const meshsync_space *from,
                                    const meshsync_space *to, const uint8_t *id);

struct msy_tag;
/* Sets *lacks if `theirs` does not cover the changes of a tag. */
meshsync_status msy_bundle_lacks_tag(struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_tag *tag, const struct msy_vector *theirs,
                                     bool *lacks);

#endif
