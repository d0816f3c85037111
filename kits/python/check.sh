#!/bin/sh
# Installs the Python package as a user does, and runs the sample's and the plugin's tests with it. Explores the sample.
#
#     kits/python/check.sh WHEEL_OR_FOLDER WORKDIR
#
# FOLDER has a wheel, or is a checkout. WORKDIR gets the environment and a copy of the sample. Prints only failures.
# PYTHON names another interpreter than python3.
set -eu

package=$1
mkdir -p "$2"
work=$(cd "$2" && pwd)
kit=$(cd "$(dirname "$0")" && pwd)
if [ -d "$package" ] && [ ! -f "$package/pyproject.toml" ]; then
    package=$(ls "$package"/strongroom-*.whl)
fi

exec 3>&2 >"$work/log" 2>&1
trap 'code=$?; [ $code -eq 0 ] || cat "$work/log" >&3; exit $code' EXIT
set -x

"${PYTHON:-python3}" -m venv --clear "$work/env"
"$work/env/bin/pip" install --disable-pip-version-check --requirement "$kit/tests/requirements.txt" "$package"

# From here on, only the environment says where the command is.
unset STRONGROOM_BIN_DIR STRONGROOM_MODULE PYTHONPATH
export PATH="$work/env/bin:$PATH" PYTHONDONTWRITEBYTECODE=1

rm -rf "$work/sample"
cp -r "$kit/sample" "$work/sample"
cd "$work/sample"
pytest -p no:cacheprovider .
pytest -p no:cacheprovider -n 2 "$kit/tests"

# The exit code is 0 only if faults happened, and none had a finding.
strongroom explore --out "$work/program" --failures error,lost-reply --setup 'echo text > contract' \
    -- python signer.py contract
strongroom explore --out "$work/tests" --failures lost-reply --test 'pytest {}' -- pytest
grep '"test":"test_signer.py::test_a_signature_is_valid_for_its_document_only"' "$work/tests/runs.jsonl"
