# SPDX-License-Identifier: Apache-2.0
# Goals that install their dependencies first, and then build and run in a sub-make or the runner.

# Parallel on its own when the caller did not say how.
SUBMAKE = $(MAKE) $(if $(findstring -j,$(MAKEFLAGS)),,-j$(JOBS))
RUN = $(PYTHON) tests/run.py --make '$(MAKE)' --jobs $(JOBS)
SOURCES_TO_FORMAT = $(sort $(shell find include lib examples tests bench -name '*.[ch]' \
    -o -name '*.[ch]pp' 2>/dev/null))

.PHONY: deps demo check campaign soak asan ubsan tsan valgrind fuzz coverage lint tidy format \
    bench bench-large bench-page bench-peers bench-features bench-ml abi-accept packaging
deps:
	@sh mk/deps.sh campaign

demo:
	@sh mk/deps.sh demo
	@mkdir -p $(O)
	@echo 'building meshnode'
	@$(SUBMAKE) meshnode >$(O)/demo.log 2>&1 || { tail -n 40 $(O)/demo.log; exit 1; }
	@$(O)/meshnode demo

check campaign packaging:
	@sh mk/deps.sh $@
	@$(RUN) $@ $(MAKEOVERRIDES)

# HOURS=0, or none: until it is interrupted.
soak:
	@sh mk/deps.sh packaging
	@$(PYTHON) tests/soak.py --make '$(MAKE)' --jobs $(JOBS) --hours $(or $(HOURS),0) \
	    $(MAKEOVERRIDES)

asan ubsan tsan valgrind fuzz coverage lint:
	@sh mk/deps.sh campaign
	@$(RUN) $@ $(MAKEOVERRIDES)

tidy:
	@$(PYTHON) tests/tidy/tidy.py

format:
	clang-format -i $(SOURCES_TO_FORMAT)

# These targets update bench/results and the performance page. bench/run.py --help lists the parts.
BENCH = sh mk/deps.sh bench && $(SUBMAKE) benches lib meshnode drivers python
bench: PARTS = main
bench-large: PARTS = large
bench-page: PARTS = main large
bench-peers: PARTS = writes peers
bench bench-large bench-page bench-peers:
	@$(BENCH)
	@$(PYTHON) bench/run.py --build $(O) $(PARTS)
bench-features:
	@sh mk/deps.sh peers
	@$(MAKE) bench PARTS=features
	@$(PYTHON) bench/peers/files.py --build $(O)
	@$(PYTHON) bench/peers/http_api.py --build $(O)
	@$(PYTHON) bench/peers/kafka.py --build $(O)
	@$(PYTHON) bench/peers/cdc.py --build $(O)
	@$(MAKE) bench-ml
$(O)/venv-bench/packages: bench/ml/requirements.txt
	@$(PYTHON_TESTED) -m venv $(@D) && $(@D)/bin/pip install -q --no-compile -r $< && touch $@
bench-ml:
	@$(BENCH) ml $(O)/venv-bench/packages
	@for program in bench/ml/bench_*.py; do MESHSYNC_BUILD=$(abspath $(O)) \
	    PYTHONPATH=$(abspath $(O))/python $(O)/venv-bench/bin/python $$program || exit 1; done
	@$(PYTHON) bench/pages.py

abi-accept:
	@$(SUBMAKE) lib ml
	@$(PYTHON) tests/abi/abi.py --accept --lib $(O)/libmeshsync.so
	@$(PYTHON) tests/docs/docs.py --accept
	@$(PYTHON) bindings/generate.py
