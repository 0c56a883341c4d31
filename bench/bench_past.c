/* SPDX-License-Identifier: Apache-2.0 */
/* Reads at a tag beside reads of now, with few and with many changes in between, and at a node that
 * had something else before the tag came. */
#include <stdio.h>

#include "own.h"

enum { PAST_GETS_MAX = 100000, PAST_FEW = 100 };

struct past {
    struct kit_options options;
    struct own_store own;
    uint64_t keys;
    const char *version;
};

/* NULL: of now. */
static meshsync_snapshot *past_open(const struct past *past, const char *version)
{
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    kit_ok(version == NULL ? meshsync_snapshot_open(past->own.space, &snapshot, &error)
                           : meshsync_snapshot_open_at(past->own.space, version, &snapshot, &error),
           &error, "snapshot");
    return snapshot;
}

static double past_gets(const struct past *past, const char *version)
{
    const uint64_t gets = past->keys < PAST_GETS_MAX ? past->keys : PAST_GETS_MAX;
    const double start_s = kit_now_s();
    meshsync_snapshot *snapshot = past_open(past, version);
    for (uint64_t i = 0; i < gets; i++) {
        char key[KIT_KEY_BYTES + 1];
        kit_key(0, kit_pick(i, past->keys), key);
        own_get(snapshot, key);
    }
    meshsync_snapshot_close(snapshot);
    return (double)gets / (kit_now_s() - start_s);
}

static double past_scan(const struct past *past, const char *version)
{
    const double start_s = kit_now_s();
    meshsync_error error = {0};
    meshsync_entry entry;
    meshsync_scan *scan = NULL;
    uint64_t count = 0;
    meshsync_snapshot *snapshot = past_open(past, version);
    kit_ok(meshsync_scan_open(snapshot, "data", NULL, &scan, &error), &error, "scan");
    while (meshsync_scan_next(scan, &entry, &error) == MESHSYNC_OK) {
        count++;
    }
    meshsync_snapshot_close(snapshot);
    if (count != past->keys) {
        kit_fail("a scan", "found another number of keys");
    }
    return (double)count / (kit_now_s() - start_s);
}

static void past_compare(const struct past *past, const char *gets_what, const char *scan_what)
{
    struct kit_figures gets[2] = {{.count = 0}, {.count = 0}};
    struct kit_figures scans[2] = {{.count = 0}, {.count = 0}};
    for (uint64_t i = 0; i < past->options.rounds; i++) {
        kit_add(&gets[0], past_gets(past, NULL));
        kit_add(&gets[1], past_gets(past, past->version));
        kit_add(&scans[0], past_scan(past, NULL));
        kit_add(&scans[1], past_scan(past, past->version));
    }
    struct kit_report report = {.bench = "past",
                                .what = gets_what,
                                .unit = "reads/s",
                                .against = "the same, of now",
                                .n = past->keys,
                                .larger_is_better = true,
                                .bare = &gets[0],
                                .meshsync = &gets[1]};
    kit_print(&report);
    report.what = scan_what;
    report.bare = &scans[0];
    report.meshsync = &scans[1];
    kit_print(&report);
}

/* All that one node has comes to another. */
static void past_carry(const struct past *from, meshsync_node *to, const char *folder)
{
    meshsync_error error = {0};
    meshsync_bundle_info info = {.size = sizeof info};
    char file[KIT_PATH_BYTES_MAX + 16];
    (void)snprintf(file, sizeof file, "%s/bundle", folder);
    (void)remove(file);
    kit_ok(meshsync_bundle_create(from->own.space, file, NULL, &info, &error), &error, "bundle");
    kit_ok(meshsync_bundle_apply(to, file, &info, &error), &error, "apply");
    (void)remove(file);
}

/* A second site of the space, which writes into a collection of its own before the rest comes. */
static void past_join(const struct past *past, struct past *other)
{
    meshsync_error error = {0};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    const meshsync_value value = meshsync_value_int(1);
    *other = *past;
    own_open(&other->own); /* Its own space is not used. */
    kit_ok(meshsync_space_invite(past->own.space, 0, ticket, &error), &error, "invite");
    kit_ok(meshsync_space_join(other->own.node, ticket, "joined", &other->own.space, &error),
           &error, "join");
    past_carry(past, other->own.node, other->own.folder);
    kit_ok(meshsync_collection_create(other->own.space, "other", MESHSYNC_REGISTER,
                                      MESHSYNC_VIEW_LWW, NULL, 0, &error),
           &error, "collection");
    for (uint64_t i = 0; i < PAST_FEW; i++) {
        char key[KIT_KEY_BYTES + 1];
        kit_key(0, i, key);
        kit_ok(
            meshsync_put(other->own.space, "other", meshsync_bytes_of(key), &value, NULL, &error),
            &error, "put");
    }
}

int main(int argc, char **argv)
{
    static struct past past;
    static struct past other;
    meshsync_error error = {0};
    kit_options(argc, argv, &past.options);
    const uint64_t batch = past.options.batch;
    past.keys = past.options.puts / batch * batch;
    past.version = "v1";
    own_open(&past.own);
    past_join(&past, &other);
    for (uint64_t first = 0; first < past.keys; first += batch) {
        own_commit(past.own.space, 0, first, batch, NULL);
    }
    kit_ok(meshsync_tag_create(past.own.space, past.version, NULL, NULL, NULL, &error), &error,
           "tag");
    past_compare(&past, "get at a tag, nothing changed since",
                 "scan at a tag, nothing changed since");
    past_carry(&past, other.own.node, other.own.folder);
    past_compare(&other, "get at a tag, 100 other changes came before it",
                 "scan at a tag, 100 other changes came before it");
    own_close(&other.own);
    own_commit(past.own.space, 0, 0, batch < PAST_FEW ? batch : PAST_FEW, NULL);
    past_compare(&past, "get at a tag, 100 keys changed since",
                 "scan at a tag, 100 keys changed since");
    for (uint64_t first = 0; first < past.keys; first += batch) {
        own_commit(past.own.space, 0, first, batch, NULL);
    }
    past_compare(&past, "get at a tag, every key changed since",
                 "scan at a tag, every key changed since");
    own_close(&past.own);
    return 0;
}
