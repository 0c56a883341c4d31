/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a space without peers is waiting for them, or is isolated. */
#include "metrics/hub.h"

#include <meshsync/contact.h>
#include <stdlib.h>
#include <string.h>

#include "share/sharing.h"

static bool hub_load(struct hub_facts *facts, meshsync_node *node)
{
    meshsync_peer_info peer = {.size = sizeof peer};
    meshsync_member_info member = {.size = sizeof member};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; (status = meshsync_peer_at(node, i, &peer)) == MESHSYNC_OK; i++) {
        int32_t given = 0;
        if (peer.outbound == 0 ||
            (meshsync_peer_is_configured(node, peer.address, &given, NULL) == MESHSYNC_OK &&
             given == 0)) {
            continue;
        }
        void *grown = peer.has_id != 0
                          ? realloc(facts->configured, (facts->count + 1) * sizeof peer.id)
                          : NULL;
        if (grown == NULL) {
            return false;
        }
        facts->configured = grown;
        memcpy(facts->configured[facts->count++], peer.id, sizeof peer.id);
    }
    for (uint32_t i = 0; meshsync_member_at(node, i, &member) == MESHSYNC_OK; i++) {
        if (member.self != 0) {
            return status == MESHSYNC_E_END && member.addresses[0] != '\0';
        }
    }
    return false;
}

struct hub_search {
    const struct hub_facts *facts;
    const uint8_t *self;
    bool met, dials, others;
};

static meshsync_status hub_visit(const meshsync_contact *contact, void *user)
{
    struct hub_search *search = user;
    if (memcmp(contact->device, search->self, sizeof contact->device) == 0) {
        return MESHSYNC_OK;
    }
    search->met = search->met || contact->session_ms != 0;
    search->others = search->others || contact->departed == 0;
    for (size_t i = 0; i < search->facts->count && !search->dials; i++) {
        search->dials =
            memcmp(search->facts->configured[i], contact->device, sizeof contact->device) == 0;
    }
    return MESHSYNC_OK;
}

bool hub_awaits_members(struct hub_facts *facts, const struct daemon *daemon, meshsync_space *space,
                        const meshsync_space_info *info)
{
    meshsync_collection_info manifest = {.size = sizeof manifest};
    uint8_t self[MESHSYNC_NODE_ID_BYTES];
    struct hub_search search = {.facts = facts, .self = self};
    if (meshsync_node_id(daemon->node, self) != MESHSYNC_OK) {
        return false;
    }
    if (memcmp(info->founder, self, sizeof self) == 0 &&
        meshsync_collection_find(space, SHARING_MANIFEST, &manifest, NULL) == MESHSYNC_OK) {
        return true;
    }
    if (!facts->loaded) { /* Without saved addresses, a node may have lost the one that it needs. */
        facts->loaded = true;
        facts->may_wait =
            !cli_given(&daemon->run->args, CLI_OPT_NO_REMEMBER) && hub_load(facts, daemon->node);
    }
    return meshsync_contact_list(space, hub_visit, &search, NULL) == MESHSYNC_OK &&
           (!search.others || (facts->may_wait && search.met && !search.dials));
}
