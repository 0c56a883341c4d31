/* SPDX-License-Identifier: Apache-2.0 */
/* Extracts a ticket from pasted text, and passes it to the library. */
#include "commands/pasted_ticket.h"

#include <stdlib.h>
#include <string.h>

#include "values/values.h"

char *pasted_ticket(const char *text, bool is_wrapped)
{
    static const char around[] = " \t\r\n\"'<>";
    struct json_syntax_error problem;
    json_t *json = json_read(text, strlen(text), &problem);
    const char *member = json_string_value(json_object_get(json, "ticket"));
    const char *from = member != NULL ? member : text;
    from += strspn(from, around);
    char *ticket = strndup(from, is_wrapped ? strlen(from) : strcspn(from, around));
    json_decref(json);
    if (ticket == NULL) {
        return NULL;
    }
    char *to = ticket;
    for (const char *at = ticket; *at != '\0'; at++) {
        if (strchr(around, *at) == NULL) {
            *to++ = *at;
        }
    }
    *to = '\0';
    return ticket;
}

bool pasted_ticket_lacks_address(const char *text)
{
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    bool lacks = false;
    for (int i = 0; i < 2 && !lacks; i++) {
        char *ticket = pasted_ticket(text, i == 1);
        if (ticket != NULL) {
            lacks = meshsync_ticket_address_at(ticket, 0, address, NULL) == MESHSYNC_E_END;
            explicit_bzero(ticket, strlen(ticket));
        }
        free(ticket);
    }
    return lacks;
}

/* Joins a space under `name`. Without a node, adds a relay with that label to *space. */
static meshsync_status pasted_use(meshsync_node *node, const char *text, const char *name,
                                  meshsync_space **space, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_E_INVALID;
    for (int i = 0; i < 2 && status == MESHSYNC_E_INVALID; i++) {
        char *ticket = pasted_ticket(text, i == 1);
        meshsync_error later = {.status = MESHSYNC_E_NO_MEMORY, .message = "out of memory"};
        status = ticket == NULL ? later.status
                 : node != NULL ? meshsync_space_join(node, ticket, name, space, &later)
                                : meshsync_space_relay_add(*space, ticket, name, &later);
        free(ticket);
        /* If both forms are malformed, the first error is more useful. */
        if (i == 0 || (status != MESHSYNC_E_INVALID && status != MESHSYNC_E_UNSUPPORTED)) {
            *error = later;
        }
    }
    return status == MESHSYNC_OK ? status : error->status;
}

meshsync_status space_join_pasted(meshsync_node *node, const char *text, const char *name,
                                  meshsync_space **space, meshsync_error *error)
{
    return pasted_use(node, text, name, space, error);
}

meshsync_status space_relay_add_pasted(meshsync_space *space, const char *text, const char *label,
                                       meshsync_error *error)
{
    return pasted_use(NULL, text, label, &space, error);
}
