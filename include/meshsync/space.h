/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file space.h
 * @brief Creating, joining, leaving and verifying spaces, and defining their collections.
 *
 * Threads: the functions in this header may be called from any thread. Functions that write block
 * until the data is durable.
 */
#ifndef MESHSYNC_SPACE_H
#define MESHSYNC_SPACE_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** Size of a buffer for the text of a ticket, including the terminating zero. */
#define MESHSYNC_TICKET_TEXT_BYTES_MAX 4096

/** The progress of installing a signed snapshot, which a node does if it lacks changes that its
 * peers have discarded. Meanwhile, reads and writes use the data that the node had before. */
typedef enum meshsync_install_state {
    MESHSYNC_INSTALL_NONE = 0,        /**< No snapshot is being installed. */
    MESHSYNC_INSTALL_DOWNLOADING = 1, /**< A part of the snapshot has arrived. */
    MESHSYNC_INSTALL_APPLYING = 2,    /**< The snapshot is complete, and is being verified and
                                           applied. */
    MESHSYNC_INSTALL_NO_ROOM = 3      /**< The disk is too full. The node tries again later. */
} meshsync_install_state;

/** Information about a space. */
typedef struct meshsync_space_info {
    size_t size;                             /**< Set this to the sizeof of the struct. */
    uint8_t id[MESHSYNC_SPACE_ID_BYTES];     /**< The space id, which is the same on every node. */
    uint8_t founder[MESHSYNC_NODE_ID_BYTES]; /**< The device that created the space. */
    uint64_t changes;                        /**< Number of changes that this node has. */
    uint64_t entries;                        /**< Number of ops still in effect (live dots). Each
                                                  value, set element and counter counts as one, as
                                                  does each control record, such as a collection or
                                                  tag. In a version 1 space, each increment of a
                                                  counter counts. */
    uint64_t tips;                           /**< Number of entries in the version vector. */
    uint64_t heads;                          /**< Number of changes on which no other change
                                                  depends. */
    uint64_t members;                        /**< Number of admitted devices, including readers. */
    int32_t joined;                          /**< 0 while the node is joining with a ticket and has
                                                  no member record yet, otherwise 1. */
    int32_t left;                            /**< 1 if this node has left the space and kept its
                                                  data. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];  /**< The local name, zero-terminated. */
    uint8_t reserved[7];                     /**< Always 0. */
    uint64_t clashes;                        /**< Number of collections with conflicting
                                                  definitions; see meshsync_clash. */
    uint64_t readable_ms;                    /**< Earliest time at which this node can read past
                                                  versions, in Unix milliseconds, or 0 if all are
                                                  readable. See compact.h. */
    uint64_t space_version;                  /**< The space version: 1, or 2 to 4 for a space with
                                                  administrators. See access.h. */
    uint64_t install_state;                  /**< enum meshsync_install_state. Since 0.3. */
    uint64_t install_bytes;                  /**< Bytes of the signed snapshot that have been
                                                  downloaded. Since 0.3. */
    uint64_t install_total_bytes;            /**< Its approximate size. Since 0.3. */
    uint64_t install_missing_bytes;          /**< Disk space that the last attempt lacked, or 0.
                                                  Since 0.3. */
    uint64_t outdated_peers;                 /**< Number of members that were refused in the last
                                                  10 minutes, because their release is older than
                                                  0.5. Only the process that runs the node
                                                  knows them. Since 0.3. */
    uint8_t outdated_peer[MESHSYNC_NODE_ID_BYTES]; /**< One of those peers. Since 0.3. */
    uint64_t previous_copy; /**< 1 if this node has the version MESHSYNC_PREVIOUS_COPY (version.h),
                                 otherwise 0. Since 0.3. */
    char label[MESHSYNC_NAME_BYTES_MAX + 1]; /**< The required label, or "". Since 0.3. */
    uint8_t reserved2[7];                    /**< Always 0. */
    uint64_t rights;    /**< This device's enum meshsync_action flags. While it is joining, the
                             rights that its ticket states, or 0 if unknown. Since 0.4. */
    uint64_t first_lsn; /**< The position in this node's log at which the node created or joined the
                             space. Since 0.4. */
} meshsync_space_info;

