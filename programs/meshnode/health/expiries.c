/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the expiry times of tokens, certificates and tickets. */
#include "health/expiries.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "audit/tokens.h"
#include "commands/pasted_ticket.h"
#include "connect/connector.h"
#include "health/certificate.h"
#include "secure/ticket_format.h"

/* Tokens and tickets may be meant to expire, so they are listed only this much longer. */
enum { EXPIRIES_KEPT_S = 86400 };

static bool expiries_is_listed(uint64_t expires_ms)
{
    return expires_ms != 0 && (int64_t)(expires_ms / 1000) + EXPIRIES_KEPT_S > time(NULL);
}

/* A chain works until its first certificate expires, and a list of authorities until its last. */
static void expiries_of_pem(struct expiry_visitor visitor, const char *name, const char *pem,
                            bool is_chain)
{
    struct expiry expiry = {
        "certificate", name,
        "TLS connections fail from then on: renew it, and run 'meshnode reload'", 0};
    bool found = false;
    for (int64_t at_s = 0; pem != NULL && certificate_next(&pem, &at_s); found = true) {
        expiry.at_s = !found || (at_s < expiry.at_s) == is_chain ? at_s : expiry.at_s;
    }
    if (found && name != NULL) {
        visitor.visit(visitor.user, &expiry);
    }
}

static void expiries_of_connector(struct expiry_visitor visitor, const struct settings *settings,
                                  const struct connector_settings *connector)
{
    for (size_t i = 0; i < connector->passed_count; i++) {
        const struct config_entry *entry = &connector->passed[i];
        const bool is_chain = strstr(entry->key, "cert_file") != NULL ||
                              strstr(entry->key, "ssl.certificate.") != NULL;
        if (is_chain || strstr(entry->key, "ca_file") != NULL ||
            strstr(entry->key, "ssl.ca.") != NULL) {
            struct config_file scratch = {.path = settings->file.path};
            const char *path = config_path(&scratch, entry->value);
            const char *reason = NULL; /* The driver reports a file that it cannot read. */
            const char *pem = path != NULL ? config_read(&scratch, path, NULL, &reason) : NULL;
            expiries_of_pem(visitor, config_format(&scratch, "%s %s", connector->label, entry->key),
                            pem, is_chain);
            config_fini(&scratch);
        }
    }
}

static void expiries_of_ticket(struct expiry_visitor visitor, const struct settings_space *space)
{
    struct config_file scratch = {.path = NULL};
    const char *reason = NULL; /* A member may delete the file. */
    const char *file = config_read(&scratch, space->ticket_path, NULL, &reason);
    struct msy_ticket *ticket = config_alloc(&scratch, sizeof *ticket);
    bool found = false;
    for (int form = 0; form < 2 && !found && file != NULL && ticket != NULL; form++) {
        char *text = pasted_ticket(file, form == 1);
        if (text != NULL) {
            found = msy_ticket_decode(text, strlen(text), ticket, NULL) == MESHSYNC_OK;
            sodium_memzero(text, strlen(text));
        }
        free(text);
    }
    if (found && expiries_is_listed(ticket->expires_ms)) {
        const struct expiry expiry = {"ticket", space->name,
                                      "members keep working, but no new node or volume can join "
                                      "with this ticket_file: replace or delete the file",
                                      (int64_t)(ticket->expires_ms / 1000)};
        visitor.visit(visitor.user, &expiry);
    }
    config_fini(&scratch);
}

/* 'meshnode ui' creates a short-lived token for each link. */
static bool expiries_is_link(const struct token *token)
{
    return strncmp(token->name, "ui-", 3) == 0 && token->role == TOKEN_READ &&
           token->expires_ms / 1000 <= token->created_ms / 1000 + EXPIRIES_KEPT_S;
}

meshsync_status expiries_list(meshsync_node *node, struct daemon *daemon,
                              struct expiry_visitor visitor, meshsync_error *error)
{
    struct token *tokens = NULL;
    size_t count = 0;
    const meshsync_status status = token_list(node, &tokens, &count, error);
    for (size_t i = 0; status == MESHSYNC_OK && i < count; i++) {
        if (expiries_is_listed(tokens[i].expires_ms) && !expiries_is_link(&tokens[i])) {
            const struct expiry expiry = {
                "token", tokens[i].name,
                "its clients are refused from then on: give them a new token, and revoke this one",
                (int64_t)(tokens[i].expires_ms / 1000)};
            visitor.visit(visitor.user, &expiry);
        }
    }
    free(tokens);
    if (daemon == NULL) {
        return status;
    }
    const struct settings *settings = daemon_settings_hold(daemon);
    if (settings->http.listen != NULL) {
        expiries_of_pem(visitor, "http cert_file", settings->http.cert.text, true);
    }
    for (size_t i = 0; i < settings->connectors_count; i++) {
        expiries_of_connector(visitor, settings, &settings->connectors[i]);
    }
    for (size_t i = 0; i < settings->spaces_count; i++) {
        if (settings->spaces[i].ticket_path != NULL) {
            expiries_of_ticket(visitor, &settings->spaces[i]);
        }
    }
    daemon_settings_release(settings);
    return status;
}
