/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file version.h
 * @brief Reading earlier versions of a space, tagging versions, and listing the history of a path.
 *
 * Threads: only one thread at a time may use a meshsync_history. A concurrent call returns
 * MESHSYNC_E_STATE.
 */
#ifndef MESHSYNC_VERSION_H
#define MESHSYNC_VERSION_H

#include <meshsync/types.h>
#include <meshsync/write.h>

MESHSYNC_BEGIN_DECLS

/** The version that shows this node's data from just before it installed a forced snapshot, or one
 * that contradicted its own writes. MESHSYNC_COMPACT_DROP_PREVIOUS deletes it. Since 0.3. */
#define MESHSYNC_PREVIOUS_COPY "previous-copy"

/**
 * Open a snapshot of a space as it was at an earlier version. Collections have the type and view
 * that they had at that version.
 *
 * The snapshot works with all functions in read.h except meshsync_snapshot_renew(),
 * meshsync_snapshot_get_info(), meshsync_snapshot_collection() and meshsync_snapshot_ended(). A
 * feed that starts at its meshsync_snapshot_cursor() returns all later changes.
 *
 * @p version has one of these forms:
 * - A version token, as formatted by meshsync_token_format(). The snapshot shows this node's state
 *   just after it had received all the changes in the token.
 * - A time, in any format that meshsync_time_parse() accepts.
 * - The name of a tag. An existing tag takes precedence over a time with the same spelling. A bare
 *   date that is a valid name, such as "20260701", is never read as a time.
 * - MESHSYNC_PREVIOUS_COPY, unless a tag has that name. Only this function accepts it.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    @p version has none of these forms, or is a time before the space
 *                               was created.
 * @retval MESHSYNC_E_NOT_FOUND  This node lacks the tag, lacks a change that the tag or token
 *                               refers to, or had not yet received the space at that time.
 * @retval MESHSYNC_E_FORGOTTEN  Compaction has discarded the version on this node, and no tag
 *                               retains it (see compact.h). @p error gives the earliest readable
 *                               time.
 * @retval MESHSYNC_E_CONFLICT   Two nodes concurrently created tags with this name for different
 *                               data.
 * @threads Any. Reads the store. If @p version is a time, also reads the log back to that time.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_snapshot_open_at(meshsync_space *space, const char *version, meshsync_snapshot **snapshot,
                          meshsync_error *error);

/**
 * Create a tag, which gives a version of a space a name. Reading the tagged version returns the
 * same data on every node. A tag is stored as one small change and is immutable. For a name that
 * can be moved, use meshsync_tag_alias().
 *
 * A tag is whole or is not made: after a success, this node or another one keeps each of its files
 * until the tag is deleted. The call waits for the writers of files, and until the files are copied
 * out of synced folders, before it writes the tag. Commits that arrive during the copying are not
 * part of the tag.
 *
 * @param[in]  name     1 to MESHSYNC_NAME_BYTES_MAX bytes of UTF-8. The name must not look like a
 *     version token or a time.
 * @param[in]  version  The version to tag, in a form that meshsync_snapshot_open_at() accepts, or
 *     NULL for this node's current state.
 * @param[in]  note     A description of at most MESHSYNC_TAG_NOTE_BYTES_MAX bytes, or NULL.
 * @param[out] token    Receives the version of the change that created the tag. Any node that has
 *     this version can open the tag. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS     A tag or alias with this name already exists.
 * @retval MESHSYNC_E_INVALID    @p name, @p note or @p version is malformed.
 * @retval MESHSYNC_E_NOT_FOUND  See meshsync_snapshot_open_at().
 * @retval MESHSYNC_E_FORGOTTEN  See meshsync_snapshot_open_at().
 * @retval MESHSYNC_E_STATE      A file is being written, unreadable or held, or no reachable node
 *                               has it. The reason is MESHSYNC_REASON_TAG_INCOMPLETE.
 * @retval MESHSYNC_E_DISK_FULL  There is no room to copy the files.
 * @threads Any. Blocks until the tag is durable on this node. If @p version is a token or a time,
 *     or the space has files, also reads all data of the space.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_tag_create(meshsync_space *space, const char *name, const char *version, const char *note,
                    meshsync_token *token, meshsync_error *error);

/** The result of meshsync_tag_create_checked() and meshsync_tag_create_anyway(). */
typedef struct meshsync_tag_result {
    size_t size;            /**< Set this to the sizeof of the struct. */
    meshsync_token token;   /**< The version of the change that created the tag. */
    char warning[2048];     /**< Names the files at risk, as far as they fit, or is empty. */
    uint64_t files_at_risk; /**< Files that may be missing, outdated or unreadable at the tag. */
} meshsync_tag_result;

