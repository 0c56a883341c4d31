/* SPDX-License-Identifier: Apache-2.0 */
/* Reports each source that has dead letters without a key, which no erasure can match. */
#include "ml/dependents/letters.h"

#include <stdio.h>
#include <string.h>

#include "base/dead_letter.h"
#include "ml/dependents/versions.h"

struct letters_search {
    struct msy_command *call;
    meshsync_dependent copy;
    char space_id[2 * MESHSYNC_SPACE_ID_BYTES + 1];
    char reported[MESHSYNC_PATH_BYTES_MAX]; /* The letters of a connector are adjacent. */
};

static meshsync_status letters_visit(const struct msy_versions *at, meshsync_bytes key,
                                     const meshsync_value *value)
{
    struct letters_search *search = at->user;
    struct msy_letter letter;
    char name[MESHSYNC_PATH_BYTES_MAX + 1] = "";
    size_t len = 0;
    const meshsync_status status = meshsync_entry_part(key, 0, (uint8_t *)name, &len);
    if (status != MESHSYNC_OK || strstr(name, MSY_SOURCE_LETTERS) != name ||
        !msy_letter_decode(value->bytes, &letter)) {
        return status;
    }
    if (letter.has_key || strcmp(letter.space_id, search->space_id) != 0 ||
        strcmp(letter.connector, search->reported) == 0) {
        return MESHSYNC_OK;
    }
    memcpy(search->reported, letter.connector, strlen(letter.connector) + 1);
    char reason[MSY_REASON_BYTES];
    (void)snprintf(reason, sizeof reason, "dead letters of %s have no key, and may hold the values",
                   letter.connector);
    meshsync_dependent copy = search->copy;
    copy.reason = reason;
    msy_command_verb(search->call, "connector discard");
    msy_command_arguments(search->call, letter.connector, NULL, NULL);
    return msy_command_report(search->call, copy);
}

meshsync_status msy_letters_report(struct msy_command *call, meshsync_space *space,
                                   const char *collection)
{
    static const meshsync_erasable state = {.name = MSY_CONNECTOR_STATE, .type = MESHSYNC_REGISTER};
    struct letters_search search = {
        .call = call,
        .copy = {.kind = "letter", .space = meshsync_space_name(space), .collection = collection}};
    struct msy_versions at = {
        .call = call, .collection = &state, .visit = letters_visit, .user = &search};
    meshsync_status status = MESHSYNC_OK;
    meshsync_hex_format(meshsync_space_id(space), MESHSYNC_SPACE_ID_BYTES, search.space_id);
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        status = meshsync_local_at(meshsync_space_node(space), i, &at.space);
        const char *name = status == MESHSYNC_OK ? meshsync_space_name(at.space) : NULL;
        if (name != NULL && strstr(name, MSY_CONNECTOR_SPACES) == name) {
            status = msy_versions_at(&at, NULL);
        }
    }
    return msy_versions_ended(status);
}
