# SPDX-License-Identifier: Apache-2.0
# Somebody else's CMake project: with the installed library, or with -DREPOSITORY=URL its source.
cmake_minimum_required(VERSION 3.16)
project(consumer C)

if(REPOSITORY)
    include(FetchContent)
    FetchContent_Declare(meshsync GIT_REPOSITORY "${REPOSITORY}" GIT_TAG main SOURCE_SUBDIR cmake)
    FetchContent_MakeAvailable(meshsync)
else()
    find_package(meshsync 99 QUIET)
    if(meshsync_FOUND)
        message(FATAL_ERROR "version 99 was found")
    endif()
    find_package(meshsync 0.1 REQUIRED)
endif()

add_executable(shared main.c)
target_link_libraries(shared PRIVATE meshsync::meshsync)
add_executable(static main.c)
target_link_libraries(static PRIVATE meshsync::static)
