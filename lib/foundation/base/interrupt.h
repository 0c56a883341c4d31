/* SPDX-License-Identifier: Apache-2.0 */
/* Lets long calls poll the handler that the application set with meshsync_set_interrupt(). */
#ifndef MSY_BASE_INTERRUPT_H
#define MSY_BASE_INTERRUPT_H

#include "base/error.h"

/* Returns E_CANCELLED if the calling thread's handler cancels the call. The handler may block or
 * call the library, so the caller must hold no lock and no write transaction. */
meshsync_status msy_interrupt_poll(meshsync_error *error);

#endif
