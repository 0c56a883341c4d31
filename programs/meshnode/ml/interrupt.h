/* SPDX-License-Identifier: Apache-2.0 */
/* Cancels a long library call when the command's client has gone. */
#ifndef MESHNODE_ML_INTERRUPT_H
#define MESHNODE_ML_INTERRUPT_H

#include "cli.h"

/* A meshsync_interrupt_fn whose user pointer is the command's struct io. */
static inline int32_t io_interrupted(void *io)
{
    return !io_alive(io);
}

#endif
