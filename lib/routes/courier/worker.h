/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the courier of each space that has a relay, on a thread of courier/scheduler.h. The first
 * seven functions are those of node/courier_hooks.h. */
#ifndef MSY_COURIER_WORKER_H
#define MSY_COURIER_WORKER_H

#include <meshsync/space_relay.h>

#include "courier/ledger.h"
#include "node/courier_hooks.h"

meshsync_status msy_couriers_init(meshsync_node *node, meshsync_error *error);
void msy_couriers_start(meshsync_node *node);
void msy_couriers_stop(meshsync_node *node);
void msy_couriers_fini(meshsync_node *node);
void msy_couriers_changed(meshsync_node *node, const struct msy_replica_effects *effects);
void msy_couriers_round_begin(meshsync_node *node, uint64_t bytes_max);
void msy_couriers_round_get(meshsync_node *node, bool ends, struct msy_relay_round *round);

/* If the space's thread runs, copies its ledger's numbers and `held`, and sets the state, the
 * problem and the traffic in *relay. */
meshsync_status msy_couriers_describe(meshsync_space *space, struct msy_ledger *ledger,
                                      meshsync_space_relay *relay);
/* Asks for a complete exchange if *serial is 0, and numbers the request. The caller repeats the
 * call with that number, at least once a second, until *done is set. */
meshsync_status msy_couriers_ask(meshsync_space *space, uint64_t *serial, bool *done,
                                 meshsync_error *error);

#endif
