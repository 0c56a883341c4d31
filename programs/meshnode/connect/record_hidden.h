/* SPDX-License-Identifier: Apache-2.0 */
/* Notices lost commits of a source whose record was deleted, erased or dropped before they arrived.
 * They leave no sibling, so only the history of the space shows them. */
#ifndef MESHNODE_CONNECT_RECORD_HIDDEN_H
#define MESHNODE_CONNECT_RECORD_HIDDEN_H

#include "connect/failover.h"

/* Sets own->view_lsn. Call it before reading the view. */
bool record_note_log_end(struct failover *own);
/* For a running source: ends the attempt if such commits may have arrived. */
bool record_watch_hidden(struct failover *own);
/* For a starting source that has its position: corrects or reports them, once. Sets *dirty if the
 * record has to be written. */
bool record_settle_hidden(struct failover *own, bool *dirty);

#endif
