/* SPDX-License-Identifier: Apache-2.0 */
/* Gives each kind of finding its code, runbook and next command, and keeps findings in order. */
#include "doctor/findings.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "escape.h"
#include "remedies.h"

enum kind_flag {
    KIND_ERROR = 1,
    KIND_SPACE = 2, /* It concerns one space, not the whole node. */
    KIND_LOCAL = 4  /* A node that answers surveys cannot have it. */
};

/* In `next`, M stands for meshnode with its -d option, D for the directory, F for a file in it,
 * S for the space and N for the node's id. No command deletes data. */
static const struct kind {
    const char *code;
    unsigned flags;
    const char *runbook;
    const char *next;
} kinds[] = {
    [FINDING_STORE_UNREADABLE] = {"store-unreadable", KIND_ERROR | KIND_LOCAL, "errors",
                                  "M repair"},
    [FINDING_RESTART_NEEDED] = {"restart-needed", KIND_ERROR | KIND_LOCAL, "errors", "ls -l D"},
    [FINDING_DISK_FAILING] = {"disk-failing", KIND_ERROR | KIND_LOCAL, "errors", "df -h D"},
    [FINDING_NOT_RUNNING] = {"not-running", KIND_ERROR | KIND_LOCAL, "node-down",
                             "M run --no-create"},
    [FINDING_NOT_RESPONDING] = {"not-responding", KIND_ERROR | KIND_LOCAL, "node-down",
                                "ps -C meshnode -o pid,stat,wchan,args"},
    [FINDING_NETWORK_OFF] = {"network-off", KIND_ERROR | KIND_LOCAL, "node-down", "M status"},
    [FINDING_OWNER_SILENT] = {"owner-silent", KIND_LOCAL, "node-down", "M status"},
    [FINDING_DISK_FULL] = {"disk-full", KIND_ERROR, "disk-filling", "df -h D"},
    [FINDING_STORE_FULL] = {"store-full", KIND_ERROR | KIND_SPACE, "disk-filling",
                            "M space compact --dry-run S"},
    [FINDING_STORE_DAMAGED] = {"store-damaged", KIND_ERROR | KIND_SPACE, "errors", "M verify S"},
    [FINDING_JOURNAL_DAMAGED] = {"journal-damaged", KIND_LOCAL, "errors", "M repair"},
    [FINDING_NEVER_SYNCED] = {"never-synced", KIND_ERROR | KIND_SPACE, "not-admitted", "M status"},
    [FINDING_NOT_ADMITTED] = {"not-admitted", KIND_ERROR | KIND_SPACE, "not-admitted",
                              "M access explain S N read"},
    [FINDING_DEVICE_REMOVED] = {"device-removed", KIND_ERROR | KIND_SPACE, "not-admitted",
                                "M access explain S N read"},
    [FINDING_SPACE_LEFT] = {"space-left", KIND_ERROR | KIND_SPACE, "not-admitted",
                            "meshnode help space join"},
    [FINDING_KEY_IN_GIT] = {"key-in-git", KIND_ERROR | KIND_LOCAL, "key-in-git",
                            "git -C D --literal-pathspecs ls-files -ciz --exclude-standard F | "
                            "git -C D update-index -z --force-remove --stdin"},
    [FINDING_RECOVERY_KEY_HERE] = {"recovery-key-here", KIND_SPACE | KIND_LOCAL, "recovery-key",
                                   "ls -l F"},
    [FINDING_NO_RECOVERY_KEY] = {"no-recovery-key", KIND_SPACE | KIND_LOCAL, "recovery-key",
                                 "meshnode help backup"},
    [FINDING_OLD_KEY_VALID] = {"old-key-valid", KIND_SPACE, "not-admitted", "M access S"},
    [FINDING_EXPIRED] = {"expired", KIND_ERROR | KIND_LOCAL, "expiring", "date -u"},
    [FINDING_EXPIRING] = {"expiring", KIND_LOCAL, "expiring", "date -u"},
    [FINDING_RELAY_FAILED] = {"relay-failed", KIND_ERROR | KIND_SPACE, "relay-failed",
                              "M relay status S"},
    [FINDING_RELAY_FAULTY] = {"relay-faulty", KIND_SPACE, "relay-failed", "M relay status S"},
    [FINDING_STORAGE_FAILED] = {"storage-failed", KIND_ERROR | KIND_SPACE, "storage-failed",
                                "M storage status S"},
    [FINDING_STORAGE_ERASURE] = {"storage-erasure", KIND_SPACE, "storage-failed", "M erase S"},
    [FINDING_STORAGE_GUEST] = {"storage-guest", KIND_SPACE, "storage-failed", "M storage status S"},
    [FINDING_NO_PEER_ADDRESS] = {"no-peer-address", KIND_ERROR, "connection-failed",
                                 "meshnode help peer add"},
    [FINDING_DIAL_FAILED] = {"dial-failed", KIND_ERROR, "connection-failed", "M peers"},
    [FINDING_HANDSHAKE_FAILED] = {"handshake-failed", KIND_ERROR, "connection-failed", "M peers"},
    [FINDING_WRONG_PEER] = {"wrong-peer", KIND_ERROR | KIND_SPACE, "connection-failed",
                            "M space info S"},
    [FINDING_PEER_TOO_OLD] = {"peer-too-old", KIND_ERROR | KIND_SPACE, "peer-too-old", "M peers"},
    [FINDING_PEER_NOT_ADMITTED] = {"peer-not-admitted", KIND_SPACE, "not-admitted",
                                   "M space invite --list S"},
    [FINDING_ISOLATED] = {"isolated", KIND_ERROR | KIND_SPACE, "isolated", "M peers"},
    [FINDING_NODE_UNREACHABLE] = {"node-unreachable", KIND_ERROR, "isolated", "M nodes"},
    [FINDING_NODE_STOPPED] = {"node-stopped", 0, "node-down", "M nodes"},
    [FINDING_CLOCK_WRONG] = {"clock-wrong", 0, "clock-skew", "date -u"},
    [FINDING_CHANGES_HELD] = {"changes-held", KIND_ERROR, "clock-skew", "M doctor --mesh"},
    [FINDING_MISSING_CAUSES] = {"missing-causes", KIND_ERROR, "missing-causes", "M doctor --mesh"},
    [FINDING_PAUSED] = {"paused", KIND_SPACE, "sending-limited", "M status"},
    [FINDING_METERED] = {"metered", KIND_SPACE, "sending-limited", "M sync"},
    [FINDING_PEER_METERED] = {"peer-metered", KIND_SPACE, "sending-limited", "M peers"},
    [FINDING_RATE_LIMITED] = {"rate-limited", KIND_SPACE, "sending-limited", "M peers"},
    [FINDING_TCP_BUFFERS] = {"tcp-buffers", 0, "sending-limited",
                             "sysctl net.ipv4.tcp_wmem net.ipv4.tcp_rmem"},
    [FINDING_CATCHING_UP] = {"catching-up", KIND_SPACE, "peer-stuck", "M wait --agreed S"},
    [FINDING_PEER_BEHIND] = {"peer-behind", KIND_SPACE, "peer-stuck", "M survey S"},
    [FINDING_DIGESTS_DIFFER] = {"digests-differ", KIND_ERROR | KIND_SPACE, "diverged",
                                "M space resync S W"},
    [FINDING_SNAPSHOT_VOID] = {"snapshot-void", KIND_ERROR | KIND_SPACE, "diverged",
                               "M space resync S W"},
    [FINDING_COLD_DETACHED] = {"cold-detached", KIND_ERROR | KIND_SPACE, "cold-tier-failing",
                               "M content info S"},
    [FINDING_COLD_FAILING] = {"cold-failing", KIND_ERROR | KIND_SPACE, "cold-tier-failing",
                              "M content info S"},
    [FINDING_COLD_DAMAGED] = {"cold-damaged", KIND_ERROR | KIND_SPACE, "cold-tier-damaged",
                              "M content info S"},
    [FINDING_COLD_ERASURE_PENDING] = {"cold-erasure-pending", KIND_SPACE, "cold-tier-failing",
                                      "M content flush S"},
    [FINDING_COLD_ERASED_SPACE] = {"cold-erased-space", 0, "cold-tier-failing",
                                   "meshnode help run"},
    [FINDING_COLD_UNREFERENCED] = {"cold-unreferenced", KIND_SPACE, "cold-tier-damaged",
                                   "M space caught-up S"},
    [FINDING_COLD_NO_BACKUP] = {"cold-no-backup", 0, "cold-tier-damaged", "meshnode help backup"},
    [FINDING_FILES_STALLED] = {"files-stalled", KIND_ERROR | KIND_SPACE, "files-stalled",
                               "M content info S"},
    [FINDING_PEER_FULL] = {"peer-full", KIND_SPACE, "files-stalled", "M peers"},
    [FINDING_FOLDER_BLOCKED] = {"folder-blocked", KIND_ERROR | KIND_SPACE, "folder-blocked",
                                "M folder status S"},
    [FINDING_PEER_FOLDER_BLOCKED] = {"peer-folder-blocked", KIND_SPACE, "folder-blocked",
                                     "M peers"},
    [FINDING_CONNECTOR_FAILED] = {"connector-failed", KIND_ERROR | KIND_SPACE, "connector-stalled",
                                  "M connector list"},
    [FINDING_CONNECTOR_STALLED] = {"connector-stalled", KIND_SPACE, "connector-stalled",
                                   "M connector list"},
    [FINDING_CONNECTOR_WARNING] = {"connector-warning", KIND_SPACE, "connector-stalled",
                                   "M connector list"},
    [FINDING_DEAD_LETTERS] = {"dead-letters", KIND_SPACE, "dead-letters",
                              "M connector dead-letters"},
    [FINDING_MAILBOXES_UNREADABLE] = {"mailboxes-unreadable", KIND_ERROR, "mailbox-full",
                                      "M relay list"},
    [FINDING_MAILBOX_FULL] = {"mailbox-full", 0, "mailbox-full", "M relay list"},
    [FINDING_CONFLICTS] = {"conflicts", KIND_SPACE, "conflicts", "M conflicts S"},
    [FINDING_FOLDER_CONFLICTS] = {"folder-conflicts", KIND_SPACE, "conflicts",
                                  "M folder status --list conflict S"},
    [FINDING_FOLDER_UNWATCHED] = {"folder-unwatched", KIND_SPACE, "folder-blocked",
                                  "M folder status S"},
    [FINDING_COLLECTION_CLASH] = {"collection-clash", KIND_SPACE, "conflicts",
                                  "M collection list S"},
    [FINDING_RULES_UNMATCHED] = {"rules-unmatched", KIND_SPACE, "rules-unmatched",
                                 "M collection list S"},
    [FINDING_INVALID_ANSWER] = {"invalid-answer", KIND_SPACE | KIND_LOCAL, "invalid-answer",
                                "M survey --cached S"},
    [FINDING_UNKNOWN] = {"unknown", KIND_SPACE, "README", "M doctor S"},
};

