/* SPDX-License-Identifier: Apache-2.0 */
/* The requests that users make about the files of a folder. */
#ifndef MSY_FOLDER_COMMANDS_H
#define MSY_FOLDER_COMMANDS_H

#include "folder/versions.h"

enum msy_folder_command {
    MSY_FOLDER_GET,
    MSY_FOLDER_RELEASE,
    MSY_FOLDER_RESTORE,
    MSY_FOLDER_APPROVE,
    MSY_FOLDER_PUBLISH
};
/* Implements the public function of that name. On failure, see folder->reason. */
meshsync_status msy_folder_command(struct msy_folder *folder, struct msy_folder_entry *entry,
                                   enum msy_folder_command command, const char *pattern,
                                   uint64_t *count);
/* Runs steps until the queues are empty. It does not wait for contents. */
meshsync_status msy_folder_drain(struct msy_folder *folder, struct msy_folder_entry *entry);

struct msy_folder_position {
    uint32_t kinds;   /* Those that remain to be listed. */
    uint32_t key_len; /* Of the last row of the lowest kind, or 0 at its start. */
    uint8_t key[MSY_ROW_KEY_BYTES];
};
struct msy_folder_listing {
    struct msy_folder_position position;
    meshsync_folder_item_fn callback;
    void *user;
    bool is_full;          /* The callback sets this to stop after the current row. */
    const char *places[2]; /* The working and temporary directories, or NULL. */
};
/* Implements meshsync_folder_list(), on any thread. */
void msy_folder_list(struct msy_rows *rows, struct msy_folder_listing *listing);

#endif
