/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the columns that a file's folders name, such as year=2024/ from Hive or Spark. */
#ifndef READER_PARTITION_H
#define READER_PARTITION_H

#include "reader/json_text.h"

/* Makes an object with a string or null for each column. `path` may be NULL. Returns an error
 * message, or NULL on success. Release *columns with json_decref() in either case. */
const char *partition_read(const char *path, json_t **columns);

#endif
