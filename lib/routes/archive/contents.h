/* SPDX-License-Identifier: Apache-2.0 */
/* What bundles and backups share: the state of one call, and writing contents as DATA frames
 * (docs/internals/archive-format.md). Call these functions without the turn. */
#ifndef MSY_ARCHIVE_CONTENTS_H
#define MSY_ARCHIVE_CONTENTS_H

#include <meshsync/bundle.h>

#include "archive/elsewhere.h"
#include "archive/working_files.h"
#include "content_store/links.h"
#include "files/api_call.h"
#include "files/archive_import.h"
#include "files/frames.h"

/* The flags of the calls that write contents. */
enum {
    MSY_ARCHIVE_WRITE_FLAGS =
        MESHSYNC_ARCHIVE_CONTENT | MESHSYNC_ARCHIVE_NO_CONTENT | MESHSYNC_ARCHIVE_ANYWAY
};

struct msy_files_archive {
    struct msy_content_call call; /* For its options, progress and error. */
    meshsync_node *node;          /* NULL in a restore. */
    meshsync_space *space;        /* The one that was acquired last. */
    bool has_contents;            /* The caller wants them to be written. */
    bool is_backup;               /* False for a bundle or an export. */
    bool has_storage;             /* Set for a bundle, which must also have the files there. */
    uint64_t was_relay;           /* As in meshsync_backup_info. */
    struct msy_files_archive_counts counts;
    struct msy_frames frames;
    struct msy_exporter *exporter;
    struct msy_working_files *working;
    struct msy_needed_files *needed_files; /* Those that a backup needs, by space. */
    struct msy_elsewhere *elsewhere;       /* While a backup with files handles a space, or NULL. */
    meshsync_error fetch_failure;          /* Why the last fetch for a bundle failed, or OK. */
    char gap[120]; /* Names the first things that the archive lacks, or is "". */
    bool has_more_gaps;
    bool lacks_directory; /* A file of a folder whose directory is missing could not be fetched. */
    struct msy_thread_guard guard;
};

/* Checks the arguments. Always end the call. */
meshsync_status msy_files_archive_begin(struct msy_files_archive *archive, const char *file,
                                        const meshsync_content_options *options, uint64_t allowed);
/* Keeps the node open until the call ends. */
meshsync_status msy_files_archive_enter(struct msy_files_archive *archive, meshsync_node *node);
/* Turns success into MESHSYNC_REASON_FOLDER_INCOMPLETE if the written archive has gaps. */
meshsync_status msy_files_archive_end(struct msy_files_archive *archive, meshsync_status status,
                                      const char *what, meshsync_error *error);
/* Reports the progress if that is due. Returns E_CANCELLED if the call must end. */
meshsync_status msy_files_archive_tick(struct msy_files_archive *archive);
/* Commits the saved files of a space, and notes those that it misses as gaps. So is a failure,
 * which must not prevent the archive. Returns only E_CANCELLED and E_NO_MEMORY. */
meshsync_status msy_files_archive_capture(struct msy_files_archive *archive, meshsync_space *space);
/* Notes as a gap a file that was replaced, or is gone from its folder. `place` may be NULL. */
void msy_files_archive_add_changed(struct msy_files_archive *archive,
                                   const struct msy_cstore_place *place);
/* Gets the files of a space, or NULL if it has no content store. Release them afterwards. */
meshsync_status msy_files_archive_acquire(struct msy_files_archive *archive, meshsync_space *space,
                                          struct msy_files_space **own);
/* Waits until the worker knows all references, syncs the store, and gets the number of missing
 * contents as left_count, and the size of the complete ones as done_bytes. */
meshsync_status msy_files_archive_index(struct msy_files_archive *archive, meshsync_space *space,
                                        struct msy_files_state *state);

/* Starts to write or read a sequence of frames. */
void msy_files_archive_seek(struct msy_files_archive *archive, const struct msy_file *file,
                            uint64_t at);
/* Writes a content, without the chunks of `base` unless its size is 0. A content whose bytes are
 * gone or damaged counts as missing, or is a failure if it is still needed. */
meshsync_status msy_files_archive_put(struct msy_files_archive *archive, struct msy_cstore *store,
                                      const struct msy_cstore_info *info,
                                      const struct msy_content_root *base);
/* Writes a patch in place of its target. Returns E_NOT_FOUND if it is gone or damaged. */
meshsync_status msy_files_archive_put_patch(struct msy_files_archive *archive,
                                            struct msy_cstore *store,
                                            const struct msy_cstore_link *link);
/* True if the archive may lack a content that it should have. May note that as a gap. */
bool msy_files_archive_spares(struct msy_files_archive *archive, const struct msy_cstore_info *info,
                              const struct msy_cstore_place *place);
/* Fails because the file at `place` cannot be read. If the directory of its folder is missing, this
 * only notes a gap, so that the rest is saved. */
meshsync_status msy_files_archive_lost(struct msy_files_archive *archive,
                                       const struct msy_cstore_place *place);
/* Finds out whether a content is live or tagged. */
meshsync_status msy_files_archive_is_current(const struct msy_files_archive *archive,
                                             struct msy_cstore *store,
                                             const struct msy_cstore_info *info, bool *is_current);
/* Fails for a content that cannot be read, unless the archive may lack it. */
meshsync_status msy_files_archive_check_lacking(struct msy_files_archive *archive,
                                                struct msy_cstore *store,
                                                const struct msy_cstore_info *info);
/* Ends the current DATA frame, if any. */
meshsync_status msy_files_archive_flush(struct msy_files_archive *archive);
/* Ends the frames, and syncs the file. */
meshsync_status msy_files_archive_finish(struct msy_files_archive *archive);
/* Reports the progress in the frame that was read last, which must be DATA, and gets its
 * records. */
meshsync_status msy_files_archive_records(struct msy_files_archive *archive, uint8_t type,
                                          meshsync_bytes *records);

#endif
