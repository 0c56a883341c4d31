/* SPDX-License-Identifier: Apache-2.0 */
/* Cases for api_fixture.h that operate on whole spaces. */
#include "fault/api_cases.h"

#include <meshsync/write_key.h>
#include <stdio.h>
#include <string.h>

static meshsync_status expect_present(const meshsync_contact *contact, void *user)
{
    (void)user;
    assert_int_equal(contact->departed, 0);
    return MESHSYNC_OK;
}

meshsync_status case_space(struct api_world *world)
{
    char name[32];
    meshsync_space *space = NULL;
    (void)snprintf(name, sizeof name, "n%llu", (unsigned long long)++world->number);
    meshsync_status status = meshsync_space_create(world->nodes[0], name, &space, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_space_leave(space, MESHSYNC_LEAVE_ERASE, &world->error);
    }
    return status;
}

meshsync_status case_adopt(struct api_world *world)
{
    char name[32];
    const char *file = world->files[3];
    meshsync_node *node = world->nodes[0];
    meshsync_error *error = &world->error;
    meshsync_space *space = NULL;
    (void)snprintf(name, sizeof name, "a%llu", (unsigned long long)++world->number);
    case_unlink(world, file);
    meshsync_status status = meshsync_space_create(node, name, &space, error);
    status =
        status == MESHSYNC_OK ? meshsync_bundle_create(space, file, NULL, NULL, error) : status;
    status =
        status == MESHSYNC_OK ? meshsync_space_leave(space, MESHSYNC_LEAVE_DISCARD, error) : status;
    status =
        status == MESHSYNC_OK ? meshsync_bundle_adopt(node, file, name, NULL, NULL, error) : status;
    status = status == MESHSYNC_OK ? meshsync_space_find(node, name, &space, error) : status;
    case_unlink(world, file);
    return status == MESHSYNC_OK ? meshsync_space_leave(space, MESHSYNC_LEAVE_DISCARD, error)
                                 : status;
}

meshsync_status case_local(struct api_world *world)
{
    meshsync_space *space = NULL;
    meshsync_status status = meshsync_local_ensure(world->nodes[0], "l", &space, &world->error);
    status = status == MESHSYNC_OK ? meshsync_local_at(world->nodes[0], 0, &space) : status;
    return status == MESHSYNC_OK
               ? meshsync_space_leave(space, MESHSYNC_LEAVE_DISCARD, &world->error)
               : status;
}

meshsync_status case_space_join(struct api_world *world)
{
    char name[32];
    meshsync_space *space = NULL;
    (void)snprintf(name, sizeof name, "j%llu", (unsigned long long)++world->number);
    meshsync_status status =
        meshsync_space_join(world->nodes[0], world->ticket, name, &space, &world->error);
    if (status == MESHSYNC_E_EXISTS) { /* A leave that failed left it. */
        status = MESHSYNC_OK;
        for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
            status = meshsync_space_at(world->nodes[0], i, &space);
            meshsync_space_info info = {.size = sizeof info};
            if (status == MESHSYNC_OK &&
                meshsync_space_get_info(space, &info, &world->error) == MESHSYNC_OK &&
                info.name[0] == 'j') {
                break;
            }
        }
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_space_leave(space, MESHSYNC_LEAVE_DISCARD, &world->error);
    }
    return status;
}

meshsync_status case_space_look(struct api_world *world)
{
    meshsync_space *space = NULL;
    meshsync_space_info info = {.size = sizeof info};
    meshsync_status status = meshsync_space_find(world->nodes[0], "s", &space, &world->error);
    if (status == MESHSYNC_OK) {
        assert_string_equal(meshsync_space_name(space), "s");
        assert_non_null(meshsync_space_id(space));
        assert_non_null(meshsync_space_node(space));
        status = meshsync_space_get_info(world->spaces[0], &info, &world->error);
    }
    return status;
}

meshsync_status case_space_at(struct api_world *world)
{
    meshsync_space *space = NULL;
    world->deep = true;
    return meshsync_space_at(world->nodes[0], 0, &space);
}

