/* SPDX-License-Identifier: Apache-2.0 */
/* Declares the cases that are defined outside api_cases.c. */
#ifndef TESTS_FAULT_API_CASES_H
#define TESTS_FAULT_API_CASES_H

#include "fault/api_fixture.h"

/* api_cases_keys.c, and what it uses of api_cases.c */
meshsync_status case_encryption(struct api_world *world);
meshsync_status case_ticket_and_resync(struct api_world *world);
meshsync_status case_fleet(struct api_world *world);
meshsync_status case_rotate(struct api_world *world);
meshsync_status case_restore(struct api_world *world);
meshsync_status case_known_peers(struct api_world *world);
meshsync_status case_set_aside(struct api_world *world);
meshsync_status case_shrink(struct api_world *world);
meshsync_options case_options(struct api_world *world, const char *path);
void case_pause(struct api_world *world, bool paused);
void case_forget(struct api_world *world, const char *path);
meshsync_status case_open_at(struct api_world *world, const char *path);

/* api_cases_archive.c */
meshsync_status case_bundle(struct api_world *world);
meshsync_status case_archives(struct api_world *world);

/* api_cases_folder.c */
meshsync_status case_folder(struct api_world *world);

/* api_cases_mailbox.c */
meshsync_status case_mailbox(struct api_world *world);
meshsync_status case_space_relay(struct api_world *world);

/* api_cases_rules.c */
meshsync_status case_rules(struct api_world *world);

/* api_cases_space.c */
meshsync_status case_space(struct api_world *world);
void case_unlink(struct api_world *world, const char *path);
meshsync_status case_adopt(struct api_world *world);
meshsync_status case_local(struct api_world *world);
meshsync_status case_space_join(struct api_world *world);
meshsync_status case_space_look(struct api_world *world);
meshsync_status case_space_at(struct api_world *world);
meshsync_status case_access(struct api_world *world);
meshsync_status case_decide(struct api_world *world);
meshsync_status case_upgrade(struct api_world *world);
meshsync_status case_invite(struct api_world *world);
meshsync_status case_collection(struct api_world *world);
meshsync_status case_digest(struct api_world *world);
meshsync_status case_verify(struct api_world *world);
meshsync_status case_version(struct api_world *world);

/* api_cases_storage.c */
meshsync_status case_storage(struct api_world *world);

/* api_cases_workcopy.c */
meshsync_status case_push(struct api_world *world);
extern const char case_pushed_functions[];
meshsync_status case_pushed(struct api_world *world);

#endif
