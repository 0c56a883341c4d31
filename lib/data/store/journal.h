/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The journal is the store's write-ahead log. Each commit appends one record with one write and one
 * sync.
 *
 * A series of records holds the changes made since one B-tree commit, called the base. A 64-bit
 * number identifies the base. The upper half is the commit number, and the lower half is a checksum
 * that distinguishes different stores. The series becomes obsolete when the B-tree commits again,
 * unless that commit has a checkpoint.
 *
 * An extended journal has two halves. One takes new records while those of the other are flushed.
 */
#ifndef MSY_STORE_JOURNAL_H
#define MSY_STORE_JOURNAL_H

#include <stdbool.h>

#include <meshsync/types.h>

#include "base/buf.h"
#include "store/memtable.h"

#define MSY_JOURNAL_NAME "journal"
/* Releases 0.1 and 0.2 read the journal before the store's format. They would report encrypted
 * records as damage, so those have a file that they do not know. */
#define MSY_JOURNAL_ENCRYPTED_NAME "journal.encrypted"

/* Each record starts on a block boundary, so writing it never rewrites a sector of another
 * record. */
enum { MSY_JOURNAL_BLOCK_BYTES = 4096 };
/* Maximum record size. Larger commits are written directly to the B-tree, which is faster for
 * them. */
enum { MSY_JOURNAL_RECORD_BYTES_MAX = 8 << 20 };
/* Maximum size of a journal that is not extended. Releases 0.1 and 0.2 refuse a larger file, which
 * keeps them away from a partly flushed B-tree. */
enum { MSY_JOURNAL_BYTES_MAX = 16 << 20 };
enum { MSY_JOURNAL_HALF_BYTES = 64 << 20 };
/* Size to which the file is truncated when the store is idle. */
enum { MSY_JOURNAL_BYTES_KEPT = 256 << 10 };

/* A place between two records of a series. */
struct msy_journal_position {
    uint64_t base;
    uint64_t salt;  /* 0 if any series with this base will do. */
    uint64_t count; /* Number of earlier records. */
    uint64_t next;  /* The next record is at this offset, or at the start of a half. */
};

/* What a B-tree commit needs from the journal. */
struct msy_journal_checkpoint {
    struct msy_journal_position from; /* The B-tree has all rows of the earlier records. */
    uint64_t required;                /* It may have some rows of the records up to this one. */
};

struct msy_journal {
    const char *name;
    int folder_fd; /* Owned. */
    int fd;        /* Owned; -1 until the file is created. */
    int read_fd;   /* Owned. The file as a reader last opened it; if -1, each read opens it. */
    struct msy_buf record; /* The record being built: a header, then the rows. */
    uint64_t filled[2];    /* Bytes at the start of each half that have been written. */
    uint64_t half;         /* Offset of the half that takes new records. */
    bool extended;
    bool corrects_reads; /* For a reader, which corrects flipped bits in memory only. */
    uint64_t durable;    /* For a reader: the number of records known to have been durable. */
    struct msy_journal_position kept; /* The records from here on are still needed. */
    uint64_t rows_count;              /* Rows in this half. */
    uint64_t next;                    /* Offset of the next record. */
    uint64_t salt; /* Random tag that distinguishes the current records from stale data. */
    uint64_t base;
    const uint8_t *key; /* Borrowed. Encrypts the records, unless it is NULL. */
    uint64_t count;     /* Number of records since the B-tree commit `base`. */
};

/* Takes ownership of folder_fd. */
void msy_journal_init(struct msy_journal *journal, struct msy_alloc *alloc, int folder_fd);
void msy_journal_fini(struct msy_journal *journal);

/* Starts a series of records that follow the B-tree commit `base`. Returns E_RESOURCE if the
 * journal cannot be used now, or if `base` is 0. */
meshsync_status msy_journal_start(struct msy_journal *journal, uint64_t base);
/* Begins a record. Returns E_RESOURCE if the rows would not fit in a record or in the file. */
meshsync_status msy_journal_begin(struct msy_journal *journal, uint64_t rows_count, uint64_t bytes);
void msy_journal_add(struct msy_journal *journal, const struct msy_memtable_row *row);
/* Writes and syncs the record. Returns MESHSYNC_OK if the record is durable, E_RESOURCE if it was
 * not written, and E_IO if the outcome is unknown. */
