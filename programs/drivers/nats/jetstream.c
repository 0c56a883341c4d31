/* SPDX-License-Identifier: Apache-2.0 */
/* The connection to NATS: its settings, TLS, authentication and errors. */
#include "drivers/nats/jetstream.h"

#include <stdlib.h>
#include <string.h>

enum {
    /* More than a cluster needs for discovery. */
    SERVERS_MAX = 16,
    /* Covers a TLS handshake on a slow link. */
    CONNECT_TIMEOUT_MS = 15000,
    /* Two missed replies close the connection. */
    PING_INTERVAL_MS = 30000,
    /* The command that opens a connection is longer than this. */
    LINE_BYTES_SAFE = 128,
    LINE_TRIES = 3,
};

static natsOptions *client_options;

/* The server does not announce these, and its last message may not arrive. */
static const char CLOSED_REMEDY[] =
    "; if this repeats, check the server's log, and its max_control_line and max_pending";

static const char *reason_of(natsStatus status)
{
    natsStatus last = NATS_OK;
    const char *text = nats_GetLastError(&last);
    /* The text starts with a place in the library's source, as in "(conn.c:12): ". */
    const char *start = text != NULL && last == status ? strstr(text, "): ") : NULL;
    return start != NULL ? start + 3 : natsStatus_GetText(status);
}

void jetstream_check(natsStatus status, const char *action)
{
    if (status != NATS_OK) {
        driver_fail(DRIVER_RETRY, "cannot %s: %s%s", action, reason_of(status),
                    status == NATS_CONNECTION_CLOSED || status == NATS_IO_ERROR ? CLOSED_REMEDY
                                                                                : "");
    }
}

static void check_option(natsStatus status, const char *key)
{
    if (status != NATS_OK) {
        driver_fail(DRIVER_FATAL, "invalid %s: %s", key, reason_of(status));
    }
}

void jetstream_check_subject(const char *subject, bool wildcards)
{
    for (const char *at = subject;; at++) {
        size_t len = strcspn(at, ".");
        bool wildcard = len == 1 && (at[0] == '*' || (at[0] == '>' && at[1] == '\0'));
        if (wildcard ? !wildcards : len == 0 || strcspn(at, "*> \t\r\n") < len) {
            driver_fail(DRIVER_FATAL, "invalid subject \"%s\": expected %s", subject,
                        wildcards ? "one filter, such as orders.>"
                                  : "a prefix without wildcards, such as mesh.orders");
        }
        at += len;
        if (*at == '\0') {
            return;
        }
    }
}

const char *jetstream_get_name(struct driver *driver, const char *key)
{
    const char *name = driver_get(driver, key, NULL);
    if (name != NULL && (name[0] == '\0' || strpbrk(name, ".*> \t\r\n") != NULL)) {
        driver_fail(DRIVER_FATAL,
                    "invalid %s \"%s\": expected a name without dots, spaces or wildcards", key,
                    name);
    }
    return name;
}

/* Returns whether the servers use TLS. */
static bool set_servers(natsOptions *options, const char *urls)
{
    if (strchr(urls, '@') != NULL) {
        driver_fail(DRIVER_FATAL, "url must not hold credentials; use username and password_file");
    }
    bool tls = strncmp(urls, "tls://", 6) == 0;
    const char *scheme = tls ? "tls://" : "nats://";
    const char *servers[SERVERS_MAX];
    int count = 0;
    bool valid = true;
    struct text copy = {0};
    text_add(&copy, urls, strlen(urls) + 1);
    char *rest = NULL;
    for (char *url = strtok_r(copy.data, ", ", &rest); url != NULL && valid;
         url = strtok_r(NULL, ", ", &rest)) {
        /* Without a host, libnats would connect to localhost. */
        valid = count < SERVERS_MAX && strncmp(url, scheme, strlen(scheme)) == 0 &&
                strcspn(url + strlen(scheme), ":/") > 0;
        if (valid) {
            servers[count++] = url;
        }
    }
    if (!valid || count == 0) {
        driver_fail(
            DRIVER_FATAL,
            "invalid url \"%s\": expected up to %d of either nats://HOST:PORT or tls://HOST:PORT",
            urls, SERVERS_MAX);
    }
    check_option(natsOptions_SetServers(options, servers, count), "url");
    text_fini(&copy);
    return tls;
}

static void set_tls(natsOptions *options, struct driver *driver, bool tls)
{
    const char *ca = driver_get_path(driver, "ca_file");
    const char *key = NULL;
    const char *cert = driver_get_certificate(driver, &key);
    if (tls) {
        check_option(natsOptions_SetSecure(options, true), "url");
    } else if (ca != NULL || cert != NULL) {
        driver_fail(DRIVER_FATAL, "ca_file and cert_file need a url that starts with tls://");
    }
    if (ca != NULL) {
        check_option(natsOptions_LoadCATrustedCertificates(options, ca), "ca_file");
    }
    if (cert != NULL) {
        check_option(natsOptions_LoadCertificatesChain(options, cert, key),
                     "cert_file or key_file");
    }
}

/* libnats copies credentials into a JSON string without escaping them. */
static const char *escaped(struct text *buffer, const char *credential)
{
    text_add_quoted(buffer, span_of(credential));
    buffer->len--;
    return text_str(buffer) + 1;
}