/**
 * Create a space. @p name must be 1 to MESHSYNC_NAME_BYTES_MAX bytes of UTF-8. The name is local,
 * so other nodes may use a different name for the same space.
 *
 * The result is a version 4 space with this device as its administrator (see access.h). The space
 * has no recovery key, so no other device can replace this one if it is lost. Use
 * meshsync_space_create_with() to get a recovery key, or to create a strict space.
 *
 * @param[out] space  Receives the handle, which the node owns.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS  This node already has a space with that name.
 * @retval MESHSYNC_E_CLOCK   See meshsync_txn_commit().
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_create(meshsync_node *node,
                                                                      const char *name,
                                                                      meshsync_space **space,
                                                                      meshsync_error *error);

/**
 * Find a space by its local name.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_find(meshsync_node *node,
                                                                    const char *name,
                                                                    meshsync_space **space,
                                                                    meshsync_error *error);

/**
 * Get a space by its zero-based index, in order of creation. Returns MESHSYNC_E_END if @p index is
 * past the last space.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_at(meshsync_node *node,
                                                                  uint32_t index,
                                                                  meshsync_space **space);

/**
 * Find a local space by name, and create it if it does not exist.
 *
 * A local space holds state of this node alone, such as feed cursors. It is read, written,
 * compacted and erased like any version 1 space, and is part of backups. It never syncs, and has no
 * tickets, bundles, files or background compaction. meshsync_space_find(), meshsync_space_at(), the
 * statistics of changes and commits, and earlier releases do not see it, so an ordinary space may
 * have the same name. `meshnode` uses the names that begin with an underscore.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_READ_ONLY  The space does not exist, and the node is read-only.
 * @threads Any. Blocks on the disk if the space does not exist.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_local_ensure(meshsync_node *node,
                                                                      const char *name,
                                                                      meshsync_space **space,
                                                                      meshsync_error *error);

/**
 * Get a local space by its zero-based index, in order of creation. Returns MESHSYNC_E_END if
 * @p index is past the last one.
 *
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_local_at(meshsync_node *node,
                                                                  uint32_t index,
                                                                  meshsync_space **space);

/**
 * Get the local name of a space without reading the store.
 *
 * @return A zero-terminated string that is valid until the node is closed, or NULL if the handle is
 *     invalid.
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API const char *meshsync_space_name(const meshsync_space *space);

/**
 * Get the id of a space without reading the store. Store the id to refer to a space, because
 * another space can take the name of an erased one.
 *
 * @return MESHSYNC_SPACE_ID_BYTES bytes that are valid until the node is closed, or NULL if the
 *     handle is invalid.
 * @threads Any. Does not block.
 * @since 0.4
 */
MESHSYNC_API const uint8_t *meshsync_space_id(const meshsync_space *space);

/**
 * Get the node that a space belongs to, or NULL if the handle is invalid.
 *
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API meshsync_node *meshsync_space_node(const meshsync_space *space);

/**
 * Get current information about a space.
 *
 * @threads Any. Reads the store.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_get_info(meshsync_space *space,
                                                                        meshsync_space_info *info,
                                                                        meshsync_error *error);

/** The expiry time of a ticket that never expires. Since 0.6. */
#define MESHSYNC_EXPIRES_NEVER UINT64_MAX

