/* SPDX-License-Identifier: Apache-2.0 */
/* Marks the contents that tags reference. Each tag is scanned once. Deleting a tag starts a new
 * generation, in which the others are scanned again and the marks of older generations are
 * swept. */
#ifndef MSY_FILES_TAG_SCAN_H
#define MSY_FILES_TAG_SCAN_H

#include "files/common.h"

meshsync_status msy_tag_scan_open(struct msy_files_space *own);
void msy_tag_scan_close(struct msy_files_space *own);
/* Tags may have been created or deleted. */
void msy_tag_scan_changed(struct msy_files_space *own);
/* Scans all tags again, because an erasure has changed them. */
meshsync_status msy_tag_scan_repeat(struct msy_files_space *own);
/* Does a bounded amount of work, and lowers *due_ms to the time of the next step. */
meshsync_status msy_tag_scan_step(struct msy_files_space *own, uint64_t *due_ms);
/* True if every readable tag has been scanned. */
bool msy_tag_scan_is_idle(const struct msy_files_space *own);
/* True if the data of a tag is still being fetched from a peer. */
bool msy_tag_scan_is_waiting(const struct msy_files_space *own);

#endif
