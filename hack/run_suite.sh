#!/bin/sh
# Runs a long suite area by area, and prints the result of each. $AREA selects areas.
#
#   hack/run_suite.sh long|kubernetes [arguments of pytest]
set -eu

suite=${1:?long or kubernetes}
shift
NO_TESTS=5

# Runs pytest. An area may have no test in a suite, but the whole run must have one.
run_pytest() {
    code=0
    $enter .venv/bin/pytest "$@" || code=$?
    case $code in
        0) [ "$result" = FAILED ] || result=passed ;;
        "$NO_TESTS") ;;
        *) result=FAILED ;;
    esac
}

# Runs the current area, and adds it to the summary.
run_area() {
    result=
    began=$(date +%s)
    case $suite/$area in
        long/*) run_pytest --area "$area" --tier long -n auto --dist loadgroup "$@" ;;
        kubernetes/permissions)
            export PGHERD_RECORDED_RIGHTS="$PGHERD_RECORD_RIGHTS"
            run_pytest tests/system/e2e/installation/test_rights.py
            ;;
        kubernetes/*)
            run_pytest --area "$area" tests/hack tests/system/e2e -m disruptive "$@"
            run_pytest --area "$area" tests/hack tests/system/e2e -m "not disruptive" -n 3 --dist loadgroup "$@"
            ;;
    esac
    minutes=$((($(date +%s) - began + 59) / 60))
    [ -z "$result" ] || summary=$(printf '%s\n%-13s %s in %d min' "$summary" "$area" "$result" "$minutes")
    [ "$result" != FAILED ] || failed="${failed:+$failed }$area"
}

areas=${AREA:-$(.venv/bin/python tests/support/suite/areas.py)}
enter=
summary=
failed=
if [ "$suite" = kubernetes ]; then
    [ -n "${KUBECONFIG:-}" ] || enter="python3 hack/kubernetes enter"
    PGHERD_RECORD_RIGHTS=$(mktemp -d)
    trap 'rm -r "$PGHERD_RECORD_RIGHTS"' EXIT
    export PGHERD_RECORD_RIGHTS PGHERD_TEST_KUBERNETES=1
    # Only a whole run shows which permissions are never used.
    [ -n "${AREA:-}$*" ] || areas="$areas permissions"
fi

for area in $areas; do
    run_area "$@"
done

echo "${summary:-No test was selected.}"
case $failed in
    "") [ -n "$summary" ] ;;
    permissions) exit 1 ;;
    *)
        echo "To repeat: make test-$suite AREA='${failed% permissions}'. The logs are in build/failures."
        exit 1
        ;;
esac
