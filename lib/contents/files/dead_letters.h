/* SPDX-License-Identifier: Apache-2.0 */
/* Extends erasures to the dead letters that meshnode's sources have left in the store, so that
 * they also go if another program erases. */
#ifndef MSY_FILES_DEAD_LETTERS_H
#define MSY_FILES_DEAD_LETTERS_H

#include "files/common.h"

/* Erases the letters whose key was erased later or, if `has_left`, all letters of the space. */
meshsync_status msy_dead_letters_erase(meshsync_space *space, bool has_left, meshsync_error *error);

#endif
