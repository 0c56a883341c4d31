/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file text.h
 * @brief Lists and texts that merge concurrent edits. Part of libmeshsync-ml.
 *
 * A list or text is stored under one key of a MESHSYNC_MAP collection; see docs/guides/text.md.
 * Every function returns MESHSYNC_E_NOT_FOUND if the collection does not exist, and MESHSYNC_E_TYPE
 * if the collection or the key holds another kind of data.
 *
 * An edit consists of several writes, so abort the transaction if an edit fails. The commit returns
 * MESHSYNC_E_CONFLICT if another commit has changed the same items on this node since the
 * transaction first read. Repeat the transaction in that case.
 *
 * Threads: as in read.h and write.h.
 */
#ifndef MESHSYNC_TEXT_H
#define MESHSYNC_TEXT_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** Maximum size of a text that is written, in bytes. */
#define MESHSYNC_TEXT_BYTES_MAX (4u << 20)
/** Maximum size of the key of a list or text, in bytes. A zero byte counts twice. */
#define MESHSYNC_LIST_KEY_BYTES_MAX 320
/** The index after the last item. */
#define MESHSYNC_LIST_END INT64_MAX
/** As a count: all items from the index on. */
#define MESHSYNC_LIST_ALL UINT64_MAX

/** Consecutive items of a list. This struct will never get more members. */
typedef struct meshsync_list_range {
    int64_t index;  /**< The first item, from 0, or MESHSYNC_LIST_END. -1 is the last item. */
    uint64_t count; /**< Number of items, or MESHSYNC_LIST_ALL. */
} meshsync_list_range;

/** An array of values. This struct will never get more members. */
typedef struct meshsync_list {
    const meshsync_value *values; /**< The values. May be NULL if count is 0. */
    size_t count;                 /**< Number of values. */
} meshsync_list;

/** A copy of a text, which the library allocates. */
typedef struct meshsync_text {
    const char *text;    /**< Zero-terminated UTF-8, with one side's words in each conflict. */
    size_t len;          /**< Length in bytes. The text may itself contain zeros. */
    const char *version; /**< The base for meshsync_txn_text_write(). NULL if the snapshot shows an
                              earlier version or uncommitted edits of this text. */
    uint64_t items;      /**< Number of stored words, or 0 if the text does not exist. */
    const meshsync_bytes *conflicts;    /**< The parts of `text` in which concurrent edits conflict.
                                          A part may be empty. Since 0.4. */
    size_t conflicts_count;             /**< Their number. Since 0.4. */
    const meshsync_bytes *alternatives; /**< With conflicts, the whole text once for each side:
                                             with its words in the conflicting passages, and all
                                             other edits merged. Since 0.5. */
    size_t alternatives_count;          /**< Their number, at most 16. Since 0.5. */
    uint64_t partial;   /**< 1 if the alternatives may lack removed words. Since 0.5. */
    meshsync_bytes key; /**< The key of the text. Since 0.5. */
} meshsync_text;

/**
 * Replace a range of a list with other values. A key that does not exist is an empty list. The time
 * grows with the distance of the range from the end that its index counts from.
 *
 * A value that equals an item that this call or its transaction removes is that item, and moves.
 * Concurrent reorderings therefore never copy an item, or restore a removed one. Other values that
 * replace as many items are assigned to them, and concurrent assignments leave one item with a
 * conflict. See docs/reference/behaviour/text.md.
 *
 * The range {0, MESHSYNC_LIST_ALL} replaces the whole list, however long it is.
 *
 * @param[in] remove  The items to remove. With a count of 0, the values go before its index.
 * @param[in] insert  The values to insert, which are copied.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The range extends beyond the list, or a value is malformed.
 * @retval MESHSYNC_E_LIMIT    The key is too long, or the edit does not fit in the transaction.
 * @threads One at a time per transaction. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_txn_list_splice(meshsync_txn *txn, const char *collection, meshsync_bytes key,
                         meshsync_list_range remove, meshsync_list insert, meshsync_error *error);

/**
 * Copy the items of a list that lie in a range. The range may extend beyond either end. Like
 * meshsync_snapshot_release(), this ends the validity of values borrowed from the snapshot.
 *
 * @param[out] list  Receives the items. Free them with meshsync_list_free().
 * @threads One at a time per snapshot. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_list_read(meshsync_snapshot *snapshot, const char *collection, meshsync_bytes key,
                   meshsync_list_range range, meshsync_list **list, meshsync_error *error);

/** Free the result of meshsync_list_read(). Accepts NULL. @threads Any. @since 0.3 */
MESHSYNC_API void meshsync_list_free(meshsync_list *list);

/**
 * Count the items of a list. Releases borrowed values as meshsync_list_read() does.
 *
 * @threads One at a time per snapshot. Reads every item.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_list_length(meshsync_snapshot *snapshot,
                                                                     const char *collection,
                                                                     meshsync_bytes key,
                                                                     uint64_t *length,
                                                                     meshsync_error *error);

/**
 * Write the words in which @p text differs from the text at @p base. Edits that were made since
 * that version are preserved. A conflict lasts until a write changes its passage. Writing the text
 * at @p base, or one of its alternatives, resolves all conflicts of that version.
 *
 * @param[in] base  The version that was edited, in a form that meshsync_snapshot_open_at() accepts,
 *                  or NULL for the text that the transaction reads now.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    The text is not UTF-8, or @p base is malformed.
 * @retval MESHSYNC_E_LIMIT      The text or key is too long, or the transaction is too full.
 * @retval MESHSYNC_E_FORGOTTEN  Compaction has discarded @p base.
 * @retval MESHSYNC_E_CONFLICT   The edit would discard a conflict that arose after @p base, or
 *                               decide one and keep a "[...]" that stands for lost words.
 * @threads One at a time per transaction. Reads the whole text.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_txn_text_write(meshsync_txn *txn, const char *collection, meshsync_bytes key,
                        meshsync_bytes text, const char *base, meshsync_error *error);

/**
 * Copy a text. A key that does not exist is an empty text. Releases borrowed values as
 * meshsync_list_read() does.
 *
 * @param[out] text  Receives the text. Free it with meshsync_text_free().
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_FORGOTTEN  A conflict needs words that neither its edits nor the history have.
 *                               meshsync_text_next_conflict() gives "[...]" for each.
 * @threads One at a time per snapshot. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_text_read(meshsync_snapshot *snapshot,
                                                                   const char *collection,
                                                                   meshsync_bytes key,
                                                                   meshsync_text **text,
                                                                   meshsync_error *error);

/**
 * Iterate over the texts of a collection that have conflicts, in key order. Keys that hold no text
 * are skipped. Returns MESHSYNC_E_END after the last text.
 *
 * @param[in,out] text  Points to NULL at first, and then to the previous result, which this call
 *                      frees. Receives NULL unless the call succeeds.
 * @threads One at a time per snapshot. Reads every text.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_text_next_conflict(meshsync_snapshot *snapshot, const char *collection,
                            meshsync_text **text, meshsync_error *error);

/** Free the result of meshsync_text_read(). Accepts NULL. @threads Any. @since 0.3 */
MESHSYNC_API void meshsync_text_free(meshsync_text *text);

MESHSYNC_END_DECLS

#endif