json_t *json_of_text(const char *text)
{
    char *safe = escape_line(text);
    json_t *string = json_string(safe);
    free(safe);
    return string;
}

const char *json_text_at(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

/* Writes one shell word. Quotes and backslashes go outside the quotes, where fish reads them as
 * other shells do. Bytes that a terminal must not receive become $'\ooo'. */
void finding_quote(FILE *out, const char *word)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./:";
    if (word[strspn(word, plain)] == '\0') {
        (void)fputs(word[0] != '\0' ? word : "''", out);
        return;
    }
    while (*word != '\0') {
        const size_t len = escape_span(word, strcspn(word, "'\\"));
        if (len > 0) {
            (void)fprintf(out, "'%.*s'", (int)len, word);
        } else if (*word == '\'' || *word == '\\') {
            (void)fprintf(out, "\\%c", *word);
        } else {
            (void)fprintf(out, "$'\\%03o'", (unsigned)(unsigned char)*word);
        }
        word += len > 0 ? len : 1;
    }
}

static json_t *finding_next(const struct finding_origin *origin, const char *pattern,
                            const char *peer)
{
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);
    if (out == NULL) {
        return NULL;
    }
    for (; *pattern != '\0'; pattern++) {
        if (*pattern == 'M' || *pattern == 'D') {
            (void)fputs(*pattern == 'M' ? "meshnode -d " : "", out);
            finding_quote(out, origin->dir);
        } else if (*pattern == 'F') {
            finding_quote(out, origin->file);
        } else if (*pattern == 'S') {
            (void)fputs(origin->its_space[0] == '-' ? "-- " : "", out);
            finding_quote(out, origin->its_space);
        } else if (*pattern == 'W') { /* The peer's id, which another node may have reported. */
            (void)fprintf(out, "%.*s", (int)strspn(peer, "0123456789abcdef"), peer);
        } else if (*pattern == 'N') {
            for (size_t i = 0; origin->node != NULL && i < MESHSYNC_NODE_ID_BYTES; i++) {
                (void)fprintf(out, "%02x", origin->node[i]);
            }
        } else {
            (void)fputc(*pattern, out);
        }
    }
    const bool good = ferror(out) == 0;
    json_t *next = fclose(out) == 0 && good ? json_string(text) : NULL;
    free(text);
    return next;
}

