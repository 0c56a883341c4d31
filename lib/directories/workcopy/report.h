/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the report of a call. If memory runs out, msy_wc_report_status() says so at the end. */
#ifndef MSY_WORKCOPY_REPORT_H
#define MSY_WORKCOPY_REPORT_H

#include "workcopy/listing.h"
#include "workcopy/versions.h"

meshsync_workcopy_report *msy_wc_report_new(void);
meshsync_status msy_wc_report_status(const meshsync_workcopy_report *report);
/* Returns memory that lives as long as the report, or NULL. */
void *msy_wc_report_take(struct msy_wc_call *call, size_t size);
/* Returns a copy that lives as long as the report. */
const char *msy_wc_report_text(struct msy_wc_call *call, const char *text);
void msy_wc_note(struct msy_wc_call *call, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Frees *report, and puts `next` in its place. That gets its notes, and may be NULL. */
void msy_wc_report_replace(meshsync_workcopy_report **report, meshsync_workcopy_report *next);
/* Adds the last note of a push, which names the file with the recovery key. */
void msy_wc_note_recovery_file(struct msy_wc_call *call, const char *path);
/* Returns the path that this note names, or NULL if the report has no such note. */
const char *msy_wc_report_recovery_file(const meshsync_workcopy_report *report);
/* Lists a file that needs attention, unless 1,000 are listed. */
void msy_wc_report_file(struct msy_wc_call *call, const struct msy_wc_entry *entry,
                        meshsync_workcopy_change change);
/* Counts the difference between two entries, if there is one. Either may be NULL. */
void msy_wc_report_change(struct msy_wc_call *call, const struct msy_wc_entry *before,
                          const struct msy_wc_entry *after, bool is_listed);
/* The same for all selected paths of two listings. */
void msy_wc_report_changes(struct msy_wc_call *call, const struct msy_wc_listing *before,
                           const struct msy_wc_listing *after, const char *only, bool is_listed);
/* Lists a version, and sets `latest` and `heads`. Returns NULL if memory ran out. */
meshsync_workcopy_version *msy_wc_report_version(struct msy_wc_call *call,
                                                 const struct msy_wc_version *version,
                                                 const struct msy_wc_heads *heads);
void msy_wc_report_tag(struct msy_wc_call *call, meshsync_workcopy_version *version,
                       const char *tag);
void msy_wc_report_heads(struct msy_wc_call *call, const struct msy_wc_heads *heads,
                         const char *except);
/* Adds a note if there are several heads. */
void msy_wc_note_heads(struct msy_wc_call *call, const struct msy_wc_heads *heads);
/* Lists the heads, and returns E_CONFLICT with a message that names two of them. */
meshsync_status msy_wc_refuse_heads(struct msy_wc_call *call, const struct msy_wc_heads *heads);

/* A note that cannot wait for the end of the call is also logged under this name. */
#define MSY_WC_LOG_COMPONENT "workcopy"

#endif
