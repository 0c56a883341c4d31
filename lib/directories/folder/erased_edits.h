/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes the edits and renames of a file that were made without knowing of its erasure. They
 * may contain the erased data, so they stay on the device that has made them. */
#ifndef MSY_FOLDER_ERASED_EDITS_H
#define MSY_FOLDER_ERASED_EDITS_H

#include "folder/versions.h"
#include "state/erasure_list.h"

/* Adds the keys of an erasure to the filter that spares other keys a look at their history. */
void msy_erased_edits_note(struct msy_folder *folder, const struct msy_pathlog_change *erasure);
bool msy_erased_edits_may_apply(const struct msy_folder *folder, meshsync_bytes key);
/* True if the key got this content only by commits that did not know of its last erasure. */
bool msy_erased_edits_is_version(struct msy_folder *folder, meshsync_bytes key,
                                 const struct msy_folder_content *content);
/* True if the entry's first file is such a version, or an edit of one or of an erased one. */
bool msy_erased_edits_is_file(struct msy_folder *folder, const struct msy_folder_entry *entry);
/* True if a file that had this content under `key` is such a version, or an erased one. */
bool msy_erased_edits_was_erased(struct msy_folder *folder, meshsync_bytes key,
                                 const struct msy_folder_content *content);
/* True if the entry's first file has left a key of record.origin concurrently with its erasure. */
bool msy_erased_edits_is_renamed(struct msy_folder *folder, const struct msy_folder_entry *entry);
/* True if the version is such a one, and must not become a file because it is none yet. */
bool msy_erased_edits_withholds(struct msy_folder *folder, const struct msy_folder_entry *entry,
                                const struct msy_folder_version *version);
/* Separates the keys in record.origin. No path has an empty name. */
#define MSY_ORIGIN_SEPARATOR "//"
#define MSY_ERASED_EDITS_TEXT                                                                      \
    "written without knowing of its erasure, so it may contain erased data: erase the key again, " \
    "or write it again"

#endif
