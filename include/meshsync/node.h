/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file node.h
 * @brief Opening, starting, closing, backing up and restoring a node.
 *
 * Threads: the functions in this header may be called from any thread unless stated otherwise.
 * Callbacks run one at a time on the network thread, or on the thread that runs the application's
 * event loop. A callback never runs inside the call that registered it.
 *
 * A callback must not let a C++ exception escape. This includes merge, log and allocation
 * functions. The library calls each as if it were noexcept, so an exception would end the program
 * through std::terminate().
 *
 * A node cannot be used across fork(). In the child process, every call on one of the parent's
 * nodes does nothing and returns MESHSYNC_E_PROCESS_FORKED (also named MESHSYNC_E_FORKED).
 */
#ifndef MESHSYNC_NODE_H
#define MESHSYNC_NODE_H

#include <meshsync/options.h>
#include <meshsync/stats.h>

MESHSYNC_BEGIN_DECLS

/**
 * Open the node in the folder options->path. By default, a node that does not exist is created.
 *
 * This starts the node's writer thread. The node does not contact any peer until
 * meshsync_node_start() is called.
 *
 * @param[in]  options  Used only during the call.
 * @param[out] node     Receives the node, or NULL on failure. Release it with
 *                      meshsync_node_close().
 * @param[out] error    May be NULL. Written only on failure.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID        An option is out of range. @p error names the option.
 * @retval MESHSYNC_E_UNSUPPORTED    An option is set that only a later release knows.
 * @retval MESHSYNC_E_NOT_FOUND      The folder contains no node and options->create is 0, or the
 *                                   parent folder does not exist.
 * @retval MESHSYNC_E_STATE          The folder once held a node whose files are now missing, its
 *                                   disk is not mounted, or it is on a remote file system. Set
 *                                   options->create to 2 to create a new node there anyway.
 * @retval MESHSYNC_E_STORE_LOCKED   Another writer still had the folder open after
 *                                   options->busy_wait_ms.
 * @retval MESHSYNC_E_UNREACHABLE    The mode is MESHSYNC_MODE_CLIENT, and no process shared the
 *                                   folder within options->busy_wait_ms.
 * @retval MESHSYNC_E_STORE_VERSION  The store has the format of a later release. It was not
 *                                   modified.
 * @retval MESHSYNC_E_STORE_CORRUPT  The store is damaged. It was not modified.
 * @retval MESHSYNC_E_BUSY           A reader's options->memory_bytes_max is too small for the
 *                                   journal, and no owner flushed the journal in time.
 *
 * @threads Any. Blocks on the disk, never on the network.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_open(const meshsync_options *options,
                                                                   meshsync_node **node,
                                                                   meshsync_error *error);

/**
 * Start networking on a new thread, which the node owns. To use the application's event loop
 * instead, see loop.h. In a client, the thread only runs watches and asynchronous waits, and relays
 * the events of the owner to queues.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE     The node is already started, or it is read-only.
 * @retval MESHSYNC_E_RESOURCE  The system is out of threads or file descriptors.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_start(meshsync_node *node,
                                                                    meshsync_error *error);

/**
 * Let other processes write to this node's folder, until the node is closed. They open it with
 * MESHSYNC_MODE_CLIENT, and must run as the same user or as root. Calling this again does nothing.
 *
 * The node serves a socket, which the file commit.address in its folder names. Clients need write
 * access to that file. If the disk is too full for the file, the call succeeds and creates it
 * later. Sharing costs nothing while no client is attached.
 *
 * A client has the owner's identity and reads its own writes. These calls need the owner, and
 * return MESHSYNC_E_READ_ONLY in a client: listening, LAN discovery, port mapping, and
 * starting on an event loop. If the owner dies, a client's commit that was in progress returns
 * MESHSYNC_E_IO, and may or may not have been made. Later calls use the next owner, or return
 * MESHSYNC_E_UNREACHABLE. Reads continue. See docs/guides/embedding.md.
 *
 * @param containers  0 to serve this network namespace only. 1 to serve any container that mounts
 *     the folder. The folder then holds the socket commit.sock, which some copy tools refuse.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE      `containers` is 1, but the node already shares without it.
 * @retval MESHSYNC_E_READ_ONLY  The node is read-only or a client.
 * @retval MESHSYNC_E_IO         The socket cannot be created. The node keeps working.
 * @retval MESHSYNC_E_RESOURCE   The system is out of threads or file descriptors.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_share(meshsync_node *node,
                                                                    int32_t containers,
                                                                    meshsync_error *error);

/**
 * Check that a node can still store its data, files and mailboxes, as for a liveness probe. A full
 * disk or store passes, because a restart would not help. A client reports on the folder's owner.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_IO           The disk is failing. The node resumes when the disk works again.
 * @retval MESHSYNC_E_STATE        The node must be closed and opened again. For example, its files
 *                                 were deleted or replaced, or the disk has failed for 30 seconds.
 * @retval MESHSYNC_E_READ_ONLY    The node is read-only.
 *
 * @threads Any. May wait for the disk or, in a client, for the owner.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_check(meshsync_node *node,
                                                                    meshsync_error *error);

/** The size of a program's name, including the terminating zero. */
#define MESHSYNC_PROGRAM_BYTES_MAX 20

