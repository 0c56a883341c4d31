/* SPDX-License-Identifier: Apache-2.0 */
/* Asks peers which contents they hold: for callers, and to hand contents over. */
#ifndef MSY_FILES_HOLDERS_H
#define MSY_FILES_HOLDERS_H

#include "files/holders_poll.h"
#include "files/requests.h"

meshsync_status msy_holders_open(struct msy_files_space *own);
void msy_holders_close(struct msy_files_space *own);
/* Also works in a read-only node. */
meshsync_status msy_holders_count_handovers(struct msy_files_space *own, uint64_t *count);
/* Advances hand-overs, and lowers *due_ms to the time of the next step. */
meshsync_status msy_holders_step(struct msy_files_space *own, uint64_t *due_ms);
/* Ends the hand-over of contents of which the space's storage has a copy. They become cache. */
meshsync_status msy_holders_release_stored(struct msy_files_space *own, meshsync_bytes roots);
/* These implement the `is_member`, `holders` and `policy` ports of the transfer. */
bool msy_holders_is_member(struct msy_files_space *own, const uint8_t *device);
void msy_holders_answered(struct msy_files_space *own, const struct msy_transfer_holders *answer);
bool msy_holders_decide(struct msy_files_space *own, const struct msy_content_root *root,
                        enum msy_transfer_question question);

/* A batch of queries whether `wanted` devices keep contents, for a caller that cannot wait. The
 * first function returns NULL without memory, and the second E_LIMIT if no query fits now. */
struct survey *msy_holders_begin(struct msy_files_space *own, uint32_t wanted);
meshsync_status msy_holders_ask(struct msy_files_space *own, struct survey *survey,
                                const struct msy_content_root *root);
bool msy_holders_is_answered(const struct survey *survey);
struct msy_holders_answer {
    struct msy_content_root root;
    uint32_t keeping;
    uint32_t declining; /* Further peers, whose rules select some files and which lack none. */
};
/* Returns false past the last query. */
bool msy_holders_answer_at(const struct survey *survey, uint32_t index,
                           struct msy_holders_answer *answer);
void msy_holders_end(struct msy_files_space *own, struct survey *survey);

/* Does the work of msy_holders_poll(). `asker` is not 0. */
void msy_holders_renew(struct msy_files_space *own, uint64_t asker, struct msy_holders_poll *poll);

/* Asks the peers for msy_holders_locate(). */
meshsync_status msy_holders_find_any(struct msy_files_space *own, struct msy_holders_poll *poll);

/* The next two wait for the answers, and report their progress without the turn meanwhile. */
meshsync_status msy_holders_list(struct msy_files_space *own, const struct msy_content_root *root,
                                 const struct msy_files_request *request,
                                 struct msy_transfer_holders *answer);
/* Advances state->position over some of the live and tagged contents, as long as each has the
 * copies that a COPIES request needs, and counts them in `state`. */
meshsync_status msy_holders_count(struct msy_files_space *own,
                                  const struct msy_files_request *request,
                                  struct msy_files_state *state);
/* Answers a KEPT request. */
meshsync_status msy_holders_find_kept(struct msy_files_space *own,
                                      const struct msy_files_request *request,
                                      struct msy_files_kept *kept);

/* The waits of one call that adds a content to a full store. */
struct msy_handover_wait {
    struct msy_files_space *own;
    const struct msy_files_request *request; /* Has the progress and the time limits of an add. */
    uint64_t seen; /* Stands for the room made before the last attempt, or is 0. */
    uint64_t until_ms;
    uint32_t idle_attempts; /* Made since room was last made. */
};
/* A msy_cstore_wait_fn for that struct, called without the turn. Returns OK if collection,
 * hand-overs or uploads may have made room since the last attempt, or else E_STORE_FULL. */
meshsync_status msy_holders_await_room(void *user, uint64_t needed_bytes);

#endif
