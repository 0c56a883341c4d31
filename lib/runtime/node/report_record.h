/* SPDX-License-Identifier: Apache-2.0 */
/* The control records that hold reports of devices (docs/internals/format.md). */
#ifndef MSY_NODE_REPORT_RECORD_H
#define MSY_NODE_REPORT_RECORD_H

#include "node/common.h"

enum { MSY_REPORT_MARK = 0xff }; /* Begins the name of a report, and that of no folder. */

/* Gets a report's text, which borrows from `array`. Returns false if the record is not valid. */
bool msy_report_record_text(meshsync_bytes array, meshsync_bytes *text);
/* True if the record at `path` is a report about the encoded path `erased` of a collection. */
bool msy_report_record_is_about(meshsync_bytes path, meshsync_bytes collection,
                                meshsync_bytes erased);
/* Makes an erasure's request also delete the reports about its keys. */
meshsync_status msy_report_records_erase(meshsync_space *space, struct msy_request *request,
                                         meshsync_error *error);

#endif
