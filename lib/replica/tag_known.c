/* SPDX-License-Identifier: Apache-2.0 */
/* Caches which history each unpinned tag needs, so that a review need not find its cut again. */
#include "base/dynamic_array.h"
#include "replica/tag_job.h"

/* About 1.5 MB. A full cache is emptied, which also drops the deleted tags. */
enum { KNOWN_TAGS_MAX = MSY_PINNED_TAGS_MAX };

static int known_order(const void *a, const void *b)
{
    const struct msy_tag_known *left = (const struct msy_tag_known *)a;
    const struct msy_tag_known *right = (const struct msy_tag_known *)b;
    if (left->lsn != right->lsn) {
        return left->lsn < right->lsn ? -1 : 1;
    }
    return memcmp(left->id, right->id, sizeof left->id);
}

void msy_tag_known_get(const struct msy_tag_job *job, struct msy_tag_known *tag)
{
    uint32_t at = 0;
    /* In a store with a fork, any change may rename chains. */
    const bool valid =
        tag->basis.forked == 0 &&
        msy_array_find(job->known, job->known_count, sizeof *tag, tag, known_order, &at) &&
        memcmp(&job->known[at].basis, &tag->basis, sizeof tag->basis) == 0;
    tag->from = valid ? job->known[at].from : 0;
}

meshsync_status msy_tag_known_put(struct msy_tag_job *job, const struct msy_tag_known *tag)
{
    uint32_t at = 0;
    job->known_count = job->known_count < KNOWN_TAGS_MAX ? job->known_count : 0;
    if (!msy_array_find(job->known, job->known_count, sizeof *tag, tag, known_order, &at)) {
        if (!msy_array_grow(job->replica->alloc, &job->known, &job->known_cap, job->known_count + 1,
                            sizeof *tag)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        msy_array_open_gap(job->known, job->known_count, at, sizeof *tag);
        job->known_count += 1;
    }
    job->known[at] = *tag;
    return MESHSYNC_OK;
}
