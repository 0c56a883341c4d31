/* SPDX-License-Identifier: Apache-2.0 */
/* The validator that a node has until the program registers one. */
#ifndef MSY_NODE_RULES_PORT_H
#define MSY_NODE_RULES_PORT_H

#include "node/common.h"
#include "state/rules_filter.h"

/* Makes a port for a node, or returns NULL if there is no memory. */
typedef struct msy_rules_port *(*msy_rules_port_fn)(meshsync_node *node);

/* Sets the maker of the default ports of the process. */
void msy_rules_port_set_default(msy_rules_port_fn make);
/* Sets node->default_rules and node->rules. Without a default, the port fails on all rules. */
meshsync_status msy_rules_port_init(meshsync_node *node);
void msy_rules_port_fini(meshsync_node *node);

#endif
