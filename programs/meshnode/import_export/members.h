/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the members of a line in a file of keys and values. */
#ifndef MESHNODE_IMPORT_EXPORT_MEMBERS_H
#define MESHNODE_IMPORT_EXPORT_MEMBERS_H

#include "import_export/rows.h"

/* Fails if the import would lose a member of the line, or if the line reports an error. */
bool members_check(json_t *line, struct row_error *error);

#endif
