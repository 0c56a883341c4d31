/* SPDX-License-Identifier: Apache-2.0 */
/* Finds tags by name, and the rights of devices. */
#include "ml/common/tags.h"

#include <string.h>

/* The core follows no longer chain. Concurrent moves can form a cycle. */
enum { ALIASES_MAX = 8 };

meshsync_status msy_ml_tag_find(meshsync_space *space, const char *name, meshsync_tag *tag,
                                meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    /* Start after the name without its last character, which skips most tags. */
    size_t len = strlen(name) - 1;
    while (len > 0 && ((uint8_t)name[len] & 0xc0) == 0x80) {
        len -= 1;
    }
    *tag = (meshsync_tag){.size = sizeof *tag};
    memcpy(tag->name, name, len);
    while (status == MESHSYNC_OK && strcmp(tag->name, name) < 0) {
        status = meshsync_tag_next(space, tag->name, tag, error);
    }
    return status == MESHSYNC_E_END || (status == MESHSYNC_OK && strcmp(tag->name, name) != 0)
               ? msy_fail(error, MESHSYNC_E_NOT_FOUND, "there is no tag \"%s\" on this node", name)
               : status;
}

meshsync_status msy_ml_tag_follow(meshsync_space *space, meshsync_tag *tag, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    for (int i = 0; status == MESHSYNC_OK && tag->of[0] != '\0'; i++) {
        char name[sizeof tag->of];
        memcpy(name, tag->of, sizeof name);
        status = i < ALIASES_MAX
                     ? msy_ml_tag_find(space, name, tag, error)
                     : msy_fail(error, MESHSYNC_E_INVALID,
                                "the alias \"%s\" leads to no tag: point it to one", tag->name);
    }
    return status;
}

meshsync_status msy_ml_rights(meshsync_space *space, const uint8_t *device, uint64_t *rights,
                              meshsync_error *error)
{
    uint8_t self[MESHSYNC_NODE_ID_BYTES] = {0};
    const meshsync_access_question question = {.size = sizeof question,
                                               .device = device != NULL ? device : self,
                                               .action = MESHSYNC_ACTION_READ};
    meshsync_access access = {.size = sizeof access};
    (void)meshsync_node_id(meshsync_space_node(space), self); /* The query reports a bad handle. */
    const meshsync_status status = meshsync_access_explain(space, &question, &access, error);
    *rights = access.rights;
    return status;
}

meshsync_status msy_ml_device(meshsync_space *space, const uint8_t *key, meshsync_access *now,
                              meshsync_error *error)
{
    uint8_t current[MESHSYNC_NODE_ID_BYTES];
    const meshsync_access_question question = {
        .size = sizeof question, .device = current, .action = MESHSYNC_ACTION_READ};
    const meshsync_status status = meshsync_access_current(space, key, current, error);
    *now = (meshsync_access){.size = sizeof *now};
    return status == MESHSYNC_OK ? meshsync_access_explain(space, &question, now, error) : status;
}
