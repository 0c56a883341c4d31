/* SPDX-License-Identifier: Apache-2.0 */
/* The object of one folder, its work queues, and helpers that the parts of the module share. Only
 * the folder thread uses them. */
#ifndef MSY_FOLDER_COMMON_H
#define MSY_FOLDER_COMMON_H

#include "content_store/content_store.h"
#include "files/files.h"
#include "folder/record.h"
#include "node/node.h"
#include "store/resident.h"
#include "system/clock.h"

enum {
    MSY_FOLDER_CLOSED_MS = 200,       /* A closed file has settled after this time, */
    MSY_FOLDER_IDLE_MS = 1000,        /* and any file after this time without a write. */
    MSY_FOLDER_COPYING_MS = 60000,    /* An old copy is complete after this time without a file. */
    MSY_FOLDER_COPY_PAUSE_MS = 2000,  /* The same, for files that look new by their mtimes. */
    MSY_FOLDER_FEW_DELETIONS = 16,    /* A number that is far below any delete guard. */
    MSY_FOLDER_SMALL_BYTES = 4096,    /* An edit of such a file waits for earlier new files. */
    MSY_FOLDER_DEPARTED = 16,         /* Removed files that are remembered, */
    MSY_FOLDER_SAMPLES = 16,          /* each with this many hashes of its bytes. */
    MSY_FOLDER_GROUP_FILES_MAX = 1000 /* More files than this are bulk work. */
};

#define MSY_FOLDER_PUBLISH_TEXT "or approve the publication"

/* The stored part of a folder that can change while it runs. */
struct msy_folder_progress {
    struct msy_folder_totals totals;
    uint64_t store_id;   /* Of the node's store, with whose state the records were synced. */
    uint64_t erasure;    /* Identifies the last erasure that was carried out here. */
    uint64_t next_slot;  /* Names the files in .meshsync. Its upper bits are a Unix time. */
    uint64_t serial;     /* The value of `next_slot` that .meshsync/serial has at least. */
    uint64_t merge_ms;   /* The Unix time at which the merge began, or 0 after its end. */
    uint64_t copy_ms;    /* In a merge, files that were written after this Unix time are new. */
    uint64_t gap_ms;     /* Identifies the last loss of history after which the records began. */
    uint64_t dated_ms;   /* The last merge's `copy_ms`, for the files that it ignored. */
    uint64_t private_ms; /* The Unix time at which the marks were found to be lost, or 0. */
    /* Where the marker was last seen (folder/rebuild.c), or 0. */
    uint64_t directory_id, mount_id;
    uint32_t ignore_crc; /* Of the patterns under which all files were last examined, or 0. */
    uint32_t generation; /* Increases when the content store has forgotten the files. */
    bool needs_setup;    /* The collection and its guard may not exist yet. */
    bool awaits_peer;    /* The directory may be newer than the node's store. */
    bool may_be_ahead;   /* It may also be newer than the member with which the node caught up. */
    bool takes_over;     /* The merge continues the copy of another node. */
    bool began_empty;    /* The collection had no files when the last merge began. */
};
enum { MSY_FOLDER_SLOT_SHIFT = 20 };

/* See folder/capture.h. */
struct msy_folder_capture {
    uint64_t began_ms;           /* The Unix time at which a tag was requested, or 0. */
    uint64_t patience_ms;        /* How much longer it may wait for writers. */
    uint64_t rest_ms;            /* Afterwards, events wait until this monotonic time. */
    struct msy_tag_risks *risks; /* Set in the last round. */
    bool is_for_archive, is_first_round, has_read_events, has_missed;
};

/* A file that may hold a key. Each retry would otherwise decompress it again. */
struct msy_folder_refusal {
    struct msy_disk_stamp stamp;
    const char *problem; /* Static, or NULL. */
};
enum { MSY_FOLDER_REFUSALS_MAX = 31 }; /* By inode. Such files are rare. */

struct msy_folder {
    /* Settings. */
    meshsync_space *space;
    uint8_t space_id[MESHSYNC_SPACE_ID_BYTES];
    uint8_t id[16];
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    char directory[MESHSYNC_FILE_PATH_BYTES_MAX];
    char work_dir[MESHSYNC_FILE_PATH_BYTES_MAX]; /* Or "" for the node's directory. */
    struct msy_buf local_ignore;                 /* Zero-terminated text. */
    bool is_restored; /* Known only from a backup. It has no rows, and does nothing. */
    bool all_links, all_modes, receive_only, no_guard;
    bool is_from_0_4;     /* It keeps that release's limit in bytes. */
    uint64_t guard_bytes; /* As in meshsync_folder_options. */

