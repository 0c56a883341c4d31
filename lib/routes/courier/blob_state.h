/* SPDX-License-Identifier: Apache-2.0 */
/* The state that the parts of courier/blobs.h share, and the format of a blob. */
#ifndef MSY_COURIER_BLOB_STATE_H
#define MSY_COURIER_BLOB_STATE_H

#include "courier/courier.h"
#include "files/relayed.h"
#include "secure/aead.h"

/* Maximum number of blobs that a member checks or fetches in one request to its relay. */
#define MSY_BLOBS_BATCH_MAX 512u
/* The same limit in bytes of files. */
#define MSY_BLOBS_BATCH_BYTES_MAX (8u << 20)
/* Maximum number of blobs that a member has requested from its relay and not yet received. */
#define MSY_BLOBS_FLIGHT_MAX 2048u
/* Maximum number of blobs that garbage collection marks: about 8 TiB of files, for 1 GiB. */
#define MSY_BLOBS_MARKS_MAX (1u << 27)

enum { MSY_BLOB_MARK_BYTES = 8 }; /* The start of a name. */
enum { MSY_BLOB_JOBS_MAX = MSY_BLOBS_FLIGHT_MAX + MSY_BLOBS_BATCH_MAX, MSY_BLOB_FAMILIES = 64 };

struct msy_blob_item {
    struct msy_content_root content;
    struct msy_tree_item item;
    bool is_ahead;  /* A list node that no job needs yet, so it may be missing. */
    uint8_t secret; /* 0 for the current secret, or the number of an earlier one. */
};
/* A part of a content that is being fetched. */
struct msy_blob_job {
    struct msy_relayed_want want; /* Its range is the part that was not requested yet. */
    uint64_t id, waits_for;       /* The second is a job that must end first, or 0. */
    /* The values of `arrived` at which it has its next list node, and all that it has requested. */
    uint64_t resumes_at, ends_at;
    uint64_t scouted;     /* The list nodes before this offset are here or requested. */
    uint64_t gives_up_at; /* If not 0, a chunk was missing, and the job fails at this offset. */
    uint32_t family;      /* From msy_series_family(), or 0. */
    uint8_t
        rank; /* 0 if a caller waits for it, and otherwise 1 more than the number of its queue. */
    bool has_waited, has_reused; /* For a relative, and chunks of its base. */
    bool is_asked;               /* It does not come from the fetch queue. */
    bool is_window; /* Its range is uploaded to the cold tier before the next one is fetched. */
    meshsync_status failed;
};

/* Walks over the blobs of a content, with list nodes from the mailbox where this node lacks
 * them. */
struct msy_blob_walk {
    struct msy_blobs *blobs;
    struct msy_tree_cursor tree;
    uint64_t offset;
    struct msy_buf *node;
    meshsync_status failed; /* Of the relay, which must not pass for a missing node. */
    /* If a list node was missing, the mailbox's version at that time. An upload of that file may be
     * under way. Otherwise 0. */
    uint64_t version;
    bool has_lost_track; /* A list node was moved just now, so its chunks were skipped. */
};

/* The pass that moves blobs from earlier secrets to the current one (blob_renew.h). */
struct msy_blob_renewal {
    uint64_t secrets;      /* Fingerprint of the secrets with which it has begun, or 0. */
    struct msy_buf listed; /* Marks of the mailbox's blobs at that time. */
    struct msy_blob_walk walk;
    uint64_t skipped_bytes; /* The size of the last batch, if it had nothing to move. */
    bool has_ended, has_gaps;
    struct msy_backoff retry;
};

struct msy_blobs {
    struct msy_courier *courier;
    struct msy_files_space *own; /* During a step. */
    meshsync_error *error;
    uint64_t until_ms; /* The step works at least until then. */
    /* Fetching and sending take turns. News ends one from the first time on, and work in the other
     * direction from the second. */
    uint64_t turn_min_ms, turn_max_ms;
    /* Guarded. Derived from the mailbox's id and the blob secret, and then each earlier one. */
    uint8_t *secret;
    /* As in MSY_ROW_RELAYED: the state of the mailbox in which it has all contents that are not
     * listed as unsent, and what the last collection saw. */
    struct msy_blobs_saved {
        uint64_t mailbox, run, drops, kept_bytes, erasures;
        uint64_t secret; /* A fingerprint of the one above. */
    } saved;