/** The process that has a folder open for writing. */
typedef struct meshsync_owner_info {
    size_t size;     /**< Set this to the sizeof of the struct. */
    uint64_t up_ms;  /**< Time since the owner opened the folder, in milliseconds. */
    int32_t pid;     /**< The owner's process id, or 0 if it is unknown. */
    int32_t shared;  /**< 1 if the owner serves clients. */
    int32_t started; /**< 1 if the owner has started networking. */
    char program[MESHSYNC_PROGRAM_BYTES_MAX]; /**< The name of the owner's program, or "". */
} meshsync_owner_info;

/**
 * Describe the owner of a node's folder, which may be the node itself. A read-only node, and a
 * client that the owner does not answer, learn only `pid` and `program`; the rest is then 0.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  No process has the folder open for writing.
 *
 * @threads Any. In a client, blocks until the owner answers, for 10 seconds at most.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_owner(meshsync_node *node,
                                                                    meshsync_owner_info *info,
                                                                    meshsync_error *error);

/**
 * Close a node. The node notifies its peers, finishes the writes in progress and releases all its
 * resources. Passing NULL is a harmless no-op.
 *
 * Other threads must not be inside a call on the node, unless that call is blocked in a wait.
 * Commits that have no result yet return MESHSYNC_E_CANCELLED. The node's spaces, transactions,
 * snapshots, scans, feeds, watches and queues are closed with it. Later calls on any of these
 * handles, or on the node, return MESHSYNC_E_CANCELLED.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_IN_CALLBACK  The call was made from a callback of this node and did nothing.
 *                                 Use meshsync_node_close_async() instead.
 * @retval MESHSYNC_E_CANCELLED    The node is already closed.
 *
 * @threads Any except the network thread. If the node uses the application's event loop, that loop
 *     must not be running. Blocks until the node is closed, for a few seconds at most. Uploads to a
 *     storage get up to 20 seconds more; see meshsync_storage_wait().
 * @since 0.1
 */
MESHSYNC_API meshsync_status meshsync_node_close(meshsync_node *node);

/** Called once when an asynchronous close has finished. The node has been freed by then. */
typedef void (*meshsync_close_fn)(void *user);

/**
 * Close a node without blocking. Use this function in callbacks, and for a node that runs on the
 * application's event loop. That loop keeps running. @p callback may be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  The node is already closing.
 *
 * @threads The loop's thread if the node runs on the application's event loop, otherwise any.
 * @since 0.1
 */
MESHSYNC_API meshsync_status meshsync_node_close_async(meshsync_node *node,
                                                       meshsync_close_fn callback, void *user);

/**
 * Release the locks and sockets that a child process has inherited from its parent's nodes.
 *
 * Call this in a child that continues without exec, immediately after fork() and before the child
 * opens or closes any descriptor. Otherwise the parent's folder stays locked, and its connections
 * stay open, until the child exits. The parent and its nodes are not affected. The function does
 * nothing in a process that has inherited no node, or that has opened a node itself.
 *
 * @threads Any. Does not block. Async-signal-safe.
 * @since 0.2
 */
