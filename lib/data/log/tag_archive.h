/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The archive holds what pinned tags have at the paths where they differ from the current state.
 * Each item is stored once, with the set of tags that have it. If any row at a path lists a tag,
 * those rows are all that the tag has there.
 *
 * The rows of a tag that is being fetched have the same form, in a staging area. In these
 * functions, `state` is a key of the STATE table, or a prefix of one with at least 4 bytes.
 */
#ifndef MSY_LOG_TAG_ARCHIVE_H
#define MSY_LOG_TAG_ARCHIVE_H

#include "log/tag_table.h"

/* Row types of the NAMES table. */
enum msy_archive_area {
    MSY_NAME_ROW_TAG_ITEM = 31,  /* be32 collection, path, two zero bytes, id -> tags, item */
    MSY_NAME_ROW_TAG_STAGED = 34 /* The same. Its rows list tag 0. */
};
/* be64 LSN, be32 op index -> key of a row with a STORED item, which compaction must wait for. */
enum { MSY_NAME_ROW_TAG_QUEUE = 32 };

struct msy_tag_set {
    size_t len; /* The bytes from here on are undefined, and stand for zeros. */
    uint8_t bits[MSY_PINNED_TAGS_MAX / 8];
};
void msy_tag_set_add(struct msy_tag_set *set, uint32_t number);
static inline bool msy_tag_set_has(const struct msy_tag_set *set, uint32_t number)
{
    return number / 8 < set->len && (set->bits[number / 8] >> number % 8 & 1) != 0;
}

struct msy_archive_key {
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    size_t len;
};
/* Builds the common prefix of the rows at and below a path. */
void msy_archive_below(struct msy_archive_key *key, enum msy_archive_area area,
                       meshsync_bytes state);
/* Builds the key of an item, or the common prefix of the rows at a path if `id` is NULL. */
void msy_archive_at(struct msy_archive_key *key, enum msy_archive_area area, meshsync_bytes state,
                    const uint8_t *id);

/* A stored row. The byte strings point into the store. */
struct msy_archive_row {
    meshsync_bytes path;
    uint32_t collection;
    const uint8_t *id;
    size_t first; /* `bits` is the set of tags from this byte on. */
    meshsync_bytes bits, item;
    uint32_t item_crc;
};
/* Decodes a row without its item, which may be large. Returns E_STORE_CORRUPT if it is damaged. */
meshsync_status msy_archive_row_read(meshsync_bytes key, meshsync_bytes value,
                                     struct msy_archive_row *row);
static inline bool msy_archive_row_has(const struct msy_archive_row *row, uint32_t number)
{
    const size_t at = number / 8 - row->first;
    return at < row->bits.len && (row->bits.data[at] >> number % 8 & 1) != 0;
}
/* Adds the tags of a row to a set. */
void msy_archive_row_tags(const struct msy_archive_row *row, struct msy_tag_set *set);
meshsync_status msy_archive_row_item(const struct msy_archive_row *row, struct msy_item *item);

/* Finds the first path at or after `state` that has rows, or the last one before it. Writes its key
 * of the STATE table to `found`. Returns E_END if the space has none. */
meshsync_status msy_archive_seek(struct msy_store_txn *txn, enum msy_archive_area area,
                                 meshsync_bytes state, bool descending,
                                 struct msy_archive_key *found);
/* Advances *key to the next row that starts with its first `shared` bytes, and gets its value.
 * Returns E_END if there is none. It keeps no cursor, so the caller may write between calls. */
meshsync_status msy_archive_next(struct msy_store_txn *txn, struct msy_archive_key *key,
                                 size_t shared, meshsync_bytes *value);

/* A change to one row. */
struct msy_archive_edit {
    const struct msy_tag_set *add, *remove; /* Either may be NULL. */
    meshsync_bytes item; /* For a new row, or with `replace`. It must not point into the store. */
    bool replace;
    bool created; /* Result: the row did not exist. */
};
/* Applies an edit, and deletes the row if it lists no tag afterwards. Overwrites `scratch`. */
meshsync_status msy_archive_edit(struct msy_store_txn *txn, const struct msy_archive_key *key,
                                 struct msy_archive_edit *edit, struct msy_buf *scratch);

#endif
