/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file loop.h
 * @brief Running a node on the application's event loop: libuv, or any loop that can poll a file
 *     descriptor.
 *
 * Networking and callbacks then run on the thread that runs the loop. The node still has its own
 * writer thread.
 *
 * Threads: each function states its own rules.
 */
#ifndef MESHSYNC_LOOP_H
#define MESHSYNC_LOOP_H

#include <meshsync/node.h>

MESHSYNC_BEGIN_DECLS

struct uv_loop_s;

/**
 * Start networking on the application's libuv loop. Call this instead of meshsync_node_start(). The
 * loop must come from the same copy of libuv that this library is linked with. To close the node,
 * call meshsync_node_close_async() and run the loop until the close callback has been called.
 *
 * @threads The loop's thread. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_start_on_loop(meshsync_node *node,
                                                                            struct uv_loop_s *loop,
                                                                            meshsync_error *error);

/**
 * Start networking on any other event loop. Call this instead of meshsync_node_start(). The loop
 * must then repeat two steps: poll meshsync_node_fd() for reading, with meshsync_node_timeout_ms()
 * as the timeout, and call meshsync_node_process().
 *
 * @threads The thread that will run the loop. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_start_external(meshsync_node *node,
                                                                             meshsync_error *error);

/**
 * Return the file descriptor to poll, or -1 if the node was not started with
 * meshsync_node_start_external().
 *
 * @threads The loop's thread.
 * @since 0.1
 */
MESHSYNC_API int meshsync_node_fd(const meshsync_node *node);
/**
 * Return the timeout for the next poll in milliseconds, or -1 for no timeout.
 *
 * @threads The loop's thread.
 * @since 0.1
 */
MESHSYNC_API int meshsync_node_timeout_ms(const meshsync_node *node);
/**
 * Handle all pending network events and expired timers.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE        The node was not started with meshsync_node_start_external(), or
 *                                 it was started on another thread.
 * @retval MESHSYNC_E_IN_CALLBACK  The call was made from a callback that this function is running.
 * @threads The loop's thread. Does not block.
 * @since 0.1
 */
MESHSYNC_API meshsync_status meshsync_node_process(meshsync_node *node);

MESHSYNC_END_DECLS

#endif
