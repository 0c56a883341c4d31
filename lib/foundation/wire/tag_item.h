/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The encodings with which pinned tags are stored and sent (docs/internals/pinned-tags.md). An item
 * is one thing that a tag has at a path. A row is an item with its collection and path. A page is a
 * run of rows, or a request for one.
 */
#ifndef MSY_WIRE_TAG_ITEM_H
#define MSY_WIRE_TAG_ITEM_H

#include "wire/change.h"

enum {
    MSY_TAG_ID_BYTES = 32,
    MSY_ITEM_ID_BYTES = 16,
    /* The origin of an op directly precedes its payload: a tip as in msy_tip_pack(), be64
     * timestamp, be32 index, be32 kind. */
    MSY_ITEM_ORIGIN_BYTES = 48,
    MSY_ITEM_TOTALS_BYTES = 16, /* A counter starts with be64 plus and be64 minus. */
    MSY_ITEM_RESET_BYTES = 40,  /* Each reset follows: actor, be64 seq, be64 plus, be64 minus. */
    MSY_ITEM_STORED_BYTES = 17,
    MSY_ITEM_BYTES_MAX = MESHSYNC_VALUE_BYTES_MAX + MSY_CHANGE_KILLS_MAX * MSY_OP_KILL_BYTES + 4096,
    MSY_TAG_POSITION_BYTES_MAX =
        1 + MESHSYNC_NAME_BYTES_MAX + MSY_ITEM_ID_BYTES + MESHSYNC_PATH_BYTES_MAX
};

enum msy_item_type {
    MSY_ITEM_EMPTY = 0,  /* The tag has nothing at the path. */
    MSY_ITEM_OP = 1,     /* A live op, with everything that its hash covers. */
    MSY_ITEM_ERASED = 2, /* The same without the value. Only the tag's digest needs it. */
    MSY_ITEM_COUNTER = 3,
    /* The remaining types are never sent. */
    MSY_ITEM_STORED = 4, /* A live op that must be read from the log. */
    MSY_ITEM_CLAIMED = 5 /* A peer's ERASED item, until an erasure is found that explains it. */
};

/* The byte strings are borrowed. */
struct msy_item {
    enum msy_item_type type;
    uint8_t id[MSY_ITEM_ID_BYTES]; /* For an op, the start of its hash. Parsing does not set it. */
    meshsync_bytes bytes;          /* The encoding. May be empty for STORED. */
    uint64_t lsn;                  /* STORED */
    struct msy_op_inputs op;       /* Without collection and path. A counter is in the payload. */
    struct msy_tip tip;            /* The change of an op, unless it is STORED. */
};

/* Decodes untrusted bytes. Returns false if they are malformed. */
bool msy_item_parse(meshsync_bytes bytes, struct msy_item *item);
/* Sets the id of an item that is not STORED. */
void msy_item_identify(const struct msy_hasher *hasher, meshsync_bytes collection,
                       meshsync_bytes path, struct msy_item *item);
/* Appends the item for the one op that msy_change_parse_some() has parsed. `hash` is the hash of
 * the change. */
meshsync_status msy_item_put_op(const struct msy_hasher *hasher, const struct msy_change *change,
                                const uint8_t *hash, uint32_t index, struct msy_buf *out);
/* Appends the ERASED form of an OP or CLAIMED item. */
meshsync_status msy_item_put_erased(const struct msy_hasher *hasher, const struct msy_item *item,
                                    struct msy_buf *out);
meshsync_bytes msy_item_stored(uint8_t out[MSY_ITEM_STORED_BYTES], uint64_t lsn, uint32_t index,
                               uint32_t kind);

struct msy_tag_row {
    meshsync_bytes collection, path; /* Borrowed. */
    struct msy_item item;
};
meshsync_status msy_tag_row_write(const struct msy_tag_row *row, struct msy_buf *out);
/* Reads and checks the next untrusted row. The item has no id yet. */
bool msy_tag_row_read(struct msy_cursor *cursor, struct msy_tag_row *row);

/* A place in the order of collection names, paths and item ids. All zeros is the start. */
struct msy_tag_position {
    bool begun;
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t path_len;               /* 0 before the collection's first path. */
    uint8_t id[MSY_ITEM_ID_BYTES]; /* The last item that was sent, or zeros after the whole path. */
};
meshsync_bytes msy_tag_position_pack(const struct msy_tag_position *position,
                                     uint8_t out[MSY_TAG_POSITION_BYTES_MAX]);
bool msy_tag_position_parse(meshsync_bytes bytes, struct msy_tag_position *position);

enum msy_page_type {
    MSY_PAGE_REQUEST = 0,
    MSY_PAGE_MORE = 1,
    MSY_PAGE_LAST = 2,
    MSY_PAGE_LATER = 3,       /* The sender may be able to send the tag soon. */
    MSY_PAGE_LIMITED = 4,     /* A rate limit or a quota holds the rows back. */
    MSY_PAGE_UNAVAILABLE = 5, /* The sender cannot read the tag. */
    MSY_PAGE_METERED = 6,     /* Metering holds the rows back until the limits change. */
    MSY_PAGE_BUSY = 7,        /* The sender is catching up, and will make further requests. */
    MSY_PAGE_IDLE = 8         /* The sender is no longer busy. */
};

/* What a tag has at the paths for which no row is sent. */
enum msy_page_base {
    MSY_BASE_NOW = 0,  /* The current ops that are in the tag's cut. */
    MSY_BASE_TAG = 1,  /* The counters of another tag, and its ops that are in the cut. */
    MSY_BASE_NONE = 2, /* Nothing. */
    MSY_BASE_OWN = 3   /* What this node has pinned so far. Never sent. */
};

/* The serial of a page that the replica must answer, because a blocked caller submitted it. */
#define MSY_PAGE_SERIAL_ANSWERED UINT64_MAX

struct msy_tag_page {
    enum msy_page_type type;
    enum msy_page_base base;
    uint8_t tag[MSY_TAG_ID_BYTES];
    uint8_t base_tag[MSY_TAG_ID_BYTES]; /* Zeros unless `base` is TAG. */
    uint64_t serial;                    /* A reply repeats that of the request. */
    meshsync_bytes after, next;         /* The positions before and after the rows. Borrowed. */
    meshsync_bytes rows;                /* Borrowed, and not yet parsed. */
};
meshsync_status msy_tag_page_write(const struct msy_tag_page *page, struct msy_buf *out);
bool msy_tag_page_parse(meshsync_bytes bytes, struct msy_tag_page *page);
/* The TAG message is be32 channel and a page. These functions are like those of wire/message.h. */
meshsync_status msy_message_put_tag(struct msy_buf *out, uint32_t channel,
                                    const struct msy_tag_page *page);
bool msy_message_get_tag(meshsync_bytes content, uint32_t *channel, struct msy_tag_page *page);

#endif
