/* SPDX-License-Identifier: Apache-2.0 */
/* The state that the parts of lib/contents/files share (docs/internals/content-worker.md). One
 * thread at a time has the turn: the worker during a step, or a caller between steps. Members and
 * functions of this module need the turn unless their comment says otherwise. */
#ifndef MSY_FILES_COMMON_H
#define MSY_FILES_COMMON_H

#include "content_store/content_store.h"
#include "files/files.h"
#include "node/node.h"
#include "transfer/transfer.h"

/* Maximum length of the path of a content directory or checkout. Such paths are on the stack. */
#define MSY_FILES_PATH_BYTES_MAX 1536

enum {
    MSY_ROOT_BYTES = MSY_CONTENT_ID_BYTES + 8 + 1,
    MSY_FILES_TAGGED_PRIORITY = MSY_CSTORE_PRIORITIES - 1,
    MSY_FILES_SLICE_MS = 100,    /* How often a waiting call reports and can be cancelled. */
    MSY_FILES_SLICE_ITEMS = 1024 /* Index updates that one part of a step makes at most. */
};

/* The kinds of the worker's rows in the index, with their keys and values. */
enum msy_files_row {
    MSY_ROW_STATE = 's',      /* Version, rescan flag and feed position. */
    MSY_ROW_RULES = 'r',      /* As in files/rules.h. */
    MSY_ROW_COLLECTION = 'c', /* Name of a collection that has held references. */
    MSY_ROW_PLACE = 'p',      /* Collection hash and path: name, base id, live roots, age. */
    MSY_ROW_SERIES = 'b',     /* See files/series.c. */
    MSY_ROW_GENERATION = 'g', /* The generation of tags, and whether older ones were swept. */
    MSY_ROW_TAG = 'T',        /* Id and name of a tag: generation, once scanned. */
    MSY_ROW_TAGGED = 't',     /* Root that a tag references: generation. */
    MSY_ROW_KEPT_TAG = 'K',   /* struct msy_kept_tag. */
    MSY_ROW_EXCLUDED = 'X',   /* Root in an excluded change: its LSN. No key: the next to read. */
    MSY_ROW_HANDOVER = 'h',   /* Root that is kept only until peers retain it. */
    MSY_ROW_DEFERRED = 'd',   /* Root with many uses, to which the rules must be applied. */
    MSY_ROW_REVIEW = 'v',     /* Root that garbage collection must review. */
    MSY_ROW_POLICIES = 'o',   /* Checksum of the history policies at its last pass. */
    /* Under the key "arrived", the next kind has the LSN of the last unfinished erasure seen. */
    MSY_ROW_ERASURE = 'E',  /* The last finished erasure: see struct eraser_round. */
    MSY_ROW_ERASED = 'e',   /* Hash of a place whose contents are being erased: a stamp. */
    MSY_ROW_SURVIVOR = 'x', /* Root of an erased content that has a concurrent copy. */
    MSY_ROW_SETTINGS = 'S', /* Whether the copy of the rules and pins is out of date. */
    MSY_ROW_RELAYED = 'R',  /* Exists if the space has a relay. See courier/blob_state.h. */
    MSY_ROW_UNSENT = 'u',   /* Root that the relay may lack. */
    MSY_ROW_IGNORED = 'I',  /* Exists once the ignore patterns have matched a content. */
    MSY_ROW_FOUND = 'F',    /* The number of objects found in the cold tier that were handled. */
    MSY_ROW_SPARED = 'a',   /* Root that was found there, and that an erasure cannot judge yet. */
    MSY_ROW_PIN = 'n',      /* Name: count and bytes. */
    MSY_ROW_PINNED = 'm'    /* Name, a zero and root. */
};

/* The parts of the worker's step that can fail. */
enum msy_files_part {
    MSY_FILES_FOLLOW,
    MSY_FILES_COLD,
    MSY_FILES_FETCH,
    MSY_FILES_HAND_OVER,
    MSY_FILES_DELIVER,
    MSY_FILES_ERASURE,
    MSY_FILES_COLLECT,
    MSY_FILES_SETTINGS,
    MSY_FILES_SYNC,
    MSY_FILES_PARTS
};

/* How far one request has come. */
struct msy_files_state {
    uint64_t done_count, done_bytes, left_count, left_bytes, damaged;
    uint64_t activity;                /* Changes whenever there is any progress. */
    struct msy_content_root position; /* With `resume`, where the next request continues. */
    uint64_t resume;
    uint64_t opening; /* Of the owner for which a position in the fetch queue is valid. */
    uint32_t sources;
    int32_t stall; /* enum meshsync_stall. */
    bool is_done;
};

/* For commits of references that were read just before an erasure. It never reaches the disk. */
enum { MSY_BARRED_MAX = 8192 };
enum { MSY_FILES_SLOTS = 128 };

