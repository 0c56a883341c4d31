/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Module header of lib/data/state, which reads the current and past state of a space: point reads,
 * scans, digests, the change feed and diffs.
 *
 * These functions implement meshsync/read.h. They run on any thread, in a read transaction. The
 * uncommitted writes of an open transaction can be overlaid on the stored state.
 */
#ifndef MSY_STATE_STATE_H
#define MSY_STATE_STATE_H

#include <meshsync/diff.h>
#include <meshsync/merge.h>
#include <meshsync/read.h>
#include <meshsync/space.h>
#include <meshsync/watch.h>

#include "access/catch_up.h"
#include "access/device_name.h"
#include "access/membership.h"
#include "access/permissions_cache.h"
#include "access/permissions_snapshot.h"
#include "access/record_encoding.h"
#include "access/record_history.h"
#include "access/refusal_reasons.h"
#include "access/rights_preview.h"
#include "leaf/bulk_rows.h"
#include "leaf/clear.h"
#include "leaf/commit_request.h"
#include "leaf/control.h"
#include "leaf/digest_sums.h"
#include "leaf/leaf.h"
#include "leaf/lww_order.h"
#include "leaf/skip.h"
#include "log/log.h"
#include "log/peer_row.h"
#include "state/collection_schema.h"
#include "state/compact_blocker.h"
#include "state/compact_safe_limit.h"
#include "state/compact_stability.h"
#include "state/cut.h"
#include "state/erasure_list.h"
#include "state/erasure_mask.h"
#include "state/excluded_rows.h"
#include "state/folded_counter.h"
#include "state/history_available.h"
#include "state/image_read.h"
#include "state/key_history.h"
#include "state/policy_record.h"
#include "state/redaction_proof.h"
#include "state/resolve_version.h"
#include "state/rewind.h"
#include "state/rewind_counter.h"
#include "state/snapshot_limit.h"
#include "state/snapshot_signer.h"
#include "state/tag_excluded.h"
#include "state/tag_first.h"
#include "state/tag_index.h"
#include "state/tag_lookup.h"
#include "state/tag_paths.h"
#include "state/tag_slices.h"
#include "state/tag_source.h"
#include "state/ttl_read_filter.h"
#include "state/undo_note.h"
#include "wire/change.h"
#include "wire/value.h"
#include "wire/value_array.h"
#include "wire/value_ttl.h"

/* Looks up the application's merge functions. find() returns NULL if the function is not
 * registered. */
struct msy_merge_port {
    meshsync_merge_fn (*find)(void *user, const char *name, uint32_t version, void **fn_user);
    void *user;
    const struct msy_row_hooks *rows; /* See state/merge_rules.h. NULL to read whole rows. */
};
extern const struct msy_row_hooks msy_row_hooks; /* Defined by lib/tables/table. */

struct msy_row_merger;
struct msy_rules_port; /* See state/rules_filter.h. */
struct msy_checker;
struct msy_read_set; /* See state/read_set.h. */

enum msy_excludes { MSY_EXCLUDES_UNKNOWN, MSY_EXCLUDES_NONE, MSY_EXCLUDES_SOME };

