/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a share honest about its source, the folder or file from which it is filled. The sharer
 * publishes a notice beside the manifest, which is empty while the two are known to agree. */
#ifndef MESHNODE_SHARE_SOURCE_H
#define MESHNODE_SHARE_SOURCE_H

#include "base/share_copy.h"
#include "daemon/daemon.h"
#include "files/shared_file.h"
#include "share/sharing.h"
#include "values/values.h"

/* Starts the notice while the sharer reads its source. A number follows as a heartbeat. */
#define SOURCE_BUSY "reading "
#define SOURCE_WARNING "'%s' may be outdated, because on the sharer's machine %s"

enum { SOURCE_NOTICE_BYTES = 1024, SOURCE_POLL_MS = 150, SOURCE_HEARTBEAT_MS = 3000 };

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
/* Describes the share, before its file is read or written. */
meshsync_status source_mark(struct sharing *sharing, struct msy_share_marks *marks);
/* Records the source or a clone for later erasures. Without `marks`, only the path changes. */
meshsync_status source_note_copy(struct sharing *sharing, const char *path, bool is_source,
                                 const struct msy_share_marks *marks);
/* Copies the reference to a single file. Returns E_NOT_FOUND if it was deleted or erased. */
meshsync_status source_get_value(struct sharing *sharing, struct owned_value *value);
/* Stores the bytes of a described file as the only key of the share. */
meshsync_status source_store(struct sharing *sharing, const struct msy_shared_file *file,
                             const meshsync_content_options *options);
/* Returns true, after a warning, if the space is a share that may differ from its source. */
bool source_warn(struct cli_context *ctx, meshsync_space *space);

/* ---- source_watch.c ---- */
extern const struct daemon_service sources_service;
/* Makes the running service look for new shares. */
void sources_search(void);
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
