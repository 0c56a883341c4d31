/* SPDX-License-Identifier: Apache-2.0 */
/* A node whose disk or store is full cannot apply envelopes, but still sends its own changes. */
#ifndef MSY_COURIER_FULL_DISK_H
#define MSY_COURIER_FULL_DISK_H

#include "courier/courier.h"

/* Call after a read has failed for lack of space. Sets courier->unstored.is_on, which the next
 * successful read clears. */
meshsync_status msy_courier_send_unread(struct msy_courier *courier, meshsync_error *error);

#endif
