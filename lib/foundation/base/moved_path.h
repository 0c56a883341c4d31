/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the move of one path to its neighbours, as when a project is renamed. */
#ifndef MSY_BASE_MOVED_PATH_H
#define MSY_BASE_MOVED_PATH_H

#include <stdbool.h>
#include <stddef.h>

/* Gets the place of `path`, supposing that a directory above both it and `then` has moved, which
 * took `then` to `now`. Returns false if no move explains that. The paths are canonical or "". */
bool msy_moved_path(const char *path, const char *then, const char *now, char *out, size_t size);

#endif
