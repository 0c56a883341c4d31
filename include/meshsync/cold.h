/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file cold.h
 * @brief A cold tier: object storage that keeps a node's files, so that its disk is only a cache.
 *
 * The node uploads every content that it keeps, as encrypted objects. It frees a local copy when it
 * needs the room, and reads the objects for applications and peers. The application supplies the
 * object storage as four functions. See docs/guides/cold-tier.md.
 *
 * The objects can be read only with this device's key. The tier therefore counts as a copy for
 * peers only once meshsync_node_backup() has saved the current key.
 */
#ifndef MESHSYNC_COLD_H
#define MESHSYNC_COLD_H

#include <meshsync/content.h>

MESHSYNC_BEGIN_DECLS

/** Maximum size of an object that the library writes, in bytes. */
#define MESHSYNC_COLD_OBJECT_BYTES_MAX 17825792

/** Receives one object of a listing. A result other than MESHSYNC_OK must end the listing. */
typedef meshsync_status (*meshsync_cold_listed_fn)(void *listing, const char *name, uint64_t bytes);

/** Store or replace an object atomically. Return MESHSYNC_OK only once it is durable. */
typedef meshsync_status (*meshsync_cold_put_fn)(void *user, const char *name, meshsync_bytes bytes,
                                                meshsync_error *error);
/**
 * Read `*len` bytes of an object into `buffer`. Lower `*len` only if the object ends earlier.
 * Return MESHSYNC_E_NOT_FOUND only if the object certainly does not exist.
 */
typedef meshsync_status (*meshsync_cold_get_fn)(void *user, const char *name, uint64_t offset,
                                                void *buffer, size_t *len, meshsync_error *error);
/** Delete an object and all its versions. Return MESHSYNC_OK also if it does not exist. */
typedef meshsync_status (*meshsync_cold_remove_fn)(void *user, const char *name,
                                                   meshsync_error *error);
/** Call `listed` for every object whose name starts with `prefix`, in any order, or fail. */
typedef meshsync_status (*meshsync_cold_list_fn)(void *user, const char *prefix,
                                                 meshsync_cold_listed_fn listed, void *listing,
                                                 meshsync_error *error);
/** Make all running and later calls fail soon, because the node is closing. */
typedef void (*meshsync_cold_cancel_fn)(void *user);

/**
 * Object storage. Several threads call its functions at once. They may block, must end within a
 * time limit of their own, and must not call the library. Names consist of hexadecimal digits,
 * lower-case letters and slashes.
 *
 * A function that fails should describe the cause in `error`. The node retries with increasing
 * delays, and never takes a failure for damage.
 */
typedef struct meshsync_cold_tier {
    size_t size;                    /**< Set this to the sizeof of the struct. */
    void *user;                     /**< Passed to each function, until the node has closed. */
    meshsync_cold_put_fn put;       /**< Required. */
    meshsync_cold_get_fn get;       /**< Required. */
    meshsync_cold_remove_fn remove; /**< Required. */
    meshsync_cold_list_fn list;     /**< Required. */
    meshsync_cold_cancel_fn cancel; /**< Optional. */
} meshsync_cold_tier;

/**
 * Give a node a cold tier for all its spaces, until it closes. Call this after each opening, before
 * starting the node. The store and its backups record that the node has a tier. While the tier is
 * not attached, files that are only there cannot be read, and erasures fail.
 *
 * The node finds its earlier objects by itself, also after a restore. Releases before 0.4 refuse
 * the stored files of a space that has used a cold tier.
 *
 * @retval MESHSYNC_OK           The storage has not been contacted yet.
 * @retval MESHSYNC_E_EXISTS     The node has a cold tier already.
 * @retval MESHSYNC_E_READ_ONLY  This process does not own the node. A client uses the owner's tier.
 * @threads Any. Blocks on the disk.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_cold_attach(meshsync_node *node,
                                                                     const meshsync_cold_tier *tier,
                                                                     meshsync_error *error);

/**
 * Give up a node's cold tier, so that erasures no longer need it. The tier must not be attached.
 *
 * A restored node that has not scanned the tier does not know its objects. They then stay in the
 * storage, where no erasure reaches them.
 *
 * @retval MESHSYNC_OK           Also if the node has no cold tier.
 * @retval MESHSYNC_E_STATE      The tier is attached, or is known to have objects.
 * @retval MESHSYNC_E_READ_ONLY  This process does not own the node.
 * @threads Any. Blocks on the disk.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_cold_abandon(meshsync_node *node,
                                                                      meshsync_error *error);

/** The state of a space's cold tier. */
typedef enum meshsync_cold_state {
    MESHSYNC_COLD_NONE = 0,     /**< The space uses no cold tier on this node. */
    MESHSYNC_COLD_DETACHED = 1, /**< The node has a tier, but its owner has not attached it. */
    MESHSYNC_COLD_STARTING = 2, /**< The node is comparing the objects with its index. */
    MESHSYNC_COLD_READY = 3,    /**< The latest operations have succeeded. */
    MESHSYNC_COLD_FAILING = 4   /**< An operation has failed, and is being retried. */
} meshsync_cold_state;

/** The result of meshsync_cold_get_status(). */
typedef struct meshsync_cold_status {
    size_t size;                 /**< Set this to the sizeof of the struct. */
    uint64_t count;              /**< Contents that are completely in the tier. */
    uint64_t bytes;              /**< Their total length. */
    uint64_t pending_count;      /**< Contents on this node that await their upload. */
    uint64_t pending_bytes;      /**< Their bytes on this node. */
    uint64_t damaged_count;      /**< Contents that are incomplete in the tier, because an object is
                                      missing or damaged. */
    uint64_t unreferenced_count; /**< Contents that were found in the tier, and to which this node
                                      has seen no reference. Only meshsync_content_clean() with
                                      MESHSYNC_CONTENT_DROP_REPLACED removes them. */
    uint64_t object_count;       /**< Objects of the space. */
    uint64_t object_bytes;       /**< Their total size. */
    uint64_t uploaded_bytes;     /**< Bytes uploaded since the tier was attached. */
    uint64_t downloaded_bytes;   /**< Bytes downloaded since then. */
    uint64_t failures;           /**< Operations that have failed since then. */
    uint64_t failing_ms;         /**< How long the state has been MESHSYNC_COLD_FAILING, or 0. */
    int32_t state;               /**< enum meshsync_cold_state. */
    int32_t erasure_pending;     /**< 1 if the tier may still hold erased bytes. */
    meshsync_error error;        /**< The cause of MESHSYNC_COLD_FAILING or _DETACHED. */
} meshsync_cold_status;

/**
 * Describe a space's cold tier, without contacting it.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_cold_get_status(
    meshsync_space *space, meshsync_cold_status *status, meshsync_error *error);

/**
 * Count the spaces that were erased on this node, and may still have objects in its cold tier. The
 * node deletes these objects while the tier is attached.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_cold_count_erased_spaces(meshsync_node *node, uint32_t *count, meshsync_error *error);

/**
 * Wait until the cold tier has every complete content that this node keeps, and no erased bytes.
 * To include the contents that are still on other nodes, call meshsync_content_wait() first.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE    No cold tier is attached.
 * @retval MESHSYNC_E_TIMEOUT  The message names the cause.
 * @threads Any. Blocks on the cold tier.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_cold_flush(
    meshsync_space *space, const meshsync_content_options *options, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
