/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file version.h
 * @brief Versions of a space: tags, the state at an earlier version, and who changed a path, when
 * and why.
 *
 * Threads: only one thread at a time may use a history. A second call meanwhile returns
 * MESHSYNC_E_STATE.
 */
#ifndef MESHSYNC_VERSION_H
#define MESHSYNC_VERSION_H

#include <meshsync/types.h>
#include <meshsync/write.h>

MESHSYNC_BEGIN_DECLS

/**
 * Open a snapshot of what this node held at an earlier version. All functions of read.h accept it,
 * but for meshsync_snapshot_renew(), meshsync_snapshot_get_info() and
 * meshsync_snapshot_collection(). meshsync_snapshot_cursor() is the place from which a feed gives
 * all that came later. Collections have the type and the view that they had then.
 *
 * @param[in] version  One of
 *                     - a version token, as meshsync_token_format() writes it: what this node held
 *                       when it had just got all changes that the token names;
 *                     - a time in any form of meshsync_time_parse();
 *                     - the name of a tag. An existing tag such as "20260701" wins over the time.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    @p version has none of these forms, or is a time before the space
 *                               was created.
 * @retval MESHSYNC_E_NOT_FOUND  This node does not have the tag, or a change that the tag or token
 *                               names, or the space existed at that time and came to this node
 *                               later.
 * @retval MESHSYNC_E_FORGOTTEN  This node has compacted the space since, and no tag holds the
 *                               version (see compact.h). @p error says from when on it has all.
 * @retval MESHSYNC_E_CONFLICT   Two nodes made tags of this name at the same time, of different
 *                               data.
 * @threads Any. Reads the store. For a time, also the log back to then.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_snapshot_open_at(meshsync_space *space, const char *version, meshsync_snapshot **snapshot,
                          meshsync_error *error);

/**
 * Name a version of a space, for all its nodes: reads at the tag show the same everywhere. A tag is
 * one small change. It never changes; an alias can be moved from one tag to another.
 *
 * @param[in] name     1 to MESHSYNC_NAME_BYTES_MAX bytes of UTF-8, and nothing that can be a
 *                     version token or a time.
 * @param[in] version  What the tag names, as for meshsync_snapshot_open_at(). NULL: all that this
 *                     node has now.
 * @param[in] note     Text of at most MESHSYNC_TAG_NOTE_BYTES_MAX bytes for people. NULL: none.
 * @param[out] token   May be NULL. A node that has this version has the tag, and all that it needs.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS   There is a tag or alias of this name.
 * @retval MESHSYNC_E_INVALID  @p name or @p note is malformed, or @p version is no version.
 * @retval MESHSYNC_E_NOT_FOUND  As for meshsync_snapshot_open_at().
 * @retval MESHSYNC_E_FORGOTTEN  The same.
 * @threads Any. Blocks until the tag is durable here. With a token or a time as @p version it also
 *          reads all data of the space.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_tag_create(meshsync_space *space, const char *name, const char *version, const char *note,
                    meshsync_token *token, meshsync_error *error);

/**
 * Let a name stand for a tag, or for another alias. An alias that exists is moved: readers that
 * open it from now on, and at other nodes as soon as they get this change, read the other version.
 *
 * @param[in] name    As for meshsync_tag_create().
 * @param[in] of      Name of a tag or alias that is here.
 * @param[out] token  May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS     @p name is a tag, and tags never change.
 * @retval MESHSYNC_E_NOT_FOUND  There is no tag or alias @p of.
 * @retval MESHSYNC_E_INVALID    @p name is malformed, or would stand for itself.
 * @threads Any. Blocks until it is durable here.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_tag_alias(meshsync_space *space,
                                                                   const char *name, const char *of,
                                                                   meshsync_token *token,
                                                                   meshsync_error *error);

/**
 * Delete a tag or an alias. No data goes: what the tag named can be read at a token or a time, as
 * long as nobody compacts the space.
 *
 * @param[out] token  May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  There is none of this name.
 * @retval MESHSYNC_E_STATE      An alias stands for it, which @p error names.
 * @threads Any. Blocks until it is durable here.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_tag_delete(meshsync_space *space,
                                                                    const char *name,
                                                                    meshsync_token *token,
                                                                    meshsync_error *error);

/** A tag or an alias. Set size first. */
typedef struct meshsync_tag {
    size_t size;            /**< sizeof, set by the caller. */
    uint64_t hlc;           /**< When it was made or moved: Unix milliseconds are hlc >> 16. */
    meshsync_token version; /**< Version from which on the space has it. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< Device that made or moved it. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES];  /**< Of all data of the version; zeros for an alias. */
    char device_name[MESHSYNC_NAME_BYTES_MAX + 1]; /**< Name of the device in the space, or "". */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];        /**< Zero-terminated. */
    char of[MESHSYNC_NAME_BYTES_MAX + 1];       /**< What an alias stands for; "": this is a tag. */
    char note[MESHSYNC_TAG_NOTE_BYTES_MAX + 1]; /**< Zero-terminated; "": none. */
    int32_t clash; /**< 1: two nodes made it at the same time, of different data. Nobody can read
                        it: delete it, and give each version a name of its own. */
} meshsync_tag;

