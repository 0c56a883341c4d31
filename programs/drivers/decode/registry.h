/* SPDX-License-Identifier: Apache-2.0 */
/* The client of a Confluent Schema Registry. A process has one. */
#ifndef DRIVERS_DECODE_REGISTRY_H
#define DRIVERS_DECODE_REGISTRY_H

#include "drivers/decode/schema.h"

/* Validates the settings, and contacts nothing. Returns false if they name no registry. */
bool registry_configure(struct driver *driver);
/* Returns a schema, which is valid until the next call. If the registry gives no definite answer,
 * the process ends, and the node tries the message again. */
const struct schema *registry_schema(uint32_t id);
/* Returns NULL, or why the registry cannot be used. */
const char *registry_probe(void);

#endif
