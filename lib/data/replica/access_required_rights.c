/* SPDX-License-Identifier: Apache-2.0 */
/* Defines which right each kind of write requires, and which rights a device has. */
#include "replica/access_required_rights.h"

uint32_t msy_powers_granted(const struct msy_perms *perms, struct msy_rules_answer answer)
{
    const bool keeps =
        perms != NULL && msy_perms_lenient(perms) && answer.actions == MSY_ACTIONS_ALL;
    const uint32_t policy = answer.level < MSY_RULES_LEVELS || keeps ? MSY_POWER_POLICY : 0;
    return answer.member ? answer.actions | policy : 0;
}

uint32_t msy_powers_needed(meshsync_bytes collection, meshsync_bytes path, bool removes)
{
    if (msy_control_is_exempt(collection, path)) {
        return 0;
    }
    if (collection.len == 0 && msy_control_is(path, "tag")) {
        return MSY_ACTION_TAG;
    }
    if (collection.len == 0 && (msy_control_is(path, "name") || msy_checkpoint_is(path))) {
        return MSY_ACTION_READ;
    }
    if (collection.len == 0 && (msy_control_is(path, "policy") || msy_control_is(path, "erased"))) {
        return MSY_POWER_POLICY;
    }
    return removes ? MSY_ACTION_DELETE : MSY_ACTION_WRITE;
}
