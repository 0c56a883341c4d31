/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state that the files replica/tag_*.c share. None of it is stored: a task that loses its
 * progress starts again, which is harmless. Each function that returns E_END when it has nothing
 * left to do does one short unit of work.
 */
#ifndef MSY_REPLICA_TAG_JOB_H
#define MSY_REPLICA_TAG_JOB_H

#include "replica/change_loader.h"
#include "replica/tag_pin.h"

/* The size of a unit of work. */
enum { MSY_TAG_UNIT_PATHS = 256, MSY_TAG_UNIT_ROWS = 32, MSY_TAG_UNIT_BYTES = 16 << 10 };

/* The search for a tag's cut, which starts again if its basis changes. */
struct msy_tag_search {
    struct msy_cut_search at;
    struct msy_tag_basis {
        uint64_t space, version, permissions, invalidation, watermark, past, forked;
    } basis;
    uint64_t changes;  /* The space's number of changes at the last unit. */
    uint32_t restarts; /* Each doubles the size of a unit, so that the work ends. */
    bool paused;       /* True if the last unit has left work that a restart would lose. */
};

/* The copying of one tag into the archive. */
struct msy_tag_task {
    uint32_t space; /* The copy that pins the tag, or 0 if there is no task. */
    struct msy_pinned_tag entry;
    struct msy_tag tag; /* Read again in each unit. */
    struct msy_tag_search search;
    struct msy_tag_source *source; /* Owned, or NULL. Suspended between units. */
    uint64_t proven;               /* As in struct msy_cut. It outlasts a restart of the search. */
    bool repeats;                  /* True if the path at `position` is unfinished. */
    bool checked; /* True once the digest has been checked, or if it need not be. */
    struct msy_tag_position position;
    struct msy_tag_sum sum;
    struct msy_tag_sums sums;   /* Of the neighbour, until the check turns them into this tag's. */
    struct msy_tag_paths paths; /* What the task must visit. */
    struct msy_tag_index index;
    /* The last source's index of compacted history, and the basis for which it holds. */
    struct msy_writers writers;
    struct msy_tag_basis writers_basis;
    bool is_indexed; /* True if `paths` have the rows that tell a fetched tag from its base. */
    bool planned;    /* True once `paths` are chosen. */
    bool leads;      /* See msy_tag_job_choose(). */
    /* The tag that the task finished last. */
    struct msy_tag_neighbour {
        uint32_t space; /* The copy that pins it, or 0 if there is none. */
        struct msy_pinned_tag entry;
        struct msy_tag_extent source;
    } neighbour;
};

/* A pass that applies erasures to the rows of one area. */
struct msy_tag_scrub {
    uint32_t space; /* 0 if there is no pass. */
    enum msy_archive_area area;
    uint64_t until;             /* The erasures up to this LSN are stable. */
    bool due;                   /* True if the current erasure is stable, sealed or finished. */
    uint64_t lsn;               /* The current erasure, or 0 after the oldest. */
    uint32_t op;                /* Its current op. */
    struct msy_archive_key row; /* The last row of that op; empty at first. */
};

/* A pass that compares the tag records of a copy with its table. */
struct msy_tag_review {
    uint32_t space;      /* 0 if there is no pass. */
    uint64_t end;        /* Tags that need the history before this LSN are pinned. */
    uint64_t needed_lsn; /* As in struct msy_tags_state, for the tags so far. */
    struct msy_tag tag;  /* The last tag. Its borrowed members are not valid between units. */
    enum { MSY_REVIEW_ALL = 0, MSY_REVIEW_NOTED, MSY_REVIEW_STORED } scope;
    struct msy_tag_set used; /* The entries of the tags so far. */
};

/* The result of reviewing a tag whose history was all here. */
struct msy_tag_known {
    uint64_t lsn; /* Of the tag's record. */
    uint8_t id[MSY_TAG_ID_BYTES];
    struct msy_tag_basis basis; /* Without the watermark, which may move up to `from`. */
    uint64_t from;              /* The tag needs the history from this LSN on. */
};

/* A pass that gives each tag of a hidden copy an entry. */
struct msy_tag_offer {
    uint32_t space;
    enum { MSY_OFFER_LIST = 0, MSY_OFFER_ENTER, MSY_OFFER_DONE } phase;
    uint64_t controls;             /* The sum of `controls` of both copies at the last unit. */
    uint64_t old_records, records; /* Fingerprints of the tag records of both copies. */
    uint32_t unit_tags;
    struct msy_tag tag; /* As in struct msy_tag_review. */
    struct msy_buf ids; /* Of the old copy's tags; sorted after MSY_OFFER_LIST. */
};

/* A batch that writes more tags than this reviews all tags. */
enum { MSY_TAG_NOTES_MAX = 64 };

struct msy_tag_job {
    struct msy_replica *replica;
    struct msy_buf table; /* A copy of the table that is being edited. */
    struct msy_buf rows, item, scratch;
    struct msy_tag_set set;
    struct msy_tag_task own, fetched, carried;
    struct msy_tag_review review;
    struct msy_tag_search search; /* For that review. */
    struct msy_tag_known *known;  /* Owned. A cache, sorted by LSN and id. */
    uint32_t known_count, known_cap;
    struct msy_tag_note {
        uint32_t space;
        char name[MESHSYNC_NAME_BYTES_MAX + 1];
    } notes[MSY_TAG_NOTES_MAX]; /* The tags and aliases that this batch has written. */
    uint32_t notes_count;
    struct msy_tag_offer offer;
    struct msy_tag_scrub erasing, claims, carrying;
    uint32_t release_space; /* The copy whose RELEASING tags, `released`, are being removed. */
    struct msy_tag_set released;
    struct msy_archive_key release_row;
    uint32_t queued_space; /* The copy whose queue has been read up to `queued`, or 0. */
    uint8_t queued[MSY_TAG_QUEUE_KEY_BYTES];
    struct msy_pathlog pathlog; /* Keeps one change, in `change`, between units. */
    struct msy_buf change;
    struct msy_loader loader;   /* The change whose items are being completed. */
    struct msy_pathlog indexed; /* Keeps the changes that a task has indexed, between units. */
    struct msy_change parsed;
    struct msy_vector vector;
};