struct msy_view {
    struct msy_store_txn *txn;  /* Read transaction. */
    struct msy_store_txn *over; /* Overlay of uncommitted leaves that replace those of txn; may be
                                   NULL. */
    struct msy_rewind *rewind;  /* Borrowed rewind for historical reads, or NULL for the current
                                   state. Cannot be combined with `over`. */
    const struct msy_cut *cut;  /* Borrowed. The cut at which the `rewind` field reads, or NULL if
                                   the caller configured the rewind directly. */
    struct msy_store_gap *gap;  /* Borrowed; may be NULL. Speeds up reads of new keys in order. */
    uint64_t now_ms;    /* Current Unix time. Values that have expired by this time are hidden. If
                           0, no values are hidden. */
    uint64_t expiry_ms; /* Expiry time of the last value returned; 0 if it does not expire. */
    uint64_t stamp;     /* Initially 0. Tables set it to a unique number, to recognize the view. */
    uint32_t space;
    uint8_t store_id[16];
    struct msy_alloc *alloc;
    struct msy_merge_port merge;
    struct msy_read_set *reads;      /* Borrowed. Records the reads, unless it is NULL. */
    struct msy_rules_port *rules;    /* Borrowed. NULL if reads ignore the collections' rules. */
    struct msy_checker *checker;     /* Owned, or NULL. The rules that were applied last. */
    bool filters;                    /* False if the collection of `schema` has no rules. */
    bool checker_known;              /* True if `checker` belongs to that collection. */
    bool unfiltered;                 /* True to suspend the rules. */
    bool unmerged;                   /* True if the caller copes with a missing merge function. */
    bool takes_unproven;             /* True to scan although a redaction lacks its proof. */
    bool hid;                        /* Set whenever the rules hide a value. */
    struct msy_leaf leaf;            /* Describes the last entry returned. */
    struct msy_sibling_order *order; /* Siblings of leaf, ascending. */
    uint32_t order_cap;
    uint32_t siblings_count;
    struct msy_row_merger *merger; /* Owned, or NULL. Holds the rows that were merged by cell. */
    bool merged;                   /* True if the value of the last entry is such a row. */
    bool fleeting;                 /* True if such a row need last only until the next call. */
    bool reverted;                 /* True if the merge has reverted cells of excluded changes. */
    enum msy_excludes excludes;    /* Cached by msy_view_may_exclude(). Reset it with `txn`. */
    uint32_t cell_siblings;        /* If not 0, the merger lists that entry's siblings. */
    struct msy_buf context;
    struct msy_buf scratch;   /* For merge functions. */
    struct msy_schema schema; /* Schema of the most recently used collection. */
    bool schema_known;
    bool brief;                     /* True to return entries without a causal context. */
    bool past_schema;               /* True to use the schema that the collection had at the version
                                       being read. */
    bool ordered;                   /* True if the `order` array is up to date for the current
                                       leaf. */
    bool absent;                    /* True if nothing is stored at or below the path that was read
                                       last. */
    uint8_t key[MSY_KEY_BYTES_MAX]; /* Describes the last entry returned. */
    size_t key_len;
    struct msy_change_header header; /* Scratch. */
};

/* The caller keeps ownership of txn and over. */
meshsync_status msy_view_init(struct msy_view *view, struct msy_alloc *alloc,
                              struct msy_store_txn *txn, struct msy_store_txn *over, uint32_t space,
                              const struct msy_merge_port *merge);
void msy_view_fini(struct msy_view *view);

/* These two functions implement meshsync_get() and meshsync_sibling_at(). path is an encoded
 * path. */
meshsync_status msy_view_get(struct msy_view *view, meshsync_bytes collection, meshsync_bytes path,
                             meshsync_entry *entry, meshsync_error *error);
meshsync_status msy_view_sibling(struct msy_view *view, uint32_t index, meshsync_sibling *sibling,
                                 meshsync_error *error);
/* Loads the schema of a collection into view->schema. */
meshsync_status msy_view_schema(struct msy_view *view, meshsync_bytes collection,
                                meshsync_error *error);
/* Reads the entry at exactly this path, as a deep scan would return it. Returns E_NOT_FOUND if the
 * path has no data or the collection does not exist. */
meshsync_status msy_view_exact(struct msy_view *view, meshsync_bytes collection,
                               meshsync_bytes path, meshsync_entry *entry, meshsync_error *error);
/* Returns MESHSYNC_OK if a set contains the element at this path, and E_NOT_FOUND if not. */
meshsync_status msy_view_contains(struct msy_view *view, meshsync_bytes collection,
                                  meshsync_bytes path, meshsync_error *error);

