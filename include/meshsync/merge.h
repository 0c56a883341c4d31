/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file merge.h
 * @brief Application-defined merge functions, which resolve concurrent values when they are read.
 *
 * Nodes replicate the concurrent values (siblings), never the result of a merge function. A faulty
 * function makes reads return wrong values, but it cannot make replicas diverge.
 *
 * Threads: any thread may register a function, and must do so before the node's first read. Merge
 * functions run on the reading threads, possibly concurrently. They must be pure and reentrant, and
 * must not call the library.
 */
#ifndef MESHSYNC_MERGE_H
#define MESHSYNC_MERGE_H

#include <meshsync/read.h>

MESHSYNC_BEGIN_DECLS

/** The output of a merge function. */
typedef struct meshsync_merge_out {
    meshsync_value value; /**< The merged value. Its bytes may point into a sibling or into
                               `scratch`. */
    uint8_t *scratch;     /**< A buffer in which the function may build a new value. */
    size_t scratch_len;   /**< Size of `scratch`: at least the total size of all siblings plus 4096
                               bytes. */
} meshsync_merge_out;

/**
 * Selects or computes the value that a read returns for concurrent values. The function is called
 * only for two or more siblings, which are in ascending order of (HLC, actor, seq, index). It
 * returns 0 after setting out->value. If it returns anything else, the read uses the last writer's
 * value.
 */
typedef int32_t (*meshsync_merge_fn)(void *user, const meshsync_sibling *siblings, uint32_t count,
                                     meshsync_merge_out *out);

/**
 * Register a merge function under the name and version that collections use to refer to it.
 *
 * If a collection's function is not registered, reading a key that needs it fails with
 * MESHSYNC_E_UNSUPPORTED. A get or a scan still fills its entry or row, whose value has
 * MESHSYNC_MERGE_MISSING. The caller can then read the siblings, or continue the scan. A diff or a
 * feed stays at that key. See also MESHSYNC_RULES_UNMERGED.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS  A function with this name and version is already registered.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_merge_register(meshsync_node *node, const char *name, uint32_t version,
                        meshsync_merge_fn function, void *user, meshsync_error *error);

/**
 * Test a merge function with randomly generated siblings. The function must return the same result
 * when the call is repeated. Omitting a sibling that it did not select, or changing the siblings'
 * `lsn` values, must not affect the result either. The function must not write to the siblings or
 * outside `scratch`.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The function failed a check. @p error names the check and the seed.
 * @threads Any. The running time is proportional to @p rounds.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_merge_self_test(
    meshsync_merge_fn function, void *user, uint32_t rounds, uint64_t seed, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
