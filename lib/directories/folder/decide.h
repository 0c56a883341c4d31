/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides what to do about one key, without any I/O (docs/internals/folders.md).
 *
 * A version is identified by its content, not by the op that wrote it. A local edit supersedes the
 * siblings whose content the file had when it was last synced, which are the ones the user saw.
 */
#ifndef MSY_FOLDER_DECIDE_H
#define MSY_FOLDER_DECIDE_H

#include "wire/value_content.h"

enum {
    MSY_FOLDER_VERSIONS_MAX = 64, /* Distinct siblings of one key, each of which needs a file. */
    MSY_FOLDER_KEY_FILES = 2 * MSY_FOLDER_VERSIONS_MAX + 1
};

struct msy_folder_content {
    struct msy_content_root root; /* For an inline content, the id is the hash of its bytes. */
    enum msy_content_kind kind;   /* Never MSY_CONTENT_BYTES. */
};
bool msy_folder_content_equal(const struct msy_folder_content *a,
                              const struct msy_folder_content *b);

/* All siblings of the key that have one content. */
struct msy_folder_version {
    struct msy_folder_content content;
    uint32_t mode;
    int64_t mtime_ns;
    uint64_t hlc;
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    const char *data;   /* The zero-terminated bytes, or NULL if they are in the content store. */
    const char *local;  /* The path where it belongs, or NULL if it can have none. */
    bool is_available;  /* True if its bytes are on this node. */
    bool is_superseded; /* Set by msy_folder_decide_local(). */
};

enum msy_folder_verdict {
    MSY_FILE_SYNCED, /* Record the file as it is. */
    MSY_FILE_FORGET, /* The file is gone, and that deletes nothing. */
    MSY_FILE_PUT,
    MSY_FILE_DELETE,
    MSY_FILE_DEFER /* Changed too, but a transaction writes a key only once. */
};

/* A file that belongs to the key: at its own path, or under another name. */
struct msy_folder_file {
    const char *local;
    struct msy_folder_content base, now; /* As last synced, and as found. */
    uint32_t base_mode, mode;
    bool has_base, is_present;
    bool is_erased;                  /* True if its content was erased from the history. */
    enum msy_folder_verdict verdict; /* Set by msy_folder_decide_local(). */
};

/* An update of the disk. It removes `file` (if not -1), and writes `version` (if not -1). If both
 * have the same content, only the mode changes. */
struct msy_folder_update {
    int32_t version, file;
    bool keeps_content; /* The file may be the only copy of a live version. */
};

struct msy_folder_facts {
    struct msy_folder_version versions[MSY_FOLDER_VERSIONS_MAX]; /* The winner is first. */
    struct msy_folder_file files[MSY_FOLDER_KEY_FILES];
    struct msy_folder_update updates[MSY_FOLDER_VERSIONS_MAX + MSY_FOLDER_KEY_FILES];
    int32_t versions_count, files_count, updates_count;
    uint32_t mode_mask; /* The permission bits that are synced. */
    bool is_wanted;
    bool ignores_deletions; /* True to install missing files again. */
};

/* Returns the index of the version with this content, or -1. */
int32_t msy_folder_version_find(const struct msy_folder_facts *facts,
                                const struct msy_folder_content *content);
/* Judges the local changes. Returns true if there is something to commit. */
bool msy_folder_decide_local(struct msy_folder_facts *facts);
/* Lists the updates for a key that has nothing to commit. Each may run only if those before it
 * succeeded. Returns a version whose content must be fetched first, or -1. */
int32_t msy_folder_decide_updates(struct msy_folder_facts *facts);

#endif
