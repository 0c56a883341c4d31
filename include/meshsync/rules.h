/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file rules.h
 * @brief Rules for the values of a collection, in a subset of JSON Schema. Part of libmeshsync-ml.
 *
 * A program that links the library applies the rules on all its nodes. A node refuses a bad local
 * write with MESHSYNC_E_REFUSED, and the transaction stays usable. It stores a bad value from a
 * peer, but hides it from reads. List those values with meshsync_quarantine_open(). Any writer can
 * change the rules, so they catch mistakes and not attacks. The guide "Rules and quarantine" lists
 * the keywords.
 */
#ifndef MESHSYNC_RULES_H
#define MESHSYNC_RULES_H

#include <meshsync/validator.h>

MESHSYNC_BEGIN_DECLS

/** Maximum size of a collection's rules, in bytes of JSON. */
#define MESHSYNC_RULES_BYTES_MAX 65536
/** Maximum number of levels of members and items that rules can describe. */
#define MESHSYNC_RULES_DEPTH_MAX 8
/** Makes meshsync_rules_set() read a text without "x-dialect" in the newest dialect, even if it
 * equals the stored rules of release 0.3. */
#define MESHSYNC_RULES_NEW_DIALECT 256
/** Size of a buffer for meshsync_rules_copy(). */
#define MESHSYNC_RULES_COPY_BYTES_MAX 65568
/** Size of a buffer for the warnings about a collection's rules, including the terminating zero. */
#define MESHSYNC_RULES_REVIEW_BYTES_MAX 2048

/**
 * Make a node apply the rules, as it does by default. A call keeps the linker from dropping the
 * library, which the flags of pkg-config and CMake also prevent.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS  A validator has already been registered for the node.
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_rules_enable(meshsync_node *node,
                                                                      meshsync_error *error);

/**
 * Set the rules of a register or map collection, for all nodes. The collection need not exist yet.
 *
 * @param[in] json   The schema, as zero-terminated UTF-8. "{}" removes the rules. The stored text
 *                   gains "x-dialect" if dialect 1 would read it differently. A schema that equals
 *                   the stored one keeps its dialect, unless it has `"x-dialect":2`. Any other has
 *                   dialect 2, and `"x-dialect":1` is invalid in it.
 * @param[in] force  1 to set the rules even if they hide existing values or name a column that
 *                   the table lacks, otherwise 0. Either may be combined with
 *                   MESHSYNC_RULES_NEW_DIALECT.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The schema is malformed, or has an unknown keyword or a bad pattern.
 *                             @p error gives the location.
 * @retval MESHSYNC_E_LIMIT    The schema is too large or too deep.
 * @retval MESHSYNC_E_REFUSED  The rules would hide values that are visible now, and @p error counts
 *                             them. Or they name an unknown column, or this device may not write.
 * @retval MESHSYNC_E_TYPE     The collection is a counter or a set.
 * @threads Any except the network thread. Reads the whole collection unless forced, and blocks on
 *     the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_rules_set(meshsync_space *space,
                                                                   const char *collection,
                                                                   const char *json, int32_t force,
                                                                   meshsync_error *error);

/**
 * Get the stored rules of a collection as of a snapshot. To set them again, use
 * meshsync_rules_copy().
 *
 * @param[out] json  Receives the text, which is not zero-terminated. It is borrowed like a value.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The collection has no rules.
 * @threads One at a time per snapshot. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_rules_get(meshsync_snapshot *snapshot,
                                                                   const char *collection,
                                                                   meshsync_bytes *json,
                                                                   meshsync_error *error);

/**
 * Copy the rules of a collection in a form that keeps its meaning in meshsync_rules_set(). New
 * rules read as they were given. Rules of release 0.3 gain `"x-dialect":1` if they need it.
 *
 * @param[out] out  A buffer of MESHSYNC_RULES_COPY_BYTES_MAX bytes. Receives zero-terminated JSON.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The collection has no rules.
 * @retval MESHSYNC_E_LIMIT      The stored text is too large to have an effect.
 * @threads One at a time per snapshot. Reads the store.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_rules_copy(meshsync_snapshot *snapshot,
                                                                    const char *collection,
                                                                    char *out,
                                                                    meshsync_error *error);

/**
 * Look for likely mistakes in a collection's current rules: an unknown column or device, or a
 * keyword that does not suit its column's type.
 *
 * @param[out] out  A buffer of MESHSYNC_RULES_REVIEW_BYTES_MAX bytes. Receives zero-terminated text
 *                  with one line for each warning that fits, or "" if there are none.
 *
 * @threads Any. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_rules_review(meshsync_space *space,
                                                                      const char *collection,
                                                                      char *out,
                                                                      meshsync_error *error);

/** How the current rules of a collection fit its data. Zero it before its first use. */
typedef struct meshsync_rules_status {
    size_t size;                          /**< Set this to the sizeof of the struct. */
    uint64_t quarantined;                 /**< Number of keys that have a bad value. */
    uint8_t basis[MESHSYNC_DIGEST_BYTES]; /**< Identifies the data and rules that were counted. */
    char warnings[MESHSYNC_RULES_REVIEW_BYTES_MAX]; /**< The review's lines about columns. */
} meshsync_rules_status;

/**
 * Find the rules that fit no column, and count the rows in quarantine.
 *
 * @param[in]     count   1 to count, or 0 to set only the warnings.
 * @param[in,out] result  Pass the previous result to reuse its count, unless the collection or its
 *                        rules have changed.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The collection does not exist, or has no rules.
 * @retval MESHSYNC_E_CANCELLED  The interrupt handler ended the count, which is a lower bound.
 * @threads Any. A new count reads the whole collection.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_rules_get_status(meshsync_space *space, const char *collection, int32_t count,
                          meshsync_rules_status *result, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
