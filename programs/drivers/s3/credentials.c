/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the source of credentials. No message quotes a source. */
#include "drivers/s3/credentials.h"

#include <string.h>

#include "base/date.h"
#include "base/error.h"
#include "drivers/s3/client.h"
#include "drivers/s3/command.h"
#include "drivers/s3/container_url.h"

enum { ID, SECRET, TOKEN, EXPIRATION, FIELDS };
enum {
    ROLES_MAX = 8, /* In a chain of source_profile settings, which may be a loop. */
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
    credentials->origin.len = 0;
    return MESHSYNC_OK;
}

void s3_credentials_fini(struct s3_credentials *credentials)
{
    text_fini(&credentials->id);
    text_fini(&credentials->secret);
    text_fini(&credentials->token);
    text_fini(&credentials->origin);
}

static bool credentials_expiry(struct text *text, uint64_t *ms)
{
    *ms = INT64_MAX;
    return text->len == 0 || (msy_date_parse(text_str(text), ms) && *ms <= INT64_MAX);
}

meshsync_status s3_credentials_take(struct s3_credentials *credentials, struct text fields[FIELDS],
                                    const char *source, int64_t now_ms, meshsync_error *error)
{
    uint64_t expires_ms = 0;
    const struct keys keys = {text_span(&fields[ID]), text_span(&fields[SECRET]),
                              text_span(&fields[TOKEN])};
    const meshsync_status status =
        credentials_expiry(&fields[EXPIRATION], &expires_ms)
            ? credentials_set(credentials, keys, source, error)
            : msy_fail(error, MESHSYNC_E_REFUSED, "the Expiration from %s must be in ISO 8601",
                       source);
    if (status == MESHSYNC_OK) {
        const int64_t half_ms = ((int64_t)expires_ms - now_ms) / 2;
        credentials->expires_ms = (int64_t)expires_ms;
        credentials->renew_ms =
            credentials->expires_ms - (half_ms < RENEW_AHEAD_MS ? half_ms : RENEW_AHEAD_MS);
    }
    return status;
}

meshsync_status s3_credentials_parse(struct s3_credentials *credentials, struct span output,
                                     enum s3_json_source from, int64_t now_ms,
                                     meshsync_error *error)
{
    const bool is_command = from == S3_FROM_COMMAND;
    const char *const names[FIELDS] = {"AccessKeyId", "SecretAccessKey",
                                       is_command ? "SessionToken" : "Token", "Expiration"};
    struct text fields[FIELDS] = {{.len = 0}};
    uint64_t expires_ms = 0;
    bool good = scan_valid(output) && (!is_command || span_is(scan_member(output, "Version"), "1"));
    for (size_t i = 0; good && i < FIELDS; i++) {
        const struct span value = scan_member(output, names[i]);
        good = value.data == NULL || span_is(value, "null") || scan_string(value, &fields[i]);
    }
    const meshsync_status status =
        good && credentials_expiry(&fields[EXPIRATION], &expires_ms)
            ? s3_credentials_take(credentials, fields,
                                  is_command ? "credential_process" : "the container", now_ms,
                                  error)
            : msy_fail(
                  error, MESHSYNC_E_REFUSED,
                  "%s AccessKeyId, SecretAccessKey, and optionally %s and an ISO 8601 Expiration",
                  is_command ? "credential_process must print a JSON object with Version 1,"
                             : "the container's credential agent must send a JSON object with",
                  names[TOKEN]);
    for (size_t i = 0; i < FIELDS; i++) {
        text_fini(&fields[i]);
    }
    return status;
}

