/* SPDX-License-Identifier: Apache-2.0 */
/* Marks the contents that tags reference. Each tag is scanned once, where it differs from the tag
 * before it. Deleting a tag starts a new generation, in which the others are scanned again and the
 * marks of older generations are swept. Among many tags, that waits for further deletions. */
#ifndef MSY_FILES_TAG_SCAN_H
#define MSY_FILES_TAG_SCAN_H

#include "files/common.h"

/* Needs the follower's saved position. */
meshsync_status msy_tag_scan_open(struct msy_files_space *own);
/* Records which tags before that position remain to be scanned, so that the next opening need not
 * look at all. If `cursor` is NULL, or they are unknown, it will. */
meshsync_status msy_tag_scan_remember(struct msy_files_space *own, const meshsync_cursor *cursor);
void msy_tag_scan_close(struct msy_files_space *own);
/* Tags may have been created or deleted. */
void msy_tag_scan_changed(struct msy_files_space *own);
/* The same for an event of the control collection. */
void msy_tag_scan_note(struct msy_files_space *own, const meshsync_event *event);
/* Has the marks of deleted tags removed, if that was put off. */
void msy_tag_scan_settle(struct msy_files_space *own);
/* Scans all tags again, because an erasure has changed them. */
meshsync_status msy_tag_scan_repeat(struct msy_files_space *own);
/* Does a bounded amount of work, and lowers *due_ms to the time of the next step. */
meshsync_status msy_tag_scan_step(struct msy_files_space *own, uint64_t *due_ms);
/* True if a finished round is worth msy_tag_scan_remember(). */
bool msy_tag_scan_has_progress(const struct msy_files_space *own);
/* True if every readable tag has been scanned. */
bool msy_tag_scan_is_idle(const struct msy_files_space *own);
/* True if the data of a tag is still being fetched from a peer. */
bool msy_tag_scan_is_waiting(const struct msy_files_space *own);

/* A tag that is not written yet is a *draft*. Its contents get the marks of tagged ones, and so are
 * copied out of folders. No mark is swept until the draft ends, or its caller seems to be gone. */
meshsync_status msy_tag_draft_add(struct msy_files_space *own, const struct msy_cstore_info *info);
meshsync_status msy_tag_draft_end(struct msy_files_space *own, bool is_written);

/* The tag that was checked last, if this node's store kept all its files (tag_risks.c). */
struct msy_kept_tag {
    uint8_t losses[8]; /* msy_cstore_losses() before that check, as be64. */
    uint8_t id[MSY_TAG_ID_BYTES];
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /* Empty if there is no such tag. */
};
/* Gets the current losses, and the tag unless a content may have been lost since. `rechecks` also
 * looks for writes to the stored files. */
meshsync_status msy_kept_tag_get(struct msy_files_space *own, bool rechecks,
                                 struct msy_kept_tag *tag);

#endif
