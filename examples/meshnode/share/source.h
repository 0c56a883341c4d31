/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a share honest about its source, the folder or file from which it is filled. The sharer
 * publishes a notice beside the manifest, which is empty while the two are known to agree. */
#ifndef MESHNODE_SHARE_SOURCE_H
#define MESHNODE_SHARE_SOURCE_H

#include "daemon/daemon.h"
#include "files/shared_file.h"
#include "share/sharing.h"

/* Starts the notice while the sharer reads its source. A number follows as a heartbeat. */
#define SOURCE_BUSY "reading "

enum {
    SOURCE_NOTICE_BYTES = 1024,
    SOURCE_POLL_MS = 150,
    SOURCE_REACTION_MS = 400, /* A clone gives the sharer this long to notice a change. */
    SOURCE_HEARTBEAT_MS = 3000
};

/* ---- source.c ---- */
/* Returns false, with an empty notice, if the sharer publishes none. */
bool source_notice_read(meshsync_space *space, char notice[SOURCE_NOTICE_BYTES]);
/* Commits only if the notice differs. */
meshsync_status source_notice_write(meshsync_space *space, const char *notice,
                                    meshsync_error *error);
bool source_is_busy(const char *notice);
/* Stamps and hashes file->path. Returns false if it is unreadable. */
bool source_describe(struct msy_shared_file *file);
/* Records that the share agrees with the file as it was described. */
meshsync_status source_remember(struct sharing *sharing, const struct msy_shared_file *file);
/* Updates the path of a missing file whose directory has moved together with the node. */
void source_follow_rename(struct sharing *sharing, struct msy_shared_file *file);
/* Stores the bytes of a described file as the only key of the share. */
meshsync_status source_store(struct sharing *sharing, const struct msy_shared_file *file,
                             const meshsync_content_options *options);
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
struct clone_patience {
    uint64_t since_ms; /* When the notice last changed, or 0. */
    char notice[SOURCE_NOTICE_BYTES];
    bool has_waited; /* A source that never rests is awaited only once. */
};
/* Returns true while a clone that has caught up should wait for the sharer to read its source. */
bool clone_awaits_source(struct sharing *sharing, struct clone_patience *patience);
/* Finishes a writer's uploads, and reports how a complete copy differs from the source. */
int clone_conclude(struct sharing *sharing, const meshsync_folder_info *folder);

#endif
