/* SPDX-License-Identifier: Apache-2.0 */
/* Writes erasures, and waits while the writer carries them out (replica/erasure.h). */
#ifndef MSY_NODE_ERASURE_H
#define MSY_NODE_ERASURE_H

#include <meshsync/erase.h>

#include "node/common.h"

/* The type of a collection whose values can be erased. E_NOT_FOUND, E_TYPE, E_UNSUPPORTED, with
 * words. */
meshsync_status msy_erasure_type(meshsync_space *space, const char *collection, int32_t *type,
                                 meshsync_error *error);
/* keys stands for erasure->paths: encoded, each after its be16 length. Blocks. */
meshsync_status msy_erasure_run(meshsync_space *space, const meshsync_erasure *erasure,
                                meshsync_bytes keys, meshsync_erase_report *report,
                                meshsync_error *error);

#endif
