/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file merge.h
 * @brief Merge functions of an application: they choose what a read shows of a register's siblings.
 *
 * Nodes replicate the siblings, not the result of the function. A wrong function shows wrong
 * values, but replicas stay equal.
 *
 * Threads: any thread may register a function, before the node's first read. The functions run on
 * the reading threads, several at the same time. They must be pure and re-entrant, and must not
 * call the library.
 */
#ifndef MESHSYNC_MERGE_H
#define MESHSYNC_MERGE_H

#include <meshsync/read.h>

MESHSYNC_BEGIN_DECLS

/** Result of a merge function. */
typedef struct meshsync_merge_out {
    meshsync_value value; /**< The value to show. Its bytes may point into a sibling or into
                               scratch. */
    uint8_t *scratch;     /**< Memory that the function may use for a new value. */
    size_t scratch_len;   /**< Size of scratch: at least the bytes of all siblings plus 4096. */
} meshsync_merge_out;

/**
 * Chooses or computes the value that a read shows of concurrent values. It gets two siblings or
 * more; a single value is shown as it is. Siblings ascend by (HLC, actor, seq, index). Returns 0,
 * or anything else to show the last writer's value instead.
 */
typedef int32_t (*meshsync_merge_fn)(void *user, const meshsync_sibling *siblings, uint32_t count,
                                     meshsync_merge_out *out);

/**
 * Register a merge function under the name and version by which collections refer to it. A
 * collection whose function is not registered shows the last writer's value, with
 * MESHSYNC_MERGE_MISSING.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS  A function with this name and version is registered already.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_merge_register(meshsync_node *node, const char *name, uint32_t version,
                        meshsync_merge_fn function, void *user, meshsync_error *error);

/**
 * Test a merge function with generated siblings. Its result must stay the same when it is called
 * again, when a sibling that was not chosen is left out, and when the siblings have other values of
 * lsn. It must not write into the siblings or outside scratch. On failure @p error names the failed
 * check and the seed.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The function is not a pure view.
 * @threads Any. Takes time that grows with rounds.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_merge_self_test(
    meshsync_merge_fn function, void *user, uint32_t rounds, uint64_t seed, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