/* State of a scan or a conflict scan. */
struct msy_scanner {
    struct msy_view *view;
    uint32_t collection;
    uint32_t read; /* 1 plus the index of its range in view->reads, or 0. */
    uint8_t low[MSY_KEY_BYTES_MAX], high[MSY_KEY_BYTES_MAX]; /* Keys in [low, high). */
    size_t low_len, high_len;
    size_t base_len; /* Length of the key prefix that all scanned paths share. */
    uint64_t left;   /* Maximum number of entries still to return; UINT64_MAX for no limit. */
    bool descending, deep, conflicts, done;
    bool stepped; /* True if the iterator is positioned on the last entry returned, so that no seek
                     is needed. */
    struct msy_store_iter *iter, *over_iter;
    /* For msy_scanner_enter(): the key of the entered map, and the unread row that `iter` is on. */
    meshsync_bytes entered;
    struct msy_store_row unread;
    char collection_name[MESHSYNC_NAME_BYTES_MAX + 1];
    struct msy_scanner_chunk *chunks; /* Owned. Copies made for the last batch. */
    struct msy_checker *quarantine;   /* Owned, or NULL. Selects the values that break it. */
    bool trial;                       /* True if `quarantine` is not the collection's own rules. */
};
meshsync_status msy_scanner_open(struct msy_scanner *walk, struct msy_view *view,
                                 meshsync_bytes collection, const meshsync_scan_options *options,
                                 meshsync_error *error);
meshsync_status msy_scanner_conflicts(struct msy_scanner *walk, struct msy_view *view,
                                      meshsync_error *error);
/* Gets the next entry. Returns E_END after the last. */
meshsync_status msy_scanner_next(struct msy_scanner *walk, meshsync_entry *entry,
                                 meshsync_error *error);
/* Like msy_scanner_next() if the next entry is a map whose fields the scan can read without a seek.
 * Otherwise returns false, and the caller uses msy_scanner_next(). */
bool msy_scanner_enter(struct msy_scanner *walk, meshsync_entry *entry);
/* Gets the next entry at any depth below the entered map. Returns E_END after the last. */
meshsync_status msy_scanner_next_below(struct msy_scanner *walk, meshsync_entry *entry,
                                       meshsync_error *error);
/* Gets up to count_max entries, with decoded keys and without causal contexts. The entries stay
 * valid until the next batch. *count must be 0 on entry, and is set even on failure. Returns E_END
 * after the last entry. */
meshsync_status msy_scanner_next_batch(struct msy_scanner *walk, meshsync_entry *entries,
                                       size_t count_max, size_t *count, meshsync_error *error);
void msy_scanner_close(struct msy_scanner *walk);

/*
 * Applies an intent (a requested write) to the transaction's uncommitted state, with the same
 * effect that the commit will have. view->over must be a write transaction on an in-memory store.
 * New dots are provisional and numbered from *next_index. Returns E_NOT_FOUND or E_INVALID for a
 * bad collection or path. The intent's condition is not checked.
 */
meshsync_status msy_overlay_apply(struct msy_view *view, const struct msy_intent *intent,
                                  uint32_t *next_index, meshsync_error *error);
/* Returns false for control records and categories, which tables read from the request. */
bool msy_overlay_shows(const struct msy_intent *intent);

/* These two functions get the current digest of a space and of one collection. */
meshsync_status msy_space_digest(struct msy_store_txn *txn, uint32_t space,
                                 meshsync_digest *digest);
meshsync_status msy_collection_digest(struct msy_store_txn *txn, uint32_t space,
                                      uint32_t collection, uint64_t *entries, uint8_t digest[32]);
/* Hashes the digests of all collections into `running`, and adds their live dot counts to
 * *entries. */
meshsync_status msy_collections_digest(struct msy_store_txn *txn, uint32_t space,
                                       uint8_t running[32], uint64_t *entries);
/* Hashes the name and digest of one collection into `running`. */
void msy_digest_add(uint8_t running[32], meshsync_bytes name, const uint8_t digest[32]);
meshsync_status msy_collection_describe(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_schema *schema,
                                        meshsync_collection_info *info);

/*
 * Format of a feed cursor: 8 bytes of the store id, be32 space, be64 LSN and be32 op index. An
 * optional be64 follows, which identifies the last invalidation of earlier changes that the feed
 * reported (struct msy_invalidation). That be64 is 0 if an OVERFLOW event is pending. An empty
 * cursor means the beginning of the log.
 */
