# SPDX-License-Identifier: Apache-2.0
# meshsync inside another CMake project, by FetchContent or add_subdirectory(): make builds it, and
# the targets are those of find_package(meshsync). docs/tutorial/installing.md shows how to use them.
cmake_minimum_required(VERSION 4.4)
project(meshsync LANGUAGES C)

get_filename_component(source "${CMAKE_CURRENT_LIST_DIR}/.." ABSOLUTE)
set(out "${CMAKE_CURRENT_BINARY_DIR}/make")
find_program(MESHSYNC_MAKE NAMES gmake make)
set(arguments -C "${source}" "O=${out}" "CC=${CMAKE_C_COMPILER}" "AR=${CMAKE_AR}"
    "libdir=${out}" "includedir=${source}/include")

# Writes the description of the targets, and names all packages that are missing.
execute_process(COMMAND "${MESHSYNC_MAKE}" ${arguments} pc RESULT_VARIABLE failed
    OUTPUT_VARIABLE words ERROR_VARIABLE words)
if(failed)
    message(FATAL_ERROR "${words}")
endif()
set(meshsync_scope GLOBAL)
include("${out}/cmake/meshsync/meshsync-config.cmake")

if(CMAKE_GENERATOR MATCHES "Makefiles")
    set(make "$(MAKE)") # Shares the jobs of the make that runs it.
else()
    cmake_host_system_information(RESULT jobs QUERY NUMBER_OF_LOGICAL_CORES)
    set(make "${MESHSYNC_MAKE}" "-j${jobs}")
endif()
add_custom_target(meshsync_make COMMAND ${make} ${arguments} lib VERBATIM
    BYPRODUCTS "${out}/libmeshsync.so" "${out}/libmeshsync.a" "${out}/libmeshsync-sim.a")
foreach(target meshsync static sim)
    add_dependencies(meshsync::${target} meshsync_make)
endforeach()
# Only a project that links these targets builds them, and so needs Jansson and PCRE2.
add_custom_target(meshsync_make_ml COMMAND ${make} ${arguments} ml VERBATIM
    BYPRODUCTS "${out}/libmeshsync-ml.so" "${out}/libmeshsync-ml.a")
add_dependencies(meshsync_make_ml meshsync_make)
add_dependencies(meshsync::ml meshsync_make_ml)
add_dependencies(meshsync::ml_static meshsync_make_ml)

if(CMAKE_SOURCE_DIR STREQUAL source)
    # Nobody else's project: built and installed for its own sake.
    add_custom_target(meshsync_all ALL DEPENDS meshsync_make)
    install(CODE "execute_process(COMMAND \"${MESHSYNC_MAKE}\" -C \"${source}\" \"O=${out}\"
        \"CC=${CMAKE_C_COMPILER}\" \"AR=${CMAKE_AR}\" \"PREFIX=\${CMAKE_INSTALL_PREFIX}\" install-lib
        RESULT_VARIABLE failed)
    if(failed)
        message(FATAL_ERROR \"make install-lib failed\")
    endif()")
endif()
