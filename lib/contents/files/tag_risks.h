/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the files that a new tag lacks or could lose. */
#ifndef MSY_FILES_TAG_RISKS_H
#define MSY_FILES_TAG_RISKS_H

#include <stdbool.h>

#include <meshsync/version.h>

enum { MSY_TAG_RISKS_BATCH = 256 }; /* Contents in one question to the peers. */

/* Starts zeroed. The owner sends it to client processes. */
struct msy_tag_risks {
    uint64_t count, named;
    char names[1791];
    bool is_for_archive; /* For a backup or bundle, which loses nothing by a held deletion. */
};
/* Before a version (NULL is the current one) is tagged, has its files copied out of folders, and
 * adds those that no reachable node has secured. Adds none if the version cannot be read. Gets the
 * last LSN of the state that it has read. Always end the draft afterwards. */
meshsync_status msy_tag_risks_secure(meshsync_space *space, const char *version, uint64_t *lsn,
                                     struct msy_tag_risks *risks);
void msy_tag_risks_end_draft(meshsync_space *space, bool is_written);
struct msy_content_call;
/* Waits until the worker has copied the marked files out of this node's folders. */
meshsync_status msy_tag_risks_await_copies(struct msy_content_call *call);
/* Adds the tag's files that neither this node nor a reachable one keeps in its content store. */
meshsync_status msy_tag_risks_find(meshsync_space *space, const char *tag,
                                   struct msy_tag_risks *risks);
/* Sets the count of the result, and puts the list of the files into its warning. */
void msy_tag_risks_report(const struct msy_tag_risks *risks, meshsync_tag_result *result);

#endif
