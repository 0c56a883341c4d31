/* SPDX-License-Identifier: Apache-2.0 */
/* The forms of 'share' and 'clone' for pushed paths, which are served but never watched. */
#ifndef MESHNODE_SHARE_PUSHED_H
#define MESHNODE_SHARE_PUSHED_H

#include "share/sharing.h"
#include "versions/versions.h"

int pushed_share(struct cli_context *ctx, const struct msy_wc_lookup *found);
/* `path` may be NULL. */
int pushed_clone(struct cli_context *ctx, const char *ticket, const char *path);
/* Refuses the first of these options that was given. `reason` follows its name. */
int pushed_refuse(struct cli_context *ctx, cli_options options, const char *reason);
/* Returns once the path's storage, if it has one, knows all tickets and keys. */
int pushed_tell_storage(struct sharing *sharing);

#endif
