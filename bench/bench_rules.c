/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the CPU time per row, in microseconds, of checking and scanning the tables that
 * bench/ml/bench_rules.py has stored. "ruled" has rules, and "plain" has the same rows without. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <meshsync/table.h>

#include "ml/rules/check.h"

enum { BATCH_ROWS = 256, COLUMNS = 8 };

static meshsync_error error;

static void must(meshsync_status status)
{
    if (status != MESHSYNC_OK) {
        (void)fprintf(stderr, "bench_rules: %s\n", error.message);
        exit(1);
    }
}

static double cpu_us(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (double)now.tv_sec * 1e6 + (double)now.tv_nsec / 1e3;
}

static double check_batch(struct msy_ruleset *set, meshsync_cell batch[][COLUMNS])
{
    const double start = cpu_us();
    for (size_t i = 0; i < BATCH_ROWS; i++) {
        const meshsync_candidate row = {
            .cells = batch[i], .cells_count = COLUMNS, .form = MESHSYNC_CANDIDATE_ROW};
        must(msy_ruleset_check(set, &row, &error));
    }
    return cpu_us() - start;
}

/* Times a scan of decoded rows or, if `set` is given, only the checks of those rows. */
static double scan_rows(meshsync_space *space, const char *name, struct msy_ruleset *set)
{
    static meshsync_cell batch[BATCH_ROWS][COLUMNS];
    meshsync_snapshot *snapshot = NULL;
    meshsync_table *table = NULL;
    meshsync_scan *scan = NULL;
    meshsync_table_row row = {.size = sizeof row};
    size_t rows = 0;
    double checks_us = 0;
    must(meshsync_table_open(space, name, NULL, &table, &error));
    must(meshsync_snapshot_open(space, &snapshot, &error));
    const double start = cpu_us();
    meshsync_status status = meshsync_scan_open(snapshot, name, NULL, &scan, &error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_table_next(table, scan, &row, &error)) == MESHSYNC_OK) {
        if (set != NULL && row.cells_count == COLUMNS) {
            memcpy(batch[rows % BATCH_ROWS], row.cells, sizeof batch[0]);
            checks_us += (rows + 1) % BATCH_ROWS == 0 ? check_batch(set, batch) : 0;
        }
        rows++;
    }
    const double scan_us = cpu_us() - start;
    must(status == MESHSYNC_E_END ? MESHSYNC_OK : status);
    meshsync_snapshot_close(snapshot);
    meshsync_table_close(table);
    return set != NULL ? checks_us / (double)(rows - rows % BATCH_ROWS) : scan_us / (double)rows;
}

int main(int argc, char **argv)
{
    meshsync_options options;
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    struct msy_ruleset *set = NULL;
    if (argc != 3) {
        (void)fprintf(stderr, "usage: bench_rules FOLDER RULES\n");
        return 2;
    }
    meshsync_options_init(&options, sizeof options);
    options.path = argv[1];
    must(meshsync_node_open(&options, &node, &error));
    must(meshsync_space_find(node, "lab", &space, &error));
    must(msy_ruleset_new(meshsync_bytes_of(argv[2]), MSY_RULESET_REGISTER, &set, &error));
    (void)scan_rows(space, "ruled", NULL); /* The first scan of each table maps its pages. */
    const double check = scan_rows(space, "plain", set);
    const double unregistered = scan_rows(space, "plain", NULL);
    must(meshsync_rules_enable(node, &error));
    const double plain = scan_rows(space, "plain", NULL);
    (void)printf("%f %f %f %f\n", check, unregistered, plain, scan_rows(space, "ruled", NULL));
    msy_ruleset_free(set);
    return meshsync_node_close(node) != MESHSYNC_OK;
}