static void set_credentials(natsOptions *options, struct driver *driver)
{
    const char *username = driver_get(driver, "username", NULL);
    const char *credentials = driver_get_path(driver, "credentials_file");
    char *password = driver_get_secret(driver, "password_file");
    char *token = driver_get_secret(driver, "token_file");
    if ((username == NULL) != (password == NULL) ||
        (username != NULL) + (token != NULL) + (credentials != NULL) > 1) {
        driver_fail(DRIVER_FATAL,
                    "set either username and password_file, or token_file, or credentials_file");
    }
    struct text name = {0};
    struct text secret = {0};
    if (username != NULL) {
        check_option(
            natsOptions_SetUserInfo(options, escaped(&name, username), escaped(&secret, password)),
            "username");
    } else if (token != NULL) {
        check_option(natsOptions_SetToken(options, escaped(&secret, token)), "token_file");
    } else if (credentials != NULL) {
        check_option(natsOptions_SetUserCredentialsFromFiles(options, credentials, NULL),
                     "credentials_file");
    }
    text_fini(&name);
    text_fini(&secret);
    free(password);
    free(token);
}

static void on_closed(natsConnection *connection, void *user)
{
    (void)user;
    const char *text = NULL;
    natsStatus status = natsConnection_GetLastError(connection, &text);
    driver_fail(DRIVER_RETRY, "lost the connection to NATS: %s%s",
                text != NULL && text[0] != '\0' ? text : natsStatus_GetText(status), CLOSED_REMEDY);
}

static void on_error(natsConnection *connection, natsSubscription *subscription, natsStatus status,
                     void *user)
{
    (void)subscription;
    (void)user;
    const char *text = NULL;
    (void)natsConnection_GetLastError(connection, &text);
    driver_fail(DRIVER_RETRY, "NATS reports: %s",
                text != NULL && text[0] != '\0' ? text : natsStatus_GetText(status));
}

natsConnection *jetstream_connect(struct driver *driver)
{
    const char *action = "configure the NATS client";
    const char *url = driver_require(driver, "url");
    jetstream_check(natsOptions_Create(&client_options), action);
    natsOptions *options = client_options;
    set_tls(options, driver, set_servers(options, url));
    set_credentials(options, driver);
    driver->can_inspect = true;
    driver_settings_done(driver);

    /* The node restarts the driver from a known position, which a reconnection would not do. */
    jetstream_check(natsOptions_SetAllowReconnect(options, false), action);
    jetstream_check(natsOptions_SetName(options, "meshnode"), action);
    jetstream_check(natsOptions_SetTimeout(options, CONNECT_TIMEOUT_MS), action);
    jetstream_check(natsOptions_SetPingInterval(options, PING_INTERVAL_MS), action);
    jetstream_check(natsOptions_SetWriteDeadline(options, PING_INTERVAL_MS), action);
    jetstream_check(natsOptions_SetSendAsap(options, true), action);
    jetstream_check(natsOptions_SetClosedCB(options, on_closed, NULL), action);
    jetstream_check(natsOptions_SetErrorHandler(options, on_error, NULL), action);
    natsConnection *connection = NULL;
    natsStatus status = natsConnection_Connect(&connection, options);
    if (status != NATS_OK) {
        driver_fail(DRIVER_RETRY, "cannot connect to %s: %s; check %s", url, reason_of(status),
                    status == NATS_CONNECTION_AUTH_FAILED ? "the credentials"
                    : status == NATS_SSL_ERROR            ? "ca_file, cert_file and the host name"
                                                          : "url and the server");
    }
    return connection;
}

enum line_outcome { LINE_ACCEPTED, LINE_ENDED, LINE_UNKNOWN };

static enum line_outcome jetstream_try_line(const char *subject)
{
    natsConnection *second = NULL;
    natsSubscription *subscription = NULL;
    if (natsConnection_Connect(&second, client_options) != NATS_OK) {
        return LINE_UNKNOWN;
    }
    (void)natsConnection_SubscribeSync(&subscription, second, subject);
    const natsStatus status = natsConnection_Flush(second);
    /* NATS_ERR means that the server has sent an error, which a flush may not see in time. */
    const char *text = NULL;
    const bool ended = natsConnection_GetLastError(second, &text) == NATS_ERR ||
                       (status != NATS_OK && status != NATS_TIMEOUT);
    natsSubscription_Destroy(subscription);
    natsConnection_Destroy(second);
    return ended ? LINE_ENDED : status == NATS_OK ? LINE_ACCEPTED : LINE_UNKNOWN;
}

bool jetstream_refuses_line(const char *inbox, size_t len)
{
    static size_t accepted = LINE_BYTES_SAFE;
    if (len <= accepted) {
        return false;
    }
    struct text subject = {0};
    text_printf(&subject, "%s.", inbox);
    while (subject.len + strlen("  1") < len) { /* An empty queue name and an id follow. */
        text_add_str(&subject, "x");
    }
    /* The first connection has its own copy of the options. */
    (void)natsOptions_SetClosedCB(client_options, NULL, NULL);
    (void)natsOptions_SetErrorHandler(client_options, NULL, NULL);
    (void)natsOptions_SetSendAsap(client_options, false); /* Or a flush may overtake the command. */
    /* The server's error has no code, and a reset may overtake it. So the length is the cause if
     * the server ends each connection that sends this line, and keeps one with a short line. */
    int ended = 0;
    while (ended < LINE_TRIES && jetstream_try_line(text_str(&subject)) == LINE_ENDED) {
        ended++;
    }
    const bool refused = ended == LINE_TRIES && jetstream_try_line(inbox) == LINE_ACCEPTED;
    text_fini(&subject);
    accepted = refused ? accepted : len;
    return refused;
}
