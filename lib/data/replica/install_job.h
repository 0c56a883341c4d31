/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The job that builds a hidden copy, shared by the install_*.c files. It runs the phases below in
 * order, in units of work that take well under a millisecond for ordinary changes.
 *
 * Its progress is not stored. After a restart the hidden copy is deleted, and is built again from
 * the staged images.
 */
#ifndef MSY_REPLICA_INSTALL_JOB_H
#define MSY_REPLICA_INSTALL_JOB_H

#include "replica/access_scan.h"
#include "replica/apply.h"
#include "replica/machine.h"
#include "wire/change_slice.h"

enum { MSY_INSTALL_SLICE_OPS = 128 }; /* Ops in one unit of work: about half a millisecond. */

enum msy_install_phase {
    MSY_INSTALL_ROWS = 0, /* Copy collection numbers, floors and the peers' rows. */
    MSY_INSTALL_PINS,     /* Copy the pins of the staged and the held images. */
    MSY_INSTALL_BODIES,   /* Queue the staged changes. */
    MSY_INSTALL_OLD,      /* Queue the changes of the current copy. */
    MSY_INSTALL_COVERED,  /* Apply the changes that a staged image covers. */
    MSY_INSTALL_SUMS,     /* Join the counter sums of the images. */
    MSY_INSTALL_SIGNERS,  /* Check the cuts and the signers' rights. */
    MSY_INSTALL_REPLAY,   /* Apply the other changes of the current copy. */
    MSY_INSTALL_LATE,     /* Receive the staged changes that no image covers. */
    MSY_INSTALL_ACCESS,   /* Hold the snapshots and evaluate permissions. */
    MSY_INSTALL_PROOFS,   /* Check what could not be checked when a change was applied. */
    MSY_INSTALL_SWAP      /* Apply the latest commits, and swap in the same transaction. */
};

/* The queues of the job, which are rows of the hidden copy: be32 space, u8
 * MSY_NAME_ROW_INSTALL_TASK, u8 queue, be64 order, a change as in msy_tip_pack(). */
enum msy_install_queue {
    MSY_QUEUE_WANTED = 1,   /* Order 0 -> be64 LSN in the current copy, or 0. Not applied yet. */
    MSY_QUEUE_COVERED = 2,  /* The same changes, by timestamp. */
    MSY_QUEUE_REPLAY = 3,   /* By LSN in the current copy. */
    MSY_QUEUE_LATE = 4,     /* By timestamp. */
    MSY_QUEUE_UNSIGNED = 5, /* Order 0. A successor must authenticate the change. */
    MSY_QUEUE_REDACTED = 6, /* By op index -> key of the leaf. A change must supersede the op. */
    /* Order 0 -> u8 1 if an abandoned copy found the change authorized, or 0. These rows are in
     * the first staging area, so that they outlive that copy. */
    MSY_QUEUE_VERDICT = 7
};

/* Why the job cannot go on. */
enum msy_install_problem {
    MSY_INSTALL_FINE = 0,
    MSY_INSTALL_INVALID,  /* The image `culprit` is not valid. */
    MSY_INSTALL_LEAN,     /* History outside the images contradicts them. Start again without it. */
    MSY_INSTALL_WAITS,    /* The image `culprit` has a redacted live op without its erasure. */
    MSY_INSTALL_VERDICTS, /* Other changes are excluded than was assumed. Start again. */
    MSY_INSTALL_UNWANTED, /* A rebuilt copy is not to replace the current one. */
    MSY_INSTALL_STALE     /* The current copy holds other snapshots now. Start again. */
};

/* An image of the hidden copy. Its slot there is its index plus 1. */
struct msy_install_image {
    struct msy_pins from; /* Where its pins come from; `txn` is not valid. */
    enum msy_slot_kind kind;
    struct msy_buf bytes; /* The encoded certificate. */
    struct msy_cert cert;
};

/* The change that is being applied. */
struct msy_install_change {
    enum {
        MSY_APPLY_IDLE = 0,
        MSY_APPLY_LOADED,
        MSY_APPLY_OPS,
        MSY_APPLY_RECORD,
        MSY_APPLY_RESETS
    } stage;
    struct msy_tip tip;
    struct msy_buf bytes;
    struct msy_change parsed; /* Dead ops are turned into MSY_OP_ERASE here. */
    struct msy_buf hashes;
    struct msy_record_check check;
    struct msy_parsing parsing;
    struct msy_hash_progress hashing;
    struct msy_buf dead;     /* A bit for each op that gets a dead mark. */
    struct msy_buf omitted;  /* If `inert` is set, a byte for each op: 1 for an increment. */
    struct msy_buf previous; /* This change's part of replica->previous, between steps. */
    uint64_t old_lsn;        /* In the current copy, or 0. */
    uint32_t old_flags;
    uint32_t source; /* Index of a staged image that supplied ops, or UINT32_MAX. */
    uint64_t lsn;
    struct msy_clear_pause pause;
    uint32_t next; /* The next op to apply. */
    bool optional; /* True if a staged image covers it, and no image pins it. */
    bool inner;    /* True if an image covers one of its successors. */
    bool retried;  /* True if it is loaded from the first item of job->ready. */
    bool proven;   /* As in struct msy_pending_item. */
    bool excluded;
    bool inert; /* True if it is applied as excluded, instead of being excluded afterwards. */
};

