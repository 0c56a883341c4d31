/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file space.h
 * @brief Spaces and collections: create, find, invite, join, leave.
 *
 * Threads: any function here may be called from any thread. Functions that write block until the
 * data is on disk.
 */
#ifndef MESHSYNC_SPACE_H
#define MESHSYNC_SPACE_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** Longest text of a ticket, with its final zero. */
#define MESHSYNC_TICKET_TEXT_BYTES_MAX 4096

/** Facts about a space. Set size first. */
typedef struct meshsync_space_info {
    size_t size;                             /**< sizeof, set by the caller. */
    uint8_t id[MESHSYNC_SPACE_ID_BYTES];     /**< The same at every node. */
    uint8_t founder[MESHSYNC_NODE_ID_BYTES]; /**< Device that created the space. */
    uint64_t changes;                        /**< Changes that this node holds. */
    uint64_t entries;                        /**< Live dots: values, elements, and counters or
                                                  (in version 1) their increments, and control
                                                  records such as collections and tags. */
    uint64_t tips;                           /**< Entries of the version vector. */
    uint64_t heads;                          /**< Changes that no other change builds on. */
    uint64_t members;                        /**< Admitted devices, including readers. */
    int32_t joined;                          /**< 0: joined with a ticket; this node's member record
                                                  does not exist yet. */
    int32_t left;                            /**< 1: this node left the space and kept its data. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];  /**< Name at this node, zero-terminated. */
    uint8_t reserved[7];                     /**< 0. */
    uint64_t clashes;                        /**< Collections with a clash; see meshsync_clash. */
    uint64_t readable_ms;                    /**< Unix milliseconds from which on earlier versions
                                                  can be read here; 0: all can. See compact.h. */
    uint64_t space_version;                  /**< 1, or 2: with administrators. See access.h. */
} meshsync_space_info;

/**
 * Create a space. Its name has 1 to MESHSYNC_NAME_BYTES_MAX bytes of UTF-8. Other nodes may use
 * another name for the same space.
 *
 * It has version 2, and this device is its administrator (access.h). It has no recovery key, so
 * nobody can take this device's place: meshsync_space_create_with() gives one, and also makes
 * spaces of version 1, which nodes of release 0.1 can join.
 *
 * @param[out] space  Owned by the node.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS  Another space of this node has the name.
 * @retval MESHSYNC_E_CLOCK   As for meshsync_txn_commit().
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
 * Get a space by its index, from 0, in order of creation. Returns MESHSYNC_E_END after the last
 * space.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_at(meshsync_node *node,
                                                                  uint32_t index,
                                                                  meshsync_space **space);

/**
 * Get the name of a space at this node, zero-terminated, without reading the store.
 *
 * @return Valid until the node is closed. NULL for a handle that is not, or no longer, valid.
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API const char *meshsync_space_name(const meshsync_space *space);

/**
 * Get current facts about a space.
 *
 * @threads Any. Blocks on reading the store.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_get_info(meshsync_space *space,
                                                                        meshsync_space_info *info,
                                                                        meshsync_error *error);

/**
 * Create a ticket: everybody who has its text may join the space. The ticket contains the addresses
 * on which this node listens now, or listened last.
 *
 * @param[in]  expires_ms  Unix milliseconds when the ticket expires; 0: never.
 * @param[out] text        The ticket, zero-terminated; the caller gives
 *                         MESHSYNC_TICKET_TEXT_BYTES_MAX bytes. Keep the text secret.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_invite(meshsync_space *space,
                                                                      uint64_t expires_ms,
                                                                      char *text,
                                                                      meshsync_error *error);

/**
 * Join a space with a ticket. This works offline: data arrives once the node reaches an address of
 * the ticket, or any other member. The node may write at once; other nodes accept its changes when
 * they know the invitation. If the node is still joining and has been refused
 * (meshsync_space_refusal()), a different ticket replaces the earlier one.
 *
 * @param[in] name  Name at this node; NULL: the name in the ticket.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID      The text is not a ticket, or the ticket has expired.
 * @retval MESHSYNC_E_UNSUPPORTED  A later version made the ticket.
 * @retval MESHSYNC_E_EXISTS       This node has the space, or another space of this name.
 * @retval MESHSYNC_E_REFUSED      This node has the space and has lost its membership, which a new
 *                                 ticket cannot restore.
 * @retval MESHSYNC_E_CLOCK        As for meshsync_txn_commit().
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_join(meshsync_node *node,
                                                                    const char *ticket,
                                                                    const char *name,
                                                                    meshsync_space **space,
                                                                    meshsync_error *error);

/** What happens to the data of a space that this node leaves. */
typedef enum meshsync_leave {
    MESHSYNC_LEAVE_KEEP = 0, /**< Stop syncing; the data stays, and can still be written. */
    MESHSYNC_LEAVE_ERASE = 1 /**< Stop syncing and delete the data of this node only. */
} meshsync_leave;