/**
 * Create a tag like meshsync_tag_create(). If files prevent that, list more of them than an error
 * message can hold.
 *
 * @param[in]  name     See meshsync_tag_create().
 * @param[in]  version  The version to tag, or NULL for this node's current state.
 * @param[in]  note     A description, or NULL.
 * @param[out] result   Written on success, and with MESHSYNC_REASON_TAG_INCOMPLETE.
 *
 * @threads Any. Blocks like meshsync_tag_create().
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_tag_create_checked(meshsync_space *space, const char *name, const char *version,
                            const char *note, meshsync_tag_result *result, meshsync_error *error);

/**
 * Create a tag like meshsync_tag_create(), even if it may lack files.
 *
 * @param[in]  name     See meshsync_tag_create().
 * @param[in]  version  The version to tag, or NULL for this node's current state.
 * @param[in]  note     A description, or NULL.
 * @param[out] result   Written on success. It names the files that could not be secured.
 *
 * @retval MESHSYNC_OK  The tag was created, even if files are at risk.
 * @retval MESHSYNC_E_EXISTS  A tag or alias with this name already exists.
 * @retval MESHSYNC_E_DISK_FULL  The tag was created, but there is no room to copy its files.
 * @threads Any. Blocks like meshsync_tag_create().
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_tag_create_anyway(meshsync_space *space, const char *name, const char *version,
                           const char *note, meshsync_tag_result *result, meshsync_error *error);

/**
 * Create an alias for a tag or for another alias, or move an existing alias. Snapshots that are
 * opened at the alias from now on show the new target. Other nodes follow as soon as they receive
 * this change.
 *
 * @param[in]  name   The name of the alias. The rules are the same as for meshsync_tag_create().
 * @param[in]  of     The target, which is the name of a tag or alias that this node has.
 * @param[out] token  Receives the version that this call created. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS     @p name is a tag, and tags cannot be moved.
 * @retval MESHSYNC_E_NOT_FOUND  The target does not exist.
 * @retval MESHSYNC_E_INVALID    @p name is malformed, or the alias would form a cycle.
 * @retval MESHSYNC_E_REFUSED    The version has failed in a roll-out, under this or another name.
 * @threads Any. Blocks until the alias is durable on this node.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_tag_alias(meshsync_space *space,
                                                                   const char *name, const char *of,
                                                                   meshsync_token *token,
                                                                   meshsync_error *error);

/**
 * Like meshsync_tag_alias(), but also for a version that has failed in a roll-out.
 *
 * @threads Any. Blocks until the alias is durable on this node.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_tag_alias_anyway(meshsync_space *space,
                                                                          const char *name,
                                                                          const char *of,
                                                                          meshsync_token *token,
                                                                          meshsync_error *error);

/**
 * Log a warning with the component "rollout" if the version of a tag has failed in a roll-out, or
 * if that cannot be determined. meshsync_rollout_set() and tagging an earlier
 * version do this themselves. To get the warning beforehand, call meshsync_rollout_check().
 *
 * @threads Any. Blocks while it reads.
 * @since 0.4
 */
MESHSYNC_API void meshsync_tag_warn(meshsync_space *space, const char *tag);

/**
 * Delete a tag or an alias. No data is deleted. The tagged version can still be read by token or
 * time until the space is compacted.
 *
 * @param[out] token  Receives the version that this call created. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  There is no tag or alias with this name.
 * @retval MESHSYNC_E_STATE      An alias still points to this name. @p error names the alias.
 * @threads Any. Blocks until the deletion is durable on this node.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_tag_delete(meshsync_space *space,
                                                                    const char *name,
                                                                    meshsync_token *token,
                                                                    meshsync_error *error);

/** A tag or an alias. */
typedef struct meshsync_tag {
    size_t size;            /**< Set this to the sizeof of the struct. */
    uint64_t hlc;           /**< HLC timestamp of its creation or last move. hlc >> 16 is Unix
                                 milliseconds. */
    meshsync_token version; /**< The version that created or last moved it. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< The device that created or last moved it. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES];  /**< Digest of the tagged data. Zeros for an alias. */
    char device_name[MESHSYNC_NAME_BYTES_MAX + 1]; /**< That device's name in the space, or "". */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];        /**< The name, zero-terminated. */
    char of[MESHSYNC_NAME_BYTES_MAX + 1];          /**< The target of an alias, or "" for a tag. */
    char note[MESHSYNC_TAG_NOTE_BYTES_MAX + 1];    /**< The note, zero-terminated, or "". */
    int32_t clash; /**< 1 if two nodes concurrently created this tag for different data. Such a tag
                        cannot be read. Delete it, and tag each version under its own name. */
} meshsync_tag;

