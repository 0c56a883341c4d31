/* SPDX-License-Identifier: Apache-2.0 */
/* Selects a path of a project by its name, for a clone or a reader that has no pin. */
#ifndef MSY_WORKCOPY_PATH_CHOICE_H
#define MSY_WORKCOPY_PATH_CHOICE_H

#include "workcopy/call.h"

struct msy_wc_candidate {
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    char collection[MSY_WC_COLLECTION_BYTES];
    char project[MSY_WC_NAME_BYTES];
    char shown[MSY_WC_SHOWN_BYTES]; /* Its path in the work tree. */
};

/* The caller sets the first two members, and zeroes the others. */
struct msy_wc_path_choice {
    const char *text;
    bool at_end;   /* The name ends the text, as in a destination. Otherwise it begins it. */
    bool is_tied;  /* `rival` matches as well as `best`. */
    size_t len;    /* Of the name in the text. If it is 0, `best` is only an example, or empty. */
    uint32_t kind; /* Orders the names of one length. */
    struct msy_wc_candidate best, rival;
};

/* Compares the paths of call->space, which is called `project`, with the best one so far. A path's
 * names are, in this order, its whole path, its collection and its last component. The longest
 * name wins. A space that is no project has no paths. */
meshsync_status msy_wc_path_choose(struct msy_wc_call *call, const char *project,
                                   struct msy_wc_path_choice *choice);

#endif
