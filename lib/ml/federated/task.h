/* SPDX-License-Identifier: Apache-2.0 */
/* An open federated task, and the access to its replicated records and to its budget. */
#ifndef MSY_ML_FEDERATED_TASK_H
#define MSY_ML_FEDERATED_TASK_H

#include <meshsync/private.h>

#include "base/internal_collections.h"
#include "ml/federated/layout.h"

#define MSY_FED_NOBODY UINT32_MAX
enum { MSY_FED_FILE_NAME_BYTES = 96 };

/* What clipping and quantization have done to the added rows. It never leaves the process. */
struct msy_fed_loss {
    uint64_t rows;           /* Rows that are not zero. */
    double removed;          /* The sum of the shares that clipping took from them. */
    double norm;             /* The largest norm of a clipped row. */
    size_t peak;             /* The place of that row's largest value. */
    uint64_t values, zeroed; /* Values that matter, and those of them that became zero. */
    /* Owned, or NULL without names. Per place, the magnitudes that became zero minus the rest. */
    double *balances;
};

struct meshsync_task {
    meshsync_space *space;
    meshsync_node *node;
    char id[MESHSYNC_TASK_ID_TEXT_BYTES];
    uint8_t hash[MSY_FED_HASH_BYTES];
    char budget[MESHSYNC_NAME_BYTES_MAX + 1];
    char *text;
    uint32_t contributor, aggregator; /* This device's indexes, or MSY_FED_NOBODY. */
    uint64_t *sum;                    /* Of the added rows, or NULL. */
    uint64_t weight, rows, clipped;
    struct msy_fed_loss loss;
    struct msy_fed_layout declared; /* By the definition. */
    struct msy_fed_layout given;    /* By meshsync_task_set_layout(). */
    struct msy_fed_layout order;    /* Of `sum`, unless one is declared. */
    struct msy_fed_layout shown;    /* Of the last result. */
    uint32_t *places;               /* Where the given layout's values go in `sum`, or NULL. */
    bool placed;                    /* Whether `places` is up to date. */
    char warning[768];
    struct msy_fed_definition definition;
};

/* ---- records.c ---- */

/* One round in one snapshot. */
struct msy_fed_view {
    meshsync_task *task;
    meshsync_snapshot *snapshot;
    uint32_t round;
    meshsync_error *error;
};

/* True if msy_fed_get() has found a record, even a malformed one. */
static inline bool msy_fed_exists(meshsync_status status)
{
    return status == MESHSYNC_OK || status == MESHSYNC_E_PROTOCOL;
}

/* True if a record is missing or malformed, as opposed to a failure of this node. */
static inline bool msy_fed_unusable(meshsync_status status)
{
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_PROTOCOL;
}

meshsync_status msy_fed_init(meshsync_error *error);
/* Passes on an error, as a public function writes the caller's struct only if it fails. */
meshsync_status msy_fed_report(meshsync_status status, const meshsync_error *why,
                               meshsync_error *error);
/* Appends to the task's warning. */
__attribute__((format(printf, 2, 3))) void msy_fed_warn(meshsync_task *task, const char *format,
                                                        ...);
/* Returns the name or the abbreviated id of a device, which is stored in `access`. */
const char *msy_fed_name(meshsync_space *space, const uint8_t *device, meshsync_access *access);
/* Finds a device, or a key that it had before a rotation, in consecutive ids. Otherwise *index is
 * MSY_FED_NOBODY. */
meshsync_status msy_fed_find(meshsync_space *space, const uint8_t *device, meshsync_bytes ids,
                             uint32_t *index, meshsync_error *error);
/* Gets the next sibling of the last entry that `device` signed. Returns E_NOT_FOUND at the end. */
meshsync_status msy_fed_signed(meshsync_space *space, meshsync_snapshot *snapshot,
                               const uint8_t *device, uint32_t *next, meshsync_sibling *sibling,
                               meshsync_error *error);

/* Opens the view at the current round, which is rounds + 1 at the end. The caller closes its
 * snapshot, also after a failure. */
meshsync_status msy_fed_view_open(struct msy_fed_view *view);
const uint8_t *msy_fed_device(const meshsync_task *task, enum msy_fed_step step, uint32_t index);
/* Reads the oldest record that its device signed. Returns E_PROTOCOL if it is malformed. The body
 * is valid until the next msy_fed_combine(). */
meshsync_status msy_fed_get(const struct msy_fed_view *view, enum msy_fed_step step, uint32_t index,
                            struct msy_fed_record *record);
/* Replaces *layout by that of an input or a result, which may have none. */
meshsync_status msy_fed_get_layout(const struct msy_fed_view *view, enum msy_fed_step step,
                                   uint32_t index, struct msy_fed_layout *layout);
/* Adds a record's vector to `sum`, or subtracts it if it is a share. */
meshsync_status msy_fed_combine(const struct msy_fed_view *view, enum msy_fed_step step,
                                uint32_t index, const struct msy_fed_record *record, uint64_t *sum);

struct msy_fed_draft {
    enum msy_fed_step step;
    uint32_t index;
    struct msy_fed_verdict verdict;
    meshsync_bytes body;    /* Unused if the verdict is void. */
    const uint64_t *vector; /* Likewise. */
    meshsync_bytes account; /* The ledger entry to commit with the header, if any. */
    const char *layout;     /* Likewise, the layout of the vector. */
};
meshsync_status msy_fed_put(const struct msy_fed_view *view, const struct msy_fed_draft *draft);
/* Deletes all but the results of the rounds before the view's. */
meshsync_status msy_fed_sweep(const struct msy_fed_view *view);

/* ---- names.c ---- */

/* What the layouts of some inputs share. It starts zeroed, and the caller frees `layout`. */
struct msy_fed_agreement {
    struct msy_fed_layout layout;    /* Of the first named input, and so of the sum. */
    uint32_t first, unnamed, blamed; /* Contributors. */
    bool has_unnamed, needs_names, reordered, summed_by_name;
    uint8_t hashes[2][MSY_FED_HASH_BYTES]; /* The first is a chain over all layouts. */
};

/* Adds a contributor's input to `all`. Here and below, a mismatch is E_INVALID. */
meshsync_status msy_fed_agree(const struct msy_fed_view *view, uint32_t index,
                              struct msy_fed_agreement *all);
/* Gets the places of an input's words in the sum, as msy_fed_layout_match() does. */
meshsync_status msy_fed_places(const struct msy_fed_view *view, uint32_t index,
                               const struct msy_fed_agreement *all, uint32_t **places);
/* Compares the added rows with the inputs that have arrived. */
meshsync_status msy_fed_check_names(const struct msy_fed_view *view);
/* Sets the task's `shown`, and gets the places of a result's words in it. */
meshsync_status msy_fed_name_result(const struct msy_fed_view *view,
                                    const struct msy_fed_record *result, uint32_t **places);

/* ---- budget.c ---- */

/* Durably charges one round to the task's budget, and then publishes an input with the total. */
meshsync_status msy_fed_put_charged(const struct msy_fed_view *view,
                                    const struct msy_fed_draft *input);

/* ---- progress.c ---- */

meshsync_status msy_fed_check_round(const meshsync_task *task, uint32_t round,
                                    meshsync_error *error);

/* ---- submit.c ---- */

void msy_fed_discard_rows(meshsync_task *task);
/* Fills in all but the seed itself. */
struct msy_fed_seed msy_fed_seed_context(const struct msy_fed_view *view, uint32_t contributor);

#endif