/**
 * Create a ticket. Anyone who has the ticket's text can join the space, so keep the text secret.
 * The ticket contains the addresses that this node advertises and listens on, or last did. If it
 * has neither an address nor a relay, the node logs a warning. To limit the number of uses or the
 * rights, use meshsync_invite_create().
 *
 * @param[in]  expires_ms  The expiry time in Unix milliseconds (not seconds), 0 for 24 hours from
 *     now, or MESHSYNC_EXPIRES_NEVER. A time that is more than a minute in the past, such as a
 *     duration or a time in seconds, fails with MESHSYNC_E_INVALID.
 * @param[out] text        A buffer of MESHSYNC_TICKET_TEXT_BYTES_MAX bytes that receives the
 *     zero-terminated ticket.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_invite(meshsync_space *space,
                                                                      uint64_t expires_ms,
                                                                      char *text,
                                                                      meshsync_error *error);

/**
 * Get an address that the holder of a ticket will dial. The issuer's addresses come first, and that
 * of the space's relay last. Without any, the holder needs meshsync_peer_add() or a bundle.
 *
 * @param[out] address  A buffer of MESHSYNC_ADDRESS_BYTES_MAX bytes.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END          @p index is past the last address.
 * @retval MESHSYNC_E_INVALID      The text is not a ticket.
 * @retval MESHSYNC_E_UNSUPPORTED  The ticket has the format of a later release.
 * @threads Any. Does not block.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_ticket_address_at(const char *ticket,
                                                                           uint32_t index,
                                                                           char *address,
                                                                           meshsync_error *error);

/**
 * Join a space with a ticket.
 *
 * Joining works offline. The data arrives once the node reaches an address in the ticket or any
 * other member. The node may write immediately, and other nodes accept its changes once they have
 * received the invitation record. If the node is still joining and has been refused (see
 * meshsync_space_refusal()), joining with a different ticket replaces the earlier ticket.
 *
 * @param[in] name  The local name for the space, or NULL to use the name in the ticket.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID      The text is not a ticket, or the ticket has expired. The
 *                                 space's founder may use an expired ticket.
 * @retval MESHSYNC_E_UNSUPPORTED  The ticket has the format of a later release.
 * @retval MESHSYNC_E_EXISTS       This node already has the space, or has another space with that
 *                                 name.
 * @retval MESHSYNC_E_REFUSED      This node has the space but has lost its membership, which a new
 *                                 ticket cannot restore.
 * @retval MESHSYNC_E_CLOCK        See meshsync_txn_commit().
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_join(meshsync_node *node,
                                                                    const char *ticket,
                                                                    const char *name,
                                                                    meshsync_space **space,
                                                                    meshsync_error *error);

/** Whether a node keeps its copy of a space when it leaves. */
typedef enum meshsync_leave {
    MESHSYNC_LEAVE_KEEP = 0,    /**< Deliver the local data and stop syncing. The data stays here
                                     and can still be written. */
    MESHSYNC_LEAVE_ERASE = 1,   /**< Deliver the local data, stop syncing, and delete it here. */
    MESHSYNC_LEAVE_DISCARD = 2, /**< Stop syncing and delete the local data, even the only copy.
                                     Since 0.6. */
    MESHSYNC_LEAVE_DETACH = 3   /**< Stop syncing and keep the local data, even if the other members
                                     lack some of it. Since 0.6. */
} meshsync_leave;

/**
 * Leave a space. If the node later joins again with a ticket, it syncs the data that it kept,
 * including any writes made in between.
 *
 * MESHSYNC_LEAVE_KEEP and MESHSYNC_LEAVE_ERASE first deliver unsent changes and files to the
 * space's storage or, if the node is started, to a peer or the relay. MESHSYNC_LEAVE_KEEP needs no
 * delivery if there is no other member, or if this device may not write. The last member downloads
 * the files of the storage instead.
 *
 * Erasing removes the space immediately and invalidates its handle. The time needed to
 * delete the data grows with its size, but other writes continue meanwhile. If an error or a crash
 * interrupts the deletion, the node completes it later.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  With MESHSYNC_REASON_ONLY_COPY: this node may have the only copy of
 *     some data, and stays in the space.
 * @threads Any. Blocks on the disk, and on a delivery until it makes no progress for 30 seconds.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_leave(meshsync_space *space,
                                                                     meshsync_leave what,
                                                                     meshsync_error *error);

/**
 * Flags for conflicting definitions of a collection. Two nodes that are disconnected from each
 * other can create the same collection with different types. The type that was created first wins.
 * Data written under the other type can still be read.
 */
typedef enum meshsync_clash {
    MESHSYNC_CLASH_REGISTER = 2, /**< The collection was also created as a register. */
    MESHSYNC_CLASH_COUNTER = 4,  /**< The collection was also created as a counter. */
    MESHSYNC_CLASH_SET = 8,      /**< The collection was also created as a set. */
    MESHSYNC_CLASH_MAP = 16,     /**< The collection was also created as a map. */
    MESHSYNC_CLASH_VIEW = 32     /**< The view was changed back to an earlier one, for example by an
                                      older program. */
} meshsync_clash;

