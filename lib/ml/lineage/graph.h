/* SPDX-License-Identifier: Apache-2.0 */
/* The commits of a space in memory, with the collections that each wrote and read. */
#ifndef MSY_ML_LINEAGE_GRAPH_H
#define MSY_ML_LINEAGE_GRAPH_H

#include "ml/common/common.h"

struct msy_graph_device {
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    const char *name;
    size_t number;
};

struct msy_graph_version {
    meshsync_version_position at;
    uint64_t *bounds; /* For a tag, a position per device number. Otherwise NULL. */
    bool known;
    bool is_guessed; /* True if it ends in a change whose position is guessed. */
};

struct msy_graph_input {
    const char *text; /* As in meshsync_lineage_step. */
    struct msy_graph_node *node;
    const struct msy_graph_version *version; /* NULL if none was given. */
};

/* What commits have in common if their device, collections and lineage are equal. */
struct msy_graph_run {
    meshsync_lineage lineage;
    struct msy_graph_input *inputs; /* One for each of lineage.inputs. */
    struct msy_graph_node **outputs;
    size_t outputs_count;
    const struct msy_graph_device *device;
    size_t number;
};

struct msy_graph_commit {
    const struct msy_graph_run *run;
    uint64_t lsn; /* Its position in the history that was read. */
    uint64_t hlc;
    bool is_guessed; /* True if only a timestamp that may be wrong gives that position. */
    uint32_t token_len;
    uint8_t token[];
};

/* Says that a commit wrote a node, or read it as its input number `input`. */
struct msy_graph_edge {
    const struct msy_graph_commit *commit;
    size_t input;
};

struct msy_graph_edges {
    struct msy_graph_edge *items;
    size_t count, capacity;
};

/* A collection, or an external input. */
struct msy_graph_node {
    const char *name;
    bool external;
    bool has_guesses;              /* True if the position of a write is guessed. */
    struct msy_graph_edges writes; /* Newest first. */
    struct msy_graph_edges reads;  /* In ascending order of their views' `last`. */
};

/* Maps texts to objects, which it owns. */
struct msy_graph_index {
    struct json_t *numbers;
    void **items;
    size_t count, capacity;
};

/* Initialize with zeros. */
struct msy_graph {
    meshsync_space *space;
    meshsync_space_info info;
    struct msy_graph_index devices, collections, externals, runs, versions;
    struct msy_graph_commit **commits; /* Newest first. */
    size_t commits_count, commits_capacity;
    meshsync_history *kept;    /* NULL unless the space is compacted. Close it after the query. */
    struct msy_ml_arena arena; /* Memory that lasts as long as the graph. */
    char *key;                 /* Scratch space for the key of a run. */
    size_t key_len, key_capacity;
};

/* The commits that a reader saw. */
struct msy_graph_view {
    uint64_t last;
    const uint64_t *bounds; /* As in struct msy_graph_version. */
    bool guessed; /* True if the declared version could not be used, or the order is a guess. */
};

/* Call msy_graph_fini() even after a failure. */
meshsync_status msy_graph_load(struct msy_graph *graph, meshsync_space *space,
                               meshsync_error *error);
void msy_graph_fini(struct msy_graph *graph);
/* True for the collections with the libraries' own records, which the graph omits. */
bool msy_graph_is_internal(const char *collection);
/* Returns NULL if there is no such key. */
void *msy_graph_find(const struct msy_graph_index *index, const char *key);
meshsync_status msy_graph_locate(struct msy_graph *graph, const char *text,
                                 struct msy_graph_version *version, meshsync_error *error);
/* Returns false if out of memory. */
bool msy_graph_append(struct msy_graph_edges *edges, struct msy_graph_edge edge);
/* True if a guessed position may decide which writes a read saw. */
bool msy_graph_order_is_guessed(struct msy_graph_edge read);
struct msy_graph_view msy_graph_view_of(struct msy_graph_edge read);

static inline int msy_graph_order(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

#endif
