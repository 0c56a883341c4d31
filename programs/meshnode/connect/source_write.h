/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the operations, declarations and snapshots of a source into writes. A function that returns
 * false has set writer->error. */
#ifndef MESHNODE_CONNECT_SOURCE_WRITE_H
#define MESHNODE_CONNECT_SOURCE_WRITE_H

#include "connect/claims.h"
#include "connect/source_line.h"
#include "import_export/rows.h"

/* Open collections. A source that alternates between more opens them again. */
enum { SOURCE_TARGETS_MAX = 1024 };
/* A transaction holds 256 collections, of which the record and the lineage take two. The store
 * notices more only when it commits. */
enum { SOURCE_TXN_COLLECTIONS_MAX = 254 };

/* A column whose usual values need no conversion from JSON. */
struct source_column {
    char *name; /* NULL for any other column. */
    size_t name_len;
    bool text; /* It holds strings, or else integers. */
};

struct source_target {
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    struct tables tables; /* Holds only this collection. */
    const struct open_table *table;
    int32_t type;                  /* 0 if the collection does not exist. */
    struct source_column *columns; /* In the table's order. */
    size_t columns_count;
    uint64_t revision; /* Of the columns. */
    struct claims_limits limits;
    uint64_t round; /* When the members above were checked. */
};

/* The range of the upstream times of a commit's archived messages, or zeros. The commit's lineage
 * has it in this note, as "FIRST-LAST". */
#define SOURCE_TIMES_NOTE "published"
struct source_times {
    uint64_t first, last;
    uint64_t lsn; /* Of a stored commit. */
};
enum { SOURCE_TIMES_CACHED = 256 }; /* Partitions interleave differently when they are reread. */

/* Set `space` and `claims`, and the rest to zero. */
struct source_writer {
    meshsync_space *space;
    struct row_error error;
    struct claims claims;
    bool looking;       /* Operations are only located, so no collection is created or claimed. */
    uint64_t round;     /* Increment this for each transaction, so that new columns are noticed. */
    bool created;       /* Set when a collection is created. */
    size_t collections; /* Used by the transaction in progress. */
    struct source_times times; /* Likewise. */
    struct source_times stored_times[SOURCE_TIMES_CACHED];

    /* Of the operation that was last given to source_locate(). */
    struct source_target *target;
    struct table_key key, from; /* Without "from", both are the key. */
    bool no_base;               /* It is a patch, and failed because there is no value to patch. */
    bool torn; /* It failed after some of its writes, so the transaction must be discarded. */

    json_t *index; /* Maps names to positions in `targets`. */
    struct source_target *targets[SOURCE_TARGETS_MAX];
    size_t targets_count;
    char *room; /* Decoded strings of the operation. */
    size_t room_used, room_cap;
    meshsync_cell *cells;
};

/* ---- source_target.c ---- */
bool source_error(struct source_writer *writer, meshsync_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Likewise, for a refusal by a delete guard. The message must quote the collection's name. */
bool source_guard_error(struct source_writer *writer, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Checks that a source may write to a collection of this name, which may be NULL. */
bool source_check_name(struct source_writer *writer, const char *name, size_t len);
/* Sets writer->target. A missing collection is created with the given type, unless that is 0. Fails
 * with MESHSYNC_E_CANCELLED if the collection is paused. */
bool source_target_open(struct source_writer *writer, const char *name,
                        meshsync_collection_type type);
/* Applies a "declare" line. Fails with MESHSYNC_E_TYPE if the collection contradicts it. */
bool source_declare(struct source_writer *writer, const char *name, const struct source_line *line);
bool source_is_paused(const struct source_writer *writer, const char *name);
/* Checks that the located keys do not hold data that the source must leave alone. */
bool source_may_change(struct source_writer *writer, const struct source_line *line);
void source_writer_fini(struct source_writer *writer);

/* ---- source_clear.c ---- */
/* Deletes the next keys of writer->target. Sets *done unless another transaction is needed. */
bool source_clear(struct source_writer *writer, meshsync_txn *txn, bool *done);

/* ---- source_kept.c ---- */
/* Adds "kept", "owned" and "tables" to the driver's first line. */
bool source_greeting(struct claims *claims, json_t *line);
/* Stores the member "keep" of a commit line. */
bool source_keep(struct claims *claims, meshsync_txn *txn, const struct source_line *line);

/* ---- source_write.c ---- */
/* Finds an operation's collection and keys. The functions below need this first. */
bool source_locate(struct source_writer *writer, const struct source_line *line);
/* Returns true if the write depends on stored values, so that earlier commits must have ended. */
bool source_reads(const struct source_writer *writer, const struct source_line *line);
bool source_write(struct source_writer *writer, meshsync_txn *txn, const struct source_line *line);
/* Deletes the operation's keys, as far as they can exist. */
bool source_delete(struct source_writer *writer, meshsync_txn *txn);
/* Returns true if the error is that the transaction has no room. */
bool source_is_full(const struct row_error *error);
/* Returns true if the operation itself is the cause of the error. */
bool source_is_refusal(const struct row_error *error);

/* ---- source_whole.c ---- */
/* Returns the collection type that the line's "type" names, or else MESHSYNC_REGISTER. */
meshsync_collection_type source_type_of(const struct source_line *line);
bool source_write_whole(struct source_writer *writer, meshsync_txn *txn,
                        const struct source_line *line);

/* ---- source_snapshot.c ---- */
struct source_snapshot;
/* Starts the snapshot of a "snapshot" line, or returns NULL. No commit may be in progress. */
struct source_snapshot *source_snapshot_new(struct source_writer *writer,
                                            const struct source_line *line);
void source_snapshot_free(struct source_snapshot *snapshot);
bool source_snapshot_lists(const struct source_snapshot *snapshot, const char *collection);
/* Notes the key of a located put, and finds out whether it already has that value. */
bool source_snapshot_see(struct source_snapshot *snapshot, const struct source_line *line,
                         bool *unchanged);
/* Releases what source_snapshot_see() holds of the store. */
void source_snapshot_pause(struct source_snapshot *snapshot);
/* Deletes the next keys that were not seen. Sets *done unless another transaction is needed. */
bool source_snapshot_sweep(struct source_snapshot *snapshot, meshsync_txn *txn, bool *done);
/* Starts the sweep again, because a transaction was not committed. */
void source_snapshot_rewind(struct source_snapshot *snapshot);

#endif