/** Information about a collection. */
typedef struct meshsync_collection_info {
    size_t size;                                  /**< Set this to the sizeof of the struct. */
    uint64_t entries;                             /**< Number of ops still in effect, as in
                                                       meshsync_space_info. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES];        /**< Content digest. It is equal on nodes where
                                                       the same ops are in effect. */
    uint32_t merge_version;                       /**< Version of the custom merge function. */
    int32_t type;                                 /**< enum meshsync_collection_type. */
    int32_t view;                                 /**< enum meshsync_view. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];       /**< The name, zero-terminated. */
    char merge_name[MESHSYNC_NAME_BYTES_MAX + 1]; /**< Name of the custom merge function, or "". */
    uint8_t reserved[6];                          /**< Always 0. */
    uint64_t priority;                            /**< enum meshsync_priority. */
    uint64_t clash;                               /**< Bitwise OR of enum meshsync_clash flags, or 0
                                                       if there is no conflict. */
    uint64_t fields;                              /**< Number of columns; see
                                                       meshsync_collection_set_fields(). */

    /* These tell apart the collections that have had one name. */
    uint64_t drops;       /**< Grows when the collection is dropped. meshsync_collection_find()
                               also sets this member if it fails because the collection was dropped.
                               Since 0.4. */
    uint64_t definitions; /**< Number of concurrent definitions, until the next one. Since 0.4. */
} meshsync_collection_info;

/**
 * Create a collection, or change the view of an existing one. The definition replicates to all
 * nodes of the space like any other write. Nodes raise MESHSYNC_EVENT_ALARM if two definitions have
 * different types. They also raise it if a view is changed back to an earlier one, which can happen
 * when an older program starts.
 *
 * @param[in] type           enum meshsync_collection_type.
 * @param[in] view           enum meshsync_view. Counters and sets require MESHSYNC_VIEW_LWW.
 * @param[in] merge_name     The name of the merge function for MESHSYNC_VIEW_CUSTOM, otherwise
 *     NULL.
 * @param[in] merge_version  The version of the merge function.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  A name is invalid or a number is out of range.
 * @retval MESHSYNC_E_TYPE     The collection exists with a different type.
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_collection_create(
    meshsync_space *space, const char *collection, meshsync_collection_type type,
    meshsync_view view, const char *merge_name, uint32_t merge_version, meshsync_error *error);

/**
 * Create a collection if it does not exist. An existing collection of the same type is left
 * unchanged, even if its view differs. A program can therefore call this at every start without
 * reverting a change that a newer program made. If another node concurrently calls
 * meshsync_collection_create(), that node's settings apply. So does its type, unless this
 * collection had already been written to.
 *
 * The parameters and results are the same as for meshsync_collection_create().
 *
 * @threads Any. Blocks on the disk if the collection does not exist.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_collection_ensure(
    meshsync_space *space, const char *collection, meshsync_collection_type type,
    meshsync_view view, const char *merge_name, uint32_t merge_version, meshsync_error *error);

/**
 * Set the priority of a collection. Nodes send changes in order of priority when a slow link, a
 * rate limit or a budget prevents them from sending everything at once. The priority is part of the
 * collection's schema and replicates with it.
 *
 * A change takes the highest priority of the collections that it writes to. Its causal dependencies
 * inherit that priority, because a change becomes visible only after them. An urgent change
 * therefore cannot overtake a change that its author had already seen in the same space. If urgent
 * data must never wait for large transfers, keep it in a separate space.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    The name is invalid or the priority is out of range.
 * @retval MESHSYNC_E_NOT_FOUND  The collection does not exist.
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_collection_set_priority(meshsync_space *space, const char *collection,
                                 meshsync_priority priority, meshsync_error *error);

/** A value for meshsync_policy.history_ms: retain no history, only the current (live) values. */
#define MESHSYNC_HISTORY_LIVE UINT64_C(1)
/** A value for meshsync_policy.history_ms: retain all history, and never compact the collection. */
#define MESHSYNC_HISTORY_ALL UINT64_MAX

