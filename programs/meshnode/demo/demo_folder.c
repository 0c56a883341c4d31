/* SPDX-License-Identifier: Apache-2.0 */
/* The demo's step that syncs a folder of large files, and then a small edit of one of them. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "demo/demo.h"

enum {
    SHARD_COUNT = 3,
    SHARD_BLOCK_BYTES = 1000,
    SHARD_BLOCKS = 16000,
    SHARD_BYTES = SHARD_BLOCKS * SHARD_BLOCK_BYTES,
    SHARD_PATH_BYTES = DEMO_PATH_BYTES + 32
};

/* Fills a block with noise, so that compression cannot save any bytes. */
static void shard_block(uint64_t seed, uint8_t block[SHARD_BLOCK_BYTES])
{
    unsigned short state[3] = {(unsigned short)seed, (unsigned short)(seed >> 16), 1};
    for (size_t i = 0; i < SHARD_BLOCK_BYTES; i += 2) {
        const long bits = nrand48(state);
        block[i] = (uint8_t)(bits >> 23);
        block[i + 1] = (uint8_t)(bits >> 15);
    }
}

/* Writes a file of the node's folder, or else compares it with what would be written. An edited
 * file has one more block in its middle. */
static bool shard_visit(struct demo *demo, const struct demo_node *node, int number, bool edited,
                        bool writes)
{
    char path[SHARD_PATH_BYTES];
    uint8_t wanted[SHARD_BLOCK_BYTES];
    uint8_t found[SHARD_BLOCK_BYTES];
    (void)snprintf(path, sizeof path, "%s-dataset/shard-%d.bin", node->dir, number);
    FILE *file = fopen(path, writes ? "wbe" : "rbe");
    bool good = file != NULL;
    for (uint64_t i = 0; good && i <= SHARD_BLOCKS; i++) {
        if (edited || i != SHARD_BLOCKS / 2) {
            shard_block((uint64_t)number << 16 | i, wanted);
            good = writes ? fwrite(wanted, sizeof wanted, 1, file) == 1
                          : fread(found, sizeof found, 1, file) == 1 &&
                                memcmp(found, wanted, sizeof found) == 0;
        }
    }
    good = good && (writes || fgetc(file) == EOF);
    good = file != NULL && fclose(file) == 0 && good;
    return good || demo_fail(demo, "%s: %s", path,
                             writes ? strerror(errno) : "the copy is missing or different");
}

/* Writes the first `count` files on amber, waits for the other nodes and checks their copies. Sets
 * `received` to all that each node received over the network meanwhile. */
static bool shards_send(struct demo *demo, int count, bool edited, uint64_t received[DEMO_NODES])
{
    bool good = true;
    for (size_t i = 1; i < DEMO_NODES; i++) {
        received[i] = demo_stat(demo, &demo->nodes[i], "bytes_in");
    }
    for (int number = 1; good && number <= count; number++) {
        good = shard_visit(demo, &demo->nodes[0], number, edited, true);
    }
    const uint64_t begin_ms = monotonic_ms();
    good = good && DEMO_DO(demo, &demo->nodes[0], "folder", "sync", "world", "--peers", "2");
    for (size_t i = 1; good && i < DEMO_NODES; i++) {
        good = DEMO_DO(demo, &demo->nodes[i], "folder", "sync", "world");
    }
    const uint64_t spent_ms = monotonic_ms() - begin_ms;
    for (size_t i = 1; good && i < DEMO_NODES; i++) {
        for (int number = 1; good && number <= count; number++) {
            good = shard_visit(demo, &demo->nodes[i], number, edited, false);
        }
        received[i] = demo_stat(demo, &demo->nodes[i], "bytes_in") - received[i];
    }
    return good && demo_check(demo, true, "%.2f s later birch and cedar have identical copies",
                              (double)spent_ms / 1000);
}

bool demo_part_folder(struct demo *demo)
{
    uint64_t received[DEMO_NODES] = {0};
    char text[2][32];
    demo_title(demo, "7. Sync a folder of large files, then change one in the middle");
    for (size_t i = 0; i < DEMO_NODES; i++) {
        char path[SHARD_PATH_BYTES];
        (void)snprintf(path, sizeof path, "%s-dataset", demo->nodes[i].dir);
        if (!DEMO_DO(demo, &demo->nodes[i], "folder", "add", "world", path, "--collection",
                     "dataset")) {
            return false;
        }
    }
    demo_say(demo, "amber  saves %d files of random bytes in its folder, %s each", SHARD_COUNT,
             show_bytes(SHARD_BYTES, text[0]));
    if (!shards_send(demo, SHARD_COUNT, false, received)) {
        return false;
    }
    demo_say(demo, "       birch received %s, and cedar %s", show_bytes(received[1], text[0]),
             show_bytes(received[2], text[1]));
    demo_say(demo, "amber  inserts %s in the middle of shard-1.bin",
             show_bytes(SHARD_BLOCK_BYTES, text[0]));
    bool good = shards_send(demo, 1, true, received);
    for (size_t i = 1; good && i < DEMO_NODES; i++) {
        good = demo_check(demo, received[i] < SHARD_BYTES / 20,
                          "%s received only %s over the network, %.2f%% of the file",
                          demo->nodes[i].name, show_bytes(received[i], text[0]),
                          100.0 * (double)received[i] / SHARD_BYTES);
    }
    return good;
}
