/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file node.h
 * @brief One node of a mesh: open it, put it on the network, close it.
 *
 * Threads: any function here may be called from any thread, unless its comment says otherwise.
 * Callbacks run on the network thread (or on the thread that runs the loop), one at a time, and
 * never inside the call that registered them. No callback may let a C++ exception escape; this
 * includes merge, log and allocation functions. Each is called as if it were noexcept, so
 * std::terminate() would end the program. In a forked child process, every call on a node of the
 * parent returns MESHSYNC_E_PROCESS_FORKED (also named MESHSYNC_E_FORKED) and does nothing.
 */
#ifndef MESHSYNC_NODE_H
#define MESHSYNC_NODE_H

#include <meshsync/options.h>
#include <meshsync/stats.h>

MESHSYNC_BEGIN_DECLS

/**
 * Open the node in options->path, creating it when it does not exist.
 *
 * Starts the writer thread. The node contacts no peer before meshsync_node_start().
 *
 * @param[in]  options  Read during the call only.
 * @param[out] node     The new node, or NULL on failure. Release with meshsync_node_close().
 * @param[out] error    May be NULL. Written only on failure.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID        An option is out of range; @p error names it.
 * @retval MESHSYNC_E_UNSUPPORTED    An option is set that only a later version knows.
 * @retval MESHSYNC_E_NOT_FOUND      The folder holds no node and options->create is 0, or the
 *                                   parent folder does not exist.
 * @retval MESHSYNC_E_STATE          A node was here and is lost, its disk is not mounted, or the
 *                                   file system is remote. A new node is created there only if
 *                                   options->create is 2.
 * @retval MESHSYNC_E_STORE_LOCKED   Another writer still had the folder open after
 *                                   options->busy_wait_ms.
 * @retval MESHSYNC_E_STORE_VERSION  A newer version wrote the store; nothing was changed.
 * @retval MESHSYNC_E_STORE_CORRUPT  The store is damaged; nothing was changed on disk.
 *
 * @threads Any. Blocks on the disk, never on the network.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_open(const meshsync_options *options,
                                                                   meshsync_node **node,
                                                                   meshsync_error *error);

/**
 * Start the network on a new thread that the node owns.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE      The network was started before, or the node was opened for reading
 *                               only.
 * @retval MESHSYNC_E_RESOURCE   The system has no thread or file descriptors left.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_start(meshsync_node *node,
                                                                    meshsync_error *error);

/**
 * Close a node: say goodbye to its peers, finish running writes, release everything. NULL is
 * allowed. No other thread may be inside a call on the node, except threads that wait in a call:
 * commits without an answer return MESHSYNC_E_CANCELLED. The node's spaces, transactions,
 * snapshots, scans, feeds, watches and queues end too; later calls with them or with the node
 * return MESHSYNC_E_CANCELLED.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_IN_CALLBACK  Called in a callback of this node; nothing happened. Use
 *                                 meshsync_node_close_async() there.
 * @retval MESHSYNC_E_CANCELLED    The node was closed before.
 *
 * @threads Any but the network thread. If the node runs on the caller's loop: only while that loop
 * is not running. Blocks until the node is closed, for a few seconds at most.
 * @since 0.1
 */
MESHSYNC_API meshsync_status meshsync_node_close(meshsync_node *node);

/** Called once when an asynchronous close has finished. The node no longer exists then. */
typedef void (*meshsync_close_fn)(void *user);

/**
 * Close a node without blocking. Use this in callbacks and when the node runs on the caller's loop,
 * which keeps running. @p callback may be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  The node is being closed already.
 *
 * @threads The loop's thread if the node runs on the caller's loop, else any.
 * @since 0.1
 */
MESHSYNC_API meshsync_status meshsync_node_close_async(meshsync_node *node,
                                                       meshsync_close_fn callback, void *user);

/**
 * Close what a forked child has inherited of the parent's nodes: their locks and sockets. Call this
 * in a child that goes on without exec, directly after fork(), before it closes or opens anything.
 * Else the parent's folder stays locked, and its connections open, until the child ends. The parent
 * and its nodes notice nothing. Does nothing in a process that has inherited no node, or has opened
 * one itself.
 *
 * @threads Any. Does not block. Also allowed where only async-signal-safe functions are.
 * @since 0.2
 */
MESHSYNC_API void meshsync_process_forked(void);

/**
 * The node's id: the public key of its device.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API meshsync_status meshsync_node_id(const meshsync_node *node,
                                              uint8_t id[MESHSYNC_NODE_ID_BYTES]);

/**
 * Write a consistent copy of the whole node, with its identity and the addresses of its peers, to a
 * new file (mode 0600). The node keeps working meanwhile.
 *
 * @param[in] file  A new path, or a stream: a FIFO, a device, "/dev/stdout" or "/dev/fd/N". For a
 *                  stream, the node's folder temporarily needs space for one copy of the store.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS  The file exists already, or is a directory.
 * @retval MESHSYNC_E_INVALID  The stream is a terminal.
 * @retval MESHSYNC_E_IO      Or MESHSYNC_E_DISK_FULL; no file is left behind.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_backup(meshsync_node *node,
                                                                     const char *file,
                                                                     meshsync_error *error);

/**
 * Restore a node from a backup into an empty or missing folder. The restored node begins a new
 * epoch at its first commit, so changes made after the backup are neither lost nor counted twice.
 * Cursors of the change feed taken before are not valid in the restored node. It dials the peers
 * that it knew, unless release 0.1 or 0.2 made the backup: see meshsync_known_peers().
 *
 * @param[in] file  A file, or a stream such as a FIFO or "/dev/stdin".
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS         The folder is not empty.
 * @retval MESHSYNC_E_STORE_CORRUPT  The file is damaged or is not a backup.
 * @retval MESHSYNC_E_STORE_VERSION  A newer version made the backup.
 * @retval MESHSYNC_E_IO             Also when @p file is a directory.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_restore(const char *file,
                                                                 const char *folder,
                                                                 meshsync_error *error);

/**
 * Count the addresses of peers that the node in a folder remembers for its next start. With none,
 * it syncs only after meshsync_peer_add() or meshsync_node_lan(), or when a peer dials it.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The folder does not exist.
 * @retval MESHSYNC_E_IO         Or MESHSYNC_E_PERMISSION.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_known_peers(const char *folder,
                                                                     uint32_t *count,
                                                                     meshsync_error *error);

/**
 * Move a store aside that cannot be repaired: data.mdb becomes data.mdb.damaged-1, or the next free
 * number. Nothing is deleted. The identity key stays, so the next node opened in the folder is the
 * same device with an empty store. That node joins its spaces again with a ticket and gets all data
 * from its peers, including its own earlier writes. Its first commit begins a new epoch. Data that
 * only the damaged store had stays in the moved file.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND     The folder holds no store.
 * @retval MESHSYNC_E_STORE_LOCKED  Another writer has the store open.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_set_aside(const char *folder,
                                                                   meshsync_error *error);

/**
 * Version of the loaded library: the MESHSYNC_VERSION_STRING that it was built with.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API const char *meshsync_version(void);

/**
 * Version of the loaded library as a number: the MESHSYNC_VERSION_NUMBER that it was built with.
 *
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API int32_t meshsync_version_number(void);

/**
 * Versions of the library, store format, change format, protocol and dependencies, as one line of
 * JSON.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API const char *meshsync_build_info(void);

MESHSYNC_END_DECLS

#endif