/**
 * Leave a space. After joining again with a ticket, the node syncs the data that it kept and what
 * was written since. MESHSYNC_LEAVE_ERASE removes the space at once and makes its handle invalid.
 * Deleting its data takes a time that grows with the data; other writes continue meanwhile. If an
 * error or a crash interrupts this, the node deletes the rest later.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_leave(meshsync_space *space,
                                                                     meshsync_leave what,
                                                                     meshsync_error *error);

/**
 * How programs disagree on a collection. Two nodes that are not in touch may create the same
 * collection with different types. The type that was created first counts; data written under the
 * other type can still be read.
 */
typedef enum meshsync_clash {
    MESHSYNC_CLASH_REGISTER = 2, /**< The collection was also created as a register. */
    MESHSYNC_CLASH_COUNTER = 4,  /**< Also created as a counter. */
    MESHSYNC_CLASH_SET = 8,      /**< Also created as a set. */
    MESHSYNC_CLASH_MAP = 16,     /**< Also created as a map. */
    MESHSYNC_CLASH_VIEW = 32     /**< The view was changed back, for example by an older program. */
} meshsync_clash;

/** Facts about a collection. Set size first. */
typedef struct meshsync_collection_info {
    size_t size;                                  /**< sizeof, set by the caller. */
    uint64_t entries;                             /**< Live dots. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES];        /**< Equal at nodes with the same live dots. */
    uint32_t merge_version;                       /**< Version of the custom merge function. */
    int32_t type;                                 /**< enum meshsync_collection_type. */
    int32_t view;                                 /**< enum meshsync_view. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];       /**< Zero-terminated. */
    char merge_name[MESHSYNC_NAME_BYTES_MAX + 1]; /**< Name of the custom merge function, or "". */
    uint8_t reserved[6];                          /**< 0. */
    uint64_t priority;                            /**< enum meshsync_priority. */
    uint64_t clash;                               /**< Sum of values of enum meshsync_clash; 0:
                                                       none. */
    uint64_t fields;                              /**< Columns that are set; see
                                                       meshsync_collection_set_fields(). */
} meshsync_collection_info;

/**
 * Create a collection, or change its view. All nodes of the space receive this like data. Nodes
 * give a MESHSYNC_EVENT_ALARM when types clash, and when a view is changed back, for example by an
 * older program that starts.
 *
 * @param[in] type   enum meshsync_collection_type.
 * @param[in] view   enum meshsync_view; must be LWW except for registers and maps.
 * @param[in] merge_name     Name of the merge function with MESHSYNC_VIEW_CUSTOM, else NULL.
 * @param[in] merge_version  Version of the merge function.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  A name or number is out of range.
 * @retval MESHSYNC_E_TYPE     The collection exists with another type.
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_collection_create(
    meshsync_space *space, const char *collection, meshsync_collection_type type,
    meshsync_view view, const char *merge_name, uint32_t merge_version, meshsync_error *error);

/**
 * Create a collection if it is missing; one that exists with this type stays as it is, whatever its
 * view. So a program can call this at each start, without changing back what a newer one changed.
 * In a space that was joined, call it after meshsync_space_wait_synced(): before that the node does
 * not know which collections exist.
 *
 * Takes and returns the same as meshsync_collection_create().
 *
 * @threads Any. Blocks on the disk if the collection is missing.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_collection_ensure(
    meshsync_space *space, const char *collection, meshsync_collection_type type,
    meshsync_view view, const char *merge_name, uint32_t merge_version, meshsync_error *error);

/**
 * Set how urgent the changes of a collection are. Nodes use the priority when a link, a rate or a
 * budget does not let them send all changes at once. It is part of the collection's schema, which
 * replicates. A change has the priority of the most urgent collection that it touches. All its
 * causes get the same priority, because a change is visible only after its causes. So an urgent
 * change overtakes only changes that its author had not seen, and other spaces. Put data that must
 * never wait for bulk data into a space of its own.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    A name or number is out of range.
 * @retval MESHSYNC_E_NOT_FOUND  There is no such collection.
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_collection_set_priority(meshsync_space *space, const char *collection,
                                 meshsync_priority priority, meshsync_error *error);

/** For meshsync_policy.history_ms: only what lives is kept. */
#define MESHSYNC_HISTORY_LIVE UINT64_C(1)
/** For meshsync_policy.history_ms: compacting leaves the collection alone. */
#define MESHSYNC_HISTORY_ALL UINT64_MAX

