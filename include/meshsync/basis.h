/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file basis.h
 * @brief The committed state and the uncommitted writes that make up a snapshot. Libraries that
 * build data types on top of maps need this; applications rarely do.
 *
 * Threads: as in read.h.
 */
#ifndef MESHSYNC_BASIS_H
#define MESHSYNC_BASIS_H

#include <meshsync/write.h>

MESHSYNC_BEGIN_DECLS

/** The basis of a snapshot. For a snapshot of an earlier version, only `space` and
 * `version4_ms` are set. */
typedef struct meshsync_basis {
    size_t size;            /**< Set this to the sizeof of the struct. */
    uint64_t since;         /**< Input: 0, or an earlier `writes_bytes` of the same transaction.
                                 `first` and `last` then cover only the paths of later writes. */
    meshsync_space *space;  /**< The snapshot's space. */
    uint64_t lsn;           /**< The last position in this node's log that the snapshot includes. */
    uint64_t writes;        /**< Number of uncommitted writes, at any path. */
    uint64_t writes_bytes;  /**< Their encoded size. */
    meshsync_token version; /**< The committed version. If it has too many heads for a token, only
                                 this node accepts it. */
    uint32_t first_len;     /**< Length of `first`, or 0 if nothing was written there. */
    uint32_t last_len;      /**< Length of `last`. */
    uint8_t first[MESHSYNC_PATH_BYTES_MAX]; /**< The lowest encoded path with an uncommitted write,
                                                 at or below the requested path. */
    uint8_t last[MESHSYNC_PATH_BYTES_MAX];  /**< The highest such path. */
    uint64_t textless; /**< 1 if the collection has certainly never held an edit of a text. It is 0
                            in a transaction. Since 0.6. */
    uint64_t version4_ms; /**< The Unix time in milliseconds at which the space was upgraded to
                               version 4. It is 0 if the space was created with that version, and
                               UINT64_MAX if it has an earlier one. Since 0.6. */
} meshsync_basis;

/**
 * Get the basis of a snapshot, with the range of uncommitted writes at or below @p path.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The collection does not exist in the snapshot.
 * @retval MESHSYNC_E_TYPE       The collection does not hold maps.
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per snapshot. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_basis(meshsync_snapshot *snapshot,
                                                                        const char *collection,
                                                                        const meshsync_path *path,
                                                                        meshsync_basis *basis,
                                                                        meshsync_error *error);

/** The secret of one field of a map. This struct will never get more members. */
typedef struct meshsync_field_secret {
    meshsync_bytes field; /**< The field's name. */
    uint8_t bytes[16];    /**< Receives the secret. */
} meshsync_field_secret;

/**
 * Get random bytes that belong to the committed value of each field of the map at @p key. They are
 * equal on all nodes, differ for each write, and are destroyed when the value is erased. Use them
 * as the key of a hash that outlives an erasure, such as one in a field's name.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  A field has no committed value.
 * @retval MESHSYNC_E_STATE      The snapshot is of an earlier version.
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per snapshot. Reads the store.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_snapshot_secrets(meshsync_snapshot *snapshot, const char *collection, meshsync_bytes key,
                          meshsync_field_secret *secrets, size_t count, meshsync_error *error);

/**
 * Get the slot in which a library keeps its state for a transaction. If the slot is not NULL when
 * the transaction ends, @p finish is called once, with its value as `user`, and must free it.
 * Before a commit, it can still read and write, and its failure fails the commit. After an abort,
 * its `txn` and `error` are NULL.
 *
 * @param[out] slot  Receives the address of a pointer that is NULL at first.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  The slot holds the state of another function.
 * @threads One at a time per transaction. Does not block.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_attach(meshsync_txn *txn,
                                                                    meshsync_transact_fn finish,
                                                                    void ***slot,
                                                                    meshsync_error *error);

/**
 * Drop the uncommitted writes at or below @p path, so that the transaction's snapshot shows the
 * committed data there again. Earlier values of `writes_bytes` then no longer serve as `since`.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TYPE   The collection does not hold maps.
 * @retval MESHSYNC_E_STATE  The transaction has written with a time to live, which would be lost.
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per transaction. Makes a pass over its writes.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_txn_discard(meshsync_txn *txn,
                                                                     const char *collection,
                                                                     const meshsync_path *path,
                                                                     meshsync_error *error);

MESHSYNC_END_DECLS

#endif
