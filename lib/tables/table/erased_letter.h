/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether an erasure covers a dead letter, for both the library and meshnode. */
#ifndef MSY_TABLE_ERASED_LETTER_H
#define MSY_TABLE_ERASED_LETTER_H

#include "base/dead_letter.h"

/* Sets *is_erased if the letter's key has an erasure that is not older than the letter. `space` is
 * the application's handle of the letter's space, or NULL if the node has erased that space. */
meshsync_status msy_letter_is_erased(meshsync_space *space, struct msy_letter *letter,
                                     bool *is_erased, meshsync_error *error);
/* Sets *is_found if this node has or had a letter for a key, which no history shows. */
meshsync_status msy_letter_find(meshsync_space *space, const char *collection, meshsync_bytes key,
                                bool *is_found, meshsync_error *error);

#endif
