/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of a space's pinned tags, and the progress of fetching one of them
 * (docs/internals/pinned-tags.md). A pinned tag does not depend on the log's history. Its number is
 * its index in the table. Tags with the same data version share an entry.
 */
#ifndef MSY_LOG_TAG_TABLE_H
#define MSY_LOG_TAG_TABLE_H

#include "log/schema.h"
#include "wire/tag_item.h"

/* Row types of the NAMES table (enum msy_name_row). See also log/tag_archive.h. */
enum { MSY_NAME_ROW_TAG_TABLE = 30, MSY_NAME_ROW_TAG_FETCH = 33 };

/* Further tags are not pinned, and hold the compaction watermark instead. */
enum { MSY_PINNED_TAGS_MAX = 16384 };

/* After this many failures, a tag is fetched whole instead of as a difference. */
enum { MSY_TAG_DIFFERENCES_MAX = 2 };

enum msy_pin_state {
    MSY_PIN_FREE = 0,
    MSY_PIN_RELEASING = 1, /* Its items are being deleted. */
    /* In the remaining states, writes preserve what the tag has. */
    MSY_PIN_COMPUTING = 2, /* It is being copied from the history, or from a replaced copy. */
    MSY_PIN_PROVING = 3,   /* Likewise, but the history has gaps, so its digest is checked first. */
    MSY_PIN_WANTED = 4,    /* It must be fetched from a peer. */
    MSY_PIN_MISSING = 5,   /* Likewise, but no connected peer has it. */
    MSY_PIN_HELD = 6
};

struct msy_pinned_tag {
    uint32_t number;
    enum msy_pin_state state;
    uint8_t failures; /* Fetches whose rows did not match the digest. */
    uint8_t id[MSY_TAG_ID_BYTES];
    /* Where the archive has no item of the tag, it has the current ops up to this LSN. */
    uint64_t bound;
    uint64_t serial; /* Tells the entry from an earlier one with the same number and id. */
};

static inline bool msy_pin_is_fetched(enum msy_pin_state state)
{
    return state == MSY_PIN_WANTED || state == MSY_PIN_MISSING;
}

/* Gets the encoded table, which is empty if no tag is pinned. It points into the store. */
meshsync_status msy_tag_table_get(struct msy_store_txn *txn, uint32_t space, meshsync_bytes *table);
/* Replaces `copy` with the encoded table. */
meshsync_status msy_tag_table_copy(struct msy_store_txn *txn, uint32_t space, struct msy_buf *copy);
meshsync_status msy_tag_table_put(struct msy_store_txn *txn, uint32_t space, struct msy_buf *table);

/* An entry is the tag's id, u8 state, u8 failures, be64 bound and be64 serial. */
enum { MSY_TAG_ENTRY_BYTES = MSY_TAG_ID_BYTES + 18 };

static inline uint32_t msy_tag_table_count(meshsync_bytes table)
{
    return (uint32_t)(table.len / MSY_TAG_ENTRY_BYTES);
}

/* Inline, so that a pass over the table decodes only the members that it uses. */
static inline struct msy_pinned_tag msy_tag_table_at(meshsync_bytes table, uint32_t number)
{
    struct msy_pinned_tag entry = {.number = number};
    if (number < msy_tag_table_count(table)) {
        const uint8_t *at = table.data + (size_t)number * MSY_TAG_ENTRY_BYTES;
        memcpy(entry.id, at, sizeof entry.id);
        at += sizeof entry.id;
        entry.state = (enum msy_pin_state)at[0];
        entry.failures = at[1];
        entry.bound = msy_get_be64(at + 2);
        entry.serial = msy_get_be64(at + 10);
    }
    return entry;
}

/* Finds the entry of a tag. If there is none, returns a FREE entry with the lowest unused number,
 * which may be MSY_PINNED_TAGS_MAX. */
struct msy_pinned_tag msy_tag_table_find(meshsync_bytes table, const uint8_t id[MSY_TAG_ID_BYTES]);
/* Like msy_tag_table_find(), in the stored table. */
meshsync_status msy_tag_table_lookup(struct msy_store_txn *txn, uint32_t space,
                                     const uint8_t id[MSY_TAG_ID_BYTES],
                                     struct msy_pinned_tag *entry);
/* Replaces an entry, or appends it. */
meshsync_status msy_tag_table_set(struct msy_buf *table, const struct msy_pinned_tag *entry);

enum msy_tag_fetch_phase {
    MSY_TAG_FETCH_IDLE = 0,
    MSY_TAG_FETCH_RECEIVING = 1, /* Request the rows after `position`. */
    MSY_TAG_FETCH_CHECKING = 2,  /* All rows are staged, and are being checked and pinned. */
    MSY_TAG_FETCH_DROPPING = 3   /* The staged rows are being deleted. */
};

struct msy_tag_fetch {
    enum msy_tag_fetch_phase phase;
    uint32_t wants; /* Increases whenever a tag becomes WANTED. */
    uint32_t pages; /* Increases with each page that the replica has handled. */
    enum msy_page_base base;
    uint8_t tag[MSY_TAG_ID_BYTES], base_tag[MSY_TAG_ID_BYTES];
    uint8_t position[MSY_TAG_POSITION_BYTES_MAX];
    size_t position_len;
};
/* Gets the progress. It is all zeros if the space has never fetched a tag. */
meshsync_status msy_tag_fetch_get(struct msy_store_txn *txn, uint32_t space,
                                  struct msy_tag_fetch *fetch);
meshsync_status msy_tag_fetch_put(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_tag_fetch *fetch);

#endif