/**
 * Iterate over the tags and aliases of a space in order of name.
 *
 * @param[in] after  The name that the previous call returned, or "" for the first call.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END  There are no more tags or aliases.
 * @threads Any. Reads the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_tag_next(meshsync_space *space,
                                                                  const char *after,
                                                                  meshsync_tag *tag,
                                                                  meshsync_error *error);

/** The result of meshsync_tag_check(). */
typedef struct meshsync_tag_report {
    size_t size;      /**< Set this to the sizeof of the struct. */
    uint64_t entries; /**< Number of entries read, such as values and counter increments. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES];   /**< Digest of the data that this node reads at the
                                                  tag. */
    uint8_t expected[MESHSYNC_DIGEST_BYTES]; /**< Digest that the tag's creator recorded. */
    uint64_t files_missing; /**< Always 0, because a file that cannot be checked fails the call.
                                 @since 0.3 */
} meshsync_tag_report;

/**
 * Verify that this node reads exactly the data that was tagged. This reads every value at the tag,
 * computes their digest, and compares it with the digest stored in the tag. It then verifies the
 * bytes of the tagged files.
 *
 * @param[in]  name    The name of a tag or alias.
 * @param[out] report  Written on success, and also if the digests differ.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_CONFLICT   The digests differ, or two concurrent tags have this name.
 * @retval MESHSYNC_E_NOT_FOUND  This node lacks the tag, some of the tagged changes, or an intact
 *     copy of a tagged file. With a storage, it needs only the files that its rules want.
 * @retval MESHSYNC_E_STORE_CORRUPT  The storage has no readable copy of a tagged file.
 * @threads Any. Reads all data of the space, which takes about a second per million values.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_tag_check(meshsync_space *space,
                                                                   const char *name,
                                                                   meshsync_tag_report *report,
                                                                   meshsync_error *error);

/** One op of a change that affected the requested path or one of its descendants. */
typedef struct meshsync_history_op {
    meshsync_bytes key;   /**< The encoded path; see meshsync_entry_part(). A CLEAR deletes a whole
                               subtree, so its path may be an ancestor of the requested path. */
    meshsync_value value; /**< The value of a PUT, the increment of an ADD as an INT, otherwise
                               NIL. */
    int32_t type;         /**< enum meshsync_event_type: one of PUT to OTHER, or ERASED. */
    int32_t reserved;     /**< Always 0. */
} meshsync_history_op;

/**
 * One change in the history of a path. Its pointers are valid until the next call on the history.
 */
typedef struct meshsync_history_change {
    size_t size;                            /**< Set this to the sizeof of the struct. */
    uint64_t hlc;                           /**< HLC timestamp of the change. hlc >> 16 is Unix
                                                 milliseconds. */
    uint64_t lsn;                           /**< Position (LSN) of the change in this node's log. */
    meshsync_token version;                 /**< The version that the change created. */
    const char *device_name;                /**< The writing device's name in the space, or "". */
    const meshsync_lineage *lineage;        /**< The lineage of the change. */
    const meshsync_history_op *ops;         /**< The ops that affected the path, in path order. */
    size_t ops_count;                       /**< Number of ops. */
    uint8_t actor[MESHSYNC_ACTOR_ID_BYTES]; /**< The actor that wrote the change. An actor is one
                                                 epoch of a device. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< The device that wrote the change. */
    int32_t local;                          /**< 1 if this node wrote the change. */
    int32_t reserved;                       /**< Always 0. */
    int32_t excluded; /**< 1 if the change has no effect because its device was not authorized to
                           make it. */
    int32_t reserved_end;           /**< Always 0. */
    const char *const *collections; /**< In the history of a space, the names of the collections
                                         that the change wrote. Since 0.3. */
    size_t collections_count;       /**< Number of names. Since 0.3. */
    uint64_t erasure; /**< In the history of a path, 1 if the change is an erasure. Since 0.4. */
} meshsync_history_change;

