/* SPDX-License-Identifier: Apache-2.0 */
/* The files that this device committed without the right to do so, as it learned only later. */
#ifndef MSY_FOLDER_UNSENT_H
#define MSY_FOLDER_UNSENT_H

#include "folder/versions.h"

/* The recorded version of such a file if it was new. No file has this content. */
#define MSY_UNSENT_NO_VERSION ((struct msy_folder_content){.kind = MSY_CONTENT_FILE})

/* Turns each file whose own commit was excluded back into a local edit, since it may be the only
 * copy, and reverses that if the commit takes effect again. Returns true if there was one. The key
 * is then queued to be examined again. */
bool msy_unsent_keep(struct msy_folder *folder, struct msy_folder_entry *entry);

#endif
