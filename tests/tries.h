/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Limits the loops of randomized tests by a number of tries or by a duration, both set in the
 * environment.
 */
#ifndef TESTS_TRIES_H
#define TESTS_TRIES_H

#include <stdbool.h>
#include <stdint.h>

/** The number in a variable of the environment, or the other one where there is none. */
uint64_t number_of(const char *variable, uint64_t otherwise);

/**
 * Whether to make try i of count. The loop ends early after MESHSYNC_TRIES tries, which CI sets, or
 * after MESHSYNC_SECONDS, which a soak sets. Then count becomes the number of tries that were made.
 */
bool tries_go_on(uint64_t i, uint64_t *count);

/** Where to begin when every stride-th place is tried, counted from 1: elsewhere with each seed. */
uint64_t tries_begin(uint64_t stride);

#endif
