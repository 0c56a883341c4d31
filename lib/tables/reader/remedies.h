/* SPDX-License-Identifier: Apache-2.0 */
/* Rewrites the library's messages in the terms of meshnode or Python. The library cannot name
 * their flags and arguments itself, because all interfaces share its messages. */
#ifndef READER_REMEDIES_H
#define READER_REMEDIES_H

#include "reader/input.h"

/* The remedies of one message add less than this to its length. */
enum { REMEDY_GROWTH_BYTES = 256 };

/* The context of a text that may include a message of the library, such as a warning. Its rows
 * apply in every other context too, and applying them twice changes nothing. */
#define REMEDY_ANYWHERE "*"

/* Copies a message to `out` with the remedies of an interface, and returns out. `context` is "load"
 * for a table load, and otherwise the name of the meshnode command, or "". */
const char *spell_remedies(const char *message, enum spelling spelling, const char *context,
                           char *out, size_t size);

#endif
