/* SPDX-License-Identifier: Apache-2.0 */
/* The interface that each store implementation provides. store.c validates arguments, transaction
 * modes and cursor positions before it calls these functions. */
#ifndef MSY_STORE_STORE_OPS_H
#define MSY_STORE_STORE_OPS_H

#include <stdatomic.h>

#include "store/shortcuts.h"
#include "store/store.h"

/* Maximum key length in bytes, which is the limit of Debian's LMDB build. */
#define MSY_STORE_KEY_BYTES_MAX 511
/* Maximum key length in small tables, whose keys get a prefix. */
#define MSY_STORE_SMALL_KEY_BYTES_MAX 500
/* Maximum value length in bytes. It exceeds the size of the largest change. */
#define MSY_STORE_VALUE_BYTES_MAX (16u << 20)

/* Below these sizes, a system call costs too much beside reading or writing pages in memory. */
enum { MSY_STORE_PREFETCH_BYTES_MIN = 32 << 10, MSY_STORE_POPULATE_BYTES_MIN = 1 << 20 };

/* Starts reading mapped pages from the disk. Does not wait. */
void msy_store_read_ahead(meshsync_bytes bytes);
/* True if this thread has read from a disk since the last call with `count`. Reading ahead costs
 * system calls, so it pays only then. */
bool msy_store_reads_disk(uint64_t *count);
/* Allocates the pages of a buffer at once, which is a third faster than a fault for each. */
void msy_store_populate(meshsync_bytes bytes);

/* True if this is one of the small tables, which share pages on disk. They have few rows, but
 * nearly every commit changes some of them. */
static inline bool msy_table_is_small(enum msy_table table)
{
    return table == MSY_TABLE_META || table == MSY_TABLE_SPACES || table == MSY_TABLE_CLOCK ||
           table == MSY_TABLE_HEADS || table == MSY_TABLE_DIGEST || table == MSY_TABLE_RECENT;
}

enum msy_store_move {
    MSY_MOVE_FIRST = 0,
    MSY_MOVE_LAST = 1,
    MSY_MOVE_AT_LEAST = 2, /* First key >= the given one. */
    MSY_MOVE_BEFORE = 3,   /* Last key < the given one. */
    MSY_MOVE_NEXT = 4,
    MSY_MOVE_PREV = 5,
};

/* The position of a cursor, as seen by its caller. */
enum msy_store_place {
    MSY_PLACE_NONE = 0,  /* Opened but not positioned yet. */
    MSY_PLACE_ENTRY = 1, /* On an entry. */
    MSY_PLACE_END = 2,   /* A seek or step found nothing. */
};

/* Cached state of a feature flag, such as "has forked actors". A flag that is set stays set. */
enum msy_store_has { MSY_HAS_UNKNOWN = 0, MSY_HAS_NONE = 1, MSY_HAS_SOME = 2 };

struct msy_store_ops {
    void (*close)(struct msy_store *store);
    meshsync_status (*begin)(struct msy_store *store, enum msy_txn_mode mode,
                             struct msy_store_txn **txn);
    meshsync_status (*commit)(struct msy_store_txn *txn);
    void (*abort)(struct msy_store_txn *txn);
    meshsync_status (*get)(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                           meshsync_bytes *value);
    meshsync_status (*reserve)(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                               size_t value_len, enum msy_put_mode mode, uint8_t **value);
    meshsync_status (*del)(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key);
    meshsync_status (*iter_open)(struct msy_store_txn *txn, enum msy_table table,
                                 struct msy_store_iter **iter);
    void (*iter_close)(struct msy_store_iter *iter);
    /* Moves a cursor, or returns E_END if there is no entry to move to. NEXT and PREV are requested
     * only while the cursor is on an entry. */
    meshsync_status (*move)(struct msy_store_iter *iter, enum msy_store_move move,
                            meshsync_bytes key, meshsync_bytes *found_key, meshsync_bytes *value);
    meshsync_status (*get_stats)(struct msy_store *store, struct msy_store_stats *stats);
    meshsync_status (*copy)(struct msy_store *store, int fd, meshsync_error *error);
    meshsync_status (*sweep_readers)(struct msy_store *store, uint32_t *freed);
    meshsync_status (*flush)(struct msy_store *store);           /* May be NULL. */
    struct msy_store_txn *(*on_disk)(struct msy_store_txn *txn); /* May be NULL if txn has no
                                                                    memtable. */
    /* Creates another reader of the same commit. NULL if not supported. */
    meshsync_status (*share)(struct msy_store_txn *txn, struct msy_store_txn **out);
    /* If NULL, msy_store_look_slowly() is used. */
    meshsync_status (*look)(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                            meshsync_bytes *value, struct msy_store_neighbours *beside);
    /* If NULL, the range is cut from the whole value. */
    meshsync_status (*get_range)(struct msy_store_txn *txn, enum msy_table table,
                                 meshsync_bytes key, struct msy_store_range *range,
                                 meshsync_bytes *bytes);
    /* If NULL, the checksum is computed on every read. */
    bool (*checksum_ok)(struct msy_store_txn *txn, const struct msy_store_part *part);
    /* Implements msy_store_is_newest(). It is looked up in txn->store->ops, not in txn->ops. NULL
     * if the store cannot tell. */
    bool (*is_newest)(struct msy_store_txn *txn);
    uint64_t (*spare)(struct msy_store_txn *txn); /* Implements msy_store_spare() for the result of
                                                     on_disk(). If NULL, space is unlimited. */
};

