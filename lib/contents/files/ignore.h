/* SPDX-License-Identifier: Apache-2.0 */
/* Ignore patterns, with the syntax and meaning of a .gitignore file at the top of the folder. */
#ifndef MSY_FILES_IGNORE_H
#define MSY_FILES_IGNORE_H

#include "base/buf.h"

/* Every pattern is tried on every path, so this bounds the time of a scan too. */
enum { MSY_IGNORE_BYTES_MAX = 65536 };
/* For all conflicting versions together, as text or compiled. */
enum { MSY_IGNORE_SETS_BYTES_MAX = 16 * MSY_IGNORE_BYTES_MAX };

/* Appends the compiled patterns of a text. Later patterns take precedence. Returns E_LIMIT if the
 * text is longer than MSY_IGNORE_BYTES_MAX. */
meshsync_status msy_ignore_parse(meshsync_bytes text, struct msy_buf *patterns);
/* Keeps the patterns that follow from negating the earlier ones. */
meshsync_status msy_ignore_begin_set(struct msy_buf *patterns);
/* True if the path is ignored, given that its directories are not. */
bool msy_ignore_match_entry(meshsync_bytes patterns, meshsync_bytes path, bool is_directory);
/* True if the path or one of its directories is ignored. */
bool msy_ignore_match(meshsync_bytes patterns, meshsync_bytes path, bool is_directory);

#endif
