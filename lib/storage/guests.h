/* SPDX-License-Identifier: Apache-2.0 */
/* Confirms the guests that have joined through the storage before their ticket expired. */
#ifndef MSY_STORAGE_GUESTS_H
#define MSY_STORAGE_GUESTS_H

#include "storage/state.h"

/* The view must be open. It makes no request unless a ticket has expired since the last visit. */
meshsync_status msy_guests_confirm_timely(struct msy_storage *storage, meshsync_error *error);

#endif
