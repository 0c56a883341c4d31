/* SPDX-License-Identifier: Apache-2.0 */
/* A local copy of a source's record. Any writer can delete, undo or erase the record itself, and
 * compaction then removes all evidence that the source has run. */
#ifndef MESHNODE_CONNECT_RECORD_COPY_H
#define MESHNODE_CONNECT_RECORD_COPY_H

#include "connect/failover.h"

/* Stores the view's value. Its position is reused only if `final` says that no commit follows. */
bool record_copy_save(struct failover *own, bool final);
bool record_copy_drop(struct failover *own);
/* If the view is older than the copy, takes the copy's position, or else marks the view as lost:
 * altered, and without a serial. */
bool record_copy_recall(struct failover *own);
/* Sets `may_be_lost`. Call it before creating RECORD_COLLECTION. */
bool record_check_gap(struct failover *own);

#endif
