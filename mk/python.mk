# SPDX-License-Identifier: Apache-2.0
# The Python package: 'make python' fills $(O)/python, which can stand in PYTHONPATH. The extension
# uses the limited API, so one build works with every Python from 3.11 on.

PYTHON_CORE_SOURCES := $(sort $(wildcard bindings/python/core/*.c))
PYTHON_FILES := $(sort $(wildcard bindings/python/meshsync/*))
PYTHON_FOLDER := $(O)/python/meshsync
PYTHON_CORE := $(PYTHON_FOLDER)/_core.abi3.so
PYTHON_INCLUDE = $(shell $(PYTHON) -c 'import sysconfig; print(sysconfig.get_path("include"))')
# Python's type slots cast between function and data pointers.
PYTHON_WARNINGS := -Wno-pedantic -Wno-cast-function-type -Wno-cast-align -Wno-cast-qual

.PHONY: python
python: $(PYTHON_CORE) $(patsubst bindings/python/meshsync/%,$(PYTHON_FOLDER)/%,$(PYTHON_FILES)) \
    $(O)/python/pymeshsync.dist-info/entry_points.txt

# fsspec and MLflow find the package through its entry points, as if it were installed.
$(O)/python/pymeshsync.dist-info/entry_points.txt: pyproject.toml
	@mkdir -p $(@D) && printf 'Metadata-Version: 2.1\nName: pymeshsync\nVersion: %s\n' \
	    $(VERSION) >$(@D)/METADATA
	@sed -n '/^\[project\.entry-points\./,/^$$/{s/project\.entry-points\.//;s/"//g;p}' $< >$@

# Debian's Python has the test packages, whichever Python comes first in PATH.
PYTHON_TESTED = $$(for python in $(PYTHON) /usr/bin/python3; do \
    $$python -c 'import numpy, pytest' 2>/dev/null && break; done; echo $$python)
PYTEST = -m pytest -q -p no:cacheprovider bindings/python/tests

.PHONY: python-check python-released python-campaign wheel
python-check: python meshnode drivers
	@PATH=$(abspath $(O)):$$PATH PYTHONPATH=$(abspath $(O))/python PYTHONDONTWRITEBYTECODE=1 \
	    MESHSYNC_WITHOUT='torch polars pandas pyarrow' $(PYTHON_TESTED) $(PYTEST)

# The tests of release 0.2 on the current package.
python-released: python meshnode
	@MESHSYNC_BUILD=$(abspath $(O)) $(PYTHON_TESTED) tests/compat/old_programs.py 0.2 python

# Tables that travel between the releases and the current package.
.PHONY: python-tables-released
python-tables-released: python meshnode
	@for release in 0.1 0.2; do MESHSYNC_BUILD=$(abspath $(O)) $(PYTHON_TESTED) \
	    tests/compat/tables_with_release.py $$release || exit 1; done

# Optional packages, in three environments: old versions, which Debian's torch needs; the current
# version of everything; and Feast, which limits the version of pandas. Compiling their bytecode
# would take minutes, and the tests import few of the modules.
PYTHON_VENV := $(O)/venv
PYTHON_VENV_NEW := $(O)/venv-new
PYTHON_VENV_FEAST := $(O)/venv-feast
PYTHON_PACKAGES := polars fsspec mlflow-skinny openlineage-python openpyxl python-calamine gunicorn
# The test of a real model needs a release of transformers that supports Debian's torch.
PYTHON_MODEL_PACKAGES := 'transformers==4.40.2' pillow
# The independent implementations that test_oracle_*.py compare with.
PYTHON_ORACLES := jsonschema scipy scikit-learn networkx dp-accounting
$(PYTHON_VENV)/tools:
	@$(PYTHON_TESTED) -m venv --system-site-packages $(PYTHON_VENV)
	@$(PYTHON_VENV)/bin/pip install -q 'setuptools>=77' build wheel auditwheel patchelf && touch $@
$(PYTHON_VENV)/packages: $(PYTHON_VENV)/tools mk/python.mk
	@sh mk/deps.sh python
	@$(PYTHON_VENV)/bin/pip install -q --no-compile mypy ruff tqdm lmdb 'numpy<2' 'pandas<3' \
	    'pyarrow<19' $(PYTHON_PACKAGES) $(PYTHON_MODEL_PACKAGES) && \
	    $(PYTHON_VENV)/bin/pip install -q --no-deps torchdata && touch $@
$(PYTHON_VENV_NEW)/packages: mk/python.mk
	@$(PYTHON_TESTED) -m venv $(PYTHON_VENV_NEW)
	@$(PYTHON_VENV_NEW)/bin/pip install -q --no-compile pytest hypothesis duckdb zarr pandas \
	    pyarrow dask $(PYTHON_PACKAGES) $(PYTHON_ORACLES) && touch $@
$(PYTHON_VENV_FEAST)/packages:
	@$(PYTHON_TESTED) -m venv $(PYTHON_VENV_FEAST)
	@$(PYTHON_VENV_FEAST)/bin/pip install -q --no-compile pytest feast && touch $@

# A wheel that has the libraries inside, for machines without a compiler.
wheel: python meshnode drivers $(O)/linked/meshnode $(PYTHON_VENV)/tools
	@rm -rf $(O)/wheel build/lib.*
	@MESHSYNC_BUILD=$(abspath $(O)) $(PYTHON_VENV)/bin/pip wheel -q --no-build-isolation \
	    --no-deps -w $(O)/wheel/plain .
	@PATH=$(abspath $(PYTHON_VENV)/bin):$$PATH auditwheel repair -w $(O)/wheel/bundled \
	    $(O)/wheel/plain/*.whl 2>$(O)/wheel.log || { cat $(O)/wheel.log; exit 1; }
	@$(PYTHON_VENV)/bin/python mk/wheel_licenses.py $(O)/wheel/bundled/*.whl $(O)/wheel \
	    $(PYTHON_CORE) $(O)/linked/meshnode
	@rm -rf $(O)/wheel/plain $(O)/wheel/bundled && ls $(O)/wheel/*.whl

# Types, rules, and all tests on the installed wheel, where no compiler is in PATH. None is skipped.
PYTHON_TEST_WHEEL = MESHSYNC_WITH_ALL=1 MESHSYNC_ROWS=300_000 \
    MESHSYNC_EXAMPLES=100 python -m pytest -q -p no:cacheprovider
PYTHON_INSTALL_WHEEL = install -q --no-index --force-reinstall --no-deps $(O)/wheel/*.whl
python_tests = $(wildcard $(patsubst %,bindings/python/tests/test_%.py,$(1)))
python-campaign: wheel $(addsuffix /packages,$(PYTHON_VENV) $(PYTHON_VENV_NEW) $(PYTHON_VENV_FEAST))
	@$(PYTHON_VENV)/bin/ruff check -q --no-cache setup.py mk bindings examples tests bench
	@$(PYTHON_VENV)/bin/mypy --cache-dir $(O)/mypy
	@PYTHONPATH=$(O)/python $(PYTHON_VENV)/bin/python -m mypy.stubtest meshsync._core \
	    --ignore-disjoint-bases
	@$(PYTHON_VENV)/bin/pip $(PYTHON_INSTALL_WHEEL)
	@PATH=$(abspath $(PYTHON_VENV)/bin) $(PYTHON_TEST_WHEEL) bindings/python/tests \
	    $(addprefix --ignore ,$(call python_tests,feast* fsspec*))
	@$(PYTHON_VENV_NEW)/bin/pip $(PYTHON_INSTALL_WHEEL)
	@PATH=$(abspath $(PYTHON_VENV_NEW)/bin) $(PYTHON_TEST_WHEEL) -k 'not resume' \
	    $(call python_tests,columns fsspec* integrations lineage load_* round_trip* rows sites)
	@PATH=$(abspath $(PYTHON_VENV_NEW)/bin) $(PYTHON_TEST_WHEEL) $(call python_tests,oracle_*)
	@MESHSYNC_BUILD=$(abspath $(O)) $(PYTHON_VENV_NEW)/bin/python tests/compat/old_programs.py \
	    0.2 integrations
	@$(PYTHON_VENV_FEAST)/bin/pip $(PYTHON_INSTALL_WHEEL)
	@PATH=$(abspath $(PYTHON_VENV_FEAST)/bin) $(PYTHON_TEST_WHEEL) $(call python_tests,feast*)
	@$(MAKE) python-sdist python-git

# Checks that the source distribution builds. It is not optimized, which saves a minute.
.PHONY: python-sdist
python-sdist: $(PYTHON_VENV)/tools
	@rm -rf $(O)/sdist $(O)/venv-sdist && mkdir -p $(O)/sdist
	@$(PYTHON_VENV)/bin/python -m build --sdist --no-isolation -o $(O)/sdist . \
	    >$(O)/sdist.log 2>&1 && ! grep -i warning: $(O)/sdist.log || { cat $(O)/sdist.log; exit 1; }
	@$(PYTHON_TESTED) -m venv $(O)/venv-sdist
	@CFLAGS=-O0 $(O)/venv-sdist/bin/pip install -q $(O)/sdist/*.tar.gz
	@$(O)/venv-sdist/bin/python -m meshsync

# What was committed installs with the command of the manual, and works. python-sdist has shown
# that pip can compile the sources, so this takes the binaries that are already built.
.PHONY: python-git
python-git: python drivers $(O)/linked/meshnode
	@rm -rf $(O)/venv-git
	@$(PYTHON_TESTED) -m venv $(O)/venv-git
	@MESHSYNC_BUILD=$(abspath $(O)) $(O)/venv-git/bin/pip install -q git+file://$(CURDIR)
	@cd $(O)/venv-git && bin/python $(CURDIR)/examples/hello.py

$(O)/obj/bindings/python/core/%.o: bindings/python/core/%.c $(O)/flags
	@mkdir -p $(@D)
	$(call say,CC)$(COMPILE) $(PYTHON_WARNINGS) -Iinclude -isystem $(PYTHON_INCLUDE) \
	    -Ilib $(JANSSON_CFLAGS) -DPy_LIMITED_API=0x030B0000 $(DEPFLAGS) -c $< -o $@

$(PYTHON_CORE): $(call objects,$(PYTHON_CORE_SOURCES) $(READER_SOURCES)) $(ML_STATIC) $(STATIC)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK) -shared -Wl,--exclude-libs,ALL -Wl,--as-needed -o $@ $^ $(ML_LIBS)

$(PYTHON_FOLDER)/%: bindings/python/meshsync/%
	@mkdir -p $(@D)
	@cp $< $@

-include $(patsubst %.o,%.d,$(call objects,$(PYTHON_CORE_SOURCES)))