/**
 * The policy of a collection, which applies on all nodes: its delete guard, default time to live
 * and retention period. A policy of all zeros has no effect.
 *
 * The delete guard protects against accidental mass deletion. A node refuses a commit that would
 * delete both more than guard_keys keys and more than guard_percent percent of the collection's
 * keys. The count includes the keys that the same node deleted in the last ten minutes. Each set
 * element and each map field counts as one key. Set meshsync_commit_options.mass to override the
 * guard. Other nodes then apply the deletion, but raise MESHSYNC_EVENT_GUARD.
 */
typedef struct meshsync_policy {
    size_t size;            /**< Set this to the sizeof of the struct. */
    uint64_t guard_keys;    /**< Number of keys that may always be deleted, or 0 to disable the
                                 guard. */
    uint64_t guard_percent; /**< Percentage of keys that a deletion must also exceed to be refused:
                                 1 to 99. 0 selects the default, 50. */
    uint64_t ttl_ms;        /**< Time to live in milliseconds for values that are put from now on,
                                 or 0 for none. meshsync_txn_set_ttl() overrides it. */
    uint64_t history_ms;    /**< Retention period in milliseconds, or MESHSYNC_HISTORY_LIVE or
                                 MESHSYNC_HISTORY_ALL. Started nodes discard older versions of the
                                 collection, unless their own history_ms option is longer. With 0,
                                 each node uses its own setting. */
} meshsync_policy;

/**
 * Set the policy of a collection. The policy is a control record that replicates. If two nodes set
 * it concurrently, the last writer wins. Nodes of release 0.1 ignore policies.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID      The name is invalid, a number is out of range, or a new
 *                                 guard_percent is set without guard_keys.
 * @retval MESHSYNC_E_NOT_FOUND    The collection does not exist.
 * @retval MESHSYNC_E_TYPE         ttl_ms is set for a counter or set collection.
 * @retval MESHSYNC_E_REFUSED      This device does not have all rights, or the space is strict and
 *                                 the device is not an administrator. This error takes precedence
 *                                 over MESHSYNC_E_NOT_FOUND.
 * @retval MESHSYNC_E_UNSUPPORTED  history_ms limits the history, but the space cannot be compacted.
 * @threads Any. Blocks on the disk if the policy changes.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_collection_set_policy(meshsync_space *space, const char *collection,
                               const meshsync_policy *policy, meshsync_error *error);

/**
 * Get the policy of a collection. If none was set, all members except `size` are 0.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The collection does not exist.
 * @threads Any. Reads the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_collection_get_policy(
    meshsync_space *space, const char *collection, meshsync_policy *policy, meshsync_error *error);

/** The definition of one column of a collection. */
typedef struct meshsync_field {
    size_t size;                                  /**< Set this to the sizeof of the struct. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];       /**< The name, zero-terminated and not empty. */
    char type[MESHSYNC_FIELD_TYPE_BYTES_MAX + 1]; /**< The type name, zero-terminated. The library
                                                       does not interpret it. By convention it is a
                                                       result of meshsync_dtype_name(), "str" or
                                                       "time". */
} meshsync_field;

