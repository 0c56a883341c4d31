/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The MQTT source. MQTT has no positions, so a persistent session holds the backlog. libmosquitto
 * queues a PUBACK as soon as it reads a message, so the driver sends no packet until the node has
 * stored all that it has read. After a crash, the broker then delivers the rest again.
 */
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "drivers/common/topic.h"
#include "drivers/mqtt/mqtt.h"

enum {
    /* Bounds the queue of PUBACK packets, also if the messages are echoes. */
    BATCH_PACKETS_MAX = 8192,
    /* This many consecutive packet ids show that the broker numbers its messages in order. */
    CONSECUTIVE_IDS_MIN = 500,
    /* Outlasts a long outage, yet frees the session of a connector that was removed. */
    SESSION_EXPIRY_MS = 7 * 24 * 3600 * 1000,
};

static struct mqtt mqtt;
static struct {
    struct broker *broker;
    const char *topic;
    const char *filter; /* `topic` without the prefix of a shared subscription. */
    bool strip_prefix, uncommitted;
    uint64_t run, received;
    int64_t received_us;
    uint64_t stored, consecutive;
    int packet_id;
    struct text scratch, key;
    struct text strings; /* The pointers to the current message's properties. */
} source;

/* Frees `string` once the current message is decoded. */
static struct span keep(char *string)
{
    text_add(&source.strings, &string, sizeof string);
    return span_of(string);
}

static void read_properties(struct broker_input *input, const mosquitto_property *properties)
{
    char *name = NULL;
    char *value = NULL;
    if (mosquitto_property_read_string(properties, MQTT_PROP_CONTENT_TYPE, &value, false) != NULL) {
        broker_input_header(input, span_of("content-type"), keep(value));
    }
    for (bool skip = false; properties != NULL; skip = true) {
        properties = mosquitto_property_read_string_pair(properties, MQTT_PROP_USER_PROPERTY, &name,
                                                         &value, skip);
        if (properties != NULL) {
            broker_input_header(input, keep(name), keep(value));
        }
    }
}

/* When its output queue overflows, Mosquitto omits messages but keeps them in the session. It would
 * send them at the next connection, where they would overwrite later values, so reconnect now.
 * Some gaps are permanent, so do that only if this connection has made progress. */
static void check_packet_id(int id)
{
    bool next = id == source.packet_id + 1 || id == 1;
    if (!next && source.consecutive >= CONSECUTIVE_IDS_MIN && source.stored > 0) {
        driver_fail(DRIVER_RETRY, "the broker omitted messages; raise the limit of its queue, such "
                                  "as max_queued_messages");
    }
    source.consecutive = next ? source.consecutive + 1 : 0;
    source.packet_id = id;
}

