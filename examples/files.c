/* SPDX-License-Identifier: Apache-2.0 */
/* Copies a file of any size through two nodes in one process. The second node fetches it on demand,
 * and reports the progress. */
#include <meshsync/meshsync.h>
#include <stdio.h>
#include <stdlib.h>

static meshsync_error error;

/* Prints the error and exits if a call failed. A real application would handle the error. */
static void check(meshsync_status status)
{
    if (status != MESHSYNC_OK) {
        fprintf(stderr, "files: %s\n", error.message);
        exit(1);
    }
}

static meshsync_node *open_node(const char *path)
{
    meshsync_node *node = NULL;
    meshsync_options options;
    meshsync_options_init(&options, sizeof options);
    options.path = path;
    check(meshsync_node_open(&options, &node, &error));
    return node;
}

static int32_t show(void *user, const meshsync_content_progress *progress)
{
    (void)user;
    printf("%llu of %llu bytes %s\n", (unsigned long long)progress->done_bytes,
           (unsigned long long)progress->total_bytes, progress->reason);
    return 0;
}

static void choose(meshsync_space *space)
{
    /* Keep the labels here, and fetch everything else when it is read. */
    const meshsync_content_rule rules[] = {
        {.size = sizeof *rules, .pattern = "labels/**", .want = MESHSYNC_WANT_ALL},
        {.size = sizeof *rules, .want = MESHSYNC_WANT_ASK}};
    check(meshsync_content_set_rules(space, rules, 2, &error));
}

static void copy(meshsync_space *here, meshsync_space *there, const char *from, const char *to)
{
    /* One node stores the file, and commits its reference. */
    const meshsync_bytes key = meshsync_bytes_of("prod");
    meshsync_reference model;
    meshsync_token version;
    check(meshsync_content_add(here, from, NULL, &model, &error));
    check(meshsync_put(here, "models", key, &model.value, &version, &error));

    /* Another reads the reference, and saves the file. */
    const meshsync_content_options options = {.size = sizeof options, .progress = show};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    check(meshsync_wait(there, &version, 0, 10000, &error));
    check(meshsync_snapshot_open(there, &snapshot, &error));
    check(meshsync_get(snapshot, "models", &(meshsync_path){&key, 1}, &entry, &error));
    check(meshsync_content_save(there, &entry.value, to, &options, &error));
    meshsync_snapshot_close(snapshot);
}

int main(int argc, char **argv)
{
    static char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_space *here = NULL;
    meshsync_space *there = NULL;
    if (argc != 5) {
        fprintf(stderr, "usage: files FOLDER FOLDER FROM TO (both folders must be new)\n");
        return 2;
    }
    meshsync_node *first = open_node(argv[1]);
    meshsync_node *second = open_node(argv[2]);
    check(meshsync_node_start(first, &error));
    check(meshsync_node_listen(first, "127.0.0.1:0", NULL, &error));
    check(meshsync_space_create(first, "lab", &here, &error));
    check(meshsync_collection_create(here, "models", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL, 0,
                                     &error));
    check(meshsync_space_invite(here, 0, ticket, &error));
    check(meshsync_space_join(second, ticket, NULL, &there, &error));
    choose(there);
    check(meshsync_node_start(second, &error));
    copy(here, there, argv[3], argv[4]);
    meshsync_node_close(second);
    meshsync_node_close(first);
    return 0;
}