    struct msy_folder_progress progress, saved;
    struct msy_alloc *alloc;
    const _Atomic bool *is_stopping;
    struct msy_folder_refusal refusals[MSY_FOLDER_REFUSALS_MAX];
    struct msy_rows rows;
    struct msy_store_resident rows_resident, node_resident;
    uint64_t yields; /* In this step. */
    struct msy_disk disk;
    struct msy_cstore *contents;
    meshsync_snapshot *snapshot; /* A handle, or NULL. Closed before anything slow. */
    meshsync_feed *feed;         /* NULL until the collection has been scanned. */
    /* For folder/versions.c: the change that was read last in `snapshot`, unless `lsn` is 0. */
    struct msy_folder_last_change {
        uint64_t lsn, hlc;
        uint8_t store_id[MSY_CONTEXT_STORE_BYTES], device[MESHSYNC_NODE_ID_BYTES];
    } last_change;
    struct msy_folder_watch *watch;
    struct msy_folder_capture capture;
    struct msy_folder_guard *guard;
    struct msy_folder_stall { /* For folder/stall.c. The times are monotonic. */
        uint64_t stalled_ms, check_ms, peers_ms;
        uint32_t state;
    } stall;
    uint64_t unsent_deletions; /* Local ones that were waiting when the folder last rested. */
    struct msy_folder_linger *linger;  /* NULL until it is needed. */
    struct msy_read_ahead *read_ahead; /* The same, in each step. */
    int inotify;
    uint8_t watch_state; /* enum meshsync_folder_watch */
    /* For folder/permissions.c. Each has no ACL, and serves for a millisecond. */
    struct msy_folder_last_directory {
        uint64_t hash, read_ms;
        uint32_t mode, uid, gid;
    } last_directories[8];
    /* For folder/origin.c: the last restricted files to go. Each may be half of a rename. */
    struct msy_folder_departed {
        uint64_t until_ms;
        struct msy_folder_content content;
        uint32_t restriction, samples[MSY_FOLDER_SAMPLES];
        char local[256];
    } departed[MSY_FOLDER_DEPARTED];

    struct msy_buf ignore;         /* Compiled patterns. */
    struct msy_buf former_ignore;  /* The previous ones, during the scan after a change. */
    struct msy_buf ignore_sets;    /* The texts of the patterns (folder/patterns.c), */
    struct msy_buf ignore_sources; /* and the zero-terminated paths of their keys. */
    const char *lacks_ignore;      /* Why .meshignore lets no file be added, or NULL. */
    uint64_t plain_directory;      /* Hash of a directory that holds no files back, in this step. */
    uint32_t ignore_crc;
    bool has_ignore;         /* False if the patterns must be compiled again. */
    bool has_foreign_ignore; /* The next change of the patterns is not the user's. */
    bool has_marks;          /* See folder/private.h. */
    bool is_recovered, may_write, may_delete, is_erasing;
    bool is_revoked;   /* This device is no longer a member. */
    bool is_behind;    /* It only installs files, until the node has caught up (folder/refill.h). */
    bool is_refilling; /* The user is restoring a directory that has lost its marker. */
    bool has_leftovers;  /* In .meshsync/new. */
    bool has_removed;    /* A name may have become free. */
    bool has_shared;     /* The content store has updates on which the rows depend. */
    bool lacks_contents; /* The content store was fetching something when the last scan began. */
    bool has_new_contents;
    bool is_beside_store; /* Files can be renamed from the content store into the folder. */
    bool is_tight;        /* The pending files may not fit into the budget of the content store. */
    bool is_guard_known;  /* The guard has decided about all queued deletions. */
    bool is_settling;     /* Some changed paths are not queued yet. */
    uint64_t missing;     /* Number of missing files since the queue of removals was empty. */
    uint64_t first_missing_ms;
    uint64_t missing_ms;  /* When a file last went missing, or was found under a new name. */
    bool is_hurried;      /* A caller waits, so closed files need no time to settle, */
    uint64_t hurried_ms;  /* if they were written before this Unix time. */
    bool awaits_guard;    /* The guard has not reviewed its holds since that call. */
    uint64_t watched_ms;  /* The Unix time up to which inotify events have been read. */
    uint64_t copying_ms;  /* Until when an old copy may still be arriving, or 0. */
    uint64_t released;    /* Number of files released so far. */
    uint64_t directories; /* The next position for MSY_ROW_DIRECTORY. */

