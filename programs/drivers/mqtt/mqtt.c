/* SPDX-License-Identifier: Apache-2.0 */
/* The connection to an MQTT broker: its settings, TLS, authentication, errors and network loop. */
#include "drivers/mqtt/mqtt.h"

#include <errno.h>
#include <poll.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* Covers a TLS handshake on a slow link. */
enum { CONNECT_TIMEOUT_MS = 30000 };
enum { HURRIED_STEP_MS = 100 };

void mqtt_check(const struct mqtt *mqtt, int code, const char *action)
{
    if (code != MOSQ_ERR_SUCCESS) {
        driver_fail(DRIVER_RETRY, "cannot %s %s: %s%s", action, mqtt->url,
                    code == MOSQ_ERR_KEEPALIVE ? "no answer within the keep-alive interval"
                                               : mosquitto_strerror(code),
                    mqtt->detail);
    }
}

static void check_io(struct mqtt *mqtt, int code)
{
    if (code != MOSQ_ERR_SUCCESS && mqtt->may_close) {
        mqtt->closed = true;
        return;
    }
    if (code == MOSQ_ERR_CONN_LOST && mqtt->connected) { /* Mosquitto 2.0.11 gives no reason. */
        driver_fail(DRIVER_RETRY,
                    "cannot stay connected to %s; check the broker, and that no other node or "
                    "client has the same client_id",
                    mqtt->url);
    }
    mqtt_check(mqtt, code, mqtt->connected ? "stay connected to" : "connect to");
}

static void on_log(struct mosquitto *client, void *user, int level, const char *text)
{
    (void)client;
    struct mqtt *mqtt = user;
    if (level == MOSQ_LOG_ERR && mqtt->detail[0] == '\0') {
        (void)snprintf(mqtt->detail, sizeof mqtt->detail, " (%s)", text);
    }
}

static void on_connect(struct mosquitto *client, void *user, int reason, int flags,
                       const mosquitto_property *properties)
{
    (void)client;
    struct mqtt *mqtt = user;
    if (reason != 0) {
        bool denied =
            reason == MQTT_RC_NOT_AUTHORIZED || reason == MQTT_RC_BAD_USERNAME_OR_PASSWORD;
        driver_fail(DRIVER_RETRY, "cannot connect to %s: %s; check %s", mqtt->url,
                    mosquitto_reason_string(reason),
                    denied ? "the credentials"
                    : reason == MQTT_RC_CLIENTID_NOT_VALID
                        ? "client_id"
                        : "the broker's log, and that it supports MQTT 5");
    }
    mqtt->connected = true;
    mqtt->session_present = (flags & 1) != 0;
    mqtt->retain_available = 1;
    mqtt->packet_bytes_max = MQTT_MAX_PAYLOAD;
    mqtt->qos_max = 2;
    uint16_t keepalive_s = 0;
    (void)mosquitto_property_read_byte(properties, MQTT_PROP_MAXIMUM_QOS, &mqtt->qos_max, false);
    (void)mosquitto_property_read_int32(properties, MQTT_PROP_SESSION_EXPIRY_INTERVAL,
                                        &mqtt->expiry_s, false);
    (void)mosquitto_property_read_byte(properties, MQTT_PROP_RETAIN_AVAILABLE,
                                       &mqtt->retain_available, false);
    (void)mosquitto_property_read_int32(properties, MQTT_PROP_MAXIMUM_PACKET_SIZE,
                                        &mqtt->packet_bytes_max, false);
    (void)mosquitto_property_read_int16(properties, MQTT_PROP_SERVER_KEEP_ALIVE, &keepalive_s,
                                        false);
    if (keepalive_s > 0) {
        mqtt->keepalive_s = keepalive_s;
    }
}

static void on_disconnect(struct mosquitto *client, void *user, int reason,
                          const mosquitto_property *properties)
{
    (void)client;
    (void)properties;
    struct mqtt *mqtt = user;
    if (mqtt->may_close && reason != MQTT_RC_SESSION_TAKEN_OVER) {
        mqtt->closed = true;
        return;
    }
    if (reason < MQTT_RC_UNSPECIFIED) {
        check_io(mqtt, reason); /* The library's own error. */
    }
    driver_fail(DRIVER_RETRY, "%s closed the connection: %s%s", mqtt->url,
                mosquitto_reason_string(reason),
                reason == MQTT_RC_SESSION_TAKEN_OVER ? "; give each node its own client_id" : "");
}

