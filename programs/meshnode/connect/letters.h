/* SPDX-License-Identifier: Apache-2.0 */
/* The stored dead letters. `label` is that of a connector. Any thread may call these functions. */
#ifndef MESHNODE_CONNECT_LETTERS_H
#define MESHNODE_CONNECT_LETTERS_H

#include "connect/connector.h"

enum {
    /* A connector stops at this number or total size of dead letters. The batch that it is writing
     * may exceed them, so that no transaction is too large to pass. */
    LETTERS_COUNT_MAX = 10000,
    LETTERS_BYTES_MAX = 32 << 20,
    LETTERS_BATCH_BYTES = 256 * 1024, /* Enough to amortize a sync of the disk. */
    /* A letter is one value, with room for a later mark. */
    LETTER_BYTES_MAX = MESHSYNC_VALUE_BYTES_MAX - 1024,
    LETTER_EXCERPT_BYTES = 64 * 1024 /* What a letter keeps of a message that does not fit. */
};

/* An index of letters, oldest first. */
struct letters {
    struct letter_ref {
        char *key;
        uint64_t time_us;
        size_t bytes;
    } * items;
    size_t count, capacity;
    uint64_t bytes;
};

/* What one thread has queued for a single commit. Starts as all zeros. */
struct letters_batch {
    json_t *texts; /* By the key under which they will be stored. */
    size_t bytes;
    size_t added, added_bytes; /* Letters that replace no other. */
    json_t
        *index; /* Collection, then key, then the stored keys of its letters. NULL until needed. */
    size_t indexed; /* Letters added since the index was built. */
};

/* A NULL label selects all connectors. Call letters_fini() even after a failure. */
meshsync_status letters_list(meshsync_node *node, const char *label, struct letters *list,
                             meshsync_error *error);
void letters_fini(struct letters *list);
/* Sets *letter to the JSON that cli.md shows, or to NULL if the letter was deleted meanwhile. */
meshsync_status letters_read(meshsync_node *node, const struct letter_ref *ref, json_t **letter,
                             meshsync_error *error);
/* Returns MESHSYNC_E_LIMIT if a message that must stay whole does not fit. */
meshsync_status letters_add(const struct connector *connector, struct letters_batch *batch,
                            const struct dead_letter *letter, meshsync_error *error);
/* See connector_outdate_letters(). */
meshsync_status letters_outdate(const struct connector *connector, struct letters_batch *batch,
                                const char *collection, const meshsync_bytes *key,
                                meshsync_error *error);
/* Stores `texts`, or keeps them after a failure. The caller resets the counts of added letters. */
meshsync_status letters_flush(meshsync_node *node, struct letters_batch *batch,
                              meshsync_error *error);
void letters_batch_fini(struct letters_batch *batch);
/* Sets *bytes to the letter's size. Returns MESHSYNC_E_NOT_FOUND if there is no such letter. */
meshsync_status letters_delete(const struct connector *connector, const struct dead_letter *letter,
                               size_t *bytes, meshsync_error *error);
/* Deletes this connector's letters up to a time. */
meshsync_status letters_purge(meshsync_node *node, const char *label, uint64_t until_us,
                              meshsync_error *error);

#endif