    bool is_sending, has_oversized;
    bool lacks_tier; /* The last batch has stopped at a file that the cold tier fails to give. */
    bool has_sent;   /* In this step. */
    struct msy_content_root sending; /* Where the pass over the unsent contents has come to. */
    uint64_t sending_offset;
    struct msy_backoff send;
    meshsync_error refusal; /* Why the last upload failed. */
    uint64_t refused_room;  /* The mailbox's free space at that time. */

    uint64_t positions[2 * MSY_CSTORE_PRIORITIES]; /* In the fetch queues. */
    uint64_t pass_version, passed_ms, missed;      /* Of the current pass over those queues. */
    bool has_skipped;
    struct msy_backoff fetch;
    struct msy_blob_job jobs[MSY_BLOB_JOBS_MAX];
    uint32_t jobs_count;
    uint64_t last_job;
    struct msy_blob_item flight[MSY_BLOBS_FLIGHT_MAX]; /* A ring, from `arrived` to `requested`. */
    uint64_t arrived, requested, flight_bytes;
    uint32_t recent_misses;                /* A bit for each of the last blobs of this turn. */
    uint32_t unrelated[MSY_BLOB_FAMILIES]; /* Families whose last file shared no chunk. */
    uint64_t guessed_job;                  /* The job whose base is `guessed`, or 0. */
    struct msy_content_root guessed;
    struct msy_content_root base;
    struct msy_buf base_chunks;
    bool has_forged;
    uint8_t forged[MSY_BLOB_NAME_BYTES]; /* The name of a blob that failed verification. */

    struct msy_backoff collect;
    uint64_t collected_cursor;
    bool must_collect;
    struct msy_blob_renewal renewal;
    struct msy_buf suspects; /* Marks of the unused blobs that the last collection had to leave. */

    struct msy_blob_item batch[MSY_BLOBS_BATCH_MAX];
    uint8_t names[MSY_BLOBS_BATCH_MAX * MSY_BLOB_NAME_BYTES];
    uint32_t count;
    uint64_t bytes;
    uint8_t buffer[MSY_CHUNK_BYTES_MAX + MSY_AEAD_EXTRA_BYTES];
};

void msy_blobs_free(struct msy_blobs *blobs);
void msy_blob_name(const struct msy_blobs *blobs, uint8_t secret,
                   const struct msy_content_root *part, uint8_t *name);
int msy_blob_mark_compare(const void *a, const void *b);
bool msy_blob_is_marked(const struct msy_buf *sorted_marks, const uint8_t *name);
/* The results are in blobs->buffer. Opening also checks the hash. */
meshsync_bytes msy_blob_seal(struct msy_blobs *blobs, const struct msy_content_root *part,
                             meshsync_bytes plain);
bool msy_blob_open(struct msy_blobs *blobs, const struct msy_content_root *part,
                   meshsync_bytes sealed, meshsync_bytes *plain);
/* Opens a blob under the secret that its item names. */
bool msy_blob_open_item(struct msy_blobs *blobs, const struct msy_blob_item *blob,
                        meshsync_bytes sealed, meshsync_bytes *plain);
/* True if the courier has something else to do, such as carrying changes. */
bool msy_blobs_have_news(const struct msy_blobs *blobs);
bool msy_blobs_turn_is_over(const struct msy_blobs *blobs, bool other_has_work);
/* True if the mailbox has no room to spare for a second copy of its blobs. */
bool msy_blobs_are_tight(const struct msy_blobs *blobs);
void msy_blobs_add(struct msy_blobs *blobs, const struct msy_blob_item *item);
/* True if the batch can take a chunk with all nodes above it. */
bool msy_blobs_have_room(const struct msy_blobs *blobs);
/* Adds the nodes that start at *offset and then the chunk, and advances it. If a node is missing,
 * it skips that node's range and returns E_NOT_FOUND. */
meshsync_status msy_blobs_add_next(struct msy_blobs *blobs, struct msy_tree_cursor *tree,
                                   uint64_t *offset);
/* Takes the turn of lib/contents/files. Returns E_CANCELLED, also with the turn, if the work must
 * end. */
meshsync_status msy_blobs_take_turn(struct msy_blobs *blobs);
/* Needs the turn. Sets *is_current if the content is live or tagged. */
meshsync_status msy_blobs_is_current(struct msy_blobs *blobs, const struct msy_cstore_info *info,
                                     bool *is_current);

#endif
