/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A forked child inherits the parent's descriptors. A lock lasts, and a connection stays open,
 * until the last process has closed its copy. So descriptors that hold a lock or a socket are noted
 * here, for the child to close (meshsync_process_forked()). There is no lock, because a process may
 * fork while another thread runs this code.
 */
#ifndef MSY_BASE_INHERIT_H
#define MSY_BASE_INHERIT_H

/* Notes an open descriptor, which msy_inherit_close() must then close. -1 is allowed. */
void msy_inherit_note(int fd);
void msy_inherit_close(int fd);
/* In a forked child: closes what the parent had noted. Else this does nothing. */
void msy_inherit_drop_all(void);

#endif
