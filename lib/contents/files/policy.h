/* SPDX-License-Identifier: Apache-2.0 */
/* Decides, from the uses of a content and the rules, whether this node fetches it, keeps it or
 * hands it over. */
#ifndef MSY_FILES_POLICY_H
#define MSY_FILES_POLICY_H

#include "files/common.h"
#include "files/rules.h"

struct msy_policy_verdict {
    struct msy_cstore_info info;
    bool is_current;    /* It is live or tagged. */
    meshsync_want want; /* The most demanding rule of its uses, or ASK if it has none. */
    uint32_t until;     /* The largest `until` of those rules. */
    uint8_t priority;   /* For the fetch queue. */
};

struct msy_rule msy_policy_rule(const struct msy_files_space *own,
                                const struct msy_cstore_place *place, uint64_t size);
/* Converts an enum meshsync_priority to a priority of the fetch queue. */
uint8_t msy_policy_priority(int32_t collection_priority);
meshsync_status msy_policy_is_tagged(struct msy_files_space *own,
                                     const struct msy_content_root *root, bool *is_tagged);
meshsync_status msy_policy_judge(struct msy_files_space *own, const struct msy_content_root *root,
                                 struct msy_policy_verdict *verdict);
bool msy_policy_hands_over(const struct msy_policy_verdict *verdict);
/* Brings the fetch queue, the flags and the list of hand-overs in line with the verdict. */
meshsync_status msy_policy_apply(struct msy_files_space *own, const struct msy_content_root *root);
/* The same for the follower. A content with many uses waits for msy_policy_apply_deferred(), which
 * does a bounded number of them and updates own->has_deferred. */
meshsync_status msy_policy_apply_soon(struct msy_files_space *own,
                                      const struct msy_content_root *root);
meshsync_status msy_policy_apply_deferred(struct msy_files_space *own);

/* Asks garbage collection to review a content soon. */
meshsync_status msy_policy_list_review(struct msy_files_space *own,
                                       const struct msy_content_root *root);
/* The same if the content is replaced, or needs a copy in the store. Part of msy_policy_apply(). */
meshsync_status msy_policy_note(struct msy_files_space *own, const struct msy_content_root *root);

/* Returns true if the content is missing, and the rules forbid fetching it. */
static inline bool msy_policy_refuses(const struct msy_policy_verdict *verdict)
{
    return verdict->want == MESHSYNC_WANT_NONE && !verdict->info.is_complete &&
           !verdict->info.is_pinned && !verdict->info.is_queued;
}
#define MSY_POLICY_REFUSAL                                                                         \
    "this node's rule for the file is \"none\": change the rule, or pin the file"

#endif
