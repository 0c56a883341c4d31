/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The door of this room: what lives at a path, now or earlier, and who may write.
 *
 * The functions below read the state of a space for the functions of meshsync/read.h. They work on
 * any thread, in a read transaction. The writes of an open transaction can be shown on top ("own
 * writes").
 */
#ifndef MSY_STATE_STATE_H
#define MSY_STATE_STATE_H

#include <meshsync/diff.h>
#include <meshsync/merge.h>
#include <meshsync/read.h>
#include <meshsync/space.h>
#include <meshsync/watch.h>

#include "access/access.h"
#include "access/decision.h"
#include "access/device_name.h"
#include "access/permissions.h"
#include "access/permissions_cache.h"
#include "access/query.h"
#include "access/refusal.h"
#include "leaf/clear.h"
#include "leaf/control.h"
#include "leaf/leaf.h"
#include "leaf/order.h"
#include "leaf/request.h"
#include "leaf/sums.h"
#include "log/log.h"
#include "state/compact_checkpoint.h"
#include "state/compact_horizon.h"
#include "state/compact_limit.h"
#include "state/compact_live_set.h"
#include "state/cut.h"
#include "state/erased.h"
#include "state/key_history.h"
#include "state/policy.h"
#include "state/resolve_version.h"
#include "state/rewind.h"
#include "state/rewind_counter.h"
#include "state/schemas.h"
#include "state/tag.h"
#include "state/ttl.h"
#include "state/undo_note.h"
#include "wire/array.h"
#include "wire/change.h"
#include "wire/timed.h"
#include "wire/value.h"

/* Finds the application's merge functions. find returns NULL for functions that are not
 * registered. */
struct msy_merge_port {
    meshsync_merge_fn (*find)(void *user, const char *name, uint32_t version, void **fn_user);
    void *user;
};

struct msy_view {
    struct msy_store_txn *txn;   /* Read transaction. */
    struct msy_store_txn *over;  /* Own writes: leaves that replace those of txn; may be NULL. */
    struct msy_without *without; /* Lent; shows the state without some changes; NULL: as it is. Not
                                    together with over. */
    const struct msy_cut *cut;   /* Lent; what without shows; NULL: it was set up by hand. */
    uint64_t now_ms; /* Unix time: values that are due by then are passed over; 0: none is. */
    uint64_t due_ms; /* Of the value that the last entry showed; 0: it has no end. */
    uint32_t space;
    uint8_t store_id[16];
    struct msy_alloc *alloc;
    struct msy_merge_port merge;
    struct msy_leaf leaf;            /* Belongs to the last shown entry. */
    struct msy_sibling_order *order; /* Siblings of leaf, ascending. */
    uint32_t order_cap;
    uint32_t siblings_count;
    struct msy_buf context;
    struct msy_buf scratch;   /* For merge functions. */
    struct msy_schema schema; /* Schema of the last used collection. */
    bool schema_known;
    bool brief;                     /* Entries get no context. */
    bool then;                      /* With without: also type and view are those without it. */
    bool ordered;                   /* order is valid for leaf. */
    bool bare;                      /* Nothing is stored at or below the path that was read last. */
    uint8_t key[MSY_KEY_BYTES_MAX]; /* Belongs to the last shown entry. */
    size_t key_len;
    struct msy_change_header header; /* Scratch. */
};

/* The caller keeps ownership of txn and over. */
meshsync_status msy_view_init(struct msy_view *view, struct msy_alloc *alloc,
                              struct msy_store_txn *txn, struct msy_store_txn *over, uint32_t space,
                              const struct msy_merge_port *merge);
void msy_view_fini(struct msy_view *view);

/* See meshsync_get, meshsync_sibling_at. path is encoded. */
meshsync_status msy_view_get(struct msy_view *view, meshsync_bytes collection, meshsync_bytes path,
                             meshsync_entry *entry, meshsync_error *error);
meshsync_status msy_view_sibling(struct msy_view *view, uint32_t index, meshsync_sibling *sibling,
                                 meshsync_error *error);
/* Checks whether a set has the element at this path. E_NOT_FOUND. */
meshsync_status msy_view_contains(struct msy_view *view, meshsync_bytes collection,
                                  meshsync_bytes path, meshsync_error *error);

/* Scans and the conflict walk. */
struct msy_walk {
    struct msy_view *view;
    uint32_t collection;
    uint8_t low[MSY_KEY_BYTES_MAX], high[MSY_KEY_BYTES_MAX]; /* Keys in [low, high). */
    size_t low_len, high_len;
    size_t base_len; /* Bytes of the key before the next part. */
    uint64_t left;   /* Entries that the scan may still return; UINT64_MAX: no limit. */
    bool descending, deep, conflicts, done;
    bool stepped; /* iter is on the last returned entry, so one step leads to the next. */
    struct msy_store_iter *iter, *over_iter;
    char collection_name[MESHSYNC_NAME_BYTES_MAX + 1];
    struct msy_walk_room *rooms; /* Owned: copies for the last batch. */
};
meshsync_status msy_walk_open(struct msy_walk *walk, struct msy_view *view,
                              meshsync_bytes collection, const meshsync_scan_options *options,
                              meshsync_error *error);
meshsync_status msy_walk_conflicts(struct msy_walk *walk, struct msy_view *view,
                                   meshsync_error *error);
/* Gets the next entry. E_END after the last. */
meshsync_status msy_walk_next(struct msy_walk *walk, meshsync_entry *entry, meshsync_error *error);
/* Gets up to count_max entries with decoded keys and without contexts. They stay valid until the
 * next batch. Sets *count, which must be 0, also when it fails. E_END after the last entry. */
meshsync_status msy_walk_take(struct msy_walk *walk, meshsync_entry *entries, size_t count_max,
                              size_t *count, meshsync_error *error);
void msy_walk_close(struct msy_walk *walk);

/* Applies an intent to the own writes of a transaction, like the writer will at commit. `over` is a
 * write transaction of a memory store that has only leaves. New dots are provisional and numbered
 * by *next_index. Checks collection, type and depth (E_NOT_FOUND, E_TYPE, E_INVALID), but not
 * conditions. */
meshsync_status msy_overlay_apply(struct msy_view *view, const struct msy_intent *intent,
                                  uint32_t *next_index, meshsync_error *error);

/* Facts. */
meshsync_status msy_space_digest(struct msy_store_txn *txn, uint32_t space,
                                 meshsync_digest *digest);
meshsync_status msy_collection_digest(struct msy_store_txn *txn, uint32_t space,
                                      uint32_t collection, uint64_t *entries, uint8_t digest[32]);
/* Hashes all collections into running, and adds the numbers of their live dots to *entries. */
meshsync_status msy_collections_digest(struct msy_store_txn *txn, uint32_t space,
                                       uint8_t running[32], uint64_t *entries);
/* The same for one more collection, whose digest is given. */
void msy_digest_add(uint8_t running[32], meshsync_bytes name, const uint8_t digest[32]);
meshsync_status msy_collection_tell(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_schema *schema,
                                    meshsync_collection_info *info);

/* Bytes of a cursor: 8 of the store's id, space, LSN and op; some have a be64 more: up to which
 * struct msy_marked all was told there, 0: not all. The beginning has none. */
enum { MSY_CURSOR_BYTES = 8 + 4 + 8 + 4, MSY_CURSOR_MARKED_BYTES = MSY_CURSOR_BYTES + 8 };

/* The change feed. */
struct msy_feed_reader {
    uint64_t next_lsn; /* LSN of the next record to read. */
    uint32_t next_op;  /* Next op in this record. */
    uint32_t space;
    bool control;                                 /* Also show control records. */
    char collection[MESHSYNC_NAME_BYTES_MAX + 1]; /* "": all. */
    uint8_t prefix[MESHSYNC_PATH_BYTES_MAX];      /* Of encoded paths. */
    size_t prefix_len;
    uint8_t store_id[16];
    struct msy_change *change; /* The parsed change; owned. */
    uint64_t parsed_lsn;
    struct msy_actor chain; /* Name of this change's actor in version tokens. */
    struct msy_buf hashes;  /* Scratch. */
    struct msy_buf copy;    /* Copy of the change's bytes, so that events outlive the
                               transaction. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t device[32];
    bool local;
    uint64_t marked_at; /* Of the last struct msy_marked that was looked at. */
    uint64_t floor;     /* What is forgotten before this LSN was so before the first event, */
    uint64_t moves;     /* and so is all while msy_floors_moves() is this. */
    bool outdated;      /* Some of what was shown does not count any more, or counts again; or what
                           came after it is forgotten. */
    struct msy_alloc *alloc;
};
/* from empty: the beginning. E_INVALID. */
meshsync_status msy_feed_init(struct msy_feed_reader *feed, struct msy_alloc *alloc,
                              struct msy_store_txn *txn, uint32_t space,
                              const meshsync_feed_options *options, meshsync_error *error);
void msy_feed_fini(struct msy_feed_reader *feed);
/* The cursor after all changes that txn shows. */
meshsync_status msy_feed_end(struct msy_store_txn *txn, uint32_t space, meshsync_cursor *cursor);
/* The cursor after the change at an LSN. */
meshsync_status msy_feed_after(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                               meshsync_cursor *cursor);
/* Gets the next event; the caller sets event->space. E_END when there is none yet. When changes
 * that were shown do not count any more, or some were forgotten before they could be shown, an
 * OVERFLOW comes after all others. The event's pointers
 * stay valid until the next call. */
meshsync_status msy_feed_read(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                              meshsync_event *event, meshsync_error *error);

/* The enum meshsync_event_type of an op. control: its collection is that of control records. */
int32_t msy_feed_type(uint32_t kind, bool control);

/*
 * What differs between two places of this node's log, in the order of collections and paths.
 *
 * Only a path that was written between the two can differ, or one below a path that was removed
 * with all below it. So the changes between them name the paths, and each is read at both places.
 * When there are more than fit into memory the smallest are looked at first, and the changes are
 * read again for the rest.
 */
/* A path that may differ. Points into the log. */
struct msy_diff_path {
    const uint8_t *collection;
    const uint8_t *path;
    uint16_t path_len;
    uint8_t collection_len;
    bool below; /* Whatever is below it may differ, too. */
};

struct msy_diff {
    struct msy_alloc *alloc;
    struct msy_merge_port merge;
    uint32_t space;
    const struct msy_cut *cuts[2]; /* Before and after. Lent. */
    uint64_t first_lsn, last_lsn;  /* What is in one cut only lies between these. */
    meshsync_bytes collection;     /* Name; empty: all. Lent. */
    meshsync_bytes prefix;         /* Of encoded paths. Lent. */
    uint32_t paths_max;            /* In memory at once: MSY_DIFF_PATHS_MAX, less in tests. */

    /* Valid while there is a transaction. */
    struct msy_store_txn *txn;     /* Lent. */
    struct msy_store_iter *iter;   /* Over the state, for what is below a path. */
    struct msy_view views[2];      /* Before and after. */
    struct msy_without without[2]; /* Of the same. */
    struct msy_diff_path *paths;   /* Ascending. */
    uint32_t paths_count, paths_cap, paths_next;
    struct msy_diff_path bound; /* With left_out: those behind it were left out. */
    bool left_out;
    uint64_t *wanted; /* Owned: a bit for each hash of a path that may be looked up. */
    uint32_t wanted_bits_log2;

    /* The path at hand: the next one stands behind it. Owned, since it outlives transactions. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t path_len; /* 0: none yet. */
    size_t root_len; /* All that begins with so many bytes of it is looked at, too; 0: nothing. */
    bool walking;    /* That goes on. */
    bool untold;     /* The path at hand was not compared yet. */
};

/* What is compared. Lends. */
struct msy_diff_of {
    uint32_t space;
    const struct msy_cut *before;
    const struct msy_cut *after;
    meshsync_bytes collection;
    meshsync_bytes prefix;
    struct msy_merge_port merge;
};
void msy_diff_init(struct msy_diff *diff, struct msy_alloc *alloc, const struct msy_diff_of *of);
/* Begins to read. The transaction must show both places, and stay until msy_diff_end(). After that
 * the diff can go on in another transaction where it was. After a failure only msy_diff_end() may
 * follow. */
meshsync_status msy_diff_begin(struct msy_diff *diff, struct msy_store_txn *txn);
void msy_diff_end(struct msy_diff *diff);
/* The next difference, which lends until the next call. E_END. After another failure the same path
 * comes again. */
meshsync_status msy_diff_next(struct msy_diff *diff, meshsync_difference *difference,
                              meshsync_error *error);

/* Version tokens: u8 1, then per tip actor 16 and varint seq. */
meshsync_status msy_token_make(const struct msy_tip *tips, uint32_t count, meshsync_token *token);
/* tips has room for 10. */
meshsync_status msy_token_read(const meshsync_token *token, struct msy_tip *tips, uint32_t *count);

#endif