/**
 * Get the next tag or alias in the order of names.
 *
 * @param[in] after  Name of the last one; "": begin.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END  There are no more.
 * @threads Any. Reads the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_tag_next(meshsync_space *space,
                                                                  const char *after,
                                                                  meshsync_tag *tag,
                                                                  meshsync_error *error);

/** What meshsync_tag_check() found. Set size first. */
typedef struct meshsync_tag_report {
    size_t size;      /**< sizeof, set by the caller. */
    uint64_t entries; /**< Values, increments and the like that were looked at. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES];   /**< Of what this node shows at the tag. */
    uint8_t expected[MESHSYNC_DIGEST_BYTES]; /**< Of what the tag's maker had. */
} meshsync_tag_report;

/**
 * Prove that this node shows at a tag exactly what the tag's maker had: every value is read as it
 * is there, and the digest of all compared with that in the tag.
 *
 * @param[in] name    Of a tag, or an alias.
 * @param[out] report  Also written for MESHSYNC_E_CONFLICT with different digests.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_CONFLICT   The digests differ, or two tags have this name.
 * @retval MESHSYNC_E_NOT_FOUND  There is no such tag here, or this node lacks some of its changes.
 * @threads Any. Reads all data of the space: about a second for each million values.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_tag_check(meshsync_space *space,
                                                                   const char *name,
                                                                   meshsync_tag_report *report,
                                                                   meshsync_error *error);

/** What a change did at a path, or below it. */
typedef struct meshsync_history_op {
    meshsync_bytes key;   /**< Encoded path; see meshsync_entry_part(). A CLEAR may stand at a path
                               above the one asked for, because it removes all that is below. */
    meshsync_value value; /**< PUT: the value. ADD: the number added, as INT. Else NIL. */
    int32_t type;         /**< enum meshsync_event_type, from PUT to OTHER, or ERASED. */
    int32_t reserved;     /**< 0. */
} meshsync_history_op;

/** One change of a history. Set size first. Its pointers are valid until the next call. */
typedef struct meshsync_history_change {
    size_t size;                     /**< sizeof, set by the caller. */
    uint64_t hlc;                    /**< Its stamp: Unix milliseconds are hlc >> 16. */
    uint64_t lsn;                    /**< Place in this node's log. */
    meshsync_token version;          /**< Version that the change made. */
    const char *device_name;         /**< Name of the device in the space; "": it has none. */
    const meshsync_lineage *lineage; /**< Why it was made, and from what. */
    const meshsync_history_op *ops;  /**< What it did here, in the order of paths. */
    size_t ops_count;                /**< Number of ops. */
    uint8_t actor[MESHSYNC_ACTOR_ID_BYTES]; /**< Actor that wrote it: one epoch of a device. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< Device that wrote it. */
    int32_t local;                          /**< 1: this node wrote it. */
    int32_t reserved;                       /**< 0. */
    int32_t excluded; /**< 1: the change does not count, as its device had no right to make it. */
    int32_t reserved_end; /**< 0. */
} meshsync_history_change;

/**
 * Begin to read the history of a path: a register, a counter, a whole set or map, an element or a
 * field. Deleted paths have theirs, too. Changes that are committed later are not shown, and nor
 * are those that were forgotten (compact.h).
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  No such collection.
 * @retval MESHSYNC_E_LIMIT      Over a million elements or fields were written below the path: ask
 *                               for one of them.
 * @threads Any. Reads the store, for a time that grows with the number of elements or fields.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_history_open(meshsync_space *space,
                                                                      const char *collection,
                                                                      const meshsync_path *path,
                                                                      meshsync_history **history,
                                                                      meshsync_error *error);

/**
 * Get the next change, from the newest to the oldest in the order of this node's log.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END            There are no more.
 * @retval MESHSYNC_E_STORE_CORRUPT  A record of the log is damaged. A running node gets it back
 *                                   from a peer; then call again.
 * @threads One at a time per history. Reads the store; the time does not grow with the log.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_history_next(
    meshsync_history *history, meshsync_history_change *change, meshsync_error *error);

/** Release a history. NULL is allowed. @threads One at a time per history. @since 0.2 */
MESHSYNC_API void meshsync_history_close(meshsync_history *history);

MESHSYNC_END_DECLS

#endif
