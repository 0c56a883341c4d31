/* SPDX-License-Identifier: Apache-2.0 */
/* The findings of 'meshnode connector check'. They come from a temporary session. */
#include <inttypes.h>
#include <string.h>

#include "drivers/mqtt/mqtt.h"

enum {
    INSPECT_MS_MAX = 20000,        /* For each of two subscriptions, within the node's limit. */
    INSPECT_QUIET_MS = 500,        /* MQTT does not mark the last retained message. */
    INSPECT_QUEUE_MESSAGES = 1000, /* Mosquitto's default for max_queued_messages. */
};

static struct {
    int granted; /* The answer to the subscription, or -1. */
    uint64_t retained, unconfirmed;
    int64_t heard_ms, dropped;
    bool has_version;
} found;

static void inspect_message(struct mosquitto *client, void *user,
                            const struct mosquitto_message *message)
{
    (void)client, (void)user;
    if (strcmp(message->topic, MQTT_DROPPED_TOPIC) == 0) {
        (void)scan_int((struct span){message->payload, (size_t)message->payloadlen},
                       &found.dropped);
    }
    found.has_version |= strcmp(message->topic, MQTT_VERSION_TOPIC) == 0;
    if (message->retain) {
        found.retained++;
        found.unconfirmed += message->qos == 0;
        found.heard_ms = driver_now_ms();
    }
}

static void inspect_granted(struct mosquitto *client, void *user, int id, int count,
                            const int *granted)
{
    (void)client, (void)user, (void)id;
    found.granted = count > 0 ? granted[0] : MQTT_RC_PROTOCOL_ERROR;
    found.heard_ms = driver_now_ms();
}

/* Returns whether the broker accepted the filter. */
static bool inspect_read(struct mqtt *mqtt, const char *filter)
{
    const int64_t deadline_ms = driver_now_ms() + INSPECT_MS_MAX;
    found.granted = -1;
    mqtt->may_close = mqtt->hurried = true;
    mqtt->closed |= mosquitto_subscribe(mqtt->client, NULL, filter, 1) != MOSQ_ERR_SUCCESS;
    while (!mqtt->closed && driver_now_ms() < deadline_ms &&
           (found.granted < 0 || driver_now_ms() < found.heard_ms + INSPECT_QUIET_MS ||
            mqtt_read(mqtt))) {
        (void)mqtt_step(mqtt, false);
    }
    return found.granted >= 0 && found.granted < MQTT_RC_UNSPECIFIED;
}

static void inspect_source(struct mqtt *mqtt, struct driver *driver, const char *filter,
                           bool retain)
{
    if (!inspect_read(mqtt, filter)) {
        driver_finding(driver, DRIVER_PROBLEM, filter, "check the broker's access rules",
                       "the broker does not accept the subscription");
        return;
    }
    driver_finding(driver, retain ? DRIVER_NOTE : DRIVER_EXCLUDE, filter, NULL,
                   "at least %" PRIu64 " retained messages", found.retained);
    if (retain && found.unconfirmed >= INSPECT_QUEUE_MESSAGES) {
        driver_finding(
            driver, DRIVER_WARNING, "max_queued_messages", MQTT_QUEUE_REMEDY,
            "many retained messages have QoS 0, and the broker drops those that exceed its queue");
    }
    (void)inspect_read(mqtt, "$SYS/broker/#");
    if (!found.has_version) {
        driver_finding(driver, DRIVER_WARNING, "$SYS/broker/#",
                       "with Mosquitto, let this user read it",
                       "is not readable, so the source may notice lost messages late or never");
    }
    if (found.dropped > 0) {
        driver_finding(driver, DRIVER_WARNING, "max_queued_messages", MQTT_QUEUE_REMEDY,
                       "the broker has dropped %" PRId64 " messages to its clients", found.dropped);
    }
}

static void inspect_sink(struct mqtt *mqtt, struct driver *driver, const char *filter, bool retain)
{
    if (mqtt->packet_bytes_max < MQTT_MAX_PAYLOAD) {
        driver_finding(driver, DRIVER_NOTE, "max_packet_size", NULL,
                       "events of more than %" PRIu32 " bytes become dead letters",
                       mqtt->packet_bytes_max);
    }
    if (retain && !mqtt->retain_available) {
        driver_finding(driver, DRIVER_PROBLEM, "retain_available", "set retain = false",
                       "the broker does not retain messages");
    } else if (retain && !inspect_read(mqtt, filter)) {
        driver_finding(
            driver, DRIVER_WARNING, filter, "make sure that only this sink publishes there",
            "is not readable, so it may have retained messages that the sink would replace");
    } else if (found.retained > 0) {
        driver_finding(driver, DRIVER_OVERWRITE, filter, NULL,
                       "at least %" PRIu64
                       " retained messages; the sink replaces those of its keys",
                       found.retained);
    }
    driver_finding(driver, DRIVER_NOTE, filter, NULL,
                   "nothing was published, so the right to publish is untested");
}

void mqtt_inspect(struct mqtt *mqtt, struct broker *broker, const char *filter, bool retain)
{
    struct driver *driver = broker->driver;
    broker_inspect(broker, filter);
    mosquitto_message_callback_set(mqtt->client, inspect_message);
    mosquitto_subscribe_callback_set(mqtt->client, inspect_granted);
    mqtt_connect(mqtt, 0);
    if (mqtt->qos_max == 0) {
        driver_finding(driver, driver->is_source ? DRIVER_WARNING : DRIVER_PROBLEM, "max_qos",
                       "raise it to 1", "is 0, so messages are neither confirmed nor queued");
    }
    (driver->is_source ? inspect_source : inspect_sink)(mqtt, driver, filter, retain);
    driver_inspected(driver);
}
