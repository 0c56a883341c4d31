/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The stored state of one folder (docs/internals/folders.md). Everything that grows with the number
 * of files is here, including the work queues.
 *
 * The first failure is kept in `error`. After it, reads find nothing and writes do nothing, so a
 * caller must check msy_rows_ok() before it changes a file or commits to the space. Results live in
 * an arena until msy_rows_reset().
 */
#ifndef MSY_FOLDER_ROWS_H
#define MSY_FOLDER_ROWS_H

#include "base/arena.h"
#include "base/error.h"
#include "folder/names.h"
#include "store/store.h"

#define MSY_ROWS_DAMAGED_TEXT                                                                      \
    "the index of synced folders is damaged: stop the node, and run 'meshnode repair'"

/* These numbers are stored. */
enum msy_row_kind {
    MSY_ROW_SETTINGS = 0,
    MSY_ROW_JOURNAL = 1, /* The actions that may be under way. */
    MSY_ROW_OLD = 2,     /* be64 slot: a file in .meshsync/old. */
    MSY_ROW_RECORD = 3,  /* key: the last synced state. */
    MSY_ROW_ALIAS = 4,   /* key of a local path: the other key to which that file belongs. */
    /* Indexes of the records, in the order of enum meshsync_folder_item_kind. */
    MSY_ROW_CONFLICT = 5,
    MSY_ROW_PROBLEM = 6,
    MSY_ROW_HELD = 7,
    MSY_ROW_PENDING = 8,
    MSY_ROW_ABSENT = 9,
    MSY_ROW_RENAMED = 10,
    /* Queues of keys to examine, in the order in which they are served. */
    MSY_ROW_FIRST = 11,
    MSY_ROW_CHANGED = 12,
    MSY_ROW_REMOVED = 13,
    MSY_ROW_LATER = 14,
    MSY_ROW_HINT = 15,      /* content or inode, key: a removal that may be half of a rename. */
    MSY_ROW_GROUP = 16,     /* Only release 0.3 writes this kind, */
    MSY_ROW_GROUPED = 17,   /* and this one. */
    MSY_ROW_WATCH = 18,     /* be32 inotify descriptor: the directory. */
    MSY_ROW_DIRECTORY = 19, /* be64 position: a directory that a scan has yet to read. */
    MSY_ROW_RESTORE = 20,   /* key: the slot to restore. Or an erased key (folder/stale.h). */
    MSY_ROW_PUT = 21,       /* be64 LSN, content: what a restore knows of local changes. */
    MSY_ROW_LEAVING = 22,   /* key: a file that may be released after its hand-over. */
    MSY_ROW_GUARD = 23,     /* "net": the losses. "k/" key: in a hold. "p" device: a peer. */
    MSY_ROW_LAST_OLD = 24,  /* key: the slot of its newest old version. Filled on demand. */

    MSY_ROW_DELETED = 27,     /* key: its last version (folder/deleted.h). */
    MSY_ROW_GATE = 28,        /* key: a change from a peer that waits (folder/order.h). */
    MSY_ROW_SKIPPED = 29,     /* key: the gate of a version that never came. */
    MSY_ROW_NOTICED = 30,     /* key: the be64 Unix time since which a local change waits. */
    MSY_ROW_PERMISSIONS = 31, /* hash of a local path. Stays when the records are voided. */
    MSY_ROW_KINDS = 32
};
enum { MSY_ROW_KEY_BYTES = 16 + MESHSYNC_PATH_BYTES_MAX };

struct msy_rows {
    struct msy_store *store;
    struct msy_store_txn *txn; /* Begun by the first access. */
    enum msy_txn_mode mode;
    uint32_t number; /* Of the folder. */
    uint32_t writes; /* In this transaction. */
    /* Most kinds have no rows, which a transaction with many failed lookups finds out once. */
    struct msy_rows_kinds {
        uint32_t misses;
        uint32_t checked, empty; /* One bit for each kind. */
    } kinds;
    struct msy_arena arena;
    struct msy_buf value; /* The row that is being encoded. */
    meshsync_error error;
};

void msy_rows_init(struct msy_rows *rows, struct msy_alloc *alloc, struct msy_store *store,
                   enum msy_txn_mode mode);
void msy_rows_fini(struct msy_rows *rows);
static inline bool msy_rows_ok(const struct msy_rows *rows)
{
    return rows->error.status == MESHSYNC_OK;
}
/* These record a failure, if any, and return msy_rows_ok(). `error` may be NULL. */
bool msy_rows_check(struct msy_rows *rows, meshsync_status status, const meshsync_error *error);
bool msy_rows_check_errno(struct msy_rows *rows, int errno_value, const char *what);
/* Ends the transaction, and makes its writes durable unless something has failed. */
bool msy_rows_commit(struct msy_rows *rows);
/* Advances rows->number to the next folder that has rows. */
bool msy_rows_next_folder(struct msy_rows *rows);

void msy_rows_reset(struct msy_rows *rows);
/* Returns NULL on failure. */
void *msy_rows_take(struct msy_rows *rows, size_t size);
/* These return zero-terminated copies, or "" on failure. Joining puts a slash between the parts,
 * unless the first is empty. */
const char *msy_rows_text(struct msy_rows *rows, meshsync_bytes bytes);
const char *msy_rows_join(struct msy_rows *rows, const char *directory, const char *name);

/* `value` may be NULL. It is zero-terminated. */
bool msy_rows_get(struct msy_rows *rows, enum msy_row_kind kind, meshsync_bytes key,
                  meshsync_bytes *value);
void msy_rows_put(struct msy_rows *rows, enum msy_row_kind kind, meshsync_bytes key,
                  meshsync_bytes value);
void msy_rows_delete(struct msy_rows *rows, enum msy_row_kind kind, meshsync_bytes key);

/* Iterates in key order, and allows writes and commits meanwhile. Set `kind` and optionally
 * `prefix`, and zero the rest. */
struct msy_row {
    enum msy_row_kind kind;
    meshsync_bytes prefix;
    meshsync_bytes key, value;
    uint8_t bytes[MSY_ROW_KEY_BYTES + 1];
};
bool msy_rows_next(struct msy_rows *rows, struct msy_row *row);
bool msy_rows_any(struct msy_rows *rows, enum msy_row_kind kind);

/* Encodes or decodes a row, so that one function describes each format in both directions. */
struct msy_row_codec {
    struct msy_rows *rows;
    struct msy_cursor cursor;
    bool is_decoding;
};
/* The encoded row is in rows->value. */
struct msy_row_codec msy_row_encoder(struct msy_rows *rows);
/* Decoded strings point into `value`. */
struct msy_row_codec msy_row_decoder(struct msy_rows *rows, meshsync_bytes value);
/* These return the given value when encoding, and the stored one when decoding. */
uint64_t msy_row_number(struct msy_row_codec *codec, uint64_t number);
const char *msy_row_text(struct msy_row_codec *codec, const char *text);
void msy_row_bytes(struct msy_row_codec *codec, void *bytes, size_t len);

#endif
