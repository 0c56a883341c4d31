/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Models the rule that a device stops writing once it has seen a revocation whose dependencies it
 * still lacks.
 */
#ifndef TESTS_LAWS_REVOCATIONS_H
#define TESTS_LAWS_REVOCATIONS_H

#include "laws/lab.h"

void removals_reset(void);
/* The model's changes from first up to end remove the device. */
void removals_note(uint32_t device, uint32_t first, uint32_t end);
/* Does such a removal block the replica's writes? Call between rules_make() and rules_end(). */
bool removals_block(struct lab *lab, uint32_t replica, uint32_t level);

#endif
