/* SPDX-License-Identifier: Apache-2.0 */
/* Interprets the node option `compat`; see docs/reference/compatibility.md. */
#ifndef MSY_BASE_COMPAT_H
#define MSY_BASE_COMPAT_H

#include <meshsync/options.h>

#include <string.h>

/* Returns the enum meshsync_compat of completed options, which include MESHSYNC_COMPAT. */
static inline int32_t msy_compat_of(const meshsync_options *options)
{
    return options->compat != NULL && strcmp(options->compat, "0.3") == 0 ? MESHSYNC_COMPAT_0_3
                                                                          : MESHSYNC_COMPAT_NONE;
}

#endif
