/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A fixture that calls every public function on two connected nodes with real LMDB stores and
 * threads. Each case is repeated for every n, with the n-th allocation or system call failing. A
 * struct api_source injects the faults, and a table of cases makes the calls.
 */
#ifndef TESTS_FAULT_API_FIXTURE_H
#define TESTS_FAULT_API_FIXTURE_H

#include <stdbool.h>

#include "fault/fail_alloc.h"
#include "unit/api/api_kit.h"

enum { API_WORLD_NODES = 2 };

/* What fails. */
struct api_source {
    const char *name;
    void (*arm)(uint64_t n, bool stays); /* Allocation n from now; stays: and all after it. */
    void (*off)(void);
    bool (*fired)(void);
    bool (*may)(meshsync_status status); /* May it come out as this? */
    const char *(*words)(void);          /* NULL, or what failed last. */
    void (*pause)(bool paused);          /* NULL, or spares what this thread does meanwhile. */
    bool once;                           /* Not also from then on. */
    uint64_t n_max;                      /* 0, or the last call of a case that is made to fail. */
};

struct api_world {
    char folder[API_PATH_BYTES_MAX];
    char files[4][API_PATH_BYTES_MAX]; /* For backups, bundles, folders of further nodes. */
    const struct api_source *source;   /* What fails, or NULL. */
    struct fail_memory *memory;        /* The allocator of all nodes; NULL: the C library's. */
    meshsync_node *nodes[API_WORLD_NODES];
    meshsync_space *spaces[API_WORLD_NODES];
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX]; /* Of a space that only node 1 is in. */
    uint64_t number;                             /* For names that are new. */
    uint64_t added;   /* Sum of what was added to the counter and acknowledged. */
    uint64_t unknown; /* Adds whose outcome was not told. */
    uint64_t reopened;
    meshsync_error error;
    uint64_t patience_ms; /* For what comes from a peer. */
    bool hurt;            /* Something fails meanwhile. */
    bool deep;            /* Errors have no words: the function has none to give. */
};

struct api_case {
    const char *functions; /* Their names, with spaces between. */
    meshsync_status (*run)(struct api_world *world);
};

/* api_cases_content.c */
meshsync_status api_case_content_local(struct api_world *world);
meshsync_status api_case_spool(struct api_world *world);
meshsync_status api_case_content_manage(struct api_world *world);
meshsync_status api_case_content_fetch(struct api_world *world);
meshsync_status api_case_cold(struct api_world *world);

/* api_cases_values.c */
meshsync_status api_case_forms(struct api_world *world);
meshsync_status api_case_array(struct api_world *world);
meshsync_status api_case_table(struct api_world *world);
meshsync_status api_case_cells(struct api_world *world);
meshsync_status api_case_arrow(struct api_world *world);
meshsync_status api_case_own_load(struct api_world *world);

extern const struct api_case api_cases[];
extern const uint32_t api_cases_count;

void api_world_open(struct api_world *world, struct fail_memory *memory);
/* Closes and opens both nodes, as after a failure of their disks. */
void api_world_reopen(struct api_world *world);
/* Verifies both, compares them and what was acknowledged, closes them, opens them again and does
 * the same. */
void api_world_close(struct api_world *world);
/* Each case at every stride-th n until it passes unhurt, once and from then on. Returns how many
 * failures there were. */
uint64_t api_world_try(struct api_world *world, const struct api_source *source, uint64_t stride);

/* api_cases_history.c: commits that say why, histories, snapshots of earlier versions, diffs,
 * guards, undos, forgetting. */
meshsync_status api_case_history(struct api_world *world);
meshsync_status api_case_diff(struct api_world *world);
meshsync_status api_case_policy(struct api_world *world);
meshsync_status api_case_transact(struct api_world *world);
meshsync_status api_case_expiry(struct api_world *world);
meshsync_status api_case_tags(struct api_world *world);
meshsync_status api_case_undo(struct api_world *world);
meshsync_status api_case_compact(struct api_world *world);

#endif
