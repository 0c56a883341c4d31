/* SPDX-License-Identifier: Apache-2.0 */
/* Takes queued keys, gathers the facts about each, and turns the decisions into actions. */
#ifndef MSY_FOLDER_EXAMINE_H
#define MSY_FOLDER_EXAMINE_H

#include "folder/action.h"
#include "folder/versions.h"

/* Fills a batch. `entry` is scratch memory. Returns false if the queues were empty. */
bool msy_batch_plan(struct msy_folder_batch *batch, struct msy_folder_entry *entry);

#endif
