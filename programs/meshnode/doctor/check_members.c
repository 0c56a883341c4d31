/* SPDX-License-Identifier: Apache-2.0 */
/* Gives advice about absent members, excluded changes, and a space with one administrator. */
#include <inttypes.h>
#include <stdlib.h>

#include "doctor/checks.h"

enum { MEMBERS_ADVISED_MAX = 3 };   /* A fleet's hub has a space for each device. */
enum { MEMBERS_EXCLUDED_MAX = 10 }; /* Each device costs a pass over the excluded changes. */

static void members_note_absent(struct probe *probe)
{
    const char *name = probe->info.name;
    meshsync_catch_up gap = {.size = sizeof gap};
    char label[PROBE_LABEL_BYTES];
    size_t away = 0;
    bool has_signer = probe->self.signs;
    for (size_t i = 0; i < probe->devices_count; i++) {
        has_signer = has_signer || (probe->devices[i].signs && !probe->devices[i].away);
    }
    for (size_t i = 0; i < probe->devices_count; i++) {
        const struct device *device = &probe->devices[i];
        away += device->away && !device->departed ? 1 : 0;
        if (device->away && device->administers && !has_signer) {
            report_note(probe->report,
                        "space '%s': the administrator %s %s; erasure and compaction wait until "
                        "it returns or is revoked, or until a named signer syncs",
                        name, probe_label(probe, device->id, label),
                        device->departed ? "has left" : "is away");
        }
    }
    if (away > 0 && probe->subject->running) {
        report_note(probe->report,
                    "space '%s': %zu member%s away (readers, clones, or silent for over 7 days); "
                    "'meshnode access SPACE' shows each last contact",
                    name, away, away == 1 ? " is" : "s are");
    }
    if (probe_ok(probe, meshsync_space_catch_up_get(probe->space, &gap, &probe->error)) &&
        gap.cause >= MESHSYNC_GAP_RESTORED && gap.unheard[0] != '\0') {
        report_note(probe->report,
                    "space '%s': %s has not been heard since this node was restored or repaired, "
                    "and may hold lost writes; a restored privacy budget waits for it",
                    name, gap.unheard);
    }
}

/* This is no finding, because nothing could clear it after the revocation of a thief. */
static void members_note_excluded(struct probe *probe)
{
    uint8_t device[MESHSYNC_NODE_ID_BYTES] = {0};
    uint64_t changes = 0;
    char id[17];
    for (size_t i = 0; probe_ok(
             probe, meshsync_access_next_excluded(probe->space, device, &changes, &probe->error));
         i++) {
        if (i == MEMBERS_EXCLUDED_MAX) {
            report_note(probe->report, "space '%s': changes of further devices are excluded",
                        probe->info.name);
            return;
        }
        meshsync_hex_format(device, 8, id);
        report_note(
            probe->report,
            "space '%s': %" PRIu64 " change%s of %s %s excluded, because the device was revoked or "
            "lacked the right; if you trust it, see 'Restore excluded changes' in "
            "docs/guides/access.md",
            probe->info.name, changes, changes == 1 ? "" : "s", id, changes == 1 ? "is" : "are");
    }
}

static void members_write_grant(FILE *out, const struct probe *probe, const char *who,
                                const char *role)
{
    (void)fputs("meshnode ", out);
    if (probe->self.administers) {
        (void)fputs("-d ", out);
        finding_quote(out, probe->origin.dir);
        (void)fputc(' ', out);
    }
    const bool is_dashed = probe->self.administers && probe->info.name[0] == '-';
    (void)fputs(is_dashed ? "access grant -- " : "access grant ", out);
    /* Each device has its own name for a space. */
    finding_quote(out, probe->self.administers ? probe->info.name : "SPACE");
    (void)fprintf(out, " %s %s", who, role);
}

/* A second administrator cannot revoke a lost founder, so erasure also needs it to be a signer. */
static void members_advise(struct probe *probe, const struct device *admin,
                           const struct device *deputy)
{
    char label[PROBE_LABEL_BYTES];
    char who[17] = "DEVICE";
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);
    if (out == NULL) {
        report_fail(probe->report, MESHSYNC_E_NO_MEMORY, NULL);
        return;
    }
    if (deputy != NULL) {
        meshsync_hex_format(deputy->id, 8, who);
    }
    (void)fprintf(out,
                  "space '%s' has one administrator and no recovery key: if %s is lost, nobody can "
                  "revoke a device or name a signer, without which no erasure completes; to "
                  "appoint a device that you trust, %srun%s: ",
                  probe->info.name,
                  probe->self.administers ? "this device" : probe_label(probe, admin->id, label),
                  probe->info.space_version < 3 ? "upgrade the space to version 3, and " : "",
                  probe->self.administers ? "" : " there");
    members_write_grant(out, probe, who, "admin");
    (void)fputs(" && ", out);
    members_write_grant(out, probe, who, "signer");
    const bool good = ferror(out) == 0;
    report_append(probe->report, probe->report->notes,
                  fclose(out) == 0 && good ? json_of_text(text) : NULL);
    free(text);
}

void check_members(struct probe *probe)
{
    const struct device *admin = NULL, *inviter = NULL;
    size_t members = 0, admins = 0, inviters = 0;
    members_note_absent(probe);
    members_note_excluded(probe);
    for (size_t i = 0; i <= probe->devices_count; i++) {
        const struct device *device = i < probe->devices_count ? &probe->devices[i] : &probe->self;
        members += device->departed ? 0 : 1;
        if (device->administers && !device->departed) {
            admin = device;
            admins++;
        } else if (device->invites && !device->away) {
            inviter = device;
            inviters++;
        }
    }
    if (members < 2 || admins != 1 || probe->recoverable ||
        probe->refusal.reason != MESHSYNC_REFUSAL_NONE) {
        return;
    }
    probe->report->advised += 1;
    if (probe->report->advised <= MEMBERS_ADVISED_MAX) {
        members_advise(probe, admin, inviters == 1 ? inviter : NULL);
    } else if (probe->report->advised == MEMBERS_ADVISED_MAX + 1) {
        report_note(probe->report,
                    "further spaces, such as '%s', have one administrator and no recovery key; "
                    "'meshnode doctor SPACE' gives the command for each",
                    probe->info.name);
    }
}