meshsync_status case_access(struct api_world *world)
{
    meshsync_access access = {.size = sizeof access};
    meshsync_status status = meshsync_access_next(world->spaces[0], &access, &world->error);
    const meshsync_access_question question = {.size = sizeof question,
                                               .device = access.device,
                                               .collection = "r",
                                               .action = MESHSYNC_ACTION_WRITE};
    if (status == MESHSYNC_OK) {
        status = meshsync_access_explain(world->spaces[0], &question, &access, &world->error);
        assert_true(status != MESHSYNC_OK || access.allowed == 1);
    }
    return status;
}

/* Decisions about a device that never joined. */
static meshsync_status decide_about(struct api_world *world, meshsync_space *space,
                                    const uint8_t *first, const uint8_t *second)
{
    const meshsync_grant grant = {
        .size = sizeof grant, .device = first, .rights = MESHSYNC_ROLE_READER};
    meshsync_access access = {.size = sizeof access};
    meshsync_decision decision = {.size = sizeof decision};
    meshsync_status status = meshsync_access_grant(space, &grant, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_access_replace(space, first, second, &world->error);
    }
    if (status == MESHSYNC_OK) {
        meshsync_rotation_step step = {.size = sizeof step};
        status = meshsync_rotation_step_at(space, 0, &step, &world->error);
        if (status == MESHSYNC_E_END) {
            status = meshsync_access_previous_at(space, second, 0, step.old_device, &world->error);
        }
        if (status == MESHSYNC_E_END) {
            status = meshsync_access_next_key(space, second, step.old_device, &world->error);
        }
        if (status == MESHSYNC_E_END) {
            status = meshsync_access_inherited_at(space, second, 0, step.old_device, &world->error);
        }
        if (status == MESHSYNC_E_END) {
            status = meshsync_access_current(space, second, step.old_device, &world->error);
        }
        status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_access_invited(space, second, &access, &world->error);
        status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    if (status == MESHSYNC_OK) {
        uint8_t id[MESHSYNC_NODE_ID_BYTES] = {0};
        uint64_t changes = 0;
        status =
            meshsync_access_next_ticket(space, second, MESHSYNC_REVOKE_DEVICE, id, &world->error);
        if (status == MESHSYNC_E_END) {
            status = meshsync_access_next_excluded(space, id, &changes, &world->error);
        }
        status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_access_revoke(space, second, MESHSYNC_REVOKE_INVITED, &world->error);
    }
    return status == MESHSYNC_OK ? meshsync_decision_next(space, &decision, &world->error) : status;
}

static meshsync_status decide_tickets(struct api_world *world, meshsync_space *space)
{
    const meshsync_invite wish = {.size = sizeof wish, .uses = 1};
    meshsync_invite invite = {.size = sizeof invite};
    char text[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_status status = meshsync_invite_create(space, &wish, text, &world->error);
    if (status == MESHSYNC_OK) {
        meshsync_invite open = invite;
        status = meshsync_invite_next_open(space, &open, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_invite_next(space, &invite, &world->error);
    }
    return status == MESHSYNC_OK ? meshsync_invite_withdraw(space, invite.id, &world->error)
                                 : status;
}

meshsync_status case_decide(struct api_world *world)
{
    static const uint8_t first[MESHSYNC_NODE_ID_BYTES] = {1};
    static const uint8_t second[MESHSYNC_NODE_ID_BYTES] = {2};
    const meshsync_space_plan plan = {.size = sizeof plan, .version = 2};
    char name[32];
    char key[MESHSYNC_RECOVERY_KEY_BYTES];
    meshsync_space *space = NULL;
    (void)snprintf(name, sizeof name, "d%llu", (unsigned long long)++world->number);
    meshsync_status status =
        meshsync_space_create_with(world->nodes[0], name, &plan, key, &space, &world->error);
    if (status == MESHSYNC_OK) {
        status = decide_about(world, space, first, second);
    }
    if (status == MESHSYNC_OK) {
        status = decide_tickets(world, space);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_access_recover(space, key, NULL, &world->error);
    }
    return status == MESHSYNC_OK
               ? meshsync_space_leave(space, MESHSYNC_LEAVE_DISCARD, &world->error)
               : status;
}

meshsync_status case_upgrade(struct api_world *world)
{
    char name[32];
    meshsync_space *space = NULL;
    (void)snprintf(name, sizeof name, "u%llu", (unsigned long long)++world->number);
    meshsync_status status = meshsync_space_create(world->nodes[0], name, &space, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_access_set_name(space, "laptop", &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_space_upgrade(space, MESHSYNC_UPGRADE_IF_READY, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_space_upgrade_to(space, 3, MESHSYNC_UPGRADE_IF_READY, &world->error);
    }
    if (status == MESHSYNC_OK) {
        char text[MESHSYNC_READ_KEY_BYTES_MAX];
        status = meshsync_read_key_create(space, "ci", text, &world->error);
        if (status == MESHSYNC_OK) {
            status = meshsync_space_upgrade_to(space, 4, MESHSYNC_UPGRADE_IF_READY, &world->error);
        }
        if (status == MESHSYNC_OK) {
            status = meshsync_write_key_create(space, "ci", text, &world->error);
        }
    }
    status = status == MESHSYNC_OK ? meshsync_read_key_revoke(space, "ci", &world->error) : status;
    return status == MESHSYNC_OK
               ? meshsync_space_leave(space, MESHSYNC_LEAVE_DISCARD, &world->error)
               : status;
}

meshsync_status case_invite(struct api_world *world)
{
    char text[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_status status = meshsync_space_invite(world->spaces[0], 0, text, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_ticket_address_at(text, 0, address, NULL);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status case_collection(struct api_world *world)
{
    char name[32];
    meshsync_field field = {.size = sizeof field, .name = "column", .type = "f4"};
    meshsync_collection_info info = {.size = sizeof info};
    (void)snprintf(name, sizeof name, "x%llu", (unsigned long long)++world->number);
    meshsync_status status = meshsync_collection_create(world->spaces[0], name, MESHSYNC_REGISTER,
                                                        MESHSYNC_VIEW_LWW, NULL, 0, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_collection_set_priority(world->spaces[0], name, MESHSYNC_PRIORITY_BULK,
                                                  &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_collection_ensure(world->spaces[0], name, MESHSYNC_REGISTER,
                                            MESHSYNC_VIEW_LWW, NULL, 0, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_collection_set_fields(world->spaces[0], name, &field, 1, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_collection_field_at(world->spaces[0], name, 0, &field, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_collection_find(world->spaces[0], name, &info, &world->error);
    }
    return status == MESHSYNC_OK ? meshsync_collection_at(world->spaces[0], 1, &info, &world->error)
                                 : status;
}

meshsync_status case_digest(struct api_world *world)
{
    meshsync_digest digest = {.size = sizeof digest};
    return meshsync_space_digest(world->spaces[0], &digest, &world->error);
}

meshsync_status case_verify(struct api_world *world)
{
    meshsync_verify_report report = {.size = sizeof report};
    meshsync_status status = meshsync_space_verify(world->spaces[0], &report, &world->error);
    assert_int_equal(report.damaged_changes + report.damaged_leaves + report.damaged_indexes, 0);
    return status;
}

meshsync_status case_version(struct api_world *world)
{
    meshsync_token token = {0};
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_catch_up state = {.size = sizeof state};
    meshsync_status status = meshsync_space_wait_synced(world->spaces[0], 0, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_space_assume_caught_up(world->spaces[0], &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_space_catch_up_get(world->spaces[0], &state, &world->error);
        assert_int_equal(state.caught_up, status == MESHSYNC_OK);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_contact_list(world->spaces[0], expect_present, NULL, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_peer_is_configured(world->nodes[0], "127.0.0.1:1", &(int32_t){0},
                                             &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_space_version(world->spaces[0], &token, &world->error);
    }
    if (status == MESHSYNC_OK) {
        meshsync_token_format(&token, text);
        status = meshsync_token_parse(text, &token, &world->error);
    }
    return status == MESHSYNC_OK
               ? meshsync_wait(world->spaces[0], &token, 0, API_WAIT_MS, &world->error)
               : status;
}
