/* SPDX-License-Identifier: Apache-2.0 */
/* What a time to live costs: puts and scans beside those of values without one, and deleting. */
#include <time.h>

#include "own.h"

enum { EXPIRY_HOUR_MS = 3600000, EXPIRY_POLL_NS = 5000000, EXPIRY_WAIT_S = 600 };

struct expiry_figures {
    struct kit_figures puts;
    struct kit_figures scans;
};

/* Opens a store and fills it; ttl_ms 0: with values that stay. */
static void expiry_fill(struct own_store *own, const struct kit_options *options, uint64_t ttl_ms,
                        struct kit_figures *puts)
{
    const meshsync_policy policy = {.size = sizeof policy, .ttl_ms = ttl_ms};
    meshsync_error error = {0};
    own_open(own);
    kit_ok(meshsync_collection_set_policy(own->space, "data", &policy, &error), &error, "policy");
    const double start_s = kit_now_s();
    for (uint64_t first = 0; first < options->puts; first += options->batch) {
        own_commit(own->space, 0, first, options->batch, NULL);
    }
    kit_add(puts, (double)options->puts / (kit_now_s() - start_s));
}

static void expiry_round(const struct kit_options *options, uint64_t ttl_ms,
                         struct expiry_figures *figures)
{
    struct own_store own;
    expiry_fill(&own, options, ttl_ms, &figures->puts);
    const double start_s = kit_now_s();
    if (own_scan(&own) != options->puts) {
        kit_fail("a scan", "found another number of keys");
    }
    kit_add(&figures->scans, (double)options->puts / (kit_now_s() - start_s));
    own_close(&own);
}

/* From the first put of values that end at once until the last one is deleted. */
static void expiry_end(const struct kit_options *options, struct kit_figures *rate)
{
    const struct timespec pause = {.tv_nsec = EXPIRY_POLL_NS};
    meshsync_collection_info info = {.size = sizeof info, .entries = 1};
    meshsync_error error = {0};
    struct kit_figures puts = {.count = 0};
    struct own_store own;
    const double start_s = kit_now_s();
    expiry_fill(&own, options, 1, &puts);
    while (info.entries > 0) {
        (void)nanosleep(&pause, NULL);
        kit_ok(meshsync_collection_find(own.space, "data", &info, &error), &error, "collection");
        if (kit_now_s() - start_s > EXPIRY_WAIT_S) {
            kit_fail("values that ended", "are not deleted");
        }
    }
    kit_add(rate, (double)options->puts / (kit_now_s() - start_s));
    own_close(&own);
}

static void expiry_report(const char *what, const char *against, uint64_t n,
                          struct kit_figures *bare, struct kit_figures *own)
{
    const struct kit_report report = {.bench = "expiry",
                                      .what = what,
                                      .unit = "values/s",
                                      .against = against,
                                      .n = n,
                                      .larger_is_better = true,
                                      .bare = bare,
                                      .meshsync = own};
    kit_print(&report);
}

int main(int argc, char **argv)
{
    static struct expiry_figures plain;
    static struct expiry_figures timed;
    static struct kit_figures ended;
    struct kit_options options = {.puts = 100000, .batch = 1000, .single = 1, .rounds = 5};
    kit_options(argc, argv, &options);
    for (uint64_t i = 0; i < options.rounds; i++) {
        expiry_round(&options, 0, &plain);
        expiry_round(&options, EXPIRY_HOUR_MS, &timed);
        expiry_end(&options, &ended);
    }
    expiry_report("puts", "without a time to live", options.puts, &plain.puts, &timed.puts);
    expiry_report("a scan", "without a time to live", options.puts, &plain.scans, &timed.scans);
    expiry_report("put and deleted", "only put", options.puts, &plain.puts, &ended);
    return 0;
}
