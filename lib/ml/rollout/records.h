/* SPDX-License-Identifier: Apache-2.0 */
/* The stored plans and reports of roll-outs (docs/internals/rollout-format.md). */
#ifndef MSY_ML_ROLLOUT_RECORDS_H
#define MSY_ML_ROLLOUT_RECORDS_H

#include <stdbool.h>

#include <meshsync/rollout.h>

enum { MSY_PLAN_ID_BYTES = 16, MSY_PLAN_SHARES = 10000 };

struct msy_plan {
    uint8_t id[MSY_PLAN_ID_BYTES];
    char tag[MESHSYNC_NAME_BYTES_MAX + 1];
    uint64_t alias_hlc, tag_hlc;           /* The plan ends when either timestamp changes. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES]; /* Of the tag, or zeros in a plan of release 0.3. */
    uint32_t share;                        /* Of MSY_PLAN_SHARES. */
    uint32_t max_failures;
    bool aborted;
    uint8_t (*devices)[MESHSYNC_NODE_ID_BYTES]; /* Owned, ascending. */
    size_t devices_count;
};

struct msy_report {
    uint8_t plan[MSY_PLAN_ID_BYTES];
    meshsync_trial_state state;
    char why[MESHSYNC_ROLLOUT_WHY_BYTES_MAX + 1];
};

/* Parses a record of format 1. The caller frees *root, even after E_INVALID. */
struct json_t;
meshsync_status msy_rollout_parse(const meshsync_value *value, size_t bytes_max,
                                  struct json_t **root);
/* The readers return E_INVALID or E_NO_MEMORY, and then leave their output empty. */
meshsync_status msy_plan_read(const meshsync_value *value, struct msy_plan *plan);
meshsync_status msy_report_read(const meshsync_value *value, struct msy_report *report);
/* The writers return JSON that the caller frees, or NULL if out of memory. */
char *msy_plan_write(const struct msy_plan *plan);
char *msy_report_write(const struct msy_report *report);

void msy_plan_fini(struct msy_plan *plan);
/* Lists a device unless it is listed. Returns false if out of memory. */
bool msy_plan_add(struct msy_plan *plan, const uint8_t *device);
bool msy_plan_lists(const struct msy_plan *plan, const uint8_t *device);
bool msy_plan_selects(const struct msy_plan *plan, const uint8_t *device);
/* Sets the reason from any text. */
void msy_report_explain(struct msy_report *report, const char *why);

#endif
