# SPDX-License-Identifier: Apache-2.0
# The Python package: 'make python' fills $(O)/python, which can stand in PYTHONPATH. The extension
# uses the limited API, so one build works with every Python from 3.14 on.

PYTHON_CORE_SOURCES := $(sort $(wildcard bindings/python/core/*.c))
PYTHON_FILES := $(sort $(wildcard $(addprefix bindings/python/meshsync/,*.py *.pyi py.typed)))
PYTHON_FOLDER := $(O)/python/meshsync
PYTHON_CORE := $(PYTHON_FOLDER)/_core.abi3.so
PYTHON_INCLUDE = $(shell $(PYTHON) -c 'import sysconfig; print(sysconfig.get_path("include"))')
ifneq ($(CROSS),)
WHEEL_HOST := _PYTHON_HOST_PLATFORM=linux-$(MACHINE)
wheel: export AUDITWHEEL_LD_LIBRARY_PATH := $(abspath $(SYSROOT))/usr/lib/$(TRIPLET)
endif
# Python's type slots cast between function and data pointers.
PYTHON_WARNINGS := -Wno-pedantic -Wno-cast-function-type -Wno-cast-align -Wno-cast-qual

.PHONY: python
python: $(PYTHON_CORE) $(patsubst bindings/python/meshsync/%,$(PYTHON_FOLDER)/%,$(PYTHON_FILES)) \
    $(O)/python/pymeshsync.dist-info/entry_points.txt
	@rm -f $(filter-out $(addprefix %/,$(^F)),$(wildcard $(PYTHON_FOLDER)/*.py*))
	@ln -sf ../../meshnode-s3 $(PYTHON_FOLDER)/

# All that setup.py installs.
.PHONY: python-programs
python-programs: python meshnode drivers $(O)/pip/meshnode $(O)/pip/libmeshnode-http.so

# The command that pip installs. It must link only the C library, or else auditwheel would replace
# it with a Python script.
$(O)/pip/meshnode: bindings/python/launcher.c $(O)/pip/build-id
	$(call say,CC)$(COMPILE) $(ERRORS) -DLAUNCHER_BUILD_ID=\"$$(cat $(@D)/build-id)\" \
	    -Wl,--as-needed $(MSY_LDFLAGS) $(LDFLAGS) $< -o $(PUBLISH)
$(O)/pip/build-id: $(O)/meshnode
	@mkdir -p $(@D)
	@sum=$$(sha256sum <$<) && echo $(VERSION)-$${sum%% *} >$(PUBLISH)

# auditwheel bundles only libraries that a file links. If meshnode linked libmicrohttpd, it would
# take twice as long to start, so it loads this empty library when it needs the server.
$(O)/pip/libmeshnode-http.so: $(O)/flags $(O)/http-setting
	@mkdir -p $(@D)
	$(call say,LD)$(LINK) -shared -x c /dev/null -x none -Wl,--no-as-needed \
	    $(if $(filter 0,$(HTTP)),,$(LIBMICROHTTPD_LIBS)) -o $(PUBLISH)

# fsspec and MLflow find the package through its entry points, as if it were installed.
$(O)/python/pymeshsync.dist-info/entry_points.txt: pyproject.toml
	@mkdir -p $(@D) && printf 'Metadata-Version: 2.1\nName: pymeshsync\nVersion: %s\n' \
	    $(VERSION) >$(@D)/METADATA
	@sed -n '/^\[project\.entry-points\./,/^$$/{s/project\.entry-points\.//;s/"//g;p}' $< >$@

# The environments of the checks. The runner is in the first. The optional packages are in three:
# PyTorch, which is large; everything else; and Feast, which limits the version of pandas.
PACKAGES_test := pytest numpy hypothesis
PYTHON_PACKAGES := polars fsspec mlflow-skinny openlineage-python openpyxl python-calamine gunicorn
PACKAGES_torch := $(PACKAGES_test) mypy tqdm lmdb pandas pyarrow $(PYTHON_PACKAGES) \
    torch torchvision torchdata transformers pillow tensorboard accelerate
# The second line has the independent implementations that test_oracle_*.py compare with.
# dp-accounting needs dm-tree, which has no build for Python 3.15, so .python-version has 3.14.
PACKAGES_new := pytest hypothesis duckdb zarr pandas pyarrow dask $(PYTHON_PACKAGES) \
    jsonschema pydantic scipy scikit-learn networkx dp-accounting
PACKAGES_new += deltalake distributed datasets pillow
# delta-spark chooses the release of pyspark that it supports. Its version is fixed, because PyPI
# can offer a release before Maven's mirrors have all of its jars.
PACKAGES_spark := pytest pandas pyarrow deltalake delta-spark==4.4.1
PACKAGES_feast := pytest feast
PACKAGES_clients := boto3 datasets polars
PACKAGES_lint := ruff
PACKAGES_tools := 'setuptools>=77' build wheel 'auditwheel>=6.5' patchelf
PACKAGES_bench := -r bench/ml/requirements.txt
PYTHON_TOOLS := $(O)/venv-tools

# Compiling the bytecode would take minutes, and the tests import few of the modules.
PIP_INSTALL = $(@D)/bin/pip install -q --no-compile
$(O)/venv-%/packages: mk/python.mk
	@$(PYTHON) -m venv --clear $(@D)
	@$(PIP_INSTALL) $(PACKAGES_$*) && touch $@
$(O)/venv-bench/packages: bench/ml/requirements.txt

# A wheel that has the libraries inside, for machines without a compiler.
.PHONY: wheel
wheel: python-programs $(O)/meshnode-s3 $(PYTHON_TOOLS)/packages
	@rm -rf $(O)/wheel build/lib.*
	@MESHSYNC_BUILD="$(abspath $(O))" STRIP=$(STRIP) $(WHEEL_HOST) $(PYTHON_TOOLS)/bin/pip wheel \
	    -q --no-build-isolation --no-deps -w $(O)/wheel/plain .
	@PATH="$(abspath $(PYTHON_TOOLS)/bin):$$PATH" auditwheel repair -w $(O)/wheel/bundled \
	    $(O)/wheel/plain/*.whl 2>$(O)/wheel.log || { cat $(O)/wheel.log; exit 1; }
	@ls $(O)/wheel/bundled | grep -q '$(CROSS)' || { cat $(O)/wheel.log; \
	    echo 'a library needs a newer glibc than $(CROSS): rebuild it in mk/manylinux.sh'; exit 1; }
	@MESHSYNC_SYSROOT=$(SYSROOT) $(PYTHON_TOOLS)/bin/python mk/wheel_licenses.py \
	    $(O)/wheel/bundled/*.whl $(O)/wheel $(PYTHON_CORE) $(O)/meshnode $(O)/meshnode-s3 \
	    $(O)/pip/libmeshnode-http.so
	@rm -rf $(O)/wheel/plain $(O)/wheel/bundled && ls $(O)/wheel/*.whl

# Checks that the source distribution builds. It is not optimized, which saves a minute.
.PHONY: python-sdist
python-sdist: $(PYTHON_TOOLS)/packages
	@rm -rf $(O)/sdist $(O)/venv-sdist && mkdir -p $(O)/sdist
	@$(PYTHON_TOOLS)/bin/python -m build --sdist --no-isolation -o $(O)/sdist . \
	    >$(O)/sdist.log 2>&1 && ! grep -i warning: $(O)/sdist.log || { cat $(O)/sdist.log; exit 1; }
	@$(PYTHON) -m venv $(O)/venv-sdist
	@CFLAGS=-O0 $(O)/venv-sdist/bin/pip install -q $(O)/sdist/*.tar.gz
	@$(O)/venv-sdist/bin/python -m meshsync && $(O)/venv-sdist/bin/meshnode --version

# What was committed installs with the command of the manual, and works. python-sdist has shown
# that pip can compile the sources, so this takes the binaries that are already built.
.PHONY: python-git
python-git: python-programs
	@rm -rf $(O)/venv-git
	@$(PYTHON) -m venv $(O)/venv-git
	@MESHSYNC_BUILD="$(abspath $(O))" $(O)/venv-git/bin/pip install -q \
	    "git+file://$(subst $() ,%20,$(CURDIR))"
	@cd $(O)/venv-git && bin/python "$(CURDIR)/examples/hello.py" && bin/meshnode --version

$(O)/obj/bindings/%.o: private OWN_FLAGS = $(PYTHON_WARNINGS) -iquote bindings/python/core \
    -isystem $(PYTHON_INCLUDE) -DPy_LIMITED_API=0x030E0000

$(call objects,$(PYTHON_CORE_SOURCES)): mk/python.mk
$(PYTHON_CORE): $(call objects,$(PYTHON_CORE_SOURCES) $(READER_SOURCES)) $(ML_STATIC) $(STATIC)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK) -shared -Wl,--exclude-libs,ALL -Wl,--as-needed $^ $(ML_LIBS) -o $(PUBLISH)

$(PYTHON_FOLDER)/%: bindings/python/meshsync/%
	@mkdir -p $(@D)
	@cp $< $(PUBLISH)

-include $(patsubst %.o,%.d,$(call objects,$(PYTHON_CORE_SOURCES)))
