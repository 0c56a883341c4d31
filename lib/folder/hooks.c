/* SPDX-License-Identifier: Apache-2.0 */
/* The hooks through which lib/files reaches the synced folders. */
#include "files/files.h"

const struct msy_folder_hooks msy_folder_hooks = {.open = NULL};