    /* For folder/rebuild.c and folder/layout.c. The times are monotonic. */
    struct msy_folder_rebuild {
        uint64_t entries, changed_ms, survey_ms;
    } rebuild;
    uint64_t layout_ms, git_ms;
    int64_t exclude_ns; /* The ctime with which .git/info/exclude was last checked. */

    /* What folder/stale.h goes by. */
    uint64_t erased_ms;        /* The Unix time of the collection's last erasure, or 0, */
    uint64_t erased_lsn;       /* among the erasures up to this one. */
    uint8_t erased_keys[1024]; /* A hash filter of their keys (folder/erased_edits.h). */
    bool is_compacted;         /* The history may lack versions of the collection. */
    bool has_new_mtimes; /* The directory was copied without its mtimes since the last scan. */
    bool has_held;       /* There may be hints of held files. */
    bool has_worked;     /* Since the node was opened. */

    /* What folder/old.h goes by. */
    uint64_t old_indexed; /* The slot up to which MSY_ROW_LAST_OLD is filled. */
    int64_t old_arrived;  /* Bytes that have arrived, less those that they have displaced. */
    uint64_t old_trim_ms; /* The earliest time to displace files again. */
    uint64_t old_splits;  /* The content store's count when files were last given up. */
    uint64_t old_shed_ms; /* The earliest time to do that again. */

    uint64_t added_ms; /* The Unix time at which a new file was last committed. */
    /* What folder/sequence.h has found out in this step. */
    struct msy_folder_unfinished {
        uint64_t count; /* Local changes that wait. */
        bool has_edits, has_deletions;
        bool is_edit_settling, awaits_peer;
        char path[80]; /* The start of an open file that they wait for, or "". */
    } unfinished;

    /* What folder/order.h goes by. */
    char awaited[80];  /* The start of a path that deletions or edits wait for, or "". */
    bool has_gates;    /* False if there is certainly none. */
    bool lacks_rounds; /* Since the last poll, keys without files may have been deleted. */
    bool has_waiting_deletions, lacks_space;
    bool is_bulk; /* The last batch was full. */

    /* See meshsync_folder_info. Other threads read these two. */
    _Atomic uint64_t work_done_bytes, work_total_bytes;
    uint64_t work_start_bytes; /* The total before the current file. */

    /* Monotonic times at which work is due. */
    uint64_t scan_ms, later_ms, pending_ms, retry_ms, old_ms, leaving_ms;
    uint64_t scan_earliest_ms, pending_earliest_ms;

    /* The outcome of the last step. */
    int32_t state;
    meshsync_error reason;
    bool has_queued;
    struct msy_folder_totals reported; /* By the last events. */
};

static inline bool msy_folder_ok(const struct msy_folder *folder)
{
    return msy_rows_ok(&folder->rows);
}
static inline void msy_folder_due(uint64_t *due_ms, uint64_t at_ms)
{
    *due_ms = at_ms < *due_ms ? at_ms : *due_ms;
}

/* Reads the settings of folder rows.number. Returns false if it has none. */
bool msy_folder_load(struct msy_folder *folder);
void msy_folder_decode_settings(struct msy_folder *folder, meshsync_bytes value);
/* Writes or deletes the copy of the settings in the content store, from where backups take it. */
void msy_folder_copy_settings(struct msy_folder *folder, bool exists);
void msy_folder_put_settings(struct msy_folder *folder);
/* Makes the content store and the rows durable. */
bool msy_folder_save(struct msy_folder *folder);
/* Call this between the items of a long loop. It resets the arena, saves a large transaction, and
 * returns false if the work must end. */
bool msy_folder_yield(struct msy_folder *folder);
/* msy_folder_yield(), and then msy_rows_next(). */
bool msy_folder_next(struct msy_folder *folder, struct msy_row *row);
void msy_folder_clear(struct msy_folder *folder, enum msy_row_kind kind);
void msy_folder_close_snapshot(struct msy_folder *folder);
/* Prepares a call of the content store that reads `size` bytes. */
struct msy_cstore_progress msy_folder_long_call(struct msy_folder *folder, uint64_t size);

enum { MSY_FOLDER_MARKER_BYTES = 80 };
#define MSY_FOLDER_SERIAL MSY_FOLDER_META "/serial"
#define MSY_FOLDER_MARKER MSY_FOLDER_META "/id"
/* Gets the text of .meshsync/id. The part up to its last space depends only on the space. */
void msy_folder_marker(const struct msy_folder *folder, char text[MSY_FOLDER_MARKER_BYTES]);
/* Opens the directory again, and returns true if it has the folder's marker. */
bool msy_folder_attach(struct msy_folder *folder);

