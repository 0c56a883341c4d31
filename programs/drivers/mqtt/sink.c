/* SPDX-License-Identifier: Apache-2.0 */
/* The MQTT sink: publishes each event with QoS 1, and acknowledges it once the broker has. */
#include <string.h>

#include "drivers/common/publisher.h"
#include "drivers/mqtt/mqtt.h"

/* The most that a packet's type, id and lengths take, and the same for one property. */
enum { PACKET_OVERHEAD_BYTES = 13, PROPERTY_OVERHEAD_BYTES = 5 };

static const char TOO_LARGE[] = "the message is too large for the broker; raise its size limit";

static struct mqtt mqtt;
static struct publisher publisher;
static bool retain;
/* The packet id and topic of each event in flight. */
static int packet_ids[PUBLISHER_SLOTS];
static struct text topics[PUBLISHER_SLOTS];

/* Returns the size of the properties. */
static size_t add_properties(mosquitto_property **properties, const struct broker_output *message)
{
    size_t bytes = 0;
    if (message->content_type != NULL) {
        mqtt_check(&mqtt,
                   mosquitto_property_add_string(properties, MQTT_PROP_CONTENT_TYPE,
                                                 message->content_type),
                   "publish to");
        bytes += PROPERTY_OVERHEAD_BYTES + strlen(message->content_type);
    }
    for (size_t i = 0; i < message->headers_count; i++) {
        const char *name = message->headers[i].name;
        const char *value = message->headers[i].value;
        /* MQTT forbids noncharacters. Only `subject` can have any, and the topic repeats it. */
        if (mosquitto_validate_utf8(value, (int)strlen(value)) == MOSQ_ERR_SUCCESS) {
            mqtt_check(&mqtt,
                       mosquitto_property_add_string_pair(properties, MQTT_PROP_USER_PROPERTY, name,
                                                          value),
                       "publish to");
            bytes += PROPERTY_OVERHEAD_BYTES + strlen(name) + strlen(value);
        }
    }
    return bytes;
}

static void send_message(uint64_t number, const char *topic, const struct broker_output *message)
{
    size_t slot = number % PUBLISHER_SLOTS;
    mosquitto_property *properties = NULL;
    /* The library's own check misses a few bytes, for which the broker would disconnect. */
    size_t bytes = PACKET_OVERHEAD_BYTES + strlen(topic) + message->body.len +
                   add_properties(&properties, message);
    if (bytes > mqtt.packet_bytes_max) {
        publisher_settle(&publisher, number, TOO_LARGE);
    } else {
        topics[slot].len = 0;
        text_add_str(&topics[slot], topic);
        mqtt_check(&mqtt,
                   mosquitto_publish_v5(mqtt.client, &packet_ids[slot], topic,
                                        (int)message->body.len, message->body.data, 1,
                                        retain && message->key.data != NULL, properties),
                   "publish to");
    }
    mosquitto_property_free_all(&properties);
}

static void on_publish(struct mosquitto *client, void *user, int packet_id, int reason,
                       const mosquitto_property *properties)
{
    (void)client;
    (void)user;
    (void)properties;
    uint64_t number = publisher.first;
    while (number < publisher.next && packet_ids[number % PUBLISHER_SLOTS] != packet_id) {
        number++;
    }
    if (number == publisher.next) {
        return;
    }
    packet_ids[number % PUBLISHER_SLOTS] = 0;
    if (reason < MQTT_RC_UNSPECIFIED) {
        publisher_settle(&publisher, number, NULL);
    } else if (reason == MQTT_RC_PACKET_TOO_LARGE) {
        publisher_settle(&publisher, number, TOO_LARGE);
    } else if (reason == MQTT_RC_TOPIC_NAME_INVALID || reason == MQTT_RC_PAYLOAD_FORMAT_INVALID) {
        publisher_settle(&publisher, number, mosquitto_reason_string(reason));
    } else {
        driver_flush(publisher.broker->driver);
        driver_fail(DRIVER_RETRY,
                    "the broker refused a message to %.100s: %s; check its access rules and quotas",
                    text_str(&topics[number % PUBLISHER_SLOTS]), mosquitto_reason_string(reason));
    }
}

static void on_foreign(struct mosquitto *client, void *user,
                       const struct mosquitto_message *message)
{
    (void)client, (void)user, (void)message;
    mqtt_refuse_session();
}

static void wait_for_replies(void)
{
    (void)mqtt_step(&mqtt, false);
}

static void wait_for_input(void)
{
    while (!mqtt_step(&mqtt, true)) {
    }
}

void mqtt_sink(struct broker *broker)
{
    struct driver *driver = broker->driver;
    const char *topic = driver_require(driver, "topic");
    size_t len = strlen(topic);
    if (len == 0 || topic[len - 1] == '/' || topic[0] == '$' ||
        mosquitto_pub_topic_check(topic) != MOSQ_ERR_SUCCESS ||
        mosquitto_validate_utf8(topic, (int)len) != MOSQ_ERR_SUCCESS) {
        driver_fail(DRIVER_FATAL,
                    "invalid topic \"%s\": expected a prefix such as mesh/orders, without "
                    "wildcards, a leading $ or a final slash",
                    topic);
    }
    publisher.syntax = TOPIC_MQTT;
    publisher.send = send_message;
    publisher.wait = wait_for_replies;
    publisher.idle = wait_for_input;
    publisher_configure(&publisher, broker, topic);
    retain = driver_get_bool(driver, "retain", true);
    const char *id = driver_get(driver, "client_id", NULL);
    mqtt_open(&mqtt, driver, id);
    if (driver->inspect) {
        text_printf(&publisher.topic, "%s/#", topic);
        mqtt_inspect(&mqtt, broker, text_str(&publisher.topic), retain);
    }
    mosquitto_message_callback_set(mqtt.client, on_foreign);
    mosquitto_publish_v5_callback_set(mqtt.client, on_publish);
    mqtt_connect(&mqtt, id != NULL ? MQTT_SESSION_EXPIRY_S : 0);
    if (mqtt.qos_max == 0) {
        driver_fail(DRIVER_RETRY, "the broker confirms no messages; raise its max_qos to 1");
    }
    if (retain && !mqtt.retain_available) {
        driver_fail(DRIVER_FATAL, "the broker does not retain messages; set retain = false");
    }
    driver_ready(driver);
    publisher_run(&publisher);
}