struct msy_files_space {
    struct msy_files_space *next, *next_in_slot; /* Changed with both the turn and the lock. */
    /* A step visits only the spaces that have a reason: see worker_begin_step(). */
    atomic_bool is_woken;
    bool is_touched, is_visited;
    bool may_have_commits; /* The node has committed to some space since the last visit. */
    uint64_t due_ms;
    struct msy_files_space *next_visited;
    struct msy_files *files;
    meshsync_space *space;
    struct msy_alloc *alloc;
    struct msy_cstore *store; /* Usable without the turn. */
    _Atomic uint32_t users;   /* The node's list counts as one. */
    bool is_attached;         /* False in a read-only node, and after the space was erased. */
    struct msy_buf rules;     /* Changed with both the turn and the lock. */
    struct msy_buf ignored;   /* See files/ignored.h. */
    struct msy_buf row;       /* The value of the row that was read last. */
    atomic_bool has_damage;
    /* In the owner, a random number for this opening. In a client, the number of the owner that
     * took its oldest unsynced content, or 0. */
    _Atomic uint64_t opening;
    uint64_t sync_at_ms;
    struct msy_files_outcome {
        meshsync_status status;
        uint64_t resume_at_ms;
    } outcomes[MSY_FILES_PARTS]; /* Of the last step of each part. */
    bool has_promised;           /* The store must be synced before the next message is sent. */
    uint64_t settings_at_ms;     /* When the worker saves them, or 0. */
    bool settings_due;           /* As MSY_ROW_SETTINGS. */
    bool has_deferred;           /* There may be rows of MSY_ROW_DEFERRED. */
    bool has_ignored;            /* As MSY_ROW_IGNORED. */
    bool has_sender;
    uint8_t sender[32];           /* The author of the latest reference from a peer. */
    meshsync_status copy_failure; /* Of copying a file out of a folder, since the latest tag. */
    uint64_t handover_count;
    bool handover_due; /* A hand-over is new, or peers may have more than at the last attempt. */
    bool review_due, policies_due; /* Contents to review, or history policies, may be new. */
    uint64_t erasure_at_ms;        /* When to look for erasures that the replica has finished. */
    struct {                       /* See files/relayed.h. */
        bool is_on, has_offers;
        struct msy_buf wants;
        uint64_t fetched_bytes, active_until_ms;
        uint64_t completed[UINT8_MAX + 1]; /* A ring of the first bytes of recently fetched ids. */
        uint8_t completed_next;
    } relayed;
    /* A ring of the first bytes of destroyed ids. Guarded by files->gate. */
    uint64_t *barred, barred_count;
    struct msy_cold_space *_Atomic cold; /* NULL without a tier. Usable without the turn. */
    uint64_t found_objects;              /* As MSY_ROW_FOUND, once that was checked. */
    struct msy_follower *follower;
    struct msy_tag_scan *tags;
    struct msy_fetch_queue *queue;
    struct msy_leases *leases;
    struct msy_holders *holders;
    struct msy_collector *collector;
    struct msy_eraser *eraser;
    /* See files/delivery.h. The lock guards these three. */
    struct msy_delivery *deliveries; /* The oldest is first. */
    uint64_t delivery_serial;
    bool is_crowded; /* The worker is waiting to free some of them. */
};

struct msy_files_event {
    struct msy_files_event *next;
    struct msy_content_link link;
    struct msy_buf buffer; /* Holds link.bytes, unless they follow. */
    uint8_t bytes[];
};

struct msy_files {
    meshsync_node *node;
    struct msy_buf path; /* Constant: the absolute path of `content`, zero-terminated. */
    struct msy_files_space *spaces;
    struct msy_files_space *slots[MSY_FILES_SLOTS]; /* The same, hashed by number. */
    struct msy_transfer *transfer;
    struct msy_cold *_Atomic cold;     /* NULL until a tier is attached. Usable without the turn. */
    msy_cstore_cold_fn read_cold;      /* Constant. */
    struct msy_pack_fetcher *fetchers; /* Of the spaces that have a storage. */
    bool has_ended_fetchers;
    struct msy_prng prng;
    uint64_t now_ms;                /* When the turn began. */
    bool has_news;                  /* Waiting callers should look again. */
    bool is_resting;                /* The node is metered and outside a sync round. */
    bool must_repeat;               /* The step has made more work for itself. */
    struct msy_content_link *peers; /* The PEER_UP events of the connected peers. */
    uint32_t peers_count, peers_cap;
    uint64_t open_at_ms;                /* When to open the spaces of those peers. */
    uint64_t seen_lsn, seen_generation; /* The log and the list of spaces, at the last commits. */
    atomic_bool is_running, has_commits, has_lost_event, wakes_all;