meshsync_status msy_journal_write(const struct msy_journal *journal);
/* Moves past a durable record. This is a separate step, so that another thread can do the write. */
void msy_journal_advance(struct msy_journal *journal);
/* Frees the record buffer, which is needed only for writing. */
void msy_journal_trim(struct msy_journal *journal);
/* Durably extends the file to two halves. Returns false if it cannot. */
bool msy_journal_extend(struct msy_journal *journal);
/* The position after the last record. */
static inline struct msy_journal_position msy_journal_end(const struct msy_journal *journal)
{
    return (struct msy_journal_position){journal->base, journal->salt, journal->count,
                                         journal->next};
}
/* Continues in the other half, whose records must be obsolete. Returns the new position. */
struct msy_journal_position msy_journal_switch(struct msy_journal *journal);
/* Truncates the file to at most `bytes`. All its records must be obsolete. */
void msy_journal_shrink(struct msy_journal *journal, uint64_t bytes);
/* Deletes the journal file. All changes in the journal must already be in the B-tree on disk. */
meshsync_status msy_journal_remove(struct msy_journal *journal);

/* Receives a row of the journal. Its pointers are valid only during the call. */
typedef meshsync_status (*msy_journal_fn)(void *user, const struct msy_memtable_row *row);
/*
 * Calls fn, in order, for each row after a checkpoint. Stops if fn fails. *end receives the
 * position after the last record. A missing file, or one written for an older base, is treated as
 * empty. The rows are synced to disk before fn sees them.
 *
 * Returns E_STORE_CORRUPT without calling fn if a corrupt record precedes a valid one, if a
 * required record is missing, or if the journal was written for a newer base.
 */
meshsync_status msy_journal_read(const struct msy_journal *journal,
                                 const struct msy_journal_checkpoint *checkpoint, msy_journal_fn fn,
                                 void *user, struct msy_journal_position *end,
                                 meshsync_error *error);
/* Calls fn for each row from *at to the end of record `count`, and advances *at. The caller knows
 * that these records are durable, so a missing one is E_STORE_CORRUPT. */
meshsync_status msy_journal_follow(const struct msy_journal *journal, uint64_t count,
                                   msy_journal_fn fn, void *user, struct msy_journal_position *at,
                                   meshsync_error *error);
/* Finds the numbers of the last record before any damage, and of the last intact record. */
meshsync_status msy_journal_survey(const struct msy_journal *journal,
                                   const struct msy_journal_position *from, uint64_t *usable,
                                   uint64_t *last, meshsync_error *error);
/* Rewrites each record after `from` that differs from its checksum by one bit, and adds to *count.
 * The records up to number `durable` are known to have been complete. */
meshsync_status msy_journal_correct(const struct msy_journal *journal,
                                    const struct msy_journal_position *from, uint64_t durable,
                                    uint64_t *count, meshsync_error *error);
/* True if the header of an incomplete record follows `end`. */
bool msy_journal_has_remains(const struct msy_journal *journal,
                             const struct msy_journal_position *end);

/* journal_parity.c. Writes the parity of the records in one half, if there is space after them.
 * Another thread may write to the other half. */
void msy_journal_protect(const struct msy_journal *journal, struct msy_alloc *alloc,
                         const struct msy_journal_position *end);
/* Rebuilds the damaged blocks after `from` that a parity covers. Adds their number to *count. */
meshsync_status msy_journal_rebuild(const struct msy_journal *journal,
                                    const struct msy_journal_position *from, uint64_t *count,
                                    meshsync_error *error);

/* The writer notes the number of durable records in its lock file, which tells a lost record from
 * one that a crash has torn. The note is never synced, so it is a lower bound. */
enum { MSY_JOURNAL_COUNT_BYTES = 20 };
void msy_journal_count_write(int lock_fd, uint64_t base, uint64_t count);
/* Returns 0 if there is no note for this base. */
uint64_t msy_journal_count_read(int lock_fd, uint64_t base);
bool msy_journal_count_exists(int lock_fd);
void msy_journal_count_clear(int lock_fd);

#endif
