/* SPDX-License-Identifier: Apache-2.0 */
/* Detects changes of the machine's IP addresses and reports them to the mesh state machine. */
#include "net/local_addresses.h"

#include "net/address.h"
#include "net/address_file.h"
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
static bool local_was_known(struct msy_addrfile *file, const char *text)
{
    local_text old;
    bool had = false;
    for (uint32_t i = 0; !had && msy_addrfile_listen_at(file, i, old); i++) {
        had = strcmp(old, text) == 0;
    }
    return had;
}

/* Lists all addresses at which the listeners can be reached. Sets *any to true if a listener is
 * bound to a wildcard address. */
static uint32_t local_list(struct msy_network *net, local_text *texts, bool *any)
{
    struct sockaddr_storage name;
    uint32_t count = 0;
    *any = false;
    for (uint32_t i = 0; msy_network_listens_at(net, i, &name); i++) {
        const struct sockaddr *sockaddr = (const struct sockaddr *)&name;
        *any = *any || msy_address_is_any(sockaddr);
        count += msy_address_expand(sockaddr, sizeof name, &texts[count],
                                    MSY_ADDRFILE_LISTENS_MAX - count);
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

void msy_local_addresses_check(struct msy_network *net)
{
    struct msy_addrfile *file = net->port.addrfile;
    local_text now[MSY_ADDRFILE_LISTENS_MAX];
    local_text old;
    bool any = false;
    bool changed = false;
    uint32_t count = local_list(net, now, &any);
    net->local_at_ms = any ? msy_clock_mono_ms() + MSY_LOCAL_ADDRESSES_MS : UINT64_MAX;
    if (!any || count == 0) {
        return; /* No listener has a wildcard address, or the interface addresses could not be
                   read. */
    }
    for (uint32_t i = 0; msy_addrfile_listen_at(file, i, old); i++) {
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
        msy_addrfile_set_listens(file, now, count);
    }
}

void msy_local_addresses_soon(struct msy_network *net)
{
    if (net->local_at_ms != UINT64_MAX) {
        net->local_at_ms = 0;
    }
}
