/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves the path that a user names, beside which its pin and its record lie. */
#ifndef MSY_WORKCOPY_PLACE_H
#define MSY_WORKCOPY_PLACE_H

#include <limits.h>

#include "base/buf.h"
#include "base/error.h"

#define MSY_WC_PIN_SUFFIX ".mesh"
#define MSY_WC_PROJECT_NAME ".meshproject"
#define MSY_WC_WORK_NAME ".meshwork"
#define MSY_WC_NODE_NAME "meshnode-data"
enum { MSY_WC_SHOWN_BYTES = 64 }; /* A message must also hold its remedy. */

/* Too large for a stack. The path itself need not exist, and may be a link. */
struct msy_wc_place {
    struct msy_alloc *alloc;
    int parent_fd;
    bool is_in_git; /* A Git work tree is around the pin. */
    char name[NAME_MAX + 1], pin_name[NAME_MAX + 1];
    char shown[MSY_WC_SHOWN_BYTES];        /* For messages. */
    char parent[PATH_MAX], path[PATH_MAX]; /* Absolute. `parent` has no links. */
};

/* Accepts "X", "X/", "X.mesh" and ".". Call msy_wc_place_close() after a failure too. */
meshsync_status msy_wc_place_open(struct msy_wc_place *place, struct msy_alloc *alloc,
                                  const char *given, meshsync_error *error);
/* Opens the place of MSY_WC_PROJECT_NAME at the top of the Git work tree around a directory. */
meshsync_status msy_wc_place_open_project(struct msy_wc_place *place, struct msy_alloc *alloc,
                                          const char *directory, meshsync_error *error);
/* Replaces an absolute directory without links by the top of its Git work tree, if it has one. */
bool msy_wc_project_top(char directory[PATH_MAX]);
void msy_wc_place_close(struct msy_wc_place *place);
/* Escapes a path for a message, and keeps the end of a long one. Returns `out`. */
const char *msy_wc_show(const char *path, char out[MSY_WC_SHOWN_BYTES]);
/* True if the directory `name` holds a node. */
bool msy_wc_is_node(int dir_fd, const char *name);
/* Writes the absolute path of the node to use, which may not exist yet. `place`, `given` (the
 * user's choice) and `recorded` may be NULL. */
meshsync_status msy_wc_choose_node(const struct msy_wc_place *place, const char *given,
                                   const char *recorded, char node[PATH_MAX],
                                   meshsync_error *error);

#endif
