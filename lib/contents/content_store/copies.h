/* SPDX-License-Identifier: Apache-2.0 */
/* In-place copies: users' files that hold a content. */
#ifndef MSY_CONTENT_STORE_COPIES_H
#define MSY_CONTENT_STORE_COPIES_H

#include "content_store/placement.h"

enum msy_cs_copy_state {
    MSY_CS_COPY_FRESH,
    MSY_CS_COPY_STALE, /* Changed or missing when last checked. */
    MSY_CS_COPY_FORGOTTEN
};
/* Iterates over the copies of a content. */
struct msy_cs_copy {
    struct msy_cstore *store;
    struct msy_content_root root;
    struct msy_cs_key key;
    struct msy_buf path; /* Zero-terminated. */
    struct msy_cstore_stamp stamp;
    enum msy_cs_copy_state state;
    int fd; /* Open if the file matches its stamp, or else -1. */
};
void msy_cs_copy_init(struct msy_cs_copy *copy, struct msy_cstore *store,
                      const struct msy_content_root *root);
void msy_cs_copy_fini(struct msy_cs_copy *copy);
/* Opens the next copy that matches its stamp, or returns E_NOT_FOUND. */
meshsync_status msy_cs_copy_open_next(struct msy_cs_copy *copy);
bool msy_cs_copy_matches(const struct msy_cs_copy *copy);
/* Records the state of the current copy, unless it was registered again meanwhile. */
meshsync_status msy_cs_copy_mark(const struct msy_cs_copy *copy, enum msy_cs_copy_state state);

/* Inside an operation. The caller saves the record. */
void msy_cs_copy_set(struct msy_cstore *store, struct msy_cs_record *record, const char *path,
                     const struct msy_cstore_stamp *stamp, enum msy_cs_copy_state state);
/* Returns false unless `fd` is a regular file. */
bool msy_cs_stamp(int fd, struct msy_cstore_stamp *stamp);
void msy_cs_report_damage(struct msy_cstore *store, const struct msy_content_root *root);

#endif
