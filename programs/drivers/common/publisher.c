/* SPDX-License-Identifier: Apache-2.0 */
/* The sink loop of the NATS and MQTT drivers. */
#include "drivers/common/publisher.h"

#include <poll.h>
#include <string.h>
#include <unistd.h>

void publisher_configure(struct publisher *publisher, struct broker *broker, const char *prefix)
{
    publisher->broker = broker;
    publisher->prefix = prefix;
    publisher->in_flight_max =
        (uint64_t)driver_get_int(broker->driver, "in_flight", PUBLISHER_SLOTS, 1, PUBLISHER_SLOTS);
}

void publisher_settle(struct publisher *publisher, uint64_t number, const char *refusal)
{
    struct driver *driver = publisher->broker->driver;
    size_t slot = number % PUBLISHER_SLOTS;
    if (number < publisher->first || number >= publisher->next || publisher->hashes[slot] == 0) {
        return;
    }
    publisher->hashes[slot] = 0;
    if (refusal != NULL) {
        driver_reject(driver, publisher->ids[slot], refusal, span_of(NULL));
    }
    if (number == publisher->first) {
        while (publisher->first < publisher->next &&
               publisher->hashes[publisher->first % PUBLISHER_SLOTS] == 0) {
            publisher->first++;
        }
        driver_ack(driver, publisher->ids[(publisher->first - 1) % PUBLISHER_SLOTS]);
    }
}

static void wait_for(struct publisher *publisher, uint64_t number)
{
    int64_t deadline_ms = driver_now_ms() + PUBLISHER_TIMEOUT_MS;
    while (publisher->first <= number) {
        if (driver_now_ms() >= deadline_ms) {
            driver_fail(DRIVER_RETRY,
                        "the server did not confirm a message below %s within %d s; check its log",
                        publisher->prefix, PUBLISHER_TIMEOUT_MS / 1000);
        }
        publisher->wait();
        driver_flush(publisher->broker->driver);
    }
}

/* Sets publisher->topic, and returns its FNV-1a hash, which is never 0. */
static uint64_t choose_topic(struct publisher *publisher, const struct broker_output *message)
{
    struct text *topic = &publisher->topic;
    char separator = (char)publisher->syntax;
    topic->len = 0;
    text_add_str(topic, publisher->prefix);
    text_add(topic, &separator, 1);
    if (message->key.data == NULL) {
        text_add_str(topic, "meshsync");
    } else {
        if (publisher->broker->format == BROKER_CLOUDEVENTS) {
            topic_add(topic, publisher->syntax, message->collection, false);
            text_add(topic, &separator, 1);
        }
        topic_add(topic, publisher->syntax, message->key, true);
    }
    uint64_t hash = 0xcbf29ce484222325U;
    for (size_t i = 0; i < topic->len; i++) {
        hash = (hash ^ (unsigned char)topic->data[i]) * 0x100000001b3U;
    }
    return hash | (uint64_t)1 << 63;
}

static void publish(struct publisher *publisher, struct span line)
{
    if (publisher->next - publisher->first == publisher->in_flight_max) {
        wait_for(publisher, publisher->first);
    }
    struct broker_output message;
    bool wanted = broker_encode(publisher->broker, line, &message);
    uint64_t hash = wanted ? choose_topic(publisher, &message) : 1;
    /* The bounds of a reset must neither overtake its keys nor be overtaken. */
    bool barrier = wanted && message.key.data == NULL;
    for (uint64_t i = publisher->first; i < publisher->next; i++) {
        if (barrier || publisher->hashes[i % PUBLISHER_SLOTS] == hash) {
            wait_for(publisher, i);
        }
    }
    uint64_t number = publisher->next++;
    publisher->hashes[number % PUBLISHER_SLOTS] = hash;
    memcpy(publisher->ids[number % PUBLISHER_SLOTS], message.id, EVENT_ID_BYTES);
    if (wanted) {
        publisher->send(number, text_str(&publisher->topic), &message);
    } else {
        publisher_settle(publisher, number, NULL);
    }
    if (barrier) {
        wait_for(publisher, number);
    }
}

void publisher_run(struct publisher *publisher)
{
    struct driver *driver = publisher->broker->driver;
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    do {
        struct span line;
        while (driver_next_line(driver, &line)) {
            if (!driver_is_flush(line)) {
                publish(publisher, line);
            }
        }
        while (publisher->first < publisher->next && poll(&input, 1, 0) <= 0) {
            wait_for(publisher, publisher->first);
        }
        driver_flush(driver);
        if (publisher->idle != NULL) {
            publisher->idle();
        }
    } while (driver_fill(driver));
}
