/* SPDX-License-Identifier: Apache-2.0 */
/* Matches slash-separated paths against patterns with the wildcards of a .gitignore file. */
#ifndef MSY_BASE_GLOB_H
#define MSY_BASE_GLOB_H

#include <stdbool.h>

#include <meshsync/types.h>

/* Returns whether the pattern matches the whole path, byte by byte. `*`, `?` and `[...]` never
 * match a slash, a component `**` matches any number of components, and a backslash quotes the next
 * byte. A malformed pattern matches nothing. The time is at most the product of the two lengths. */
bool msy_glob_match(meshsync_bytes pattern, meshsync_bytes path);

#endif
