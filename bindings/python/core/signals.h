/* SPDX-License-Identifier: Apache-2.0 */
/* Declares the functions that let Ctrl-C cancel the library's long calls. */
#ifndef CORE_SIGNALS_H
#define CORE_SIGNALS_H

#include "core.h"

/* Installs the interrupt handler. Called when the module is loaded, and in a forked child. */
void core_signals_start(void);
/* Raises the exception with which a signal handler cancelled a call. Returns false if there is
 * none. */
bool core_signal_raise(void);
/* The interrupt handler, for calls that take one as an option. Any thread may call it. */
int32_t core_signal_poll(void *unused);
/* Called before a node is closed. Returns 0 if it may be closed now, and 1 if the caller is a
 * signal handler inside a long call. That call is then cancelled, and the node closes after it. */
int core_signal_defer_close(struct core_node *node);

#endif
