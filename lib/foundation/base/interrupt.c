/* SPDX-License-Identifier: Apache-2.0 */
/* Stores and calls each thread's interrupt handler. */
#include "base/interrupt.h"

#include <meshsync/interrupt.h>

#include <stdbool.h>
#include <stddef.h>

struct interrupt {
    meshsync_interrupt_fn handler;
    void *user;
    bool running; /* The handler's own calls to the library do not poll it. */
};

static _Thread_local struct interrupt interrupt;

void meshsync_set_interrupt(meshsync_interrupt_fn handler, void *user)
{
    interrupt.handler = handler;
    interrupt.user = user;
}

meshsync_status msy_interrupt_poll(meshsync_error *error)
{
    if (interrupt.handler == NULL || interrupt.running) {
        return MESHSYNC_OK;
    }
    interrupt.running = true;
    const int32_t cancel = interrupt.handler(interrupt.user);
    interrupt.running = false;
    return cancel == 0 ? MESHSYNC_OK
                       : msy_fail(error, MESHSYNC_E_CANCELLED, "the call was interrupted");
}
