/* SPDX-License-Identifier: Apache-2.0 */
/* What changed among many keys, beside a scan of all of them. */
#include <stdio.h>

#include "own.h"

enum { DIFF_CHANGED = 1000 };

static double diff_scan(struct own_store *own, uint64_t keys)
{
    const double start_s = kit_now_s();
    if (own_scan(own) != keys) {
        kit_fail("a scan", "found another number of keys");
    }
    return (kit_now_s() - start_s) * 1000;
}

/* before, after: NULL for now. */
static double diff_versions(meshsync_space *space, const char *before, const char *after,
                            uint64_t changed)
{
    const double start_s = kit_now_s();
    meshsync_error error = {0};
    meshsync_diff *diff = NULL;
    meshsync_difference difference = {.size = sizeof difference};
    uint64_t count = 0;
    kit_ok(meshsync_diff_open(space, before, after, NULL, &diff, &error), &error, "diff");
    while (meshsync_diff_next(diff, &difference, &error) == MESHSYNC_OK) {
        count++;
    }
    meshsync_diff_close(diff);
    if (count != changed) {
        kit_fail("a diff", "found another number of keys");
    }
    return (kit_now_s() - start_s) * 1000;
}

static void diff_now(meshsync_space *space, char version[2 * MESHSYNC_TOKEN_BYTES_MAX])
{
    meshsync_error error = {0};
    meshsync_token token;
    kit_ok(meshsync_space_version(space, &token, &error), &error, "version");
    meshsync_token_format(&token, version);
}

/* New values for every so-manieth key. */
static void diff_change(meshsync_space *space, uint64_t changed, uint64_t stride, uint64_t salt)
{
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    kit_ok(meshsync_txn_begin(space, &txn, &error), &error, "begin");
    for (uint64_t i = 0; i < changed; i++) {
        const uint64_t number = i * stride;
        char key[KIT_KEY_BYTES + 1];
        kit_key(0, number, key);
        own_put_key(txn, key, number + salt);
    }
    kit_ok(meshsync_txn_commit(txn, NULL, NULL, &error), &error, "commit");
}

/* stride 1: the old values of all stand in a few transactions; else in as many as there are. */
static void diff_compare(const struct kit_options *options, struct own_store *own, uint64_t stride,
                         const char *const what[2])
{
    static char versions[2][2 * MESHSYNC_TOKEN_BYTES_MAX];
    const uint64_t keys = options->puts / options->batch * options->batch;
    const uint64_t changed = keys < DIFF_CHANGED ? keys : DIFF_CHANGED;
    struct kit_figures scans = {.count = 0};
    struct kit_figures diffs[2] = {{.count = 0}, {.count = 0}};
    diff_now(own->space, versions[0]);
    diff_change(own->space, changed, stride, 1);
    diff_now(own->space, versions[1]);
    for (uint64_t i = 0; i < options->rounds; i++) {
        kit_add(&scans, diff_scan(own, keys));
        kit_add(&diffs[0], diff_versions(own->space, versions[0], NULL, changed));
    }
    diff_change(own->space, changed, stride, 2); /* So that the second version is old, too. */
    for (uint64_t i = 0; i < options->rounds; i++) {
        kit_add(&diffs[1], diff_versions(own->space, versions[0], versions[1], changed));
    }
    struct kit_report report = {
        .bench = "diff", .unit = "ms", .against = "a scan of all", .n = keys, .bare = &scans};
    for (size_t i = 0; i < 2; i++) {
        report.what = what[i];
        report.meshsync = &diffs[i];
        kit_print(&report);
    }
}

int main(int argc, char **argv)
{
    static const char *const near[] = {"changed keys that were loaded together, against now",
                                       "changed keys that were loaded together, two old versions"};
    static const char *const far[] = {"changed keys from everywhere, against now",
                                      "changed keys from everywhere, two old versions"};
    struct kit_options options = {.puts = 100000, .batch = 1000, .single = 1, .rounds = 5};
    struct own_store own;
    kit_options(argc, argv, &options);
    const uint64_t keys = options.puts / options.batch * options.batch;
    own_open(&own);
    for (uint64_t first = 0; first < keys; first += options.batch) {
        own_commit(own.space, 0, first, options.batch, NULL);
    }
    diff_compare(&options, &own, 1, near);
    diff_compare(&options, &own, keys < DIFF_CHANGED ? 1 : keys / DIFF_CHANGED, far);
    own_close(&own);
    return 0;
}
