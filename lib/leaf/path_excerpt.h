/* SPDX-License-Identifier: Apache-2.0 */
/* Reads one op of a large change in an encrypted store. A scan of an earlier version visits changes
 * in the order of their keys, and would otherwise decrypt a whole change for each key. */
#ifndef MSY_LEAF_PATH_EXCERPT_H
#define MSY_LEAF_PATH_EXCERPT_H

#include "leaf/path_history.h"

/* Like msy_pathlog_change(), but the result may lack the ops at other paths, and its `bytes` may
 * then have only the op. */
meshsync_status msy_pathlog_excerpt(struct msy_pathlog *back, uint64_t lsn,
                                    meshsync_bytes collection, meshsync_bytes path,
                                    struct msy_pathlog_change **out);
/* Like msy_change_parse_some(), for one op of a change or an excerpt. The result is valid until the
 * next call on `back`. */
meshsync_status msy_pathlog_parse_op(struct msy_pathlog *back,
                                     const struct msy_pathlog_change *change,
                                     const struct msy_pathlog_op *op, struct msy_change *parsed);

#endif
