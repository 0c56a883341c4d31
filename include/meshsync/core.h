/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file core.h
 * @brief The headers for replicated keys and values: nodes, spaces, reads, writes and peers.
 *
 * An application that needs no files, tables, relays or storages can include this header alone.
 * examples/mesh_node.c is a complete node that does so. It links the same library as any other
 * program, and the conventions in meshsync.h apply.
 *
 * The four lowest layers of the library implement these functions, except meshsync_node_backup()
 * and meshsync_restore(), which also copy files.
 */
#ifndef MESHSYNC_CORE_H
#define MESHSYNC_CORE_H

#include <meshsync/node.h>
#include <meshsync/options.h>
#include <meshsync/read.h>
#include <meshsync/space.h>
#include <meshsync/status.h>
#include <meshsync/sync.h>
#include <meshsync/types.h>
#include <meshsync/watch.h>
#include <meshsync/write.h>

#endif
