/* SPDX-License-Identifier: Apache-2.0 */
/* Declarations shared by the files of the demo: node processes, narration and steps. */
#ifndef MESHNODE_DEMO_DEMO_H
#define MESHNODE_DEMO_DEMO_H

#include <jansson.h>

#include "cli.h"

enum {
    DEMO_NODES = 3,
    DEMO_PATH_BYTES = 256,
    DEMO_WORDS_MAX = 16,
    DEMO_CONVERGE_MS_MAX = 60000,
    DEMO_START_MS_MAX = 15000
};

/* A node process of the demo. */
struct demo_node {
    const char *name;
    char dir[DEMO_PATH_BYTES];
    char address[MESHSYNC_ADDRESS_BYTES_MAX]; /* Listening address. */
    pid_t pid;                                /* 0 if the node is not running. */
    int out_fd;                               /* Pipe from the node's standard output, or -1. */
};

struct demo {
    struct cli_context *ctx;
    char folder[DEMO_PATH_BYTES]; /* Temporary directory, or "" before it is created. */
    struct demo_node nodes[DEMO_NODES];
    bool colour;
    char cause[200]; /* Of the first failure, which --json reports only at the end. */
    bool failed;     /* True if a step failed. The failure has already been reported. */
    uint32_t checks; /* Number of checks passed. */
    uint64_t begin_ms;
    uint64_t entries; /* Number of entries at the last digest. */
};

/* A child process, with pipes from its standard output and error. */
struct demo_child {
    pid_t pid;
    int out_fd;
    int err_fd;
};

/* Process management. On failure, the functions that return bool report the error and set
 * demo->failed. */
bool demo_folder_make(struct demo *demo);
/* Kills the remaining nodes and, unless --keep was given, removes the temporary directory. */
void demo_folder_end(struct demo *demo);
/* Starts a node. `listen` is its listening address, or NULL. `peers` holds up to two addresses to
 * connect to. */
bool demo_node_start(struct demo *demo, struct demo_node *node, const char *listen,
                     const char *const peers[2]);
bool demo_node_stop(struct demo *demo, struct demo_node *node);
void demo_node_kill(struct demo_node *node);
/* Runs 'meshnode WORDS... -d DIR --json' and returns its output lines as an array, or NULL on
 * failure. `words` is NULL-terminated. */
json_t *demo_run(struct demo *demo, const struct demo_node *node, const char *const *words);
/* Like demo_run(), but discards the output. */
bool demo_do(struct demo *demo, const struct demo_node *node, const char *const *words);
/* demo_spawn() and demo_collect() are the two halves of demo_run(). If `code` is NULL,
 * demo_collect() treats a nonzero exit code as a failure. */
bool demo_spawn(struct demo *demo, const struct demo_node *node, const char *const *words,
                struct demo_child *child);
json_t *demo_collect(struct demo *demo, struct demo_child *child, int *code);
/* Waits up to timeout_ms for the child to produce output. */
bool demo_child_has_output(const struct demo_child *child, int timeout_ms);
void demo_child_kill(struct demo_child *child);
bool demo_interrupted(void);

/* Narration. */
void demo_title(struct demo *demo, const char *text);
void demo_say(struct demo *demo, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Prints the result of a check, and sets demo->failed unless `holds` is true. Returns `holds`. */
bool demo_check(struct demo *demo, bool holds, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
bool demo_fail(struct demo *demo, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* The steps of the scenario. */
bool demo_has_data(struct demo *demo);
bool demo_part_nodes(struct demo *demo);
bool demo_part_data(struct demo *demo);
bool demo_part_replicate(struct demo *demo);
bool demo_part_partition(struct demo *demo);
bool demo_part_kill(struct demo *demo);
bool demo_part_heal(struct demo *demo);
bool demo_part_folder(struct demo *demo);
bool demo_part_verify(struct demo *demo);
/* Prints a link to the dashboard, and returns when the user interrupts the demo. */
bool demo_serve_ui(struct demo *demo);
/* Returns one of the statistics that 'status' reports. */
uint64_t demo_stat(struct demo *demo, const struct demo_node *node, const char *name);
/* Waits until all nodes have the same digest, and sets *ms to the time that took. */
bool demo_converge(struct demo *demo, uint64_t *ms);

#define DEMO_RUN(demo, node, ...) demo_run(demo, node, (const char *const[]){__VA_ARGS__, NULL})
#define DEMO_DO(demo, node, ...) demo_do(demo, node, (const char *const[]){__VA_ARGS__, NULL})

#endif
