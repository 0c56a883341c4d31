/* SPDX-License-Identifier: Apache-2.0 */
/* Detects changes of the machine's IP addresses and reports them to the mesh state machine. */
#include "net/hosts.h"

#include "net/address.h"
#include "system/clock.h"

typedef char local_text[MESHSYNC_ADDRESS_BYTES_MAX];

static bool local_contains(local_text *texts, uint32_t count, const char *text)
{
    uint32_t at = 0;
    while (at < count && strcmp(texts[at], text) != 0) {
        at++;
    }
    return at < count;
}

/* True if this address was already advertised to peers. */
static bool local_was_known(struct msy_remember *file, const char *text)
{
    local_text old;
    bool had = false;
    for (uint32_t i = 0; !had && msy_remember_listen_at(file, i, old); i++) {
        had = strcmp(old, text) == 0;
    }
    return had;
}

/* Lists all addresses at which the listeners can be reached. Sets *any if a listener is bound to a
 * wildcard address. */
static uint32_t local_list(struct msy_network *net, local_text *texts, bool *any)
{
    struct sockaddr_storage name;
    uint32_t count = 0;
    *any = false;
    for (uint32_t i = 0; msy_network_listens_at(net, i, &name); i++) {
        const struct sockaddr *sockaddr = (const struct sockaddr *)&name;
        *any = *any || msy_address_is_any(sockaddr);
        count += msy_address_expand(sockaddr, sizeof name, &texts[count],
                                    MSY_REMEMBER_LISTENS_MAX - count);
    }
    return count;
}

static void local_report(struct msy_network *net, const char *text, bool gone)
{
    struct msy_mesh_event event = {.type = gone ? MSY_MESH_OUTSIDE : MSY_MESH_LISTENING,
                                   .text = text,
                                   .status = gone ? MESHSYNC_E_NOT_FOUND : MESHSYNC_OK};
    msy_log_write(net->port.log, MSY_LOG_INFO, "network", "%s at %s",
                  gone ? "not reachable" : "reachable", text);
    msy_network_step(net, &event);
}

void msy_hosts_look(struct msy_network *net)
{
    struct msy_remember *file = net->port.remember;
    local_text now[MSY_REMEMBER_LISTENS_MAX];
    local_text old;
    bool any = false;
    bool changed = false;
    uint32_t count = local_list(net, now, &any);
    net->hosts_at_ms = any ? msy_clock_mono_ms() + MSY_HOSTS_MS : UINT64_MAX;
    if (!any || count == 0) {
        return; /* Nothing can change, or the addresses could not be read. */
    }
    for (uint32_t i = 0; msy_remember_listen_at(file, i, old); i++) {
        if (!local_contains(now, count, old)) {
            local_report(net, old, true);
            changed = true;
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!local_was_known(file, now[i])) {
            local_report(net, now[i], false);
            changed = true;
        }
    }
    if (changed) {
        msy_remember_listens(file, now, count);
    }
}

void msy_hosts_soon(struct msy_network *net)
{
    if (net->hosts_at_ms != UINT64_MAX) {
        net->hosts_at_ms = 0;
    }
}
