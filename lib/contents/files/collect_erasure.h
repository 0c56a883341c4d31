/* SPDX-License-Identifier: Apache-2.0 */
/* Extends erasures to contents. Once the replica has redacted the values, this removes the bytes
 * that no remaining reference needs. */
#ifndef MSY_FILES_COLLECT_ERASURE_H
#define MSY_FILES_COLLECT_ERASURE_H

#include "files/common.h"

meshsync_status msy_eraser_open(struct msy_files_space *own);
void msy_eraser_close(struct msy_files_space *own);
/* Does a bounded amount of work, and lowers *due_ms to the time of the next step. Returns E_BUSY if
 * a content must stay until a tag has been fetched. */
meshsync_status msy_eraser_step(struct msy_files_space *own, uint64_t *due_ms);
/* True if the bytes of all erasures that were complete at the last check are durably gone. */
bool msy_eraser_is_idle(const struct msy_files_space *own);
/* True if contents that may be erased stay in the cold tier, because a restored node lacks later
 * changes, or has seen no reference to them. */
bool msy_eraser_is_sparing(const struct msy_files_space *own, const struct msy_cstore_cold *cold);
/* Makes the next step look at those contents again. */
void msy_eraser_hurry(struct msy_files_space *own);
/* Repeats the erasures for those of these contents that can now be judged: all members have
 * reported, and the changes from before the upload are here. If forced, one of the two suffices. */
meshsync_status msy_eraser_review_spared(struct msy_files_space *own, bool is_forced);
/* Reports fetched bytes. If their content has no use, the log is searched for its reference while
 * that can still be read. */
void msy_eraser_note(struct msy_files_space *own, const struct msy_content_root *root);
/* Destroys a content unless it was added after `replaced_ms`. An earlier add that awaits its commit
 * must be repeated. Returns E_BUSY if a commit that refers to the content is not indexed yet. */
meshsync_status msy_eraser_destroy(struct msy_files_space *own, const struct msy_content_root *root,
                                   uint64_t replaced_ms);
/* Searches the log for references and repeats all erasures, because contents have been found. */
meshsync_status msy_eraser_repeat(struct msy_files_space *own);

#endif
