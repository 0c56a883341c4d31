/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches for callers that wait. A caller renews its lease on a content with each request, so the
 * fetch and the hold of a process that has died end by themselves. */
#ifndef MSY_FILES_LEASES_H
#define MSY_FILES_LEASES_H

#include "files/common.h"

/* What a caller waits for. */
struct msy_demand {
    meshsync_bytes roots;          /* Valid encoded roots. */
    struct msy_cstore_range range; /* Of the only root, or zeros for whole contents. */
    uint64_t ahead_bytes;          /* To prefetch after the range. */
    bool will_read;                /* Keep the leases until msy_leases_end(). */
    bool is_hint;                  /* No caller waits yet. */
    const uint8_t *bases;          /* NULL, or for each root an encoded base or as many zeros. */
};

meshsync_status msy_leases_open(struct msy_files_space *own);
void msy_leases_close(struct msy_files_space *own);
/* Ends the expired leases, and lowers *due_ms to the next expiry. */
void msy_leases_step(struct msy_files_space *own, uint64_t *due_ms);
/* Fetches, and waits until the deadline. state->done_count is the number of leading roots that are
 * here. Running out of time is no error. */
meshsync_status msy_leases_demand(struct msy_files_space *own, const struct msy_demand *asked,
                                  uint64_t deadline_ms, struct msy_files_state *state,
                                  meshsync_error *error);
void msy_leases_end(struct msy_files_space *own, const struct msy_content_root *root);
/* Returns false if no caller waits for fetch->root. Otherwise sets the base that it supplied. */
bool msy_leases_hint(const struct msy_leases *leases, struct msy_transfer_fetch *fetch);
/* Makes demands for an erased content fail at once, until it is referenced again. */
void msy_leases_erased(struct msy_files_space *own, const struct msy_content_root *root);
bool msy_leases_is_erased(const struct msy_leases *leases, const struct msy_content_root *root);
/* Reports that bytes have arrived (OK), or that a fetch has ended. */
void msy_leases_update(struct msy_files_space *own, const struct msy_content_root *root,
                       meshsync_status status);
/* Sets the sources and the stall of the fetch of a content, or of all fetches if `id` is NULL. */
void msy_leases_explain(struct msy_files_space *own, const uint8_t *id,
                        struct msy_files_state *state);

#endif
