/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the lineage records of tags. A record that is refused must leave nothing behind. */
#include "fuzz/kit.h"
#include "state/kept_lineage.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct msy_alloc alloc;
    struct msy_kept kept;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_kept_init(&kept, &alloc);
    kept.has_commits = true;
    const meshsync_status status = msy_kept_add(&kept, msy_bytes(data, size));
    kit_must(status == MESHSYNC_OK || (status == MESHSYNC_E_PROTOCOL &&
                                       kept.spans.len + kept.commits.len + kept.runs.len == 0));
    msy_kept_fini(&kept);
    return 0;
}