/* ---- tag_copy.c ---- */

/* Gets replica->tagging, after writing the batch's leaves. */
meshsync_status msy_tag_job(struct msy_replica *replica, struct msy_tag_job **job);
void msy_tag_job_free(struct msy_replica *replica);
/* Loads the change at an LSN through job->pathlog. */
meshsync_status msy_tag_job_change(struct msy_tag_job *job, uint32_t space, uint64_t lsn,
                                   struct msy_pathlog_change **change);
/* Stores job->table, and has it announced. */
meshsync_status msy_tag_job_put_table(struct msy_tag_job *job, struct msy_space_state *space);
/* Stores one entry of the table. */
meshsync_status msy_tag_job_put_entry(struct msy_tag_job *job, struct msy_space_state *space,
                                      const struct msy_pinned_tag *entry);
/* Sets job->set to a tag. If it `leads`, adds the older tags that await the same work. They start
 * from its rows, so that a row is written once and not for each tag. */
meshsync_status msy_tag_job_choose(struct msy_tag_job *job, struct msy_space_state *space,
                                   const struct msy_pinned_tag *entry, bool leads);
/* Makes checked rows all that the tags in job->set have at their paths, or stages them. `bound` is
 * the highest of those tags. Only rows to stage come from a peer, and lack ids. */
meshsync_status msy_tag_import(struct msy_tag_job *job, struct msy_space_state *space,
                               enum msy_archive_area area, uint64_t bound, meshsync_bytes rows);
/* Makes the task start again at the first path, without a neighbour. */
void msy_tag_task_widen(struct msy_tag_task *task);
/* Closes task->source. */
void msy_tag_task_close(struct msy_tag_task *task);
/* Reads the task's tag in the copy `from`. Starts the task again unless it is for `entry`. */
meshsync_status msy_tag_task_enter(struct msy_tag_job *job, struct msy_tag_task *task,
                                   uint32_t from, const struct msy_space_state *space,
                                   const struct msy_pinned_tag *entry);
/* Checks or copies the next paths of `source`. Suspends it if it is task->source, or closes it.
 * Returns E_END once the tag is complete, and E_PROTOCOL if it does not match its digest. */
meshsync_status msy_tag_task_unit(struct msy_tag_job *job, struct msy_tag_task *task,
                                  struct msy_space_state *space, struct msy_tag_source *source);
/* Copies the ops of STORED items into the archive. */
meshsync_status msy_tag_complete_some(struct msy_tag_job *job, uint32_t space);
/* Removes RELEASING tags from the archive and the table. */
meshsync_status msy_tag_release_some(struct msy_tag_job *job, struct msy_space_state *space);

/* ---- tag_known.c ---- */

/* True if the entries of deleted tags may stay until a later review. */
bool msy_tag_release_can_wait(struct msy_store_txn *txn, const struct msy_space_state *space);
/* Gets a number that changes when the tag records change. */
meshsync_status msy_tag_records_mark(struct msy_store_txn *txn, uint32_t space, uint64_t *out);
/* Gets a number that changes when the history that tags need changes. */
meshsync_status msy_tag_history_mark(struct msy_store_txn *txn, uint32_t space, uint64_t *out);
/* Sets *intact if a space has all its history and no pinned tag. */
meshsync_status msy_tag_history_is_intact(struct msy_store_txn *txn, uint32_t space, bool *intact);
/* Advances `name`, which starts empty, to the next tag that was written at or after an LSN. */
meshsync_status msy_tag_next_since(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                   char name[MESHSYNC_NAME_BYTES_MAX + 1]);
/* Sets tag->from to the cached result, or to 0 if there is none for tag->basis. */
void msy_tag_known_get(const struct msy_tag_job *job, struct msy_tag_known *tag);
meshsync_status msy_tag_known_put(struct msy_tag_job *job, const struct msy_tag_known *tag);

/* ---- tag_offer.c ---- */

/* Does one unit of job->offer. */
meshsync_status msy_tag_offer_some(struct msy_tag_job *job, uint32_t old,
                                   struct msy_space_state *copy);

/* ---- tag_fetch.c ---- */

/* Makes a tag WANTED, and has the peers asked again. */
meshsync_status msy_tag_want(struct msy_tag_job *job, uint32_t space, struct msy_pinned_tag *entry);
/* Handles a peer's page. */
meshsync_status msy_tag_fetch_page(struct msy_tag_job *job, struct msy_space_state *space,
                                   const struct msy_tag_page *page);
/* Checks, pins or deletes the staged rows. With `abandon`, deletes them in any case. */
meshsync_status msy_tag_fetch_some(struct msy_tag_job *job, struct msy_space_state *space,
                                   bool abandon);

/* ---- tag_erase.c ---- */

/* Returns the LSN up to which the changes of a space are known to be stable. */
uint64_t msy_tag_stable_lsn(const struct msy_space_state *space);
meshsync_status msy_tag_scrub_begin(struct msy_tag_job *job, struct msy_tag_scrub *scrub,
                                    uint32_t space, enum msy_archive_area area, uint64_t until);
meshsync_status msy_tag_scrub_some(struct msy_tag_job *job, struct msy_tag_scrub *scrub);

#endif
