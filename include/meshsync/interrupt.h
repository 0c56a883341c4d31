/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file interrupt.h
 * @brief Cancelling long calls, for example when the user presses Ctrl-C.
 *
 * Threads: each thread has its own interrupt handler, which affects only that thread's calls.
 */
#ifndef MESHSYNC_INTERRUPT_H
#define MESHSYNC_INTERRUPT_H

#include <stdint.h>

#include <meshsync/export.h>

MESHSYNC_BEGIN_DECLS

/**
 * Decides whether a long call continues. It returns 0 to continue, or any other value to cancel the
 * call. It is called often, so it should be fast. It may call the library, but must not close a
 * node or use the handles that were passed to the long call, except for the node and the space.
 */
typedef int32_t (*meshsync_interrupt_fn)(void *user);

/**
 * Set the interrupt handler of the calling thread. A call that the handler cancels returns
 * MESHSYNC_E_CANCELLED, and can be repeated. These calls poll the handler:
 *
 * - Opening a node, a backup, a restore and shrinking. They leave no partial file.
 * - Creating or checking a tag, opening an earlier version, a diff, a history, and a step of a scan
 *   that passes over many keys. They write nothing.
 * - Compaction, an erasure and leaving a space. They keep the steps that they completed.
 *
 * Calls that have a progress callback or a timeout use that instead.
 *
 * @param[in] handler  The handler, or NULL for none.
 * @param[in] user     Passed to @p handler.
 *
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API void meshsync_set_interrupt(meshsync_interrupt_fn handler, void *user);

MESHSYNC_END_DECLS

#endif