static meshsync_status credentials_run(struct s3_client *client, struct span command,
                                       struct s3_credentials *credentials)
{
    struct text line = {.len = 0};
    struct text output = {.len = 0};
    credentials_copy(&line, command);
    meshsync_status status = s3_command_run(line.data, &output, &client->reply.error);
    if (status == MESHSYNC_OK) {
        status = s3_credentials_parse(credentials, text_span(&output), S3_FROM_COMMAND,
                                      s3_now_ms(client), &client->reply.error);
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

/* Keys, a command, a container or a web identity, and the roles that are then assumed, the last one
 * first. */
struct plan {
    struct keys keys;
    const char *source; /* Of the keys; NULL without them. */
    struct span command;
    struct text container; /* The URL of its agent, or empty. */
    struct s3_role roles[ROLES_MAX];
    size_t count;
};

static bool plan_keys(struct plan *plan, struct keys keys, const char *source)
{
    plan->keys = keys;
    plan->source = keys.id.data != NULL || keys.secret.data != NULL ? source : NULL;
    return plan->source != NULL;
}

static bool plan_variables(struct plan *plan)
{
    const struct keys keys = {span_of(s3_variable("AWS_ACCESS_KEY_ID")),
                              span_of(s3_variable("AWS_SECRET_ACCESS_KEY")),
                              span_of(s3_variable("AWS_SESSION_TOKEN"))};
    return plan_keys(plan, keys, "the AWS_* variables");
}

static bool plan_own(struct plan *plan, struct s3_profile *profile)
{
    return plan_keys(plan, credentials_in(&profile->credentials, NULL, profile->name),
                     "the credentials file") ||
           (plan->command = s3_profile_get(profile, "credential_process")).data != NULL ||
           plan_keys(plan, credentials_in(&profile->config, "profile", profile->name),
                     "the config file");
}

static bool plan_has_container(void)
{
    return s3_variable(S3_CONTAINER_RELATIVE) != NULL || s3_variable(S3_CONTAINER_FULL) != NULL;
}

static meshsync_status plan_container(struct s3_client *client, struct plan *plan)
{
    return s3_container_url(s3_variable(S3_CONTAINER_RELATIVE), s3_variable(S3_CONTAINER_FULL),
                            &plan->container, &client->reply.error);
}

static meshsync_status plan_pod(struct s3_client *client, struct plan *plan, const char *profile)
{
    const struct s3_role role = {.arn = span_of(s3_variable("AWS_ROLE_ARN")),
                                 .session = span_of(s3_variable("AWS_ROLE_SESSION_NAME")),
                                 .token_file = span_of(s3_variable("AWS_WEB_IDENTITY_TOKEN_FILE"))};
    if (plan->count > 0 || client->request.url.profile[0] != '\0' || role.token_file.data == NULL) {
        if (plan->count == 0 && plan_has_container()) {
            return plan_container(client, plan);
        }
        client->lacks_source = true;
        return msy_fail(&client->reply.error, MESHSYNC_E_REFUSED,
                        "there are no S3 credentials; set AWS_ACCESS_KEY_ID and "
                        "AWS_SECRET_ACCESS_KEY, or give the profile '%.40s' keys, a role or a "
                        "credential_process",
                        profile);
    }
    plan->roles[plan->count++] = role;
    return role.arn.data != NULL
               ? MESHSYNC_OK
               : msy_fail(&client->reply.error, MESHSYNC_E_REFUSED,
                          "AWS_WEB_IDENTITY_TOKEN_FILE names no role; set AWS_ROLE_ARN too");
}

/* Follows source_profile, starting at `profile`. `name` holds the names of the further ones. */
static meshsync_status plan_profiles(struct s3_client *client, struct plan *plan,
                                     struct s3_profile profile, struct text *name)
{
    while (plan->count < ROLES_MAX) {
        const struct s3_role role = {.arn = s3_profile_get(&profile, "role_arn"),
                                     .session = s3_profile_get(&profile, "role_session_name"),
                                     .external_id = s3_profile_get(&profile, "external_id"),
                                     .seconds = s3_profile_get(&profile, "duration_seconds"),
                                     .token_file =
                                         s3_profile_get(&profile, "web_identity_token_file")};
        const struct span source = s3_profile_get(&profile, "source_profile");
        /* A source profile's keys take precedence over its role, so it can be its own source. */
        if (role.arn.data == NULL ||
            (plan->count > 0 && s3_profile_get(&profile, "aws_access_key_id").data != NULL)) {
            if (s3_profile_get(&profile, "sso_role_name").data == NULL) {
                return plan_own(plan, &profile) ? MESHSYNC_OK
                                                : plan_pod(client, plan, profile.name);
            }
            /* The SDKs prefer SSO to the profile's keys, which may belong to somebody else. */
            plan->command = s3_profile_get(&profile, "credential_process");
            if (plan->command.data != NULL) {
                return MESHSYNC_OK;
            }
            break;
        }
        plan->roles[plan->count++] = role;
        const struct span kind = s3_profile_get(&profile, "credential_source");
        if (role.token_file.data != NULL ||
            (span_is(kind, "Environment") && plan_variables(plan))) {
            return MESHSYNC_OK;
        }
        if (span_is(kind, "EcsContainer") && plan_has_container()) {
            return plan_container(client, plan);
        }
        if (source.data == NULL || s3_profile_get(&profile, "mfa_serial").data != NULL) {
            break;
        }
        credentials_copy(name, source);
        profile.name = name->data;
    }
    client->lacks_source = true;
    return msy_fail(&client->reply.error, MESHSYNC_E_REFUSED,
                    "the profile '%.30s' needs SSO or MFA, or its role has no usable source; use "
                    "another profile with "
                    "'credential_process = aws configure export-credentials --profile %.30s'",
                    profile.name, client->profile.name);
}

/* Only the last step changes the client's credentials. */
static meshsync_status plan_run(struct s3_client *client, struct plan *plan)
{
    struct s3_credentials *first =
        plan->count > 0 ? &plan->roles[plan->count - 1].caller : &client->credentials;
    meshsync_status status =
        plan->source != NULL
            ? credentials_set(first, plan->keys, plan->source, &client->reply.error)
        : plan->command.data != NULL ? credentials_run(client, plan->command, first)
        : plan->container.len > 0    ? s3_container_fetch(client, text_str(&plan->container), first)
                                     : MESHSYNC_OK;
    for (size_t i = plan->count; i-- > 0;) {
        if (status == MESHSYNC_OK) {
            status = s3_role_assume(client, &plan->roles[i],
                                    i > 0 ? &plan->roles[i - 1].caller : &client->credentials);
        }
        s3_credentials_fini(&plan->roles[i].caller);
    }
    return status;
}

/* Runs the plan unless its last result is still current. */
static meshsync_status plan_renew(struct s3_client *client, struct plan *plan)
{
    struct s3_credentials *credentials = &client->credentials;
    const int64_t now_ms = s3_now_ms(client);
    const struct span origin = plan->count > 0           ? plan->roles[0].arn
                               : plan->container.len > 0 ? text_span(&plan->container)
                                                         : plan->command;
    const bool usable = origin.len > 0 && span_is(origin, text_str(&credentials->origin)) &&
                        now_ms < credentials->expires_ms;
    if (usable && now_ms < credentials->renew_ms) {
        return MESHSYNC_OK;
    }
    meshsync_status status = plan_run(client, plan);
    if (status == MESHSYNC_OK) {
        credentials_copy(&credentials->origin, origin);
    } else if (status != MESHSYNC_E_CANCELLED && usable) {
        credentials->renew_ms = now_ms + RENEW_RETRY_MS;
        client->next = S3_GIVE_UP;
        status = MESHSYNC_OK;
    }
    return status;
}

meshsync_status s3_credentials_update(struct s3_client *client)
{
    struct plan plan = {.count = 0};
    struct text name = {.len = 0};
    /* With their terminators in place, a copy of the profile cannot move these texts. */
    (void)text_str(&client->profile.config);
    (void)text_str(&client->profile.credentials);
    meshsync_status status = client->request.url.profile[0] == '\0' && plan_variables(&plan)
                                 ? MESHSYNC_OK
                                 : plan_profiles(client, &plan, client->profile, &name);
    text_fini(&name);
    status = status == MESHSYNC_OK ? plan_renew(client, &plan) : status;
    text_fini(&plan.container);
    return status;
}
