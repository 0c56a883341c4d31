/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the references in a version of a space. A scan of a tag omits those outside its scope, so
 * nothing retains, awaits or verifies them for that tag. These functions need no turn. */
#ifndef MSY_FILES_REFERENCES_H
#define MSY_FILES_REFERENCES_H

#include "files/common.h"
#include "state/tag_scope.h"

/* Opens a snapshot, at a tag unless that is NULL, which shows expired values and calls no merge
 * function. Free it with msy_snapshot_free(). */
meshsync_status msy_references_open(meshsync_space *space, const char *tag,
                                    meshsync_snapshot **snapshot);
/* The same for a tag that was read from `txn`, and that may be dormant. */
meshsync_status msy_references_open_tag(meshsync_space *space, struct msy_store_txn *txn,
                                        const struct msy_tag *tag, meshsync_snapshot **snapshot);
/* Makes another snapshot show what those do. */
void msy_references_show_all(meshsync_snapshot *snapshot);
/* True for the statuses with which a tag cannot be opened, for now or permanently. */
static inline bool msy_references_unreadable(meshsync_status status)
{
    return status == MESHSYNC_E_BUSY || status == MESHSYNC_E_NOT_FOUND ||
           status == MESHSYNC_E_FORGOTTEN || status == MESHSYNC_E_CONFLICT;
}
/* Returns true if the value is a reference to a content that is not inline. */
bool msy_references_decode(const meshsync_value *value, struct msy_reference *reference);
/* Gets the next such reference among the siblings of the entry that the view returned last. Start
 * with an index of 0. Returns E_END after the last. */
meshsync_status msy_references_next(struct msy_view *view, const meshsync_entry *entry,
                                    uint32_t *index, struct msy_reference *reference);

/* Writes "COLLECTION/KEY" for a message, escaped and cut to `size`. */
void msy_references_show(const struct msy_cstore_place *place, char *out, size_t size);

/* A scan of all registers and maps, which can continue in another snapshot. For the current state,
 * it starts zeroed. */
struct msy_reference_scan {
    char finished[MESHSYNC_NAME_BYTES_MAX + 1]; /* The last collection that is done. */
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t key[MESHSYNC_PATH_BYTES_MAX]; /* Where to continue in `collection`. */
    size_t key_len;
    bool is_sample; /* Only the first values of each collection are read. */
    struct msy_tag_scope scope;
};
/* Like msy_references_open(), and starts a scan of that version. */
meshsync_status msy_references_start(meshsync_space *space, const char *tag,
                                     struct msy_reference_scan *scan, meshsync_snapshot **snapshot);
/* Receives an entry that may hold references, while it is the view's last entry. */
typedef meshsync_status (*msy_reference_visit_fn)(void *user, struct msy_view *view,
                                                  const struct msy_cstore_place *place,
                                                  const meshsync_entry *entry);
/* Scans a bounded number of keys. Returns E_END once the scan is complete. */
meshsync_status msy_references_scan(struct msy_reference_scan *scan, struct msy_view *view,
                                    msy_reference_visit_fn visit, void *user);

/* A scan of what a tag has in addition to a neighbour. */
struct msy_reference_difference {
    struct msy_tag_paths paths;
    struct msy_tag_position position;
    struct msy_reference_scan whole; /* Used if paths.all is set. Its scope always applies. */
};
/* Starts a scan whose `paths` are initialized. It covers the whole tag if `neighbour` is NULL,
 * lacks its scope, or cannot be compared with it. msy_tag_scope_before() finds a good one. */
meshsync_status msy_references_compare(struct msy_reference_difference *scan,
                                       struct msy_store_txn *txn, uint32_t space,
                                       const struct msy_tag *tag, const struct msy_tag *neighbour);
/* Like msy_references_scan(), with a view of the tag. */
meshsync_status msy_references_scan_difference(struct msy_reference_difference *scan,
                                               struct msy_view *view, msy_reference_visit_fn visit,
                                               void *user);

/* Finds out whether the current state or a readable tag holds any reference. */
meshsync_status msy_references_exist(meshsync_space *space, bool *exist);
/* The same for only the first values of each collection, and no tags. */
meshsync_status msy_references_sample(meshsync_space *space, bool *exist);
/* Counts each reference of the current state as missing. */
meshsync_status msy_references_count(meshsync_space *space, meshsync_content_status *status);

#endif
