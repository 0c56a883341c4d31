/* SPDX-License-Identifier: Apache-2.0 */
/* The space of a pushed path: its local name, its collections and its share manifest. */
#ifndef MSY_WORKCOPY_MANIFEST_H
#define MSY_WORKCOPY_MANIFEST_H

#include "workcopy/call.h"

#define MSY_WC_FORMAT "versions"
#define MSY_WC_PROJECT_FORMAT "project" /* As it is stored. It is parsed as MSY_WC_FORMAT. */

struct msy_wc_manifest {
    char format[16]; /* MSY_WC_FORMAT, or that of a live share, such as "folder" or "file". */
    char collection[MSY_WC_NAME_BYTES];
    char name[NAME_MAX + 1]; /* Safe as a new file name: no slash, control or leading . or -. */
    bool is_project;         /* Each collection that is not reserved then holds a path. */
};

/* Returns false if the text is no manifest. */
bool msy_wc_manifest_parse(meshsync_bytes text, struct msy_wc_manifest *manifest);
/* Fills in that of a pushed path. */
void msy_wc_manifest_make(const char *name, struct msy_wc_manifest *manifest);
/* Returns E_NOT_FOUND if the space has none, or none has arrived yet. In a project, `collection` is
 * that of the call. Returns E_INVALID if the call has one, and the space is no project. */
meshsync_status msy_wc_manifest_read(struct msy_wc_call *call, struct msy_wc_manifest *manifest);
/* Returns E_INVALID if the space is a project, and the call has not selected one of its paths. */
meshsync_status msy_wc_manifest_need_path(struct msy_wc_call *call,
                                          const struct msy_wc_manifest *manifest);
/* Creates the collections and the manifest, unless they exist. `project` is the name of a new
 * project, or NULL for a push. */
meshsync_status msy_wc_manifest_ensure(struct msy_wc_call *call, const char *project);
/* Derives the name of a space from a file name. It may be taken. */
void msy_wc_space_stem(const char *wanted, char name[MSY_WC_NAME_BYTES]);

#endif
