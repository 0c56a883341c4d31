/* SPDX-License-Identifier: Apache-2.0 */
/* The last synced state of a key, and the indexes and totals that are derived from it. */
#ifndef MSY_FOLDER_RECORD_H
#define MSY_FOLDER_RECORD_H

#include "folder/decide.h"
#include "folder/disk.h"
#include "folder/rows.h"

/* A file as it was when it last held a version of the key. */
struct msy_folder_copy {
    const char *local;
    struct msy_folder_content content;
    struct msy_disk_stamp stamp;
    uint32_t mode;       /* As in the reference. The file system may not support it. */
    uint32_t generation; /* The stamp is trusted only if this is the folder's generation. */
    bool is_conflict;
};

enum msy_folder_choice {
    MSY_CHOICE_RULES = 0,
    MSY_CHOICE_GET = 1,
    MSY_CHOICE_RELEASE = 2,
    MSY_CHOICE_IGNORED = 3 /* Was ignored when last examined, so a missing file deletes nothing. */
};

/* Problems that the next examination must recognize. These numbers are stored. */
enum msy_folder_wait {
    MSY_WAIT_NONE = 0,
    MSY_WAIT_OPEN = 1,    /* For the file's writer. `wait_time` is the Unix ms when that began. */
    MSY_WAIT_OUTDATED = 2 /* For the user. `wait_time` is the file's mtime in ns. */
};

/* The problems that callers treat specially, apart from holds. These numbers are stored. */
enum msy_folder_cause {
    MSY_CAUSE_OTHER = 0,
    MSY_CAUSE_WRITING = 1,     /* A program has the file open, and is writing it. */
    MSY_CAUSE_IDLE = 2,        /* A program has the file open, but has stopped writing it. */
    MSY_CAUSE_LINK_OUTSIDE = 3 /* The link may lead out of the folder. */
};

/* Why a file is not committed (folder/stale.h). These numbers are stored. */
enum msy_folder_hold {
    MSY_HOLD_NONE = 0,
    MSY_HOLD_UNKNOWN = 1, /* The history that would tell is missing. */
    MSY_HOLD_DELETED = 2, /* The file is a version of a deleted key. */
    MSY_HOLD_ERASED = 3,  /* The key was erased. */
    MSY_HOLD_UNREAD = 4,  /* The file could not be read during the merge. */
    MSY_HOLD_APPROVED = 5,
    MSY_HOLD_PRIVATE = 6,  /* The path has a mark (folder/private.h). */
    MSY_HOLD_NESTED = 7,   /* An ignore file in a subdirectory above it cannot be read. */
    MSY_HOLD_NODE = 8,     /* It is in the directory of a node. */
    MSY_HOLD_EXCLUDED = 9, /* An ignore file in a subdirectory names it. The record has no note. */
    MSY_HOLD_GIT = 10      /* It is in a Git work tree, and no ignore file is above it. */
};

struct msy_folder_record {
    meshsync_bytes key;
    const char *path; /* Only for display, unless it is safe and `key` is its key. */
    struct msy_folder_copy *copies;
    uint32_t copies_count;
    enum msy_folder_choice choice;
    uint32_t synced_mode; /* The file's mode if only peers have set it, so they may widen it. */
    uint32_t note;        /* 0, or MESHSYNC_FOLDER_PROBLEM, HELD, PENDING or ABSENT. */
    const char *detail;   /* The reason for a problem. */
    struct msy_content_root subject; /* The content that the note is about. */
    bool is_retried;                 /* The note may end without a change to the file or key. */
    enum msy_folder_cause cause;
    enum msy_folder_wait wait;
    uint64_t wait_time;
    enum msy_folder_hold hold;   /* Outlasts the note, as while the file is open or ignored. */
    struct msy_folder_copy held; /* The file to which `hold` applies. */
    const char *origin;          /* The file's previous keys here, the last one first, or NULL. */
    meshsync_bytes stored;       /* The row as it was read, or empty. */
};

struct msy_folder_totals {
    uint64_t records, copies, files, bytes, conflicts, renamed;
    uint64_t problems, held, pending, pending_bytes, absent, old_bytes;
    uint64_t open;  /* The problems with MSY_WAIT_OPEN. */
    uint64_t stale; /* The problems with MSY_WAIT_OUTDATED. Not stored. */
};

void msy_folder_copy_code(struct msy_row_codec *codec, struct msy_folder_copy *copy,
                          const char *path);
/* A key without a row gets an empty record. `key` is borrowed. */
void msy_folder_record_get(struct msy_rows *rows, meshsync_bytes key,
                           struct msy_folder_record *record);
/* Gets the record to which a local path belongs, and returns its copy there, if any. */
struct msy_folder_copy *msy_folder_record_at(struct msy_rows *rows, const char *local,
                                             struct msy_folder_record *record);
/* Stores a record, whose row must not have changed since it was read. */
void msy_folder_record_put(struct msy_rows *rows, struct msy_folder_record *record,
                           struct msy_folder_totals *totals);
bool msy_folder_record_has_path(const struct msy_folder_record *record);
struct msy_folder_copy *msy_folder_copy_find(const struct msy_folder_record *record,
                                             const char *local);
void msy_folder_copy_set(struct msy_rows *rows, struct msy_folder_record *record,
                         const struct msy_folder_copy *copy);
void msy_folder_copy_drop(struct msy_folder_record *record, const char *local);
/* Returns MESHSYNC_FOLDER_CONFLICT or MESHSYNC_FOLDER_RENAMED, or 0 for an ordinary file. */
uint32_t msy_folder_copy_kind(const struct msy_folder_record *record,
                              const struct msy_folder_copy *copy);

#endif
