/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of meshnode-nats, the driver for NATS JetStream. */
#ifndef DRIVERS_JETSTREAM_H
#define DRIVERS_JETSTREAM_H

#include <nats/nats.h>

#include "drivers/common/broker.h"

/* Ends the process unless `status` is NATS_OK. The message is "cannot ACTION: REASON". */
void jetstream_check(natsStatus status, const char *action);
/* Fails unless the setting `subject` is valid. */
void jetstream_check_subject(const char *subject, bool wildcards);
/* Returns a setting that must be one token of a subject, or NULL. */
const char *jetstream_get_name(struct driver *driver, const char *key);
/* Reads the remaining settings and connects. The process ends when the connection does. */
natsConnection *jetstream_connect(struct driver *driver);
/* Returns true if the server refuses a command whose arguments have this length. It does not
 * announce its max_control_line, and disconnects the client, so a second connection tries it. */
bool jetstream_refuses_line(const char *inbox, size_t len);
/* Reports the limits of a stream that matter to the connector. */
void jetstream_inspect_stream(struct broker *broker, const jsStreamInfo *info);
/* Finds the stream that stores a sink's subjects, and reports on it. */
void jetstream_inspect_sink(struct broker *broker, natsConnection *connection, const char *prefix);

/* Both return at the end of standard input. */
void jetstream_source(struct broker *broker);
void jetstream_sink(struct broker *broker);

#endif
