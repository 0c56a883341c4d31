/* SPDX-License-Identifier: Apache-2.0 */
/* The state of one public call on one path: its options, files, node, report and progress. Every
 * function that takes a call explains its failure in call->error. */
#ifndef MSY_WORKCOPY_CALL_H
#define MSY_WORKCOPY_CALL_H

#include <meshsync/meshsync.h>
#include <meshsync/workcopy.h>

#include "base/deadline.h"
#include "workcopy/key_node.h"
#include "workcopy/pin.h"

/* The call's use of its storage, which storage.h sets. With a read key, the temporary node reads
 * the log itself, so `session` stays NULL. */
struct msy_wc_storage {
    struct msy_storage *session;
    struct msy_packs *packs;                /* NULL unless the session has read the whole log. */
    const struct msy_pack_encoder *encoder; /* For the file that a push is reading, or NULL. */
    bool is_read, is_prepared;
    meshsync_error problem;
};

struct msy_wc_call {
    meshsync_workcopy_options options; /* Complete, and with the default timeout. */
    struct msy_alloc *alloc;
    meshsync_error *error; /* Never NULL. */
    meshsync_workcopy_report *report;

    /* Set by msy_wc_open_path(). */
    const char *shown; /* The path, for messages. */
    struct msy_wc_place place;
    struct msy_wc_record record;
    struct msy_wc_pin pin;
    meshsync_error pin_error; /* Its status is OK, E_NOT_FOUND or E_CONFLICT (Git's markers). */
    /* That of the pin, or else of the record. In a project, "" makes versions.h see the versions of
     * all paths, and take and return names as they are stored. */
    char collection[MSY_WC_COLLECTION_BYTES];

    /* Set by session.h. The handles are public ones. */
    meshsync_node *node;
    meshsync_space *space;
    struct msy_key_node key;
    /* The command may set this first. See struct msy_key_request. */
    meshsync_status (*shortcut)(void *call, const char *url, meshsync_error *error);
    void *shortcut_user;
    struct msy_wc_storage storage;
    char directory[PATH_MAX]; /* The node's folder, or "" for the node of a read key. */
    bool has_synced;          /* Another member, a relay or the storage has answered. */
    bool owns_node, has_connected, has_addresses, is_online;
    int turn_fd;         /* Locked while the call owns the node, so that other calls wait for it. */
    uint64_t assertions; /* msy_assert_failures() when the call began. */

    meshsync_workcopy_progress progress;
    uint64_t progress_ms;
    bool is_cancelled;
    /* A buffer for one path, which is too large for the stack. */
    char scratch[PATH_MAX + NAME_MAX];
};

static inline bool msy_wc_has_flag(const struct msy_wc_call *call, uint64_t flag)
{
    return (call->options.flags & flag) != 0;
}
/* True if the base comes from a push that has failed, so that no pin names the user's work. */
bool msy_wc_has_unfinished_push(const struct msy_wc_call *call);
meshsync_status msy_wc_no_memory(struct msy_wc_call *call);
/* Returns E_INTERNAL if an assertion has failed during the call. That stops a node's own writes,
 * but not those to the user's files, or those through a node in another process. */
meshsync_status msy_wc_check_assertions(struct msy_wc_call *call);

/* Zeroes the counters of call->progress. */
void msy_wc_phase(struct msy_wc_call *call, meshsync_workcopy_phase phase);
/* Reports call->progress if that is due, and returns E_CANCELLED on request. It is cheap. */
meshsync_status msy_wc_tick(struct msy_wc_call *call);
/* Sleeps, and then ticks. */
meshsync_status msy_wc_pause(struct msy_wc_call *call, uint32_t wait_ms);
/* The end of a wait for peers, which the progress of the space's transfers postpones. */
struct msy_deadline msy_wc_deadline(const struct msy_wc_call *call);
bool msy_wc_is_late(const struct msy_wc_call *call, struct msy_deadline *deadline);
/* A meshsync_content_progress_fn whose `user` is the call. It copies the counters, and ticks. */
int32_t msy_wc_forward_progress(void *user, const meshsync_content_progress *progress);

/* The selection of MESHSYNC_WORKCOPY_NO_FILES: one empty pattern, which matches nothing. */
#define MSY_WC_ONLY_NONE "\n"
static inline bool msy_wc_selects_none(const char *only)
{
    return only[0] == '\n';
}
/* Writes options.only in the form of msy_wc_state.only, which is "" if a pattern is "**". */
meshsync_status msy_wc_only_format(struct msy_wc_call *call, char only[MSY_WC_ONLY_BYTES_MAX]);
bool msy_wc_matches(const char *only, const char *path);
/* Like msy_wc_matches(), but always selects .meshignore. A partial copy without that file would
 * push the files that it ignores. */
bool msy_wc_is_selected(const char *only, const char *path);

#endif
