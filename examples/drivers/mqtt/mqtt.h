/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of meshnode-mqtt, the driver for MQTT 5. It has one thread. */
#ifndef DRIVERS_MQTT_H
#define DRIVERS_MQTT_H

#include <mosquitto.h>
#include <mqtt_protocol.h>

#include "drivers/common/broker.h"

struct mqtt {
    struct mosquitto *client;
    const char *url;
    struct text host;
    int port, keepalive_s;
    char detail[200]; /* The library's first error message, which explains a TLS failure. */
    /* From the broker's answer to the connection. */
    bool connected, session_present;
    uint8_t retain_available;
    uint32_t packet_bytes_max;
};

/* Reads the remaining settings, and creates the client. A NULL `id` lets the broker choose. */
void mqtt_open(struct mqtt *mqtt, struct driver *driver, const char *id, bool clean);
void mqtt_connect(struct mqtt *mqtt, const mosquitto_property *properties);
/* Ends the process unless `code` means success. The message is "cannot ACTION URL: REASON". */
void mqtt_check(const struct mqtt *mqtt, int code, const char *action);
/* Sends the queued packets, waits, and processes what arrives. Packets are sent nowhere else, so
 * replies wait for the next call. Returns true if `input` is set and standard input is readable. */
bool mqtt_step(struct mqtt *mqtt, bool input);
/* Processes a packet without waiting or sending. Returns false if nothing has arrived. */
bool mqtt_read(struct mqtt *mqtt);

/* Both return at the end of standard input. */
void mqtt_source(struct broker *broker);
void mqtt_sink(struct broker *broker);

#endif
