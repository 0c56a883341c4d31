/* SPDX-License-Identifier: Apache-2.0 */
/* The sink loop for brokers that have a topic per key and confirm each message separately. Such a
 * broker may refuse one message and accept the next, so only one per topic is in flight. */
#ifndef DRIVERS_PUBLISHER_H
#define DRIVERS_PUBLISHER_H

#include "drivers/common/broker.h"
#include "drivers/common/topic.h"

enum {
    /* Enough to hide a round trip, and few enough to search for each message. */
    PUBLISHER_SLOTS = 256,
    /* A broker that confirms nothing for this long has failed. */
    PUBLISHER_TIMEOUT_MS = 30000,
};

struct publisher {
    struct broker *broker;
    enum topic_syntax syntax;
    const char *prefix;
    /* Sends a message. It or a later wait() must call publisher_settle() with `number`. */
    void (*send)(uint64_t number, const char *topic, const struct broker_output *message);
    /* Processes the broker's replies, and blocks for a while if there are none. */
    void (*wait)(void);
    /* Optional: keeps the connection alive until standard input is readable. */
    void (*idle)(void);

    uint64_t in_flight_max;
    uint64_t first, next; /* The numbers of the unacknowledged events. */
    struct text topic;
    char ids[PUBLISHER_SLOTS][EVENT_ID_BYTES];
    uint64_t hashes[PUBLISHER_SLOTS]; /* Of the topic; 0 once the event is settled. */
};

/* Reads the setting in_flight. */
void publisher_configure(struct publisher *publisher, struct broker *broker, const char *prefix);
/* Returns at the end of standard input. */
void publisher_run(struct publisher *publisher);
/* Records a delivery, or a dead letter if there is a `refusal`. Ignores a repeated reply. */
void publisher_settle(struct publisher *publisher, uint64_t number, const char *refusal);

#endif