/**
 * What holds for a collection at all nodes. Set size first; zeros mean nothing special.
 *
 * The guard protects from mass deletion by mistake. A node refuses a commit that would remove more
 * than guard_keys keys of the collection, and more than guard_percent of them, together with what
 * the same node removed in the last ten minutes. meshsync_commit_options.mass says that it is
 * meant. Of sets each element counts, and of maps each field. Others apply what such a commit
 * removed, and give a MESHSYNC_EVENT_GUARD.
 */
typedef struct meshsync_policy {
    size_t size;            /**< sizeof, set by the caller. */
    uint64_t guard_keys;    /**< So many may always go; 0: there is no guard. */
    uint64_t guard_percent; /**< And so many of a hundred, up to 99; 0: 50. */
    uint64_t ttl_ms;        /**< Values that are put from now on end after so long, unless their
                                 transaction says otherwise (meshsync_txn_set_ttl()); 0: never. */
    uint64_t history_ms; /**< Earlier versions of the collection stay readable for so long; started
                                 nodes forget older ones, unless their option history_ms says more.
                                 Or one of the two values above. 0: each node decides. */
} meshsync_policy;

/**
 * Set the policy of a collection. It is a record of its own, which replicates; of policies that two
 * places set concurrently the last one counts. Versions before this function ignore it.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID      A name or number is out of range, or a new guard_percent comes
 *                                 without guard_keys.
 * @retval MESHSYNC_E_NOT_FOUND    There is no such collection.
 * @retval MESHSYNC_E_TYPE         Counters and sets have no time to live.
 * @retval MESHSYNC_E_REFUSED      This device lacks a right, or the space is strict and it is no
 *                                 administrator. A refusal is reported before a missing collection.
 * @retval MESHSYNC_E_UNSUPPORTED  The history is to be limited, and the space keeps all for good.
 * @threads Any. Blocks on the disk if the policy is new.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_collection_set_policy(meshsync_space *space, const char *collection,
                               const meshsync_policy *policy, meshsync_error *error);

/**
 * Get the policy of a collection.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  There is no such collection.
 * @threads Any. Blocks on reading the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_collection_get_policy(
    meshsync_space *space, const char *collection, meshsync_policy *policy, meshsync_error *error);

/** A column of a collection. Set size first. */
typedef struct meshsync_field {
    size_t size;                                  /**< sizeof, set by the caller. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];       /**< Zero-terminated, not empty. */
    char type[MESHSYNC_FIELD_TYPE_BYTES_MAX + 1]; /**< Zero-terminated. The library does not read
                                                        it: programs agree on names, as those of
                                                        meshsync_dtype_name(), "str", "time". */
} meshsync_field;

