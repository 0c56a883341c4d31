/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file lineage.h
 * @brief Finding what a collection was made from, and what was made from it (libmeshsync-ml).
 *
 * A query follows the inputs that commits declared with meshsync_txn_explain(). An input of the
 * form "space/collection[/key][@version]" is followed if it names this space, by its id or its
 * local name. So is "collection[@version]", if a stored commit wrote that collection. Any other
 * input is external. A missing or unknown version stands for the state just before the commit.
 *
 * Threads: only one thread at a time may use a meshsync_lineage_walk.
 */
#ifndef MESHSYNC_LINEAGE_H
#define MESHSYNC_LINEAGE_H

#include <meshsync/write.h>

MESHSYNC_BEGIN_DECLS

/** The result of a query. It owns its memory, and may outlive the node. */
typedef struct meshsync_lineage_walk meshsync_lineage_walk;

/** The direction of a query. */
enum meshsync_lineage_direction {
    MESHSYNC_UPSTREAM = 1,  /**< What the collection was made from. */
    MESHSYNC_DOWNSTREAM = 2 /**< What was made from the collection. */
};

/**
 * Says that a collection was written from one input. Commits of one device that have equal lineage
 * and are reached together share a step. The pointers are valid until the walk is closed.
 */
typedef struct meshsync_lineage_step {
    size_t size;            /**< Set this to the sizeof of the struct. */
    uint64_t depth;         /**< 0 for a step at the queried collection. Any other step was reached
                                 through the closest earlier step of a smaller depth. */
    const char *collection; /**< The collection that was written. */
    const char *input;      /**< The input, without "space/" if it is in this space. NULL if the
                                 commits declared none. */
    const char *source;     /**< The input's collection, or NULL unless it is in this space. */
    const meshsync_lineage *lineage;        /**< All that the commits declared. */
    const char *device_name;                /**< The writing device's name in the space, or "". */
    uint64_t commits;                       /**< Number of commits. */
    uint64_t hlc;                           /**< HLC timestamp of the last commit. */
    meshsync_token first;                   /**< The version that the first commit created. */
    meshsync_token version;                 /**< The version that the last commit created. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< The writing device. */
    int32_t unknown_version; /**< 1 if the input's version is unknown to this node, is a name that
                                  was created or moved after one of the commits, or could be placed
                                  only by timestamps that may be wrong. */
    int32_t reserved;        /**< Always 0. */
} meshsync_lineage_step;

/**
 * Run a lineage query. Each combination of commit, written collection and input is reported once,
 * so cycles are harmless. Changes that were excluded for lack of authorization are left out.
 *
 * @param[in] collection  Where to start. Downstream, this may also be an external input.
 * @param[in] direction   enum meshsync_lineage_direction.
 * @param[in] version     A tag, token or time, or NULL for all history. Upstream starts at the
 *     commits that wrote the collection up to this version. Downstream starts at the commits that
 *     read it at this version or a later one.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  This node knows no such collection, input or version.
 * @retval MESHSYNC_E_INVALID    An argument is NULL or malformed.
 * @retval MESHSYNC_E_CANCELLED  See meshsync_set_interrupt().
 * @threads Any. Reads the whole log, and needs memory in proportion to the number of commits.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_lineage_open(meshsync_space *space, const char *collection, int32_t direction,
                      const char *version, meshsync_lineage_walk **walk, meshsync_error *error);

/**
 * Get the next step, depth first. The steps below one parent come newest first upstream, and oldest
 * first downstream.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END  There are no more steps.
 * @threads One at a time per walk. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_lineage_next(meshsync_lineage_walk *walk,
                                                                      meshsync_lineage_step *step,
                                                                      meshsync_error *error);

/**
 * Find out whether compaction has cut the history that the query read. An upstream query at a tag
 * is complete if the lineage of the tag was kept, along with its order.
 *
 * @param[out] before_ms  Receives 0 if the result is complete. Otherwise, commits before this Unix
 *     time may be missing, along with the steps that only they lead to.
 *
 * @threads One at a time per walk. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_lineage_compacted(
    const meshsync_lineage_walk *walk, uint64_t *before_ms, meshsync_error *error);

/** Free a walk. NULL is a no-op. @threads One at a time per walk. @since 0.3 */
MESHSYNC_API void meshsync_lineage_close(meshsync_lineage_walk *walk);

MESHSYNC_END_DECLS

#endif
