/* SPDX-License-Identifier: Apache-2.0 */
/* Looks on the disk for evidence that a deletion is ordinary work. What cannot be read is no
 * evidence, so an error can only cause a hold. */
#ifndef MSY_FOLDER_SUCCESSOR_H
#define MSY_FOLDER_SUCCESSOR_H

#include "folder/common.h"

/* Deleted entries of one series. An entry is a file or a whole directory. */
struct msy_removed {
    uint64_t entries, files, bytes;
    uint64_t transient; /* Entries that came and went while earlier deletions waited. */
    uint64_t after_ms;  /* The Unix time since which a finished successor must have changed. */
};

struct msy_successor_search {
    struct msy_folder *folder;
    uint64_t budget; /* Directory entries that may still be read. */
    bool is_directory;
    bool has_rotated; /* The series has had a successor before. */
};

/* Identifies the series of the first `len` bytes of a path: the entries of one directory whose
 * names differ only in numbers. */
uint64_t msy_entry_series(const char *path, size_t len);
/* Returns the number of successors, or 0 if they are too few. `entry` is one of the removed. */
uint64_t msy_successors_find(struct msy_successor_search *search, const char *entry,
                             const struct msy_removed *removed);
/* Returns the successor of a deleted entry if it is still being written and the series has no
 * finished entry, or else NULL. With `needs_commit`, only committed files are finished. */
const char *msy_successor_unfinished(struct msy_successor_search *search, const char *entry,
                                     bool needs_commit);
/* True for a name under which programs write an entry before they rename it. */
bool msy_entry_is_temporary(const char *path);
/* True if the entry was an object or a reference of a Git repository that still exists. */
bool msy_git_has_pruned(struct msy_folder *folder, const char *entry);
/* True if the last change of the entry's directory was a checkout. */
bool msy_git_has_checked_out(struct msy_successor_search *search, const char *entry,
                             uint64_t bytes);

#endif
