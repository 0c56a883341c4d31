/* SPDX-License-Identifier: Apache-2.0 */
/* Maps keys to NATS subjects and MQTT topics, and back, with percent-encoding. */
#ifndef DRIVERS_TOPIC_H
#define DRIVERS_TOPIC_H

#include "drivers/common/text.h"

/* Each value is the separator of levels. */
enum topic_syntax { TOPIC_NATS = '.', TOPIC_MQTT = '/' };

/* Appends any bytes as a valid part of a topic. With `nested`, separators in them start new levels
 * where the syntax allows it. */
void topic_add(struct text *out, enum topic_syntax syntax, struct span bytes, bool nested);
/* Returns the key in a topic that matches `filter`: the part from the first wildcard on. It is
 * decoded only if topic_add() could have written it, so "50%41" stays as it is. */
struct span topic_key(struct text *buffer, enum topic_syntax syntax, const char *filter,
                      const char *topic);
const char *topic_wildcards(enum topic_syntax syntax);

#endif