/* MQTT gives a message no address, so its time of arrival, made unique, serves as one. */
static const char *next_address(void)
{
    struct timespec now = {.tv_sec = 0};
    struct tm utc = {.tm_sec = 0};
    char text[32] = "";
    (void)clock_gettime(CLOCK_REALTIME, &now);
    const int64_t now_us = (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
    source.received_us = now_us > source.received_us ? now_us : source.received_us + 1;
    (void)gmtime_r(&(time_t){(time_t)(source.received_us / 1000000)}, &utc);
    (void)strftime(text, sizeof text, "%FT%T", &utc);
    source.scratch.len = 0;
    text_printf(&source.scratch, "%s.%06dZ", text, (int)(source.received_us % 1000000));
    return text_str(&source.scratch);
}

static void on_message(struct mosquitto *client, void *user,
                       const struct mosquitto_message *message,
                       const mosquitto_property *properties)
{
    (void)client;
    (void)user;
    if (message->qos > 0) {
        check_packet_id(message->mid);
    }
    /* A session with a fixed client_id keeps the subscriptions of earlier configurations. */
    bool matches = false;
    if (mosquitto_topic_matches_sub(source.filter, message->topic, &matches) == MOSQ_ERR_SUCCESS &&
        !matches) {
        return;
    }
    source.received++;
    struct broker_input input = {
        .id = next_address(),
        .key = source.strip_prefix
                   ? topic_key(&source.key, TOPIC_MQTT, source.filter, message->topic)
                   : span_of(message->topic),
        .body = {message->payloadlen > 0 ? message->payload : NULL, (size_t)message->payloadlen},
    };
    read_properties(&input, properties);
    broker_decode(source.broker, &input);
    source.uncommitted = true;
    while (source.strings.len > 0) {
        char *string = NULL;
        source.strings.len -= sizeof string;
        memcpy(&string, source.strings.data + source.strings.len, sizeof string);
        free(string);
    }
}

static void on_subscribe(struct mosquitto *client, void *user, int packet_id, int count,
                         const int *granted)
{
    (void)client;
    (void)user;
    (void)packet_id;
    int reason = count == 1 ? granted[0] : MQTT_RC_PROTOCOL_ERROR;
    if (reason >= MQTT_RC_UNSPECIFIED) {
        driver_fail(DRIVER_RETRY,
                    "the broker refused the subscription to %s: %s; check its access rules",
                    source.topic, mosquitto_reason_string(reason));
    }
    if (reason == 0) {
        driver_log("the broker grants only QoS 0, so a restart loses messages");
    }
    /* The position only records that a session exists. */
    source.uncommitted |= source.broker->driver->position.data == NULL;
    driver_ready(source.broker->driver);
}

static void follow(struct driver *driver)
{
    struct span line;
    for (uint64_t commits = 1;; commits++) {
        while (!source.uncommitted) {
            if (mqtt_step(&mqtt, true) && !driver_fill(driver)) {
                return;
            }
        }
        for (int i = 0;
             i < BATCH_PACKETS_MAX && !broker_batch_full(source.broker) && mqtt_read(&mqtt); i++) {
        }
        char position[48];
        (void)snprintf(position, sizeof position, "\"%016" PRIx64 "-%" PRIu64 "\"", source.run,
                       commits);
        text_printf(&driver->out, "{\"commit\":%s,\"repeatable\":false}\n", position);
        do {
            if (!driver_read_line(driver, &line)) {
                return;
            }
        } while (!span_is(scan_member(line, "ack"), position));
        source.uncommitted = false;
        source.stored = source.received;
    }
}

/* Returns the same id on a standby, and only the 23 characters that every broker must accept. */
static const char *default_client_id(const struct driver *driver)
{
    static char id[24] = "mesh";
    unsigned char hash[crypto_hash_sha256_BYTES];
    text_printf(&source.scratch, "%s %s %s", driver->space, driver->name, source.topic);
    (void)crypto_hash_sha256(hash, (const unsigned char *)source.scratch.data, source.scratch.len);
    (void)sodium_bin2hex(id + 4, sizeof id - 4, hash, 9);
    return id;
}

static void read_topic(struct driver *driver)
{
    const char *topic = driver_require(driver, "topic");
    if (strchr(topic, ',') != NULL) {
        driver_fail(
            DRIVER_FATAL,
            "topic takes one filter; add a source for each, and write + for a level with a comma");
    }
    source.topic = topic;
    source.filter = topic;
    if (strncmp(topic, "$share/", 7) == 0) {
        const char *slash = strchr(topic + 7, '/');
        source.filter = slash != NULL ? slash + 1 : "";
    }
    if (source.filter[0] == '\0' || mosquitto_sub_topic_check(topic) != MOSQ_ERR_SUCCESS ||
        mosquitto_validate_utf8(topic, (int)strlen(topic)) != MOSQ_ERR_SUCCESS) {
        driver_fail(DRIVER_FATAL, "invalid topic \"%s\": expected one filter, such as sensors/#",
                    topic);
    }
    source.strip_prefix = driver_get_bool(driver, "strip_prefix", false);
    if (source.strip_prefix && strpbrk(source.filter, topic_wildcards(TOPIC_MQTT)) == NULL) {
        driver_fail(DRIVER_FATAL, "strip_prefix needs a topic with a wildcard, such as sensors/#");
    }
}

void mqtt_source(struct broker *broker)
{
    struct driver *driver = broker->driver;
    if (sodium_init() < 0) {
        driver_fail(DRIVER_RETRY, "cannot initialize libsodium");
    }
    source.broker = broker;
    randombytes_buf(&source.run, sizeof source.run);
    read_topic(driver);
    bool latest = driver_get_choice(driver, "start", "earliest|now") == 1;
    int64_t expiry_s = (driver_get_ms(driver, "session_expiry", SESSION_EXPIRY_MS) + 999) / 1000;
    mqtt_open(&mqtt, driver, driver_get(driver, "client_id", default_client_id(driver)), false);
    mosquitto_message_v5_callback_set(mqtt.client, on_message);
    mosquitto_subscribe_callback_set(mqtt.client, on_subscribe);

    mosquitto_property *properties = NULL;
    mqtt_check(
        &mqtt,
        mosquitto_property_add_int32(&properties, MQTT_PROP_SESSION_EXPIRY_INTERVAL,
                                     expiry_s < UINT32_MAX ? (uint32_t)expiry_s : UINT32_MAX),
        "connect to");
    /* A broker drops the messages, also retained ones, that fit neither here nor in its queue. */
    mqtt_check(&mqtt,
               mosquitto_property_add_int16(&properties, MQTT_PROP_RECEIVE_MAXIMUM, UINT16_MAX),
               "connect to");
    mqtt_connect(&mqtt, properties);
    mosquitto_property_free_all(&properties);
    bool resumed = driver->position.data != NULL;
    if (resumed && !mqtt.session_present) {
        driver_log("the broker has no session for this source, so messages since its last run may "
                   "be lost");
    }
    /* Reading retained messages at each restart would overwrite later writes in the space. */
    int options = latest    ? MQTT_SUB_OPT_SEND_RETAIN_NEVER
                  : resumed ? MQTT_SUB_OPT_SEND_RETAIN_NEW
                            : MQTT_SUB_OPT_SEND_RETAIN_ALWAYS;
    mqtt_check(&mqtt, mosquitto_subscribe_v5(mqtt.client, NULL, source.topic, 1, options, NULL),
               "subscribe at");
    follow(driver);
}
