/* SPDX-License-Identifier: Apache-2.0 */
/* Notices lost commits that a source made under another key of this device. */
#ifndef MESHNODE_CONNECT_RECORD_LATE_H
#define MESHNODE_CONNECT_RECORD_LATE_H

#include "connect/failover.h"

/* Reports each arrival once. Unless `running`, call it before the source inherits a position. */
bool record_check_late(struct failover *own, bool running);

#endif
