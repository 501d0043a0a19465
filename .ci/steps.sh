# shellcheck shell=bash
# How .ci/run runs a check, and how it reaches its verdict.
: "${work:?the temporary folder of .ci/run}"
results=$PWD/artifacts/test-results
runs=() # the folders of $results that must have results

step() { printf '\n== %s (%ss)\n' "$1" "$SECONDS"; }

failures=()
check() { # title command...; a failure does not keep the later checks from running
    step "$1"
    "${@:2}" || failures+=("$1")
}

logged() { "$@" 2>&1 | tee -a "$work/tests.log"; }

run_tests() { # folder-of-results projects-at-a-time selection setting...
    mkdir -p "$results/$1"
    logged dotnet test -c Release --no-build -m:"$2" -- NUnit.TestOutputXml="$results/$1" NUnit.Where="$3" "${@:4}"
}

# A benchmark exits with 2 if it misses a goal for time, which a busy machine may cause. Any other failure counts.
timed() {
    local status=0
    "$@" || status=$?
    [ "$status" -ne 2 ] || { echo "A goal for time was missed: see above. That is informational."; status=0; }
    return "$status"
}

# Runs a function beside the next steps. Its output is printed when it is finished.
declare -A background
in_background() {
    "$1" >"$work/$1.log" 2>&1 &
    background[$1]=$!
}

finish() { # the function in the background
    local status=0
    wait "${background[$1]}" || status=$?
    cat "$work/$1.log"
    return "$status"
}

# Runs stages of checks, and fails if any check has failed. In a condition, Bash would ignore a failed build, so call
# this only as a statement.
verdict() { # function...
    local stage title
    rm -rf "$results"
    : >"$work/tests.log"
    for stage in "$@"; do "$stage"; done

    step "Summary"
    for title in "${failures[@]}"; do echo "Failed: $title"; done
    # A test host that crashes, or is not built, leaves no results.
    grep -m 3 -A 25 -E 'test run was aborted|: error ' "$work/tests.log" || true
    if [ ${#runs[@]} -gt 0 ]; then python3 .ci/results.py "${runs[@]/#/$results/}"; fi
    [ ${#failures[@]} -eq 0 ]
}

# A digest of the files as they are now, committed or not. Git also lists those that have just been deleted.
digest_of_sources() { # pathspec...
    git ls-files -z --cached --others --exclude-standard -- "$@" | LC_ALL=C sort -zu |
        while IFS= read -rd '' file; do [ ! -f "$file" ] || printf '%s\0' "$file"; done |
        xargs -0 sha256sum | sha256sum | cut -c 1-16
}
