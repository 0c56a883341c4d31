/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the letters of examples/meshnode/connect/letters.c. Their JSON is compact, and a quote
 * inside a string is escaped, so a search for a member's text suffices. */
#include "ml/dependents/letters.h"

#include <stdio.h>

#include "ml/dependents/versions.h"

struct letters_search {
    struct msy_command *call;
    meshsync_dependent copy;
    char space[sizeof "\"space_id\":\"\"" + (size_t)2 * MESHSYNC_SPACE_ID_BYTES];
    char keyless[MESHSYNC_PATH_BYTES_MAX + 1]; /* "letter/" and the last reported connector. */
};

static bool letters_have(const meshsync_value *letter, const char *member)
{
    return letter->bytes.len > 0 &&
           memmem(letter->bytes.data, letter->bytes.len, member, strlen(member)) != NULL;
}

static meshsync_status letters_visit(const struct msy_versions *at, meshsync_bytes key,
                                     const meshsync_value *value)
{
    struct letters_search *search = at->user;
    char name[sizeof search->keyless] = "";
    size_t len = 0;
    const meshsync_status status = meshsync_entry_part(key, 0, (uint8_t *)name, &len);
    char *hash = strrchr(name, '/');
    if (status != MESHSYNC_OK || hash == NULL || strstr(name, "letter/source/") != name ||
        !letters_have(value, search->space)) {
        return status;
    }
    *hash = '\0';
    if (strcmp(name, search->keyless) == 0 || !letters_have(value, "\"collection\":null")) {
        return MESHSYNC_OK;
    }
    memcpy(search->keyless, name, sizeof name);
    search->copy.reason = "dead letters without a key may hold the values";
    msy_command_verb(search->call, "connector discard");
    msy_command_arguments(search->call, name + strlen("letter/"), NULL, NULL);
    return msy_command_report(search->call, search->copy);
}

meshsync_status msy_letters_report(struct msy_command *call, meshsync_space *space,
                                   const char *collection)
{
    static const meshsync_erasable state = {.name = "state", .type = MESHSYNC_REGISTER};
    struct letters_search search = {
        .call = call,
        .copy = {.kind = "letter", .space = meshsync_space_name(space), .collection = collection}};
    struct msy_versions at = {
        .call = call, .collection = &state, .visit = letters_visit, .user = &search};
    char id[2 * MESHSYNC_SPACE_ID_BYTES + 1] = "";
    meshsync_status status = MESHSYNC_OK;
    meshsync_hex_format(meshsync_space_id(space), MESHSYNC_SPACE_ID_BYTES, id);
    (void)snprintf(search.space, sizeof search.space, "\"space_id\":\"%s\"", id);
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        status = meshsync_local_at(meshsync_space_node(space), i, &at.space);
        const char *name = status == MESHSYNC_OK ? meshsync_space_name(at.space) : NULL;
        if (name != NULL && strstr(name, "_connectors.") == name) {
            status = msy_versions_at(&at, NULL);
        }
    }
    return msy_versions_ended(status);
}
