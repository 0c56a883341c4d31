/* SPDX-License-Identifier: Apache-2.0 */
/* Judges folders by the information that their thread has published. */
#include "folder/blocked.h"

bool msy_folders_any_blocked(meshsync_space *space)
{
    struct msy_folders *folders = msy_folders_of(space->node);
    bool is_blocked = false;
    if (folders == NULL) {
        return false;
    }
    (void)pthread_mutex_lock(&folders->lock);
    for (uint32_t i = 0; i < folders->count && !is_blocked; i++) {
        const struct msy_folder_slot *slot = folders->slots[i];
        is_blocked = slot->folder->space == space && msy_folder_is_blocked(&slot->info);
    }
    (void)pthread_mutex_unlock(&folders->lock);
    return is_blocked;
}
