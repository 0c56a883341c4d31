/* SPDX-License-Identifier: Apache-2.0 */
/* Selects the contents that a bundle requests or carries. It reads the references themselves,
 * because the index of a read-only node may be behind. Call these functions without the turn. */
#ifndef MSY_ARCHIVE_CONTENT_SELECT_H
#define MSY_ARCHIVE_CONTENT_SELECT_H

#include "archive/contents.h"

struct msy_selected {
    uint8_t root[MSY_ROOT_BYTES];
    uint32_t order; /* Keys and stored bytes tend to have the same order, so it is kept. */
    uint32_t base;  /* 0, or the position in `bases` counted from 1. */
    bool is_due;    /* The bundle's state refers to it, and it was not merely cache here. */
};

struct msy_selection {
    struct msy_files_archive *archive;
    meshsync_space *space;
    struct msy_cstore *store; /* NULL if the space has none. */
    struct msy_buf items, bases, rules, ignored;
    uint32_t added;
    bool checks;                     /* It looks for files that the node should have. */
    bool fetches;                    /* Instead, they are fetched while they are written. */
    bool is_alone;                   /* The space has no other member. */
    const struct msy_vector *theirs; /* NULL while selecting missing contents. */
    meshsync_snapshot *state;        /* That of a bundle, while it is scanned; or NULL. */
};

/* Set the first three members before. */
void msy_selection_init(struct msy_selection *selection);
void msy_selection_fini(struct msy_selection *selection);
/* A base of size 0 is none. */
meshsync_status msy_selection_add(struct msy_selection *selection,
                                  const struct msy_content_root *root,
                                  const struct msy_content_root *base);
/* Each of these two adds contents and then drops duplicates: the wanted ones that this node lacks,
 * or the live and tagged ones with a reference that `theirs` does not cover. The second fails
 * if this node lacks one of those that it should have. Its `state` is NULL for the current one. */
meshsync_status msy_selection_add_missing(struct msy_selection *selection);
meshsync_status msy_selection_add_new(struct msy_selection *selection, meshsync_snapshot *state,
                                      const struct msy_vector *theirs);
/* Reports a selected content that could not be written, as a gap or a failure, if it is due. */
meshsync_status msy_selection_note_missing(const struct msy_selection *selection, size_t index,
                                           const struct msy_content_root *root);
/* Fails like msy_selection_add_new() for all contents of archive->space. */
meshsync_status msy_selection_check_all(struct msy_files_archive *archive,
                                        struct msy_cstore *store);
/* Returns false past the last content. */
bool msy_selection_at(const struct msy_selection *selection, size_t index,
                      struct msy_content_root *root, struct msy_content_root *base);

#endif