static enum finding_kind finding_kind_by_code(const char *code)
{
    int kind = 0;
    while (kind < FINDING_UNKNOWN && strcmp(kinds[kind].code, code) != 0) {
        kind++;
    }
    return (enum finding_kind)kind;
}

enum finding_kind finding_kind_of(const json_t *finding)
{
    return finding_kind_by_code(json_text_at(finding, "code"));
}

static json_t *finding_id(const uint8_t *id)
{
    return id != NULL ? json_of_hex(id, MESHSYNC_NODE_ID_BYTES) : json_null();
}

json_t *finding_new(const struct finding_origin *origin, const char *code, json_t *peer,
                    json_t *summary, json_t *evidence)
{
    const struct kind *kind = &kinds[finding_kind_by_code(code)];
    if (origin->remote && (kind->flags & KIND_LOCAL) != 0) {
        kind = &kinds[FINDING_UNKNOWN];
    }
    return json_pack(
        "{s:s,s:s,s:o,s:s?,s:O,s:O,s:O,s:o,s:s++}", "code", code, "severity",
        (kind->flags & KIND_ERROR) != 0 ? "error" : "warning", "node", finding_id(origin->node),
        "space", (kind->flags & KIND_SPACE) != 0 ? origin->space : NULL, "peer", peer, "summary",
        summary, "evidence", evidence, "next",
        finding_next(origin, kind->next, json_is_string(peer) ? json_string_value(peer) : ""),
        "runbook", "docs/runbooks/", kind->runbook, ".md");
}

