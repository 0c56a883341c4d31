/* SPDX-License-Identifier: Apache-2.0 */
/* Process 1 of a container ignores the signals that it does not handle, and inherits orphans. */
#ifndef MESHNODE_FIRST_PROCESS_H
#define MESHNODE_FIRST_PROCESS_H

/* Call this before starting a thread. In process 1, it returns only in a new child. The parent then
 * passes signals on, reaps orphans, and exits with the child's status. */
void first_process_supervise(void);

#endif
