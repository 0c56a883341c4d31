/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the messages that a broker did not send. Mosquitto numbers a session's messages before it
 * queues them, so a missing packet id has one of two causes. If the session's queue was full, the
 * message is lost. If only the socket's queue was, the next connection delivers it. Retained
 * messages with QoS 0 have no ids, so the source reads them until two passes agree.
 */
#ifndef DRIVERS_MQTT_GAPS_H
#define DRIVERS_MQTT_GAPS_H

#include "drivers/common/text.h"

/* A broker omits nothing before it has filled the socket's buffers, which hold more than this. */
enum { GAPS_SOCKET_BYTES = 16 << 10 };

struct gaps {
    /* Packet ids without their wrap-around: of the last message, of the last that was confirmed,
     * and of the last that was stored. */
    int64_t last, confirmed, stored;
    bool ordered; /* The broker numbers its messages consecutively. */
    bool fresh;   /* This connection has had no message with an id. */
    bool rewound; /* An id went back, which `last` counts as a wrap-around. */
    uint64_t consecutive, lost;
};

enum gaps_verdict { GAPS_NEW, GAPS_REPEATED, GAPS_OMITTED };

/* Without `recoverable`, missing ids count as lost. After GAPS_OMITTED, reconnect. */
enum gaps_verdict gaps_take(struct gaps *gaps, int id, bool recoverable);

/* A set of topics, which starts as all zeros. */
struct gaps_topics {
    uint64_t *slots;
    size_t count, capacity;
    unsigned char secret[16];
};

/* Returns false if the set has the topic already. */
bool gaps_topics_add(struct gaps_topics *topics, const char *topic);
void gaps_topics_fini(struct gaps_topics *topics);

#endif
