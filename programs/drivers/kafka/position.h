/* SPDX-License-Identifier: Apache-2.0 */
/* The position of a Kafka source: {"topic":NAME,"partitions":[[NEXT,LAST,CHECKSUM],...]}. */
#ifndef DRIVERS_KAFKA_POSITION_H
#define DRIVERS_KAFKA_POSITION_H

#include "drivers/common/text.h"

/* With offsets of 15 digits, the position of this many partitions is within the node's 64 KiB. */
enum { KAFKA_PARTITIONS_MAX = 1400 };

struct kafka_partition {
    int64_t next; /* The first offset that is not yet read. */
    /* The offset of the last message read, or -1, and its checksum. They reveal a recreated topic,
     * whose id librdkafka 2.0 does not report. A checksum of -1 says that no offset from `last`
     * up to `next` had a message. */
    int64_t last, checksum;
};

/* An earlier position of one partition, which identity.h explains. `at.next` is 0 without one. */
struct kafka_anchor {
    int partition;
    int64_t stamp; /* Of the group's offsets for the topic, or 0 if it had none. */
    struct kafka_partition at;
};

struct kafka_position {
    int count;
    struct kafka_anchor anchor;
    /* Only for a compacted topic, or else 0: the Unix time when the source last had no backlog. */
    int64_t current_ms;
    struct kafka_partition partitions[KAFKA_PARTITIONS_MAX];
};

/* Returns false if the position is malformed or belongs to another topic. */
bool kafka_position_read(struct span json, const char *topic, struct kafka_position *position);
void kafka_position_write(const struct kafka_position *position, const char *topic,
                          struct text *out);

#endif
