/* SPDX-License-Identifier: Apache-2.0 */
/* The stamps of an edited row, which record the write that set each cell
 * (docs/internals/merging-rows.md). The parser accepts untrusted bytes. */
#ifndef MSY_TABLE_ROW_STAMPS_H
#define MSY_TABLE_ROW_STAMPS_H

#include "clock/dot.h"
#include "table/arena.h"

enum {
    /* One for each column and each device that edited the row is far less. It bounds the time of a
     * merge, which is quadratic. */
    MSY_STAMPS_MAX = 8192,
    /* Two cells follow the columns of a layout: the expiry time, and all other columns. */
    MSY_STAMP_EXTRA_CELLS = 2
};

struct msy_stamp {
    uint64_t time; /* UINT64_MAX for a write that is not committed. Its other members are 0. */
    struct msy_actor actor;
    uint64_t seq;
    uint32_t index;
    uint32_t device; /* Not stored. A hash of the actor's device, or 0 before it is looked up. */
};

struct msy_stamp_entry {
    struct msy_stamp stamp;
    uint8_t *cells;  /* A bitmap of the cells whose visible value this write set. */
    bool omitted;    /* True if msy_stamps_write() leaves the entry out. */
    uint32_t number; /* Scratch for that function. */
};

/* A value that conflicts with the visible one. */
struct msy_hidden_cell {
    uint32_t entry;
    uint32_t position;
    meshsync_bytes
        bytes; /* A type and a cell, or a varint for the expiry time. Empty if missing. */
};

struct msy_stamps {
    uint64_t floor; /* The least time of the row's own op. */
    uint32_t columns;
    uint32_t count;
    /* Ascending. The last is the row's own op, of which only `cells` is stored. The parser leaves
     * room for one more. */
    struct msy_stamp_entry *entries;
    struct msy_hidden_cell *hidden; /* Ascending by position, and then by entry. */
    uint32_t hidden_count;
};

static inline size_t msy_stamps_bitmap_bytes(uint32_t columns)
{
    return (columns + MSY_STAMP_EXTRA_CELLS + 7) / 8;
}

static inline bool msy_bitmap_has(const uint8_t *bitmap, uint32_t position)
{
    return (bitmap[position / 8] >> position % 8 & 1) != 0;
}

static inline void msy_bitmap_set(uint8_t *bitmap, uint32_t position)
{
    bitmap[position / 8] |= (uint8_t)(1u << position % 8);
}

/* Stands for no write. It owns the missing cells that nobody has set, and yields to any other. */
#define MSY_STAMP_UNSET ((struct msy_stamp){.seq = 1})
static inline bool msy_stamp_is_unset(const struct msy_stamp *stamp)
{
    return stamp->time == 0 && msy_actor_equal(&stamp->actor, &MSY_STAMP_UNSET.actor);
}

/* Returns true if an entry has a visible or a hidden value. */
bool msy_stamps_owns_cell(const struct msy_stamps *stamps, uint32_t entry);
/* Orders by time, actor, seq and index. The greatest stamp of a cell has the visible value. */
int msy_stamp_compare(const struct msy_stamp *a, const struct msy_stamp *b);
/* Returns the least floor of a row that replaces one with this committed stamp. */
static inline uint64_t msy_stamp_floor(uint64_t floor, const struct msy_stamp *stamp)
{
    const uint64_t after = stamp->time < UINT64_MAX - 1 ? stamp->time + 1 : UINT64_MAX - 1;
    return after > floor ? after : floor;
}

/* Parses the stamps of a row whose layout has this many columns. Empty bytes stand for an inserted
 * row, whose own op has set every cell. Returns E_TYPE if they are malformed, or E_NO_MEMORY. */
meshsync_status msy_stamps_parse(meshsync_bytes bytes, uint32_t columns, struct msy_arena *arena,
                                 struct msy_stamps *stamps);
/* Replaces the content of `out`. Returns E_LIMIT or E_NO_MEMORY. */
meshsync_status msy_stamps_write(const struct msy_stamps *stamps, struct msy_buf *out);

#endif