void report_init(struct report *report)
{
    *report = (struct report){.findings = json_array(), .notes = json_array()};
    if (report->findings == NULL || report->notes == NULL) {
        report_fail(report, MESHSYNC_E_NO_MEMORY, NULL);
    }
}

void report_fini(struct report *report)
{
    json_decref(report->findings);
    json_decref(report->notes);
    json_decref(report->evidence);
}

void report_fail(struct report *report, meshsync_status status, const meshsync_error *error)
{
    if (report->error.status == MESHSYNC_OK) {
        report->error.status = status;
        (void)snprintf(report->error.message, sizeof report->error.message, "%s",
                       error != NULL && error->status == status ? error->message
                                                                : meshsync_strerror(status));
    }
}

void report_append(struct report *report, json_t *array, json_t *item)
{
    if (json_array_append_new(array, item) != 0) {
        report_fail(report, MESHSYNC_E_NO_MEMORY, NULL);
    }
}

static bool finding_repeats(const json_t *a, const json_t *b)
{
    static const char *const names[] = {"summary", "code", "space", "peer"};
    /* These summaries hold the peer's name, which can differ between spaces. */
    const enum finding_kind kind = finding_kind_of(a);
    const bool by_peer = kind == FINDING_NODE_UNREACHABLE || kind == FINDING_NODE_STOPPED ||
                         kind == FINDING_CLOCK_WRONG;
    for (size_t i = by_peer ? 1 : 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(json_text_at(a, names[i]), json_text_at(b, names[i])) != 0) {
            return false;
        }
    }
    /* These two describe replicated data, so every node would report them. */
    return kind == FINDING_CONFLICTS || kind == FINDING_COLLECTION_CLASH ||
           kind == FINDING_RULES_UNMATCHED ||
           strcmp(json_text_at(a, "node"), json_text_at(b, "node")) == 0;
}

void report_insert(struct report *report, json_t *finding)
{
    const enum finding_kind kind = finding_kind_of(finding);
    size_t at = 0;
    for (; at < json_array_size(report->findings); at++) {
        const json_t *other = json_array_get(report->findings, at);
        if (finding_repeats(finding, other)) {
            json_decref(finding);
            return;
        }
        if (finding_kind_of(other) > kind) {
            break;
        }
    }
    if (json_array_insert_new(report->findings, at, finding) != 0) {
        report_fail(report, MESHSYNC_E_NO_MEMORY, NULL);
    }
}

__attribute__((format(printf, 1, 0))) static json_t *report_text(const char *format, va_list list)
{
    char text[FINDING_TEXT_BYTES_MAX];
    (void)vsnprintf(text, sizeof text, format, list);
    return json_of_text(RESTATED(text));
}

void report_add(struct report *report, const struct finding_origin *origin, enum finding_kind kind,
                const uint8_t *peer, const char *format, ...)
{
    va_list list;
    va_start(list, format);
    json_t *summary = report_text(format, list);
    va_end(list);
    json_t *id = finding_id(peer);
    json_decref(report->evidence);
    report->evidence = json_array();
    report_insert(report, finding_new(origin, kinds[kind].code, id, summary, report->evidence));
    json_decref(id);
    json_decref(summary);
}

void report_evidence(struct report *report, const char *format, ...)
{
    va_list list;
    va_start(list, format);
    report_append(report, report->evidence, report_text(format, list));
    va_end(list);
}

void report_note(struct report *report, const char *format, ...)
{
    va_list list;
    va_start(list, format);
    report_append(report, report->notes, report_text(format, list));
    va_end(list);
}