enum { MSY_CURSOR_BYTES = 8 + 4 + 8 + 4, MSY_CURSOR_MARKED_BYTES = MSY_CURSOR_BYTES + 8 };

/* State of a change feed. */
struct msy_feed_reader {
    uint64_t next_lsn; /* LSN of the next record to read. */
    uint32_t next_op;  /* Next op in this record. */
    uint32_t first;    /* First number of the space, which cursors carry (log/space_copy.h). */
    uint32_t space;    /* Number of the copy that the position refers to, or 0 if unknown. */
    bool was_empty;    /* True if the feed began in an empty space and has delivered nothing. */
    bool control;      /* Also deliver control records. */
    char collection[MESHSYNC_NAME_BYTES_MAX + 1]; /* Filter; "" for all collections. */
    uint8_t prefix[MESHSYNC_PATH_BYTES_MAX];      /* Filter on encoded paths. */
    size_t prefix_len;
    uint8_t store_id[16];
    struct msy_change *change; /* The parsed change; owned. */
    uint64_t parsed_lsn;
    struct msy_actor chain; /* The actor id to use in version tokens. If the change's actor has
                               forked, this is the id of the change's branch. */
    struct msy_buf hashes;  /* Scratch. */
    struct msy_buf copy;    /* Copy of the change's bytes, so that events outlive the
                               transaction. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t device[32];
    bool local;
    uint64_t marked_at; /* Position of the last invalidation of earlier changes that the feed has
                           seen (msy_invalidation.at). */
    uint64_t watermark; /* Compaction watermark when the feed started. */
    uint64_t moves;     /* msy_watermarks_progress() when the feed started. */
    /* True if an OVERFLOW event is pending. This happens when a change behind the feed's position
     * is excluded or reinstated. It also happens when changes are compacted before the feed
     * delivers them. */
    bool outdated;
    bool excluded;     /* Delivers the excluded changes instead of the others. */
    bool shows_erased; /* Set after initializing, to get the values that await their redaction. */
    bool has_hidden;   /* It has skipped such a value since the last invalidation. */
    struct msy_erasure_filter erasures;
    struct msy_feed_rows *rows; /* Owned. NULL to deliver ops as written (state/feed_row.h). */
    struct msy_alloc *alloc;
};
/* Initializes a feed. If options->from is empty and options->from_now is not set, the feed starts
 * at the beginning of the log. Returns E_INVALID if the cursor is not valid for this store and
 * space. */
meshsync_status msy_feed_init(struct msy_feed_reader *feed, struct msy_alloc *alloc,
                              struct msy_store_txn *txn, uint32_t space,
                              const meshsync_feed_options *options, meshsync_error *error);
void msy_feed_fini(struct msy_feed_reader *feed);
/* Gets a cursor positioned after all changes that are visible in txn. */
meshsync_status msy_feed_end(struct msy_store_txn *txn, uint32_t space, meshsync_cursor *cursor);
/* Gets a cursor positioned after the change at an LSN. */
meshsync_status msy_feed_after(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                               meshsync_cursor *cursor);
/*
 * Gets the next event, or returns E_END if there is none yet. The caller sets event->space. The
 * event's pointers stay valid until the next call. An OVERFLOW event reports that delivered changes
 * were later excluded, or that changes were compacted before delivery. It is delivered after all
 * other events.
 */
meshsync_status msy_feed_read(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                              meshsync_event *event, meshsync_error *error);

/* Returns the enum meshsync_event_type for an op kind. control is true for an op in the control
 * collection. */
int32_t msy_feed_type(uint32_t kind, bool control);

/*
 * A diff lists the differences between two cuts of this node's log, ordered by collection and path.
 *
 * A path can differ only if a change between the cuts wrote it or cleared one of its ancestors. The
 * diff collects these candidate paths from the log and reads each at both cuts. If the paths do not
 * all fit in memory, the diff works in several passes, in path order.
 */
