/* SPDX-License-Identifier: Apache-2.0 */
/* Internals that only the files of the LMDB store share. */
#ifndef MSY_STORE_LMDB_STORE_H
#define MSY_STORE_LMDB_STORE_H

#include <pthread.h>
#include <sys/types.h>

#include <lmdb.h>

#include "store/lmdb_page.h"
#include "store/store_ops.h"

#define MSY_LMDB_DATA_NAME "data.mdb"
/* A data file while it is made: of a new store, or of one that shrinks. */
#define MSY_LMDB_NEW_NAME "new.mdb"
/* Most read transactions kept for reuse, each with its reader slot. There is no use for more than
 * threads that read at the same time. */
#define MSY_LMDB_IDLE_MAX 32
/* Number of checked pages that a writer remembers. */
#define MSY_LMDB_VOUCHED 1024
/* Result of a guarded call in which an assertion of LMDB failed. */
#define MSY_LMDB_ASSERTED (-31999)
/* LMDB's own tables: the list of free pages, and the main tree, which has the roots of the other
 * tables and the rows of the small tables (lmdb_rows.h). */
enum { MSY_LMDB_FREE = 0, MSY_LMDB_MAIN = 1 };

/* A reader's place in a tree, for lmdb_tree.c. */
struct msy_lmdb_way {
    struct msy_lmdb_txn *txn; /* Borrowed; NULL: the cursor is LMDB's. */
    uint64_t root;
    uint32_t depth;
    bool placed; /* The cursor is on an entry. */
    uint32_t indexes[MSY_PAGE_DEPTH_MAX];
    const uint8_t *pages[MSY_PAGE_DEPTH_MAX];
};

struct msy_lmdb_iter {
    struct msy_store_iter head;
    MDB_cursor *cursor; /* Owned; NULL in a spare one, and where a way is. */
    struct msy_lmdb_way way;
    struct msy_lmdb_iter *next; /* In the list of its transaction that holds it while unused. */
    /* For a scanning reader: its current page, or NULL, and the entry there. */
    const uint8_t *page;
    uint32_t index;
    meshsync_bytes next_key; /* The next entry; data NULL: only LMDB's cursor can find it. */
    meshsync_bytes next_value;
    bool ahead; /* The cursor stands at an earlier entry of that page. */
};

/* The committed leaf whose way a writer checked last, in one tree. */
struct msy_lmdb_checked {
    const uint8_t *leaf; /* In the map; NULL: none. */
    bool last;           /* No leaf follows. */
    bool beside;         /* Its neighbours were checked, too. */
};

struct msy_lmdb_txn {
    struct msy_store_txn head;
    struct msy_lmdb_store *store; /* Borrowed: outlives it. */
    MDB_txn *txn;                 /* Owned; in an idle read transaction it is reset. */
    struct msy_lmdb_txn *pin;     /* Whose MDB_txn this one uses; NULL: its own. */
    uint32_t users;               /* Atomic: readers that use the MDB_txn, this one included. */
    struct msy_lmdb_txn *next;    /* Next in one of the store's lists. */
    struct msy_lmdb_iter
        *idle[MSY_TABLE_COUNT];  /* Owned, closed by their users, ready for reuse. */
    struct msy_lmdb_iter *spare; /* Owned, without a cursor: LMDB ends those of a writer. */
    uint32_t iters_open;
    /* For a reader: the root page of its commit, and the roots of the trees that it has used. */
    struct msy_page_root root;
    struct msy_page_tree trees[MSY_TABLE_COUNT + 1];
    uint32_t trees_known;
    struct msy_lmdb_checked checked[MSY_TABLE_COUNT + 1]; /* Writer: as trees. */
    uint64_t room_bytes; /* Writer: bytes that can be put before the used pages are counted
                            again. */
};

/* NULL: the table has no tree of its own. */
extern const char *const msy_lmdb_table_names[MSY_TABLE_COUNT];

