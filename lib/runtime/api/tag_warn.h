/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes a version that has failed in a roll-out. */
#ifndef MSY_API_TAG_WARN_H
#define MSY_API_TAG_WARN_H

#include <meshsync/types.h>

/* Returns E_REFUSED if the version of the tag has failed. `space` is the object, not its handle. */
meshsync_status msy_tag_check_failures(meshsync_space *space, const char *tag,
                                       meshsync_error *error);

#endif
