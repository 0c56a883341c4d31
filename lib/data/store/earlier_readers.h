/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the processes that keep a store from being upgraded. */
#ifndef MSY_STORE_EARLIER_READERS_H
#define MSY_STORE_EARLIER_READERS_H

#include <stdbool.h>

/* True if a reader or client of releases 0.2 to 0.5 has the store in this folder open. */
bool msy_store_has_earlier_readers(const char *folder);

#endif
