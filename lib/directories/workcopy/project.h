/* SPDX-License-Identifier: Apache-2.0 */
/* Relates a path to the other paths of the Git work tree around it, or outside Git to those of its
 * own directory. They need not have a .meshproject (project_file.h). */
#ifndef MSY_WORKCOPY_PROJECT_H
#define MSY_WORKCOPY_PROJECT_H

#include "workcopy/pin.h"

/* `pin` is absolute, and has its suffix. It may be missing, or be a file of another kind. */
typedef void (*msy_wc_visit_fn)(void *user, const char *pin);
/* Visits the pin of each record in the project around an absolute directory. */
void msy_wc_project_each(struct msy_alloc *alloc, const char *directory, msy_wc_visit_fn visit,
                         void *user);
/* If the path has moved here with its pin, moves its record too. After a failure, it has none. */
void msy_wc_follow_move(const struct msy_wc_place *place);
/* Returns E_STATE if the project has a pin of this data elsewhere. The place must have none. */
meshsync_status msy_wc_refuse_moved(const struct msy_wc_place *place, const struct msy_wc_pin *data,
                                    meshsync_error *error);
/* True if the place is a part of a pinned directory that does not ignore it. */
bool msy_wc_find_outer(const struct msy_wc_place *place, char shown[MSY_WC_SHOWN_BYTES]);
/* Returns E_INVALID for such a part, unless it has its own pin. */
meshsync_status msy_wc_refuse_part(const struct msy_wc_place *place, const char *verb,
                                   meshsync_error *error);
/* Returns E_INVALID for a directory in Git that has pins inside, unless it has its own pin. */
meshsync_status msy_wc_refuse_parent(const struct msy_wc_place *place, meshsync_error *error);

#endif
