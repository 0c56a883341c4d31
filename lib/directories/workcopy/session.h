/* SPDX-License-Identifier: Apache-2.0 */
/* Opens the path, the node and the space of a call. msy_wc_run() closes them. */
#ifndef MSY_WORKCOPY_SESSION_H
#define MSY_WORKCOPY_SESSION_H

#include "workcopy/call.h"

/* The options that a call accepts, as bits beside those of enum meshsync_workcopy_flag. */
enum {
    MSY_WC_TAKES_AT = 1 << 24,
    MSY_WC_TAKES_ONLY = 1 << 25,
    MSY_WC_TAKES_TAG = 1 << 26,
    MSY_WC_TAKES_TO = 1 << 27,
    MSY_WC_TAKES_GRACE = 1 << 28
};

struct msy_wc_command {
    const char *name;
    uint32_t takes;
    meshsync_status (*run)(struct msy_wc_call *call, const void *arguments);
};

/* Checks the options, runs a command, closes whatever the call has opened, and hands over the
 * report, whose `path`, `directory`, `space`, `version`, `pinned` and `error` it takes from the
 * call. Reports may be chained through `next`. */
meshsync_status msy_wc_run(const struct msy_wc_command *command, const void *arguments,
                           const meshsync_workcopy_options *options,
                           meshsync_workcopy_report **report, meshsync_error *error);

/* Opens the place and the record, and reads the pin. A writer waits for the record's lock, but
 * gets E_BUSY if it has opened the node, for which the lock's holder may be waiting. */
meshsync_status msy_wc_open_path(struct msy_wc_call *call, const char *path, bool writes);
/* Returns E_STATE if call->place is a synced folder, or lies in one. */
meshsync_status msy_wc_refuse_synced(struct msy_wc_call *call);

enum msy_wc_access {
    MSY_WC_READS = 0,
    MSY_WC_WRITES = 1,   /* Also needed to sync. Owns the node, or attaches to its owner. */
    MSY_WC_CREATES = 2,  /* With WRITES: creates a missing node. */
    MSY_WC_OR_READS = 8, /* With WRITES: reads instead of waiting or failing. */
    MSY_WC_USES_KEY = 4  /* msy_wc_open_space(): prefers a read key, if one is set. */
};
enum { MSY_WC_BROWSES = MSY_WC_WRITES | MSY_WC_OR_READS | MSY_WC_USES_KEY };
/* Chooses and opens the node. The path need not be open. */
meshsync_status msy_wc_open_node(struct msy_wc_call *call, uint32_t access);
/* Opens the node, and in it the space that the pin, or else the record, names. */
meshsync_status msy_wc_open_space(struct msy_wc_call *call, uint32_t access);
/* Opens the temporary node of the read key for the space `id`, or of the only key for NULL. */
meshsync_status msy_wc_open_key(struct msy_wc_call *call, const char *keys, const uint8_t *id);
/* Sets *space to NULL if the node lacks it. */
meshsync_status msy_wc_find_space(struct msy_wc_call *call,
                                  const uint8_t id[MESHSYNC_SPACE_ID_BYTES],
                                  meshsync_space **space);
/* True while a call owns the node in this folder. It will close the node when it ends. */
bool msy_wc_node_is_borrowed(const char *directory);

/* A working copy, or only its space. */
struct msy_wc_subject {
    const char *path;
    meshsync_space *space;
    bool is_space;
};
/* Sets call->space, and checks that it holds versions. The record is opened for reading. */
meshsync_status msy_wc_open_subject(struct msy_wc_call *call, const struct msy_wc_subject *subject,
                                    uint32_t access);

#endif