/**
 * Set the columns that the values of a collection have, for programs that store rows in it. They
 * are part of the schema, which replicates. Rows name columns by place, so columns only grow at
 * their end. Of columns that two places set concurrently the last set counts.
 *
 * The library does not hold values to them. Nodes of versions before this function drop the columns
 * when they change the collection's view or priority: set them when a program starts.
 *
 * @param[in] fields  All columns, those that are there already first, all with the same size.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    A name is malformed or there twice, or a column that the collection
 *                               has is missing or changed; @p error names it.
 * @retval MESHSYNC_E_LIMIT      There are more than MESHSYNC_FIELDS_MAX.
 * @retval MESHSYNC_E_NOT_FOUND  There is no such collection.
 * @threads Any. Blocks on the disk if the columns are new.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_collection_set_fields(
    meshsync_space *space, const char *collection, const meshsync_field *fields,
    size_t fields_count, meshsync_error *error);

/**
 * Get a column of a collection by its index, from 0. Returns MESHSYNC_E_END after the last column.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  There is no such collection.
 * @threads Any. Blocks on reading the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_collection_field_at(meshsync_space *space,
                                                                             const char *collection,
                                                                             uint32_t index,
                                                                             meshsync_field *field,
                                                                             meshsync_error *error);

/**
 * Get a collection by its index, from 0, in order of names. Returns MESHSYNC_E_END after the last
 * collection.
 *
 * @threads Any. Blocks on reading the store.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_collection_at(
    meshsync_space *space, uint32_t index, meshsync_collection_info *info, meshsync_error *error);

/**
 * Find a collection by its name, in a time that does not grow with the number of collections.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    The name is out of range.
 * @retval MESHSYNC_E_NOT_FOUND  There is no such collection.
 * @threads Any. Blocks on reading the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_collection_find(meshsync_space *space, const char *collection,
                         meshsync_collection_info *info, meshsync_error *error);

/** A summary of a space by which two nodes compare their data. Set size first. */
typedef struct meshsync_digest {
    size_t size;                           /**< sizeof, set by the caller. */
    uint64_t changes;                      /**< Changes accepted. */
    uint64_t entries;                      /**< Live dots. */
    uint8_t clock[MESHSYNC_DIGEST_BYTES];  /**< Hash of the version vector. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES]; /**< Hash of the version vector and of the state. */
} meshsync_digest;

/**
 * Get the digest of a space. It is equal at two nodes exactly when they hold the same accepted
 * changes and the same state.
 *
 * @threads Any. Blocks on reading the store, for a time that does not grow with the data.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_digest(meshsync_space *space,
                                                                      meshsync_digest *digest,
                                                                      meshsync_error *error);

/** Result of a verification. Set size first. */
typedef struct meshsync_verify_report {
    size_t size;                /**< sizeof, set by the caller. */
    uint64_t changes;           /**< Changes checked: hash, chain, causes, root. */
    uint64_t signatures;        /**< Signatures checked. */
    uint64_t ops;               /**< Ops replayed. */
    uint64_t leaves;            /**< Leaves compared with the replay. */
    uint64_t damaged_changes;   /**< Changes that fail a check. */
    uint64_t damaged_leaves;    /**< Leaves that fail their checksum or differ. */
    uint64_t damaged_indexes;   /**< Index, vector, head or digest entries that differ. */
    uint64_t first_damaged_lsn; /**< LSN of the first damaged change, or 0. */
} meshsync_verify_report;

/**
 * Rebuild the state of a space from the log in memory-bounded steps, compare it with the stored
 * state, and check every hash and signature.
 *
 * @retval MESHSYNC_OK               Everything agrees.
 * @retval MESHSYNC_E_STORE_CORRUPT  Something differs; @p report says what.
 * @threads Any. Blocks for a time that grows with the data; commits go on.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_space_verify(meshsync_space *space, meshsync_verify_report *report, meshsync_error *error);

/**
 * Receives the progress of a long call, in thousandths, each time the number changes.
 *
 * It runs on the calling thread, during the call. Any result but 0 cancels the work.
 */
typedef int32_t (*meshsync_progress_fn)(void *user, uint32_t permille);

/**
 * Does the same as meshsync_space_verify(), and reports its progress.
 *
 * @param[in] progress  Receives the progress; may be NULL.
 *
 * @retval MESHSYNC_E_CANCELLED  @p progress cancelled the work; @p report has the results so far.
 * @threads Any. Blocks for a time that grows with the data; commits go on.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_space_verify_watched(meshsync_space *space, meshsync_progress_fn progress, void *user,
                              meshsync_verify_report *report, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