struct msy_lmdb_store {
    struct msy_store head;
    struct msy_alloc *alloc; /* Borrowed. */
    MDB_env *env;            /* Owned. */
    MDB_env *again; /* Atomic. Owned; a second one for reading, after LMDB gave up the first; else
                       NULL. */
    MDB_dbi tables[MSY_TABLE_COUNT]; /* Small tables are only set if apart. */
    bool apart; /* A store of format 1 or 2: the small tables have trees of their own. */
    uint64_t bytes_max;
    uint64_t page_bytes;
    bool aligned;              /* Pages of a reader begin at multiples of their size. */
    int lock_fd;               /* Holds the writer's lock; -1 in a store for reading. */
    const uint8_t *map;        /* LMDB's, for readers; NULL: only LMDB reads. */
    int data_fd;               /* LMDB's; if shows: own, with the locks. */
    int readers_fd;            /* Holds this process's locks on lock.mdb; -1: LMDB does not use this
                                  file. */
    bool shows;                /* A store for reading, which shows writers what it reads
                                  (lmdb_others.c). */
    struct msy_lmdb_txn *kept; /* Owned by the writer: snapshots of the commits that other processes
                                  read, newest first. */

    pthread_mutex_t lock;       /* Guards the next six. */
    struct msy_lmdb_txn *shown; /* Open snapshots, if the store shows them. */
    struct msy_lmdb_txn *idle;  /* Owned. */
    uint32_t idle_count;
    uint32_t active_count; /* Number of open read transactions. */
    bool writing;
    bool unmapped; /* Renewing the map failed. LMDB has no map, so it must not be used. */

    struct msy_lmdb_txn writer; /* Of the thread that writes. */
    uint64_t aside_end;         /* For the writing thread: room on disk is reserved up to this
                                   offset of the data file. */
    uint8_t *covered;           /* Owned: room to check a page; NULL: a store for reading. */
    uint64_t vouched[MSY_LMDB_VOUCHED]; /* Pages that its transaction checked. */
    bool distrusted;                    /* For the writing thread: a commit had a disk error. */
    bool broken; /* Atomic. A write ended halfway, so the store must never write again. */

    struct msy_lmdb_sound *sound; /* Atomic. Owned; NULL: no large part was read yet. */

    bool opened; /* Opening has finished. */
    bool unsure; /* Atomic. A commit failed while writing, so the next opening checks every page. */
};

/* Smallest map. In a smaller one the tables and the free list leave hardly a page for data. */
enum { MSY_LMDB_MAP_BYTES_MIN = 1 << 18 };
/* Size of the map: the wanted size, or less if the process has not enough address space, but at
 * least the file's size and an eighth more. */
uint64_t msy_lmdb_map_bytes(uint64_t wanted, uint64_t file_bytes);
/* Size of a new map for a reader whose file has grown beyond its map: twice the larger of both, if
 * there is room. The reader does not ask for the writer's size, which this process may not get:
 * after a refusal LMDB has no map at all. */
size_t msy_lmdb_map_more(MDB_env *env);

/* True if the table's rows are in LMDB's main tree. */
static inline bool msy_lmdb_is_row(const struct msy_lmdb_store *store, enum msy_table table)
{
    return (msy_table_is_small(table) && !store->apart) || table == MSY_TABLE_RECENT;
}

/* True if the transaction reads pages with lmdb_tree.c, not with LMDB. */
static inline bool msy_lmdb_walks(const struct msy_lmdb_txn *txn)
{
    return txn->head.mode == MSY_TXN_READ && txn->store->map != NULL;
}

/* The status for what LMDB or the system returned; success is MESHSYNC_OK. */
meshsync_status msy_lmdb_status(int result);

/* LMDB aborts the process when one of its assertions fails, which a damaged store can cause. So
 * calls that touch pages go through these functions, which return MSY_LMDB_ASSERTED instead. A read
 * transaction may continue or end after that. A write transaction must never be used again.
 * */
void msy_lmdb_guard_install(MDB_env *env);
int msy_lmdb_get(MDB_txn *txn, MDB_dbi table, MDB_val *key, MDB_val *value);
int msy_lmdb_put(MDB_txn *txn, MDB_dbi table, MDB_val *key, MDB_val *value, unsigned flags);
int msy_lmdb_del(MDB_txn *txn, MDB_dbi table, MDB_val *key);
int msy_lmdb_cursor_open(MDB_txn *txn, MDB_dbi table, MDB_cursor **cursor);
int msy_lmdb_cursor_renew(MDB_txn *txn, MDB_cursor *cursor);
int msy_lmdb_cursor_get(MDB_cursor *cursor, MDB_val *key, MDB_val *value, MDB_cursor_op op);
int msy_lmdb_cursor_put(MDB_cursor *cursor, MDB_val *key, MDB_val *value, unsigned flags);
int msy_lmdb_stat(MDB_txn *txn, MDB_dbi table, MDB_stat *stat);
int msy_lmdb_table_open(MDB_txn *txn, const char *name, unsigned flags, MDB_dbi *table);
/* Removes a table with all its rows. */
int msy_lmdb_drop(MDB_txn *txn, MDB_dbi table);
int msy_lmdb_commit(MDB_txn *txn);

