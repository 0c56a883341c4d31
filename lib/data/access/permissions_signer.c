/* SPDX-License-Identifier: Apache-2.0 */
/* Evaluates the permission rules for a part of the records, and finds reports of stolen devices. */
#include "access/permissions_signer.h"

#include "access/permissions_data.h"

meshsync_status msy_perms_within(const struct msy_perms *perms, msy_access_has_fn has,
                                 const void *user, const uint8_t device[32],
                                 struct msy_rules_answer *answer)
{
    struct msy_rules_input input = perms->input;
    struct msy_rules *rules = NULL;
    uint32_t index = 0;
    *answer = (struct msy_rules_answer){.level = MSY_RULES_LEVEL_OTHERS};
    if (msy_perms_find(perms, device, &index) == NULL) {
        return MESHSYNC_OK;
    }
    bool *ignored = msy_new_array(perms->alloc, input.records_count + 1u, sizeof *ignored);
    if (ignored == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < input.records_count; i++) {
        ignored[i] = !has(user, perms->source.records[i].lsn);
    }
    input.ignored = ignored;
    const meshsync_status status = msy_rules_new(perms->alloc, &input, &rules);
    if (status == MESHSYNC_OK) {
        *answer = msy_rules_may(rules, index, NULL);
    }
    msy_rules_free(rules);
    msy_free(perms->alloc, ignored, (input.records_count + 1u) * sizeof *ignored);
    return status;
}

bool msy_perms_next_theft(const struct msy_perms *perms, const uint8_t device[32], uint32_t *at,
                          struct msy_perms_theft *theft)
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    while (found != NULL && *at < found->about_count) {
        const uint32_t number = perms->about[found->about_first + (*at)++];
        const struct msy_records_entry *record = &perms->source.records[number];
        const uint32_t level = msy_rules_effective_level(perms->rules, number);
        if (record->stolen && level < MSY_RULES_LEVELS && level < found->now.level) {
            const struct msy_tip *seen = perms->source.tips + record->seen_first;
            *theft = (struct msy_perms_theft){record->lsn, seen, record->seen_count,
                                              seen + record->seen_count, record->valid_count};
            return true;
        }
    }
    return false;
}
