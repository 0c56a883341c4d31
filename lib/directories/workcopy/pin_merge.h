/* SPDX-License-Identifier: Apache-2.0 */
/* Merges the two sides of a pin for Git's merge driver. */
#ifndef MSY_WORKCOPY_PIN_MERGE_H
#define MSY_WORKCOPY_PIN_MERGE_H

#include <meshsync/workcopy.h>

#include "base/buf.h"

struct msy_wc_pin_merge {
    const char *path;
    meshsync_bytes base, ours,
        theirs;             /* The texts of the pins. `base` is empty if there is none. */
    struct msy_buf *merged; /* Receives the text of the result. */
};

/* Unless the result equals one side, records and delivers it as a version that does not move
 * "main". It fetches no file, and changes neither the path nor its pin. Returns E_CONFLICT and
 * lists the files that both sides have changed, or returns E_TYPE if a text is no pin. */
meshsync_status msy_wc_merge_pins(const struct msy_wc_pin_merge *request,
                                  const meshsync_workcopy_options *options,
                                  meshsync_workcopy_report **report, meshsync_error *error);

#endif