/* The old content of the page to which a commit writes its root. len 0: the page could not be
 * read. */
struct msy_lmdb_root {
    uint8_t bytes[MSY_PAGE_ROOT_BYTES];
    size_t len;
    off_t at;
    int fd;
};
void msy_lmdb_root_keep(const struct msy_lmdb_txn *txn, struct msy_lmdb_root *kept);
/* Restores the whole old root page after a failed write. LMDB restores only the old commit number
 * but leaves the new tables, and such a root looks like a damaged one. */
void msy_lmdb_root_put_back(const struct msy_lmdb_root *kept);
/* Finds out why a root could not be written. LMDB reports EIO also when the disk is full. Writing
 * one more page after the end of the file shows which it was. */
int msy_lmdb_root_why(const struct msy_lmdb_root *kept, int result);

/* True if writing the root page failed. LMDB then refuses all new transactions, also for
 * reading. */
bool msy_lmdb_root_failed(const struct msy_lmdb_store *store);
/* Opens a second environment for reading the existing data. It needs no table of readers, because
 * no one writes any more. */
int msy_lmdb_look_again(struct msy_lmdb_store *store);
/* Opens all tables in one transaction, and ends it. *apart: the small tables have their own
 * trees. */
int msy_lmdb_open_tables(MDB_env *env, unsigned txn_flags, MDB_dbi *tables, bool *apart);

/* Reserves the needed room on disk. Returns the bytes that can still be put until the disk is full;
 * used is the current use. removes: includes the room kept for changes that remove data. */
uint64_t msy_lmdb_disk_room(struct msy_lmdb_store *store, uint64_t used, uint64_t need,
                            bool removes);
/* The same without reserving room, so other programs may still take it. removes: includes half of
 * the room that is kept. */
uint64_t msy_lmdb_disk_left(const struct msy_lmdb_store *store, uint64_t used, bool removes);
/* Finds out why a commit failed before its root was written. LMDB reports EIO also when the disk is
 * full. */
int msy_lmdb_disk_why(struct msy_lmdb_store *store, int result);

/* Puts a row like reserve, for a writer that fills a large table in order. A row next to the last
 * one needs no search through the tree. */
meshsync_status msy_lmdb_put_next(struct msy_store_iter *iter, meshsync_bytes key, size_t value_len,
                                  enum msy_put_mode mode, uint8_t **value);

/* Removes a table that has its own tree, with all its rows. */
meshsync_status msy_lmdb_remove(struct msy_store_txn *txn, enum msy_table table);
/* Gets the size of all used pages, as the transaction sees it. */
meshsync_status msy_lmdb_used_bytes(struct msy_lmdb_txn *txn, uint64_t *used);

/* Copies the store and checks each page. */
meshsync_status msy_lmdb_copy(struct msy_store *store, int fd, meshsync_error *error);

/* lmdb_tree.c: does for readers what LMDB's cursors do, but does not trust the pages. */
int msy_tree_get(struct msy_lmdb_iter *iter, MDB_val *key, MDB_val *value, MDB_cursor_op op);
int msy_tree_find(struct msy_lmdb_txn *txn, unsigned table, const MDB_val *key, MDB_val *value);
/* msy_store_look() */
meshsync_status msy_lmdb_look(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                              meshsync_bytes *value, struct msy_store_beside *beside);
/* Goes to the root of a table; MSY_TABLE_COUNT: the main tree. */
int msy_tree_enter(struct msy_lmdb_txn *txn, unsigned table, struct msy_lmdb_way *way);
const struct msy_page_tree *msy_tree_of(struct msy_lmdb_txn *txn, unsigned table);
/* For a writer, which reads with LMDB: checks the committed pages that a change at key will use.
 * beside: also their neighbours, which a removal may join. msy_tree_begin_write must be called
 * first. */
