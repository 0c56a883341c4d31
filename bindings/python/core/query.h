/* SPDX-License-Identifier: Apache-2.0 */
/* The functions of query.c that the node and the module call. */
#ifndef CORE_QUERY_H
#define CORE_QUERY_H

#include "core.h"

/* Frees the contents of a node's query views, once no call is using the node. */
void core_query_end(const struct core_node *node);
int core_add_query(PyObject *module);

#endif