enum { MSY_STORE_INTACT_KEYS = 256 }; /* Searches keep ending beside the same few long rows. */

/* The progress of msy_store_repack(). It is not stored. */
struct msy_store_repack {
    uint64_t deletes;     /* Since the last pass. */
    uint32_t tables_left; /* 0 between passes. */
    uint8_t key[MSY_STORE_KEY_BYTES_MAX];
    size_t key_len;
};

/* Each implementation embeds the following three structs at the start of its own structs. store.c
 * maintains their members. A new transaction's `ops` is NULL until store.c copies it from the
 * store. */
struct msy_store {
    const struct msy_store_ops *ops; /* Static. */
    bool read_only;
    bool encrypted;
    bool suspect;     /* True if the file may be corrupt. */
    bool checksummed; /* True if values outside LOG and STATE end with a checksum. */
    /* A bit for each table whose keys are verified, and one for the main tree. */
    uint32_t checked_tables;
    _Atomic uint32_t forked;    /* enum msy_store_has: whether an actor's history has forked. */
    _Atomic uint32_t excluded;  /* enum msy_store_has: whether any change is excluded. */
    _Atomic uint32_t timed;     /* enum msy_store_has: whether any value has an expiry time. */
    _Atomic uint32_t compacted; /* enum msy_store_has: whether any change was compacted. */
    uint64_t compactions;       /* Writer only. See msy_store_compactions(). */
    _Atomic uint64_t commits;   /* See msy_store_commits(). */
    _Atomic uint32_t flagged;   /* Space flagged for verification, or 0; see corruption_list.c. */
    _Atomic uint64_t damage_total; /* The statistic `damage`. */
    _Atomic uint32_t damaged_count;
    _Atomic uint64_t damaged[MSY_STORE_DAMAGED_MAX]; /* LSNs of corrupt log records, or 0 if
                                                        unused. */
    struct msy_store_repack repack;                  /* Writer only. */
    _Atomic uint64_t intact[MSY_STORE_INTACT_KEYS];  /* Fingerprints of verified keys. */
    struct msy_shortcuts *_Atomic shortcuts;         /* Owned. NULL until the first use. */
};

struct msy_store_txn {
    const struct msy_store_ops *ops; /* Static. */
    struct msy_store *store;
    enum msy_txn_mode mode;
    bool checksummed;        /* Copied from the store. */
    uint32_t checked_tables; /* The same, or 0 after msy_store_accept_damage(). */
    uint32_t forked;         /* enum msy_store_has: whether an actor's history has forked. */
    uint32_t excluded;       /* enum msy_store_has: whether any change is excluded. */
    uint32_t timed;          /* enum msy_store_has: whether any value has an expiry time. */
    uint32_t compacted;      /* enum msy_store_has: whether any change was compacted. */
    bool uses_reserve;       /* Set by msy_store_use_reserve(). */
    bool large;              /* Set by msy_store_expect_many(). */
    uint32_t until_poll;     /* Reads until the interrupt handler is polled, or 0 for never. */
    uint64_t changes_count;  /* Number of puts and deletes. Each invalidates cursor positions. */
    meshsync_status failed;  /* Set by an implementation when the transaction can only abort. */
    /* The last two large values that a writer has verified since it last changed a row. */
    const uint8_t *verified[2];
    struct msy_store_recent recent;
    uint64_t recent_releases;   /* msy_store_releases() when `recent` was last valid. */
    uint64_t disk_reads;        /* For msy_store_prefetch_cold(). */
    struct msy_page_pins *pins; /* Set by an encrypted store, and otherwise NULL. */
};

struct msy_store_iter {
    const struct msy_store_ops *ops; /* Static. */
    struct msy_store_txn *txn;       /* Borrowed: outlives the cursor. */
    enum msy_table table;
    enum msy_store_place place;
    bool checks_steps;      /* True if the store verifies the rows that steps return. */
    bool keeps_prefix;      /* True if it may end where the first four bytes of the keys change. */
    uint64_t changes_count; /* The transaction's changes_count at the last move. */
};

static inline bool msy_store_checks_keys(const struct msy_store_txn *txn, unsigned table)
{
    return (txn->checked_tables >> table & 1) != 0;
}

/* damaged_keys.c: returns false if a stored row, with its checksum, may have a damaged key. */
bool msy_store_key_is_intact(struct msy_store_txn *txn, enum msy_table table,
                             const struct msy_store_row *row);

/* Sets range->total, and shortens the range to lie within a value of that length. */
void msy_store_clamp(struct msy_store_range *range, size_t total);
/* Returns a range of a whole value. */
meshsync_bytes msy_store_cut(meshsync_bytes value, struct msy_store_range *range);

/* adjacent_rows.c: a generic version of msy_store_look(), for implementations that have no faster
 * one. */
meshsync_status msy_store_look_slowly(struct msy_store_txn *txn, enum msy_table table,
                                      meshsync_bytes key, meshsync_bytes *value,
                                      struct msy_store_neighbours *beside);

#endif