int msy_tree_begin_write(struct msy_lmdb_txn *txn);
int msy_tree_vouch(struct msy_lmdb_txn *txn, unsigned table, const MDB_val *key, bool beside);
/* Finds the address of LMDB's new map. */
void msy_tree_map(struct msy_lmdb_store *store);
/* Reads the root page of a snapshot that just began. */
int msy_tree_begin(struct msy_lmdb_txn *txn);
/* A cursor of either kind. */
int msy_lmdb_iter_get(struct msy_lmdb_iter *iter, MDB_val *key, MDB_val *value, MDB_cursor_op op);

/* lmdb_sound.c */
bool msy_lmdb_is_sound(struct msy_store_txn *txn, const struct msy_store_part *part);
void msy_lmdb_sound_free(struct msy_lmdb_store *store);

/* lmdb_others.c: readers in other processes. While a reader opens the store, it shows that it may
 * read any commit, and afterwards only that it exists. False: the system refuses the lock. */
bool msy_lmdb_show_opening(struct msy_lmdb_store *store, int folder_fd);
void msy_lmdb_show_opened(const struct msy_lmdb_store *store);
/* msy_lmdb_show() shows which commit a snapshot reads; msy_lmdb_hide() ends that. False: there was
 * a newer commit meanwhile. */
bool msy_lmdb_show(struct msy_lmdb_txn *txn);
void msy_lmdb_hide(struct msy_lmdb_txn *txn);
/* Keeps the commits that other processes read; the writer calls this before each commit. The next
 * function keeps none any more. */
meshsync_status msy_lmdb_keep_read(struct msy_lmdb_store *store);
void msy_lmdb_keep_none(struct msy_lmdb_store *store);
/* Takes over LMDB's locks on its table of readers, after the first transaction. */
bool msy_lmdb_hold_table(struct msy_lmdb_store *store, int folder_fd);
/* True if another process has the store open for reading. */
bool msy_lmdb_is_watched(const struct msy_store *store);
/* Keeps readers away from this data file until the store is closed. Returns 0, EAGAIN if there is
 * one, or another errno. Readers of older versions are only noticed, not kept away. */
int msy_lmdb_bar_readers(const struct msy_lmdb_store *store);

/* For the journaled store: the number of the commit that a transaction reads. */
uint64_t msy_lmdb_txn_id(const struct msy_store_txn *txn);
/* Another reader with the same MDB_txn. */
meshsync_status msy_lmdb_share(struct msy_store_txn *txn, struct msy_store_txn **out);
/* True if there was no commit since the transaction began. */
bool msy_lmdb_is_newest(const struct msy_store_txn *txn);
/* A mark of the last commit that differs in every other store; 0: the disk does not provide it. */
uint64_t msy_lmdb_mark(struct msy_store *store, uint64_t commit);
/* Doubles the map. No transaction may be open. False: the map cannot grow any more. */
bool msy_lmdb_widen(struct msy_store *store);
/* Bytes that can be put until only removals are accepted. */
uint64_t msy_lmdb_room(struct msy_store_txn *txn);
/* For msy_store_spare(). */
uint64_t msy_lmdb_spare(struct msy_store_txn *txn);
/* True if the disk has room for this many more bytes, besides the room kept for removals. */
bool msy_lmdb_has_disk(struct msy_store_txn *txn, uint64_t bytes);
/* Statistics of exactly this snapshot. */
meshsync_status msy_lmdb_snapshot_stats(struct msy_store_txn *txn, struct msy_store_stats *stats);

/* A reader's pages are aligned in the map and never change. So a scan steps through the entries of
 * a page by itself, and uses LMDB's cursor only to find the next page. */
/* Steps to the next entry of the page. False: LMDB's cursor must find it. */
bool msy_lmdb_step(struct msy_lmdb_iter *iter, size_t page_bytes, meshsync_bytes *key,
                   meshsync_bytes *value);
/* Moves LMDB's cursor to the reader's place, if the next move depends on it. Call this before using
 * the cursor. */
int msy_lmdb_follow(struct msy_lmdb_iter *iter, size_t page_bytes, enum msy_store_move move);
/* Lets steps continue from the key that LMDB's cursor has found. */
void msy_lmdb_settle(struct msy_lmdb_iter *iter, size_t page_bytes, const uint8_t *key);

extern const struct msy_store_ops msy_lmdb_ops;
/* Frees everything that opening made. The environment may be NULL. */
void msy_lmdb_close(struct msy_store *store);

#endif