/* A path that may differ between the two cuts. The pointers point into the log. */
struct msy_diff_path {
    const uint8_t *collection;
    const uint8_t *path;
    uint16_t path_len;
    uint8_t collection_len;
    bool below; /* True if a CLEAR op removed the path, so that its descendants may differ too. */
};

/* Corrects the entry that a view has just returned if the collection selects the greatest or least
 * value, because only lib/tables/table can compare rows. */
typedef meshsync_status (*msy_extreme_fn)(struct msy_view *view, meshsync_entry *entry,
                                          meshsync_error *error);

struct msy_diff {
    struct msy_alloc *alloc;
    struct msy_merge_port merge;
    uint32_t space;
    const struct msy_cut *cuts[2]; /* Before and after. Borrowed. */
    uint64_t first_lsn, last_lsn;  /* LSN range of the changes that are in only one cut. */
    meshsync_bytes collection;     /* Filter by name; empty for all. Borrowed. */
    meshsync_bytes prefix;         /* Filter on encoded paths. Borrowed. */
    bool expiry;                   /* True if expiry times are compared too. */
    struct msy_rules_port *rules;  /* Borrowed. NULL to compare the stored values. */
    bool unmerged;                 /* As in struct msy_view. */
    msy_extreme_fn extreme;        /* May be NULL. */
    uint32_t paths_max;            /* Maximum number of paths in memory: MSY_DIFF_PATHS_MAX, or less
                                      in tests. */

    /* The following members are valid between msy_diff_begin() and msy_diff_end(). */
    struct msy_store_txn *txn;    /* Borrowed. */
    struct msy_store_iter *iter;  /* Iterates over the descendants of a cleared path. */
    struct msy_view views[2];     /* Before and after. */
    struct msy_rewind rewinds[2]; /* The rewinds of the two views. */
    struct msy_diff_path *paths;  /* Ascending. */
    uint32_t paths_count, paths_cap, paths_next;
    struct msy_diff_path bound; /* If left_out is true, the paths after `bound` are deferred to a
                                   later pass. */
    bool left_out;
    uint64_t *wanted; /* Owned. Hash filter of the paths that may be looked up. */
    uint32_t wanted_bits_log2;

    /* The current path, after which iteration resumes. It is copied here so that it outlives the
     * transaction. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t path_len; /* 0 before the first path. */
    size_t root_len; /* Length of the cleared path whose descendants are being scanned, or 0. */
    bool walking;    /* True while the descendants of a cleared path are being scanned. */
    bool whole;      /* True if the log cannot name the candidates, so that every path is one. */
    bool pending;    /* True if the current path has not been compared yet. */
};

/* Parameters of a diff. The diff borrows the cuts, the collection name and the prefix. */
struct msy_diff_params {
    uint32_t space;
    const struct msy_cut *before;
    const struct msy_cut *after;
    meshsync_bytes collection;
    meshsync_bytes prefix;
    struct msy_merge_port merge;
};
void msy_diff_init(struct msy_diff *diff, struct msy_alloc *alloc,
                   const struct msy_diff_params *of);
/* Attaches a transaction, which must contain both cuts and stay open until msy_diff_end(). After
 * msy_diff_end(), the diff can resume in another transaction. If this function fails, the caller
 * must call msy_diff_end() next. */
meshsync_status msy_diff_begin(struct msy_diff *diff, struct msy_store_txn *txn);
void msy_diff_end(struct msy_diff *diff);
/* Gets the next difference, whose pointers are valid until the next call. Returns E_END after the
 * last. After any other failure, the next call retries the same path. */
meshsync_status msy_diff_next(struct msy_diff *diff, meshsync_difference *difference,
                              meshsync_error *error);

enum { MSY_TOKEN_TIPS_MAX = 10 };
/* Encodes a version token: u8 1, then a 16-byte actor and a varint seq for each tip. */
meshsync_status msy_token_make(const struct msy_tip *tips, uint32_t count, meshsync_token *token);
/* Decodes a version token. tips must have capacity for MSY_TOKEN_TIPS_MAX entries. */
meshsync_status msy_token_read(const meshsync_token *token, struct msy_tip *tips, uint32_t *count);

#endif