/* Returns whether the broker uses TLS. */
static bool parse_url(struct mqtt *mqtt)
{
    const char *url = mqtt->url;
    if (strchr(url, '@') != NULL) {
        driver_fail(DRIVER_FATAL, "url must not hold credentials; use username and password_file");
    }
    bool tls = strncmp(url, "mqtts://", 8) == 0;
    const char *at = tls ? url + 8 : strncmp(url, "mqtt://", 7) == 0 ? url + 7 : "";
    size_t bracket = at[0] == '[' && strchr(at, ']') != NULL;
    size_t len = strcspn(at + bracket, bracket ? "]" : ":/[, ");
    text_add(&mqtt->host, at + bracket, len);
    at += len + 2 * bracket;
    long port = tls ? 8883 : 1883;
    if (at[0] == ':') {
        port = strtol(at + 1, NULL, 10);
        at += 1 + strspn(at + 1, "0123456789");
    }
    if (len == 0 || at[0] != '\0' || port < 1 || port > UINT16_MAX) {
        driver_fail(DRIVER_FATAL,
                    "invalid url \"%s\": expected mqtt://HOST:PORT or mqtts://HOST:PORT", url);
    }
    mqtt->port = (int)port;
    return tls;
}

static void check_option(int code, const char *key)
{
    if (code != MOSQ_ERR_SUCCESS) {
        driver_fail(DRIVER_FATAL, "invalid %s: %s", key, mosquitto_strerror(code));
    }
}

static void set_tls(struct mosquitto *client, struct driver *driver, bool tls)
{
    const char *ca = driver_get_path(driver, "ca_file");
    const char *key = NULL;
    const char *cert = driver_get_certificate(driver, &key);
    if (tls) {
        /* libmosquitto takes a client certificate only with a CA file or directory. */
        check_option(
            mosquitto_tls_set(client, ca, ca == NULL ? "/etc/ssl/certs" : NULL, cert, key, NULL),
            "ca_file, cert_file or key_file");
        check_option(mosquitto_int_option(client, MOSQ_OPT_TLS_USE_OS_CERTS, ca == NULL), "url");
    } else if (ca != NULL || cert != NULL) {
        driver_fail(DRIVER_FATAL, "ca_file and cert_file need a url that starts with mqtts://");
    }
}

void mqtt_open(struct mqtt *mqtt, struct driver *driver, const char *id)
{
    const char *action = "create a client for";
    mqtt->url = driver_require(driver, "url");
    bool tls = parse_url(mqtt);
    int64_t keepalive_s = driver_get_ms(driver, "keepalive", 60000) / 1000;
    if (keepalive_s < 5 || keepalive_s > UINT16_MAX) {
        driver_fail(DRIVER_FATAL, "invalid keepalive: expected 5s to 18h");
    }
    mqtt->keepalive_s = (int)keepalive_s;
    mqtt_check(mqtt, sodium_init() < 0 ? MOSQ_ERR_UNKNOWN : mosquitto_lib_init(), action);
    /* A clean start would delete the session of any other client with this id. */
    const bool temporary = id == NULL || driver->inspect;
    struct text name = {.len = 0};
    if (temporary) { /* A broker may refuse an empty id, or one without the usual prefix. */
        text_printf(&name, "%s%08x%08x", driver_get(driver, "client_id", "mesh"),
                    randombytes_random(), randombytes_random());
    }
    mqtt->client = mosquitto_new(temporary ? text_str(&name) : id, temporary, mqtt);
    text_fini(&name);
    check_option(mqtt->client == NULL ? MOSQ_ERR_ERRNO : MOSQ_ERR_SUCCESS, "client_id");
    mqtt_check(mqtt,
               mosquitto_int_option(mqtt->client, MOSQ_OPT_PROTOCOL_VERSION, MQTT_PROTOCOL_V5),
               action);
    mqtt_check(mqtt, mosquitto_int_option(mqtt->client, MOSQ_OPT_TCP_NODELAY, 1), action);
    /* In this mode, the library queues its packets until mosquitto_loop_write(). */
    mqtt_check(mqtt, mosquitto_threaded_set(mqtt->client, true), action);
    set_tls(mqtt->client, driver, tls);
    char *password = driver_get_secret(driver, "password_file");
    check_option(
        mosquitto_username_pw_set(mqtt->client, driver_get(driver, "username", NULL), password),
        "username");
    free(password);
    driver->can_inspect = true;
    driver_settings_done(driver);
    mosquitto_connect_v5_callback_set(mqtt->client, on_connect);
    mosquitto_disconnect_v5_callback_set(mqtt->client, on_disconnect);
}

