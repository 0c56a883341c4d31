/* SPDX-License-Identifier: Apache-2.0 */
/* Lineage records, which keep the metadata of tagged commits through compaction
 * (docs/internals/pinned-tags.md). These functions only read a store transaction. */
#ifndef MSY_STATE_KEPT_LINEAGE_H
#define MSY_STATE_KEPT_LINEAGE_H

#include "state/key_history.h"
#include "state/resolve_version.h"
#include "state/tag_lookup.h"

enum { MSY_KEPT_ID_CHARS = 32, MSY_KEPT_SPAN_BYTES = 33, MSY_KEPT_COMMIT_BYTES = 24 };
/* The most records of deleted tags that stay only because a later tag includes their commits. */
enum { MSY_KEPT_SPARE_MAX = 256 };
/* A tag holds inputs up to this many steps back, because a collection can be its own input. */
enum { MSY_KEPT_DEPTH_MAX = 256 };
/* A commit is described with the hashes of up to four keys. */
enum { MSY_KEPT_KEYS_BYTES = 16 };
/* A rank has 63 bits. The top bit is set if the record's author had only timestamps to go by. */
enum { MSY_KEPT_RANK_BYTES = 8 };
#define MSY_KEPT_BY_TIME (UINT64_C(1) << 63)
#define MSY_KEPT_NO_RECORD SIZE_MAX

struct msy_kept_parts {
    meshsync_bytes spans, commits, runs, keys;
    meshsync_bytes ranks; /* Empty in the records of releases 0.4 and 0.5. */
};

/* The first member of the items of each sorted array. */
struct msy_kept_key {
    struct msy_actor actor;
    uint64_t seq;
};

/* A record describes an actor's changes after after.seq and up to `last`. */
struct msy_kept_span {
    struct msy_kept_key after;
    uint64_t last;
    size_t record;
    bool is_whole;
};

/* A change that a record describes or, for a query, that the log has. */
struct msy_kept_commit {
    struct msy_kept_key key;
    uint64_t hlc;
    uint64_t rank;     /* The timestamp, if the record has no ranks. */
    uint64_t position; /* Set by msy_kept_arrange(), as are lsn, is_local and is_guessed. */
    uint64_t lsn;      /* 0 unless the log has the change. */
    size_t run;        /* An offset in kept->runs. */
    size_t record;     /* Its number, or MSY_KEPT_NO_RECORD. */
    bool has_data;     /* False if it wrote only control records. */
    bool is_unranked;  /* True if its record has no ranks. */
    bool by_time;      /* True if its place rests on its timestamp. */
    bool is_guessed;   /* True if that timestamp may contradict the true order. */
    bool is_local;
    bool is_held; /* Used by msy_kept_trim(). */
};

struct msy_kept_record {
    uint8_t id[MSY_KEPT_ID_CHARS];
    uint64_t lsn;
    bool has_ranks;
    bool is_needed; /* Set by msy_kept_draft(). */
    bool is_held;   /* Set by msy_kept_trim(), as is the position of the newest commit. */
    uint64_t position;
    size_t purged_at, purged_len; /* Its replacement in kept->purged, if an erasure changes it. */
};

enum msy_kept_use { MSY_KEPT_QUERY, MSY_KEPT_TAG, MSY_KEPT_COMPACT };

struct msy_kept {
    struct msy_store_txn *txn; /* Borrowed. The caller may replace it between calls. */
    uint32_t space;
    bool has_commits;      /* Set before loading, for msy_kept_next() and msy_kept_locate(). */
    const uint8_t *device; /* This node's id. Set along with has_commits. */
    struct msy_buf records, spans, commits, runs;
    struct msy_buf order;        /* Of size_t: the numbers of the commits, by ascending position. */
    uint64_t last_rank;          /* The highest of the loaded records. */
    uint64_t past;               /* From this LSN on, the order is that of the log. */
    struct msy_buf wanted;       /* Of struct msy_kept_key: the last tagged change of each actor. */
    struct msy_vector described; /* Set by msy_kept_cover_last_tag(). */
    size_t returned;
    enum msy_kept_use use; /* Set before loading. */
    bool has_erasures;     /* True once `erased` has been listed. */
    struct msy_buf erased, purged;
};

