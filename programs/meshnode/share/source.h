/* SPDX-License-Identifier: Apache-2.0 */
/* The commands' use of a share's source, whose records are in sharer/source.h. */
#ifndef MESHNODE_SHARE_SOURCE_H
#define MESHNODE_SHARE_SOURCE_H

#include "daemon/daemon.h"
#include "share/sharing.h"
#include "sharer/watch.h"
#include "values/values.h"

#define SOURCE_WARNING "'%s' may be outdated, because on the sharer's machine %s"

/* ---- source.c ---- */
struct msy_source source_of(struct sharing *sharing);
/* Describes the share, before its file is read or written. */
meshsync_status source_mark(struct sharing *sharing, struct msy_share_marks *marks);
/* Copies the reference to a single file. Returns E_NOT_FOUND if it was deleted or erased. */
meshsync_status source_get_value(struct sharing *sharing, struct owned_value *value);
/* Returns true, after a warning, if the space is a share that may differ from its source. */
bool source_warn(struct cli_context *ctx, meshsync_space *space);

/* ---- source_watch.c ---- */
extern const struct daemon_service sources_service;
/* Call this before the node goes online, so that clones wait for edits made while it was down. */
void sources_prepare(struct daemon *daemon);
/* Updates the notices of a node that runs only for one round, after its folders were synced. */
void sources_publish(meshsync_node *node);

/* ---- outside_links.c ---- */
/* Names the links of a scanned folder whose targets are not shared. */
meshsync_status share_warn_of_links(struct sharing *sharing);

/* ---- clone_result.c ---- */
/* Finishes a writer's uploads, and reports how a complete copy differs from the source. */
int clone_conclude(struct sharing *sharing, const meshsync_folder_info *folder);

#endif