/* Closing a socket with unread data resets it, and the broker would miss the last confirmations. */
static void hang_up(const struct mqtt *mqtt)
{
    static char unread[1 << 16];
    struct pollfd broker = {.fd = mosquitto_socket(mqtt->client), .events = POLLIN};
    const int64_t deadline_ms = driver_now_ms() + CONNECT_TIMEOUT_MS;
    bool open = broker.fd >= 0 && shutdown(broker.fd, SHUT_WR) == 0;
    while (open && driver_now_ms() < deadline_ms) {
        open =
            poll(&broker, 1, CONNECT_TIMEOUT_MS) > 0 && read(broker.fd, unread, sizeof unread) > 0;
    }
}

void mqtt_close(struct mqtt *mqtt)
{
    hang_up(mqtt);
    mosquitto_destroy(mqtt->client);
    text_fini(&mqtt->host);
    *mqtt = (struct mqtt){.client = NULL};
}

void mqtt_connect(struct mqtt *mqtt, uint32_t expiry_s)
{
    mosquitto_property *properties = NULL;
    hang_up(mqtt);
    mqtt->connected = mqtt->may_close = mqtt->closed = false;
    mqtt->expiry_s = expiry_s;
    check_io(mqtt, mosquitto_property_add_int32(&properties, MQTT_PROP_SESSION_EXPIRY_INTERVAL,
                                                expiry_s));
    /* A broker drops the messages, also retained ones, that fit neither here nor in its queue. */
    check_io(mqtt,
             mosquitto_property_add_int16(&properties, MQTT_PROP_RECEIVE_MAXIMUM, UINT16_MAX));
    mosquitto_log_callback_set(mqtt->client, on_log);
    check_io(mqtt, mosquitto_connect_bind_v5(mqtt->client, text_str(&mqtt->host), mqtt->port,
                                             mqtt->keepalive_s, NULL, properties));
    mosquitto_property_free_all(&properties);
    int64_t deadline_ms = driver_now_ms() + CONNECT_TIMEOUT_MS;
    while (!mqtt->connected) {
        if (driver_now_ms() > deadline_ms) {
            driver_fail(DRIVER_RETRY, "cannot connect to %s: no answer; check url and the broker",
                        mqtt->url);
        }
        (void)mqtt_step(mqtt, false);
    }
    /* With a callback, the library would format a line for each packet. */
    mosquitto_log_callback_set(mqtt->client, NULL);
}

static bool receive(struct mqtt *mqtt, short events)
{
    if ((events & ~POLLOUT) == 0) {
        return false;
    }
    errno = 0; /* The library takes an old EAGAIN as the end of the data that TLS has buffered. */
    check_io(mqtt, mosquitto_loop_read(mqtt->client, 1));
    /* It also retries a TLS handshake forever on a connection that was reset. */
    if ((events & (POLLERR | POLLHUP | POLLNVAL)) != 0) {
        check_io(mqtt, MOSQ_ERR_CONN_LOST);
    }
    return true;
}

bool mqtt_read(struct mqtt *mqtt)
{
    struct pollfd broker = {.fd = mosquitto_socket(mqtt->client), .events = POLLIN};
    return poll(&broker, 1, 0) > 0 && receive(mqtt, broker.revents);
}

bool mqtt_step(struct mqtt *mqtt, bool input)
{
    check_io(mqtt, mosquitto_loop_write(mqtt->client, 1));
    struct pollfd fds[] = {
        {.fd = mosquitto_socket(mqtt->client),
         .events = mosquitto_want_write(mqtt->client) ? POLLIN | POLLOUT : POLLIN},
        {.fd = input ? STDIN_FILENO : -1, .events = POLLIN},
    };
    /* The broker allows a ping to be half an interval late. */
    if (poll(fds, 2,
             mqtt->closed    ? 0
             : mqtt->hurried ? HURRIED_STEP_MS
                             : mqtt->keepalive_s * 1000 / 4) < 0 &&
        errno != EINTR) {
        check_io(mqtt, MOSQ_ERR_ERRNO);
    }
    (void)receive(mqtt, fds[0].revents);
    check_io(mqtt, mosquitto_loop_misc(mqtt->client));
    return fds[1].revents != 0;
}

void mqtt_refuse_session(void)
{
    driver_fail(DRIVER_FATAL, "the session of this client_id receives other topics, so it may be "
                              "another client's; set a client_id that is not in use");
}