/* Returns the absolute path of a local one, which may be in the working directory. */
const char *msy_folder_absolute(struct msy_folder *folder, const char *local);
/* Like msy_disk_stat(), but a file whose name is spelled differently does not count. */
int msy_folder_stat(struct msy_folder *folder, const char *local, struct msy_disk_stamp *stamp);
/* Returns the path under which the disk knows, or would know, a file. */
const char *msy_folder_spell(struct msy_folder *folder, const char *local, int *result);
/* True if a file with this stamp still holds the content of `copy`, which may be NULL. */
bool msy_folder_is_unchanged(const struct msy_folder *folder, const struct msy_folder_copy *copy,
                             const struct msy_disk_stamp *stamp);
bool msy_folder_is_ignored(const struct msy_folder *folder, const char *path, bool is_directory);
/* Returns "" at the top. */
const char *msy_folder_parent(struct msy_folder *folder, const char *path);
const char *msy_folder_labelled(struct msy_folder *folder, const char *path, const char *label);
const char *msy_folder_slot(struct msy_folder *folder, const char *directory, uint64_t slot);
const char *msy_folder_errno_text(struct msy_folder *folder, const char *what, int errno_value);
/* Formats a time for a file name, as in "2026-12-21 14.03". */
const char *msy_folder_time_text(struct msy_folder *folder, uint64_t unix_ms);
/* Raises MESHSYNC_EVENT_FOLDER. */
void msy_folder_notify(struct msy_folder *folder, const char *message);

/* Sets folder->contents, outside a step. */
bool msy_folder_open_contents(struct msy_folder *folder);
/* True if the content store may use the file as a copy of its content. */
bool msy_folder_is_shared(const struct msy_folder_copy *copy);
/* Tells the content store that the file is at `local`. Returns false if it must be hashed first. */
bool msy_folder_share(struct msy_folder *folder, const struct msy_folder_copy *copy,
                      const char *local);
void msy_folder_unshare(struct msy_folder *folder, const struct msy_folder_copy *copy,
                        const char *local);
struct msy_cstore_info msy_folder_content_info(struct msy_folder *folder,
                                               const struct msy_content_root *root);
/* Returns true if the content is here, and otherwise makes sure that it is being fetched. */
bool msy_folder_fetch(struct msy_folder *folder, const struct msy_content_root *root);

/* Ends the effect of msy_folder_fetch() on the budget, for a content that will not be installed. */
void msy_folder_stop_awaiting(struct msy_folder *folder, const struct msy_content_root *root);

enum msy_queued_flag {
    MSY_QUEUED_CLOSED = 1,   /* The file's writer has closed it. */
    MSY_QUEUED_MISSING = 2,  /* The file was deleted here. */
    MSY_QUEUED_APPROVED = 4, /* The delete guard does not apply. */
    MSY_QUEUED_RETRY = 8,    /* An update of the disk has just failed. */
    MSY_QUEUED_OPEN = 32     /* The file was written to, and inotify has reported no close. */
};
/* Queues a key for examination. A queued row holds u8 flags and the path. A key is in at most one
 * of the queues other than MSY_ROW_LATER, so a batch examines it only once. */
void msy_folder_enqueue(struct msy_folder *folder, enum msy_row_kind queue,
                        const struct msy_folder_record *record, uint32_t flags);
/* Changes a row of a queue in place. */
void msy_folder_add_flags(struct msy_folder *folder, const struct msy_row *row, uint32_t flags);
/* Queues a key again once the queues are empty and `delay_ms` have passed. */
void msy_folder_postpone(struct msy_folder *folder, const struct msy_folder_record *record,
                         uint32_t flags, uint64_t delay_ms);
/* Reads the record of a queued row, and returns the row's flags. */
uint32_t msy_folder_queued(struct msy_folder *folder, meshsync_bytes key, meshsync_bytes value,
                           struct msy_folder_record *record);
/* Queues the keys of an index, or only those with record.is_retried. */
void msy_folder_enqueue_index(struct msy_folder *folder, enum msy_row_kind index,
                              bool only_retried);
/* Postpones the keys above `path` that have files, which may have to give way to it or return. */
void msy_folder_postpone_parents(struct msy_folder *folder, const char *path);

enum { MSY_FOLDER_HINT_BYTES = 16 };
/* Computes the prefix of the hints for a content. */
meshsync_bytes msy_folder_hint(const struct msy_folder_content *content,
                               uint8_t hint[MSY_FOLDER_HINT_BYTES]);
/* Finds the file that had this inode, among those that are queued for removal. */
bool msy_folder_find_moved(struct msy_folder *folder, uint64_t inode,
                           struct msy_folder_copy *moved);

#endif