MESHSYNC_API void meshsync_process_forked(void);

/**
 * Get the node id, which is the public key of the device.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API meshsync_status meshsync_node_id(const meshsync_node *node,
                                              uint8_t id[MESHSYNC_NODE_ID_BYTES]);

/**
 * Write a consistent backup of the whole node to a new file with mode 0600. The backup includes the
 * node's identity key, the addresses of its peers, and the files that it keeps, except those in a
 * cold tier. The node keeps working during the backup. For options, see bundle.h.
 *
 * @param[in] file  The path of a new file, or a stream: a FIFO, a device, "/dev/stdout" or
 *                  "/dev/fd/N". For a stream, the node's folder temporarily needs enough free space
 *                  for one copy of the store.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS     The file already exists or is a directory.
 * @retval MESHSYNC_E_INVALID    The stream is a terminal.
 * @retval MESHSYNC_E_REFUSED    A synced folder or a pushed path would publish the file, and the
 *                               node is not encrypted.
 * @retval MESHSYNC_E_NOT_FOUND  A file of the node is unreadable. No backup is left behind.
 * @retval MESHSYNC_E_IO         Writing failed. No file is left behind.
 * @retval MESHSYNC_E_DISK_FULL  The backup does not fit. No file is left behind.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_backup(meshsync_node *node,
                                                                     const char *file,
                                                                     meshsync_error *error);

/**
 * Restore a node from a backup into a folder that is empty or does not exist.
 *
 * The restored node numbers its changes in a new sequence (an epoch). They therefore cannot collide
 * with changes that the original node replicated after the backup, and no change is lost or applied
 * twice. Change feed cursors of the original node are not valid in the restored node. The restored
 * node dials the peers that the original knew, unless the backup was made by release 0.1 or 0.2;
 * see meshsync_known_peers().
 *
 * @param[in] file  A file, or a stream such as a FIFO or "/dev/stdin".
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS         The folder is not empty.
 * @retval MESHSYNC_E_STORE_CORRUPT  The file is damaged or is not a backup.
 * @retval MESHSYNC_E_STORE_VERSION  The backup has the format of a later release.
 * @retval MESHSYNC_E_IO             Reading or writing failed, or @p file is a directory.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_restore(const char *file,
                                                                 const char *folder,
                                                                 meshsync_error *error);

/**
 * Change the most verbose level that an open node logs; see meshsync_options.log_level.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  @p level is not an enum meshsync_log_level.
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_set_log_level(meshsync_node *node,
                                                                            int32_t level,
                                                                            meshsync_error *error);

/**
 * Count the peer addresses that the node in a folder has saved for its next start. A node with no
 * saved address syncs only after meshsync_peer_add() or meshsync_node_lan(), or when a peer dials
 * it.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND   The folder does not exist.
 * @retval MESHSYNC_E_IO          Reading failed.
 * @retval MESHSYNC_E_PERMISSION  The system denied access.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_known_peers(const char *folder,
                                                                     uint32_t *count,
                                                                     meshsync_error *error);

/**
 * Move a store that cannot be repaired out of the way. This renames data.mdb to data.mdb.damaged-1,
 * or to the next free number. Nothing is deleted.
 *
 * The identity key stays in place, so the next node opened in the folder is the same device with an
 * empty store. That node must join its spaces again with a ticket. It then receives all data from
 * its peers, including its own earlier writes. It numbers its new changes in a new sequence (an
 * epoch). Data that was never replicated remains only in the renamed file.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND     The folder contains no store.
 * @retval MESHSYNC_E_STORE_LOCKED  A writer has the store open.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_set_aside(const char *folder,
                                                                   meshsync_error *error);

/**
 * Return the release of the loaded library: the MESHSYNC_VERSION_STRING that it was built with.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API const char *meshsync_version(void);

/**
 * Return the release of the loaded library: the MESHSYNC_VERSION_NUMBER that it was built with.
 *
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API int32_t meshsync_version_number(void);

/**
 * Return one line of JSON with the versions of the library, the store format, the change format,
 * the protocol and the dependencies.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API const char *meshsync_build_info(void);

MESHSYNC_END_DECLS

#endif
