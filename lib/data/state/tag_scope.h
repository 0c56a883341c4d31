/* SPDX-License-Identifier: Apache-2.0 */
/* The scope of a tag: the one collection whose files it keeps (docs/internals/format.md). The tag
 * is still a cut of the whole space, and its id does not depend on the scope. */
#ifndef MSY_STATE_TAG_SCOPE_H
#define MSY_STATE_TAG_SCOPE_H

#include "state/tag_lookup.h"

struct msy_tag_scope {
    char collection[MESHSYNC_NAME_BYTES_MAX + 1]; /* Empty for the whole space. */
};

/* Reads the scope from a tag's record. One that is malformed counts as none. */
void msy_tag_scope_parse(meshsync_bytes payload, struct msy_tag_scope *scope);
/* Appends the optional elements to a tag's record, which is all of `out` and has the other four. */
meshsync_status msy_tag_record_finish(struct msy_buf *out, bool lists_excluded,
                                      meshsync_bytes excluded, const struct msy_tag_scope *scope);
/* Gets the scope of a tag that was read from `txn`, and that may be dormant. A tag that is not
 * written yet, and so has no name, has none. */
meshsync_status msy_tag_scope_get(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_tag *tag, struct msy_tag_scope *scope);
/* True if the scope includes a collection. "" stands for all, which only the empty scope has. */
static inline bool msy_tag_scope_has(const struct msy_tag_scope *scope, const char *collection)
{
    return scope->collection[0] == '\0' || strcmp(scope->collection, collection) == 0;
}
/* Computes an id that tags share if they have the same data version and the same scope. Without a
 * scope, it is msy_tag_id(). */
meshsync_status msy_tag_scoped_id(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_tag *tag, uint8_t id[MSY_TAG_ID_BYTES]);
/* Like msy_tag_before(), for a recent tag whose scope includes that of `tag`. */
meshsync_status msy_tag_scope_before(struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_tag *tag, struct msy_tag *before);

#endif
