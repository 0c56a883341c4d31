/* SPDX-License-Identifier: Apache-2.0 */
/* A version that is read without a working copy. A reader is one long call, which has a node of its
 * own only while a public function runs. */
#ifndef MSY_WORKCOPY_READER_H
#define MSY_WORKCOPY_READER_H

#include <meshsync/workcopy_read.h>

#include "base/link_walk.h"
#include "workcopy/session.h"
#include "workcopy/summary.h"

struct meshsync_workcopy_reader {
    struct msy_alloc alloc;
    struct msy_wc_call call;
    meshsync_error error;
    bool has_pin;         /* Otherwise call.pin has only the space. */
    char start[PATH_MAX]; /* The name for which NULL stands. */
    struct msy_wc_version version;
    struct msy_wc_listing files;
    struct msy_wc_summarized summarized; /* Open while call.key.took_shortcut is set. */
    struct msy_link_walk walk;
};

/* ---- reader_locate.c ---- */

/* Both set call.pin, `has_pin` and `start`, and leave no lock. */
meshsync_status msy_wc_reader_locate(meshsync_workcopy_reader *reader, const char *path);
meshsync_status msy_wc_reader_locate_named(meshsync_workcopy_reader *reader, const char *name);
/* If the name was that of a key's project, selects its path of the same name, if there is one. */
meshsync_status msy_wc_reader_select_namesake(meshsync_workcopy_reader *reader);

/* ---- reader_open.c ---- */

/* Sets call.space, unless that is open. `access` has the bits of enum msy_wc_access. */
meshsync_status msy_wc_reader_open_space(meshsync_workcopy_reader *reader, uint32_t access);
/* Closes the summary and its node, so that the next opening reads the log. */
void msy_wc_reader_drop_summary(meshsync_workcopy_reader *reader);

#endif
