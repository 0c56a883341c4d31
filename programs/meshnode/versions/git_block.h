/* SPDX-License-Identifier: Apache-2.0 */
/* The marked lines that 'git install' adds to a hook or to the attributes. */
#ifndef MESHNODE_VERSIONS_GIT_BLOCK_H
#define MESHNODE_VERSIONS_GIT_BLOCK_H

#include "base/buf.h"

#define GIT_BLOCK_BEGIN "# meshsync begin: 'meshnode git uninstall' removes these lines.\n"
#define GIT_BLOCK_END "# meshsync end\n"

/* Sets `after` to `before` with `lines` as its block, or without one if they are NULL. A new block
 * goes to the offset `at`. Returns an errno value, which is EBADMSG for a part of a block. */
int git_block_edit(const struct msy_buf *before, struct msy_buf *after, size_t at,
                   const char *lines);
/* Returns the length of the first line of a script for a POSIX shell, or else 0. */
size_t git_block_shell_line(const struct msy_buf *text);

#endif
