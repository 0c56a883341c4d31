/* SPDX-License-Identifier: Apache-2.0 */
/* Runs each DNS lookup on a detached thread, and periodically resolves the host names of peers
 * again. */
#include "net/dns.h"

#include <netdb.h>
#include <stdio.h>

#include "net/address.h"
#include "net/port_mapping_protocols.h"
#include "net/proxy.h"
#include "system/clock.h"
#include "system/thread.h"

/* A DNS lookup in progress. */
struct msy_lookup {
    struct msy_alloc alloc;  /* Uses malloc, because the thread may outlive the node. */
    struct msy_lookup *next; /* Only the loop thread uses `next` and `reports_all`. */
    bool reports_all;        /* True if every resolved address is reported to the mesh state
                                machine. */
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    struct msy_address address;
    pthread_mutex_t lock;     /* Guards the members below. */
    void (*wake)(void *user); /* NULL if the lookup was abandoned. */
    void *user;
    bool done;
    int result; /* Result of getaddrinfo. */
    struct addrinfo *found;
};

static void lookup_free(struct msy_lookup *lookup)
{
    struct msy_alloc alloc = lookup->alloc;
    if (lookup->found != NULL) {
        freeaddrinfo(lookup->found);
    }
    (void)pthread_mutex_destroy(&lookup->lock);
    msy_free(&alloc, lookup, sizeof *lookup);
}

static void *lookup_main(void *user)
{
    struct msy_lookup *lookup = (struct msy_lookup *)user;
    const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    char port[8];
    (void)snprintf(port, sizeof port, "%u", (unsigned)lookup->address.port);
    int result = getaddrinfo(lookup->address.host, port, &hints, &found);
    (void)pthread_mutex_lock(&lookup->lock);
    lookup->result = result;
    lookup->found = result == 0 ? found : NULL;
    lookup->done = true;
    bool abandoned = lookup->wake == NULL;
    if (!abandoned) {
        lookup->wake(lookup->user);
    }
    (void)pthread_mutex_unlock(&lookup->lock);
    if (abandoned) {
        lookup_free(lookup);
    }
    return NULL;
}

struct msy_lookup *msy_lookup_start(const struct msy_address *address, void (*wake)(void *user),
                                    void *user)
{
    struct msy_alloc alloc;
    pthread_t thread;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct msy_lookup *lookup = (struct msy_lookup *)msy_new(&alloc, sizeof *lookup);
    if (lookup == NULL || pthread_mutex_init(&lookup->lock, NULL) != 0) {
        msy_free(&alloc, lookup, sizeof *lookup);
        return NULL;
    }
    lookup->alloc = alloc;
    lookup->wake = wake;
    lookup->user = user;
    lookup->address = *address;
    if (msy_thread_start(&thread, "meshsync-name", true, lookup_main, lookup, NULL) !=
        MESHSYNC_OK) {
        lookup_free(lookup);
        return NULL;
    }
    return lookup;
}

bool msy_lookup_done(struct msy_lookup *lookup)
{
    (void)pthread_mutex_lock(&lookup->lock);
    const bool done = lookup->done;
    (void)pthread_mutex_unlock(&lookup->lock);
    return done;
}

void msy_lookup_finish(struct msy_lookup *lookup, struct msy_dns_result *answer)
{
    memcpy(answer->text, lookup->text, sizeof answer->text);
    answer->result = lookup->result;
    answer->found = lookup->found;
    lookup->found = NULL;
    lookup_free(lookup);
}

void msy_lookup_abandon(struct msy_lookup *lookup)
{
    (void)pthread_mutex_lock(&lookup->lock);
    const bool done = lookup->done;
    lookup->wake = NULL;
    if (!done) {
        /* The lookup thread will still run meshsync code, so prevent the library from being
         * unloaded. */
        msy_gateway_pin_library();
    }
    (void)pthread_mutex_unlock(&lookup->lock);
    if (done) {
        lookup_free(lookup);
    }
}

static void dns_wake(void *net)
{
    msy_network_wake((struct msy_network *)net);
}

