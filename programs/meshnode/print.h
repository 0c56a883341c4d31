/* SPDX-License-Identifier: Apache-2.0 */
/* Human-readable output that several commands share. */
#ifndef MESHNODE_PRINT_H
#define MESHNODE_PRINT_H

#include "cli.h"

/* Longest value that print_value_short() prints in full. */
enum { PRINT_VALUE_BYTES_MAX = 1024 };

/* Prints plain text unchanged. Text with control characters and binary data are printed as JSON. */
void print_bytes(struct cli_context *ctx, meshsync_bytes bytes);
/* Prints a value on one line: text as print_bytes() does, and other types as JSON. */
void print_value(struct cli_context *ctx, const meshsync_value *value);
/* Like print_value(), but prints only the size of a large value. */
void print_value_short(struct cli_context *ctx, const meshsync_value *value);
/* Prints a space and then the part of an encoded path after the key: a dotted field name or a set
 * element. type is the collection type. Returns false if out of memory. */
bool print_below_key(struct cli_context *ctx, int32_t type, meshsync_bytes path);
/* Prints an HLC timestamp as a UTC time with milliseconds. */
void print_timestamp(struct cli_context *ctx, uint64_t hlc);
void print_hex(struct cli_context *ctx, const uint8_t *data, size_t len);

/* Prints a one-line result: `label` followed by text, or {"NAME":text} with --json. Returns an exit
 * code. */
int print_result(struct cli_context *ctx, const char *name, const char *text, const char *label);

#endif
