/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the leaves of a pinned tag, in place of a rewind. An op whose change has been discarded
 * becomes an entry with LSN 0, whose origin precedes its payload (wire/tag_item.h).
 */
#ifndef MSY_STATE_TAG_READ_H
#define MSY_STATE_TAG_READ_H

#include "state/cut.h"

/* Configures a new rewind to read at a cut, which it borrows. Unlike msy_cut_apply(), it uses the
 * archive if the cut is that of a pinned tag, and the exclusions that the tag lists. Call
 * msy_cut_retained() as well. */
meshsync_status msy_cut_open(const struct msy_cut *cut, struct msy_rewind *rewind);
/* Like msy_cut_open(), but never uses the archive. Returns E_FORGOTTEN if the tag's exclusions
 * differ from the current ones in compacted history. */
meshsync_status msy_cut_open_history(const struct msy_cut *cut, struct msy_rewind *rewind);
/* Finds the first key of the STATE table in [low, high), or the last, at which the archive has
 * rows. It is valid until the next call with this rewind. Returns E_END if there is none. */
meshsync_status msy_tag_read_seek(struct msy_rewind *rewind, meshsync_bytes low,
                                  meshsync_bytes high, bool descending, meshsync_bytes *key);

/* Finds the op of a STORED item in the log. `path` is that of the item. */
meshsync_status msy_item_locate(struct msy_pathlog *pathlog, meshsync_bytes collection,
                                meshsync_bytes path, const struct msy_item *item,
                                struct msy_pathlog_change **change,
                                const struct msy_pathlog_op **op);
/* Turns row->item, a STORED item, into an OP or ERASED item with an id. Its encoding replaces the
 * content of `out`. `parsed` is scratch. */
meshsync_status msy_item_complete(struct msy_pathlog *pathlog, struct msy_change *parsed,
                                  struct msy_tag_row *row, struct msy_buf *out);
/* Convert between a COUNTER item and the counter of a leaf. */
meshsync_status msy_item_read_counter(const struct msy_item *item, struct msy_leaf *leaf);
meshsync_status msy_item_put_counter(const struct msy_leaf *leaf, struct msy_buf *out);

#endif
