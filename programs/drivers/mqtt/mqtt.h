/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of meshnode-mqtt, the driver for MQTT 5. It has one thread. */
#ifndef DRIVERS_MQTT_H
#define DRIVERS_MQTT_H

#include <mosquitto.h>
#include <mqtt_protocol.h>

#include "drivers/common/broker.h"

/* Outlasts a long outage, yet frees the session of a connector that was removed. */
enum { MQTT_SESSION_EXPIRY_S = 7 * 24 * 3600 };
/* Mosquitto retains this topic with QoS 2, so a subscription shows the session's next packet id. */
#define MQTT_VERSION_TOPIC "$SYS/broker/version"
#define MQTT_DROPPED_TOPIC "$SYS/broker/publish/messages/dropped"
#define MQTT_QUEUE_REMEDY                                                                          \
    "raise the broker's queue limits, such as max_queued_messages and max_queued_bytes"

struct mqtt {
    struct mosquitto *client;
    const char *url;
    struct text host;
    int port, keepalive_s;
    char detail[200];       /* The library's first error message, which explains a TLS failure. */
    bool hurried;           /* The caller of mqtt_step() has a deadline. */
    bool may_close, closed; /* With the first, a lost connection only sets the second. */
    /* From the broker's answer to the connection. */
    bool connected, session_present;
    uint8_t retain_available, qos_max;
    uint32_t packet_bytes_max, expiry_s;
};

/* Reads the remaining settings, and creates the client. A NULL `id` gets a random one, as
 * does an inspection, which must not displace a running connector. */
void mqtt_open(struct mqtt *mqtt, struct driver *driver, const char *id);
/* A second call replaces the connection, and discards the packets that are not yet sent. */
void mqtt_connect(struct mqtt *mqtt, uint32_t expiry_s);
/* Discards the packets that are not yet sent. mqtt_open() may follow. */
void mqtt_close(struct mqtt *mqtt);
/* Ends the process unless `code` means success. The message is "cannot ACTION URL: REASON". */
void mqtt_check(const struct mqtt *mqtt, int code, const char *action);
/* Sends the queued packets, waits, and processes what arrives. Packets are sent nowhere else, so
 * replies wait for the next call. Returns true if `input` is set and standard input is readable. */
bool mqtt_step(struct mqtt *mqtt, bool input);
/* Processes a packet without waiting or sending. Returns false if nothing has arrived. */
bool mqtt_read(struct mqtt *mqtt);

/* Ends the process without confirming the message that shows the session to be another's. */
void mqtt_refuse_session(void) __attribute__((noreturn));
/* Reports the findings for a source's filter, or for the topics of a sink, and exits. */
void mqtt_inspect(struct mqtt *mqtt, struct broker *broker, const char *filter, bool retain)
    __attribute__((noreturn));

/* Both return at the end of standard input. */
void mqtt_source(struct broker *broker);
void mqtt_sink(struct broker *broker);

#endif