/**
 * Define the columns of a collection whose values are rows. The columns are part of the schema and
 * replicate with it. Rows refer to columns by position, so new columns can only be appended. If two
 * nodes set the columns concurrently, the last writer wins.
 *
 * The library does not check values against the columns. A node of release 0.1 drops the columns
 * when it changes the collection's view or priority, so a program should set them at every start.
 *
 * @param[in] fields  All columns, beginning with the existing ones. Every element must have the
 *                    same `size`.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    A name is malformed or duplicated, or an existing column is missing
 *                               or changed. @p error names the column.
 * @retval MESHSYNC_E_LIMIT      There are more than MESHSYNC_FIELDS_MAX columns.
 * @retval MESHSYNC_E_NOT_FOUND  The collection does not exist.
 * @threads Any. Blocks on the disk if the columns change.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_collection_set_fields(
    meshsync_space *space, const char *collection, const meshsync_field *fields,
    size_t fields_count, meshsync_error *error);

/**
 * Get a column of a collection by its zero-based index.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END        @p index is past the last column.
 * @retval MESHSYNC_E_NOT_FOUND  The collection does not exist.
 * @threads Any. Reads the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_collection_field_at(meshsync_space *space,
                                                                             const char *collection,
                                                                             uint32_t index,
                                                                             meshsync_field *field,
                                                                             meshsync_error *error);

/**
 * Get a collection by its zero-based index, in order of name. Returns MESHSYNC_E_END if @p index is
 * past the last collection.
 *
 * @threads Any. Reads the store.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_collection_at(
    meshsync_space *space, uint32_t index, meshsync_collection_info *info, meshsync_error *error);

/**
 * Find a collection by name. This is a direct lookup that does not iterate over the collections.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    The name is empty, too long or not UTF-8.
 * @retval MESHSYNC_E_NOT_FOUND  The collection does not exist.
 * @threads Any. Reads the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_collection_find(meshsync_space *space, const char *collection,
                         meshsync_collection_info *info, meshsync_error *error);

/** A summary of a space, which two nodes can compare to check that they have converged. */
typedef struct meshsync_digest {
    size_t size;                           /**< Set this to the sizeof of the struct. */
    uint64_t changes;                      /**< Number of accepted changes. */
    uint64_t entries;                      /**< Number of ops still in effect, as in
                                                meshsync_space_info. */
    uint8_t clock[MESHSYNC_DIGEST_BYTES];  /**< Hash of the version vector. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES]; /**< Hash of the version vector and the state. */
} meshsync_digest;

/**
 * Get the digest of a space. Two nodes have equal digests if and only if they have the same
 * accepted changes and the same state.
 *
 * @threads Any. Reads the store, in a time that does not grow with the amount of data.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_digest(meshsync_space *space,
                                                                      meshsync_digest *digest,
                                                                      meshsync_error *error);

/** The result of meshsync_space_verify(). */
typedef struct meshsync_verify_report {
    size_t size;                /**< Set this to the sizeof of the struct. */
    uint64_t changes;           /**< Number of changes whose hash, chain, dependencies and root were
                                     checked. */
    uint64_t signatures;        /**< Number of signatures checked. */
    uint64_t ops;               /**< Number of ops replayed. */
    uint64_t leaves;            /**< Number of paths whose stored state (leaf) was compared with the
                                     replay. */
    uint64_t damaged_changes;   /**< Number of changes that failed a check. */
    uint64_t damaged_leaves;    /**< Number of paths whose stored state fails its checksum or
                                     differs from the replay. */
    uint64_t damaged_indexes;   /**< Number of incorrect index, version vector, head or digest
                                     entries. */
    uint64_t first_damaged_lsn; /**< LSN of the first damaged change, or 0. */
} meshsync_verify_report;

/**
 * Check the integrity of a space. This replays the log in steps of bounded memory, compares the
 * result with the stored state, and checks every hash and signature.
 *
 * @retval MESHSYNC_OK               No damage was found.
 * @retval MESHSYNC_E_STORE_CORRUPT  Damage was found. @p report has the details.
 * @threads Any. Blocks for a time that grows with the amount of data. Commits continue meanwhile.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_space_verify(meshsync_space *space, meshsync_verify_report *report, meshsync_error *error);

/**
 * Receives the progress of a long call, in thousandths, whenever that number changes.
 *
 * The function runs on the calling thread. It returns 0 to continue, or any other value to cancel
 * the call.
 */
typedef int32_t (*meshsync_progress_fn)(void *user, uint32_t permille);

/**
 * Like meshsync_space_verify(), but with a progress callback.
 *
 * @param[in] progress  The callback, or NULL.
 *
 * @retval MESHSYNC_E_CANCELLED  @p progress cancelled the call. @p report has the results so far.
 * @threads Any. Blocks for a time that grows with the amount of data. Commits continue meanwhile.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_space_verify_watched(meshsync_space *space, meshsync_progress_fn progress, void *user,
                              meshsync_verify_report *report, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
