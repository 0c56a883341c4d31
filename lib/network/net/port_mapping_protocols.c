/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the port mapping protocols in this build and loads their libraries at run time. */
#include "net/port_mapping_protocols.h"

#include <dlfcn.h>
#include <string.h>

const struct msy_gateway_kind *msy_gateway_kind_at(size_t index)
{
    static const struct msy_gateway_kind *const kinds[MSY_GATEWAY_KINDS + 1] = {
#ifdef MSY_NATPMP_SONAME
        &msy_gateway_natpmp, /* Try NAT-PMP first, because a router that supports it answers
                                immediately. */
#endif
#ifdef MSY_UPNP_SONAME
        &msy_gateway_upnp,
#endif
        NULL};
    return index < MSY_GATEWAY_KINDS ? kinds[index] : NULL;
}

void *msy_gateway_load(const char *soname, const struct msy_gateway_call *calls, size_t count)
{
    void *library = dlopen(soname, RTLD_NOW | RTLD_LOCAL);
    for (size_t i = 0; i < count && library != NULL; i++) {
        void *found = dlsym(library, calls[i].name);
        if (found == NULL) {
            msy_gateway_unload(library);
            return NULL;
        }
        memcpy(calls[i].pointer, &found, sizeof found); /* ISO C forbids casting void * to a
                                                           function pointer. */
    }
    return library;
}

void msy_gateway_unload(void *library)
{
    if (library != NULL) {
        (void)dlclose(library); /* An error here does not matter. */
    }
}

void msy_gateway_pin_library(void)
{
    static const char here = 0;
    Dl_info info;
    if (dladdr(&here, &info) != 0 && info.dli_fname != NULL) {
        /* This may fail for the main program, which stays loaded anyway. */
        (void)dlopen(info.dli_fname, RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE);
    }
}

bool msy_gateway_address_valid(struct in_addr outside)
{
    uint32_t host = ntohl(outside.s_addr);
    return host >> 24 != 0 && !IN_MULTICAST(host) && !IN_BADCLASS(host);
}