struct msy_install_job {
    struct msy_replica *replica;
    struct msy_space_state copy; /* replica->hidden points here. */
    uint32_t old;                /* Number of the current copy. */
    enum msy_install_phase phase;
    uint32_t item;                       /* The table or image that the phase has reached. */
    uint8_t from[MSY_KEY_BYTES_MAX + 1]; /* The next key of that table or image. */
    size_t from_len;
    struct msy_staging staged[MSY_STAGING_IMAGES_MAX]; /* The first images are these. */
    uint32_t staged_count;                             /* 0 in a local rebuild. */
    bool begun;
    struct msy_install_image *images;
    uint32_t images_count, images_cap;
    uint8_t held[MSY_CERT_ID_BYTES]; /* Identifies the set of slots that the current copy held. */
    uint64_t queued_lsn;             /* Later records of the current copy are not in a queue. */
    struct msy_tip run_last; /* The last CHANGE row, which ends a run of consecutive ones. */
    uint64_t run_first;
    uint64_t seen_lsn, seen_ops; /* The log's end and the replica's op count after the last step. */
    uint64_t backlog;            /* The least number of records that remained to be replayed. */
    uint32_t stalls;             /* Steps that did not lower it. */
    uint64_t needed_bytes;       /* Estimated size of the finished copy. */
    uint64_t applied_bytes;
    bool lean;   /* True to leave out the covered changes that no image pins. */
    bool legacy; /* True if the current copy has stubs that no image covers. */
    bool forced; /* True if a staged snapshot was signed with MSY_CERT_FORCED. */
    bool lost;   /* True if changes of the current copy contradict the images, and were left out. */
    bool rebuilds;  /* True if it serves the requested rebuild. */
    bool distrusts; /* True to do without the snapshots of the current copy. */
    bool redacted;  /* True if a live op was redacted. */
    bool pending;   /* True if a staged change went into the pending queue. */
    /* Owned. Changes that have left that queue, oldest first. After MSY_INSTALL_LATE, they wait
     * for the swap. */
    struct msy_pending_item *ready, *ready_last;
    struct msy_access_scan scan;
    uint64_t scan_changes;  /* The value of copy.changes when the scan began. */
    uint32_t verdicts_left; /* Elements of scan.marks that remain to be stored. */
    enum msy_install_problem problem;
    uint32_t culprit;
    const char *reason;    /* For MSY_INSTALL_INVALID. */
    struct msy_tip *stack; /* Changes that wait for their causes. */
    uint32_t stack_count, stack_cap;
    uint64_t wanted_count;
    struct msy_install_change change;
    enum {
        MSY_MERGE_IDLE = 0,
        MSY_MERGE_LOAD, /* Copy `other` to `row`, and parse it. */
        MSY_MERGE_CHECK_OTHER,
        MSY_MERGE_CHECK_LOADED,
        MSY_MERGE_RELOAD /* Load the change from `merged`. */
    } merge;
    uint32_t merge_image;    /* The staged image that has `other`. */
    struct msy_change other; /* A second form of the same change. */
    struct msy_buf row;      /* A value that was copied out of the store. */
    struct msy_buf merged;
};

struct msy_install {
    struct msy_install_job *job; /* Owned; NULL if no copy is being built. */
    uint64_t review_ms;          /* Time of the next review of staged images, or 0 if none exist. */
    uint32_t lean;               /* Number of a copy whose next job must set `lean`, or 0. */
    uint32_t verdicts;           /* The staging area that has MSY_QUEUE_VERDICT rows, or 0. */
    bool postponed;              /* True if an image was postponed since the replica opened. */
    struct {
        uint32_t space; /* First number of the space for which one was last requested, or 0. */
        meshsync_status status; /* E_BUSY until it has ended. */
        bool voided;            /* True if the current copy holds a void snapshot. */
        bool adopts;            /* True if it needs an image from `member`. */
        bool anyway;            /* True if changes may be lost. */
        bool lacking;           /* True if an image was given up because changes would be lost. */
        uint8_t member[32];
        uint64_t active_ms; /* The time of the last progress. */
    } rebuild;
};

static inline struct msy_pins msy_install_pins(const struct msy_install_job *job, uint32_t image)
{
    return (struct msy_pins){job->replica->txn, job->copy.number, image + 1};
}

/* Returns true if the last unit has loaded only a part of job->change. */
static inline bool msy_install_is_loading(const struct msy_install_job *job)
{
    return job->change.parsing.source_bytes != 0 || job->change.check.left != 0;
}

/* Returns true if this job follows one that ended with MSY_INSTALL_VERDICTS. A rebuild has
 * the verdicts of the current copy. */
