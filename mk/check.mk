# SPDX-License-Identifier: Apache-2.0
# Goals that install their dependencies first, and then build and run in a sub-make or the runner.

# Parallel on its own when the caller did not say how.
SUBMAKE = $(MAKE) $(if $(findstring -j,$(MAKEFLAGS)),,-j$(JOBS))
# Builds the goals with numbered steps, which a dry run counts.
build = $(SUBMAKE) $(1) STEPS=$$($(MAKE) -n $(1) 2>/dev/null | grep -c "^printf '  %s")
# ARGS has further options for the runner, such as --resume.
RUN_OPTIONS = --make '$(MAKE)' --jobs $(JOBS) $(ARGS) $(foreach name,$(RUN_VARIABLES), \
    '$(name)=$(subst ','\'',$(value $(name)))')
RUN_VARIABLES = $(filter-out ARGS HOURS JOBS,$(foreach name,$(.VARIABLES), \
    $(if $(filter command,$(origin $(name))),$(name))))
RUNNER := $(O)/venv-test/bin/python
RUN = exec $(RUNNER) tests/run.py $(RUN_OPTIONS)
SOURCES_TO_FORMAT = $(sort $(shell find include lib programs examples tests bench -name '*.[ch]' \
    -o -name '*.[ch]pp' 2>/dev/null))

.PHONY: deps demo check campaign soak asan ubsan tsan valgrind fuzz coverage lint tidy format \
    bench bench-large bench-page bench-peers bench-features bench-ml bench-links bench-ageing \
    bench-push bench-data abi-accept packaging extended
deps:
	@sh mk/deps.sh campaign

# Builds all that 'sudo make install' needs, which then leaves no file of root's in $(O).
demo:
	@sh mk/deps.sh demo
	@+$(call build,installed-files)
	@$(O)/meshnode demo

check campaign packaging $(PYTHON_GOALS) soak extended asan ubsan tsan valgrind fuzz coverage \
    lint: $(O)/venv-test/packages

check campaign packaging:
	@sh mk/deps.sh $@
	@$(RUN) $@

.PHONY: $(PYTHON_GOALS)
python-check: SELECTION = check --only python/
python-campaign: SELECTION = campaign --only python
$(PYTHON_GOALS):
	@sh mk/deps.sh $(firstword $(SELECTION))
	@$(RUN) $(SELECTION)

# HOURS=0, or none: until it is interrupted.
soak:
	@sh mk/deps.sh packaging
	@exec $(RUNNER) tests/soak.py $(RUN_OPTIONS) --hours $(or $(HOURS),0)

extended asan ubsan tsan valgrind fuzz coverage lint:
	@sh mk/deps.sh campaign
	@$(RUN) $@

tidy:
	@$(PYTHON) tests/tidy/tidy.py

format:
	clang-format -i $(SOURCES_TO_FORMAT)

# These targets update bench/results and the performance page. bench/run.py --help lists the parts.
BENCH = sh mk/deps.sh bench && $(call build,benches lib ml python-programs)
bench: PARTS = main
bench-large: PARTS = large
bench-data: PARTS = data
bench-page: PARTS = data main large
bench-peers: PARTS = writes peers
bench bench-data bench-large bench-page bench-peers:
	@$(BENCH)
	@$(PYTHON) bench/run.py --build $(O) $(PARTS)
bench-ageing:
	@$(MAKE) meshnode python
	@PYTHONPATH=$(O)/python $(PYTHON) bench/ageing.py --build $(O) $(ARGS)
bench-links bench-push:
	@$(MAKE) meshnode
	@$(PYTHON) bench/run.py --build $(O) $(@:bench-%=%)
bench-features:
	@sh mk/deps.sh peers
	@$(MAKE) bench PARTS=features
	@$(PYTHON) bench/peers/files.py --build $(O)
	@$(PYTHON) bench/peers/http_api.py --build $(O)
	@$(PYTHON) bench/peers/kafka.py --build $(O)
	@$(PYTHON) bench/peers/cdc.py --build $(O)
	@$(MAKE) bench-ml
bench-ml:
	@$(BENCH)
	@$(MAKE) $(O)/venv-bench/packages
	@for program in bench/ml/bench_*.py; do MESHSYNC_BUILD=$(abspath $(O)) \
	    PYTHONPATH=$(abspath $(O))/python $(O)/venv-bench/bin/python $$program || exit 1; done
	@$(PYTHON) bench/pages.py

abi-accept:
	@$(SUBMAKE) lib ml
	@$(PYTHON) tests/abi/abi.py --accept --lib $(O)/libmeshsync.so
	@$(PYTHON) bindings/generate.py
