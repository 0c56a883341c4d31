/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves a name that the user has given for a version, which may be a revision of Git. */
#ifndef MSY_WORKCOPY_GIT_NAME_H
#define MSY_WORKCOPY_GIT_NAME_H

#include "workcopy/versions.h"

/* True if the name may be a Git revision that has the path's pin. It needs no node. */
bool msy_wc_name_is_git(const struct msy_wc_call *call, const char *name);
/* Replaces a Git revision with the version that it pins, which lives as long as the report. Other
 * names stay. Returns E_INVALID for a name that means two different versions. */
meshsync_status msy_wc_name_translate(struct msy_wc_call *call, const char **name);
/* Translates a name, and calls msy_wc_version_resolve(). */
meshsync_status msy_wc_name_resolve(struct msy_wc_call *call, const char *name,
                                    struct msy_wc_version *version);

#endif