static inline bool msy_install_has_verdicts(const struct msy_install_job *job)
{
    return job->staged_count == 0 || job->replica->install->verdicts == job->staged[0].area;
}

/* Records a problem, unless there is one already. Returns MESHSYNC_OK. */
meshsync_status msy_install_problem(struct msy_install_job *job, enum msy_install_problem problem,
                                    uint32_t culprit, const char *reason);

/* Returns true while a rebuild of the space wants a member's image, whatever the space holds. */
static inline bool msy_install_adopts(const struct msy_replica *replica,
                                      const struct msy_space_state *space)
{
    const struct msy_install *install = replica->install;
    return install != NULL && install->rebuild.adopts && install->rebuild.space == space->first &&
           install->rebuild.status == MESHSYNC_E_BUSY;
}

/* ---- install_job.c ---- */

/* Creates replica->install if necessary. */
meshsync_status msy_install_state(struct msy_replica *replica);
/* Assigns a local space number. */
uint32_t msy_install_number(struct msy_replica *replica);
/* Queues all rows under a number for deletion. */
meshsync_status msy_install_sweep(struct msy_replica *replica, uint32_t number);
/* Deletes the hidden copy of a space, if it has one. */
meshsync_status msy_install_abandon(struct msy_replica *replica, uint32_t space);
/* Takes over a pending change of the hidden copy that has become ready. */
void msy_install_retry(struct msy_install_job *job, struct msy_pending_item *item);
/* Frees the first item of job->ready. */
void msy_install_pop_ready(struct msy_install_job *job);
/* Frees the job, if there is one. Its rows stay. */
void msy_install_free(struct msy_replica *replica);
/* Deletes the copy of a space that was kept for export, if there is one. */
meshsync_status msy_install_drop_kept(struct msy_replica *replica, struct msy_space_state *space);
/* Raises an alarm and returns its error, which the caller fills in. NULL if out of memory. */
meshsync_error *msy_install_alarm(struct msy_replica *replica, uint32_t space);

/* ---- install_plan.c ---- */

struct msy_install_task {
    enum msy_install_queue queue;
    uint64_t order;
    struct msy_tip tip; /* With 8 bytes of its hash. */
};
meshsync_status msy_task_put(struct msy_install_job *job, const struct msy_install_task *task,
                             meshsync_bytes value);
meshsync_status msy_task_get(struct msy_install_job *job, const struct msy_install_task *task,
                             meshsync_bytes *value);
meshsync_status msy_task_del(struct msy_install_job *job, const struct msy_install_task *task);
/* Removes the first task of a queue, and copies its value to job->row. E_END if there is none. */
meshsync_status msy_task_take(struct msy_install_job *job, enum msy_install_queue queue,
                              struct msy_install_task *task);
/* Sets *covers if one of the first `count` images is a snapshot that covers the change. */
meshsync_status msy_install_covers(const struct msy_install_job *job, uint32_t count,
                                   const struct msy_tip *tip, bool *covers);
/* Gets the highest sequence number that the EPOCH rows of the first `count` images give. */
meshsync_status msy_install_epoch_end(const struct msy_install_job *job, uint32_t count,
                                      const struct msy_actor *actor, uint64_t *seq);
/* Gets the actor, sequence number and hash of a record of the current copy. */
meshsync_status msy_install_record_tip(struct msy_install_job *job, const struct msy_record *record,
                                       struct msy_tip *tip);
/* Computes the value of job->held. */
meshsync_status msy_install_held(struct msy_install_job *job, uint8_t held[MSY_CERT_ID_BYTES]);
/* Chooses the images, and creates the hidden copy. */
meshsync_status msy_install_begin(struct msy_install_job *job);

/* Each of the following functions does one unit of work of its phase, and returns E_END once the
 * phase is complete. */
meshsync_status msy_install_copy_rows(struct msy_install_job *job);
meshsync_status msy_install_copy_pins(struct msy_install_job *job);
meshsync_status msy_install_queue_bodies(struct msy_install_job *job);
meshsync_status msy_install_queue_old(struct msy_install_job *job);

/* ---- install_replay.c ---- */

meshsync_status msy_install_covered(struct msy_install_job *job);
meshsync_status msy_install_replay(struct msy_install_job *job);
meshsync_status msy_install_late(struct msy_install_job *job);

/* ---- install_sums.c ---- */

meshsync_status msy_install_sums(struct msy_install_job *job);

/* ---- install_swap.c ---- */

meshsync_status msy_install_signers(struct msy_install_job *job);
meshsync_status msy_install_access(struct msy_install_job *job);
meshsync_status msy_install_proofs(struct msy_install_job *job);
/* Makes the hidden copy the current one. It must have all changes of the current copy. */
meshsync_status msy_install_swap(struct msy_install_job *job);

/* ---- install_apply.c ---- */

/* Does one unit of work on job->change, whose stage must not be IDLE. */
meshsync_status msy_install_apply(struct msy_install_job *job);

#endif
