/* SPDX-License-Identifier: Apache-2.0 */
/* Derives the state of a write key from the decisions about it. */
#include "access/write_key.h"

#include "access/permissions_data.h"

enum msy_write_key msy_perms_write_key(const struct msy_perms *perms, const uint8_t device[32])
{
    uint32_t index = 0, grants = 0;
    const struct perms_device *found = perms != NULL ? msy_perms_find(perms, device, &index) : NULL;
    if (found == NULL || msy_perms_key_grant(perms, found) == 0) {
        return MSY_WRITE_KEY_NONE;
    }
    for (uint32_t i = 0; i < found->about_count; i++) {
        const uint32_t number = perms->about[found->about_first + i];
        const struct msy_records_entry *record = &perms->source.records[number];
        grants += record->read_key && (record->actions & MSY_ACTION_WRITE) != 0 &&
                  msy_rules_effective_level(perms->rules, number) < MSY_RULES_LEVELS;
    }
    return grants == 0          ? MSY_WRITE_KEY_NONE
           : !found->now.member ? MSY_WRITE_KEY_REVOKED
           : grants > 1         ? MSY_WRITE_KEY_CLOSING
                                : MSY_WRITE_KEY_VALID;
}