static struct msy_lookup *dns_find(const struct msy_network *net, const char *text)
{
    struct msy_lookup *lookup = net->lookups;
    while (lookup != NULL && strcmp(lookup->text, text) != 0) {
        lookup = lookup->next;
    }
    return lookup;
}

/* Returns the running lookup for a host name, starting one if necessary. Returns NULL if too many
 * lookups are running or resources are exhausted. */
static struct msy_lookup *dns_begin(struct msy_network *net, const char *text,
                                    const struct msy_address *address)
{
    struct msy_lookup *lookup = dns_find(net, text);
    if (lookup != NULL || net->lookups_count >= MSY_DNS_LOOKUPS_MAX) {
        return lookup;
    }
    lookup = msy_lookup_start(address, dns_wake, net);
    if (lookup == NULL) {
        return NULL;
    }
    (void)snprintf(lookup->text, sizeof lookup->text, "%s", text);
    lookup->next = net->lookups;
    net->lookups = lookup;
    net->lookups_count += 1;
    return lookup;
}

bool msy_dns_start(struct msy_network *net, const char *text, const struct msy_address *address)
{
    return dns_begin(net, text, address) != NULL;
}

/* Reports all addresses of a host name to the mesh state machine. If there is only one address,
 * nothing is reported, because that peer is dialled by its host name. */
static void dns_report(struct msy_network *net, const struct addrinfo *found)
{
    uint32_t count = 0;
    for (const struct addrinfo *at = found;
         found != NULL && found->ai_next != NULL && at != NULL && count < MSY_DNS_ADDRESSES_MAX;
         at = at->ai_next) {
        char text[MESHSYNC_ADDRESS_BYTES_MAX];
        struct msy_mesh_event event = {.type = MSY_MESH_FOUND, .text = text};
        msy_address_format(at->ai_addr, at->ai_addrlen, text);
        msy_network_step(net, &event);
        count += 1;
    }
}

bool msy_dns_take(struct msy_network *net, struct msy_dns_result *answer)
{
    struct msy_lookup **at = &net->lookups;
    while (*at != NULL && !msy_lookup_done(*at)) {
        at = &(*at)->next;
    }
    if (*at == NULL) {
        return false;
    }
    struct msy_lookup *lookup = *at;
    *at = lookup->next;
    net->lookups_count -= 1;
    if (lookup->reports_all) {
        dns_report(net, lookup->found);
    }
    msy_lookup_finish(lookup, answer);
    return true;
}

void msy_dns_abandon(struct msy_network *net)
{
    while (net->lookups != NULL) {
        struct msy_lookup *lookup = net->lookups;
        net->lookups = lookup->next;
        msy_lookup_abandon(lookup);
    }
    net->lookups_count = 0;
}

void msy_dns_soon(struct msy_network *net)
{
    const uint64_t soon_ms = net->dns_last_ms + MSY_DNS_MS_MIN;
    net->dns_wait_ms = MSY_DNS_MS_MIN;
    if (net->has_dns_names && soon_ms < net->dns_at_ms) {
        net->dns_at_ms = soon_ms;
    }
}

void msy_dns_due(struct msy_network *net)
{
    char text[MESHSYNC_ADDRESS_BYTES_MAX];
    bool has_names = false;
    const uint64_t wait_ms = net->dns_wait_ms > 0 ? net->dns_wait_ms : MSY_DNS_MS_MIN;
    for (uint32_t i = 0; msy_network_dial_at(net, i, text); i++) {
        struct msy_address address;
        meshsync_error error;
        if (msy_address_parse(text, &address, &error) == MESHSYNC_OK && !address.numeric &&
            msy_proxy_use_for(net->proxy, &address) != MSY_PROXY_ONLY) {
            has_names = true;
            struct msy_lookup *lookup = dns_begin(net, text, &address);
            if (lookup != NULL) {
                lookup->reports_all = true;
            }
        }
    }
    net->has_dns_names = has_names;
    net->dns_last_ms = msy_clock_mono_ms();
    net->dns_at_ms = has_names ? net->dns_last_ms + wait_ms : UINT64_MAX;
    net->dns_wait_ms = wait_ms * 2 < MSY_DNS_MS_MAX ? wait_ms * 2 : MSY_DNS_MS_MAX;
}
