# SPDX-License-Identifier: Apache-2.0
# meshsync: a library for peer-to-peer mesh replication. 'make help' lists the targets.
#
# PREFIX, DESTDIR, bindir, libdir, includedir, mandir, docdir, CC, CFLAGS, CPPFLAGS, LDFLAGS and
# PKG_CONFIG are yours; what the project needs is added to them. O is the output folder, FLAVOUR one
# of mk/flags.mk.

VERSION := $(shell sed -n 's/.*VERSION_STRING "\(.*\)"/\1/p' include/meshsync/export.h)
SOVERSION := 0

MAKEFLAGS += --no-builtin-rules --no-builtin-variables --no-print-directory
.SUFFIXES:
.DELETE_ON_ERROR:
SHELL := /bin/sh

prefix ?= /usr/local
PREFIX ?= $(prefix)
bindir ?= $(PREFIX)/bin
LIBDIR ?= $(PREFIX)/lib
libdir ?= $(LIBDIR)
includedir ?= $(PREFIX)/include
mandir ?= $(PREFIX)/share/man
docdir ?= $(PREFIX)/share/doc/meshsync
pkgconfigdir ?= $(libdir)/pkgconfig

O ?= build
FLAVOUR ?= plain
PYTHON ?= python3
PKG_CONFIG ?= pkg-config
INSTALL ?= install
ifneq ($(filter undefined default,$(origin CC)),)
CC := cc
endif
ifneq ($(filter undefined default,$(origin AR)),)
AR := ar
endif
# Warnings are errors in checks, which set this: a newer compiler of the user's warns of more.
WERROR ?= 0
JOBS ?= $(shell nproc 2>/dev/null || echo 2)

.PHONY: all
all:

# What the machine offers is found out once, into $(O)/config.mk, by a rule that make itself runs,
# and again when packages were installed since; not for the goals that work before any are.
BARE_GOALS := help deps check campaign soak demo asan ubsan tsan coverage fuzz valgrind lint tidy \
    format clean dist uninstall abi-accept
# The library needs no jansson, and only tests need cmocka.
LIB_GOALS := lib pc install-lib
GOALS := $(filter-out $(BARE_GOALS),$(or $(MAKECMDGOALS),all))
NEEDED := $(if $(filter-out $(LIB_GOALS),$(GOALS)),jansson) \
    $(if $(filter tests $(O)/tests/%,$(GOALS)),cmocka)
ifneq ($(GOALS),)
include $(O)/config.mk
endif
PACKAGES_STATUS ?= /var/lib/dpkg/status
OF_OTHER_TOOLS = $(if $(filter $(CONFIG_KEY),$(subst $() ,_,$(CC) $(PKG_CONFIG))),,FORCE)
TOO_LITTLE = $(if $(filter-out $(FOUND),$(NEEDED)),FORCE)
$(O)/config.mk: mk/probe.sh $(wildcard $(PACKAGES_STATUS)) $(OF_OTHER_TOOLS) $(TOO_LITTLE)
	@mkdir -p $(@D)
	@sh mk/probe.sh "$(CC)" "$(PKG_CONFIG)" $(NEEDED) >$@.tmp && mv $@.tmp $@ || \
	    { rm -f $@.tmp; exit 1; }

.PHONY: FORCE
FORCE:

include mk/flags.mk
include mk/tests.mk
include mk/build.mk
include mk/install.mk
include mk/python.mk
include mk/check.mk

all: lib pc meshnode examples

.PHONY: help
help:
	@echo 'meshsync $(VERSION): targets of this Makefile'
	@echo '  all        the library (shared, static, simulator), meshnode, the small programs'
	@echo '  demo       three nodes, real data, cuts and kills, told step by step'
	@echo '  check      everything that must hold for a change, in at most seven minutes'
	@echo '  campaign   the rest of CI: sanitizers, valgrind, earlier releases, lint, mounts'
	@echo '  soak       new seeds, kills and fuzzers without end, or for HOURS=n; reports each round'
	@echo '  bench      measurements against the raw limits, into docs/reference/performance.md'
	@echo '  bench-large, bench-peers  with 10 M rows; beside other databases'
	@echo '  python     the Python package into $(O)/python; python-check runs its tests'
	@echo '  install    into $$DESTDIR$$PREFIX (PREFIX=$(PREFIX)); uninstall takes it away'
	@echo '  install-lib  the same without meshnode, and without what only meshnode needs'
	@echo '  dist       $(O)/meshsync-$(VERSION).tar.gz, the same bytes for the same commit'
	@echo '  deps       install what is missing from Debian, by apt-get'
	@echo '  asan ubsan tsan valgrind   the tests under that tool'
	@echo '  fuzz       each fuzzer for FUZZ_SECONDS (60)'
	@echo '  coverage   lines and branches of the core, as text and as pages in $(O)/coverage'
	@echo '  lint       format, tidy, clang-tidy, cppcheck;  tidy: the rules of the house alone'
	@echo '  format     rewrite the sources by .clang-format'
	@echo '  abi-accept make the exported symbols and status numbers of today the accepted ones'
	@echo '  clean      remove build/'
	@echo 'Variables: CC CFLAGS CPPFLAGS LDFLAGS PKG_CONFIG PREFIX DESTDIR libdir includedir O JOBS'
	@echo '           V=1 (show commands) WERROR=0|1 FLAVOUR=plain|asan|ubsan|tsan|coverage|fuzz'

.PHONY: clean
clean:
	rm -rf build
