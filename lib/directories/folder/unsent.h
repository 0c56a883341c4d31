/* SPDX-License-Identifier: Apache-2.0 */
/* The files that this device may not send, even if it learned that after their commit. */
#ifndef MSY_FOLDER_UNSENT_H
#define MSY_FOLDER_UNSENT_H

#include "folder/versions.h"

/* The recorded version of such a file if it was new. No file has this content. */
#define MSY_UNSENT_NO_VERSION ((struct msy_folder_content){.kind = MSY_CONTENT_FILE})

/* Turns each file whose own commit was excluded back into a local edit, since it may be the only
 * copy, and reverses that if the commit takes effect again. Returns true if there was one. The key
 * is then queued to be examined again. */
bool msy_unsent_keep(struct msy_folder *folder, struct msy_folder_entry *entry);

#define MSY_UNSENT_BEHIND_TEXT                                                                     \
    "not committed until the restored node has caught up: see the space's catch-up state"
#define MSY_UNSENT_RECEIVE_ONLY_TEXT                                                               \
    "changed in a receive-only folder: move or delete the file, or add an ignore pattern to the "  \
    "folder"
/* Withdraws a file of a receive-only folder from the content store, where hashing has registered
 * it. A backup would otherwise count bytes that no key leads to. */
void msy_unsent_unshare(struct msy_folder *folder, const struct msy_folder_entry *entry);

#endif