/* Returns the number after `previous` that is closest to a timestamp. */
static inline uint64_t msy_kept_after(uint64_t previous, uint64_t hlc)
{
    const uint64_t next = hlc > previous ? hlc : previous + 1;
    return next < MSY_KEPT_BY_TIME ? next : MSY_KEPT_BY_TIME - 1;
}

/* Compares two items that start with a struct msy_kept_key. */
int msy_kept_key_order(const void *left, const void *right);
void msy_kept_init(struct msy_kept *kept, struct msy_alloc *alloc);
void msy_kept_fini(struct msy_kept *kept);
size_t msy_kept_path(uint8_t path[MESHSYNC_PATH_BYTES_MAX], meshsync_bytes id);
bool msy_kept_parse(meshsync_bytes array, bool checks_commits, struct msy_kept_parts *parts);
bool msy_kept_run(meshsync_bytes runs, size_t at, meshsync_bytes *names, meshsync_bytes *meta);
meshsync_status msy_kept_encode(const struct msy_kept_parts *parts, struct msy_buf *array);
/* Hashes the key of an encoded path, or with an empty path the collection. Never returns 0. */
uint32_t msy_kept_hash(meshsync_bytes collection, meshsync_bytes path);
/* Appends a copy of a record without the metadata of erased commits, if it has any. `lsn` is
 * the record's, or UINT64_MAX for a draft. */
meshsync_status msy_kept_purge(struct msy_kept *kept, meshsync_bytes array, uint64_t lsn,
                               struct msy_buf *out);
/* Adds one record, or returns E_PROTOCOL and adds nothing. */
meshsync_status msy_kept_add(struct msy_kept *kept, meshsync_bytes array);
meshsync_status msy_kept_load(struct msy_kept *kept, struct msy_store_txn *txn, uint32_t space);
/* Loads the record at a control path, or returns E_NOT_FOUND. */
meshsync_status msy_kept_load_one(struct msy_kept *kept, meshsync_bytes path);
/* If a tag among the last changes, even a deleted one, makes further loading needless for a draft,
 * notes its tips and returns E_END. Without records, that tag has found no declared lineage. */
meshsync_status msy_kept_cover_last_tag(struct msy_kept *kept, uint64_t changes_max);

/* Adds the tips of a tag to kept->wanted. */
meshsync_status msy_kept_want(struct msy_kept *kept, struct msy_decision_list tips);
/* Adds their earlier epochs, back to kept->described, and sorts kept->wanted. */
meshsync_status msy_kept_want_earlier(struct msy_kept *kept);
/* Returns the sequence number up to which records describe an actor without interruption. Marks the
 * records that are needed for the changes up to `tip`. */
uint64_t msy_kept_covered(struct msy_kept *kept, const struct msy_kept_key *tip, bool only_whole);
/* Encodes a record of the wanted changes that have none. Leaves `array` empty if there are none, or
 * if the space has no record and none of the last `probes` changes of an actor declares lineage. */
meshsync_status msy_kept_draft(struct msy_kept *kept, uint64_t probes, struct msy_buf *array);
/* After a draft, with has_commits: clears is_needed of the records over MSY_KEPT_SPARE_MAX.
 * If there are any, encodes a gap record, which keeps later drafts from describing them again. */
meshsync_status msy_kept_trim(struct msy_kept *kept, struct msy_buf *array);

/* After loading with has_commits: gives each commit a position that follows causality. A query
 * adds the changes of the log. */
meshsync_status msy_kept_arrange(struct msy_kept *kept);
/* Fills in a commit from a record of the log that is no stub. */
meshsync_status msy_kept_identify(const struct msy_kept *kept, uint64_t lsn,
                                  const struct msy_record *record, struct msy_kept_commit *commit);
/* Gets the next arranged commit, newest first, or E_END. `storage` holds its texts. Its `lsn` is
 * the position, or 0 if that is a guess. */
meshsync_status msy_kept_next(struct msy_kept *kept, struct msy_keylog *storage,
                              meshsync_history_change *change, meshsync_error *error);
/* Like msy_resolve_locate(), with the positions of the arranged commits. at.old_changes counts the
 * ends of the version whose positions are guesses. */
meshsync_status msy_kept_locate(struct msy_kept *kept, const char *version,
                                struct msy_location *location, meshsync_error *error);

#endif