/**
 * Open the history of a path. The path may be a register, a counter, a whole set or map, a set
 * element or a map field, and it may have been deleted. The history omits changes that are
 * committed after this call, and changes that compaction has discarded (see compact.h).
 *
 * Since 0.3, @p collection and @p path may both be NULL. This opens the history of the space: every
 * change that wrote to a collection, with the names of the collections instead of ops.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The collection does not exist.
 * @retval MESHSYNC_E_LIMIT      More than a million elements or fields were written under the path.
 *                               Request the history of one of them instead.
 * @threads Any. Reads the store, in a time that grows with the number of elements or fields.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_history_open(meshsync_space *space,
                                                                      const char *collection,
                                                                      const meshsync_path *path,
                                                                      meshsync_history **history,
                                                                      meshsync_error *error);

/**
 * Get the next change of a history. Changes are returned newest first, in the order of this node's
 * log.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END            There are no more changes.
 * @retval MESHSYNC_E_STORE_CORRUPT  A log record is damaged. A running node repairs it from a peer,
 *                                   after which the call can be repeated.
 * @threads One at a time per history. Reads the store, in a time that does not grow with the length
 *     of the log.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_history_next(
    meshsync_history *history, meshsync_history_change *change, meshsync_error *error);

/** Close a history. NULL is a no-op. @threads One at a time per history. @since 0.2 */
MESHSYNC_API void meshsync_history_close(meshsync_history *history);

/** Where a version lies in this node's log. Compare with meshsync_history_change.lsn. */
typedef struct meshsync_version_position {
    size_t size;    /**< Set this to the sizeof of the struct. */
    uint64_t first; /**< The version ends at this position or later. */
    uint64_t last;  /**< The version includes no stored change after this position. It differs from
                         `first` only if compaction has made the position uncertain. */
    uint64_t named; /**< Position of the change that gave a tag or alias its present meaning. It is
                         0 for a token or a time. */
    uint64_t kept;  /**< See meshsync_history_locate(). Since 0.4. */
    uint64_t old_changes; /**< For a tag, the number of changes outside it that releases before 0.4
                               wrote, including discarded ones. meshsync_version_locate() sets it
                               only without bounds. See meshsync_history_locate(). Since 0.4. */
} meshsync_version_position;

/** The part of one device's changes that a version includes. */
typedef struct meshsync_version_bound {
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< Set this to the device. */
    uint64_t lsn; /**< Receives the position up to which its changes are included. */
} meshsync_version_bound;

/**
 * Find a version in this node's log, even if compaction has made its data unreadable. A token or a
 * time includes every change up to its position. A tag omits the changes that its creator lacked,
 * so it has a position for each device.
 *
 * @param[in]     version  A version in a form that meshsync_snapshot_open_at() accepts.
 * @param[in,out] bounds   The devices to ask about. May be NULL if @p count is 0.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    See meshsync_snapshot_open_at().
 * @retval MESHSYNC_E_NOT_FOUND  See meshsync_snapshot_open_at().
 * @retval MESHSYNC_E_CONFLICT   See meshsync_snapshot_open_at().
 * @threads Any. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_version_locate(meshsync_space *space, const char *version, meshsync_version_bound *bounds,
                        size_t count, meshsync_version_position *position, meshsync_error *error);

/**
 * Open the history of a space together with the tagged changes that compaction has discarded, as
 * far as their lineage was kept. Changes come newest first, in an order that follows causality.
 * `lsn` is a change's position in that order, or 0 if only a timestamp that may be wrong places it.
 * meshsync_history_locate() then gives the guessed position of its version. `local` is 0 for a
 * discarded change.
 *
 * @threads Any. Reads all kept lineage, and the headers of all changes, into memory.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_history_open_kept(
    meshsync_space *space, meshsync_history **history, meshsync_error *error);

/**
 * Find a version like meshsync_version_locate(), but give the positions of @p history. If @p count
 * is 0, position->kept is 1 for a tag whose whole lineage is kept. position->old_changes is not 0
 * if the version ends in a change whose position is a guess.
 *
 * @param[in] history  A result of meshsync_history_open_kept().
 *
 * @threads One at a time per history. Reads the store.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_history_locate(
    meshsync_history *history, const char *version, meshsync_version_bound *bounds, size_t count,
    meshsync_version_position *position, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
