/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks that a source still reads the same topic, whose id librdkafka 2.0 does not report.
 *
 * A thread fetches the position's anchor again. If that message is unchanged, all that was read
 * before the fetch is from the same topic, and the latest of it becomes the anchor. If Kafka has
 * removed the message, the group's offsets decide, because Kafka deletes them with the topic. The
 * same thread commits them, so that no commit hides their absence. Other nodes may share the group,
 * so a node that finds no offsets puts a new stamp in their metadata, and later commits repeat it.
 */
#ifndef DRIVERS_KAFKA_IDENTITY_H
#define DRIVERS_KAFKA_IDENTITY_H

#include "drivers/kafka/kafka.h"
#include "drivers/kafka/position.h"

#define KAFKA_RESYNC "run 'meshnode connector resync source/%s'"

_Noreturn void identity_fail(const struct kafka *kafka, int partition);
/* Returns the message's checksum. Fails if another message was read in its place. */
uint32_t identity_compare(const struct kafka *kafka, const struct kafka_partition *partition,
                          const rd_kafka_message_t *message);
/* Returns false if the anchor's message is gone. Fails if another has its place. */
bool identity_find(struct kafka *kafka, const struct kafka_anchor *anchor);

void identity_start(struct kafka *kafka, const struct kafka_position *position);
/* Call it before each commit, with the partition that was read last, or -1. It raises the thread's
 * warning, and returns true if it has changed the position's anchor. */
bool identity_update(struct kafka *kafka, struct kafka_position *position, int latest);
void identity_acknowledge(struct span position);

#endif