    pthread_mutex_t gate; /* See files/commit_gate.h. Taken after the turn, and before `lock`. */
    pthread_mutex_t lock; /* Guards the members below, and is never held for long. */
    pthread_cond_t wake, turn, news;
    uint64_t tickets, serving; /* Turns are granted in the order of arrival. */
    uint64_t news_count;
    struct msy_work *commits; /* Those that have passed the gate, and may not be in the log. */
    pthread_t thread;
    bool is_woken, is_stopping;
    uint32_t health_next; /* The position of the space whose files are checked next. */
    struct msy_files_event *inbox, **inbox_end;
    size_t inbox_bytes;
    struct msy_content_link budget; /* The last BUDGET or RESET before the worker started. */
};

/* Lets a long operation report its progress and be cancelled. `report` may be NULL. */
meshsync_status msy_files_report(const struct msy_cstore_progress *progress, uint64_t done_bytes,
                                 uint64_t total_bytes);

void msy_files_take_turn(struct msy_files *files);
void msy_files_end_turn(struct msy_files *files);
/* Gives up the turn until there is news. Returns E_TIMEOUT at the deadline, which a simulated node
 * reaches at once, and E_CANCELLED if the node is closing or the space was erased. */
meshsync_status msy_files_await(struct msy_files_space *own, uint64_t deadline_ms);
/* These make the worker step soon: for all spaces, for one, or for those with work. They need no
 * turn. */
void msy_files_wake(struct msy_files *files);
void msy_files_wake_space(struct msy_files_space *own);
void msy_files_wake_worker(struct msy_files *files);
meshsync_status msy_files_send(struct msy_files *files, const struct msy_content_link *link);
uint64_t msy_files_now_us(const struct msy_files *files);
/* Needs the turn or the lock. Returns NULL if the space is not open. */
struct msy_files_space *msy_files_find(const struct msy_files *files, uint32_t number);
/* Gets the content directory of a space, followed by `suffix`. Needs no turn. */
void msy_files_path(const meshsync_space *space, const char *suffix,
                    char path[MSY_FILES_PATH_BYTES_MAX]);
/* Gets the name of a space's directory: its id or, with a store key, a keyed hash of it. */
enum { MSY_FILES_NAME_BYTES = 2 * MESHSYNC_SPACE_ID_BYTES + 1 };
void msy_files_space_name(const uint8_t *key, const uint8_t id[MESHSYNC_SPACE_ID_BYTES],
                          char name[MSY_FILES_NAME_BYTES]);
/* Marks the directory of a space that is being erased, so that a crash cannot leave it behind. */
#define MSY_FILES_LEAVING ".leaving"
bool msy_files_is_mark(const char *name);
/* Reports a failed system call with the status that corresponds to errno. Needs no turn. */
meshsync_status msy_files_fail_errno(meshsync_error *error, const char *verb, const char *path);
void msy_files_notice(meshsync_node *node, uint32_t space, meshsync_status status,
                      const char *message);

static inline uint64_t msy_files_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}
#define MSY_FILES_FULL_REMEDY                                                                      \
    "free disk space, raise content_bytes_max, unpin files, or change the rules"
static inline bool msy_files_is_full(meshsync_status status)
{
    return status == MESHSYNC_E_STORE_FULL || status == MESHSYNC_E_DISK_FULL;
}
/* For the status that ended an iteration. */
static inline meshsync_status msy_files_ended(meshsync_status status)
{
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_bytes msy_root_write(const struct msy_content_root *root, uint8_t out[MSY_ROOT_BYTES]);
/* Returns false at the end, or if the bytes are not the root of a stored content. */
bool msy_root_read(struct msy_cursor *in, struct msy_content_root *root);
/* Checks a list of at most MSY_FILES_SLICE_ITEMS roots, and gets the first if there is one. */
bool msy_root_list_read(meshsync_bytes list, struct msy_content_root *first);
int msy_root_compare(const struct msy_content_root *a, const struct msy_content_root *b);

/* The getters put the value into own->row. */
meshsync_status msy_files_row_get(struct msy_files_space *own, enum msy_files_row kind,
                                  meshsync_bytes key);
/* Returns E_NOT_FOUND unless this node syncs the collection with a folder. */
meshsync_status msy_files_find_folder(struct msy_files_space *own, meshsync_bytes collection);
meshsync_status msy_files_row_put(struct msy_files_space *own, enum msy_files_row kind,
                                  meshsync_bytes key, meshsync_bytes value);
meshsync_status msy_files_row_delete(struct msy_files_space *own, enum msy_files_row kind,
                                     meshsync_bytes key);
/* Call this before changing the rules or pins. */
meshsync_status msy_files_settings_changed(struct msy_files_space *own);
struct msy_files_key {
    size_t len;
    uint8_t bytes[MSY_CSTORE_KEY_BYTES_MAX];
};
/* Advances `key`, which may start empty, to the next row of this kind, or returns E_END. */
meshsync_status msy_files_row_next(struct msy_files_space *own, enum msy_files_row kind,
                                   struct msy_files_key *key);
/* The same for rows that are keyed by a root. Start with zeros. */
meshsync_status msy_files_root_next(struct msy_files_space *own, enum msy_files_row kind,
                                    struct msy_content_root *root);

#endif
