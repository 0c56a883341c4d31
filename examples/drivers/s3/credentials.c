/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the source of credentials. No message quotes a source, and none is a metadata service. */
#include "drivers/s3/credentials.h"

#include <string.h>

#include "base/date.h"
#include "base/error.h"
#include "drivers/s3/command.h"
#include "drivers/s3/sign.h"

enum {
    RENEW_AHEAD_MS = 10 * 60 * 1000, /* As in AWS's SDKs. */
    RENEW_RETRY_MS = 30 * 1000       /* After a failure, while the old credentials still work. */
};

struct keys {
    struct span id, secret, token;
};

static void credentials_copy(struct text *text, struct span value)
{
    text->len = 0;
    text_add(text, value.data, value.len);
    (void)text_str(text);
}

static meshsync_status credentials_set(struct s3_credentials *credentials, struct keys keys,
                                       const char *source, meshsync_error *error)
{
    if (!s3_is_word(keys.id) || keys.secret.len == 0 ||
        (keys.token.len > 0 && !s3_is_word(keys.token))) {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "the credentials from %s are incomplete or malformed; give both a key id "
                        "and a secret key, without spaces or line breaks",
                        source);
    }
    credentials_copy(&credentials->id, keys.id);
    credentials_copy(&credentials->secret, keys.secret);
    credentials_copy(&credentials->token, keys.token);
    credentials->source = source;
    credentials->command.len = 0;
    return MESHSYNC_OK;
}

meshsync_status s3_credentials_parse(struct s3_credentials *credentials, struct span output,
                                     int64_t now_ms, meshsync_error *error)
{
    enum { ID, SECRET, TOKEN, EXPIRATION, FIELDS };
    static const char *const names[FIELDS] = {"AccessKeyId", "SecretAccessKey", "SessionToken",
                                              "Expiration"};
    struct text fields[FIELDS] = {{.len = 0}};
    uint64_t expires_ms = INT64_MAX;
    bool good = scan_valid(output) && span_is(scan_member(output, "Version"), "1");
    for (size_t i = 0; good && i < FIELDS; i++) {
        const struct span value = scan_member(output, names[i]);
        good = value.data == NULL || span_is(value, "null") || scan_string(value, &fields[i]);
    }
    good =
        good &&
        (fields[EXPIRATION].len == 0 ||
         (msy_date_parse(text_str(&fields[EXPIRATION]), &expires_ms) && expires_ms <= INT64_MAX));
    const struct keys keys = {text_span(&fields[ID]), text_span(&fields[SECRET]),
                              text_span(&fields[TOKEN])};
    const meshsync_status status =
        good ? credentials_set(credentials, keys, "credential_process", error)
             : msy_fail(error, MESHSYNC_E_REFUSED,
                        "credential_process must print a JSON object with Version 1, AccessKeyId, "
                        "SecretAccessKey, and optionally SessionToken and an ISO 8601 Expiration");
    if (status == MESHSYNC_OK) {
        const int64_t half_ms = ((int64_t)expires_ms - now_ms) / 2;
        credentials->expires_ms = (int64_t)expires_ms;
        credentials->renew_ms =
            credentials->expires_ms - (half_ms < RENEW_AHEAD_MS ? half_ms : RENEW_AHEAD_MS);
    }
    for (size_t i = 0; i < FIELDS; i++) {
        text_fini(&fields[i]);
    }
    return status;
}

static meshsync_status credentials_run(struct s3_credentials *credentials, struct span command,
                                       int64_t now_ms, meshsync_error *error)
{
    const bool usable = credentials->command.len == command.len &&
                        memcmp(credentials->command.data, command.data, command.len) == 0 &&
                        now_ms < credentials->expires_ms;
    if (usable && now_ms < credentials->renew_ms) {
        return MESHSYNC_OK;
    }
    struct text line = {.len = 0};
    struct text output = {.len = 0};
    credentials_copy(&line, command);
    meshsync_status status = s3_command_run(line.data, &output, error);
    if (status == MESHSYNC_OK) {
        status = s3_credentials_parse(credentials, text_span(&output), now_ms, error);
    }
    if (status == MESHSYNC_OK) {
        credentials_copy(&credentials->command, command);
    } else if (status == MESHSYNC_E_REFUSED && usable) {
        credentials->renew_ms = now_ms + RENEW_RETRY_MS;
        status = MESHSYNC_OK;
    }
    text_fini(&line);
    text_fini(&output);
    return status;
}

/* All three values come from one file, so that an old token never joins a new key. */
static struct keys credentials_in(struct text *file, const char *kind, const char *profile)
{
    const struct span text = text_span(file);
    const struct span name = span_of(profile);
    return (struct keys){s3_ini_get(text, kind, name, "aws_access_key_id"),
                         s3_ini_get(text, kind, name, "aws_secret_access_key"),
                         s3_ini_get(text, kind, name, "aws_session_token")};
}

meshsync_status s3_credentials_update(struct s3_credentials *credentials,
                                      struct s3_profile *profile, const struct bucket_url *url,
                                      int64_t now_ms, meshsync_error *error)
{
    struct keys keys = {span_of(s3_variable("AWS_ACCESS_KEY_ID")),
                        span_of(s3_variable("AWS_SECRET_ACCESS_KEY")),
                        span_of(s3_variable("AWS_SESSION_TOKEN"))};
    if (url->profile[0] == '\0' && (keys.id.data != NULL || keys.secret.data != NULL)) {
        return credentials_set(credentials, keys, "the AWS_* variables", error);
    }
    /* The keys of such a profile belong to another identity than the one that it asks for. */
    if (s3_profile_get(profile, "role_arn").data != NULL ||
        s3_profile_get(profile, "sso_role_name").data != NULL) {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "the profile '%.30s' needs a role or SSO; use another profile with "
                        "'credential_process = aws configure export-credentials --profile %.30s'",
                        profile->name, profile->name);
    }
    keys = credentials_in(&profile->credentials, NULL, profile->name);
    if (keys.id.data != NULL) {
        return credentials_set(credentials, keys, "the credentials file", error);
    }
    const struct span command = s3_profile_get(profile, "credential_process");
    if (command.data != NULL) {
        return credentials_run(credentials, command, now_ms, error);
    }
    keys = credentials_in(&profile->config, "profile", profile->name);
    return keys.id.data != NULL
               ? credentials_set(credentials, keys, "the config file", error)
               : msy_fail(error, MESHSYNC_E_REFUSED,
                          "there are no S3 credentials; set AWS_ACCESS_KEY_ID and "
                          "AWS_SECRET_ACCESS_KEY, or give the profile '%.40s' keys or a "
                          "credential_process",
                          profile->name);
}
