/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the keys of a folder's collection as files. */
#ifndef MSY_FOLDER_VERSIONS_H
#define MSY_FOLDER_VERSIONS_H

#include "folder/common.h"

/* All that is known about one key. Its strings are in the arena of the rows. */
struct msy_folder_entry {
    struct msy_folder_record record;
    struct msy_folder_facts facts;
    const char *problem; /* Why a sibling is not among the versions, or NULL. */
    bool is_incomplete;  /* True if the key has too many versions. */
    struct msy_folder_dot {
        uint64_t lsn;
        uint32_t index;
        int32_t version;
    } * dots;
    uint32_t dots_count;
    uint8_t store_id[MSY_CONTEXT_STORE_BYTES];
    /* The files of `facts` as they were found, with the bytes of the inline ones. */
    struct msy_folder_copy found[MSY_FOLDER_KEY_FILES];
    const char *data[MSY_FOLDER_KEY_FILES];
};

/* Returns a view of the current state that shows expired values too, or NULL on failure. */
struct msy_view *msy_folder_view(struct msy_folder *folder);
/* Returns false if the value is not a file. Otherwise, data->data is NULL for a stored content. */
bool msy_folder_decode(struct msy_folder *folder, const meshsync_value *value, uint64_t hlc,
                       struct msy_folder_version *version, meshsync_bytes *data);
/* Reads the versions of entry->record.key, and learns the record's path from them. */
void msy_folder_read_versions(struct msy_folder *folder, struct msy_folder_entry *entry);
/* Returns the causal context of the superseded versions. */
meshsync_bytes msy_folder_context(struct msy_folder *folder, const struct msy_folder_entry *entry);
enum msy_handover { MSY_HANDOVER_NONE, MSY_HANDOVER_AWAITED, MSY_HANDOVER_DONE };
/* Says whether the key's file is here only until enough peers retain it. */
enum msy_handover msy_folder_handover(struct msy_folder *folder,
                                      const struct msy_folder_record *record);
bool msy_folder_is_wanted(struct msy_folder *folder, const struct msy_folder_entry *entry);
/* True if the record has a file for each live version of its key. */
bool msy_folder_has_all_versions(struct msy_folder *folder, const struct msy_folder_record *record);
/* True if a path is a directory by the keys below it. */
bool msy_folder_has_children(struct msy_folder *folder, const char *path);
/* Returns the topmost directory above a path that is no key and has none below it, or "". */
const char *msy_folder_deleted_parent(struct msy_folder *folder, const char *path);
/* True if the path has a key with this content, or with any value if `content` is NULL. */
bool msy_folder_is_live(struct msy_folder *folder, const char *path,
                        const struct msy_folder_content *content);
/* The same, but returns the bytes of an inline content, "" for another, or NULL for false. */
const char *msy_folder_live_data(struct msy_folder *folder, const char *path,
                                 const struct msy_folder_content *content);
/* True if the history of a path has the copy's content. If `since_ms` is not 0, this node must have
 * committed this very file since that Unix time. */
bool msy_folder_is_in_history(struct msy_folder *folder, const char *path,
                              const struct msy_folder_copy *copy, uint64_t since_ms);
/* Returns a reference to a stored content, in rows.value. */
meshsync_value msy_folder_value_of(struct msy_folder *folder, const struct msy_content_root *root);
/* Computes the root that identifies bytes in a struct msy_folder_content. */
void msy_folder_identify(struct msy_folder *folder, meshsync_bytes bytes,
                         struct msy_content_root *root);

#endif
