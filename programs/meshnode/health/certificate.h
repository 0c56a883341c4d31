/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the expiry times of X.509 certificates. */
#ifndef MESHNODE_HEALTH_CERTIFICATE_H
#define MESHNODE_HEALTH_CERTIFICATE_H

#include <stdbool.h>
#include <stdint.h>

/* Gets the Unix time at which the next readable certificate of a PEM text expires, and moves *pem
 * past it. Returns false if there is none. */
bool certificate_next(const char **pem, int64_t *expires_s);

#endif
